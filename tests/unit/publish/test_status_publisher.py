"""When the status of Gateways, GatewayClasses and Services is written and removed."""

import msgspec
import pytest

from peerd.limits import FIRST_STATUS_S, STATUS_REWRITES
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import DataPlaneAddress, FederatedName, GatewayRecord, PeerState
from peerd.model.problems.catalogue import PROBLEMS
from peerd.model.routing import CallShare, ClusterShare, Effect, Reason
from peerd.status.gateway_conditions import CONNECTED, DATA_PLANE, SUCCEEDED, Path, PathFacts, PeerFacts
from peerd.status.service_conditions import FEDERATED, REACHABLE, ROUTED
from tests.support.rigs.statuses import KEY, NAME, WEST, StatusRig

PROBLEM = "peering.peerd.io/Problem"


@pytest.fixture
def rig():
    return StatusRig()


async def test_nothing_is_written_before_everything_is_known(rig):
    rig.gateway()
    rig.service()
    rig.statuses.update_names([(KEY, NAME)])
    await rig.work(5)
    assert rig.api.requests == []
    await rig.start()
    assert rig.west[CONNECTED] == "True, Connected"
    assert rig.web[FEDERATED] == "True, OnlyHere"
    assert [each[0] for each in rig.api.requests] == ["PATCH", "PATCH"]
    await rig.work(60)
    assert len(rig.api.requests) == 2

    again = rig.restarted()
    again.statuses.update_names([(KEY, NAME)])
    await again.start(60)
    assert rig.api.requests == [], "after a restart, statuses that are already correct are not written"


async def test_after_a_restart_the_old_conditions_stay_until_the_peer_was_dialled(rig):
    rig.gateway()
    await rig.start()
    again = rig.restarted()
    again.peers[WEST] = PeerFacts(PeerState.CONNECTING)
    again.path = PathFacts(Path.PROBING)
    await again.work(60)  # a slow start: no peer is dialled before all objects are known
    await again.start(10)
    again.peer(PeerState.SYNCING, cluster="west")
    await again.work(2)
    assert rig.api.requests == []
    assert rig.west[SUCCEEDED] == "True, Synced"
    again.peer(PeerState.CONNECTING, error="refused")
    await again.work()
    assert rig.west[CONNECTED] == "False, Unreachable"
    assert rig.west[DATA_PLANE] == "True, Reached"


async def test_after_a_restart_the_recorded_addresses_of_a_peer_stay(rig):
    moved = DataPlaneAddress("IPAddress", "192.0.2.9", 15008, 15012)
    record = GatewayRecord((moved,), (("192.0.2.1", 15008),))
    rig.peers[WEST] = PeerFacts(PeerState.LIVE, synced=True, cluster="west", record=record)
    rig.gateway()
    await rig.start()
    recorded = rig.status()["addresses"]
    assert len(recorded) == 3
    again = rig.restarted()
    again.peers.clear()
    await again.start(20)
    assert rig.status()["addresses"] == recorded


async def test_a_peer_is_not_called_stale_before_it_was_dialled(rig):
    """Restored imports are old only because no peer was dialled yet. The status waits for the first dial."""
    rig.peers[WEST] = PeerFacts(PeerState.STALE, synced=True, cluster="west")
    rig.gateway()
    await rig.start(2)
    assert not {CONNECTED, SUCCEEDED} & set(rig.west)
    rig.peer(PeerState.LIVE, synced=True, cluster="west")
    await rig.work()
    assert (rig.west[CONNECTED], rig.west[SUCCEEDED]) == ("True, Connected", "True, Synced")
    rig.peer(PeerState.STALE, synced=True, cluster="west")
    await rig.work(15)
    assert rig.west[CONNECTED] == "False, Stale"


async def test_fifteen_seconds_after_a_restart_the_present_state_is_written(rig):
    rig.gateway()
    await rig.start()
    again = rig.restarted()
    again.peers[WEST] = PeerFacts(PeerState.CONNECTING)
    await again.start(20)
    assert rig.west[CONNECTED] == "False, Connecting"


