"""Remembers the last changes of peers and names, in the words of the page. A restart empties the list."""

from collections import defaultdict, deque
from collections.abc import Iterator
from heapq import merge
from itertools import islice

from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.limits import CHANGE_NAMES, CHANGES, hit
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import FederatedName, PeerState, ServedName
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.routing import USUAL, CallShare, ClusterShare, Effect, Reason
from peerd.observe.page import verdicts
from peerd.observe.page.verdicts import Paths, badge
from peerd.peering.peers import PeerSnapshot
from peerd.status.probe_noise import STANDING_BY
from peerd.status.served_names import ServedNames

_LEVELS = {Effect.FAILING: Level.ERROR, Effect.MOVED: Level.WARNING, Effect.NONE: Level.INFO}
_BACK = badge(Level.OK, "back", "it gets its usual calls again")
_MENDED = badge(Level.OK, "mended", "other clusters reach its Pods again")
_SHARED = badge(Level.INFO, "shared", "it has begun to share the Service")
_WITHDRAWN = badge(Level.INFO, "withdrawn", "it has deleted the Service, or no longer shares it")
_TOGETHER_SECONDS = 10.0  # many Services arrive or go in several commits
_UNLINKED = badge(Level.INFO, "unlinked", "its Gateway is gone, or no longer usable")


class Change(Record, frozen=True):
    """A cluster has got a new state, as a whole or for `count` names."""

    time: float
    cluster: str
    link: str  # the key of its istio-remote Gateway; empty for this cluster
    verdicts: tuple[Diagnostic, ...]
    names: tuple[str, ...] = ()  # the first of them, as `<namespace>/<host>` or `<namespace>/<Service>`
    count: int = 0

    def mentions(self, text: str) -> bool:
        return text.lower() in " ".join((self.cluster, self.link, *self.names)).lower()

    def concerns(self, name: ServedName) -> bool:
        """If not all names are known, the change may concern any name of its cluster."""
        if {f"{name.namespace}/{name.host}", f"{name.namespace}/{name.name}"}.intersection(self.names):
            return True
        is_general = not self.count or self.count > len(self.names)
        return is_general and any(each.cluster == self.cluster for each in name.clusters)


