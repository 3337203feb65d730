"""The garbage collector's settings after the first sync."""

import gc
from itertools import accumulate
from operator import gt, mul

import pytest

from peerd.app.run import collect_young_objects, freeze_objects


@pytest.fixture(autouse=True)
def restored():
    before, enabled = gc.get_threshold(), gc.isenabled()
    yield
    gc.unfreeze()
    gc.set_threshold(*before)
    (gc.enable if enabled else gc.disable)()


def test_existing_objects_are_frozen_and_the_collector_runs_less_often():
    gc.disable()
    before = (700, 10, 10)  # Python's defaults
    gc.set_threshold(*before)
    freeze_objects()
    assert gc.isenabled()
    assert gc.get_freeze_count() > 1000
    # Multiplying the thresholds gives the number of new objects between two collections of a generation.
    now, then = (accumulate(thresholds, mul) for thresholds in (gc.get_threshold(), before))
    assert all(map(gt, now, then))


def test_cycles_are_still_collected():
    freeze_objects()
    gc.collect()
    cycle = []
    cycle.append(cycle)
    del cycle
    assert gc.collect() >= 1


def test_young_objects_that_replace_old_ones_are_collected():
    waiting = [[[]] for _ in range(20_000)]
    freeze_objects()
    for each in waiting:
        each[0] = []
    assert len(gc.get_objects(0)) > 10_000, "Python starts no collection by itself"
    collect_young_objects()
    assert len(gc.get_objects(0)) + len(gc.get_objects(1)) < 100