async def test_a_lost_peer_is_reported_at_once_and_a_changing_error_once_a_minute(rig):
    rig.gateway()
    await rig.start(20)
    for number in range(120):
        rig.peer(PeerState.CONNECTING, synced=True, error=f"attempt {number}")
        await rig.work(1)
        if number == 0:
            assert rig.west[CONNECTED] == "False, Unreachable"
    assert len(rig.api.writes) <= 4
    await rig.work(61)
    assert "attempt 119;" in str(rig.messages().values())


async def test_gateways_that_are_deleted_or_have_another_class_are_not_written(rig):
    rig.gateway()
    await rig.start()
    rig.gateway(class_name="istio-waypoint")
    rig.api.get("gateways", "ns", "west")["status"] = {"conditions": []}
    await rig.work(2)
    assert rig.west == {}
    rig.api.drop("gateways", "ns", "west")
    before = len(rig.api.requests)
    await rig.work(60)
    assert len(rig.api.requests) == before
    assert rig.writer.pending == 0


async def test_conditions_are_removed_from_a_service_that_is_no_longer_global(rig):
    rig.service()
    rig.statuses.update_names([(KEY, NAME)])
    await rig.start()
    assert rig.web
    again = rig.restarted()
    await again.start()
    assert rig.web == {}


async def test_a_problem_is_shown_in_the_status_of_services_and_our_gateways(rig):
    """Other objects get Events."""

    def problem(place):
        return Diagnostic(place, "spec.ports", "is odd", "mend it", Level.WARNING)

    rig.gateway()
    rig.service()
    rig.statuses.start()
    shown = {"a": problem("Service/shop/web"), "b": problem("Gateway/ns/west")}
    for source, each in shown.items():
        rig.statuses.update_diagnostics(source, (), (each,))
    await rig.work(1)
    assert rig.web == {PROBLEM: "True, NotAsMeant"}
    assert rig.west[PROBLEM] == "True, NotAsMeant"
    assert all(rig.statuses.shows(each) for each in shown.values())
    for place in ("Gateway/ns/waypoint", "AuthorizationPolicy/shop/web", "Node/n1"):
        assert not rig.statuses.shows(problem(place))
    for source, each in shown.items():
        rig.statuses.update_diagnostics(source, (each,), ())
    await rig.work()
    assert rig.web == {}
    assert PROBLEM not in rig.west


async def test_beside_istiod_its_conditions_are_not_written():
    """istiod owns the class istio-remote, the addresses, and the conditions Accepted and Programmed (D33)."""
    rig = StatusRig(with_istiod=True)
    rig.gateway()
    controllers = {
        "istio-remote": "istio.io/unmanaged-gateway",
        "istio-eastwest": "peerd.io/eastwest-controller",
    }
    for name, controller in controllers.items():
        metadata = {"name": name, "generation": 1}
        rig.api.put("gatewayclasses", {"metadata": metadata, "spec": {"controllerName": controller}})
    await rig.start()
    assert set(rig.west) == {CONNECTED, SUCCEEDED, DATA_PLANE}
    assert "addresses" not in rig.status()
    assert rig.conditions("gatewayclasses", "", "istio-remote") == {}
    assert rig.conditions("gatewayclasses", "", "istio-eastwest") == {"Accepted": "True, Accepted"}


async def test_a_peer_that_is_lost_and_found_fifty_times_causes_few_writes(rig):
    rig.gateway()
    await rig.start(20)
    before = len(rig.api.writes)
    for _ in range(25):
        rig.peer(PeerState.CONNECTING, synced=True, error="lost")
        await rig.work(1)
        rig.peer(PeerState.LIVE, synced=True)
        await rig.work(1)
    assert len(rig.api.writes) - before <= 12
    await rig.work(30)
    assert rig.west[CONNECTED] == "True, Connected"


@pytest.mark.parametrize(
    ("class_name", "with_istiod", "condition"),
    [
        ("istio-remote", False, "Accepted"),
        ("istio-remote", True, CONNECTED),
        ("istio-eastwest", False, "Accepted"),
        ("istio-eastwest", True, "Accepted"),
    ],
)
async def test_a_gateway_in_a_tenants_namespace_says_which_setting_it_needs(
    class_name, with_istiod, condition
):
    """In mode addon, istiod owns a link's `Accepted` condition, so `PeerConnected` names the setting."""
    rig = StatusRig(with_istiod=with_istiod)
    rig.gateway("tenant", class_name)
    await rig.start()
    place = ("gateways", "tenant", "west")
    assert rig.conditions(*place)[condition] == "False, NamespaceNotTrusted"
    assert "add tenant to --trusted-gateway-namespaces" in rig.messages(*place)[condition]
    assert "Accepted" in rig.conditions(*place) or with_istiod


