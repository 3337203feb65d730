"""Plays every scenario in mode addon. A call that ends elsewhere needs a problem in the caller's cluster."""

import re
from pathlib import Path

import pytest

from peerd.operate.join.scope_rules import with_rules
from tests.support.rigs.addon import PROFILE
from tests.support.rigs.addon_scenarios import AddonScenario

HERE = Path(__file__).parent
GLOBAL, LOCAL = "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"

# By scenario: a part of each question with another answer, and the code or reason that explains it.
EXPLAINED = {
    "conflict-equal-age": {":90": "DefinitionsDiffer"},
    "conflict-ports": {f"west calls {GLOBAL}:90": "DefinitionsDiffer"},
    "conflict-scope-and-distribution": {GLOBAL: "GlobalNameStaysHere"},
    "endpoints-by-zone": {GLOBAL: "GlobalNameStaysHere"},
    "endpoints-not-ready-published": {
        f"east calls {GLOBAL}": "UnreadyPodsSkipped",
        f"east calls {LOCAL}": "NotGlobalToIstiod",
        "on east-2": "NodeLocalOnlyPreferred",
    },
    "endpoints-ports-of-some": {":80": "PortNotInAllPeers"},
    "endpoints-ports-of-some-under-takeover": {":80": "standby"},
    "gateway-address-from-peer": {GLOBAL: "NoGatewayIntoNetwork"},
    "names-of-one-cluster": {"east calls east.": "NameOnlyForPeers"},
    "names-of-pods": {"west calls db-1.west.": "UnreadyPodsSkipped"},
    "network-flat-and-separate": {GLOBAL: "farther", LOCAL: "NotGlobalToIstiod"},
    "network-flat-takeover": {LOCAL: "NotGlobalToIstiod"},
    "network-flat-waypoint": {GLOBAL: "NearWaypointElsewhere"},
    "routing-any": {GLOBAL: "GlobalNameStaysHere"},
    "routing-internal-local": {"on n2": "NodeLocalOnlyPreferred"},
    "routing-prefer-close": {GLOBAL: "CallersInSeveralPlaces"},
    "routing-prefer-region": {GLOBAL: "DistributionUnknownToIstiod"},
    "routing-word-of-namespace": {GLOBAL: "GlobalNameStaysHere"},
    "scope-global-only": {LOCAL: "NotGlobalToIstiod"},
    "takeover-only-here": {LOCAL: "NotGlobalToIstiod"},
    "waypoint-and-takeover": {LOCAL: "NotGlobalToIstiod"},
}


def _destinations(answer):
    """A call that fails in both modes may fail with other words."""
    return re.sub(r"error: .*?(?= \d+/\d+|$)", "error", answer)


@pytest.mark.provokes("PortNotInAllPeers")
@pytest.mark.parametrize("name", sorted(path.stem for path in HERE.glob("*.yaml")))
def test_a_call_ends_as_in_standalone_or_a_problem_says_why_not(name):
    scenario, explained, needed = AddonScenario(HERE / f"{name}.yaml"), EXPLAINED.get(name, {}), set()
    for step in scenario.play():
        for question, expected in (step.get("ask") or {}).items():
            answer, codes = scenario.ask(question)
            if _destinations(answer) != _destinations(expected):
                parts = {part for part, code in explained.items() if part in question and code in codes}
                assert parts, (
                    f"{step['step']}: {question}: {answer}, not {expected}; reported: {sorted(codes)}"
                )
                needed |= parts
    assert needed == explained.keys(), "a listed difference is gone"


@pytest.mark.parametrize(
    "name", [name for name in EXPLAINED if "NotGlobalToIstiod" in EXPLAINED[name].values()]
)
def test_with_the_rules_that_join_adds_a_takeover_ends_as_in_standalone(name):
    scenario = AddonScenario(HERE / f"{name}.yaml", with_rules(PROFILE))
    for step in scenario.play():
        for question, expected in (step.get("ask") or {}).items():
            if LOCAL in question and " on " not in question:
                assert _destinations(scenario.ask(question)[0]) == _destinations(expected), step["step"]
