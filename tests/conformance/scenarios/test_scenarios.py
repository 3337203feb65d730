"""Runs every scenario in this folder, and checks its answers and the view of each cluster.

tests/support/rigs/scenarios.py describes the language. `Cluster` checks ztunnel's rules after every change.
"""

from pathlib import Path

import pytest
import yaml

from tests.support.rigs.scenarios import Scenario

HERE = Path(__file__).parent
NAMES = sorted(path.stem for path in HERE.glob("*.yaml"))
VIEWS = HERE / "views"


@pytest.fixture(scope="session")
def refresh(request):
    return bool(request.config.getoption("--refresh-views", default=False))


@pytest.mark.parametrize("name", NAMES)
def test_scenario(name, refresh):
    scenario = Scenario(HERE / f"{name}.yaml")
    wrong = []
    views = {}
    for step, answers, changed in scenario.steps():
        wrong += [f"{step}: {answer}" for answer in answers]
        views[step] = changed
    assert wrong == []
    expected = VIEWS / f"{name}.yaml"
    if refresh:
        VIEWS.mkdir(exist_ok=True)
        text = yaml.safe_dump(views, sort_keys=False, width=110, allow_unicode=True)
        expected.write_text(text, "utf-8")
    assert views == yaml.safe_load(expected.read_text("utf-8"))
    for cluster, fresh in scenario.afresh().items():
        played = scenario.clusters[cluster]
        assert fresh.addresses == played.addresses, f"{cluster}: the result depends on the order of events"
        assert fresh.exports == played.exports
        assert fresh.diagnostics == played.diagnostics
