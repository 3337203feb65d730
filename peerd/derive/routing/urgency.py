"""Estimates whether the newest health of its peers must reach a service at once (decision D118).

It compares the clusters that get a name's calls now with those that would, by ranks of health alone. That
takes a small part of the time that deriving the name does. A mistake changes only when a change arrives.

For example, west and north each have two Pods of a service, and this cluster has none:

| what happens                                    | urgency       |
| ----------------------------------------------- | ------------- |
| west fails                                      | FAILING_CALLS |
| west returns                                    | MOVE          |
| west returns with five Pods, or north has none  | FAILING_CALLS |
| west becomes stable, and already has its calls  | NO_MOVE       |
| both fail                                       | NO_MOVE       |
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.imports.waiting_health import ImportKey, Urgency, WaitingHealth
from peerd.derive.incremental.tables import Context, Glance
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.ranks import DRAINED, FAILING, FLAPPING, LOSSY, is_needed, rank_of
from peerd.model.federation import count_healthy
from peerd.model.routing import MOST_COMPARED_CLUSTERS


class _Peer(NamedTuple):
    """One peer of a name."""

    pods: int
    before: int  # its rank in the derived import
    after: int  # and by the newest health
    may_follow: bool

    @property
    def works(self) -> bool:
        """Whether it answers well, or may be about to."""
        return self.after < LOSSY or self.after == DRAINED or (self.may_follow and self.after == FAILING)

    @property
    def is_reliable(self) -> bool:
        """Whether calls may move to it at once. They would soon leave a peer that flaps or will fail."""
        return self.after < FAILING and self.after != FLAPPING and not self.may_follow


class Urgencies:
    """*has_entries* says whether a name has WorkloadEntries. These must follow a failure at once."""

    def __init__(self, names: GlobalServices, routing: Routing, has_entries: Callable[[str], bool]) -> None:
        self._names, self._routing, self._has_entries = names, routing, has_entries
        self._ctx: Context = Glance(names.imports)

    def start(self, waiting: WaitingHealth) -> None:
        """Judge the services of *waiting*, and again whenever their Pods change in any cluster."""
        waiting.start(self._of)
        self._names.offers.listen(lambda key, _old, _new: waiting.reconsider(key[1]))
        self._routing.follow_local_pods(waiting.reconsider)

    def _of(self, key: ImportKey) -> Urgency:
        """Return the highest urgency among the names of an import."""
        imported, names = self._names.imports.values.get(key), self._names
        if imported is None or imported.service.protection.routed_hosts:
            return Urgency.FAILING_CALLS
        hosts = names.all_keys(self._ctx, imported, names.taken_over.values.get(key))
        return max((self._of_name(key[1], host) for host in hosts), default=Urgency.NO_MOVE)

    def _of_name(self, service: str, key: str) -> Urgency:
        ctx = self._ctx
        if len(ctx.find(self._names.definitions, key)) > MOST_COMPARED_CLUSTERS:
            return Urgency.FAILING_CALLS
        if (plan := self._routing.ports.table.values.get(key)) and plan.differs:
            return Urgency.FAILING_CALLS  # ranks alone do not tell who serves each port
        peers = [peer for to in self._names.imports_of(ctx, key) if (peer := self._peer(to, key))]
        if self._has_entries(key) and any(peer.after > peer.before for peer in peers):
            return Urgency.FAILING_CALLS
        local, min_ready = self._routing.local_pods(ctx, service, key), self._routing.min_ready(ctx, key)
        before = _called(peers, [peer.before for peer in peers], local, min_ready)
        after = _called(peers, [peer.after for peer in peers], local, min_ready)
        if before == after or not (local or any(peers[at].after < FAILING for at in after)):
            return Urgency.NO_MOVE
        leaves_fault = any(not peers[at].works for at in before - after)
        if leaves_fault and (local or any(peers[at].is_reliable for at in after)):
            return Urgency.FAILING_CALLS
        working = local + sum(peers[at].pods for at in before if peers[at].works)
        returning = sum(peers[at].pods for at in after - before if peers[at].is_reliable)
        return (
            Urgency.FAILING_CALLS
            if returning and is_needed(LOSSY, returning, working, min_ready)
            else Urgency.MOVE
        )

    def _peer(self, imported: Import, key: str) -> _Peer | None:
        """Return None for a peer that gets no calls by the name *key*, whatever its health is."""
        newest, may_follow = self._names.accepted.newest(imported)
        ranks = self._routing.ranks
        before, after = (rank_of(ranks.judged(self._ctx, to)) for to in (imported, newest))
        if before is None or after is None or imported.refusal or imported.is_closed(key):
            return None
        pods = count_healthy(imported.service.capacity) or count_healthy(imported.service.sidecars)
        return _Peer(pods, before, after, may_follow) if pods else None


def _called(peers: Sequence[_Peer], ranks: Sequence[int], local: int, min_ready: int) -> set[int]:
    """Return the positions of the *peers* that get calls if they have these *ranks*."""
    called, healthier = set[int](), local
    for rank in sorted(set(ranks)):
        positions = [at for at, own in enumerate(ranks) if own == rank]
        pods = sum(peers[at].pods for at in positions)
        if not rank or not healthier or is_needed(rank, pods, healthier, min_ready):
            called.update(positions)
        healthier += pods
    return called
