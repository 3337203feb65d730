"""Runs all scenarios: bugs of other projects, past bugs of peerd, rare cases, limits, and lying peers."""

import pytest

from tests.simulation.scenarios import play
from tests.simulation.scenes import SCENARIOS
from tests.simulation.seeds import make_ca


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return make_ca(tmp_path_factory.mktemp("ca"))


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name)
def test_all_guarantees_hold_in_each_scenario(scenario, tmp_path, ca):
    history = play(scenario, tmp_path, ca)
    assert history.checks, "no guarantee was checked"


def test_every_scenario_has_a_name_of_its_own():
    assert len({each.name for each in SCENARIOS}) == len(SCENARIOS) >= 75
