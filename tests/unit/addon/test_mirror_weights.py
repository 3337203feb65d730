"""A peer's weight costs istiod as little as its share allows."""

import pytest

from tests.support.builders.attached import attached
from tests.support.rigs.addon import mesh_of, ours, peer_mirrors, with_sidecars
from tests.support.rigs.clusters import node, pod, put
from tests.support.rigs.routing import change, pods, scale

PREFERRING = ours(trafficDistribution="PreferClose")


def in_zones(cluster, count, accounts=1):
    nodes = [node(f"n{n}", cluster, f"zone-{n}") for n in range(3)]
    members = (
        pod(f"p{n}", "reviews", f"10.{len(cluster)}.0.{n + 1}", node=f"n{n % 3}", account=f"a{n % accounts}")
        for n in range(count)
    )
    return [ours(), *nodes, *members]


def beside_two_pods(*east, accounts=1, **counts):
    def objects(peer):
        return in_zones(peer, counts.get(peer, 0), accounts)

    return mesh_of(*east, *pods("east"), objects=objects, global_names=False)


def mirrored_pods(mesh):
    return {tree["metadata"]["name"] for mirror in peer_mirrors(mesh.east) for tree in mirror.all("Pod")}


@pytest.mark.parametrize("accounts", [1, 4])
def test_a_peer_gets_its_whole_share_with_one_pod_for_each_account(accounts):
    mesh = beside_two_pods(ours(), west=18, accounts=accounts)
    assert (mesh.percent(), mesh.of_envoys()) == ({"east": 10, "west": 90}, {"west": 18})
    assert len(mirrored_pods(mesh)) == accounts
    (far,) = (target for target in mesh.targets() if not target.workload.addresses)
    assert [who.rpartition("/")[2] for who in far.identities] == [f"a{n}" for n in range(accounts)]


def test_a_peer_that_scales_changes_no_mirrored_pod():
    mesh = beside_two_pods(ours(), west=3)
    before = mirrored_pods(mesh)
    change(mesh, "west", *in_zones("west", 8))
    assert (mesh.percent()["west"], mirrored_pods(mesh)) == (80, before)


def test_an_upgrade_replaces_no_pod_that_gives_an_identity():
    """After a new list, istiod may drop the old Pods before it has new ones. Release 0.5.0 had these."""
    released = {
        "reviews-050422b686337000",
        "reviews-17fa8105d294cc0a",
        "reviews-6941c4104fc4b9db",
        "reviews-9245093d597293a2",
        "reviews-aff448209f17ceab",
        "reviews-b83e5deb832e2e35",
    }
    assert mirrored_pods(beside_two_pods(ours(), west=6, accounts=3)) < released


def test_while_calls_prefer_our_pods_ten_times_the_pods_of_peers_change_no_mirror():
    small, large = (beside_two_pods(PREFERRING, west=9 * n, north=3 * n) for n in (1, 10))
    assert small.east.mirrored == large.east.mirrored
    assert (large.percent(), large.of_envoys()) == ({"east": 100}, {"west": 3, "north": 1})


def test_the_rough_proportion_becomes_exact_with_the_same_pods_when_ours_are_gone():
    mesh = beside_two_pods(PREFERRING, west=13, north=7)
    before = mirrored_pods(mesh)
    assert mesh.of_envoys() == {"west": 2, "north": 1}
    scale(mesh, "east", 0)
    assert (mesh.percent(), mirrored_pods(mesh)) == ({"west": 65, "north": 35}, before)


def test_the_sidecars_of_a_peer_count_once_while_calls_prefer_our_pods():
    mesh = with_sidecars()
    mesh.east.apply(pods("east"))
    assert mesh.of_envoys(sidecar=True) == {"west": 3}
    mesh.east.apply([PREFERRING])
    assert mesh.of_envoys(sidecar=True) == {"west": 1}


@pytest.mark.parametrize("namespace", ["shop", "edge"])
@pytest.mark.parametrize(
    "policy",
    [
        {"loadBalancer": {"localityLbSetting": {"enabled": False}}},
        {"loadBalancer": {"zoneAwareLbSetting": {"enabled": True}}},
        {"outlierDetection": {"consecutive5xxErrors": 1}},
    ],
)
def test_peers_keep_their_weights_if_a_rule_can_take_envoys_past_our_pods(policy, namespace):
    host = "reviews.shop.svc.cluster.local"
    rule = attached("DestinationRule", namespace=namespace, host=host, trafficPolicy=policy)
    mesh = beside_two_pods(PREFERRING, put("DestinationRule", rule), west=6, north=3)
    assert mesh.of_envoys() == {"west": 6, "north": 3}


@pytest.mark.parametrize("count", [3, 30])
def test_a_rule_that_selects_a_zone_finds_it_however_many_pods_the_only_peer_has(count):
    setting = {"localityLbSetting": {"distribute": [{"from": "*", "to": {"west/zone-2/*": 100}}]}}
    rule = attached("DestinationRule", host="reviews", trafficPolicy={"loadBalancer": setting})
    mesh = mesh_of(ours(), put("DestinationRule", rule), objects=lambda _: [], global_names=False)
    change(mesh, "west", *in_zones("west", count))
    trees = (tree for mirror in peer_mirrors(mesh.east) for tree in mirror.all("Pod"))
    places = {tree["metadata"]["labels"]["topology.istio.io/locality"].rstrip("/") for tree in trees}
    assert places == {f"west/zone-{n}" for n in range(3)}


@pytest.mark.parametrize("count", [3, 30])
def test_ambient_pods_keep_their_weight_beside_the_sidecars_of_a_peer(count):
    mesh = with_sidecars(global_names=False)
    scale(mesh, "north", count)
    assert mesh.of_envoys()["north"] == count
