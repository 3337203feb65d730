"""Reports steering that a route makes useless (`--mode=addon`).

A waypoint first chooses a backend, and then one of that backend's endpoints. So the annotations of the
backend decide which cluster answers, and those of the called Service do not.
"""

from peerd.addon.waypoints.canaries import is_canary
from peerd.derive.attachments.routed_names import RoutedName, RoutedService
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, service_of_host
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DISTRIBUTION
from peerd.model.problems.addon import AddonProblem
from peerd.routing.steering_policies import SteeringPolicy


class BackendSteering:
    """Keeps the problems in `diagnostics`. Each is on the Service whose setting has no effect."""

    def __init__(self, engine: Engine, given: GivenNames, steering: Collection[str, SteeringPolicy]) -> None:
        self._given, self._names, self._steering = given, given.global_services, steering
        self.diagnostics = engine.derive_many(
            "steering that misses backends", self._names.routed.with_other_backends, self._check
        )

    def _check(self, ctx: Context, _key: str, service: RoutedService) -> dict[str, Diagnostic]:
        """Return a problem for each setting of a Service that some backends of its routes lack."""
        problems = []
        for field, value in self._settings(ctx, service.scoped).items():
            routes, backends = set[str](), set[str]()
            for name in service.names:
                for host in sorted({to.host for to in name.backends} - {*service.scoped.hosts}):
                    if backend := self._backend_without(ctx, name, host, field, value):
                        backends.add(backend)
                        routes.update(str(route) for route in name.routes if host in route.destinations)
            if backends:
                about = service.scoped.info.where, field, some_of(routes), some_of(backends)
                problems.append(AddonProblem.SteeringMissesBackend(*about))
        return keyed(problems)

    def _backend_without(self, ctx: Context, name: RoutedName, host: str, field: str, value: object) -> str:
        """Return the `<namespace>/<name>` of the backend *host* if it should have this setting, or else "".

        Beside the Service's own Pods, or as a canary, a backend may stay local or have settings of its own.
        """
        infos = [info for info in ctx.find(self._given.hostnames.by_host, host) if info.source == SERVICE]
        key = str(infos[0].object) if infos else service_of_host(host)
        scoped = ctx.get(self._names.scoped, key)
        is_optional = not name.is_diverted or is_canary(ctx, self._given, name.routes, host)
        if scoped is None or scoped.definition is None:
            return key if infos and not is_optional and field != DISTRIBUTION.field else ""
        theirs = self._settings(ctx, scoped)
        if scoped.definition.distribution.lower() == value:
            return ""  # it may be that backend's default
        return "" if theirs.get(field) == value or (theirs and is_optional) else key

    def _settings(self, ctx: Context, scoped: ScopedService) -> dict[str, object]:
        """Return this cluster's settings that choose among the clusters of a service, by their fields."""
        settings: dict[str, object] = {}
        if (definition := scoped.definition) is None:
            return settings
        policy = ctx.get(self._steering, scoped.info.key) or ctx.get(self._steering, definition.key)
        if policy is not None and policy.author == self._given.settings.cluster_id:
            settings[policy.steering.field] = policy.steering
        default = "" if scoped.reach.by_rule else "prefernetwork"
        if definition.distribution.lower() not in {default, "any"}:
            settings[DISTRIBUTION.field] = definition.distribution.lower()
        return settings