class History:
    """Peers and names have a list each, so that busy Services do not push out the changes of peers."""

    def __init__(self, clock: Clock, cluster: str, names: ServedNames) -> None:
        self._clock = clock
        self._cluster = cluster
        self._names = names
        self._of_peers: deque[Change] = deque(maxlen=CHANGES.value)
        self._of_names: deque[Change] = deque(maxlen=CHANGES.value)
        # The present state of each peer and of each unusual share, with the name of the cluster.
        self._peers: dict[ObjectKey, tuple[str, list[str]]] = {}
        self._call_shares: dict[tuple[str, str], ClusterShare] = {}
        self._shared: dict[str, FederatedName] = {}

    def changes(self) -> tuple[Change, ...]:
        """Return the changes, the newest first."""
        lists = reversed(self._of_names), reversed(self._of_peers)
        return tuple(merge(*lists, key=lambda change: change.time, reverse=True))

    def peer_changed(self, key: ObjectKey, peer: PeerSnapshot | None, paths: Paths) -> None:
        before = self._peers.get(key)
        if peer is None:
            if before is not None:
                del self._peers[key]
                _add(self._of_peers, Change(self._clock.time(), before[0], str(key), (_UNLINKED,)))
            return
        cluster, state = peer.cluster or key.name, verdicts.peer(peer, paths)
        words = [verdict.state for verdict in state]
        # The steps of a new connection are no news, but the loss of the old connection is.
        is_lost = before is not None and peer.status.state is PeerState.CONNECTING
        if (state[0].severity is not Level.UNKNOWN or is_lost) and (before is None or words != before[1]):
            self._peers[key] = cluster, words
            news = tuple(each for each in state if each.severity is not Level.OK) or state
            _add(self._of_peers, Change(self._clock.time(), cluster, str(key), news))

    def committed(self, commit: Commit, *, is_starting: bool) -> None:
        """While peerd *is_starting*, it has only a part of its objects, so changes mean nothing."""
        groups: dict[tuple[str, str, Diagnostic], list[str]] = defaultdict(list)
        for (name, link), each in commit.call_shares:
            before = self._call_shares.pop((name, link), None)
            if each is not None:
                self._call_shares[name, link] = each
            known = each or (before if before and self._names.has(name, link) else None)
            old, new = before.call_share if before else USUAL, each.call_share if each else USUAL
            if known is not None and (verdict := self._of_change(name, old, new)):
                groups[known.cluster, link, verdict].append(name)
        for service, obstacles in commit.obstacles:
            if obstacles is not None:
                groups[self._cluster, "", _of_obstacles(obstacles)].append(service)
            elif self._names.is_exported(service):
                groups[self._cluster, "", _MENDED].append(service)
        sharing = list(self._of_sharing(commit))
        links = {cluster: str(key) for key, (cluster, _) in self._peers.items()} if sharing else {}
        for name, cluster, verdict in sharing:
            groups[cluster, links.get(cluster, ""), verdict].append(name)
        for (cluster, link, verdict), names in () if is_starting else groups.items():
            self._add_names(Change(self._clock.time(), cluster, link, (verdict,), tuple(names), len(names)))

    def _of_sharing(self, commit: Commit) -> Iterator[tuple[str, str, Diagnostic]]:
        """Yield each name with the clusters that have begun or ceased to share it."""
        for key, new in commit.federation:
            old = self._shared.pop(key, None)
            if new is not None:
                self._shared[key] = new
            # The names of single Pods come and go in each rollout, and a cut list does not tell who has left.
            if any(
                to and (is_per_pod_or_cluster(to.service) or to.others > len(to.clusters))
                for to in (old, new)
            ):
                continue
            before, after = (
                {*to.clusters, *[self._cluster] * to.own} if to else set[str]() for to in (old, new)
            )
            for cluster in sorted(before ^ after):
                yield key, cluster, _SHARED if cluster in after else _WITHDRAWN

    def _add_names(self, change: Change) -> None:
        for last in (
            islice(reversed(self._of_names), 4) if change.verdicts[0] in {_SHARED, _WITHDRAWN} else ()
        ):
            is_same = (last.cluster, last.verdicts) == (change.cluster, change.verdicts)
            if is_same and change.time - last.time < _TOGETHER_SECONDS:
                self._of_names.remove(last)
                change = replace(change, names=last.names + change.names, count=last.count + change.count)
                break
        if len(change.names) > CHANGE_NAMES.value:
            hit(CHANGE_NAMES)
        _add(self._of_names, replace(change, names=tuple(sorted(change.names)[: CHANGE_NAMES.value])))

    def _of_change(self, name: str, old: CallShare, new: CallShare) -> Diagnostic | None:
        """Judge the change of one cluster's share. Only a change that moves or fails calls is a warning."""
        if (old.text, old.effect, old.is_called) == (new.text, new.effect, new.is_called):
            return None
        text = f"it {new.text}" + (f"; its share was {old.percent:g} %" if old.part else "")
        if new.is_called and not old.is_called and old.reason in STANDING_BY and not new.last:
            is_failover = self._names.status(name).is_trouble
            return badge(
                Level.WARNING if is_failover else Level.INFO, "takes over", f"it stood by; now {text}"
            )
        if new == USUAL and old.reason is not Reason.SERVING:
            return _BACK
        word = new.reason.replace("-", " ")
        if new.effect is Effect.MOVED and not new.is_called:
            return badge(Level.WARNING, "dropped", text) if old.is_called else badge(Level.INFO, word, text)
        return badge(Level.ERROR if new.is_called_despite_loss else _LEVELS[new.effect], word, text)


def _add(changes: deque[Change], change: Change) -> None:
    if len(changes) == changes.maxlen:
        hit(CHANGES)
    changes.append(change)


def _of_obstacles(obstacles: tuple[Diagnostic, ...]) -> Diagnostic:
    first = obstacles[0]
    word = "no endpoints" if first.severity is Level.INFO else "not reachable"
    return badge(first.severity, word, first.message)
