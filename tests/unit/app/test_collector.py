"""The garbage collector's settings after the first sync."""

import asyncio
import gc
import sys
from itertools import accumulate
from operator import gt, mul

import pytest

from peerd.app import collector
from peerd.app.collector import freeze_objects
from tests.support.waiting import until


@pytest.fixture(autouse=True)
def restored():
    """Start with no frozen objects. Afterwards, set the collector up again as tests/conftest.py does."""
    gc.unfreeze()
    yield
    freeze_objects()


def test_existing_objects_are_frozen_and_the_collector_runs_less_often():
    gc.disable()
    before = (700, 10, 10)  # Python's defaults
    gc.set_threshold(*before)
    freeze_objects()
    assert gc.isenabled()
    assert gc.get_freeze_count() > 1000
    # Multiplying the thresholds gives the number of new objects between two collections of a generation.
    now, then = (accumulate(thresholds, mul) for thresholds in (gc.get_threshold(), before))
    assert all(map(gt, now, then, strict=True))


async def test_young_objects_that_replace_old_ones_are_collected_once_peerd_is_ready(monkeypatch):
    monkeypatch.setattr(collector, "_FIRST_AFTER_SECONDS", 0)
    monkeypatch.setattr(collector, "_YOUNG_CHECK_SECONDS", 0.01)
    waiting = [[[]] for _ in range(20_000)]
    tuning = asyncio.ensure_future(collector.manage(lambda: asyncio.sleep(0)))
    await until(gc.get_freeze_count, pause=0)
    for each in waiting:
        each[0] = []
    assert len(gc.get_objects(0)) > 10_000, "Python starts no collection by itself"
    await asyncio.sleep(0.05)
    tuning.cancel()
    assert len(gc.get_objects(0)) + len(gc.get_objects(1)) < 1000


async def test_no_other_thread_can_run_while_young_objects_are_counted(monkeypatch):
    """Threads switch where a call returns. A further reference would then break `tuple(generator)` there."""
    monkeypatch.setattr(collector, "_YOUNG_CHECK_SECONDS", 0)
    freeze_objects()
    young: list[object] = []
    references, former = set(), sys.getprofile()
    counting = asyncio.ensure_future(collector.collect_young_objects())
    sys.setprofile(lambda *_: references.add(sys.getrefcount(young)))
    try:
        for _ in range(3):
            await asyncio.sleep(0)
    finally:
        sys.setprofile(former)
        counting.cancel()
    assert len(references) == 1
