"""A caller in the mesh, and what became of its calls. All times are on the test's clock."""

import math
import time
from bisect import bisect_left
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from tests.real import sample
from tests.real.clusters import Cluster, until
from tests.real.pods import pod_spec, running
from tests.real.races import Races

_DEADLINE = 1800


class Call(NamedTuple):
    began: float
    answer: str
    """The context of the cluster that answered, or "" if the call failed."""
    error: str
    seconds: float
    source: str = ""
    """The address and port of a new connection, as ztunnel logs them."""


class Calls(list[Call]):
    """Calls in the order in which they began."""

    def between(self, start, end=math.inf):
        return Calls(call for call in self if start <= call.began < end)

    def failed(self):
        return Calls(call for call in self if call.error)

    def answered_by(self, cluster):
        return Calls(call for call in self if call.answer.partition(" ")[0] == cluster.context)

    def answering(self):
        """Return the contexts of the clusters that answered."""
        return {call.answer.split()[0] for call in self if call.answer}

    def share(self, cluster):
        return len(self.answered_by(cluster)) / len(self)

    def __repr__(self):
        counts = Counter(call.error or call.answer for call in self)
        span = f" from {_time_of_day(self[0].began)} to {_time_of_day(self[-1].began)}" if self else ""
        return f"{len(self)} calls{span}: {dict(sorted(counts.items()))}"


def _time_of_day(moment):
    """In UTC, like the clusters' logs and Events."""
    return f"{datetime.now(UTC) - timedelta(seconds=time.monotonic() - moment):%H:%M:%S.%f}"[:-5]


class Caller:
    def __init__(self, program, races, stream=None):
        self._program = program
        self._races = races
        self._stream = stream
        self._since = -math.inf

    def calls(self, start=-math.inf):
        """Return the calls that have ended. Once the caller has stopped, these are all calls."""
        first = bisect_left(self._program.lines, start, key=lambda line: self._program.our_time(line["now"]))
        ours = (
            line
            for line in self._program.lines[first:]
            if self._stream is None or line.get("stream") == self._stream
        )
        lines = sorted(ours, key=lambda line: line["began"])
        calls = (
            Call(
                self._program.our_time(each["began"]),
                each["answer"],
                each["error"],
                each["now"] - each["began"],
                each.get("source", ""),
            )
            for each in lines
        )
        return Calls(calls).between(max(start, self._since))

    def unexplained(self, wrong):
        """Return those of some *wrong* calls that no race of ztunnel explains."""
        return Calls(self._races.unexplained(wrong))

    def lost(self):
        return self.unexplained(self.calls().failed())

    def warm_up(self, clusters):
        """Wait until all *clusters* answer and no call fails. Earlier calls do not count."""

        def is_steady():
            latest = Calls(self.calls()[-30:])
            return len(latest) == 30 and not latest.failed() and all(map(latest.answered_by, clusters))

        try:
            until(is_steady, f"calls reach {clusters}", pause=0.2)
        except AssertionError as error:
            error.add_note(repr(self.calls()))
            raise
        self._since = time.monotonic()


@contextmanager
def calling(cluster, service, answered_by, program="caller", **spec):
    """Call a service or a host from a new Pod in *cluster*, by default with ten new connections a second."""
    with running(cluster, pod_spec(program) | spec) as started:
        started.order(_DEADLINE, host=service if "." in service else sample.host(service))
        started.first_line()
        called = [each for each in answered_by if isinstance(each, Cluster)]
        caller = Caller(started, Races(cluster, called))
        caller.warm_up(answered_by)
        yield caller
