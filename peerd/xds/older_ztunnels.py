"""Adapts responses to the versions of the connected ztunnels, and reports what these ztunnels lose."""

from collections.abc import Collection
from itertools import product

from peerd.model.diagnostic import Diagnostic
from peerd.model.printable import some
from peerd.model.problems.process import ProcessProblem
from peerd.model.resource import Frame
from peerd.model.ztunnel_features import GUARDED, ZTUNNELS, Feature, lacking, release_of
from peerd.xds.core.older import Loss, for_older
from peerd.xds.core.server import Outgoing
from peerd.xds.core.store import ResourceStore

Lacks = frozenset[Feature]


class OlderZtunnels:
    """The ztunnels that lack a feature. Every ztunnel counts as having the features named in *assumed*."""

    def __init__(self, store: ResourceStore, assumed: Collection[str] = ()) -> None:
        self._store = store
        self._guarded = frozenset(feature for feature in GUARDED if feature.name not in assumed)
        self._streams: dict[str, tuple[Lacks, bool]] = {}  # the flag says whether the version is known
        self._losses: dict[tuple[str, Feature], Loss] = {}
        # Streams at the same revision share a response, so the last ones are kept. A first answer is large.
        self._last: dict[tuple[str, bool, Lacks], tuple[Frame, bytes]] = {}

    def enter(self, connection: str, version: str) -> Lacks:
        """Note a new stream. Return the features for which its responses must be adapted."""
        lacks = self._guarded.intersection(lacking(version))
        self._streams[connection] = lacks, release_of(version) is not None
        return lacks

    def leave(self, connection: str) -> None:
        self._streams.pop(connection, None)

    def problems(self) -> tuple[Diagnostic, ...]:
        """Return a diagnostic for each feature that a resource needs and a connected ztunnel lacks."""
        self._losses = {key: loss for key, loss in self._losses.items() if self._is_current(loss)}
        if not self._losses:
            return ()
        lacked = {(feature, known) for lacks, known in set(self._streams.values()) for feature in lacks}
        return tuple(
            _problem(feature, names, known=known)
            for feature, known in product(GUARDED, (True, False))
            if (feature, known) in lacked
            and (names := sorted(name for name, needed in self._losses if needed == feature))
        )

    def adapt(self, outgoing: Outgoing, lacks: Lacks) -> bytes:
        """Return the message of *outgoing* for a ztunnel that *lacks* these features."""
        frame, key = outgoing.frame, (outgoing.type_url, outgoing.first, lacks)
        if frame.needs.isdisjoint(lacks):
            return frame.message
        if key not in self._last or self._last[key][0] is not frame:
            message, losses = for_older(outgoing.type_url, frame.message, lacks)
            self._last[key] = frame, message
            self._losses.update(
                {(loss.name, loss.feature): loss for loss in losses if self._is_current(loss)}
            )
        return self._last[key][1]

    def forget_frames(self) -> None:
        self._last.clear()

    def _is_current(self, loss: Loss) -> bool:
        resource = self._store.collection(loss.type_url).get(loss.name)
        return resource is not None and resource.version == loss.version


def _problem(feature: Feature, names: list[str], *, known: bool) -> Diagnostic:
    if known:
        who, fix = f"ztunnels before {feature.since} lack it", f"upgrade them to {feature.since}"
    else:
        who, fix = "ztunnels that report no version may lack it", "set ISTIO_META_ISTIO_VERSION for them"
    return ProcessProblem.ZtunnelLacksFeature(
        ZTUNNELS, feature.name, who, feature.lack, some(names), fix, feature.name
    )
