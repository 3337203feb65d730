"""Why an ingress gateway or controller does not reach the endpoints of other clusters."""

from peerd.model.ingress import LABEL_FIX
from peerd.model.ingress_controllers import AGENTGATEWAY
from peerd.model.keys import INGRESS_UPSTREAM
from peerd.model.problems.base import Area, Error, Warn

_OR_LOCAL = f"{{fix}}. If it should stay in this cluster, annotate the Service with {INGRESS_UPSTREAM}=local"
_REMEDY = "run the controller in ambient mode, and let it call the Service's cluster IP"


class IngressProblem(Area):
    """Ingress gateways."""

    guide = "apps/ingress.md"

    IngressLacksLabel = Warn[str](
        "gateway {gateway} cannot call through the gateways of other clusters, because istiod does not"
        " count it as an ingress gateway",
        LABEL_FIX,
    )
    IngressMissesPeers = Error[str, str, str](
        "requests from gateway {gateways} to {host} fail when they are sent to {clusters}, because istiod"
        " does not count it as an ingress gateway. Retries can hide that until a fail-over",
        LABEL_FIX,
    )
    IngressStaysLocal = Warn[str, str](
        "requests through {routes} reach only this cluster's Pods, so they will not fail over",
        _OR_LOCAL,
        means="an ingress controller that is not Istio's reaches only this cluster's Pods of the Service",
        remedy=_REMEDY,
    )
    IngressHasNoBackend = Error[str, str](
        "requests through {routes} fail: they reach only this cluster's Pods, and none is ready",
        _OR_LOCAL,
        means="an ingress controller that is not Istio's has no backend, although other clusters have Pods",
        remedy=_REMEDY,
    )
    WaypointStaysLocal = Warn[str](
        "requests through waypoint {waypoint} reach only this cluster's Pods, so they will not fail over",
        AGENTGATEWAY.fix,
    )
    WaypointHasNoBackend = Error[str](
        "requests through waypoint {waypoint} fail: they reach only this cluster's Pods, and none is ready",
        AGENTGATEWAY.fix,
    )
    IngressTakesBridge = Warn[str, str, str](
        "since Istio 1.32, gateway {gateways} calls {host} in {clusters} over the bridge for sidecars, which"
        " refuses callers that it does not list",
        "list the gateway's account in peering.peerd.io/bridge there, or lead it through a waypoint here with"
        " istio.io/ingress-use-waypoint",
    )
