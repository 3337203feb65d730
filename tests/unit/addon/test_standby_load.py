"""A port, a rule or a short fault must not silently leave a few Pods with the calls of many."""

import pytest

from peerd.status.service_conditions import service_conditions
from tests.support.builders.attached import attached, waypoint
from tests.support.reported import Reported
from tests.support.rigs.addon import GUARDED, HTTP, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import put, put_all
from tests.support.rigs.routing import FAILING, RECOVERING, SERVICE, change, notes, pods, routed_of, scale

WITH_METRICS = HTTP, {"name": "http-metrics", "port": 9090}
WITH_GRPC = HTTP, {"name": "grpc", "port": 9090}
everywhere = pytest.mark.parametrize("flat", [False, True])


def one_here_and_six_in_west(*east, **options):
    mesh = mesh_of(*east, *pods("east", 1), global_names=False, **options)
    scale(mesh, "west", 6)
    scale(mesh, "north", 0)
    return mesh


def warnings(mesh):
    return [each for each in mesh.east.diagnostics.values() if each.code == "LargerPeerStandsBy"]


@everywhere
@pytest.mark.provokes("LargerPeerStandsBy")
def test_a_new_port_moves_no_call_of_envoys_and_the_status_names_it_for_ztunnels(flat):
    mesh = one_here_and_six_in_west(ours(ports=WITH_GRPC), flat=flat)
    assert (mesh.of_envoys(), mesh.of_envoys(port=9090), mesh.percent()) == ({"west": 6}, {}, {"east": 100})
    assert warnings(mesh) == [Reported("LargerPeerStandsBy", "at least 4 times", "west")]
    assert "west stands by for ztunnels, because it lacks port 9090" in routed_of(mesh.east).message
    change(mesh, "north", ours(ports=WITH_GRPC), *pods("north", 5))
    assert warnings(mesh) == [Reported("LargerPeerStandsBy", "at least 2 times", "west")]
    change(mesh, "west", ours(ports=WITH_GRPC))
    assert (mesh.percent(), warnings(mesh)) == ({"east": 8, "west": 50, "north": 42}, [])


@everywhere
@pytest.mark.parametrize("steering", [{"weights": "east=0,west=100"}, {"failover": "west", "min_ready": "4"}])
def test_a_missing_port_does_not_overrule_steering(flat, steering):
    mesh = one_here_and_six_in_west(ours(annotations=notes(**steering)), flat=flat)
    before = mesh.percent()
    mesh.east.apply([ours(ports=WITH_METRICS, annotations=notes(**steering))])
    assert (mesh.percent(), warnings(mesh)) == (before, [])
    assert before["west"] >= 75
    assert "fails some calls, because it lacks port 9090" in routed_of(mesh.east).message


@pytest.mark.provokes("CallsStayOnNode")
def test_a_service_that_keeps_calls_on_the_node_says_so_when_only_peers_have_pods():
    mesh = one_here_and_six_in_west(ours(internalTrafficPolicy="Local"))
    assert not mesh.east.problems(SERVICE)
    scale(mesh, "east", 0)
    assert Reported("CallsStayOnNode", "west") in mesh.east.problems(SERVICE)
    conditions = service_conditions("east", [mesh.east.federation[f"shop/{ORDINARY}"]], {})
    assert next(each.reason for each in conditions if each.type.endswith("Routed")) == "NoWay"


def test_behind_our_waypoint_a_new_port_moves_no_call_at_all():
    gate = put_all(*waypoint())
    mesh = one_here_and_six_in_west(ours(GUARDED, WITH_METRICS), *gate)
    assert (mesh.of_envoys(), mesh.of_envoys(port=9090), warnings(mesh)) == ({"west": 6}, {}, [])


@pytest.mark.parametrize(
    ("policy", "is_warned"),
    [
        ({"outlierDetection": {}}, True),
        ({"loadBalancer": {"consistentHash": {"useSourceIp": True}}}, True),
        ({"outlierDetection": {}, "loadBalancer": {"localityLbSetting": {"enabled": False}}}, False),
    ],
)
def test_a_rule_that_makes_a_larger_peer_stand_by_is_reported_whatever_its_health(policy, is_warned):
    rule = put("DestinationRule", attached("DestinationRule", host="reviews", trafficPolicy=policy))
    mesh = one_here_and_six_in_west(ours(), rule)
    before = warnings(mesh)
    assert [each.object for each in before] == [SERVICE] * is_warned
    mesh.probed("west", FAILING)
    assert warnings(mesh) == before
    scale(mesh, "east", 6)
    assert warnings(mesh) == []


def test_an_owner_who_prefers_the_local_cluster_gets_no_warning():
    assert (
        warnings(one_here_and_six_in_west(ours(ports=WITH_METRICS, trafficDistribution="PreferClose"))) == []
    )


@everywhere
@pytest.mark.parametrize(
    ("east", "north", "waits"), [(1, 0, False), (0, 11, False), (0, 12, True), (6, 6, True)]
)
def test_a_peer_that_answers_again_waits_only_if_the_others_have_twice_its_pods(east, north, waits, flat):
    mesh = one_here_and_six_in_west(ours(), flat=flat)
    scale(mesh, "east", east)
    scale(mesh, "north", north)
    mesh.probed("west", RECOVERING)
    assert ("west" not in mesh.percent(), "west" not in mesh.of_envoys()) == (waits, waits)


def test_it_does_not_wait_while_the_others_have_fewer_pods_than_min_ready():
    mesh = one_here_and_six_in_west(ours(annotations=notes(min_ready="24")))
    scale(mesh, "east", 12)
    mesh.probed("west", RECOVERING)
    assert "west" in mesh.percent()
