"""How many writes peerd makes next to an istiod: none for replaced Pods or for peers that flap (D20).

Everything runs in virtual time, from the changes of west's Pods to east's writer. The tests use both an
in-memory API server and a real one.
"""

import pytest

from peerd.derive.names.generated_names import synthetic_waypoint_name
from peerd.limits import KUBE_WRITES
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.routing import Health
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.oracles.through_istiod import SCENARIOS
from tests.support.rigs.addon_scenarios import AddonScenario
from tests.support.rigs.clusters import Cluster, gone, pod, service, system
from tests.support.rigs.peer_writes import Link, Rig

GLOBAL = {"solo.io/service-scope": "global"}
THEIRS = {"hosts": ["example.com"], "ports": [{"number": 80, "name": "http"}], "resolution": "DNS"}


def west_with(pods, name="west", app="reviews"):
    west = Cluster(name, [system(name), service(app, GLOBAL)])
    west.apply([_pod(app, number) for number in range(pods)])
    return west


def _pod(app, number):
    return pod(f"{app}-{number}", app, f"10.9.{number // 250}.{number % 250 + 1}")


async def _linked(rig, west, name="west"):
    link = Link(rig.east, west, name)
    link.announce(rig.now)
    await rig.work(3)
    return link


@pytest.mark.parametrize(("pods", "surge"), [(1, True), (5, False), (40, False)], ids=str)
async def test_replacing_pods_causes_no_write(pods, surge):
    """Each Pod is replaced within 1 to 4 s, and the summary does not change (D20)."""
    rig, west = Rig(FakeObjects()), west_with(pods)
    link = await _linked(rig, west)
    assert list(rig.weights().values()) == [pods]
    before = len(rig.api.writes)
    for number in range(60):
        come, go = _pod("reviews", number + pods), gone("Pod", "shop", f"reviews-{number}")
        first, second = (come, go) if surge else (go, come)
        west.apply([first])
        await _pass(rig, link, number % 4 + 1)
        west.apply([second])
        await _pass(rig, link, 1)
    assert len(rig.api.writes) == before
    assert list(rig.weights().values()) == [pods]


async def _pass(rig, link, seconds):
    """Let time pass, and announce everything that becomes due."""
    for _ in range(seconds):
        link.announce(rig.now)
        await rig.work(1)
    link.announce(rig.now)


async def test_scaling_causes_one_write_for_each_announcement(either_api):
    """Adding endpoints causes one write, after the number of endpoints has become stable."""
    rig, west = Rig(either_api), west_with(5)
    link = await _linked(rig, west)
    before = len(rig.api.writes)
    west.apply([_pod("reviews", number) for number in range(5, 20)])
    link.announce(rig.now)
    await rig.work(6)
    assert len(rig.api.writes) == before
    link.announce(rig.now)
    await rig.work(1)
    assert len(rig.api.writes) == before + 1
    assert list(rig.weights().values()) == [20]


async def _flap(rig, link, seconds, times):
    for _ in range(times):
        for health in (Health.FAILING, Health.GOOD):
            link.probed(health)
            await rig.work(seconds)


@pytest.mark.parametrize(("seconds", "times"), [(1, 20), (60, 3)], ids=["fast", "slowly"])
async def test_peer_that_flaps_causes_no_write(seconds, times):
    """Its mirror moves the calls, so its entry stays as it is."""
    rig = Rig(FakeObjects())
    link = await _linked(rig, west_with(20))
    await _linked(rig, west_with(20, "north"), "north")
    before = len(rig.api.writes)
    await _flap(rig, link, seconds, times)
    assert len(rig.api.writes) == before
    assert list(rig.weights().values()) == [20, 20]


async def test_flapping_of_the_only_serving_peer_causes_no_write(either_api):
    """If no other cluster serves the name, the peer keeps its entry (D60)."""
    rig = Rig(either_api)
    link = await _linked(rig, west_with(20))
    before = len(rig.api.writes)
    await _flap(rig, link, 1, 20)
    assert len(rig.api.writes) == before


async def test_deleting_a_peer_deletes_only_its_objects(either_api):
    """peerd deletes the peer's WorkloadEntries, and the ServiceEntries of names that only it serves."""
    rig = Rig(either_api)
    shared, own = west_with(3, "north"), west_with(3, "west", "ratings")
    own.apply([service("reviews", GLOBAL), _pod("reviews", 1)])
    west = await _linked(rig, own, "west")
    await _linked(rig, shared, "north")
    rig.api.put("serviceentries", {"metadata": {"namespace": "shop", "name": "theirs"}, "spec": THEIRS})
    before = dict(rig.api.objects)
    west.unlink()
    await rig.work(5)
    lost = before.keys() - rig.api.objects.keys()
    assert {name.rpartition(".")[0] if plural == "workloadentries" else name for plural, _, name in lost} == {
        "autogen.west.shop.ratings", "autogen.west.shop.reviews", "autogen.shop.ratings",
        synthetic_waypoint_name("ratings.shop.mesh.internal"),
    }  # fmt: skip
    changed = {key[2].rpartition(".")[0] for key, tree in rig.api.objects.items() if before.get(key) != tree}
    assert changed <= {"autogen.north.shop.reviews"}, "only the peer that is left may change"


async def test_flat_network_causes_one_write_for_each_changed_pod(either_api):
    """Each remote endpoint on our own network has a WorkloadEntry of its own."""
    rig, scenario = Rig(either_api), AddonScenario(SCENARIOS / "network-flat.yaml")
    steps = scenario.play()
    next(steps)
    rig.east = scenario.clusters["east"]
    await rig.work(5)
    for step in steps:
        before, there = len(rig.api.writes), _entries(rig)
        await rig.work(5)
        changed = len(there ^ _entries(rig))
        lost_all = not _entries(rig) and there  # the ServiceEntry loses its identities, too
        assert len(rig.api.writes) - before == changed + bool(lost_all), step["step"]


def _entries(rig):
    return {name for plural, _, name in rig.api.objects if plural == "workloadentries"}


@pytest.mark.parametrize("either_api", ["in memory"], indirect=True)
async def test_changed_pods_are_written_at_the_stated_pace(either_api):
    """A peer on the same network replaces all its Pods. That causes 50 writes a second, for 20 s."""
    rig = Rig(either_api)
    rig.east.generated = dict(map(_flat, range(500)))
    await rig.work(40)
    assert len(rig.weights()) == 500
    before, began = len(rig.api.writes), rig.now
    rig.east.generated = dict(map(_flat, range(500, 1000)))
    await rig.work(10)
    assert len(rig.api.writes) - before <= (2 + 10 + 1) * KUBE_WRITES.value
    await rig.work(15)
    assert len(rig.api.writes) - before == 1000
    assert rig.now - began <= 25
    assert _entries(rig) == {entry.name for _, entry in map(_flat, range(500, 1000))}


def _flat(number):
    entry = GeneratedWorkloadEntry(
        namespace="shop",
        name=f"autogenflat.west.shop.reviews-{number}.0123456789ab",
        cluster="west",
        gateway="istio-system/west",
        network="east",
        labels=(("app", "reviews"),),
        address=f"10.8.{number // 250}.{number % 250 + 1}",
    )
    return f"WorkloadEntry/shop/{entry.name}", entry
