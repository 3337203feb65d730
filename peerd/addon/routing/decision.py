"""Limits the decisions of routing to what istiod's proxies can follow, and answers what only they need."""

from msgspec.structs import replace

from peerd.addon.routing.backends import IstiodBackends
from peerd.addon.routing.mixed_names import MixedNames
from peerd.addon.routing.port_plans import IstiodPortPlans
from peerd.addon.routing.preferences import IstiodPreferences
from peerd.addon.waypoints.peer_waypoints import PeerWaypoints
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.objects.placement import EntryPlacements
from peerd.model.dangers import Verdict
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, Reason
from peerd.model.steering import Steering
from peerd.routing.decision import Decision, Routing
from peerd.routing.facts import RoutingFacts
from peerd.routing.shares import NO_STEERING, shares

FINER = 100  # so that even a quarter of one endpoint's weight is a whole number


class IstiodRouting(Routing):
    """`scales` has a factor for all weights of a hostname that makes a partial drain whole."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        facts: RoutingFacts,
        mixed: MixedNames,
        placement: EntryPlacements,
    ) -> None:
        self._mixed, self._placement = mixed, placement
        self.preferences = IstiodPreferences(engine, given, facts.exports, mixed)
        self.waypoints = PeerWaypoints(
            engine, given, facts.exports, facts.steering.table, facts.pod_policies, ingresses=facts.ingresses
        )
        backends = IstiodBackends(engine, given, facts, mixed.merged, self.waypoints)
        super().__init__(engine, given, facts, backends, self.preferences, port_plans=IstiodPortPlans)
        self.scales = engine.derive("scales of weights", self._drained, self._scale, joined=(self.decisions,))
        self._of_sidecars = engine.memo("shares of sidecars", self._shares_of_sidecars)

    def is_idle(self, ctx: Context, host: str) -> bool:
        """Return whether *host* is a Service of this cluster without a ready endpoint."""
        services = (each for each in ctx.find(self._hostnames.by_host, host) if each.source == SERVICE)
        return any(not self._exports.count_endpoints(ctx, each.key) for each in services)

    def is_replaced(self, ctx: Context, info: ServiceInfo, key: str) -> bool:
        """Return whether our ready Pods do not count for a hostname, as only peers serve its main port."""
        if not self._exports.has_uneven_pods(ctx, info):
            return False
        plan = ctx.get(self.ports.table, key)
        return plan is not None and OWN_CLUSTER in plan.replaced

    def unsteered_share(
        self, ctx: Context, imported: Import, key: str, *, heeds_dangers: bool = False
    ) -> CallShare:
        """Return the share that a peer would have without steering, if its import were this one."""
        backend, ports = self.backends.of(ctx, imported, key), ctx.get(self.ports.table, key)
        dangers = (ports.backend(backend) if ports else backend).dangers if heeds_dangers else ()
        backend = backend._replace(dangers=tuple(to for to in dangers if to.verdict is Verdict.STANDBY))
        call_share = self._pooled_share(ctx, imported, key, backend)
        return ports.call_share(backend.link, call_share) if ports else call_share

    def share_of_sidecars(self, ctx: Context, imported: Import, key: str) -> CallShare:
        """Return the share of a peer's Pods with a sidecar. Steering does not apply to them."""
        return ctx.ask(self._of_sidecars, key).get(imported.origin.peer, USUAL)

    def waypoint_shares(self, ctx: Context, service: str, key: str) -> dict[str, CallShare]:
        """Return each peer's share for the Service of a hostname's local waypoint, by link.

        Only these peers can take the calls while the local waypoint is down.
        """
        info = self.local_service(ctx, service, key)
        if info is None:
            return {}
        return {
            imported.origin.peer: self.call_share(ctx, imported, waypoint)
            for waypoint in self._exports.services_of_waypoints(ctx, info)
            for imported in self._names.imports_of(ctx, waypoint)
        }

    def _shares_of_sidecars(self, ctx: Context, key: str) -> dict[str, CallShare]:
        if (name := ctx.get(self._names.names, key)) is None:
            return {}
        locate = self._preferences.locator(ctx, name)
        backends = [
            locate(self.backends.of(ctx, to, key, for_sidecars=True), to)._replace(is_far=False, distance=0)
            for to in self._names.imports_of(ctx, key)
        ]
        return shares(
            self._own_backend(ctx, name) + backends, Steering(min_ready=self.min_ready(ctx, key))
        ).call_shares

    def _scale(self, ctx: Context, _key: str, _drained: object) -> int | None:
        """Beside our Pods there is no scale, because these have the weight 1."""
        decision = ctx.same(self.decisions)
        if decision is None or OWN_CLUSTER in decision.call_shares:
            return None
        is_split = any(0 < call_share.share < WHOLE for call_share in decision.call_shares.values())
        return FINER if is_split and not decision.is_weighted else None

    def _compute_state(self, ctx: Context, place: tuple[str, str]) -> Reason:
        info = self.local_service(ctx, *place)
        is_replaced = info is not None and self.is_replaced(ctx, info, place[1])
        return Reason.NO_ENDPOINTS if is_replaced else self._state_of(ctx, info, *place)

    def _has_endpoints(self, ctx: Context, info: ServiceInfo, service: str, key: str) -> bool:
        is_selected = key == info.key or self._placement.selects_local_endpoints(ctx, service)
        return is_selected and super()._has_endpoints(ctx, info, service, key)

    def _decide(self, ctx: Context, key: str, compared: object) -> dict[str, Decision]:
        """Leave out the failover waypoint, because istiod serves the hostnames."""
        return {name: to for name, to in super()._decide(ctx, key, compared).items() if name == key}

    def _beside_our_pods(self, ctx: Context, _info: ServiceInfo, key: str, steering: Steering) -> Steering:
        if ctx.get(self._mixed.merged, key) is None:
            return NO_STEERING  # an unmixed name's ServiceEntry selects only our Pods (routed_entries.py)
        stays_here = not steering.failover and self._mixed.stays_here_unless_steered(ctx, key)
        return replace(steering, failover=(self._cluster,)) if stays_here else steering
