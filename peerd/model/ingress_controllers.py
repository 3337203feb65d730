"""The ingress controllers that are not Istio's, and how each is told to call a Service's cluster IP.

By default they take their backends from EndpointSlices, which list only this cluster's Pods. A controller
reaches other clusters only if it runs in the mesh and calls the cluster IP, so that ztunnel chooses.
"""

from collections.abc import Mapping

from peerd.model.keys import INGRESS_UPSTREAM
from peerd.model.record import Record

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_NGINX = "nginx.ingress.kubernetes.io/service-upstream"
_NGINX_OF_F5 = "nginx.org/use-cluster-ip"
_TRAEFIK = "traefik.ingress.kubernetes.io/service.nativelb"
_TRAEFIK_FOR_ROUTES = "traefik.io/service.nativelb"
READ_ON_INGRESS = frozenset({CLASS_ANNOTATION, _NGINX, _NGINX_OF_F5})
"""The annotations of other programs that peerd keeps of an Ingress."""

_NAME = "app.kubernetes.io/name"


class Controller(Record, frozen=True, order=True):
    """One product, as the controller of Ingresses or of Gateways."""

    name: str
    fix: str
    words: tuple[str, ...] = ()  # one of them is in the name of its class or controller
    on_ingress: tuple[str, ...] = ()  # annotations that make it call the cluster IP if they are true
    on_service: tuple[str, ...] = ()

    def calls_cluster_ip(self, own: Mapping[str, str], service: Mapping[str, str]) -> bool:
        """Return whether the annotations of an Ingress, or those of its *service*, ask for the cluster IP."""
        values = [own.get(name) for name in self.on_ingress]
        values += (text for name, text in service.items() if name.lower() in self.on_service)
        return any(value in {"1", "t", "T", "true", "True", "TRUE"} for value in values)  # as Go reads them


_IN_MESH = "run the controller in ambient mode"
_CLOUD = Controller(
    "cloud",
    "let the load balancer lead to an Istio ingress gateway or to a controller in the mesh, because it cannot"
    " join the mesh itself",
    ("alb", "gce", "gke.io", "k8s.aws", "azure"),
)
_UNKNOWN = Controller(
    "",
    f"{_IN_MESH}, let it call the Service's cluster IP, and then annotate the Ingress or Gateway with"
    f" {INGRESS_UPSTREAM}=service",
)
_OF_INGRESSES = (
    Controller(
        "ingress-nginx",
        f"annotate the Ingress with {_NGINX}=true, and {_IN_MESH}",
        ("nginx",),
        on_ingress=(_NGINX, _NGINX_OF_F5),
    ),
    Controller(
        "Traefik",
        f"annotate the Service with {_TRAEFIK}=true, and {_IN_MESH}",
        ("traefik",),
        on_service=(_TRAEFIK,),
    ),
)
AGENTGATEWAY = Controller(
    "agentgateway",
    "use the class istio for an ingress gateway, or istio-waypoint for a waypoint, because istiod gives"
    " agentgateway no endpoints of other clusters",
    ("istio-agentgateway", "istio.io/agentgateway"),
)
_OF_GATEWAYS = (
    AGENTGATEWAY,
    Controller(
        "Traefik",
        f"annotate the Service with {_TRAEFIK_FOR_ROUTES}=true, and {_IN_MESH}",
        ("traefik",),
        on_service=(_TRAEFIK_FOR_ROUTES,),
    ),
    Controller(
        "Envoy Gateway",
        "run its Envoys in ambient mode, set `routingType: Service` in their EnvoyProxy, and then annotate"
        f" the GatewayClass with {INGRESS_UPSTREAM}=service",
        ("envoyproxy",),
    ),
)

POD_LABELS = {
    (_NAME, "ingress-nginx"): "ingress-nginx",
    (_NAME, "rke2-ingress-nginx"): "ingress-nginx",
    (_NAME, "nginx-ingress"): "ingress-nginx",
    (_NAME, "traefik"): "Traefik",
    ("app.kubernetes.io/managed-by", "envoy-gateway"): "Envoy Gateway",
}
"""The name of each controller, by the label that its chart gives to the Pods that forward requests."""


def controller_of_ingress(class_name: str, own: Mapping[str, str], service: Mapping[str, str]) -> Controller:
    """Return the controller of an Ingress. If its class has a name such as `public`, annotations decide."""
    annotated = (each for each in _OF_INGRESSES if each.calls_cluster_ip(own, service))
    return _named(class_name, _OF_INGRESSES) or next(annotated, _UNKNOWN)


def controller_of_gateway(controller_name: str) -> Controller:
    return _named(controller_name, _OF_GATEWAYS) or _UNKNOWN


def _named(name: str, controllers: tuple[Controller, ...]) -> Controller | None:
    return next((each for each in (*controllers, _CLOUD) if any(word in name for word in each.words)), None)
