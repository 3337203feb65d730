"""Every feature, fault and reported problem has a scenario that names it under `covers`."""

from pathlib import Path

import yaml

SCENARIOS = {
    path.stem: yaml.safe_load(path.read_text("utf-8")) for path in Path(__file__).parent.glob("*.yaml")
}

FEATURES = [
    "global services", "scope", "names", "takeover", "segments", "endpoints", "routing", "failover",
    "identity", "waypoints", "conflicts", "networks", "topologies", "partition", "internalTrafficPolicy",
    "locality of a peer", "Any", "PreferClose", "PreferNetwork", "PreferRegion", "PreferSameNode",
    "PreferSameZone",
]  # fmt: skip
DECISIONS = [f"D{number}" for number in (21, 23, *range(25, 33))]
# Faults that users of the commercial product report. Four are left out, as they do not involve derivation:
# subsets (each version is a separate service), `link` with Helm, `check` in one namespace, and scattered
# documentation.
FAULTS = [
    "network mismatch", "network label missing", "trust domain", "double istio-remote", "address kept",
    "gateway address missing", "takeover diverts", "waypoint and takeover", "node port", "stale entries",
    "segment switch", "slow host name",
]  # fmt: skip
# Issues of open source Istio. The following are left out, as they do not involve derivation:
# credentials (53992), reuse of tunnels (58039), ingress (58804, 60971), leaks (60032), sidecars (57878),
# MCS (57632), and issue 58476.
ISSUES = [
    57395, 60888, 57394, 58064, 57710, 57779, 60985, 61092, 60806, 58427, 61609, 57537, 56960, 56355, 60835,
    59401, 58269, 58176, 61713, 42137, 58133, 43906, 60801,
]  # fmt: skip
WANTED = {*FEATURES, *DECISIONS, *(f"fault {each}" for each in FAULTS), *(f"istio {each}" for each in ISSUES)}


def test_every_item_has_a_scenario():
    assert WANTED - {item for scenario in SCENARIOS.values() for item in scenario["covers"]} == set()


def test_there_are_sixty_scenarios_and_each_says_what_it_proves():
    assert len(SCENARIOS) >= 60
    assert [name for name, scenario in SCENARIOS.items() if not scenario["proves"].endswith(".")] == []


def test_every_scenario_asks_where_a_request_goes():
    assert [name for name, scenario in SCENARIOS.items() if not _asks(scenario)] == []


def test_one_in_three_scenarios_has_later_steps():
    """Most faults are changes, such as a removed label, a new gateway or a silent peer."""
    assert 3 * len([name for name, scenario in SCENARIOS.items() if scenario.get("then")]) >= len(SCENARIOS)


def _asks(scenario):
    steps = scenario.get("then") or []
    assert isinstance(steps, list)
    return bool(scenario.get("ask")) or any(step.get("ask") for step in steps)
