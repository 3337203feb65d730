"""Judges whether the newest state of its peers must reach a service at once (decision D118).

It compares the clusters that get a name's calls now with those that would, by `shares`. That takes a small
part of the time that deriving the name does. tests/unit/routing/test_urgency.py holds it to real routing.

For example, west and north each have two Pods of a service, and this cluster has none:

| what happens                                          | reaches the service |
| ----------------------------------------------------- | ------------------- |
| west fails                                            | at once             |
| west or its waypoint returns                          | rate-limited        |
| west returns with five Pods, or north is drained      | at once             |
| west becomes stable, and already has its calls        | rate-limited        |
| both die                                              | at once             |
| both fail because their gateways are short of CPU     | rate-limited        |
| the same, and north had already lost its calls        | after a while       |
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import NamedTuple

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.imports.waiting_imports import Futile, ImportKey, WaitingImports
from peerd.derive.incremental.tables import Context, UntrackedRead
from peerd.model.dangers import Verdict
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.routing import MOST_COMPARED_CLUSTERS, OWN_CLUSTER, Health
from peerd.model.steering import Steering
from peerd.model.work_budget import SlowGateways
from peerd.routing.backends import by_health
from peerd.routing.shares import Backend, Rank, cached_shares, is_needed
from peerd.routing.tables import RoutingTables

_NO_FAULT, _FAILING, _NO_PATH = (Rank.UNSTABLE, True), (Rank.FAILING, False), (Rank.FAILING + 1, False)


class _Peer(NamedTuple):
    """A peer that has ready Pods for a name."""

    imported: Import
    backend: Backend
    may_follow: bool

    @property
    def works(self) -> bool:
        """Whether its calls can stay: it answers well and is not drained, or may be about to answer."""
        is_good = self.backend.priority < _NO_FAULT and self.imported.health is not Health.LOSSY
        return is_good or (self.may_follow and self.backend.priority == _FAILING)

    @property
    def answers(self) -> bool:
        """Whether it answers, and is not about to fail together with another peer."""
        return self.backend.priority < _FAILING and not self.may_follow


_Peers = Mapping[str, _Peer]  # by link


class Encoding(NamedTuple):
    """What makes the changes of a name more urgent."""

    has_place_rules: bool = False
    has_entries: bool = False


class _Ours(NamedTuple):
    """What this cluster has for a name."""

    pods: int
    min_ready: int
    export: FederatedService | None
    has_place_rules: bool  # some requests may be bound to one cluster or zone


class Urgencies:
    """The judge of `WaitingImports`. *encoding* tells how a hostname reaches the proxies."""

    def __init__(
        self,
        names: GlobalServices,
        tables: RoutingTables,
        encoding: Callable[[str], Encoding],
        slow: SlowGateways,
    ) -> None:
        self._names, self._tables, self._routing = names, tables, tables.routing
        self._encoding, self._slow_gateways = encoding, slow
        self._ctx: Context = UntrackedRead(names.imports)

    def start(self, waiting: WaitingImports) -> None:
        """Judge the services of *waiting*, and again whenever anything changes that a verdict rests on."""

        def follow_import(key: ImportKey, _old: object, _new: object) -> None:
            waiting.reconsider(key[1])

        waiting.start(self._of)
        self._routing.follow_local_pods(waiting.reconsider)
        self._tables.steering.table.listen(
            lambda _k, _old, to: waiting.reconsider(to.service) if to else None
        )
        self._names.offers.listen(follow_import)
        self._routing.backends.blocked.listen(follow_import)
        self._routing.backends.dangers.listen(follow_import)

    def _of(self, key: ImportKey) -> Collection[str] | None:
        """Return the links that the change of an import's names concerns, or None if one cannot wait."""
        imported, names, links = self._names.imports.values.get(key), self._names, set[str]()
        if imported is None or imported.service.protection.routed_hosts:
            return None
        is_futile = False
        for host in names.all_keys(self._ctx, imported, names.taken_over.values.get(key)):
            if (called := self._of_name(key[1], host)) is None:
                return None
            links.update(called)
            is_futile |= isinstance(called, Futile)
        return Futile(links) if is_futile else links

    def _of_name(self, service: str, key: str) -> Collection[str] | None:
        ctx, routing, accepted = self._ctx, self._routing, self._names.accepted
        if len(ctx.find(self._names.definitions, key)) > MOST_COMPARED_CLUSTERS:
            return None
        if (plan := routing.ports.table.values.get(key)) and plan.differs:
            return None  # ranks alone do not tell who serves each port
        imports = self._names.imports_of(ctx, key)
        old, new = self._peers(imports, key), self._peers([accepted.newest(to) for to in imports], key)
        encoding = self._encoding(key)
        is_worse = (to.backend.priority > old.get(link, to).backend.priority for link, to in new.items())
        if encoding.has_entries and any(is_worse):
            return None  # the gateways of WorkloadEntries follow at once, so waiting would only cost writes
        ours = _Ours(
            routing.local_pods(ctx, service, key),
            routing.min_ready(ctx, key),
            self._tables.exports.table.values.get(service),
            encoding.has_place_rules,
        )
        slow, was_called, called = self._slow_gateways(), _called(old, ours), _called(new, ours)
        is_futile = was_called < called and _fault(old, ours) < _FAILING <= _fault(new, ours)
        for links in self._callable(service, key, {**old, **new}):
            before, after = ({link: to for link, to in each.items() if link in links} for each in (old, new))
            if _cannot_wait(before, after, ours, slow):
                return None
        # A slow peer's reason soon changes again.
        return Futile(called) if is_futile else set(new) if called == was_called else called

    def _peers(self, imports: list[Import], key: str) -> _Peers:
        """Return those of the *imports* that can get calls by the name *key*, if their health allows."""
        peers, backends = {}, self._routing.backends
        for to in imports:
            link = to.origin.peer
            pods = count_healthy(to.service.capacity) or count_healthy(to.service.sidecars)
            if pods and to.health is not Health.NO_ADDRESS and not to.refusal and not to.is_closed(key):
                backend = by_health(to, pods, is_blocked=backends.is_blocked(self._ctx, to))
                peers[link] = _Peer(to, backend, self._names.accepted.may_follow(link))
        return peers

    def _callable(self, service: str, key: str, peers: _Peers) -> Iterator[set[str]]:
        """Yield the links of all *peers*, and those that remain for callers who can use only some."""
        ctx, routing = self._ctx, self._routing
        yield set(peers)
        backends = [routing.backends.of(ctx, to.imported, key) for to in peers.values()]
        usable = {to.link for to in backends if to.pods and to.verdict is not Verdict.CLOSED}
        if len(usable) < len(peers):
            yield usable
        if doubtful := {to.link for to in backends if to.dangers}:
            yield usable - doubtful
        guarded = {link for link, to in peers.items() if to.imported.replaces_waypoint}
        if 0 < len(guarded) < len(peers) and routing.skips_waypoint(ctx, service, key):
            yield guarded


