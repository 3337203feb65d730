"""The current state of each global name: serving clusters, healthy endpoints, stale peers and conflicts."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.federation import Freshness, ServedName, ServingCluster
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from peerd.model.routing import Reason
from tests.support.rigs.clusters import Cluster, gone, pod, remote_gateway, service, system
from tests.support.rigs.routing import ADDRESSES, Mesh, reviews, steered
from tests.unit.derive.builders import GLOBAL, LOCAL, NAME, TAKEOVER, east, linked, west

WEST = "istio-system/west"
OWN = (service("reviews", GLOBAL), pod("east-0", "reviews", "10.1.0.1"))


def served(cluster, name=NAME):
    return cluster.world.served_names.get(name)


def test_each_cluster_is_listed_with_its_healthy_endpoints():
    cluster = linked(east(*OWN), west(pods=3))
    clusters = (
        ServingCluster("east", "", 1),
        ServingCluster("west", WEST, 3, reason=Reason.FARTHER, rules=("farther",)),
    )
    assert cluster.world.served_names.keys() == [NAME]
    assert served(cluster) == ServedName("reviews", "shop", NAME.removeprefix("shop/"), clusters, "")
    cluster.apply([gone("Pod", "shop", "east-0")])
    assert [each.healthy for each in served(cluster).clusters] == [0, 3]


def test_a_silent_peer_is_stale_and_an_expired_one_serves_nothing():
    cluster = linked(east(*OWN), west(pods=1), Freshness.STALE)
    standby = ServingCluster("west", WEST, 1, stale=True, reason=Reason.FARTHER, rules=("farther",))
    assert served(cluster).clusters[1] == standby
    linked(cluster, west(pods=1), Freshness.EXPIRED)
    assert [each.cluster for each in served(cluster).clusters] == ["east"]


def test_a_conflict_is_reported_even_if_only_peers_have_the_name():
    cluster = linked(east(remote_gateway("north", "north")), west())
    newer = service("reviews", GLOBAL, ports=(81,), created="2026-02-01T00:00:00Z")
    cluster.pull("north", Cluster("north", [system("north"), newer]))
    expected = "has 80/TCP in cluster west (the oldest definition), but 81/TCP in cluster north"
    assert expected in served(cluster).conflict


def test_a_local_name_with_takeover_is_served_by_this_cluster_too():
    cluster = linked(east(service("reviews", GLOBAL | TAKEOVER), OWN[1]), west(pods=3))
    assert cluster.world.served_names.keys() == [NAME, LOCAL]
    assert [(each.cluster, each.healthy) for each in served(cluster, LOCAL).clusters] == [
        ("east", 1),
        ("west", 3),
    ]


def test_an_unknown_name_has_no_answer():
    assert served(east(*OWN), "shop/nothing") is None


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_each_rule_that_changes_a_share_is_listed_in_its_order(mode):
    mesh = Mesh(reviews("east"), mode=mode)
    mesh.east.apply([IstiodChange(IstiodFlags(True))])
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": "30"})
    rules = {each.cluster: each.rules for each in mesh.shown().clusters}
    assert rules == {"east": (), "west": ("drained", "farther"), "north": ("farther",)}
    mesh.east.apply([steered(failover="north")])
    assert {each.cluster: each.rules for each in mesh.shown().clusters}["north"] == ("steering", "standby")
