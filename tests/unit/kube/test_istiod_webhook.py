"""If no istiod serves Istio's validating webhook, peerd names the command that removes the webhook."""

import pytest

from peerd.kube.client import KubeClient
from peerd.kube.istiod_webhook import CONFIGURATION, explain, find_problem
from tests.support.fakes.fake_objects import FakeObjects

COMMAND = "kubectl delete validatingwebhookconfiguration istiod-default-validator"


def webhook(policy="Fail"):
    """Return Istio's webhook configuration. istiod changes the chart's failure policy to `Fail`."""
    client = {"service": {"name": "istiod", "namespace": "istio-system", "path": "/validate", "port": 443}}
    hook = {"name": "validation.istio.io", "clientConfig": client, "failurePolicy": policy}
    return {"metadata": {"name": CONFIGURATION}, "webhooks": [hook]}


def service(*ports):
    meta = {"name": "istiod", "namespace": "istio-system"}
    return {"metadata": meta, "spec": {"ports": [{"port": port} for port in ports]}}


@pytest.mark.provokes("WebhookWithoutIstiod")
@pytest.mark.parametrize(
    ("configuration", "ports", "reported"),
    [
        (None, None, False),
        (webhook(), None, True),
        (webhook(), (15012, 15010), True),  # peerd's own Service has istiod's name
        (webhook(), (15012, 443), False),  # an istiod
        (webhook("Ignore"), None, False),
    ],
    ids=["none", "no-service", "peerds-service", "istiod", "fails-open"],
)
async def test_an_unanswered_webhook_is_reported(configuration, ports, reported):
    api = FakeObjects()
    if configuration:
        api.put("validatingwebhookconfigurations", configuration)
    if ports:
        api.put("services", service(*ports))
    diagnostic = await find_problem(KubeClient(api), "istio-system")
    assert (diagnostic is not None) is reported
    if diagnostic is not None:
        assert diagnostic.object == "Namespace/istio-system"
        assert CONFIGURATION in diagnostic.field
        assert COMMAND in diagnostic.fix


def test_a_refusal_by_this_webhook_says_what_to_do():
    """The API server's own message names neither the configuration nor a solution."""
    refusal = (
        'Internal error occurred: failed calling webhook "validation.istio.io": no service port 443 found'
    )
    assert explain(refusal).startswith(refusal)
    assert COMMAND in explain(refusal)
    assert COMMAND in explain(refusal.replace("validation", "rev.validation"))
    other = refusal.replace("validation.istio.io", "policy.example.com")
    assert explain(other) == other
