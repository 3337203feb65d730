"""Where calls go with the local hop: a model of ztunnel chooses first, and then the hop's routes do."""

from collections import Counter

import msgspec
import pytest

from peerd.limits import HOP_LINKS
from peerd.model.address import Locality
from peerd.model.changes import PeerChange
from peerd.model.federation import Trust
from peerd.model.hop import is_hop
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs import explained
from tests.support.rigs.clusters import gone, node, put, remote_gateway, service
from tests.support.rigs.hop import ISSUER, attempts, codes, gateway, hop, replica
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HOST,
    Mesh,
    behind_waypoint,
    change,
    notes,
    pods,
    reviews,
    scale,
    steered,
)
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import GLOBAL

REPLICAS = {("10.0.9.1", 15007), ("10.0.9.2", 15007)}
DIRECT = {(address, 15008) for address in ADDRESSES.values()}
DISTRIBUTION = "networking.istio.io/traffic-distribution"
PLACES = (("west", "west-a"), ("west", "west-b"), ("west", "west-c"), ("north", ""), ("south", ""), ("", ""))


def gateway_addresses(mesh, network="east", zone=""):
    ztunnel = Ztunnel(mesh.east.addresses.values())
    shares = (
        ztunnel.gateway_addresses(Client(network, locality=Locality("east", zone)), target.workload)
        for target in mesh.targets()
    )
    return {place for each in shares for place, share in each.items() if share > 1e-6}


def shares(mesh, place):
    result = Counter()
    for target in mesh.targets(locality=Locality(*place)):
        assert not target.problem
        if target.workload.network_gateway and is_hop(target.workload.network_gateway):
            route = mesh.east.hop_routes[target.authority]
            choices = next(
                (each for start, each in route.by_place if place[: len(start)] == start), route.choices
            )
            for choice in choices:
                part = choice.weight / sum(each.weight for each in choices)
                result[choice.attempts[0].partition("/")[2]] += target.share * part
        else:
            result[target.workload.cluster_id] += target.share
    return {cluster: float(share) for cluster, share in result.items() if share > 1e-6}


@pytest.mark.parametrize("of_west", [{}, {"solo.io/draining-weight": "70"}, notes(local_hop="false")])
@pytest.mark.parametrize(
    "east",
    [
        [],
        [steered(failover="north")],
        [steered(failover="north", min_ready="3")],
        [*reviews("east"), steered(weights="east=50,west=10,north=40")],
        [service("reviews", GLOBAL, annotations={DISTRIBUTION: "PreferRegion"})],
        [service("reviews", GLOBAL, annotations={DISTRIBUTION: "PreferClose"})],
    ],
)
def test_the_hop_changes_no_share(east, of_west):
    mesh = Mesh(east)
    scale(mesh, "west", 7)
    change(mesh, "north", node("m", "west", "west-b"), *pods("north", 1, node="m"))
    mesh.link("west", ADDRESSES["west"], annotations=of_west)
    before = {place: shares(mesh, place) for place in PLACES}
    mesh.east.apply(hop())
    assert any(is_hop(each.workload.network_gateway) for each in mesh.targets() if each.outer)
    for place, expected in before.items():
        assert shares(mesh, place) == pytest.approx(expected, abs=1e-5)


def test_retries_follow_health_and_the_order_of_the_service():
    mesh = Mesh(hop())
    assert attempts(mesh) == {"west north west", "north west north"}
    mesh.east.apply([*reviews("east"), steered(weights="west=1", failover="north")])
    assert attempts(mesh) == {"west east north west"}
    mesh.link("north", ADDRESSES["north"], annotations={"solo.io/draining-weight": "100"})
    assert attempts(mesh) == {"west east west north"}
    mesh.probed("north", FAILING)
    assert attempts(mesh) == {"west east west"}
    assert (
        from_scratch(mesh.east.inputs, mesh.east.world.mesh.settings).everything() == mesh.east.everything()
    )


def test_a_retry_never_passes_a_waypoint_by():
    mesh = Mesh([*hop(), *behind_waypoint("east", ready=False)])
    change(mesh, "west", *behind_waypoint("west"))
    assert gateway_addresses(mesh) == REPLICAS
    assert attempts(mesh) == {"west west"}


def test_a_retry_never_goes_to_a_waypoint_that_lacks_our_policies():
    spec = {
        "action": "DENY",
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "wp"}],
        "rules": [{"to": [{"operation": {"paths": ["/admin"]}}]}],
    }
    policy = put(
        "AuthorizationPolicy", kube_objects.kube_object("AuthorizationPolicy", "admin", "shop", spec=spec)
    )
    mesh = Mesh([*hop(), *behind_waypoint("east", ready=False)], objects=behind_waypoint)
    assert attempts(mesh) == {"west north west", "north west north"}
    mesh.east.apply([policy])
    change(mesh, "west", policy)
    assert attempts(mesh) == {"west west"}


def test_the_name_of_one_cluster_stays_with_that_cluster():
    mesh = Mesh(
        [*hop(), *reviews("east")],
        objects=lambda name: reviews(name, annotations=notes(cluster_names="true")),
    )
    (host,) = (each[:-3] for each in mesh.east.hop_routes if "west" in each)
    assert attempts(mesh, host) == {"west west"}


