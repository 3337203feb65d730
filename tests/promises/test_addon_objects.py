"""The objects that a release wrote in mode addon keep their names, addresses and endpoints."""

import json

import pytest

from peerd.publish.generated_manifests import written_weight
from tests.promises.addon_cluster import (
    WEIGHTED,
    addon_mesh,
    with_databases,
    with_owned_weights,
    with_weights,
    with_workers,
)
from tests.promises.samples import V0_5, V0_10, V0_12, contains
from tests.support.builders.drafts import ANY, running_gateway
from tests.support.builders.kube_objects import GLOBAL
from tests.support.reported import Reported
from tests.support.rigs.addon import Addon, ours, routed
from tests.support.rigs.clusters import gone
from tests.support.rigs.generated_writes import Replica
from tests.support.rigs.routing import HOST, pods
from tests.support.rigs.two_waypoints import write

RELEASED = json.loads((V0_12 / "generated.json").read_text())
everywhere = pytest.mark.parametrize("network", ["flat", "gateways"])
APPS = "reviews", "cart", "ratings"


def behind_ingress(network, apps=APPS):
    mesh = addon_mesh(network)
    mesh.east.apply(routed(f"{app}.shop.mesh.internal") for app in apps)
    return mesh


@pytest.mark.parametrize("plural", ["workloadentries", "gateways"])
async def test_a_refused_write_shows_on_the_services_whose_calls_it_affects(plural):
    replica = Replica(behind_ingress("gateways").east)
    replica.refused = plural
    await replica.work()
    shown = [problem for problem in replica.entries.problems if problem.object.startswith("Service/")]
    assert [problem.object for problem in shown] == ["Service/shop/reviews"]
    assert shown[0] == Reported("GlobalNameNotWritten", "exceeded quota")
    replica.refused = ""
    await replica.work(30)
    assert replica.entries.problems == ()


@everywhere
async def test_the_objects_of_the_first_release_with_mirrors_stay(network):
    released = json.loads((V0_5 / "generated.json").read_text())[network]
    replica = Replica(behind_ingress(network).east, released)
    before = set(replica.objects)
    await replica.work()
    assert before
    assert before <= replica.objects.keys()


@everywhere
async def test_of_these_only_the_entries_that_no_envoy_can_call_go(network):
    released = json.loads((V0_5 / "generated.json").read_text())[network]
    replica = Replica(behind_ingress(network, ["reviews"]).east, released)
    before = set(replica.objects)
    await replica.work()
    unused = {key for key in before if key.startswith("WorkloadEntry/shop/autogen.") and ".ratings." in key}
    assert before - replica.objects.keys() == unused


@pytest.mark.parametrize("name", ["autogen.shop.cache", "autogen.shop.orders"])
async def test_the_service_entry_of_a_database_keeps_its_address_and_its_endpoints(name):
    released = RELEASED["databases"]
    (spec,) = (each["object"]["spec"] for each in released if each["object"]["metadata"]["name"] == name)
    replica = Replica(with_databases(), released)
    await replica.work()
    assert spec["addresses"]
    assert contains(replica.objects[f"ServiceEntry/shop/{name}"]["spec"], spec)


def global_names(replica):
    """Return what calls, policies and routes name: each ServiceEntry, with its hosts and addresses."""
    specs = {key: tree["spec"] for key, tree in replica.objects.items() if key.startswith("ServiceEntry/")}
    return {key: (spec["hosts"], spec.get("addresses")) for key, spec in specs.items()}


@everywhere
async def test_global_names_stay_and_no_replaced_object_is_left(network):
    """WorkloadEntries, with their networks and localities, may change."""
    east = behind_ingress(network).east
    replica = Replica(east, RELEASED[network])
    before = global_names(replica)
    await replica.work(30)
    assert before
    assert contains(global_names(replica), before)
    assert replica.objects.keys() == east.generated.keys()


async def test_a_mixed_name_keeps_both_of_its_service_entries():
    east = Addon(ours(GLOBAL, annotations=ANY), *pods("east", 1), routed(HOST)).east
    write(east, *running_gateway())
    replica = Replica(east, RELEASED["mixed"])
    before = global_names(replica)
    await replica.work(30)
    assert [hosts for hosts, _ in before.values()] == [[HOST], [HOST]]
    assert global_names(replica) == before


@pytest.mark.parametrize("sample", WEIGHTED)
async def test_the_entries_for_local_weights_stay_until_their_pods_go(sample):
    """A waypoint forgets a Pod when an entry with its address is deleted."""
    east = with_weights(sample).east
    replica = Replica(east, RELEASED[sample])
    entries = {key for key in replica.objects if key.startswith("WorkloadEntry/")}
    await replica.work(30)
    assert len(entries & replica.objects.keys()) == 4
    east.apply(gone("Pod", "shop", pod.key.name) for pod in pods("east", 2))
    await replica.work(30)
    assert entries.isdisjoint(replica.objects)


async def test_a_global_name_goes_on_leaving_out_the_workers():
    released = RELEASED["workers"]
    (spec,) = (each["object"]["spec"] for each in released if each["plural"] == "serviceentries")
    replica = Replica(with_workers().east, released)
    await replica.work(30)
    assert spec["workloadSelector"]["labels"]["app.kubernetes.io/component"] == "web"
    assert contains(replica.objects["ServiceEntry/shop/autogen.shop.reviews"]["spec"], spec)


async def test_the_entries_of_weights_that_have_ended_stay_without_effect_until_their_pods_go():
    east = with_owned_weights().east
    east.writes = False  # so it knows only the entries that the release has left
    east.apply([ours(), *(written_weight(key, None) for key in east.generated if "/autogenlocal." in key)])
    replica = Replica(east, json.loads((V0_10 / "generated.json").read_text())["weights that have ended"])
    released = {key: tree["spec"] for key, tree in replica.objects.items()}
    east.apply(written_weight(*item) for item in replica.objects.items())
    await replica.work(30)
    assert len(released) == 4
    assert {key: tree["spec"] for key, tree in replica.objects.items()} == released
    east.apply(gone("Pod", "shop", f"east-{number}") for number in range(2))
    await replica.work(30)
    assert replica.objects == {}
