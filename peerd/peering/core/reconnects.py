"""Makes Envoys replace their connections to a service, a quarter at a time (decision D105).

An importer gives `renewed_parts` quarters of an export's endpoints another subzone, for which Envoys open new
connections. So counting from 0 to 4 replaces all, and so does counting back. The importer adds a count of its
own for dead connections (dead_connections.py).

All replicas of peerd must show the same counts, or a change of the replica would replace connections too. So
the one with the Lease stores which counts stand at 4. A count that differs from the stored one goes there
after a minute. That repeats a reconnect only if it could not be stored, or if that replica saw no cause for
it.
"""

import heapq
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from math import inf

from msgspec.structs import replace

from peerd.limits import RENEWED_NAMES
from peerd.model.federation import RECONNECT_PARTS, FederatedService
from peerd.model.work_budget import WorkBudget
from peerd.peering.core.steady import ExportChange

_STEP_SECONDS = 2.0
_TURN_SECONDS = 5.0  # at 0 or 4, so that istiod has sent the last step before it is undone
_SHORTEST_STEP, _SHORTEST_TURN = 0.1, 1.0  # seconds, before a Pod stops
_SHARE_OF_SLEEP = 0.6  # of a Pod's `preStop`. The rest is for istiod, and for the requests in flight
_NOTICE_SECONDS = (
    1.0  # by then our gateways have dropped that Pod, and have the new ones (gateway/new_pods.py)
)
_RETURN_SECONDS = 60.0
_STAGGER_SECONDS = 12  # with the steps, this fits into the time for which a gateway drains
_ASK_AGAIN_SECONDS = 0.5


@dataclass(slots=True)
class _Reconnect:
    """The count of one service. It never turns between 0 and 4, because a part would be left out."""

    parts: int = 0
    end: int = 0  # of the running or the last count
    stepped: float = -inf
    waits_since: float = -inf  # for a reason to differ from the stored count
    wanted: float | None = None  # the start of the next whole count
    is_urgent: bool = False  # that count does not wait for the budget
    is_hurried: bool = False  # a Pod stops, so a count starts as soon as it can, even before the wanted one
    step_seconds: float = _STEP_SECONDS
    turn_seconds: float = _TURN_SECONDS

    @property
    def goal(self) -> int:
        """The end of the last count that is running or wanted."""
        return self.end if self.wanted is None and not self.is_hurried else RECONNECT_PARTS - self.end

    def due(self, stored: int) -> float:
        """Return when to take the next step."""
        if self.parts != self.end:
            return self.stepped + self.step_seconds
        if self.is_hurried:
            return self.stepped + self.turn_seconds
        if self.wanted is not None:
            return max(self.wanted, self.stepped + self.turn_seconds)
        return inf if self.parts == stored else max(self.stepped, self.waits_since) + _RETURN_SECONDS

    def step(self, now: float) -> None:
        if self.parts == self.end:
            self.end, self.is_hurried = RECONNECT_PARTS - self.end, False
            if self.wanted is not None and self.wanted <= now:
                self.wanted, self.is_urgent = None, False
        self.parts += 1 if self.end else -1
        self.stepped = now
        if self.parts == self.end and not self.is_hurried:
            self.step_seconds, self.turn_seconds = _STEP_SECONDS, _TURN_SECONDS