@pytest.mark.provokes("HopHasNoReplica", "HopReplicaSilent")
def test_calls_go_directly_if_no_replica_can_take_them():
    mesh = Mesh(hop())
    assert (gateway_addresses(mesh), codes(mesh)) == (REPLICAS, set())
    for second, expected in ((GOOD, {("10.0.9.2", 15007)}), (FAILING, DIRECT)):
        mesh.results(
            "own", Probed((ProbedAddress("10.0.9.1:15007", FAILING), ProbedAddress("10.0.9.2:15007", second)))
        )
        assert (gateway_addresses(mesh), codes(mesh)) == (expected, {("own", "HopReplicaSilent")})
    mesh.results("own", None)
    others = [replica(3, namespace="shop"), replica(4, account="other")]
    mesh.east.apply([replica(1, ready=False), replica(2, ports={}), *others])
    assert (gateway_addresses(mesh), codes(mesh)) == (DIRECT, {("own", "HopHasNoReplica")})


def test_pods_prefer_a_near_replica_and_machines_in_other_networks_use_none():
    mesh = Mesh([*hop(), node("a", "east", "a"), replica(1, node="a")])
    assert gateway_addresses(mesh, zone="a") == {("10.0.9.1", 15007)}
    assert gateway_addresses(mesh, "office", zone="a") == gateway_addresses(mesh, "office") == DIRECT


def test_endpoints_that_ztunnels_kept_from_an_earlier_peerd_go_directly():
    mesh = Mesh([*hop(), steered(failover="west")])
    (kept,) = mesh.targets()
    mesh.east.apply([PeerChange(ObjectKey("istio-system", "west"), None)])
    ztunnel = Ztunnel(mesh.east.addresses.values())
    assert ztunnel.gateway_addresses(Client("east"), kept.workload) == {(ADDRESSES["west"], 15008): 1}


def test_a_hop_that_is_turned_off_serves_until_its_pods_are_gone():
    mesh = Mesh(hop())
    mesh.east.apply([gateway("false")])
    assert gateway_addresses(mesh) == DIRECT
    assert attempts(mesh)
    assert mesh.east.hop_listeners
    mesh.east.apply([gone("Pod", "istio-system", f"own-{number}") for number in (1, 2)])
    assert not any(records for part, records in mesh.east.parts.items() if part.startswith("hop_"))


@pytest.mark.provokes("HopNotOffered")
def test_one_link_can_ask_for_the_hop():
    mesh = Mesh()
    mesh.link("west", ADDRESSES["west"], annotations=notes(local_hop="True"))
    assert (gateway_addresses(mesh), codes(mesh)) == (DIRECT, {("west", "HopNotOffered")})
    mesh.east.apply(hop("per-link"))
    assert (gateway_addresses(mesh), codes(mesh)) == (REPLICAS | {(ADDRESSES["north"], 15008)}, set())
    assert [each.hosts for each in mesh.east.hop_relay.values()] == [(ADDRESSES["west"],)]


def test_the_hop_admits_the_recent_keys_of_our_ca():
    old = notes(issuers=f"{'b' * 64}=1900000000")
    mesh = Mesh(
        [
            *hop(),
            service("own", namespace="istio-system", annotations=old),
            service("own", annotations=notes(issuers="c" * 64)),
        ]
    )
    assert [each.issuers for each in mesh.east.hop_callers.values()] == [(ISSUER, "b" * 64)]


@pytest.mark.provokes("HopOnFlatNetwork")
def test_on_a_flat_network_only_calls_through_a_gateway_take_the_hop():
    mesh = Mesh(hop(), flat=True)
    change(mesh, "west", *behind_waypoint("west"))
    assert codes(mesh) == {(name, "HopOnFlatNetwork") for name in ADDRESSES}
    assert not any(each.outer for each in mesh.targets())
    scale(mesh, "north", 0)
    assert gateway_addresses(mesh, "flat") == REPLICAS


@pytest.mark.provokes("HopEnvoyTooOld", "HopPortTaken")
def test_a_hop_that_cannot_work_is_refused():
    for mesh, code in (
        (Mesh(hop(), envoy_image="envoy:distroless-v1.36-latest"), "HopEnvoyTooOld"),
        (Mesh([*hop(), gateway(port=15007)]), "HopPortTaken"),
    ):
        assert codes(mesh) == {("own", code)}
        assert not mesh.east.hop_listeners
        assert not any("_hop" in name for name in mesh.east.addresses)


@pytest.mark.provokes("HopTooManyLinks")
def test_the_oldest_links_keep_the_hop():
    mesh = Mesh(hop())
    later = "2026-06-01T00:00:00Z"
    mesh.east.apply(
        remote_gateway(f"a{n}", f"a{n}", f"192.0.2.{n}", created=later) for n in range(HOP_LINKS.value)
    )
    assert (gateway_addresses(mesh), codes(mesh)) == (REPLICAS, {("own", "HopTooManyLinks")})
    assert len(mesh.east.hop_targets) == HOP_LINKS.value + 1


def test_explain_says_whether_a_call_takes_the_hop():
    west = [kube_objects.service("reviews", GLOBAL), kube_objects.pod("r", "reviews", "10.2.0.1")]
    mesh = explained.Mesh(east=[kube_objects.pod("client", "client", "10.1.0.1")], west=west)

    def text(*changes):
        east = mesh.clusters["east"]
        east.apply(changes)
        east.info = msgspec.structs.replace(east.info, trust=Trust())
        (found,) = (each.text for each in mesh.explain(f"{HOST}:80").steps if "enters at" in each.text)
        assert "198.51.100.1:15008" in found
        return found

    assert "takes the local hop at 10.0.9.1:15007" in text(*hop())
    assert "no replica" in text(replica(1, ready=False), replica(2, ready=False))
