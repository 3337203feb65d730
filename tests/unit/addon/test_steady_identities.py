"""Health, drains and steering change the endpoints that proxies have, and never the identities."""

import pytest

from peerd.model.address import Workload, ip_text
from peerd.model.mirror import IDENTITIES
from tests.support.rigs.addon import BY_RULE, ORDINARY, for_ztunnels, mesh_of, ours
from tests.support.rigs.clusters import gone, pod, service
from tests.support.rigs.routing import ADDRESSES, FAILING, change, notes, pods

without_calls = pytest.mark.parametrize(
    "cause",
    [
        lambda mesh: mesh.probed("west", FAILING),
        lambda mesh: mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": "100"}),
        lambda mesh: mesh.east.apply([ours(annotations=notes(failover="west"))]),
        lambda mesh: change(mesh, "west", *pods("west", 1, account="west", ready=False)),
    ],
    ids=["away", "drained", "standby", "not ready"],
)


def with_own_accounts(**options):
    def objects(name):
        return [service("reviews", BY_RULE), *pods(name, 1, account=name)]

    return mesh_of(ours(), *pods("east"), objects=objects, **options)


def accepted(mesh):
    identities = for_ztunnels(mesh.east)[f"shop/{ORDINARY}"].subject_alt_names
    return {identity.rpartition("/")[2] for identity in identities}


def mirrored_pods(mesh):
    workloads = (to for to in for_ztunnels(mesh.east).values() if isinstance(to, Workload))
    return {
        ip_text(to.addresses[0]): (to.uid, to.service_account, to.tunnel_protocol)
        for to in workloads
        if to.uid.startswith("west//Pod/")
    }


@without_calls
def test_ztunnels_accept_the_account_of_a_peer_that_gets_no_calls(cause):
    mesh = with_own_accounts()
    before = {key: record for key, record in mesh.east.mirrored.items() if key[0] == IDENTITIES}
    assert mesh.percent() == {"east": 50, "west": 25, "north": 25}
    cause(mesh)
    assert "west" not in {*mesh.percent(), *mesh.of_envoys()}
    assert accepted(mesh) == {"west", "north"}
    assert before.items() <= mesh.east.mirrored.items()


def test_the_account_leaves_with_the_export():
    mesh = with_own_accounts()
    change(mesh, "west", service("reviews"))
    assert accepted(mesh) == {"north"}


@without_calls
def test_ztunnels_keep_knowing_a_pod_on_our_network_that_gets_no_calls(cause):
    mesh = with_own_accounts(flat=True)
    before = mirrored_pods(mesh)
    cause(mesh)
    assert "west" not in {*mesh.percent(), *mesh.of_envoys()}
    assert mirrored_pods(mesh) == before != {}
    change(mesh, "west", gone("Pod", "shop", "west-0"))
    assert not mirrored_pods(mesh)


def test_a_standby_gets_no_calls_of_a_service_that_publishes_unready_pods():
    mesh = with_own_accounts(flat=True)
    mesh.east.apply([ours(annotations=notes(failover="west,north"), publishNotReadyAddresses=True)])
    assert mirrored_pods(mesh)
    assert mesh.percent() == {"east": 100}


def test_an_unready_pod_of_a_peer_does_not_take_the_address_of_ours():
    mesh = with_own_accounts(flat=True)
    change(mesh, "west", pod("joining", "reviews", "10.8.0.1", ready=False))
    assert "10.8.0.1" in mirrored_pods(mesh)
    mesh.east.apply([pod("ours", "other", "10.8.0.1")])
    assert "10.8.0.1" not in mirrored_pods(mesh)
