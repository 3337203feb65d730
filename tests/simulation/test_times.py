"""The laws of time hold for two seeds, and each law notices a run that breaks it."""

from dataclasses import replace

import pytest

from tests.simulation.times import laws
from tests.simulation.times.runs import AFTER, Run
from tests.simulation.times.scenes import scene_of

SERVICES = 110  # just so many that peerd rate-limits its work
DRAIN, BOTH_DIE = 76, 37  # in mode addon; in mode standalone, with waypoints. Both have a slow bystander


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", [DRAIN, BOTH_DIE])
def test_nobody_elses_trouble_delays_a_fail_over_or_a_status(seed):
    broken, (_, many) = laws.judge(scene_of(seed), SERVICES)
    assert not broken
    assert many.left if seed == DRAIN else many.red, "the seed no longer draws that scene"


def test_each_law_notices_a_run_that_breaks_it():
    scene = scene_of(DRAIN)
    good = Run({0: 3}, {(0, "Routed"): 5}, {AFTER: {0: {"west": 2, "north": 1}}})

    def broken(**changes):
        run = replace(good, **changes)
        return [
            len(list(laws.bystander_delays_nothing(run, good))),
            len(list(laws.more_services_end_alike(run, good))),
            len(list(laws.no_fault_stays_green(scene, run, good))),
        ]

    assert broken() == [0, 0, 0]
    assert broken(left={0: 14}) == broken(left={}) == [1, 0, 0]
    assert broken(ends={AFTER: {0: {"west": 2}}}) == [0, 1, 0]
    assert broken(red={(0, "Routed"): laws.GREEN_SECONDS + 1}) == broken(red={}) == [0, 0, 1]
