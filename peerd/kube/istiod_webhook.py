"""The validating webhook of Istio's chart `base`, which only an istiod answers.

The first istiod, or `helm upgrade`, sets its failure policy to `Fail`. Without an istiod, the API server then
refuses every ServiceEntry and every policy, from peerd and from everyone else.
"""

import re
from typing import Any

from peerd.kube.client import KubeClient
from peerd.kube.resources import SERVICE, Resource
from peerd.model.diagnostic import Diagnostic

CONFIGURATION = "istiod-default-validator"
FIX = (
    "where no istiod runs any more, delete it:"
    f" kubectl delete validatingwebhookconfiguration {CONFIGURATION};"
    " and give helm upgrades of Istio's chart base --set defaultRevision="
)
_WEBHOOKS = Resource(
    "admissionregistration.k8s.io",
    "v1",
    "validatingwebhookconfigurations",
    "ValidatingWebhookConfiguration",
    namespaced=False,
)
_FAILED = re.compile(r'failed calling webhook "(?:[a-z]+\.)?validation\.istio\.io"')


def explain(refusal: str) -> str:
    """Return the API server's message *refusal*, with the fix added if this webhook is the reason."""
    if not _FAILED.search(refusal):
        return refusal
    return f"{refusal}; ValidatingWebhookConfiguration/{CONFIGURATION} sends it to istiod: {FIX}"


async def find_problem(client: KubeClient, system_namespace: str) -> Diagnostic | None:
    """Return a problem if the webhook refuses everything; None if it is absent, harmless or working.

    Raises:
        ApiError, ApiUnreachableError: the webhook could not be read.
    """
    configuration = await client.get(_WEBHOOKS, "", CONFIGURATION)
    for webhook in (configuration or {}).get("webhooks") or ():
        service = (webhook.get("clientConfig") or {}).get("service")
        if webhook.get("failurePolicy") == "Ignore" or not service or await _is_served(client, service):
            continue
        name = f"{service['namespace']}/{service['name']}"
        return Diagnostic(
            f"Namespace/{system_namespace}",
            f"ValidatingWebhookConfiguration/{CONFIGURATION}",
            f"needs istiod at Service {name}, which does not answer: the API server refuses all of Istio's"
            " objects (ServiceEntry, AuthorizationPolicy, …)",
            FIX,
        )
    return None


async def _is_served(client: KubeClient, service: dict[str, Any]) -> bool:
    """Return whether the Service exists and has the port that the webhook uses."""
    port = service.get("port") or 443
    services = await client.list(SERVICE, service["namespace"], fields=f"metadata.name={service['name']}")
    return any(entry["port"] == port for tree in services for entry in tree["spec"].get("ports") or ())
