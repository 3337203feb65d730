"""The validating webhook that Istio's chart `base` installs. Only an istiod can answer its calls.

The webhook's failure policy becomes `Fail` when the first istiod starts or when `helm upgrade` runs. If no
istiod runs after that, the API server refuses every ServiceEntry and every Istio policy, no matter who sends
it.
"""

import re
from typing import Any

from peerd.kube.client import KubeClient
from peerd.kube.resources import SERVICE, Resource
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.istiod import IstiodProblem

CONFIGURATION = "istiod-default-validator"
_WEBHOOKS = Resource(
    "admissionregistration.k8s.io",
    "v1",
    "validatingwebhookconfigurations",
    "ValidatingWebhookConfiguration",
    namespaced=False,
)
_FAILED = re.compile(r'failed calling webhook "(?:[a-z]+\.)?validation\.istio\.io"')


def explain(refusal: str) -> str:
    if not _FAILED.search(refusal):
        return refusal
    fix = IstiodProblem.WebhookWithoutIstiod.fix
    return f"{refusal}; ValidatingWebhookConfiguration/{CONFIGURATION} sends the object to istiod: {fix}"


async def find_problem(client: KubeClient, system_namespace: str) -> Diagnostic | None:
    """Return a problem if the webhook blocks all Istio objects; None if it is absent, harmless or working.

    Raises:
        ApiError, ApiUnreachableError: the webhook could not be read.
    """
    configuration = await client.get(_WEBHOOKS, "", CONFIGURATION)
    for webhook in (configuration or {}).get("webhooks") or ():
        service = (webhook.get("clientConfig") or {}).get("service")
        if webhook.get("failurePolicy") == "Ignore" or not service or await _is_served(client, service):
            continue
        name = f"{service['namespace']}/{service['name']}"
        return IstiodProblem.WebhookWithoutIstiod(
            f"Namespace/{system_namespace}", f"ValidatingWebhookConfiguration/{CONFIGURATION}", name
        )
    return None


async def _is_served(client: KubeClient, service: dict[str, Any]) -> bool:
    port = service.get("port") or 443
    services = await client.list(SERVICE, service["namespace"], fields=f"metadata.name={service['name']}")
    return any(entry["port"] == port for tree in services for entry in tree["spec"].get("ports") or ())
