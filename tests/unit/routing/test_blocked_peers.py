"""NetworkPolicies move calls only if every known caller would fail, and are an error only where calls do."""

from unittest.mock import patch

import pytest
import yaml

from peerd.model.diagnostic import Level
from peerd.observe.page import verdicts
from tests.support.builders.attached import labelled, waypoint
from tests.support.builders.kube_objects import GLOBAL
from tests.support.builders.kube_objects import pod as pod_tree
from tests.support.builders.network_policies import IN_CLUSTER, IN_NAMESPACE, network_policy, to_ranges
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import BY_RULE, GUARDED, IN_MESH, ORDINARY, Addon, mesh_of, ours
from tests.support.rigs.clusters import eastwest_gateway, namespace, pod, put, put_all, service
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    SERVICE,
    Mesh,
    change,
    notes,
    pods,
    routed_of,
    scale,
)

CLIENT, BACKUP = pod("client", "client", "10.1.0.50"), pod("backup", "backup", "10.1.0.51")
JOB = put("Pod", labelled(pod_tree("job", "job", "10.1.0.52"), {"batch.kubernetes.io/job-name": "job-1"}))
STRANGER = namespace("lab", IN_MESH), pod("try", "try", "10.1.0.53", namespace="lab")
SPREAD, HOME = {"east": 20, "west": 40, "north": 40}, {"east": 100}
WARNING, ERROR = {"NetworkPolicyDropsCaller"}, {"NetworkPolicyFailsCalls"}


def wall(app="", *rules):
    return put("NetworkPolicy", network_policy(app, egress=rules or [IN_CLUSTER]))


def reported(cluster):
    return {each.code for each in cluster.diagnostics.values() if each.object == SERVICE}


ONLY_NEIGHBOURS = put("NetworkPolicy", network_policy("reviews", ingress=[{"from": [{"podSelector": {}}]}]))
CALLERS = {
    "one of two": ([CLIENT, BACKUP, wall("backup")], SPREAD),
    "both": ([CLIENT, BACKUP, wall("backup"), wall("client")], HOME),
    "one, and another namespace may call": ([*STRANGER, BACKUP, wall("backup", IN_NAMESPACE)], SPREAD),
    "one, and no other namespace may call": ([*STRANGER, CLIENT, wall("client"), ONLY_NEIGHBOURS], HOME),
    "one, whatever another team's policies say": (
        [*STRANGER, CLIENT, wall("client"), put("NetworkPolicy", network_policy("", "lab", egress=[]))],
        SPREAD,
    ),
    "the whole namespace": ([*STRANGER, CLIENT, wall()], HOME),
    "only a Job": ([JOB, wall()], SPREAD),
    "all but a Job": ([CLIENT, JOB, wall(), wall("job", {})], HOME),
}


@pytest.mark.parametrize(("objects", "shares"), CALLERS.values(), ids=CALLERS)
@pytest.mark.provokes("NetworkPolicyDropsCaller")
def test_blocked_callers_get_a_warning_and_move_calls_only_together(objects, shares):
    mesh = mesh_of(ours(annotations=notes(may_differ="authorization")), *pods("east", 1), *objects)
    assert (mesh.percent(), reported(mesh.east)) == (shares, WARNING)


def test_behind_a_waypoint_only_the_waypoint_counts():
    mesh = mesh_of(ours(GUARDED), *pods("east", 1), CLIENT, *put_all(*waypoint()))
    mesh.east.apply([wall("client")])
    assert mesh.of_envoys() == {"west": 2, "north": 2}
    mesh.east.apply([wall(), wall("client", {})])
    assert not mesh.of_envoys()


@pytest.mark.parametrize("steering", [{}, {"weights": "west=1,north=9"}, {"failover": "north"}])
def test_a_blocked_peer_comes_after_a_working_one_and_before_a_dead_one(steering):
    only_west = wall("", IN_CLUSTER, to_ranges(f"{ADDRESSES['west']}/32"))
    mesh = mesh_of(ours(annotations=notes(**steering)), CLIENT, only_west)
    assert (mesh.percent(), reported(mesh.east) & (WARNING | ERROR)) == ({"west": 100}, WARNING)
    mesh.probed("west", FAILING)
    assert (mesh.percent(), reported(mesh.east) & (WARNING | ERROR)) == ({"north": 100}, ERROR)


@pytest.mark.parametrize("mode", [Addon, lambda *east: Mesh(east)], ids=["addon", "standalone"])
def test_dropped_calls_are_in_the_status_record_from_which_all_views_print(mode):
    mesh = mode(ours(BY_RULE | GLOBAL), CLIENT, wall())
    names, key = mesh.east.world.served_names, f"shop/{ORDINARY}"
    (problem,) = (each for each in mesh.east.problems(SERVICE) if each.code in ERROR)
    record = names.status(key)
    assert (record.state, record.cause, record.fix) == ("some-fail", problem.message, problem.fix)
    assert key in names.affected()
    assert verdicts.served_name(names.get(key))[0].severity is Level.ERROR
    assert routed_of(mesh.east).reason == "NetworkPolicy"
    mesh.east.apply([wall("", {})])
    assert (names.affected(), routed_of(mesh.east).status) == ([], "True")


def test_on_a_flat_network_a_peer_is_blocked_only_if_all_pods_of_the_service_are():
    mesh = mesh_of(
        ours(), *pods("east", 1), CLIENT, wall("", IN_CLUSTER, to_ranges("10.4.0.0/16")), flat=True
    )
    assert mesh.percent() == {"east": 33, "west": 67}, "the Pods of north are in 10.5.0.0/16"
    scale(mesh, "north", 0)
    mesh.east.apply([wall("", IN_CLUSTER, to_ranges("10.4.0.0/15"))])
    change(mesh, "west", service("other", BY_RULE), pod("other", "other", "10.6.0.1"))
    assert (mesh.percent(), reported(mesh.east)) == ({"east": 33, "west": 67}, set())
    change(mesh, "west", pod("new", "reviews", "10.6.0.0"))
    assert (mesh.percent(), reported(mesh.east)) == ({"east": 25, "west": 75}, WARNING)


def test_a_fail_over_judges_no_policy_again():
    def work(*policies):
        mesh = mesh_of(ours(), *pods("east", 1), CLIENT, BACKUP, *policies)
        mesh.east.world.engine.runs = 0
        with patch("peerd.derive.network.ends.find_drops") as judge:
            mesh.probed("west", FAILING)
        return mesh.east.world.transformations, judge.call_count

    assert work(wall("backup"), wall("client", {})) == work()


@pytest.mark.provokes("NetworkPolicyNeedsWaypoint")
def test_no_request_goes_past_a_waypoint_that_alone_may_call_the_pods():
    east, west = two_waypoints.linked()
    west.apply([eastwest_gateway("198.51.100.9")])
    assert two_waypoints.gateway(west) == "passes"
    west.apply([ONLY_NEIGHBOURS])
    two_waypoints.settle(east, west)
    assert (two_waypoints.gateway(west), two_waypoints.calls_peer(east)) == ("enters", False)
    assert reported(west) == {"NetworkPolicyNeedsWaypoint"}
    two_waypoints.write(east, two_waypoints.UNREADY)
    assert two_waypoints.calls_peer(east)
    two_waypoints.write(west, yaml.safe_load(west.problems(SERVICE)[0].manifest))
    assert (two_waypoints.gateway(west), reported(west)) == ("passes", set())
