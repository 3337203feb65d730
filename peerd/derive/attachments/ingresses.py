"""Which of Istio's gateways have a route to a host.

A route names a Gateway, of Istio's API or of the Gateway API, and that Gateway selects Pods. Here, objects
are named `<kind>/<namespace>/<name>`.
"""

from collections.abc import Iterable

from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, Selection, SelectorIndex, freeze
from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import MANAGED_GATEWAYS
from peerd.model import keys
from peerd.model.kube.attached import ISTIO_GATEWAY, Attached
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record

_ENVOY_METRICS = ("http-envoy-prom", 15090)  # all of Istio's templates give their Envoy this port
_ANYWHERE = ""  # as a namespace


class GatewayPods(Record, frozen=True, order=True):
    """Equal Pods in which Istio's Envoy is no sidecar."""

    namespace: str
    workload: str
    labels: Labels
    account: str
    is_stopping: bool = False  # they still send requests

    def __str__(self) -> str:
        return f"{self.namespace}/{self.workload}"


class Ingresses:
    """`pods` has all gateways that run."""

    def __init__(self, engine: Engine, given: Given, traffic: TrafficObjects) -> None:
        self._traffic = traffic
        self._inputs = inputs = given.inputs
        self.pods = engine.distinct("running gateways of Istio", (inputs.pods,), _gateway_pods)
        selectors = (
            engine.derive("selectors of Istio's Gateways", inputs.istio_gateways, _istio_selector),
            engine.derive_many("selectors of Gateways", inputs.gateways, self._selectors),
        )
        self._selecting = SelectorIndex(engine, "Gateways by selector", selectors, lambda pair: pair[1])
        served = engine.derive_many("Gateways of running gateways", self.pods, self._gateways_of)
        self._by_gateway = engine.index("running gateways by Gateway", served, lambda key, _pods: [key[0]])
        self._routes = engine.index("routes of gateways by backend", traffic.objects, _leads_to)

    def that_route_to(self, ctx: Context, host: str) -> set[GatewayPods]:
        """Return the gateways that have a route to *host*."""
        return self.that_run(
            ctx, sorted({to for route in ctx.find(self._routes, host) for to in route.gateways})
        )

    def of_owner(self, ctx: Context, info: ServiceInfo, host: str) -> set[GatewayPods]:
        """Return the gateways that choose among the endpoints of *host* by a route of the Service's owner."""
        return set() if sends_ingresses_to_waypoint(info) else self.routed_by_owner(ctx, info, host)

    def routed_by_owner(self, ctx: Context, info: ServiceInfo, host: str) -> set[GatewayPods]:
        """Return the gateways for which the Service's owner has a route to *host*."""
        routes = self._traffic.from_owner(ctx, info, ctx.find(self._routes, host))
        return self.that_run(ctx, sorted({to for route in routes for to in route.gateways}))

    def that_run(self, ctx: Context, gateways: Iterable[str]) -> set[GatewayPods]:
        """Return the Pods that these *gateways* select."""
        return {pods for gateway in gateways for pods in ctx.find(self._by_gateway, gateway)}

    def _selectors(self, ctx: Context, key: str, gateway: Gateway) -> dict[str, tuple[str, Selection]]:
        """Return the selectors of a Gateway's Pods.

        A Gateway has Pods of its own, or its addresses name the Services of Pods that exist already.
        """
        name, namespace = f"Gateway/{key}", gateway.metadata.namespace
        selectors = [{keys.GATEWAY_NAME: gateway.metadata.name}]
        for address in gateway.spec.addresses:
            if address.type == "Hostname":
                service = ctx.get(self._inputs.services, f"{namespace}/{address.value.partition('.')[0]}")
                selectors += [service.spec.selector] if service and service.spec.selector else []
        return {f"{name} {n}": (name, (namespace, freeze(labels))) for n, labels in enumerate(selectors)}

    def _gateways_of(
        self, ctx: Context, _key: GatewayPods, pods: GatewayPods
    ) -> dict[tuple[str, GatewayPods], GatewayPods]:
        return {
            (gateway, pods): pods
            for namespace in (pods.namespace, _ANYWHERE)
            for gateway, _ in self._selecting.find(ctx, namespace, dict(pods.labels))
        }


def _leads_to(_key: str, route: TrafficObject) -> list[str]:
    """Return each backend of a gateway's route as `host` and as `host:port`."""
    backends = route.backends if route.gateways else ()
    return sorted({each for to in backends if to.weight for each in (to.host, f"{to.host}:{to.port}")})


def sends_ingresses_to_waypoint(info: ServiceInfo) -> bool:
    """Return whether ingress gateways choose among the endpoints of a service's waypoint, not its own."""
    return info.service.has_waypoint and info.service.ingress_use_waypoint


def runs_envoy(shape: PodShape) -> bool:
    """Return whether these Pods are a waypoint or any other gateway."""
    labels = dict(shape.labels)
    return keys.GATEWAY_NAME in labels or (_ENVOY_METRICS in shape.ports and keys.TLS_MODE not in labels)


def _gateway_pods(pod: PodFacts) -> list[GatewayPods]:
    shape = pod.shape
    if _ENVOY_METRICS not in shape.ports:
        return []
    labels = dict(shape.labels)
    if keys.TLS_MODE in labels or labels.get(keys.GATEWAY_MANAGED) in MANAGED_GATEWAYS:
        return []  # a sidecar, a waypoint or an east-west gateway
    return [
        GatewayPods(shape.namespace, pod.workload_name, shape.labels, pod.service_account, pod.terminating)
    ]


def _istio_selector(_ctx: Context, key: str, gateway: Attached) -> tuple[str, Selection]:
    return f"{ISTIO_GATEWAY.name}/{key}", (_ANYWHERE, freeze(gateway.spec.get("selector") or {}))
