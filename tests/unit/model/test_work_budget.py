"""Work that can wait is done at once if it is small, and otherwise in turns that all kinds share."""

from collections import Counter

import pytest

from peerd.limits import RENEWED_NAMES, RETURNING_NAMES, SLOW_PROBES_S, hits
from peerd.model.work_budget import WorkBudget

RETURNS, RECONNECTS = RETURNING_NAMES, RENEWED_NAMES
WEST_IS_SLOW = frozenset({"west"})


def turns(budget, wanted, start=0):
    """Ask each second until all is done. Return for each kind of work how much was granted when."""
    left, granted = Counter(wanted), {work: {} for work in wanted}
    for now in range(start, start + 400):
        for work in wanted:
            if count := len(budget.choose(work, dict.fromkeys(range(left[work]), ("west",)), now)):
                granted[work][now], left[work] = count, left[work] - count
    assert not +left
    return granted


def test_a_small_mesh_never_waits_even_while_probes_are_slow():
    assert turns(WorkBudget(lambda: WEST_IS_SLOW), {RETURNS: 100}) == {RETURNS: {0: 100}}


def test_a_large_mesh_takes_turns_at_the_pace_of_its_limit():
    assert turns(WorkBudget(), {RETURNS: 110})[RETURNS] == {5: 40, 7: 40, 9: 30}


def test_kinds_of_work_share_the_pace_and_none_starves():
    granted = turns(WorkBudget(), {RETURNS: 500, RECONNECTS: 200})
    assert max(granted[RECONNECTS]) < max(granted[RETURNS]) == pytest.approx(5 + 700 / 20, abs=2)
    assert max((Counter(granted[RETURNS]) + Counter(granted[RECONNECTS])).values()) == 40


def test_other_work_does_not_come_on_top_of_a_fail_over():
    budget = WorkBudget()
    budget.spend(RETURNS, 5000, 0)
    assert turns(budget, {RECONNECTS: 30})[RECONNECTS] == {5: 30}


def test_work_for_many_services_waits_while_probes_are_slow_but_only_for_a_minute():
    before = hits(SLOW_PROBES_S)
    assert min(turns(WorkBudget(lambda: WEST_IS_SLOW), {RETURNS: 500})[RETURNS]) == 60
    assert hits(SLOW_PROBES_S) > before
    is_slow = iter([WEST_IS_SLOW] * 10 + [frozenset()] * 100)
    assert min(turns(WorkBudget(lambda: next(is_slow)), {RETURNS: 500})[RETURNS]) == 15


def test_a_slow_gateway_holds_back_only_the_work_that_would_load_it():
    waiting = {number: ("west",) if number < 400 else ("north",) for number in range(430)}
    assert WorkBudget(lambda: WEST_IS_SLOW).choose(RETURNS, waiting, 0) == list(range(400, 430))


def test_even_the_largest_mesh_is_done_within_minutes():
    assert max(turns(WorkBudget(), {RETURNS: 20_000})[RETURNS]) < 130
