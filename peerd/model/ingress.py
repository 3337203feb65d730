"""Which of Istio's gateways can call through a peer's east-west gateway.

istiod gives such endpoints to every gateway. But only Pods with one of two labels get the listener that these
endpoints need (Istio's issue 61725). All others answer 503 when they choose one.
"""

from collections.abc import Mapping

from peerd.model.keys import GATEWAY_MANAGED

_OF_INGRESS = "istio.io-gateway-controller"
INGRESS_LABEL = f"{GATEWAY_MANAGED}={_OF_INGRESS}"
# The other label would change the selectors of Istio's chart, and Kubernetes refuses that.
LABEL_FIX = (
    f"label the gateway's Pods {INGRESS_LABEL} in their template; in Istio's chart gateway,"
    " add that to the value `labels`"
)


def calls_other_networks(pod_labels: Mapping[str, str]) -> bool:
    return pod_labels.get(GATEWAY_MANAGED) == _OF_INGRESS or pod_labels.get("istio") == "ingressgateway"


def needs_label(pod_labels: Mapping[str, str]) -> bool:
    """Return whether to warn of a gateway without knowing its routes. Its labels may show another job."""
    job = pod_labels.get("istio", "").replace("-", "")
    has_other_job = GATEWAY_MANAGED in pod_labels or "egress" in job or "eastwest" in job
    return not has_other_job and not calls_other_networks(pod_labels)
