"""Reports the ingress controllers that are not Istio's, and that reach only this cluster's Pods of a Service.

The mesh sends calls to peers, but such a controller answers 503 once the last local Pod is gone.
peerd/model/ingress_controllers.py says why, and how each controller is fixed. Istio's agentgateway has the
same limit, also as a waypoint.
"""

from collections.abc import Iterator

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import SERVICE
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.ingress_controllers import (
    AGENTGATEWAY,
    POD_LABELS,
    Controller,
    controller_of_gateway,
    controller_of_ingress,
)
from peerd.model.kube.attached import Attached
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectMeta
from peerd.model.problems.ingress import IngressProblem
from peerd.model.record import Record

_OF_ISTIO = ("istio", "peerd.io/", "openshift.io/gateway-controller")  # words in the name of a controller


class _Route(Record, frozen=True):
    """A route of the Gateway API that is attached to Gateways. Objects are named `<namespace>/<name>`."""

    name: str
    gateways: tuple[str, ...]
    services: tuple[str, ...]


class _Caller(Record, frozen=True):
    """An Ingress or a route. `owners` may have the annotation `ingress-upstream`, the nearest first."""

    name: str
    controller: Controller
    owners: tuple[ObjectMeta, ...]


class _ControllerPods(Record, frozen=True, order=True):
    """The Pods of one workload of an ingress controller."""

    controller: str
    workload: str
    is_in_mesh: bool


