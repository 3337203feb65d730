"""The objects that e6ece763 wrote in mode addon give way to mirrors, and no call is lost or misled."""

import json

import pytest

from peerd.model.keys import ENTRY_CLUSTER
from peerd.publish.generated_manifests import written_weight
from tests.promises.addon_cluster import (
    WEIGHTED,
    addon_mesh,
    with_databases,
    with_owned_weights,
    with_weights,
    with_workers,
)
from tests.promises.samples import EIGHTH, ELEVENTH, FIFTH, FOURTH, NINTH, SEVENTH, SIXTH, TENTH, contains
from tests.support.builders.drafts import ANY, running_gateway
from tests.support.builders.generated_objects import NORTH, WEST
from tests.support.builders.kube_objects import GLOBAL
from tests.support.reported import Reported
from tests.support.rigs.addon import Addon, ours, routed
from tests.support.rigs.clusters import gone, service
from tests.support.rigs.generated_writes import Replica
from tests.support.rigs.routing import ADDRESSES, FAILING, HOST, change, pods
from tests.support.rigs.two_waypoints import write

RELEASED = json.loads((FOURTH / "generated.json").read_text())
everywhere = pytest.mark.parametrize("network", RELEASED)
APPS = "reviews", "cart", "ratings"


def behind_ingress(network, apps=APPS):
    mesh = addon_mesh(network)
    mesh.east.apply(routed(f"{app}.shop.mesh.internal") for app in apps)
    return mesh


class Upgrade(Replica):
    def __init__(self, network="gateways", with_routes=APPS):
        self.mesh = behind_ingress(network, with_routes)
        super().__init__(self.mesh.east, RELEASED[network])
        self.untaken = {WEST, NORTH}
        self.released = dict(self.objects)

    def selected(self, app):
        """Return the peers whose entries our Service selects."""
        entries = (tree["metadata"] for tree in self.objects.values())
        return {meta["annotations"][ENTRY_CLUSTER] for meta in entries if meta["labels"].get("app") == app}

    def left(self, text):
        """Return the released objects that exist, and have not moved into the network of a mirror."""
        kept = (key for key in self.released.keys() & self.objects.keys() if text in key)
        return {key for key in kept if not self.objects[key]["spec"].get("network", "").startswith("peerd")}

    def lose_imports_of_west(self):
        change(self.mesh, "west", *(gone("Service", "shop", app) for app in ("reviews", "cart", "ratings")))
        self.silent = {WEST}


@everywhere
@pytest.mark.parametrize("with_routes", [(), ("reviews", "ratings")])
async def test_each_peer_changes_over_when_istiod_has_taken_its_mirror(network, with_routes):
    upgrade = Upgrade(network, with_routes)
    kept = upgrade.left("WorkloadEntry/" if network == "flat" else "")
    await upgrade.work()
    assert kept <= upgrade.left("")
    assert upgrade.selected("reviews") == {"west", "north"}
    upgrade.untaken = {NORTH}
    await upgrade.work()
    assert {key for key in kept if ".west." not in key} <= upgrade.left("")
    assert upgrade.selected("reviews") == {"north"}
    upgrade.untaken = set()
    await upgrade.work()
    assert upgrade.objects.keys() == upgrade.mesh.east.generated.keys()
    assert upgrade.selected("reviews") == set()


async def test_endpoints_go_after_their_replacements_and_before_what_they_need():
    upgrade = Upgrade()
    upgrade.untaken = set()
    await upgrade.work()
    writes = [f"{write[0]} {write[3]}" for write in upgrade.api.writes if "reviews" in write[3]]
    for first, second in (
        ("PATCH autogen.west.", "DELETE autogen.svc."),
        ("DELETE autogensvc.", "DELETE autogenaccount."),
        ("DELETE autogensvc.", "DELETE autogen-"),
    ):
        places = [[n for n, write in enumerate(writes) if write.startswith(text)] for text in (first, second)]
        assert max(places[0]) < min(places[1]), (first, second)


