"""Tells whether this cluster's own Pods can take the calls of a hostname, and how many there are."""

from collections.abc import Callable

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.model.routing import Reason


class OwnPods:
    """A *key* is a hostname's `<namespace>/<host>`, and a *service* the `<namespace>/<name>` behind it."""

    def __init__(self, engine: Engine, given: GivenNames, exports: Summaries) -> None:
        self._scoped, self._hostnames, self._exports = given.global_services.scoped, given.hostnames, exports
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
        return self._state_of(ctx, self.local_service(ctx, *place), *place)

    def serving(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return the local service behind a hostname, if it could take the calls of some port."""
        info = self.local_service(ctx, service, key)
        return info if self._state_of(ctx, info, service, key) is Reason.SERVING else None

    def _state_of(self, ctx: Context, info: ServiceInfo | None, service: str, key: str) -> Reason:
        """Return the state of the local service *info*, whichever ports its endpoints have."""
        if info is None:
            return Reason.NO_ENDPOINTS
        if self._exports.is_waypoint_down(ctx, info):
            return Reason.WAYPOINT_DOWN
        return Reason.SERVING if self._has_endpoints(ctx, info, service, key) else Reason.NO_ENDPOINTS

    def _has_endpoints(self, ctx: Context, info: ServiceInfo, _service: str, _key: str) -> bool:
        return self._exports.count_endpoints(ctx, info.key) > 0
