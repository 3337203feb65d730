"""The chart `peering` makes the same Gateway as `peerd multicluster link`."""

import pytest

from peerd.operate.apply import _needed_changes
from peerd.operate.files import item
from peerd.operate.manifests import east_west_gateway, remote_gateway
from tests.support.builders.cards import card, gateway, overview
from tests.support.helm import template

OF_THE_CHART = ("app.kubernetes.io/", "helm.sh/")


def rendered(values, namespace="istio-system"):
    """Return the Gateway of the chart, after removing empty annotations and the chart's labels."""
    (gateway,) = template("peering", values, namespace=namespace)
    metadata = gateway["metadata"]
    metadata["labels"] = {k: v for k, v in metadata["labels"].items() if not k.startswith(OF_THE_CHART)}
    metadata["annotations"] = {k: v for k, v in metadata["annotations"].items() if v}
    return gateway


@pytest.mark.parametrize(
    ("changed", "here"),
    [
        ({}, {}),
        ({"region": "us", "zone": "us-1", "trust_domain": "west.local"}, {}),
        ({"gateway": gateway(service_type="nodeport", control_port=31512)}, {}),
        ({"gateway": gateway(service_account="edge")}, {}),
        ({"gateway": gateway(namespace="edge")}, {}),
        ({}, {"identity": "spiffe://cluster.local/ns/mesh/sa/peerd"}),
    ],
)
@pytest.mark.parametrize("pin", [False, True])
def test_values_give_the_same_link(changed, here, pin):
    link = remote_gateway(
        "istio-remote-peer-west", "istio-system", card(**changed), overview(**here), pin=pin
    )
    assert rendered({"remote": {"create": True, "items": [item(link)]}}) == link


@pytest.mark.parametrize("service_type", ["loadbalancer", "nodeport"])
def test_chart_makes_the_same_gateway_as_expose(service_type):
    gateway = east_west_gateway(
        "istio-eastwest",
        "istio-system",
        cluster="east",
        network="east-net",
        region="",
        zone="",
        service_type=service_type,
    )
    values = {
        "create": True,
        "cluster": "east",
        "network": "east-net",
        "dataplaneServiceTypes": [service_type],
    }
    objects = template("peering", {"eastwest": values}, namespace="istio-system")
    chart = next(each for each in objects if each["kind"] == "Gateway")
    assert chart["spec"]["listeners"] == gateway["spec"]["listeners"]
    assert chart["spec"]["gatewayClassName"] == gateway["spec"]["gatewayClassName"]
    assert gateway["metadata"]["labels"].items() <= chart["metadata"]["labels"].items()
    assert chart["metadata"]["annotations"] == gateway["metadata"]["annotations"]
    assert _needed_changes(chart, gateway) == ()