class ReconnectCounts[Key: (str, tuple[str, str])]:
    """Times the steps of all reconnects. *links* names the peers that one loads. Times are monotonic."""

    def __init__(self, budget: WorkBudget, links: Callable[[Key], Collection[str]] = lambda _key: ()) -> None:
        self._links: Callable[[Key], Collection[str]] = links
        self._budget = budget
        self._counts: dict[Key, _Reconnect] = {}
        self._stored: frozenset[Key] = frozenset()
        self._asked_at = -inf  # when the budget last left some reconnects waiting

    def parts(self, key: Key) -> int:
        return self._counts[key].parts if key in self._counts else 0

    def to_store(self) -> list[Key]:
        """Return the keys whose counts stand at 4, or will."""
        return sorted(key for key, reconnect in self._counts.items() if reconnect.goal)

    def follow_store(self, keys: Collection[Key], now: float, *, at_once: bool) -> None:
        """Receive the stored *keys*. A replica that has served nobody yet takes them over *at_once*."""
        changed, self._stored = self._stored.symmetric_difference(keys), frozenset(keys)
        parts = RECONNECT_PARTS if at_once else 0
        self._counts |= {
            key: _Reconnect(parts, parts, waits_since=now) for key in keys if key not in self._counts
        }
        for key in changed:  # our own evidence may come in a moment, and must not undo this
            reconnect = self._counts.get(key)
            if reconnect and reconnect.parts == reconnect.goal != self._stored_parts(key):
                reconnect.waits_since = now

    def forget(self, key: Key) -> None:
        self._counts.pop(key, None)

    def begin(self, keys: Iterable[Key], start: float, *, is_urgent: bool) -> None:
        """Reconnect *keys* from the time *start* on. Urgent ones skip the budget, but still start in turn."""
        wanted = sorted(keys)
        for position, key in enumerate(wanted):
            own = start + is_urgent * min(position, position * _STAGGER_SECONDS // len(wanted))
            reconnect = self._counts.setdefault(key, _Reconnect())
            reconnect.wanted = max(own, reconnect.wanted or own)
            reconnect.is_urgent |= is_urgent

    def hurry(self, key: Key, seconds: float) -> None:
        """Reconnect *key* within *seconds*, even if a running count must end first.

        The steps get shorter before the turn does, because istiod may merge steps without harm.
        """
        reconnect = self._counts.setdefault(key, _Reconnect())
        reconnect.is_hurried = True
        steps = 2 * (RECONNECT_PARTS - 1)
        step = max(_SHORTEST_STEP, (seconds - _TURN_SECONDS) / steps)
        reconnect.step_seconds = min(reconnect.step_seconds, step)
        reconnect.turn_seconds = min(reconnect.turn_seconds, max(_SHORTEST_TURN, seconds - steps * step))

    def due(self, now: float) -> list[Key]:
        """Take the steps that are due, and return their keys."""
        stepped: list[Key] = []
        waiting: list[Key] = []
        for key, reconnect in list(self._counts.items()):
            if (due := reconnect.due(self._stored_parts(key))) <= now:
                is_free = reconnect.is_urgent or reconnect.is_hurried or reconnect.parts != reconnect.end
                (stepped if is_free else waiting).append(key)
            elif due == inf and not reconnect.parts and now >= reconnect.stepped + _TURN_SECONDS:
                del self._counts[key]
        granted = self._budget.choose(RENEWED_NAMES, {key: self._links(key) for key in waiting}, now)
        self._asked_at = now if len(granted) < len(waiting) else -inf
        stepped += granted
        for key in stepped:
            self._counts[key].step(now)
        return stepped

    def next_due(self) -> float | None:
        """Return when to call `due` next, or None if no reconnect is due."""
        times = (reconnect.due(self._stored_parts(key)) for key, reconnect in self._counts.items())
        first = min(times, default=inf)
        return None if first == inf else max(first, self._asked_at + _ASK_AGAIN_SECONDS)

    def _stored_parts(self, key: Key) -> int:
        return RECONNECT_PARTS if key in self._stored else 0


class Reconnects:
    """Puts the counts into our exports. `put` and `due` return the changes to announce now."""

    def __init__(self, counts: ReconnectCounts[str]) -> None:
        self._services: dict[str, FederatedService] = {}
        self._counts = counts
        self._stopping: list[tuple[float, str, float]] = []  # a heap of (start, service, seconds)

    def put(self, changes: Sequence[ExportChange]) -> list[ExportChange]:
        """Return *changes*, each with its service's present `renewed_parts`."""
        for name, service in changes:
            if service is None:
                self._services.pop(name, None)
                self._counts.forget(name)
            else:
                self._services[name] = service
        return [self._change(name) for name, _ in changes]

    def http_services(self) -> list[str]:
        """Return the names of the services to which Envoys may keep connections."""
        return [name for name, service in self._services.items() if service.may_serve_http]

    def begin(self, names: Iterable[str], start: float, *, is_urgent: bool) -> None:
        """Reconnect the named services from the time *start* on, except those without an endpoint."""
        in_use = (name for name in names if (service := self._services.get(name)) and service.capacity)
        self._counts.begin(in_use, start, is_urgent=is_urgent)

    def leave_stopping_pod(self, name: str, seconds: float, now: float) -> None:
        """Reconnect a service in time, before one of its Pods stops answering in *seconds*."""
        notice = min(_NOTICE_SECONDS, seconds / 5)
        heapq.heappush(self._stopping, (now + notice, name, seconds * _SHARE_OF_SLEEP - notice))

    def next_due(self) -> float | None:
        """Return when to call `due` next, or None if no reconnect is due."""
        times = self._counts.next_due(), self._stopping[0][0] if self._stopping else None
        return min((time for time in times if time is not None), default=None)

    def due(self, now: float) -> list[ExportChange]:
        while self._stopping and self._stopping[0][0] <= now:
            _, name, seconds = heapq.heappop(self._stopping)
            if (service := self._services.get(name)) and service.capacity:
                self._counts.hurry(name, seconds)
        return [self._change(name) for name in self._counts.due(now) if name in self._services]

    def _change(self, name: str) -> ExportChange:
        service, parts = self._services.get(name), self._counts.parts(name)
        if service is None or not parts:
            return name, service
        return name, replace(service, renewed_parts=parts)