def _cannot_wait(old: _Peers, new: _Peers, ours: _Ours, slow: frozenset[str]) -> bool:
    before, after = _called(old, ours), _called(new, ours)
    was, now = _fault(old, ours), _fault(new, ours)
    if was != now and (before == after or not before or now >= _FAILING):
        # All calls fail, or work again, and statuses must say so. Work would only slow a gateway further.
        return not before or max(was, now) < _FAILING or slow.isdisjoint(after)
    left = {link for link in before - after if link not in new or not new[link].works}
    steady = {
        link for link in after if new[link].answers and new[link].imported.health is not Health.FLAPPING
    }
    if left and (ours.pods or steady):
        return True
    # Two gateways that are short of CPU time would hand the calls back and forth, each time for all Services.
    overloaded = {link for link in slow if link in new and new[link].backend.priority == _FAILING}
    if left - overloaded and any(new[link].answers for link in after):
        return True
    working = [new[link] for link in before if link in new and new[link].works]
    returning = [new[link] for link in steady - before]
    return bool(returning) and _are_needed(returning, working, ours)


def _are_needed(returning: list[_Peer], working: list[_Peer], ours: _Ours) -> bool:
    """Return whether the *working* Pods are too few, or lack a port or a subset that the *returning* have."""
    pods = ours.pods + sum(to.backend.pods for to in working)
    if ours.has_place_rules or is_needed(
        Rank.UNSTABLE, sum(to.backend.pods for to in returning), pods, ours.min_ready
    ):
        return True
    if ours.pods and ours.export is None:
        return False
    present = [to.imported.service for to in working] + ([ours.export] if ours.pods and ours.export else [])
    served = set[object]().union(*map(_parts, present))
    return any(not _parts(to.imported.service) <= served for to in returning)


def _parts(service: FederatedService) -> set[object]:
    return {*service.served_ports, *(group.labels for group in service.groups.groups)}


def _fault(peers: _Peers, ours: _Ours) -> tuple[int, bool]:
    """Return the best priority of a name if all its clusters have a fault, and otherwise _NO_FAULT."""
    best = min((to.backend.priority for to in peers.values()), default=_NO_PATH)
    return _NO_FAULT if ours.pods else max(_NO_FAULT, best)


def _called(peers: _Peers, ours: _Ours) -> set[str]:
    """Return the links of the *peers* that get calls, unless steering chooses among them."""
    backends = Backend(OWN_CLUSTER, pods=ours.pods), *(to.backend for to in peers.values())
    return cached_shares(backends, Steering(min_ready=ours.min_ready)).parts.keys() - {OWN_CLUSTER}
