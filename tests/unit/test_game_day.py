"""The game day's judge excuses only what the manual does, and its seeds draw every kind of event."""

import itertools
import random

import pytest

from tests.real.calls import Call
from tests.real.clusters import Cluster
from tests.real.faults import Fault
from tests.real.joined.game_day.alerts import unnoticed
from tests.real.joined.game_day.day import STATUS_WITHIN
from tests.real.joined.game_day.events import KINDS, Event, draw_rounds
from tests.real.joined.game_day.judge import Excuses, documented_costs, levels_off
from tests.real.joined.game_day.prometheus import Alert
from tests.real.joined.streams import Stream

CUT = "west", "a peer's packets vanish", 100, 200
WAYPOINT = "west", "the only waypoint is killed", 100, 130


def _excused(events, *, answer="", has_hop=False, passes_waypoint=False):
    """East begins a call each second, which goes wrong a second later. Return the first and last excused."""
    excuses, kinds = Excuses("east", has_hop=has_hop), {kind.title: kind for kind in KINDS}
    for role, title, began, repaired in events:
        excuses.note(Event(kinds[title], role), Fault(began, began, repaired))
    calls = [Call(second, answer, "" if answer else "timed out", 1) for second in range(400)]
    excused = sorted(set(calls) - set(excuses.unexcused(calls, passes_waypoint=passes_waypoint)))
    return (excused[0].began, excused[-1].began) if excused else None


def test_the_manual_has_a_row_for_each_kind():
    assert documented_costs().keys() == {kind.title for kind in KINDS}
    assert documented_costs().keys() >= {title for kind in KINDS for title in kind.never_with}


def test_an_outage_lasts_longer_than_its_calls_may_fail():
    """Otherwise the repair would end the failures, and the day would pass without peerd."""
    costs = documented_costs()
    assert all(max(STATUS_WITHIN, kind.lasts) >= (costs[kind.title].direct or 0) + 10 for kind in KINDS)


@pytest.mark.parametrize(
    ("events", "options", "span"),
    [
        ([CUT], {}, (99, 110)),
        ([CUT], {"has_hop": True}, (99, 100)),
        ([CUT], {"answer": "west"}, None),
        ([("east", "peerd rolls", 100, 130)], {}, None),
        ([("east", "all replicas of peerd stop", 100, 130)], {}, None),
        ([CUT, ("east", "the API server is away", 90, 200)], {}, (99, 110)),
        ([CUT, ("east", "istiod is killed", 105, 120)], {}, (99, 145)),
        ([CUT, ("east", "istiod is killed", 115, 120)], {}, (99, 110)),
        ([CUT, ("north", "istiod is killed", 105, 120)], {}, (99, 110)),
        ([CUT, ("east", "all replicas of peerd stop", 90, 200)], {}, (99, 210)),
        ([WAYPOINT], {"passes_waypoint": True}, (99, 140)),
        ([WAYPOINT], {}, None),
        ([("west", "a peer's path loses 20 to 35 % of its packets", 100, 200)], {}, (99, 145)),
        ([("west", "a peer's firewall forgets its connections", 100, 200)], {"has_hop": True}, (99, 135)),
    ],
)
def test_which_calls_are_excused(events, options, span):
    assert _excused(events, **options) == span


def test_a_leak_does_not_level_off():
    assert levels_off([100, 140, 150, 152, 151, 155, 190, 154, 156])
    assert not levels_off(list(range(100, 200, 5)))


@pytest.mark.parametrize("seed", range(5))
def test_a_seed_draws_the_same_day_with_all_kinds_and_some_pairs(seed):
    day, again = (list(itertools.islice(draw_rounds(random.Random(seed), "east"), 20)) for _ in range(2))
    assert day == again
    assert {event.kind for starts in day for event in starts} == set(KINDS)
    assert set(map(len, day)) == {1, 2}
    assert "east: peerd rolls" not in repr(day)


@pytest.mark.parametrize(
    ("failing_for", "labels", "fired", "is_missed"),
    [
        (200, {}, 175, False),
        (200, {}, None, True),
        (200, {}, 250, True),
        (200, {"cluster": "north"}, 175, True),
        (200, {"host": "cart"}, 175, True),
        (200, {"alertname": "PeerdServiceHasNoPods"}, 175, True),
        (50, {}, None, False),
    ],
)
def test_a_long_outage_needs_its_own_alert_in_time(failing_for, labels, fired, is_missed):
    calls = [Call(at, "", "reset" if 100 <= at < 100 + failing_for else "", 0) for at in range(400)]
    alert = Alert(
        {"alertname": "PeerdServiceDown", "cluster": "east", "host": "db"} | labels, 115, 300, fired
    )
    assert bool(unnoticed(Stream(Cluster("east"), ["db"], set()), calls, [alert])) == is_missed
