"""Tells whether this cluster's own Pods can take the calls of a hostname, and how many there are."""

from collections.abc import Callable

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.model.routing import OWN_CLUSTER, Reason
from peerd.routing.backends import Backends
from peerd.routing.port_plans import PortPlans
from peerd.routing.steering_policies import SteeringPolicy


class OwnPods:
    """A *key* is a hostname's `<namespace>/<host>`, and a *service* the `<namespace>/<name>` behind it.

    Our Pods count only if they have the main port, so `ports` is made here. *istiod_has_ours* says whether an
    istiod would give a global name the local endpoints of a service.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        backends: Backends,
        *,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        istiod_has_ours: Callable[[Context, str], bool],
        merged: Collection[str, ServiceInfo],
    ) -> None:
        self._is_addon, self._istiod_has_ours = given.settings.mode.has_istiod, istiod_has_ours
        self._scoped, self._hostnames, self._exports = given.global_services.scoped, given.hostnames, exports
        self.ports = PortPlans(
            engine, given, backends, exports=exports, steering=steering, serving=self._serving, merged=merged
        )
        self._states = engine.memo("our own part in names", self._compute_state)

    def local_state(self, ctx: Context, service: str, key: str) -> Reason:
        """Return whether this cluster can serve a hostname: SERVING, NO_ENDPOINTS or WAYPOINT_DOWN."""
        return ctx.ask(self._states, (service, key))

    def local_pods(self, ctx: Context, service: str, key: str) -> int:
        """Return how many ready Pods of this cluster can take the calls of a hostname."""
        if self.local_state(ctx, service, key) is not Reason.SERVING:
            return 0
        info = self.local_service(ctx, service, key)
        return self._exports.count_endpoints(ctx, info.key) if info else 0

    def follow_local_pods(self, changed: Callable[[str], None]) -> None:
        """Call *changed* with a Service's `<namespace>/<name>` whenever `local_pods` may differ for it."""
        self._states.listen(lambda place, _old, _new: changed(place[0]))
        self._exports.table.listen(lambda service, _old, _new: changed(service))

    def skips_waypoint(self, ctx: Context, service: str, key: str) -> bool:
        """Return whether the waypoints of peers should take the calls of a name, because ours is down."""
        return self.local_state(ctx, service, key) is Reason.WAYPOINT_DOWN

    def is_idle(self, ctx: Context, host: str) -> bool:
        """Return whether *host* is a Service of this cluster without a ready endpoint."""
        services = (each for each in ctx.find(self._hostnames.by_host, host) if each.source == SERVICE)
        return any(not self._exports.count_endpoints(ctx, each.key) for each in services)

    def is_replaced(self, ctx: Context, info: ServiceInfo, key: str) -> bool:
        """Return whether our ready Pods do not count for a hostname, as only peers serve its main port."""
        if not self._is_addon or not self._exports.has_uneven_pods(ctx, info):
            return False
        plan = ctx.get(self.ports.table, key)
        return plan is not None and OWN_CLUSTER in plan.replaced

    def local_service(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return the local service behind a global name, an alias or an ordinary name, or None."""
        local = ctx.get(self._hostnames.table, key)
        if local is not None:
            return local if local.source == SERVICE else None
        scoped = ctx.get(self._scoped, service)
        if scoped is None or scoped.definition is None:
            return None
        return scoped.info if key.partition("/")[2] in {scoped.definition.host, *scoped.aliases} else None

    def _compute_state(self, ctx: Context, place: tuple[str, str]) -> Reason:
        info = self.local_service(ctx, *place)
        is_replaced = info is not None and self.is_replaced(ctx, info, place[1])
        return Reason.NO_ENDPOINTS if is_replaced else self._state_of(ctx, info, *place)

    def _serving(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return the local service behind a hostname, if it could take the calls of some port."""
        info = self.local_service(ctx, service, key)
        return info if self._state_of(ctx, info, service, key) is Reason.SERVING else None

    def _state_of(self, ctx: Context, info: ServiceInfo | None, service: str, key: str) -> Reason:
        """Return the state of the local service *info*, whichever ports its endpoints have."""
        if info is None:
            return Reason.NO_ENDPOINTS
        if self._exports.is_waypoint_down(ctx, info):
            return Reason.WAYPOINT_DOWN
        if self._is_addon and key != info.key and not self._istiod_has_ours(ctx, service):
            return Reason.NO_ENDPOINTS
        return Reason.SERVING if self._exports.count_endpoints(ctx, info.key) else Reason.NO_ENDPOINTS
