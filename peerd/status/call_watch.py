"""Keeps the status record of each name, and decides whose calls have moved, and since when.

The present state cannot tell that. A Service without local Pods may have lost them, or may never have had
any. A dead peer may have had calls, or may have stood by. So each name remembers who usually gets its calls.
A new peerd takes that from the Service's status.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import datetime

import msgspec
import structlog
from msgspec.structs import replace

from peerd.derive.local.services import key_of_host
from peerd.model.call_status import WORKS, CallState, CallStatus, Loss
from peerd.model.federation import FederatedName
from peerd.model.kube.meta import ObjectKey, StatusCondition
from peerd.model.printable import some
from peerd.model.record import Record, shared
from peerd.model.routing import Affected, Effect, Reason
from peerd.model.service_details import DETAILS, ServiceDetails
from peerd.status.call_status import called_clusters, status_of
from peerd.status.service_conditions import AS_USUAL, MOVED, ROUTED

log = structlog.get_logger("peerd.calls")

SCALED_DOWN_SECONDS = 3600.0
"""A cluster that has had no Pod of a Service for so long is taken to be scaled to zero on purpose."""
REVIEW_SECONDS = 60.0
_LOSS_OF_REASON = {Reason.DRAINED: Loss.DRAIN, Reason.FEW_READY: Loss.PODS, Reason.NO_ENDPOINTS: Loss.PODS}

NameChange = tuple[str, FederatedName | None]


class _Usual(Record, frozen=True):
    """Who got the calls of a name when nothing was last wrong with them."""

    called: frozenset[str] = frozenset()  # with their whole share
    standing_by: frozenset[str] = frozenset()


class _Watched(Record, frozen=True):
    name: FederatedName
    usual: _Usual
    status: CallStatus


class CallWatch:
    """Follows all names. Times are Unix seconds.

    `statuses` has the names whose state is not `ok`, by `<namespace>/<host>`, and `troubles` those of them
    that raise an alarm. `affected` counts the latter for each link. All are empty until `start`.
    *written* returns the conditions that the Service `<namespace>/<name>` has in the API server.
    """

    def __init__(
        self, cluster: str, written: Callable[[str], Iterable[StatusCondition]] = lambda _service: ()
    ) -> None:
        self._cluster = cluster
        self._written = written
        self._names: dict[str, _Watched] = {}
        self._is_started = False
        self._reviewed_at = 0.0
        self._links: dict[str, frozenset[tuple[str, Effect]]] = {}  # that each of `troubles` counts for
        self._counts = Counter[tuple[str, Effect]]()
        self.statuses: dict[str, CallStatus] = {}
        self.troubles: dict[str, CallStatus] = {}
        self.affected: dict[ObjectKey, Affected] = {}
        self.link_changed: Callable[[ObjectKey], None] = lambda _key: None

    def start(self) -> None:
        """Until now, peerd had only a part of its objects, so changes meant nothing."""
        self._is_started = True
        self._report(self._names)

    def update(self, changes: Iterable[NameChange], now: float) -> list[NameChange]:
        """Return the changed names with their `losses`."""
        judged: list[NameChange] = []
        for key, name in changes:
            if name is None:
                self._names.pop(key, None)
                judged.append((key, None))
                continue
            watched = self._judge(name, self._names.get(key) if self._is_started else None, now)
            # A name that works has no losses, so the record of derivation serves, and saves a copy.
            self._names[key] = replace(watched, name=name) if watched.status is WORKS else watched
            judged.append((key, watched.name))
        if self._is_started:
            self._report([key for key, _ in judged])
        return judged

    def scaled_down(self, now: float) -> list[NameChange]:
        """Accept as usual that a cluster has long had no Pods. Return the names to `update` for that."""
        if abs(now - self._reviewed_at) < REVIEW_SECONDS:
            return []
        self._reviewed_at, changes = now, list[NameChange]()
        for key, trouble in self.troubles.items():
            if now - trouble.since >= SCALED_DOWN_SECONDS:
                watched = self._names[key]
                name, usual = watched.name, watched.usual
                lost = {cluster for cluster, loss in name.losses or () if loss is Loss.PODS}
                if gone := lost.difference(name.unready, trouble.called):
                    self._names[key] = replace(watched, usual=replace(usual, called=usual.called - gone))
                    changes.append((key, name))
        return changes

    def with_moves_of_backends(self, name: FederatedName) -> FederatedName:
        """Return *name* without those faults of its routes' backends that have moved no request."""
        if not any(to.faults for to in name.routes.backends):
            return name
        backends = (
            to if key_of_host(to.host) in self.troubles else replace(to, faults="")
            for to in name.routes.backends
        )
        return replace(name, routes=replace(name.routes, backends=tuple(backends)))

    def _judge(self, name: FederatedName, before: _Watched | None, now: float) -> _Watched:
        usual, since = self._recall(name, now) if before is None else (before.usual, now)
        name = replace(name, losses=tuple(sorted(self._losses(name, usual))))
        status, old = status_of(self._cluster, name), before and before.status
        if old and status.state is old.state and set(status.clusters) <= set(old.clusters):
            since = old.since
        if not name.losses and name.effect is not Effect.FAILING:
            usual = self._as_usual(name)
        return _Watched(name, usual, status if status is WORKS else replace(status, since=since))

    def _losses(self, name: FederatedName, usual: _Usual) -> Iterator[tuple[str, Loss]]:
        """Yield the clusters that have lost calls. One with a fault has, unless it is known to stand by."""
        if not name.others or not name.uses_own_endpoints:
            return
        called = called_clusters(self._cluster, name)
        for to in name.unusual:
            loss = _LOSS_OF_REASON.get(to.call_share.reason)
            keeps_calls = to.call_share.last or called == (to.cluster,)
            if to.call_share.effect is Effect.MOVED and to.cluster not in usual.standing_by:
                yield to.cluster, Loss.FAULT
            elif loss and to.cluster in usual.called and not keeps_calls:
                yield to.cluster, loss
        if self._cluster in usual.called and not name.here and all(to.peer for to in name.unusual):
            yield self._cluster, Loss.PODS

    def _as_usual(self, name: FederatedName) -> _Usual:
        called = frozenset(called_clusters(self._cluster, name))
        reduced = {to.cluster for to in name.unusual if to.call_share.reason in _LOSS_OF_REASON}
        return shared(_Usual(called - reduced, frozenset(name.clusters) - called))

    def _recall(self, name: FederatedName, now: float) -> tuple[_Usual, float]:
        """Return what the Service's status says of the usual calls, and when a trouble has begun."""
        written = {condition.type: condition for condition in self._written(name.service)}
        try:
            details, routed = (
                msgspec.json.decode(written[DETAILS].message, type=ServiceDetails),
                written[ROUTED],
            )
            changed_at = datetime.fromisoformat(routed.last_transition_time).timestamp()
        except KeyError, ValueError, msgspec.DecodeError:
            return _Usual(), now
        since = now if routed.reason == AS_USUAL else min(now, max(0, changed_at))
        is_of_older_peerd = routed.reason == MOVED and not details.moved_from
        if is_of_older_peerd or details.routed_host not in {"", name.host}:
            return _Usual(), since
        lost = frozenset(details.moved_from)
        called = lost.union(details.called, [self._cluster] if details.called_here else [])
        reduced = {
            to.cluster
            for to in name.unusual
            if to.call_share.reason in _LOSS_OF_REASON and to.call_share.is_called
        }
        return _Usual(lost | (called - reduced), frozenset(details.exporters) - called), since

    def _report(self, keys: Collection[str]) -> None:
        """Update the public tables, and log one line for all names that have the same news."""
        news: dict[tuple[CallState | None, str, tuple[str, ...]], list[str]] = defaultdict(list)
        for key in keys:
            watched, old = self._names.get(key), self.troubles.get(key)
            status = watched.status if watched else WORKS
            _keep(self.statuses, key, None if status is WORKS else status)
            _keep(self.troubles, key, status if status.is_trouble else None)
            if watched and status.is_trouble:
                if old is None or (old.state, old.called) != (status.state, status.called):
                    news[status.state, status.cause, status.called].append(watched.name.host)
            elif watched and old:
                news[None, "", called_clusters(self._cluster, watched.name)].append(watched.name.host)
        self._count_by_link(keys)
        for (state, cause, called), hosts in news.items():
            about = {"names": some(sorted(hosts), most=10), "called": ", ".join(called)}
            if state is None:
                log.info("calls_as_usual", **about)
            elif state is CallState.MOVED:
                log.warning("calls_moved", cause=cause, **about)
            else:
                log.warning("calls_fail", state=state.value, cause=cause, **about)

    def _count_by_link(self, keys: Iterable[str]) -> None:
        changed = set[str]()
        for key in keys:
            old = self._links.get(key, frozenset())
            new = _faulty_links(self._names[key].name) if key in self.troubles else frozenset()
            if old != new:
                _keep(self._links, key, shared(new) or None)
                self._counts.subtract(old)
                self._counts.update(new)
                changed.update(link for link, _ in old ^ new)
        if changed:
            self._counts = +self._counts
        for link in sorted(changed):
            counts = Affected(self._counts[link, Effect.MOVED], self._counts[link, Effect.FAILING])
            _keep(self.affected, ObjectKey.parse(link), None if counts == Affected() else counts)
            self.link_changed(ObjectKey.parse(link))


def _faulty_links(name: FederatedName) -> frozenset[tuple[str, Effect]]:
    """Return the links whose fault fails or has moved calls of *name*. A peer that stood by moves none."""
    lost = dict(name.losses or ())
    return frozenset(
        (to.peer, effect)
        for to in name.unusual
        if to.peer
        and ((effect := to.call_share.effect) is Effect.FAILING or lost.get(to.cluster) is Loss.FAULT)
    )


def _keep[Key, Value](table: dict[Key, Value], key: Key, value: Value | None) -> None:
    if value is None:
        table.pop(key, None)
    else:
        table[key] = value
