"""What the fault of a peer writes to Services and to its link."""

from collections import Counter

import pytest
from msgspec.structs import replace

from peerd.limits import FAULT_REWRITES, PROMPT_STATUSES
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.problems.exports import ReachProblem
from peerd.model.routing import CallShare, ClusterShare, Reason
from peerd.status.conditions import DATA_PLANE, PROBLEM
from peerd.status.gateway_conditions import Path, PathFacts
from peerd.status.service_conditions import REACHABLE, ROUTED
from tests.support.rigs.addon import BY_RULE, Addon
from tests.support.rigs.clusters import service
from tests.support.rigs.routing import FAILING, GOOD, RECOVERING, pods
from tests.support.rigs.statuses import NAME, WEST, StatusRig

WELL, STANDBY = CallShare(), CallShare(Reason.STANDBY, 0)
DEAD, SILENT = CallShare(Reason.UNREACHABLE, 0), CallShare(Reason.WORKLOADS_UNREACHABLE, 0)
BACK = CallShare(Reason.RECOVERING, 0)
LOSSY, LOSSY_BUT_NEEDED = CallShare(Reason.LOSSY, 0), CallShare(Reason.LOSSY)
LAST_DEAD, LAST_BACK = CallShare(Reason.UNREACHABLE, last=True), CallShare(Reason.RECOVERING, last=True)


def route(rig, numbers, to_west, *, here=True):
    unusual = () if to_west == WELL else (ClusterShare("west", "ns/west", to_west),)
    name = replace(NAME, clusters=("west",), others=1, here=here, unusual=unusual, effect=to_west.effect)
    name = replace(name, called=("west",) if to_west.is_called else ())
    rig.statuses.update_names((f"s{n}", replace(name, service=f"shop/s{n}")) for n in numbers)


async def started(count, to_west=WELL, **options):
    rig = StatusRig()
    for number in range(count):
        rig.service(f"s{number}")
    route(rig, range(count), to_west, **options)
    await rig.start(60)
    rig.api.requests.clear()
    return rig


def routed(rig, count):
    return Counter(rig.conditions("services", "shop", f"s{n}")[ROUTED] for n in range(count))


@pytest.mark.parametrize(
    ("usual", "flap", "writes"),
    [
        (WELL, [DEAD, SILENT, BACK], 2),
        (STANDBY, [DEAD, BACK], 0),
        (WELL, [LAST_DEAD, LAST_BACK], 4),
        (WELL, [DEAD, WELL], 4),
        (WELL, [LOSSY, DEAD, BACK], 2),
        (STANDBY, [LOSSY, DEAD], 0),
    ],
    ids=["avoided", "standby", "last path", "needed at once", "lossy", "lossy standby"],
)
async def test_a_flapping_peer_is_not_written_each_time(usual, flap, writes):
    here = not flap[0].last
    rig = await started(1, usual, here=here)
    for state in [*flap * 10, usual]:
        route(rig, [0], state, here=here)
        await rig.work(10)
    assert (len(rig.api.writes), routed(rig, 1)) == (writes, {"True, AsUsual": 1})


@pytest.mark.parametrize(("count", "writes"), [(100, 100), (PROMPT_STATUSES.value + 1, 0)])
@pytest.mark.parametrize("fault", [DEAD, LOSSY, LOSSY_BUT_NEEDED])
async def test_only_up_to_100_services_follow_a_short_fault(count, writes, fault):
    rig = await started(count)
    route(rig, range(count), fault)
    await rig.work(12)
    assert len(rig.api.writes) == writes
    route(rig, range(count), WELL)
    await rig.work(200)
    assert len(rig.api.writes) == 2 * writes


async def test_the_last_path_shows_whether_it_is_dead_or_lossy():
    rig = await started(1, LAST_DEAD, here=False)
    for state, shown in ((CallShare(Reason.LOSSY, last=True), "False, Lossy"), (LAST_DEAD, "False, NoWay")):
        route(rig, [0], state, here=False)
        await rig.work(10)
        assert routed(rig, 1) == {shown: 1}


