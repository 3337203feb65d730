"""The pure parts of `peerd multicluster expose`."""

import pytest

from peerd.model.federation import GatewayNamespaces
from peerd.operate.errors import NotDoneError
from peerd.operate.expose import choose_namespace, common_place, find_present
from peerd.operate.manifests import east_west_gateway
from tests.support.builders.cards import overview


def where(run=(), east_west=("istio-system", "istio-eastwest")):
    return overview(gateway_namespaces=GatewayNamespaces(run, east_west, ()))


def test_gateway_is_made_where_peerd_runs_gateways():
    assert choose_namespace(where(run=("istio-system",)), "", "c") == "istio-system"
    assert choose_namespace(where(run=("istio-system", "istio-eastwest")), "", "c") == "istio-eastwest"
    assert choose_namespace(where(run=("istio-system", "edge")), "edge", "c") == "edge"
    assert choose_namespace(where(), "istio-eastwest", "c") == "istio-eastwest"
    with pytest.raises(
        NotDoneError, match=r"only in istio-system; .* gateways.namespaces=\{istio-eastwest\}"
    ):
        choose_namespace(where(run=("istio-system",)), "istio-eastwest", "c")


def own(namespace, gateway_class="istio-eastwest"):
    return {"metadata": {"namespace": namespace}, "spec": {"gatewayClassName": gateway_class}}


def test_the_gateway_that_peerd_runs_is_found():
    """The command also finds a gateway that peerd does not run, so that it can warn the operator."""
    here = where(run=("istio-system",))
    stray, good = own("istio-eastwest"), own("istio-system")
    assert find_present([stray, good], here, "") is good
    assert find_present([stray, good], here, "istio-eastwest") is stray
    assert find_present([stray, own("istio-system", "istio-remote"), own("shop")], here, "") is stray
    assert find_present([own("shop")], here, "") is None


def nodes(*places):
    names = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")
    return [{"metadata": {"labels": dict(zip(names, place, strict=False))}} for place in places]


@pytest.mark.parametrize(
    ("all_nodes", "place"),
    [
        (nodes(), ("", "")),
        (nodes(("eu", "eu-1"), ("eu", "eu-1")), ("eu", "eu-1")),
        (nodes(("eu", "eu-1"), ("eu", "eu-2")), ("eu", "")),
        (nodes(("eu", "eu-1"), ("us", "eu-1")), ("", "")),
        (nodes(("eu", "eu-1"), ()), ("", "")),
    ],
)
def test_region_and_zone_are_those_of_all_nodes(all_nodes, place):
    assert common_place(all_nodes) == place


def test_cluster_id_that_is_no_label_value_is_left_out():
    """On EKS, a cluster's id can be its ARN. The label is not needed, because peerd knows the id."""
    name = "arn:aws:eks:eu-west-1:123456789012:cluster/east"
    gateway = east_west_gateway(
        "g", "n", cluster=name, network="east-net", region="", zone="", service_type="loadbalancer"
    )
    assert gateway["metadata"]["labels"] == {
        "istio.io/expose-istiod": "15012",
        "topology.istio.io/network": "east-net",
    }
