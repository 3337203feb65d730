"""Weights hold within the subsets that get requests, or `Routed` has the real shares."""

import pytest

from tests.support.rigs.addon import ORDINARY
from tests.support.rigs.clusters import put_all, service
from tests.support.rigs.routing import HOST, SERVICE, change, notes
from tests.support.rigs.two_waypoints import conditions
from tests.support.rigs.versions import Versions, route, rule

pytestmark = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


@pytest.mark.parametrize("host", [ORDINARY, HOST], ids=["ordinary", "global"])
@pytest.mark.parametrize(
    ("east", "west", "share"),
    [("v1 v2 v3 " * 3, "v1 v2 v3 " * 3, 10), ("v1 v1 v2", "v1 v2 v2", 50), ("v1 v2", "v1 v2 v3 v3 v3", 5)],
)
def test_a_peer_has_its_share_of_each_subset_whatever_its_pods(east, west, share, host, flat):
    mesh = Versions(
        east, west, host=host, annotations=notes(weights=f"east={100 - share},west={share}"), flat=flat
    )
    for version in ("v1", "v2"):
        assert mesh.reached(version=version) == {f"east {version}": 100 - share, f"west {version}": share}
    assert "subset" not in conditions(mesh.east)["Routed"].message


def test_two_peers_have_their_shares_without_local_pods(flat):
    mesh = Versions(
        "", "v1 v2 v2 v2", "v1 v1 v1 v2", annotations=notes(weights="west=10,north=90"), flat=flat
    )
    assert (mesh.reached(version="v1")["west v1"], mesh.reached(version="v2")["west v2"]) == (10, 10)


@pytest.mark.parametrize(("namespace", "share"), [("shop", 25), ("other", 50)])
def test_only_the_owners_requests_without_a_subset_come_first(namespace, share, flat):
    mesh = Versions("v1 v1 v1 v2", "v1 v2 v2 v2", annotations=notes(weights="east=50,west=50"), flat=flat)
    mesh.east.apply(put_all(route(namespace=namespace, gateway="plain", **{"": 100})))
    assert mesh.reached(version="v1")["west v1"] == share
    told = "subset v1, waypoints and gateways send 75 % to this cluster, 25 % to west"
    assert (told in conditions(mesh.east)["Routed"].message) == (namespace == "shop")


def test_weights_hold_for_all_callers_if_subsets_repeat_the_selector(flat):
    mesh = Versions("v1 v1 v1", "v1 v1 v1", annotations=notes(weights="east=95,west=5"), flat=flat)
    labels = {"app": "reviews", "version": "v1"}
    both = put_all(rule({"v1": labels, "v2": labels}))
    change(mesh, "west", *both)
    mesh.east.apply(both)
    mesh.gateway.reserve()
    assert (mesh.reached(**labels)["west v1"], mesh.reached()["west v1"], mesh.percent()["west"]) == (5, 5, 5)
    assert mesh.east.codes(SERVICE) == []
    mesh.east.apply([service("stable", selector=labels)])
    assert (mesh.reached(**labels), mesh.percent()["west"]) == ({"east v1": 100}, 5)
    assert "subset v1, waypoints and gateways send 100 % to this" in conditions(mesh.east)["Routed"].message
