"""When a peer's waypoint takes the calls of ours, and which policies and routes prevent it."""

from peerd.model.mode import RunMode
from tests.support.builders.attached import (
    CLIENT,
    ORDINARY,
    SERVER,
    TO_WAYPOINT,
    attached,
    policy,
    reviews,
    waypoint,
)
from tests.support.builders.kube_objects import service
from tests.support.rigs.explained import Mesh
from tests.support.rigs.two_waypoints import calls_peer, linked

REWRITES = {"rewrite": {"uri": "/"}}


def test_a_peer_whose_policy_would_miss_our_callers_is_reported_on_its_link_without_our_service():
    refusing = policy(TO_WAYPOINT, source={"principals": ["east/ns/shop/sa/client"]})
    west = *waypoint(), reviews(), SERVER, refusing
    modes = {"east": RunMode.STANDALONE, "west": RunMode.ADDON}
    east = Mesh(mode=modes, east=[CLIENT], west=west, trusted=["east", "west"]).clusters["east"]
    found = [each.object for each in east.diagnostics.values() if each.code == "PeerMissesCallers"]
    assert [place.partition("/")[0] for place in found] == ["Gateway"]


def virtual(*rules, namespace="shop"):
    return attached("VirtualService", namespace=namespace, hosts=[ORDINARY], http=list(rules))


def share(percent, *paths, **fields):
    weights = {ORDINARY: 100 - percent, "canary": percent}
    shares = [{"destination": {"host": host}, "weight": weight} for host, weight in weights.items()]
    return {"route": shares, "match": [{"uri": {"prefix": path}} for path in paths], **fields}


CANARY = service("canary", selector={"app": "reviews"}, clusterIP="10.96.7.1")


def test_a_weight_is_a_harmless_difference_beside_a_rewrite_of_all_paths():
    east, _ = linked([CANARY, virtual(share(0, **REWRITES))], [CANARY, virtual(share(5, **REWRITES))])
    assert calls_peer(east)


def test_two_mirror_routes_do_not_vouch_for_each_others_weights():
    mirror = {"mirror": {"host": "canary"}}
    theirs = virtual(share(100, "/a", **mirror), share(100, "/b", **mirror), share(0))
    assert not calls_peer(linked([CANARY, virtual(share(0))], [CANARY, theirs])[0])