# -- while Pods come and go ------------------------------------------------------------------------------


def lacking(cause="SelectorMatchesNothing"):
    problem = PROBLEMS[cause]("", "f", *PROBLEMS[cause].variables)
    return msgspec.structs.replace(NAME, obstacles=(problem,), idle_here=True)


def with_west(reason, effect=Effect.NONE):
    unusual = () if reason is None else (ClusterShare("west", "ns/west", CallShare(reason, 0)),)
    called = () if unusual else ("west",)
    return msgspec.structs.replace(
        NAME, clusters=("west",), others=1, here=True, called=called, unusual=unusual, effect=effect
    )


async def play(rig, first, *states):
    """Each of *states* is a name and its seconds. Return the number of writes after *first* was written."""
    rig.service()
    rig.statuses.update_names([(KEY, first)])
    await rig.start()
    before = len(rig.api.writes)
    for name, seconds in states:
        rig.statuses.update_names([(KEY, name)])
        await rig.work(seconds)
    return len(rig.api.writes) - before


async def test_the_gap_between_an_old_pod_and_a_new_one_writes_nothing(rig):
    assert await play(rig, NAME, (lacking(), 3), (lacking("NotReady"), 5), (NAME, 30)) == 0


async def test_such_a_gap_in_another_cluster_writes_nothing(rig):
    assert await play(rig, with_west(None), (with_west(Reason.NO_ENDPOINTS), 8), (with_west(None), 30)) == 0


async def test_scaling_to_zero_is_one_write_and_the_return_is_written_at_once(rig):
    assert await play(rig, NAME, (lacking("NotReady"), 4), (lacking(), 7)) == 1
    assert rig.web[REACHABLE] == "False, NoEndpoints"
    rig.statuses.update_names([(KEY, NAME)])
    await rig.work()
    assert rig.web[REACHABLE] == "True, InMesh"


async def test_pods_that_keep_failing_in_new_ways_are_shown_after_one_wait(rig):
    await play(rig, NAME)
    for cause in ["NotReady", "SelectorMatchesNothing"] * 6:
        rig.statuses.update_names([(KEY, lacking(cause))])
        await rig.work()
        await rig.clock.advance(1)
    assert rig.web[REACHABLE].startswith("False")


async def test_a_service_export_waits_with_its_service(rig):
    def message():
        return rig.messages("serviceexports", "shop", "web")["Ready"]

    well, idle = (
        msgspec.structs.replace(to, host="web.shop.svc.clusterset.local") for to in (NAME, lacking())
    )
    rig.api.put("serviceexports", {"metadata": {"namespace": "shop", "name": "web"}})
    assert await play(rig, well, (idle, 5), (well, 5), (idle, 9)) == 0
    assert "no usable endpoint" not in message()
    await rig.work(1)
    assert "no usable endpoint" in message()


async def test_the_fault_of_a_cluster_does_not_wait(rig):
    moved = with_west(Reason.UNREACHABLE, Effect.MOVED)
    await play(rig, with_west(None), (with_west(Reason.NO_ENDPOINTS), 1), (moved, 0))
    assert rig.web[ROUTED] == "True, Moved"


async def test_a_new_service_waits_for_its_first_pod(rig):
    await play(rig, None, (lacking(), 2), (lacking("NotReady"), 2))
    assert rig.web[REACHABLE] == "Unknown, Waiting"
    await rig.work(7)
    assert rig.web[REACHABLE] == "False, NotReady"


async def test_a_restart_does_not_wait_again(rig):
    await play(rig, lacking())
    again = rig.restarted()
    again.statuses.update_names([(KEY, NAME)])  # its objects are not all read yet
    again.statuses.update_names([(KEY, lacking())])
    await again.start(20)
    assert again.api.writes == []