async def test_a_last_path_that_times_out_is_written_once_it_is_known_to_be_dead_or_lossy():
    for state, shown in ((CallShare(Reason.LOSSY, last=True), "False, Lossy"), (LAST_DEAD, "False, NoWay")):
        rig = await started(1, here=False)
        rig.may_be_lossy = True
        route(rig, [0], LAST_DEAD, here=False)
        await rig.work(5)
        rig.may_be_lossy = False
        route(rig, [0], state, here=False)
        await rig.work(1)
        assert (len(rig.api.writes), routed(rig, 1)) == (1, {shown: 1})


async def test_a_lasting_fault_is_written_slowly_and_first_where_no_path_is_left():
    rig = await started(120)
    route(rig, range(110), DEAD)
    route(rig, range(110, 120), LAST_DEAD, here=False)
    await rig.work(119)
    assert not rig.api.writes
    await rig.work(3)
    shown = routed(rig, 120)
    assert shown["False, NoWay"] == 10
    assert shown["True, Moved"] == pytest.approx((5 + 2) * FAULT_REWRITES.value, abs=1)
    await rig.work(20)
    assert routed(rig, 120) == {"False, NoWay": 10, "True, Moved": 110}


async def set_path(rig, path, seconds):
    rig.path = PathFacts(path)
    rig.statuses.update_peer(WEST)
    await rig.work(seconds)


@pytest.mark.parametrize("count", [101, 250])
async def test_the_wait_for_a_fault_and_its_end_counts_from_the_link_however_late_the_names_follow(count):
    rig = await started(count, here=False)
    rig.gateway()
    await rig.work(30)
    await set_path(rig, Path.UNREACHABLE, 40)
    await set_path(rig, Path.WORKLOADS_UNREACHABLE, 40)
    route(rig, range(count), LAST_DEAD, here=False)
    await rig.work(39)
    assert routed(rig, count) == {"True, AsUsual": count}
    await rig.work(27)
    assert routed(rig, count) == {"False, NoWay": count}
    await set_path(rig, Path.REACHED, 80)
    route(rig, range(count), WELL, here=False)
    await rig.work(42)
    assert routed(rig, count)["True, AsUsual"]


async def test_failing_calls_show_after_two_minutes_although_their_names_keep_changing():
    rig = await started(101, here=False)
    for state in [LAST_DEAD, CallShare(Reason.LOSSY, last=True)] * 2 + [LAST_DEAD]:
        route(rig, range(101), state, here=False)
        await rig.work(29)
    assert routed(rig, 101) == {"False, NoWay": 101}


async def test_a_gap_between_pods_writes_nothing_while_a_fault_waits():
    rig = await started(101)
    route(rig, range(101), DEAD)
    await rig.work(20)
    name = rig.statuses._debounce.names("shop/s0")["s0"]
    unready = ReachProblem.NotReady("", "f", *ReachProblem.NotReady.variables)
    for state in (replace(name, obstacles=(unready,)), name):
        rig.statuses.update_names([("s0", state)])
        await rig.work(5)
    assert not rig.api.writes


async def test_a_large_mesh_shows_a_peer_that_never_stops_flapping():
    rig = await started(101)
    for state in [DEAD, BACK] * 11:
        route(rig, range(101), state)
        await rig.work(30)
    assert (len(rig.api.writes), routed(rig, 101)) == (101, {"True, Moved": 101})


async def test_a_replica_that_starts_during_the_fault_waits_too():
    rig = (await started(101)).restarted()
    route(rig, range(101), DEAD)
    await rig.start(100)
    assert not rig.api.writes
    await rig.work(50)
    assert routed(rig, 101) == {"True, Moved": 101}


@pytest.mark.parametrize(("count", "writes"), [(100, 100), (PROMPT_STATUSES.value + 1, 0)])
async def test_only_up_to_100_services_follow_a_waypoint_that_is_briefly_unready(count, writes):
    rig = await started(count)
    name = replace(NAME, clusters=("west",), others=1, here=False, called=("west",))
    for number in range(count):
        down = ReachProblem.WaypointDown(f"Service/shop/s{number}", "metadata.labels", "shop/waypoint")
        rig.statuses.update_names(
            [(f"s{number}", replace(name, service=f"shop/s{number}", obstacles=(down,)))]
        )
    await rig.work(60)
    assert len(rig.api.writes) == writes
    await rig.work(120)
    assert {rig.conditions("services", "shop", f"s{n}")[REACHABLE] for n in range(count)} == {
        "False, Waypoint"
    }


