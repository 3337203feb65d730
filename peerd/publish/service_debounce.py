"""Says when the changed status of a Service or ServiceExport is due.

Each write of a Service reaches etcd, istiod, kube-proxy and DNS. So news that may not last waits:

| news                                    | is due                                                  |
| --------------------------------------- | ------------------------------------------------------- |
| the first status                        | once it, and its namespace, have stopped changing       |
| Pods are missing                        | after 10 s; two minutes if so for many in its namespace |
| the last path has timed out             | once it is known to be dead or lossy, in about 2 s      |
| a fault ends that had just come back    | after 15 s                                              |
| among many Services, a fault or its end | two minutes after its link, or else its names, changed  |

Each wait counts from its cause, and the latest time wins. So waits do not add up. While calls
fail without a break, no further change of the names prolongs the wait.
"""

from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from peerd.limits import FAULT_REWRITES, FIRST_STATUS_S, PROMPT_STATUSES, STATUS_REWRITES, hit
from peerd.model.kube.meta import ObjectKey
from peerd.publish.status_queue import Place, RateLimit
from peerd.status import service_news as news
from peerd.status.gateway_conditions import Path
from peerd.status.service_news import Faults, Names, Status

GAP_SECONDS = 10.0
LASTING_SECONDS = 120.0
_FLAPPING_SECONDS = 600.0  # a fault that keeps coming and going shows after this time
_NAMES_LAG = 180.0  # seconds by which names may follow their link, whose change then dates their news
_RELAPSE_SECONDS = 30.0  # a fault that begins so soon after the last one has come back
_AFTER_RELAPSE = 15.0  # seconds
_ASK_AGAIN = 0.5  # seconds
_SECONDS_FOR_EACH = 0.2  # each Service that is new makes the pause before a first status this much longer
_LEAST_PAUSE = 1.0
_PATIENCE = 3  # a first status that keeps changing is written after this number of pauses

USUAL_RATE_LIMIT = RateLimit(STATUS_REWRITES, within=120.0)
_FAULT_RATE_LIMIT = RateLimit(FAULT_REWRITES, within=120.0)
_RED_RATE_LIMIT = RateLimit(FAULT_REWRITES, within=25.0)


@dataclass(slots=True)
class _Past:
    """What is remembered of the names of one Service."""

    names: Names
    settled: Names  # the names before the present gap, or before the end of a relapse
    changed_at: float = -inf
    doubted_until: float = -inf  # then that gap or that end counts
    is_gap_common: bool = False  # as when a peer's waypoint has no ready Pod
    new_until: float = -inf
    debounced_since: float = inf  # since then, its status waits until a fault or its end has lasted
    red_since: float = inf  # since then, its calls fail, and its status does not say so
    fault_ended_at: float = -inf
    has_relapsed: bool = False
    shown: Faults = news.NO_FAULTS  # in its written status
    shown_links: tuple[str, ...] = ()  # that have these faults


class _First(NamedTuple):
    status: Status
    appeared: float
    changed: float


class _Link(NamedTuple):
    path: Path
    since: float  # while it fails, since it began to

    @property
    def fails(self) -> bool:
        return self.path.value[1] == "False"