async def test_one_change_of_a_peer_rewrites_its_link_at_once_and_its_services_in_turns(rig):
    names = {f"s{n}": msgspec.structs.replace(with_west(None), service=f"shop/s{n}") for n in range(200)}
    rig.gateway()
    for name in names:
        rig.service(name)
    rig.statuses.update_names(names.items())
    await rig.start(90)
    rig.api.requests.clear()
    drained = (ClusterShare("west", "ns/west", CallShare(Reason.DRAINED, 0)),)
    rig.statuses.update_names(
        (key, msgspec.structs.replace(name, unusual=drained, called=())) for key, name in names.items()
    )
    rig.peer(PeerState.STALE, synced=True, error="no answer")
    await rig.work(2)
    assert rig.api.writes[0][1] == "gateways"
    assert len(rig.api.writes) == pytest.approx(1 + (5 + 2) * STATUS_REWRITES.value, abs=1)
    await rig.work(4)
    assert {rig.conditions("services", "shop", name)[ROUTED] for name in names} == {"True, Moved"}


@pytest.mark.parametrize("per_second", [4, 50])
async def test_each_of_many_new_services_gets_one_status_although_its_peers_arrive_later(rig, per_second):
    """The peers fall behind: they need a tenth and a fifth longer for the same Services."""
    await rig.start()
    for second in range(120):
        for peers, rate in (((), 1), (("north",), 1.1), (("north", "west"), 1.2)):
            for n in (n for n in range(200) if int(n * rate / per_second) == second):
                if not peers:
                    rig.service(f"s{n}")
                name = FederatedName(f"shop/s{n}", f"s{n}.shop.mesh.internal", True, peers, len(peers))
                rig.statuses.update_names([(f"s{n}", name)])
        await rig.work(1)
    assert all("west" in rig.messages("services", "shop", f"s{n}")[FEDERATED] for n in range(200))
    assert len(rig.api.writes) == 200
    assert not rig.statuses.pending


async def test_statuses_wait_until_a_minute_after_the_last_of_many_services(rig):
    await rig.start()
    for second in range(100):
        for n in range(4):
            rig.global_service(f"s{second}-{n}")
        await rig.work(1)
    await rig.work(FIRST_STATUS_S.value - 2)
    assert len(rig.api.writes) == 4, (
        "only those of the first second, when nothing showed that more would come"
    )
    await rig.work(30)
    assert len(rig.api.writes) == 400


@pytest.mark.parametrize(("namespace", "minutes"), [("blog", 1), ("shop", 3)])
async def test_a_tenant_that_keeps_making_services_delays_a_status_for_a_limited_time(
    rig, namespace, minutes
):
    await rig.start()
    for second in range(minutes * FIRST_STATUS_S.value + 2):
        for n in range(10):
            rig.global_service(f"s{second}-{n}")
        if second == 0:
            rig.global_service("first", namespace)
        await rig.work(1)
    assert FEDERATED in rig.conditions("services", namespace, "first")


async def test_a_new_service_that_keeps_changing_still_gets_a_status(rig):
    rig.service()
    await rig.start()
    for name in [NAME, with_west(None)] * 4:
        rig.statuses.update_names([(KEY, name)])
        await rig.work()
        await rig.clock.advance(0.5)
    assert FEDERATED in rig.web


async def test_the_status_of_a_service_waits_for_objects_that_carry_calls(rig):
    rig.service()
    rig.statuses.update_names([(KEY, NAME)])
    rig.statuses.start()
    await rig.work()
    await rig.clock.advance(1)
    rig.statuses.flush()
    rig.gateway()
    await rig.work()
    assert [write[1] for write in rig.api.writes] == ["gateways", "services"]


async def test_the_statuses_of_many_links_are_computed_in_parts_and_all_are_written(rig):
    rig.statuses.start()
    for number in range(25):
        spec = {
            "gatewayClassName": "istio-remote",
            "addresses": [{"type": "IPAddress", "value": "192.0.2.1"}],
        }
        rig.api.put("gateways", {"metadata": {"namespace": "ns", "name": f"c{number}"}, "spec": spec})
    assert rig.statuses.flush(), "some wait for the next call"
    await rig.work(5)
    assert all(rig.status(name=f"c{number}") for number in range(25))
