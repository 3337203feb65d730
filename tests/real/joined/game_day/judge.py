"""Judges calls by the manual's table of what each event may cost, and memory by its trend."""

import re
import statistics
from typing import NamedTuple

from tests.real.calls import Calls
from tests.support.rigs.documented import ROOT


class Cost(NamedTuple):
    """A row of the table. Times are in seconds, and None where the cell has none."""

    direct: int | None
    with_hop: int | None
    behind_waypoint: int | None
    wait: int | None


def documented_costs():
    def seconds(cell):
        return int(found[1]) if (found := re.search(r"(\d+) s\b", cell)) else None

    section = (
        (ROOT / "docs/reference/guarantees.md").read_text("utf-8").partition("## What an event costs")[2]
    )
    rows = re.findall(r"^\| (.+?) \|(.*)\|$", section.partition("|\n\n")[0] + "|", re.MULTILINE)
    return {title: Cost(*map(seconds, cells.split("|"))) for title, cells in rows[2:]}


class Excuses:
    """The times in which the calls of one cluster may fail."""

    def __init__(self, role, *, has_hop):
        self._role, self._has_hop = role, has_hop
        self._costs = documented_costs()
        self._events = []

    def note(self, event, fault):
        self._events.append((event.role == self._role, self._costs[event.kind.title], fault))

    def follows_from(self, moment):
        """Return the first time from *moment* on at which the cluster's proxies learn of changes."""
        for began, ended in sorted(self._waits()):
            if began <= moment < ended:
                moment = ended
        return moment

    def unexcused(self, calls, *, passes_waypoint):
        """Return those of some wrong *calls* that no event explains. A wrong answer is never excused."""
        spans = list(self._spans(passes_waypoint))
        return Calls(
            call
            for call in calls
            if call.answer or not any(start - call.seconds <= call.began <= end for start, end in spans)
        )

    def _waits(self):
        for is_here, cost, fault in self._events:
            if is_here and cost.wait is not None:
                yield fault.began, fault.repaired + cost.wait

    def _spans(self, passes_waypoint):
        for is_here, cost, fault in self._events:
            seconds = cost.with_hop if self._has_hop and not is_here else cost.direct
            if cost.behind_waypoint and passes_waypoint:
                yield fault.began, fault.repaired + cost.behind_waypoint
            if seconds:
                due = fault.complete + seconds
                waited = (self.follows_from(began) for began, _ in self._waits() if began < due)
                yield fault.began, min(max([fault.complete, *waited]), fault.repaired) + seconds
            elif cost.direct:  # the hop cannot save a call that is under way
                yield fault.began, fault.complete


def levels_off(sizes):
    """Return whether the last third of a day's samples stays near the peak of the third before it.

    istiod's size swings by a fifth between garbage collections, so two medians would differ by chance.
    """
    third = len(sizes) // 3
    return statistics.median(sizes[-third:]) <= 1.05 * max(sizes[-2 * third : -third])