async def test_an_endpoint_stays_while_its_replacement_is_refused():
    upgrade = Upgrade()
    of_envoys = upgrade.left("/autogen.west.") - upgrade.left(".cart.")  # with a Pod here, it needs none
    upgrade.untaken, upgrade.refused = set(), "workloadentries"
    await upgrade.work()
    assert (upgrade.left("/autogen.west."), upgrade.left("/autogensvc.")) == (of_envoys, set())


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
@pytest.mark.parametrize("imports", ["synced", "restored", "lost"])
@pytest.mark.parametrize("fault", ["dead", "drained"])
async def test_a_dead_or_drained_peer_loses_its_endpoints_and_holds_nothing_back(network, imports, fault):
    upgrade = Upgrade(network)
    upgrade.untaken, upgrade.unsynced = {WEST}, set() if imports == "synced" else {WEST}
    if imports == "lost":
        upgrade.lose_imports_of_west()
    await upgrade.work()
    assert upgrade.selected("cart") == {"west"}
    if fault == "dead":
        upgrade.mesh.probed("west", FAILING)
    else:
        upgrade.mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": "100"})
    await upgrade.work()
    assert upgrade.left(".west.") == set()
    assert upgrade.objects.keys() == upgrade.mesh.east.generated.keys()


@everywhere
async def test_a_name_closes_although_no_mirror_is_taken(network):
    upgrade = Upgrade(network)
    await upgrade.work()
    upgrade.mesh.east.apply([service("cart")])
    await upgrade.work()
    assert upgrade.selected("cart") == upgrade.left("/autogen.svc.shop.cart") == set()
    assert upgrade.selected("reviews") == {"west", "north"}


async def test_what_an_older_replica_writes_during_the_rollout_stays_too():
    replica = Replica(addon_mesh("gateways").east)
    replica.untaken = {WEST, NORTH}
    await replica.work()
    for recorded in RELEASED["gateways"]:
        replica.api.put(recorded["plural"], recorded["object"])
    await replica.work()
    assert "DELETE" not in [write[0] for write in replica.api.writes]


def test_after_a_rollback_no_endpoint_of_a_global_name_must_be_deleted():
    upgrade = Upgrade()
    entries = {key for key in upgrade.mesh.east.generated if key.startswith("WorkloadEntry/")}
    assert entries
    assert entries <= upgrade.released.keys()


@everywhere
@pytest.mark.parametrize("folder", [FIFTH, SIXTH], ids=lambda folder: folder.name)
async def test_the_objects_of_a_release_with_mirrors_stay(network, folder):
    released = json.loads((folder / "generated.json").read_text())[network]
    replica = Replica(behind_ingress(network).east, released)
    before = set(replica.objects)
    await replica.work()
    assert before
    assert before <= replica.objects.keys()


@everywhere
async def test_of_these_only_the_entries_that_no_envoy_can_call_go(network):
    released = json.loads((FIFTH / "generated.json").read_text())[network]
    replica = Replica(behind_ingress(network, ["reviews"]).east, released)
    before = set(replica.objects)
    await replica.work()
    unused = {key for key in before if key.startswith("WorkloadEntry/shop/autogen.") and ".ratings." in key}
    assert before - replica.objects.keys() == unused


@pytest.mark.parametrize("name", ["autogen.shop.cache", "autogen.shop.orders"])
@pytest.mark.parametrize(
    "folder", [SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH], ids=lambda folder: folder.name
)
async def test_the_service_entry_of_a_database_keeps_its_address_and_its_endpoints(name, folder):
    released = json.loads((folder / "generated.json").read_text())["databases"]
    (spec,) = (each["object"]["spec"] for each in released if each["object"]["metadata"]["name"] == name)
    replica = Replica(with_databases(), released)
    await replica.work()
    assert spec["addresses"]
    assert contains(replica.objects[f"ServiceEntry/shop/{name}"]["spec"], spec)


