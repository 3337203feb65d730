"""No caller's start moves a mixed name, and our gateway refuses what the caller's egress policies deny."""

import pytest

from peerd.limits import GATEWAY_CALLERS
from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from tests.support.builders.attached import labelled
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import ANY, running_gateway
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, namespace, pod, service
from tests.support.builders.network_policies import IN_CLUSTER, network_policy, to_namespace, to_ranges
from tests.support.rigs.addon import Addon, ours
from tests.support.rigs.routing import ADDRESSES, HOST, SERVICE, notes
from tests.support.rigs.two_waypoints import write

HERE, MIXED = {"east": 100}, {"east": 20, "west": 40, "north": 40}
TO_GATEWAY, TO_SHOP = to_namespace(SYSTEM), to_namespace("shop")
TO_PEERS = to_ranges("198.51.100.0/24")
JOB, WEB = (pod(app, app, f"10.1.7.{at}", namespace="batch") for at, app in enumerate(["job", "web"], 1))
WARNING = "NetworkPolicyStopsLocalCalls"


def server(number):
    return labelled(pod(f"east-{number}", "reviews", f"10.1.0.{number}"), {"version": f"v{number}"})


def egress(app, *rules):
    return network_policy(app, "batch", egress=list(rules))


def mixed(*trees):
    mesh = Addon(ours(GLOBAL, annotations=ANY))
    for peer, address in ADDRESSES.items():
        mesh.link(peer, address, annotations=notes(issuer_sha256=key_of(peer)))
    write(
        mesh.east, *running_gateway(), server(1), namespace("batch", {"istio.io/dataplane-mode": "ambient"})
    )
    write(mesh.east, *trees)
    return mesh


def is_refused(mesh, workload):
    for rules in mesh.east.gateway_egress.values():
        (of_batch,) = rules.namespaces
        allowed = dict(of_batch.workloads).get(workload, of_batch.names)
        return allowed is not None and f"shop/{HOST}" not in allowed
    return False


@pytest.mark.parametrize(
    ("policies", "shares", "refused"),
    [
        ([egress("", TO_GATEWAY)], MIXED, True),
        ([egress("job", TO_GATEWAY)], MIXED, True),
        ([egress("job", TO_GATEWAY, to_namespace("shop", app="other"))], MIXED, True),
        ([egress("job", TO_GATEWAY, TO_SHOP | {"ports": [{"port": 8080}]})], MIXED, True),
        ([egress("job", TO_GATEWAY, to_ranges("203.0.113.0/24"))], MIXED, True),
        ([egress("job", TO_GATEWAY, to_ranges("10.0.0.0/8"))], MIXED, False),
        ([egress("job", TO_GATEWAY, to_namespace("shop", app="reviews"))], HERE, False),
        ([egress("job", TO_GATEWAY, to_namespace("shop", app="reviews"), TO_PEERS)], MIXED, False),
        ([egress(""), egress("job", IN_CLUSTER)], MIXED, False),
        ([egress("job", TO_SHOP)], HERE, False),
    ],
)
def test_shares_and_refusals_are_the_same_before_and_after_a_job_starts(policies, shares, refused):
    mesh = mixed(*policies)
    assert (mesh.percent(HOST), is_refused(mesh, "job")) == (shares, refused)
    write(mesh.east, JOB)
    assert (mesh.percent(HOST), is_refused(mesh, "job")) == (shares, refused)
    assert WARNING not in mesh.east.codes(SERVICE)


@pytest.mark.parametrize(
    "policies", [[egress("job", TO_GATEWAY)], [egress("", TO_GATEWAY), egress("web", TO_SHOP, TO_PEERS)]]
)
def test_a_neighbour_of_a_refused_job_may_call(policies, monkeypatch):
    mesh = mixed(*policies, JOB, WEB)
    assert (mesh.percent(HOST), is_refused(mesh, "job"), is_refused(mesh, "web")) == (MIXED, True, False)
    limit = GATEWAY_CALLERS._replace(value=0)
    monkeypatch.setattr("peerd.addon.routing.gateway_egress.GATEWAY_CALLERS", limit)
    assert is_refused(mixed(*policies, JOB, WEB), "web")


@pytest.mark.provokes("NetworkPolicyStopsLocalCalls")
def test_a_caller_needs_the_right_to_all_pods_because_the_gateway_chooses_any():
    first, second = (to_namespace("shop", version=each) for each in ("v1", "v2"))
    mesh = mixed(egress("", TO_GATEWAY, first), JOB, server(2))
    assert is_refused(mesh, "job")
    assert WARNING in mesh.east.codes(SERVICE)
    write(mesh.east, egress("job", second))
    assert not is_refused(mesh, "job")
    assert WARNING not in mesh.east.codes(SERVICE)


def test_a_policy_outside_the_ambient_namespaces_moves_nothing_and_an_ambient_pod_there_gets_a_warning():
    mesh = mixed(namespace("batch"), egress("", TO_SHOP, TO_PEERS))
    assert WARNING not in mesh.east.codes(SERVICE)
    write(mesh.east, JOB)
    assert WARNING in mesh.east.codes(SERVICE)
    assert mesh.percent(HOST) == MIXED


def test_with_a_shared_ca_the_policy_alone_keeps_the_name_here():
    mesh = mixed(egress("job", TO_GATEWAY))
    mesh.east.apply([TrustChange(Trust(signs=True), key_of("west"))])
    assert (mesh.percent(HOST), mesh.east.gateway_egress) == (HERE, {})


def test_the_work_for_a_new_caller_does_not_grow_with_the_names():
    def runs(count):
        names = (
            service(f"s{n}", GLOBAL, annotations=ANY, clusterIP=f"10.96.9.{n + 1}") for n in range(count)
        )
        east = mixed(*names, egress("", TO_GATEWAY), egress("job", TO_SHOP), WEB).east
        before = east.world.transformations
        write(east, JOB)
        return east.world.transformations - before

    assert runs(20) == runs(2)
