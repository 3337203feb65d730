"""Finds out whether the istiods that serve proxies have synced the mirror of a peer (`--mode=addon`).

An istiod counts if a Pod of ztunnel or with an Envoy names its revision. Without the flags for multi-network,
it reads the mirrors, but gives these proxies no endpoints of peers.
"""

from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.inputs import Inputs
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.routing import Reason


class MirrorSync:
    """Tells whether istiod uses a peer's mirror. Until the first `MirrorSyncChange`, all count as used."""

    def __init__(self, engine: Engine, inputs: Inputs) -> None:
        self._inputs = inputs
        kinds = engine.distinct("kinds of proxies", (inputs.pods,), _proxy_of)
        self._proxies = engine.index("revisions in use", kinds, lambda _key, _kind: (ONLY,))
        self._gaps = engine.memo("gaps in istiod's use of mirrors", self._gap)

    def gap(self, ctx: Context, cluster: str, *, by_waypoint: bool = False) -> Reason | None:
        """Return NOT_TAKEN if no caller's istiod uses a peer's mirror, PARTLY_TAKEN if some do, else None.

        With *by_waypoint*, the callers are Envoys. Otherwise they are ztunnels.
        """
        return ctx.ask(self._gaps, (cluster, by_waypoint))

    def _gap(self, ctx: Context, question: tuple[str, bool]) -> Reason | None:
        """Compute the result of `gap` for a cluster, from the istiod revisions that proxies use."""
        cluster, by_waypoint = question
        taken, flags = ctx.get(self._inputs.taken, ONLY), ctx.get(self._inputs.istiod, ONLY)
        by_all = True if taken is None else taken.get(cluster)
        istiods = () if flags is None else flags.istiods
        wrong = {istiod.revision for istiod in istiods if not istiod.has_flags}
        right = {istiod.revision for istiod in istiods if istiod.has_flags}
        proxies = ctx.find(self._proxies, ONLY)
        envoys = {revision for revision, is_ztunnel in proxies if not is_ztunnel}
        callers = envoys if by_waypoint else {revision for revision, is_ztunnel in proxies if is_ztunnel}
        if by_all is None or (callers and callers <= wrong - right):
            return Reason.NOT_TAKEN
        return None if by_all and wrong.isdisjoint(callers | envoys) else Reason.PARTLY_TAKEN


def _proxy_of(pod: PodFacts) -> list[tuple[str, bool]]:
    """Return the istiod revision of a Pod's proxy and whether that is a ztunnel; nothing without a proxy."""
    is_ztunnel = ("app", "ztunnel") in pod.shape.labels
    return [(pod.revision or "default", is_ztunnel)] if is_ztunnel or pod.revision else []
