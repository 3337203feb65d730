"""Which of Istio's gateways have a route to a host.

A route names a Gateway, of Istio's API or of the Gateway API, and that Gateway selects Pods. Here, objects
are named `<kind>/<namespace>/<name>`.
"""

from collections.abc import Container

from peerd.derive.attachments.routes import named_gateways, read_traffic_object
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, Selection, SelectorIndex, freeze
from peerd.derive.local.pod_facts import PodFacts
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

    def __str__(self) -> str:
        return f"{self.namespace}/{self.workload}"


class _Route(Record, frozen=True):
    name: str
    gateways: tuple[str, ...]
    leads_to: tuple[str, ...]  # each backend as `host` and as `host:port`, and its delegates


class Ingresses:
    """`pods` has all gateways that run."""

    def __init__(self, engine: Engine, given: Given) -> None:
        self._inputs = inputs = given.inputs
        self._domain = given.settings.domain
        self.pods = engine.distinct("running gateways of Istio", (inputs.pods,), _gateway_pods)
        selectors = (
            engine.derive("selectors of Istio's Gateways", inputs.istio_gateways, _istio_selector),
            engine.derive_many("selectors of Gateways", inputs.gateways, self._selectors),
        )
        self._selecting = SelectorIndex(engine, "Gateways by selector", selectors, lambda pair: pair[1])
        served = engine.derive_many("Gateways of running gateways", self.pods, self._gateways_of)
        self._by_gateway = engine.index("running gateways by Gateway", served, lambda key, _pods: [key[0]])
        routes = engine.derive("routes of gateways", inputs.attached, self._route)
        self._routes = engine.index("routes of gateways by backend", routes, lambda _k, route: route.leads_to)

    def that_route_to(
        self, ctx: Context, host: str, namespaces: Container[str] | None = None
    ) -> set[GatewayPods]:
        """Return the gateways that have a route to *host*. *namespaces* limits whose routes count."""
        routes = ctx.find(self._routes, host)
        direct = [to for to in routes if namespaces is None or to.name.split("/")[1] in namespaces]
        delegating = (above for route in direct for above in ctx.find(self._routes, route.name))
        gateways = sorted({gateway for route in (*direct, *delegating) for gateway in route.gateways})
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

    def _route(self, _ctx: Context, name: str, route: Attached) -> _Route | None:
        kind, gateways = name.partition("/")[0], tuple(named_gateways(route))
        is_delegate = kind == "VirtualService" and not route.spec.get("hosts")
        if not gateways and not is_delegate:
            return None
        backends = read_traffic_object(kind, route, self._domain).backends
        delegates = (
            f"{kind}/{to.get('namespace') or route.metadata.namespace}/{to.get('name')}"
            for rule in route.spec.get("http", ())
            if (to := rule.get("delegate"))
        )
        hosts = (each for to in backends if to.weight for each in (to.host, f"{to.host}:{to.port}"))
        return _Route(name, gateways, tuple(sorted({*hosts, *delegates})))


def _gateway_pods(pod: PodFacts) -> list[GatewayPods]:
    shape = pod.shape
    if _ENVOY_METRICS not in shape.ports or pod.terminating:
        return []
    labels = dict(shape.labels)
    if keys.TLS_MODE in labels or labels.get(keys.GATEWAY_MANAGED) in MANAGED_GATEWAYS:
        return []  # a sidecar, a waypoint or an east-west gateway
    return [GatewayPods(shape.namespace, pod.workload_name, shape.labels)]


def _istio_selector(_ctx: Context, key: str, gateway: Attached) -> tuple[str, Selection]:
    return f"{ISTIO_GATEWAY.name}/{key}", (_ANYWHERE, freeze(gateway.spec.get("selector") or {}))
