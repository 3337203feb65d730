"""Reports the policies that no proxy of this cluster enforces, and the routes and Gateways that none serves.

ztunnel enforces only the policies that select Pods, or that policy/service_policies.py gives it. All else
needs an Envoy, and only an istiod configures Istio's Envoys. Another controller may run a waypoint or a
gateway of its own class, and peerd trusts it to.
"""

from collections.abc import Iterator

from peerd.derive.attachments.routes import named_gateways
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY, ServiceInfo
from peerd.derive.policy.targets import GATEWAY, GATEWAY_CLASS, Place, is_dry_run, targets_of
from peerd.derive.problems import keyed, name_of, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GENERATED_PREFIX
from peerd.model.kube.attached import ALL_UNREADABLE, Attached, can_refuse
from peerd.model.kube.gateway import EAST_WEST_CLASS, REMOTE_CLASS, Gateway
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.kube.meta import TargetReference
from peerd.model.problems.unserved import UnservedProblem

_ISTIOS_CLASSES = ("istio", "istio-waypoint", "istio-east-west")  # istiod makes these GatewayClasses itself
_ISTIOS_CONTROLLERS = "istio.io/"
_OF_WAYPOINTS = frozenset({"HBONE", "istio.io/PROXY"})  # the protocols of their listeners


class Unserved:
    """With an istiod, only shared Services are checked. istiod reports the rest in each object's status."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given, inputs = given, given.inputs
        self.diagnostics: list[Collection[str, Diagnostic]] = [
            engine.derive_many("unenforced policies", inputs.authorizations, self._policy)
        ]
        if given.settings.lacks_istiod:
            self.diagnostics += [
                engine.derive_many("unserved Gateways", inputs.gateways, self._gateway),
                engine.derive_many("unserved routes and settings", inputs.unapplied, self._attached),
            ]

    def _policy(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Diagnostic]:
        references, namespace = policy.spec.references, policy.metadata.namespace
        if not references or is_dry_run(policy) or policy.spec.action == "AUDIT":
            return {}
        is_open = (
            self._lacks_other_waypoint if self._given.settings.lacks_istiod else self._is_shared_and_open
        )
        targets = [f"{each.kind} {each.name}" for each in references if is_open(ctx, each, namespace)]
        if not targets or not self._given.mesh.is_ours(ctx, policy.metadata):
            return {}
        where = name_of("AuthorizationPolicy", policy)
        return keyed([UnservedProblem.PolicyWithoutProxy(where, "spec.targetRefs", some_of(targets))])

    def _is_shared_and_open(self, ctx: Context, reference: TargetReference, namespace: str) -> bool:
        """Excuse a Service without endpoints here, because the cluster that has them judges the calls."""
        given = self._given
        for place in targets_of([reference], namespace):
            for info in self._services(ctx, place):
                scoped = ctx.get(given.global_services.scoped, str(info.object))
                is_shared = (
                    scoped is not None and scoped.info.key == info.key and scoped.definition is not None
                )
                if is_shared and not info.waypoints and ctx.find(given.kinds.kinds, info.key):
                    return True
        return False

    def _lacks_other_waypoint(self, ctx: Context, reference: TargetReference, namespace: str) -> bool:
        """Return whether a target has no waypoint that works without an istiod, and no ztunnel steps in."""
        for place in targets_of([reference], namespace):
            if self._given.policies.replace_waypoint(ctx, place):
                return False
            if place.kind == GATEWAY_CLASS:
                is_installed = ctx.get(self._given.inputs.gateway_classes, place.name) is not None
                return not is_installed or self._needs_istiod(ctx, place.name)
            names = [str(each) for info in self._services(ctx, place) for each in info.waypoints]
            if place.kind == GATEWAY:
                names = [f"{place.namespace}/{place.name}"]
            return not any(self._is_other_waypoint(ctx, name) for name in names)
        return True

    def _services(self, ctx: Context, place: Place) -> tuple[ServiceInfo, ...]:
        kind, name = place.kind, place.name
        if kind == SERVICE_ENTRY and name.startswith(GENERATED_PREFIX):  # it has the waypoint of its Service
            kind, name = SERVICE, name.rpartition(".")[2]
        return ctx.find(self._given.hostnames.by_object, (kind, f"{place.namespace}/{name}"))

    def _is_other_waypoint(self, ctx: Context, key: str) -> bool:
        gateway = ctx.get(self._given.inputs.gateways, key)
        if gateway is None or gateway.spec.gateway_class_name in {EAST_WEST_CLASS, REMOTE_CLASS}:
            return False
        is_waypoint = any(each.protocol in _OF_WAYPOINTS for each in gateway.spec.listeners)
        return is_waypoint and not self._needs_istiod(ctx, gateway.spec.gateway_class_name)

    def _needs_istiod(self, ctx: Context, class_name: str) -> bool:
        if class_name in {EAST_WEST_CLASS, REMOTE_CLASS}:
            return False
        if found := ctx.get(self._given.inputs.gateway_classes, class_name):
            return found.spec.controller_name.startswith(_ISTIOS_CONTROLLERS)
        return class_name in _ISTIOS_CLASSES or class_name.startswith("istio-agentgateway")

    def _gateway(self, ctx: Context, _key: str, gateway: Gateway) -> dict[str, Diagnostic]:
        name = gateway.spec.gateway_class_name
        if not self._needs_istiod(ctx, name) or not self._given.mesh.is_ours(ctx, gateway.metadata):
            return {}
        return keyed(
            [UnservedProblem.GatewayNotServed(name_of(GATEWAY, gateway), "spec.gatewayClassName", name)]
        )

    def _attached(self, ctx: Context, key: str, obj: Attached) -> dict[str, Diagnostic]:
        kind = key.partition("/")[0]
        if key == f"{kind}/{ALL_UNREADABLE}" or not self._given.mesh.is_ours(ctx, obj.metadata):
            return {}  # a kind that may not be read is reported as a missing permission
        if kind.endswith("Route"):
            parents = some_of(self._unserved_parents(ctx, obj))
            return keyed([UnservedProblem.RouteNotServed(key, "spec.parentRefs", parents)] if parents else [])
        if can_refuse(kind, obj):
            return keyed([UnservedProblem.FilterNotEnforced(key, "spec", kind)])
        return keyed([UnservedProblem.ObjectNotApplied(key, "spec", kind)])

    def _unserved_parents(self, ctx: Context, route: Attached) -> Iterator[str]:
        for name in named_gateways(route):
            gateway = ctx.get(self._given.inputs.gateways, name.partition("/")[2])
            class_name = gateway.spec.gateway_class_name if gateway else ""
            if (
                not gateway
                or class_name in {EAST_WEST_CLASS, REMOTE_CLASS}
                or self._needs_istiod(ctx, class_name)
            ):
                yield name.replace("/", " ", 1)
        for parent in route.spec.get("parentRefs", ()):
            kind, namespace = parent.get("kind"), parent.get("namespace", route.metadata.namespace)
            if kind in {SERVICE, SERVICE_ENTRY}:
                services = self._services(ctx, Place(kind, namespace, parent["name"]))
                if not any(
                    self._is_other_waypoint(ctx, str(to)) for info in services for to in info.waypoints
                ):
                    yield f"{kind} {namespace}/{parent['name']}"
