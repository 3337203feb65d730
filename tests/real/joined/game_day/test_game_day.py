"""`make game-day`: random faults and chores under steady calls. ../../README.md says when it fails."""

import os
import random
import time
from contextlib import ExitStack

import pytest

from tests.real.hop import hop_in_use
from tests.real.joined.game_day.day import Day
from tests.real.joined.game_day.events import draw_rounds
from tests.real.joined.game_day.prometheus import watching
from tests.real.joined.game_day.stage import staged, steady_calls, steady_load
from tests.real.joined.streams import streaming
from tests.real.operators import ROLES

SECONDS = 60 * int(os.environ.get("PEERD_TEST_MINUTES") or 0)
HAS_HOP = os.environ.get("PEERD_TEST_HOP") == "on"


@pytest.mark.skipif(not SECONDS, reason="make game-day")
@pytest.mark.timeout(SECONDS + 1800)
def test_a_game_day(team, tmp_path):
    seed = int(os.environ.get("PEERD_TEST_SEED") or random.randrange(10**6))
    print(f"\nSEED={seed}")
    chance = random.Random(seed)
    spared = chance.choice(ROLES)
    rounds = draw_rounds(chance, spared)
    with ExitStack() as stack:
        if os.environ.get("PEERD_TEST_PROBES") == "off":
            stack.callback(team.configure)
            team.configure(probes="off")
        if HAS_HOP:
            stack.enter_context(hop_in_use(team.east))
        stack.enter_context(staged(team))
        prometheus = stack.enter_context(watching(team.clusters, tmp_path))
        streams = stack.enter_context(streaming(steady_calls(team), SECONDS + 900))
        load = stack.enter_context(steady_load(team, SECONDS + 900))
        day, end = Day(team, streams, load, spared, has_hop=HAS_HOP), time.monotonic() + SECONDS
        while time.monotonic() < end:
            day.play(next(rounds))
        day.end()
        assert len(prometheus.clusters()) == len(team.clusters), "Prometheus still reads all clusters"
        day.judge_alerts(prometheus.alerts())
    assert not day.findings, "\n".join([f"SEED={seed}", *day.findings])