def global_names(replica):
    """Return what calls, policies and routes name: each ServiceEntry, with its hosts and addresses."""
    specs = {key: tree["spec"] for key, tree in replica.objects.items() if key.startswith("ServiceEntry/")}
    return {key: (spec["hosts"], spec.get("addresses")) for key, spec in specs.items()}


@pytest.mark.parametrize(
    ("folder", "sample", "network"),
    [
        *(
            (folder, network, network)
            for folder in (SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH)
            for network in RELEASED
        ),
        (SEVENTH, "spreading", "gateways"),
    ],
)
async def test_global_names_stay_and_no_replaced_object_is_left(folder, sample, network):
    """WorkloadEntries, with their networks and localities, may change."""
    east = behind_ingress(network).east
    replica = Replica(east, json.loads((folder / "generated.json").read_text())[sample])
    before = global_names(replica)
    await replica.work(30)
    assert before
    assert contains(global_names(replica), before)
    assert replica.objects.keys() == east.generated.keys()


@pytest.mark.parametrize("folder", [EIGHTH, NINTH, TENTH, ELEVENTH], ids=lambda folder: folder.name)
async def test_a_mixed_name_keeps_both_of_its_service_entries(folder):
    east = Addon(ours(GLOBAL, annotations=ANY), *pods("east", 1), routed(HOST)).east
    write(east, *running_gateway())
    replica = Replica(east, json.loads((folder / "generated.json").read_text())["mixed"])
    before = global_names(replica)
    await replica.work(30)
    assert [hosts for hosts, _ in before.values()] == [[HOST], [HOST]]
    assert global_names(replica) == before


@pytest.mark.parametrize("sample", WEIGHTED)
@pytest.mark.parametrize("folder", [NINTH, TENTH, ELEVENTH], ids=lambda folder: folder.name)
async def test_the_entries_for_local_weights_stay_until_their_pods_go(folder, sample):
    """A waypoint forgets a Pod when an entry with its address is deleted."""
    east = with_weights(sample).east
    replica = Replica(east, json.loads((folder / "generated.json").read_text())[sample])
    entries = {key for key in replica.objects if key.startswith("WorkloadEntry/")}
    await replica.work(30)
    assert len(entries & replica.objects.keys()) == 4
    east.apply(gone("Pod", "shop", pod.key.name) for pod in pods("east", 2))
    await replica.work(30)
    assert entries.isdisjoint(replica.objects)


async def test_a_global_name_goes_on_leaving_out_the_workers():
    released = json.loads((ELEVENTH / "generated.json").read_text())["workers"]
    (spec,) = (each["object"]["spec"] for each in released if each["plural"] == "serviceentries")
    replica = Replica(with_workers().east, released)
    await replica.work(30)
    assert spec["workloadSelector"]["labels"]["app.kubernetes.io/component"] == "web"
    assert contains(replica.objects["ServiceEntry/shop/autogen.shop.reviews"]["spec"], spec)


async def test_the_entries_of_weights_that_have_ended_stay_without_effect_until_their_pods_go():
    east = with_owned_weights().east
    east.writes = False  # so it knows only the entries that the release has left
    east.apply([ours(), *(written_weight(key, None) for key in east.generated if "/autogenlocal." in key)])
    replica = Replica(east, json.loads((TENTH / "generated.json").read_text())["weights that have ended"])
    released = {key: tree["spec"] for key, tree in replica.objects.items()}
    east.apply(written_weight(*item) for item in replica.objects.items())
    await replica.work(30)
    assert len(released) == 4
    assert {key: tree["spec"] for key, tree in replica.objects.items()} == released
    east.apply(gone("Pod", "shop", f"east-{number}") for number in range(2))
    await replica.work(30)
    assert replica.objects == {}
