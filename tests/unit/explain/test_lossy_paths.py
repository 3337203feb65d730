"""`explain` shows the figures of a path, and never says that a call over a lossy one works."""

import pytest

from peerd.explain.facts import LinkStatus
from peerd.model.changes import ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, PathQuality, Probed, ProbedAddress
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.support.builders.attached import ORDINARY, route, to, waypoint
from tests.support.builders.kube_objects import HTTP, pod, service
from tests.support.rigs.addon import BY_RULE, GUARDED
from tests.support.rigs.explained import CLIENT, Mesh, outcome
from tests.support.wording import says

WEST = ObjectKey("istio-system", "west")
FIGURES = "(round trip 30 ms, loss 36%)"


def served(pods, name="reviews"):
    servers = (pod(f"{name}-{n}", name, f"10.3.0.{n + 1}", ports={"http": 8080}) for n in range(pods))
    return [service(name, BY_RULE, ports=[HTTP]), *servers]


def lossy(east, west, *, fails_over=True):
    mesh = Mesh(mode=RunMode.ADDON, east=[CLIENT, *east], west=west)
    if fails_over:
        probed = Probed((ProbedAddress("198.51.100.1:15008", Health.LOSSY),))
        mesh.clusters["east"].apply([ProbeChange(WEST, probed)])
    mesh.links["west"] = LinkStatus(str(WEST), "west", lossy=True, quality=PathQuality(0.03, 0.36))
    return mesh


@pytest.mark.parametrize(("developer", "fails_over"), [(False, True), (True, True), (False, False)])
def test_a_call_that_stays_on_a_lossy_path_may_fail_and_is_followed_to_its_pods(developer, fails_over):
    explanation = lossy(served(1), served(3), fails_over=fails_over).explain(ORDINARY, developer=developer)
    assert explanation.fails
    assert says(explanation.verdict, "explain.lossy", "west")
    assert (FIGURES in explanation.verdict) != developer
    assert {step.cluster for step in explanation.steps if step.kind == "pods"} == {"east", "west"}


def test_a_call_that_has_left_a_lossy_path_works_and_the_figures_say_why():
    explanation = lossy(served(2), served(3)).explain(ORDINARY)
    assert outcome(explanation) == "works"
    assert [to.cluster for step in explanation.steps for to in step.destinations if FIGURES in to.text] == [
        "west"
    ]


def test_a_lossy_backend_shows_at_the_service_whose_route_leads_to_it():
    apex = [*waypoint(), service("reviews", GUARDED, ports=[HTTP]), route(to(primary=1))]
    east, west = [*apex, *served(3)[1:], *served(0, "primary")], [*apex, *served(3, "primary")]
    mesh = lossy(east, west)
    assert outcome(mesh.explain(ORDINARY)) == "suspect gateway west"
    conditions = service_conditions("east", [mesh.clusters["east"].federation[f"shop/{ORDINARY}"]], ())
    assert [each.reason for each in conditions if each.type == ROUTED] == ["Lossy"]
