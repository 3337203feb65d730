"""Until a linked peer has synced, some changes are withheld from a ztunnel that resumes (D13)."""

import pytest
from structlog.testing import capture_logs

from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.xds.withholding import AwaitedPeers, Withholding
from tests.support.rigs.clusters import Cluster, remote_gateway, service

GLOBAL = "shop/reviews.shop.mesh.internal"
SEGMENT = "shop/reviews.shop.blue.internal"
LOCAL = "shop/reviews.shop.svc.cluster.local"
ENTRY = "shop/api.example.com"
OWN_POD = "east//Pod/shop/reviews-1"
REMOTE = "west/peerd/shop/reviews/west-net"
GATEWAY = "NetworkGateway/west-net/203.0.113.7/15008"
PEER = ObjectKey("istio-system", "peer-west")


def rule(*objects, unsynced=True, unknown=False, present=(), cluster="east", domains=("mesh.internal",)):
    """Return the `Withholding` rule for a cluster with one peer.

    *unsynced* means that the peer has not synced. *unknown* means that none of its state was restored. The
    names in *present* count as changed. All other names count as removed.
    """
    return Withholding(
        cluster,
        "cluster.local",
        global_domains=lambda: domains,
        unsynced=lambda: unsynced,
        unknown=lambda: {PEER} if unknown else (),
        present=lambda name: name in present,
        given=Cluster(cluster, objects).world.given,
    )


@pytest.mark.parametrize("name", [GLOBAL, LOCAL, ENTRY, OWN_POD, REMOTE, GATEWAY])
def test_nothing_is_withheld_once_every_peer_has_synced_or_expired(name):
    assert not rule(unsynced=False, unknown=True)(ADDRESS, name)


@pytest.mark.parametrize("name", [GLOBAL, LOCAL, REMOTE])
def test_policies_are_never_withheld(name):
    """Policies come only from this cluster, and a wrong policy is a security problem."""
    assert not rule(unknown=True)(AUTHORIZATION, name)


@pytest.mark.parametrize(
    ("name", "if_restored", "if_unknown"),
    [
        (GLOBAL, True, True),
        (REMOTE, True, True),
        (GATEWAY, True, True),
        (OWN_POD, False, False),
        (ENTRY, False, False),  # no peer can export such a name (D23)
        (SEGMENT, False, True),  # the domain of an unknown peer is unknown too
        ("shop/db-0.west.db.shop.svc.clusterset.local", False, True),
        (LOCAL, False, True),  # an unknown peer may have taken over this name
        ("shop/reviews.shop.notmesh.internal", False, True),  # not the domain mesh.internal
    ],
)
def test_a_removal_is_withheld_if_a_peer_could_own_the_name(name, if_restored, if_unknown):
    assert rule()(ADDRESS, name) is if_restored
    assert rule(unknown=True)(ADDRESS, name) is if_unknown


TAKEOVER = service("reviews", {"istio.io/global": "true"})
ALLOWS_TAKEOVER = remote_gateway(
    "peer-west", "west-net", "192.0.2.1", annotations={"peering.peerd.io/allow-takeover": "true"}
)
OPTED_OUT = service("reviews", {"solo.io/service-scope": "cluster"})


@pytest.mark.parametrize(
    ("name", "objects", "if_unknown"),
    [
        (OWN_POD, [], False),
        (REMOTE, [], False),  # the store has the workload's last known state
        (GLOBAL, [], True),
        (LOCAL, [], True),  # this cluster has no such Service
        (LOCAL, [service("reviews")], False),
        (LOCAL, [service("reviews", {"solo.io/service-scope": "global"})], False),
        (LOCAL, [TAKEOVER], True),
        (LOCAL, [ALLOWS_TAKEOVER, service("reviews")], True),
        (LOCAL, [ALLOWS_TAKEOVER, OPTED_OUT], False),
    ],
)
def test_a_change_is_withheld_only_if_an_unknown_peer_may_serve_the_name(name, objects, if_unknown):
    """Otherwise a service would lose the endpoints of that peer."""
    assert rule(*objects, unknown=True, present=[name])(ADDRESS, name) is if_unknown
    assert not rule(*objects, present=[name])(ADDRESS, name)


def test_the_domains_of_segments_are_global_domains():
    domains = ["mesh.internal"]
    withheld = rule(domains=domains)
    assert not withheld(ADDRESS, SEGMENT)
    domains.append("blue.internal")
    assert withheld(ADDRESS, SEGMENT)


@pytest.mark.parametrize(
    ("name", "peer", "lingers"),
    [
        (GLOBAL, {}, True),
        (LOCAL, {}, False),
        (LOCAL, {"unknown": True}, True),
        (REMOTE, {"unknown": True}, False),
        (GLOBAL, {"unsynced": False}, False),
    ],
)
def test_a_deleted_service_stays_while_a_peer_may_serve_it(name, peer, lingers):
    assert rule(**peer).lingers(ADDRESS, name) is lingers


def test_the_definition_of_a_name_depends_on_our_own_service():
    labels = {"istio.io/global": "true"}
    own, other = rule(TAKEOVER), rule(service("reviews", labels, ports=(80, 90)))
    assert own.definition(ADDRESS, GLOBAL) == own.definition(ADDRESS, LOCAL)
    assert own.definition(ADDRESS, GLOBAL) == rule(TAKEOVER).definition(ADDRESS, GLOBAL)
    assert own.definition(ADDRESS, GLOBAL) != other.definition(ADDRESS, GLOBAL)
    assert rule().definition(ADDRESS, GLOBAL) is None


def test_the_name_of_our_cluster_changes_with_our_own_service():
    labels, asks = {"istio.io/global": "true"}, {"peering.peerd.io/cluster-names": "true"}
    one, other = (rule(service("reviews", labels, annotations=asks, ports=(port,))) for port in (80, 90))
    name = "shop/east.reviews.shop.mesh.internal"
    assert one.definition(ADDRESS, name) != other.definition(ADDRESS, name)


def test_a_namespace_can_have_the_name_of_our_cluster():
    """`shop/…` is a service of namespace shop, even if our cluster has the id shop."""
    assert rule(cluster="shop")(ADDRESS, GLOBAL)
    assert rule(cluster="shop", unknown=True)(ADDRESS, LOCAL)
    assert not rule(cluster="shop")(ADDRESS, "shop//Pod/shop/reviews-1")


def test_the_log_names_the_missing_peers_once_for_each_change():
    """The metric names the peers too (D13)."""
    awaited, north = AwaitedPeers(), ObjectKey("istio-system", "peer-north")
    both = ("istio-system/peer-north", "istio-system/peer-west")
    with capture_logs() as logs:
        awaited.update(0, {PEER})  # nothing is withheld, so no peer is awaited
        awaited.update(3, {north, PEER})
        awaited.update(2, {north, PEER})
        assert awaited.peers == both
        awaited.update(1, {PEER})
        awaited.update(0, {PEER})
    assert awaited.peers == ()
    assert [(each["event"], each.get("peers", each.get("waited_for"))) for each in logs] == [
        ("names_withheld", both),
        ("names_withheld", ("istio-system/peer-west",)),
        ("names_withheld_no_more", ("istio-system/peer-west",)),
    ]
