"""Recorded takeovers, and their effect after the Service was deleted (decision D23)."""

import pytest

from peerd.model.address import LoadBalancing, Mode, Scope
from peerd.model.changes import TakeoverChange
from peerd.model.federation import Freshness, Takeover
from tests.support.rigs.clusters import gone, namespace, service
from tests.unit.derive.builders import GLOBAL, GLOBAL_ONLY, LOCAL, TAKEOVER, east, linked, west

SERVICE = "shop/reviews"


def addresses(cluster):
    return {each.address for each in cluster.service(LOCAL).addresses}


def test_a_takeover_is_recorded_only_while_a_peer_has_the_name():
    cluster = east(service("reviews", TAKEOVER))
    assert cluster.takeovers == {}
    assert linked(cluster, west()).takeovers == {SERVICE: Takeover()}
    assert linked(cluster, west(labels={})).takeovers == {}


@pytest.mark.parametrize(
    ("labels", "takeover"),
    [(GLOBAL_ONLY, Takeover()), ({"istio.io/global": "true"}, Takeover(by_rule=True)), (GLOBAL, None)],
)
def test_the_record_says_which_label_asked_for_the_takeover(labels, takeover):
    assert linked(east(service("reviews", labels)), west()).takeovers.get(SERVICE) == takeover


def test_takeover_by_a_namespace_is_not_recorded_and_ends_with_its_label():
    cluster = linked(east(namespace("shop", TAKEOVER), service("reviews")), west())
    assert cluster.takeovers == {}
    cluster.apply([gone("Service", "shop", "reviews")])
    assert len(cluster.workloads_of(LOCAL)) == 1
    cluster.apply([namespace("shop")])
    assert LOCAL not in cluster.addresses


@pytest.mark.parametrize(
    ("takeover", "expected"),
    [(Takeover(), LoadBalancing((Scope.NETWORK,), Mode.FAILOVER)), (Takeover(by_rule=True), None)],
)
def test_after_a_restart_the_record_is_enough(takeover, expected):
    """If a mesh rule asked for the takeover, the name keeps the traffic distribution that istiod gives it."""
    cluster = east()
    cluster.apply([TakeoverChange(SERVICE, takeover)])
    linked(cluster, west())
    assert len(cluster.workloads_of(LOCAL)) == 1
    assert cluster.service(LOCAL).load_balancing == expected
    assert cluster.takeovers == {SERVICE: takeover}


def test_after_the_service_is_deleted_its_name_has_another_address():
    cluster = linked(east(service("reviews", TAKEOVER)), west())
    before = addresses(cluster)
    cluster.apply([gone("Service", "shop", "reviews")])
    assert addresses(cluster)
    assert not before & addresses(cluster)


@pytest.mark.parametrize("end", ["expired", "unlinked", "opted out"])
def test_a_takeover_ends_with_the_peer_or_where_the_namespace_opts_out(end):
    cluster = linked(east(service("reviews", TAKEOVER)), west())
    cluster.apply([gone("Service", "shop", "reviews")])
    if end == "expired":
        linked(cluster, west(), Freshness.EXPIRED)
    elif end == "unlinked":
        cluster.apply([gone("Gateway", "istio-system", "west")])
    else:
        cluster.apply([namespace("shop", {"solo.io/service-scope": "cluster"})])
    assert LOCAL not in cluster.addresses
    assert cluster.takeovers == {}