class ServiceDebounce:
    """Services are named `<namespace>/<name>`. Times are monotonic."""

    def __init__(self, may_be_lossy: Callable[[ObjectKey], bool]) -> None:
        self._may_be_lossy = may_be_lossy
        self._pasts: dict[str, _Past] = {}
        self._in_doubt: Counter[str] = Counter()  # the Services of each namespace
        self._links: dict[str, _Link] = {}
        self._firsts: dict[Place, _First] = {}
        self._arrivals: deque[float] = deque(maxlen=round(FIRST_STATUS_S.value / _SECONDS_FOR_EACH))
        self._last_arrival: dict[str, float] = {}  # by namespace, the oldest first

    @property
    def firsts(self) -> int:
        """How many objects wait for their first status."""
        return len(self._firsts)

    def names(self, service: str) -> Names:
        return past.names if (past := self._pasts.get(service)) else {}

    def new_until(self, service: str) -> float:
        """Return until when the first Pods of a Service may still be starting."""
        return past.new_until if (past := self._pasts.get(service)) else -inf

    def note_names(self, service: str, names: Names, now: float | None) -> None:
        """Record all names of a Service. *now* is None while peerd starts, when changes mean nothing."""
        past = self._pasts.setdefault(service, _Past({}, {}))
        if not names:
            self._doubt(service, -inf)
            del self._pasts[service]
            return
        if now is None:
            past.names = past.settled = names
            return
        if past.doubted_until == -inf:
            past.settled = past.names
        if not news.lacks_pods(names):
            past.new_until = -inf
        elif past.new_until <= now and news.begins_without_pods(past.names, names):
            past.new_until = now + GAP_SECONDS
        past.names, past.changed_at = names, now
        self._doubt(service, _may_be_undone_until(past, now))

    def _doubt(self, service: str, until: float) -> None:
        """Begin a wait for news that may be undone, or end it with -inf. One that runs is not prolonged."""
        past, namespace = self._pasts[service], service.partition("/")[0]
        if (until > -inf) != (past.doubted_until > -inf):
            past.doubted_until, past.is_gap_common = until, False
            self._in_doubt[namespace] += 1 if until > -inf else -1
            if not self._in_doubt[namespace]:
                del self._in_doubt[namespace]

    def note_path(self, link: str, path: Path | None, now: float) -> None:
        """Record the path of a link, which is known before it reaches the names. None forgets the link."""
        old = self._links.get(link)
        if path is None:
            self._links.pop(link, None)
        elif old is None or old.path is not path:
            new = _Link(path, now)
            self._links[link] = _Link(path, old.since) if old and old.fails and new.fails else new

    def note_written(self, place: Place) -> None:
        """Record that the object has its newest status, or is gone."""
        self._firsts.pop(place, None)
        if place.kind == "Service" and (past := self._pasts.get(str(place.key))):
            self._doubt(str(place.key), -inf)
            past.debounced_since = past.red_since = inf
            past.shown = news.faults_of(past.names.values())
            past.shown_links = tuple(news.faulty_links(past.names, with_pods=True))

    def due(
        self, place: Place, old: Status, new: Status, now: float, *, is_large: bool
    ) -> tuple[float, RateLimit]:
        """Return when the status *new* may replace the written one, and under which rate limit.

        *old* is what the API server has, so a replica that starts during a fault waits too. *is_large* says
        that the Services are too many to follow each fault.
        """
        if not old:
            return self._first_due(place, new, now), USUAL_RATE_LIMIT
        past = self._pasts.get(str(place.key)) if place.kind == "Service" else None
        if past is None:
            return now, USUAL_RATE_LIMIT
        if not is_large or not news.differ_by_calls(old, new):
            links = news.faulty_links(past.names) if news.loses_last_path(old, new) else ()
            is_open = any(self._may_be_lossy(ObjectKey.parse(link)) for link in links)
            return max(past.doubted_until, now + _ASK_AGAIN if is_open else now), USUAL_RATE_LIMIT
        faults, is_red = news.faults_of(past.names.values()), news.turns_red(old, new)
        past.red_since = min(past.red_since, now) if is_red else inf
        if past.doubted_until > -inf and self._in_doubt[place.key.namespace] > PROMPT_STATUSES.value:
            past.is_gap_common = True
        if news.differ_by_fault(old, new, past.shown, faults):
            due = self._fault_due(past, faults, now)
        elif past.is_gap_common:
            due = min(past.red_since, past.doubted_until - GAP_SECONDS) + LASTING_SECONDS
        else:
            return past.doubted_until, USUAL_RATE_LIMIT
        return max(due, past.doubted_until), _RED_RATE_LIMIT if is_red else _FAULT_RATE_LIMIT

    def _fault_due(self, past: _Past, faults: Faults, now: float) -> float:
        if past.debounced_since == inf:
            past.debounced_since = now
            hit(PROMPT_STATUSES)
        began = past.red_since if past.red_since < inf else max(past.changed_at, past.debounced_since)
        if faults.is_waypoint_down == past.shown.is_waypoint_down:
            link_changed_at = self._link_changed_at(past)
            began = link_changed_at if link_changed_at > past.debounced_since - _NAMES_LAG else began
        return min(began + LASTING_SECONDS, past.debounced_since + _FLAPPING_SECONDS)

    def _link_changed_at(self, past: _Past) -> float:
        """Return when a link last changed that has, or had, a fault on the way to the Service's Pods."""
        keys = news.faulty_links(past.names, with_pods=True).union(past.shown_links)
        return max((self._links[key].since for key in keys if key in self._links), default=-inf)

    def _first_due(self, place: Place, status: Status, now: float) -> float:
        """Wait while a new Service gets its endpoints, and those of each peer. Many Services need longer."""
        first, namespace = self._firsts.get(place), place.key.namespace
        if first is None:
            self._note_arrival(namespace, now)
        if first is None or first.status != status:
            first = self._firsts[place] = _First(status, first.appeared if first else now, now)
        while self._arrivals and self._arrivals[0] < now - FIRST_STATUS_S.value:
            self._arrivals.popleft()
        seconds = max(len(self._arrivals), len(self._firsts)) * _SECONDS_FOR_EACH
        pause = min(max(_LEAST_PAUSE, seconds), FIRST_STATUS_S.value)
        changed = max(first.changed, self._last_arrival.get(namespace, -inf))
        return min(changed + pause, first.appeared + _PATIENCE * pause)

    def _note_arrival(self, namespace: str, now: float) -> None:
        if len(self._arrivals) == self._arrivals.maxlen:
            hit(FIRST_STATUS_S)
        self._arrivals.append(now)
        latest = self._last_arrival
        latest.pop(namespace, None)
        latest[namespace] = now
        while latest[oldest := next(iter(latest))] < now - FIRST_STATUS_S.value:
            del latest[oldest]


def _may_be_undone_until(past: _Past, now: float) -> float:
    """Follow the faults of a Service, and return until when the newest change of its names may be undone."""
    old, new = news.faulty_links(past.settled), news.faulty_links(past.names)
    if new - old:
        past.has_relapsed = now - past.fault_ended_at < _RELAPSE_SECONDS
    elif new < old:
        past.fault_ended_at = now
        if past.has_relapsed and news.have_same_clusters(past.settled, past.names):
            return now + _AFTER_RELAPSE
    if news.is_gap(past.settled, past.names):
        return past.new_until if past.new_until > now else now + GAP_SECONDS
    return -inf