@pytest.mark.parametrize(("without_pods", "writes"), [(100, 100), (PROMPT_STATUSES.value + 1, 0)])
async def test_only_up_to_100_services_of_a_namespace_follow_pods_that_go_together(without_pods, writes):
    """That is all that a peer tells of its waypoint."""
    rig = await started(101)
    route(rig, range(without_pods), CallShare(Reason.NO_ENDPOINTS, 0))
    await rig.work(119)
    assert len(rig.api.writes) == writes
    await rig.work(20)
    assert routed(rig, without_pods) == {"True, Moved": without_pods}


async def test_calls_that_fail_for_one_cause_after_another_wait_only_once():
    rig = await started(101, here=False)
    for state, seconds in ((CallShare(Reason.NO_ENDPOINTS, 0), 100), (LAST_DEAD, 45)):
        route(rig, range(101), state, here=False)
        await rig.work(seconds)
    assert routed(rig, 101) == {"False, NoWay": 101}


async def test_names_without_a_service_here_do_not_delay_the_news_of_those_with_one():
    rig = await started(101)
    for state in (WELL, CallShare(Reason.NO_ENDPOINTS, 0)):
        route(rig, range(101, 250), state)
        await rig.work(1)
    route(rig, [0], CallShare(Reason.NO_ENDPOINTS, 0))
    await rig.work(11)
    assert routed(rig, 1) == {"True, Moved": 1}


async def test_a_problem_of_the_service_itself_does_not_wait_for_the_fault():
    rig = await started(101)
    route(rig, range(101), DEAD)
    await rig.work(20)
    rig.statuses.update_diagnostics(
        "a", (), [Diagnostic("Service/shop/s7", "spec", "is odd", "", Level.ERROR)]
    )
    await rig.work(1)
    assert PROBLEM in rig.conditions("services", "shop", "s7")


async def test_a_flapping_link_shows_each_failure_at_once_and_is_written_twice_a_minute():
    rig = StatusRig()
    rig.gateway()
    await rig.start()
    for path in [*[Path.UNREACHABLE, Path.RECOVERING] * 30, Path.REACHED]:
        rig.path = PathFacts(path)
        rig.statuses.update_peer(WEST)
        await rig.work(5)
        assert path is Path.RECOVERING or rig.west[DATA_PLANE].endswith(path.value[0])
    assert len(rig.api.writes) <= 5 + 2 * 5


@pytest.mark.parametrize(("reason", "has_event"), [(Reason.DRAINED, False), (Reason.NO_ENDPOINTS, True)])
async def test_in_a_large_mesh_a_move_without_a_fault_does_not_wait(reason, has_event):
    rig = await started(120)
    route(rig, [0], CallShare(reason, 0))
    await rig.work(12)
    assert routed(rig, 1) == {"True, Moved": 1}
    assert rig.statuses.link_tells_move("shop/s0") != has_event


@pytest.mark.parametrize("steering", [{"failover": "east,west"}, {"weights": "east=1,west=0"}])
async def test_a_large_mesh_does_not_write_the_short_fault_of_a_steered_standby(steering):
    """We are cut off from west, which stands by, and from north, which has no Pods."""
    annotations = {f"peering.peerd.io/{key}": value for key, value in steering.items()}
    own = service("reviews", BY_RULE, annotations=annotations)
    mesh = Addon(own, *pods("east"), objects=lambda name: [own, *(pods(name) if name == "west" else ())])
    rig, keys = StatusRig(), [f"s{number}" for number in range(101)]

    def show(health):
        for peer in mesh.peers:
            mesh.probed(peer, health)
        name = mesh.east.federation["shop/reviews.shop.svc.cluster.local"]
        rig.statuses.update_names((key, replace(name, service=f"shop/{key}")) for key in keys)

    for key in keys:
        rig.service(key)
    show(GOOD)
    await rig.start(60)
    rig.api.requests.clear()
    for health, seconds in ((FAILING, 30), (RECOVERING, 15), (GOOD, 200)):
        show(health)
        await rig.work(seconds)
    assert len(rig.api.writes) == 0
    show(FAILING)
    await rig.work(200)
    assert len(rig.api.writes) == len(keys)
