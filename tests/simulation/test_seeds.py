"""Tests of the tools that repeat seeds, shorten them and count their events.

`make simulation` runs the seeds themselves.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.simulation import shrink
from tests.simulation.breaking import drops_imports_with_the_stream
from tests.simulation.faults import FAULTS, USERS
from tests.simulation.history import History
from tests.simulation.seeds import Result, make_ca, plan_of, run_plan, run_standalone
from tests.simulation.simulate import Total


def test_missing_events_are_reported():
    total = Total()
    total.add(Result(plan_of(1), History(), None, 0.0))
    assert {
        "no partition",
        "never peer + live + lost",
        "no check of Isolation",
        "the median seed has 0 deliveries",
    } <= set(total.missing())


@pytest.mark.parametrize("plan", ["standalone_plan(3)", "addon_plan(4)", "rollout_plan(20)"])
def test_a_seed_gives_the_same_history_with_any_hash_seed(plan, tmp_path):
    code = (
        "from pathlib import Path; from tests.simulation.seeds import *;"
        "root = Path({!r}); result = run_plan({}, root, make_ca(root));"
        "print(result.history.digest(), result.history.deliveries, result.virtual, result.failure)"
    )
    outputs = []
    for number in ("1", "2"):
        home = tmp_path / number
        home.mkdir()
        done = subprocess.run(
            [sys.executable, "-c", code.format(str(home), plan)],
            env={**os.environ, "PYTHONHASHSEED": number},
            cwd=Path(__file__).parents[2],
            capture_output=True,
            text=True,
            check=True,
        )
        outputs.append(done.stdout.splitlines()[-1])
    assert outputs[0] == outputs[1]
    assert outputs[0].endswith("None")


def test_a_failing_seed_replays_and_becomes_shorter(tmp_path, monkeypatch):
    """The shortened seed must break the same guarantee as the full seed."""
    ca = make_ca(tmp_path)
    drops_imports_with_the_stream(monkeypatch)
    failing = (run_standalone(seed, tmp_path, ca) for seed in range(1, 20))
    first = next(result for result in failing if result.failure)
    again = run_plan(first.plan, tmp_path, ca)
    assert first.history.digest() == again.history.digest()
    kept = shrink.shorten(first.plan, tmp_path, ca, tries=20)
    assert len(kept) < len(first.plan.steps) / 2
    without = {step.number for step in first.plan.steps} - kept
    assert run_plan(first.plan, tmp_path, ca, without).failure.guarantee == first.failure.guarantee


def test_all_faults_and_user_actions_are_drawn():
    """Faults and user actions are registered when their modules are imported."""
    assert (len(FAULTS), len(USERS)) == (26, 13)