class OtherIngresses:
    """A shared Service is checked once a peer has it too."""

    def __init__(self, engine: Engine, given: GivenNames, summaries: Summaries) -> None:
        self._inputs = inputs = given.inputs
        self._names, self._summaries = given.global_services, summaries
        self._ingresses = engine.index(
            "ingresses by backend", inputs.ingresses, lambda _key, each: each.services
        )
        self._lacks_istiod = given.settings.lacks_istiod
        attached = inputs.unapplied if self._lacks_istiod else inputs.attached
        routes = engine.derive("routes of Gateways", attached, _route)
        self._routes = engine.index("routes of Gateways by Service", routes, lambda _key, to: to.services)
        pods = engine.distinct("running ingress controllers", (inputs.pods,), _controller_pods)
        self._pods = engine.index("ingress controllers by name", pods, lambda _key, each: [each.controller])
        self.diagnostics = engine.derive_many(
            "services behind other ingresses", self._names.scoped, self._check
        )

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        info = scoped.info
        if is_per_pod_or_cluster(key) or info.source != SERVICE or not scoped.reach.takeover:
            return {}
        gateways = filter(None, (ctx.get(self._inputs.gateways, str(to)) for to in info.waypoints))
        waypoints = {str(to.key) for to in gateways if self._of_gateway(ctx, to)[0] is AGENTGATEWAY}
        if not waypoints and not ctx.find(self._ingresses, key) and not ctx.find(self._routes, key):
            return {}
        service = ctx.get(self._inputs.services, key)
        imports = [to for to in self._names.imports_of(ctx, info.key) if not to.is_closed(info.key)]
        if service is None or not imports:
            return {}
        by_fix: dict[str, set[str]] = {}
        for caller in (*self._by_ingress(ctx, service), *self._by_route(ctx, key)):
            if fix := self._fix(ctx, caller, service):
                by_fix.setdefault(fix, set()).add(caller.name)
        fails = not self._summaries.count_endpoints(ctx, info.key) and any(
            to.service.capacity or to.service.sidecars for to in imports
        )
        kind = IngressProblem.IngressHasNoBackend if fails else IngressProblem.IngressStaysLocal
        problems: dict[str, Diagnostic] = {}
        for fix, callers in by_fix.items():
            problems |= keyed([kind(info.where, ATTACHED_FIELD, some_of(callers), fix)], fix)
        if waypoints:
            report = IngressProblem.WaypointHasNoBackend if fails else IngressProblem.WaypointStaysLocal
            problems |= keyed([report(info.where, ATTACHED_FIELD, some_of(waypoints))], "waypoint")
        return problems

    def _by_ingress(self, ctx: Context, service: Service) -> Iterator[_Caller]:
        for ingress in ctx.find(self._ingresses, str(service.key)):
            meta = ingress.metadata
            if not ingress.is_for_istio:
                controller = controller_of_ingress(
                    ingress.class_name, meta.annotations, service.metadata.annotations
                )
                yield _Caller(f"Ingress {ingress.key}", controller, (meta,))

    def _by_route(self, ctx: Context, service: str) -> Iterator[_Caller]:
        for route in ctx.find(self._routes, service):
            for gateway in filter(None, (ctx.get(self._inputs.gateways, key) for key in route.gateways)):
                controller, owners = self._of_gateway(ctx, gateway)
                if controller:
                    yield _Caller(f"{route.name} of Gateway {gateway.key}", controller, owners)

    def _of_gateway(self, ctx: Context, gateway: Gateway) -> tuple[Controller | None, tuple[ObjectMeta, ...]]:
        """Return a Gateway's controller, or None for Istio's Envoys, and the `owners` of its routes."""
        name, owners = gateway.spec.gateway_class_name, list[ObjectMeta]((gateway.metadata,))
        if gateway_class := ctx.get(self._inputs.gateway_classes, name):
            name = gateway_class.spec.controller_name
            owners.append(gateway_class.metadata)
        controller = controller_of_gateway(name)
        is_envoy = controller is not AGENTGATEWAY and any(word in name for word in _OF_ISTIO)
        is_unserved = controller is AGENTGATEWAY and self._lacks_istiod  # which is reported by itself
        return None if is_envoy or is_unserved else controller, tuple(owners)

    def _fix(self, ctx: Context, caller: _Caller, service: Service) -> str:
        """Return what the *caller* still needs to reach peers, or "" if it needs nothing or should not."""
        controller, declared = caller.controller, keys.INGRESS_UPSTREAM.read(*caller.owners, service.metadata)
        if declared == "local":
            return ""
        if service.spec.cluster_ip == "None":
            return "lead it to a Service that has a cluster IP"
        annotations = caller.owners[0].annotations, service.metadata.annotations
        if declared != "service" and not controller.calls_cluster_ip(*annotations):
            return controller.fix
        # Nothing says which of several installations serves a class, so one in the mesh is enough.
        pods = ctx.find(self._pods, controller.name)
        if pods and not any(each.is_in_mesh for each in pods):
            return (
                f"label the Pods of {some_of({each.workload for each in pods})} with"
                " istio.io/dataplane-mode=ambient, and run them without hostNetwork"
            )
        return ""


def _route(_ctx: Context, key: str, route: Attached) -> _Route | None:
    own, spec = route.metadata.namespace, route.spec
    parents = (each for each in spec.get("parentRefs", ()) if each.get("kind", "Gateway") == "Gateway")
    backends = (
        each
        for rule in spec.get("rules", ())
        for each in rule.get("backendRefs", ())
        if each.get("kind", SERVICE) == SERVICE and each.get("weight", 1)
    )
    if not (gateways := sorted({f"{each.get('namespace', own)}/{each['name']}" for each in parents})):
        return None
    services = sorted({f"{each.get('namespace', own)}/{each['name']}" for each in backends})
    return _Route(key.replace("/", " ", 1), tuple(gateways), tuple(services))


def _controller_pods(pod: PodFacts) -> list[_ControllerPods]:
    shape = pod.shape
    if POD_LABELS.keys().isdisjoint(shape.labels) or pod.terminating:
        return []
    is_in_mesh = pod.captured or keys.TLS_MODE in dict(shape.labels)
    names = {POD_LABELS[label] for label in shape.labels if label in POD_LABELS}
    return [
        _ControllerPods(name, f"{shape.namespace}/{pod.workload_name}", is_in_mesh) for name in sorted(names)
    ]
