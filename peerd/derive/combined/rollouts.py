"""Lets a peer's waypoint count as equal to ours during a rollout window (`--mode=addon`, decision D108).

Only the called cluster decides. Its summary lists the waypoints that count as equal, already while they are
equal. So no request moves when either cluster makes the first edit. peerd/app/rollout_timer.py has the clock.

A service and each of its route parents are compared apart, so that each window delays only its own rules.
A service's policies have a second window, which an old difference of its routes cannot have used up. A
backend that a route gains during a rollout joins the window of that route's parent.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.attachments.waypoint_pairs import PairVerdict, WaypointPairs, service_digest
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.given import Given
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.limits import ROLLOUT_WAYPOINTS, hit
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import ROLLOUT_WINDOW
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.rollout import (
    ONLY_POLICIES,
    Rollout,
    RolloutKey,
    WaypointComparison,
    is_of_parent,
    joined,
    lends_to,
)


class Rollouts:
    """Compares our waypoints with those of peers, and applies the windows that the timer keeps open.

    `compared` goes to the timer. The other tables are by the `<namespace>/<name>` of the called service:
    `counted_equal` has the waypoints that are equal or in their window, and `running` only the latter.
    """

    def __init__(
        self,
        engine: Engine,
        given: Given,
        pairs: WaypointPairs,
        *,
        traffic: TrafficObjects,
        scoped: Collection[str, ScopedService],
        imports: Collection[str, tuple[Import, ...]],
    ) -> None:
        self._given, self._settings, self._inputs = given, given.settings, given.inputs
        self._pairs, self._traffic, self._scoped = pairs, traffic, scoped
        self.compared = engine.derive_many("waypoints with a rollout window", imports, self._compare)
        self._of_parents = engine.index(
            "windows by route parent", given.inputs.rollouts, lambda key, _each: lends_to(key)
        )
        equal = engine.derive(
            "waypoints that count as equal", self.compared, self._if_equal, joined=(given.inputs.rollouts,)
        )
        self.counted_equal = engine.index("equal waypoints by service", equal, lambda key, _each: key[:1])
        self.running = engine.derive("running rollouts", self.counted_equal, _running)
        self.diagnostics = engine.derive_many("ends of rollout windows", self.running, self._report)

    def window(self, ctx: Context, info: ServiceInfo) -> int:
        """Return the seconds that a service's owner allows for a rollout."""
        written = ROLLOUT_WINDOW.values(*self._given.with_namespace(ctx, info))
        return next(written, self._settings.rollout_seconds)

    def judge(self, ctx: Context, scoped: ScopedService, peer: Import) -> PairVerdict:
        """Judge the requests of a peer's waypoints to our service, with the windows that are open now."""
        equal = ctx.find(self.counted_equal, peer.service.resource_name)
        excused = {service_digest(_name(each)) for each in equal if each.cluster == peer.origin.cluster}
        return self._pairs.as_owner(ctx, scoped, peer.origin.peer, peer.service, excused)

    def clusters_that_may_differ(self, ctx: Context, service: str) -> tuple[set[str], set[str]]:
        """Return the clusters whose policies for *service* count as equal, and those whose routes do too."""
        own = [each for each in ctx.find(self.counted_equal, service) if _name(each) == service]
        return {each.cluster for each in own}, {each.cluster for each in own if each.service == service}

    def _compare(
        self, ctx: Context, key: str, imports: tuple[Import, ...]
    ) -> dict[RolloutKey, WaypointComparison]:
        has_grants = self._settings.mode.has_istiod and self._settings.sends_digests
        scoped = ctx.get(self._scoped, key) if has_grants else None
        if scoped is None or scoped.definition is None:
            return {}
        # Any other peer would take a grant for outdated as soon as the policies differ, and send nothing.
        peers = [to for to in imports if to.service.protection.follows_rollouts]
        found = [
            ((key, to.origin.peer, each.service), each)
            for to in peers
            for each in self._with_peer(ctx, scoped, to)
        ]
        if len(found) > ROLLOUT_WAYPOINTS.value:
            hit(ROLLOUT_WAYPOINTS)  # the parents of other namespaces are left out first
            found.sort(key=lambda pair: not pair[1].service.startswith(f"{scoped.info.object.namespace}/"))
        return dict(found[: ROLLOUT_WAYPOINTS.value])

    def _with_peer(self, ctx: Context, scoped: ScopedService, peer: Import) -> Iterator[WaypointComparison]:
        """Compare a service, and each of its route parents, with those of one peer."""
        told, cluster = peer.service.protection, peer.origin.cluster
        own = ctx.get(self._pairs.table, scoped.info.key)
        if own is not None and peer.service.waypoint and (seconds := self.window(ctx, own.info)):
            parents = {each.service for each in told.route_parents} - {own.enforcement.service}
            verdict = self._pairs.as_owner(ctx, scoped, peer.origin.peer, peer.service, parents)
            is_equal = verdict.is_equal and (own.enforcement.allows_gaps or not own.enforcement.local_only)
            has_routes = not WaypointRules(ctx, self._traffic, scoped).missed_by(told)
            yield WaypointComparison(str(own.info.object), cluster, seconds, is_equal and has_routes)
            if told.outline is not None:  # an older peer does not know this window
                yield WaypointComparison(f"{own.info.object}{ONLY_POLICIES}", cluster, seconds, is_equal)
        for theirs in told.route_parents:
            for ours in self._pairs.find(ctx, [theirs.service]):
                if ours.info.object != scoped.info.object and (seconds := self.window(ctx, ours.info)):
                    is_equal = theirs.replaces(ours.enforcement)
                    yield WaypointComparison(str(ours.info.object), cluster, seconds, is_equal)

    def _if_equal(self, ctx: Context, key: RolloutKey, compared: WaypointComparison) -> Rollout | None:
        if compared.is_equal:
            return Rollout(compared.service, compared.cluster)
        own = ctx.same(self._inputs.rollouts)
        if own is None and is_of_parent(key):  # waiting for the timer would end the grant for a moment
            return joined(compared, ctx.find(self._of_parents, key[1:]))
        return own

    def _report(self, ctx: Context, key: str, running: tuple[Rollout, ...]) -> dict[str, Diagnostic]:
        """Return a warning with the earliest end of a service's windows."""
        if (scoped := ctx.get(self._scoped, key)) is None:
            return {}
        end = datetime.fromtimestamp(min(each.ends for each in running), UTC)
        about = some_of({each.cluster for each in running}), some_of({*map(_name, running)})
        where = scoped.info.where, ATTACHED_FIELD
        return keyed([WaypointProblem.RolloutWindowOpen(*where, *about, f"{end:%Y-%m-%dT%H:%M:%SZ}")])


def _name(rollout: Rollout) -> str:
    return rollout.service.removesuffix(ONLY_POLICIES)


def _running(_ctx: Context, _service: str, equal: tuple[Rollout, ...]) -> tuple[Rollout, ...] | None:
    """Return the windows that have begun. One for policies is left out if that for all rules ends with it."""
    running: dict[tuple[str, str, int], Rollout] = {}
    for each in equal:  # sorted by key, so the window for all rules comes first
        if each.began:
            running.setdefault((_name(each), each.cluster, each.ends), each)
    return tuple(running.values()) or None
