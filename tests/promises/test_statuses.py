"""What a release has said about calls in trouble is still understood, and is still said with the same names.

A new peerd reads the status of Services and links, so that an upgrade neither ends a move nor begins one.
"""

import json
from datetime import datetime

import msgspec
import pytest

from peerd.derive.imports.health import link_health
from peerd.explain.facts import details_of
from peerd.model.kube.gateway import Gateway
from peerd.model.routing import Health, PathQuality
from peerd.model.service_details import DETAILS
from peerd.model.steps import run_to_end
from peerd.observe import debug, metrics
from peerd.observe.names import names_page
from peerd.status.gateway_conditions import CONNECTED, drained_in
from peerd.status.service_conditions import ROUTED
from tests.promises.names import paths, promised
from tests.promises.samples import V0_10, V0_12, contains
from tests.support.builders.page_facts import peer, snapshot
from tests.support.rigs.on_call import OnCall
from tests.support.rigs.routing import FAILING

RELEASED = json.loads((V0_10 / "statuses.json").read_text())
SERVICES = {
    (folder.name, situation): service
    for folder in (V0_10, V0_12)
    for situation, service in json.loads((folder / "statuses.json").read_text())["services"].items()
}
MOVES = {
    "our Pods go": lambda east: east.remove_pods("east"),
    "west dies": lambda east: east.mesh.probed("west", FAILING),
    "west is drained": lambda east: east.drain("west"),
}


def condition(status, kind):
    return next(each for each in status["conditions"] if each["type"] == kind)


@pytest.mark.parametrize(("release", "situation"), SERVICES)
def test_the_details_of_a_service_are_read_completely(release, situation):
    service = SERVICES[release, situation]
    released = json.loads(condition(service["status"], DETAILS)["message"])
    assert contains(msgspec.to_builtins(details_of(service)), released)


@pytest.mark.parametrize("situation", MOVES)
@pytest.mark.parametrize("release", [V0_10.name, V0_12.name])
async def test_calls_that_have_moved_keep_their_cause_and_their_time(release, situation):
    east, service = OnCall(), SERVICES[release, situation]
    began = datetime.fromisoformat(condition(service["status"], ROUTED)["lastTransitionTime"]).timestamp()
    await east.rig.clock.advance(600)
    MOVES[situation](east)
    east.rig.api.put("services", service)
    await east.start()
    assert (east.trouble.since, (await east.routed())["reason"]) == (began, "Moved")
    now = details_of(east.rig.api.get("services", "shop", "reviews"))
    assert now.moved_from == details_of(service).moved_from


def test_a_link_stays_lossy_and_drained():
    link = {"metadata": {"name": "west"}, "spec": {"gatewayClassName": "istio-remote"}}
    gateway = msgspec.convert(link | {"status": RELEASED["link"]}, Gateway)
    assert link_health(gateway, None).unprobed is Health.LOSSY
    assert drained_in(condition(RELEASED["link"], CONNECTED)["message"]) == 50


async def test_a_name_in_trouble_keeps_its_fields_and_its_metrics():
    east = await OnCall().start()
    east.remove_pods("east")
    assert set(promised("trouble")) <= set(paths(msgspec.to_builtins(names_page(east.names, {}))))
    text = run_to_end(metrics.render_metrics(east.snapshot())).decode()
    assert 'peerd_troubled_names{state="moved"} 1' in text
    assert 'peerd_name_trouble_since{host="reviews.shop.svc.cluster.local",service_namespace="shop"' in text


def test_a_measured_path_keeps_its_fields():
    page = debug.peers(snapshot(qualities={peer("west").key: PathQuality(0.03, 0.04)}))
    assert set(promised("quality")) <= set(paths(page))
