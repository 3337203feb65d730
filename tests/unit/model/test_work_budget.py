"""Work that can wait is done at once if it is small, and otherwise in turns that all kinds share."""

from collections import Counter

import pytest

from peerd.limits import FAULT_REWRITES, HEALTH_REASONS, RETURNING_NAMES, SLOW_PROBES_S, STATUS_REWRITES, hits
from peerd.model.work_budget import Work, WorkBudget

RETURNS, STATUSES, FAULTS = map(Work, (RETURNING_NAMES, STATUS_REWRITES, FAULT_REWRITES))
REASONS = Work(HEALTH_REASONS, may_end_by_itself=True)


def turns(budget, wanted, start=0):
    """Ask each second until all is done. Return for each kind of work how much was granted when."""
    left, granted = Counter(wanted), {work: {} for work in wanted}
    for now in range(start, start + 400):
        for work in wanted:
            if count := budget.take(work, left[work], now):
                granted[work][now], left[work] = count, left[work] - count
    assert not +left
    return granted


@pytest.mark.parametrize("work", [RETURNS, REASONS])
def test_a_small_mesh_never_waits_even_while_probes_are_slow(work):
    assert turns(WorkBudget(lambda: True), {work: 100}) == {work: {0: 100}}


def test_a_large_mesh_takes_turns_at_the_pace_of_its_limit():
    assert turns(WorkBudget(), {RETURNS: 110})[RETURNS] == {5: 40, 7: 40, 9: 30}
    assert turns(WorkBudget(), {FAULTS: 30})[FAULTS] == {5: 10, 7: 10, 9: 10}


def test_kinds_of_work_share_the_pace_and_none_starves():
    granted = turns(WorkBudget(), {RETURNS: 500, STATUSES: 200})
    assert max(granted[STATUSES]) < max(granted[RETURNS]) == pytest.approx(5 + 700 / 20, abs=2)
    assert max((Counter(granted[RETURNS]) + Counter(granted[STATUSES])).values()) == 40


def test_other_work_does_not_come_on_top_of_a_fail_over():
    budget = WorkBudget()
    budget.spend(RETURNS, 5000, 0)
    assert turns(budget, {STATUSES: 30})[STATUSES] == {5: 30}


def test_work_for_many_services_waits_while_probes_are_slow_but_only_for_a_minute():
    before = hits(SLOW_PROBES_S)
    assert min(turns(WorkBudget(lambda: True), {RETURNS: 500})[RETURNS]) == 60
    assert hits(SLOW_PROBES_S) > before
    is_slow = iter([True] * 10 + [False] * 100)
    assert min(turns(WorkBudget(lambda: next(is_slow)), {RETURNS: 500})[RETURNS]) == 15


def test_reasons_wait_for_a_minute_and_do_not_slow_other_work_meanwhile():
    granted = turns(WorkBudget(), {REASONS: 500, RETURNS: 500})
    assert (min(granted[REASONS]), max(granted[RETURNS])) == (60, pytest.approx(30, abs=2))


def test_even_the_largest_mesh_is_done_within_minutes():
    assert max(turns(WorkBudget(), {RETURNS: 200_000})[RETURNS]) < 130
