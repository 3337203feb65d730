"""`Routed`, the log, the page and `peerd status` tell of a move if shares change, and only then."""

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from peerd.model.call_status import CallState
from peerd.model.federation import BackendStatus, RouteStatus
from peerd.model.routing import Health
from peerd.status.call_watch import SCALED_DOWN_SECONDS
from peerd.status.service_conditions import ROUTED
from tests.support.rigs.addon import ORDINARY
from tests.support.rigs.clusters import gone
from tests.support.rigs.on_call import OnCall
from tests.support.rigs.routing import FAILING, GOOD, behind_waypoint, change, notes, scale
from tests.support.rigs.statuses import KEY, NAME

NEAR = {"networking.istio.io/traffic-distribution": "PreferClose"}
SERVICES = {
    "plain": (2, None),
    "near": (2, NEAR),
    "near, without local Pods": (0, NEAR),
    "north is next": (2, notes(failover="north,west")),
    "west is first": (0, notes(failover="west,north")),
    "west has no weight": (2, notes(weights="east=50,north=50")),
}
EVENTS = {
    "our Pods go": lambda east: east.remove_pods("east"),
    "our Pods fail": lambda east: scale(east.mesh, "east", 0),
    "west's Pods go": lambda east: east.remove_pods("west"),
    "west dies": lambda east: east.mesh.probed("west", FAILING),
    "west is lossy": lambda east: east.mesh.probed("west", Health.LOSSY),
    "west is drained": lambda east: east.drain("west"),
    "west is half drained": lambda east: east.drain("west", 50),
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("service", SERVICES)
async def test_all_views_agree_with_the_shares_of_ztunnels_also_after_a_restart(service, event):
    east = await OnCall(*SERVICES[service]).start()
    shares, usual = east.mesh.percent(), await east.routed()
    with capture_logs() as logged:
        EVENTS[event](east)
    has_moved, routed, page = east.mesh.percent() != shares, await east.routed(), east.page()
    assert (usual["reason"], routed["reason"]) == ("AsUsual", "Moved" if has_moved else "AsUsual")
    assert (routed["lastTransitionTime"] != usual["lastTransitionTime"]) == has_moved
    assert {line["event"] for line in logged} == ({"calls_moved"} if has_moved else set())
    assert ("Calls to 1 name have moved" in page.text) == has_moved
    assert "usual calls again" not in page.text
    assert has_moved or "dropped" not in page.text
    status = await east.status()
    assert status.output.startswith(f"WARNING east: calls to {ORDINARY} avoid") == has_moved
    before = east.trouble
    writes = await east.restart()
    assert (await east.routed())["reason"] == routed["reason"]
    if has_moved:
        assert not writes
        assert (status.exit_code, set(east.trouble.called)) == (0, set(east.mesh.percent()))
        assert east.trouble.since == pytest.approx(before.since, abs=12)


@pytest.mark.provokes("CallsLosePackets")
@pytest.mark.parametrize("service", ["plain", "near", "north is next", "west is first", "west has no weight"])
async def test_no_view_is_green_while_a_lossy_peer_keeps_calls(service):
    east = await OnCall(*SERVICES[service]).start()
    scale(east.mesh, "west", 9)
    east.mesh.probed("west", Health.LOSSY)
    is_called, routed = "west" in east.mesh.percent(), await east.routed()
    assert is_called == (service in {"plain", "west is first"})
    assert (routed["status"], routed["reason"]) == (("False", "Lossy") if is_called else ("True", "AsUsual"))
    assert ("Calls to 1 name lose packets" in east.page().text) == is_called
    for asks_peerd in (True, False):
        assert (await east.status(asks_peerd=asks_peerd)).output.startswith(
            "ERROR east: some calls"
        ) == is_called
    east.mesh.probed("west", GOOD)
    assert (east.trouble, (await east.routed())["reason"]) == (None, "AsUsual")


async def test_an_autoscalers_steps_are_no_move():
    east = await OnCall().start()
    east.rig.api.requests.clear()
    with capture_logs() as logged:
        for cluster, ready in (("west", 9), ("east", 1), ("north", 1), ("east", 5)):
            scale(east.mesh, cluster, ready)
            await east.routed()
    assert (logged, east.rig.api.writes, east.history.changes()) == ([], [], ())


async def test_calls_are_as_usual_once_they_are_home_although_the_failover_waypoint_has_died():
    east = await OnCall(2, NEAR).start()
    east.remove_pods("east")
    east.mesh.probed("west", FAILING)
    assert east.trouble.called == ("north",)
    scale(east.mesh, "east", 2)
    assert (east.trouble, (await east.routed())["reason"]) == (None, "AsUsual")
    east.mesh.probed("west", GOOD)
    assert east.trouble is None


async def test_calls_that_spill_over_below_min_ready_have_moved():
    east = await OnCall(2, notes(failover="west", min_ready="2")).start()
    scale(east.mesh, "east", 1)
    assert (east.trouble.clusters, east.trouble.called) == (("east",), ("east", "west"))


@pytest.mark.parametrize(
    ("event", "reason"),
    [("our Pods go", "AsUsual"), ("our Pods fail", "Moved"), ("west is drained", "Moved")],
)
async def test_only_a_cluster_without_any_pod_becomes_usual(event, reason):
    east = await OnCall().start()
    EVENTS[event](east)
    await east.routed()
    await east.rig.clock.advance(SCALED_DOWN_SECONDS)
    assert (await east.routed())["reason"] == reason


OUTAGES = {
    "unready": (lambda east: scale(east.mesh, "west", 0), CallState.NOT_READY, 1),
    "dead waypoint": (
        lambda east: change(east.mesh, "west", *behind_waypoint("west", ready=False)),
        CallState.NOT_READY,
        1,
    ),
    "dead cluster": (EVENTS["west dies"], CallState.NO_PATH, 1),
    "no Pods": (EVENTS["west's Pods go"], CallState.NO_ENDPOINTS, 0),
}


@pytest.mark.provokes("CallsHaveNoReadyPod", "CallsHaveNoEndpoint")
async def test_status_and_the_page_begin_with_a_name_that_has_no_endpoint():
    for make, state, code in OUTAGES.values():
        east = await OnCall(0).start()
        east.remove_pods("north")
        make(east)
        await east.routed()
        assert east.trouble.state is state
        for status in (await east.status(), await east.status(asks_peerd=False)):
            first, second, *_ = status.output.splitlines()
            assert (status.exit_code, "calls to" in first, "since" in second) == (code, True, True), (
                status.output
            )
            assert "mesh works" not in status.output
        assert ORDINARY in next(east.page().all("section")).text
        assert "It works" not in east.page().text


async def test_a_name_whose_last_peer_withdraws_it_has_no_endpoint():
    east = await OnCall(0).start()
    for peer in east.mesh.peers:
        change(east.mesh, peer, gone("Service", "shop", "reviews"))
    assert east.trouble.state is CallState.NO_ENDPOINTS


@pytest.mark.parametrize(("annotations", "reason"), [(None, "Moved"), (NEAR, "AsUsual")])
async def test_a_service_whose_route_leads_to_another_has_moved_only_if_that_has(annotations, reason):
    east = await OnCall(2, annotations).start()
    east.mesh.probed("west", FAILING)
    backend = BackendStatus(ORDINARY, "this cluster", faults="west does not answer probes")
    routes = RouteStatus("HTTPRoute shop/web", backends=(backend,))
    east.rig.service("web")
    east.rig.statuses.update_names(
        [(KEY, replace(NAME, clusters=("west",), others=1, here=True, routes=routes))]
    )
    await east.routed()
    assert east.rig.web[ROUTED] == f"True, {reason}"
