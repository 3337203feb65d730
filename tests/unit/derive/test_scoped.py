"""A Service that cannot be global gets a problem report, and does not affect other Services."""

import pytest

from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, namespace, service, system
from tests.unit.derive.builders import GLOBAL, GLOBAL_ONLY, NAME, east, linked, manifest, west


def older_service(*ports, labels=GLOBAL, **spec):
    """Return a Service that is older than the Service in cluster west. Write *ports* like `53/UDP`."""
    split = [port.split("/") for port in ports]
    listed = [{"name": f"p{n}", "port": int(port), "protocol": kind} for n, (port, kind) in enumerate(split)]
    spec["ports"] = listed
    return manifest("Service", "reviews", spec, labels=labels, created="2020-01-01T00:00:00Z")


@pytest.mark.provokes("ExternalNameNotGlobal", "NoTcpPort")
@pytest.mark.parametrize(
    ("ports", "spec", "problem"),
    [
        ((), {"type": "ExternalName", "externalName": "db.example.com"}, "ExternalNameNotGlobal"),
        (("53/UDP",), {}, "NoTcpPort"),
        ((), {}, "NoTcpPort"),
    ],
)
@pytest.mark.parametrize("labelled", ["Service", "Namespace"])
def test_a_service_that_cannot_be_global_is_reported_and_harms_no_others(ports, spec, problem, labelled):
    own = older_service(*ports, labels=GLOBAL if labelled == "Service" else {}, **spec)
    cluster = east(namespace("shop", GLOBAL if labelled == "Namespace" else {}), own)
    assert cluster.codes("Service/shop/reviews") == [problem]
    assert cluster.exports == {}
    assert [port.service_port for port in linked(cluster, west()).service(NAME).ports] == [80]


@pytest.mark.provokes("OnlyTcpCrosses")
def test_ports_other_than_tcp_are_reported_and_the_rest_exported():
    cluster = Cluster("east", [system("east"), older_service("53/TCP", "53/UDP", "443/UDP", "80/TCP")])
    assert [port.number for port in cluster.exports["shop/reviews"].ports] == [53, 80]
    assert Reported("OnlyTcpCrosses", "53/UDP, 443/UDP") in cluster.problems("Service/shop/reviews")


def test_a_port_with_an_empty_protocol_is_tcp():
    cluster = Cluster("east", [system("east"), older_service("80/")])
    assert [port.number for port in cluster.exports["shop/reviews"].ports] == [80]
    assert "spec.ports" not in {each.field for each in cluster.diagnostics.values()}


@pytest.mark.provokes("TakeoverHeadless")
def test_a_takeover_of_a_headless_name_is_reported():
    cluster = linked(east(service("reviews", GLOBAL_ONLY, clusterIP="None")), west())
    assert cluster.problems("Service/shop/reviews") == [Reported("TakeoverHeadless", "reviews.shop.svc")]
    assert cluster.service(NAME).addresses
