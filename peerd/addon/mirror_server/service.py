"""Runs the mirrors of one replica: connects the store, the API server and the `peerd-mirrors` Secret."""

import asyncio
from collections.abc import Callable, Iterator, Sequence

import msgspec
import structlog

from peerd.addon.mirror_server.api import MirrorApi
from peerd.addon.mirror_server.gathering import Gathering
from peerd.addon.mirror_server.kubeconfigs import OWN_MIRRORS, WAKE, mirror_name
from peerd.addon.mirror_server.overlap import EndpointOverlap
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.probe_notes import ExchangeNotes, ProbeNotes
from peerd.addon.mirror_server.readers import IstiodReaders
from peerd.addon.mirror_server.reconciler import SecretReconciler
from peerd.addon.mirror_server.secret import LINKS, RETRIED, TAKEN, TO_RESTART, MirrorSecret, ReplicaReport
from peerd.addon.mirror_server.store import MirrorStore
from peerd.addon.mirror_server.stored_reconnects import Reconnects, StoredReconnects
from peerd.derive.commit import Commit
from peerd.kube.lease import Permit
from peerd.kube.watched_server import WatchedServer
from peerd.limits import MIRRORS
from peerd.model.changes import Change, MirrorSyncChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import IstiodFlags, istiod_versions
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import LOCAL, WEIGHTED, Mirror
from peerd.model.mirror_secret import REPLACE_CREDENTIALS, SECOND_IDS, MirrorsView, MirrorView, mirror_secret
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.routing import ProbeNote
from peerd.transport.address import join_address, split_address

log = structlog.get_logger("peerd.mirror")

# All in seconds.
_TICK = 0.5
_AFTER_ERROR = 5.0
_RETRY = 15.0
_DISCONNECTED = 10.0  # by then, all replicas have noticed a peer that is really gone
_UNREAD = 90.0  # client-go waits up to a minute after an outage


class Mirrors:
    """Serves all mirrors to istiod, maintains their Secret, and reports which ones istiod has synced.

    *of_link* returns how current this replica's data from a link is. *permit* says whether it holds the
    Lease.
    """

    def __init__(
        self,
        config: ServeConfig,
        server: WatchedServer,
        *,
        replica: str,
        permit: Permit,
        clock: Clock,
        of_link: Callable[[ObjectKey], PeerSyncState],
        emit: Callable[[Sequence[Change]], None] = lambda _changes: None,
        exchange_probes: ExchangeNotes = lambda _notes, _now: ProbeNote(),
        reconnects: Reconnects | None = None,
    ) -> None:
        self._config = config
        self._permit = permit
        self._clock = clock
        self._of_link = of_link
        self._emit = emit
        self._emitted: dict[str, bool] | None = None
        self._store = MirrorStore()
        self._overlap = EndpointOverlap()
        self._storing = asyncio.Lock()
        self.readers = IstiodReaders(replica, config.system_namespace)
        self._gathering = Gathering(self.readers)
        self._reconciler = SecretReconciler(self.readers, clock)
        self.secret = MirrorSecret(server, mirror_secret(config.revision), self._secret_changed)
        self._probe_notes = ProbeNotes(self.secret, replica, exchange_probes)
        self._reconnects = reconnects and StoredReconnects(self.secret, reconnects)
        self._api = MirrorApi(
            config.mirror_addr or ":0", self._store, self._peer_state, self._reconciler.began
        )
        self._mirrors: dict[str, Mirror] = {}  # by link
        self._clusters: dict[str, str] = {}  # by link
        self._links: dict[str, list[str]] = {}  # by the mirror's name
        self._untaken_since: dict[str, float] = {}
        self._retried_at = self._no_istiod_at = self._refreshed_at = clock.monotonic()
        self._is_leaving = False

    def committed(self, commit: Commit) -> None:
        """Update the list of mirrors. Call `store_changes` first, so that a new mirror has its objects."""
        for link, mirror in commit.mirrors:
            if mirror is None:
                self._mirrors.pop(link, None)
            else:
                self._mirrors[link] = mirror
        if commit.mirrors:
            self._index_links()

    async def start(self) -> str:
        """Start the mirrors' API server, and return the bound address. Raises OSError.

        Call this when the first snapshot is derived.
        """
        bound = await self._api.start()
        host, port = split_address(bound)
        host = self._config.own_host if host in {"", "0.0.0.0", "::"} else host  # noqa: S104 (only compared)
        self._reconciler.url = self._config.mirror_url.rstrip("/") or f"https://{join_address(host, port)}"
        return bound

    async def run(self) -> None:
        """Count the istiods' watches, update the Secret and release delayed changes, until shutdown."""
        self._emit_taken()
        write: asyncio.Task[None] | None = None
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._end_overlaps())
            while not self._is_leaving:
                if self._config.mirror_addr and self.secret.is_listed and (write is None or write.done()):
                    write = tasks.create_task(self._reconcile_secret())  # it refreshes first, and may wait
                else:
                    self._refresh()
                await asyncio.sleep(_TICK)

    async def drain(self, seconds: float) -> None:
        """Stop updating the Secret, and keep serving for *seconds* if an istiod still watches here.

        Meanwhile, peerd's Service drops this Pod. istiod would pause after a refused connection.
        """
        self._is_leaving = True
        if self._api.readers():
            await asyncio.sleep(seconds)

    async def close(self, grace: float) -> None:
        """Stop the mirrors' API server. Open requests get *grace* seconds to finish."""
        await self._api.close(grace)

    def follow_istiods(self, flags: IstiodFlags | None) -> None:
        """Record the versions in istiod's Deployments. They count until the istiods have told their own."""
        self._reconciler.versions = istiod_versions(flags)

    def problems(self) -> Iterator[Diagnostic]:
        """Yield a problem for each istiod that needs a restart, and each link whose mirror stays unread."""
        namespace, noted = self._config.system_namespace, self.secret.metadata.annotations.get(TO_RESTART, "")
        # An older peerd has also noted istiods that lack the fault.
        for pod in sorted(
            self.readers.pods.intersection(noted.split() if self._reconciler.removal_needs_restart else ())
        ):
            yield IstiodProblem.IstiodNeedsRestart(f"Pod/{namespace}/{pod}", "metadata.name", namespace)
        for name, since in self._untaken_since.items():
            if self._refreshed_at - since > _UNREAD:
                for link in self._links.get(name, ()):
                    cluster, cause = self._clusters[link], self._why_untaken(name)
                    yield IstiodProblem.MirrorNotRead(f"Gateway/{link}", "metadata.name", cluster, cause)

    def view(self) -> MirrorsView:
        """Return the page `/debug/mirrors`: the Secret's state, and each mirror's ids and readers."""
        reconciler, annotations = self._reconciler, self.secret.metadata.annotations
        settled = reconciler.settled()
        mirrors = (
            MirrorView(
                self._clusters[links[0]],
                tuple(links),
                {
                    key: self.readers.count(entry) if entry else 0
                    for key, entry in reconciler.entries_of(name).items()
                },
                taken=reconciler.is_taken(name),
                settled=name in settled,
                objects=self._store.count(name),
            )
            for name, links in sorted(self._links.items())
        )
        return MirrorsView(
            secret=self.secret.name if self._config.mirror_addr else "",
            url=reconciler.url,
            istiods=self.readers.istiods,
            second_ids=annotations.get(SECOND_IDS, ""),
            replaced=annotations.get(REPLACE_CREDENTIALS, "") if reconciler.is_replaced() else "",
            error=self.secret.error,
            mirrors=tuple(mirrors),
        )

    async def store_changes(self, commit: Commit) -> None:
        """Write the mirrored objects of *commit* to the store, except those that an overlap delays."""
        async with self._storing:
            due = await self._overlap.due(commit.mirror_uses, commit.mirrored, self._clock.monotonic())
            await self._store.apply(due)

    async def _end_overlaps(self) -> None:
        """Store the delayed changes whose overlap has ended, twice a second until shutdown."""
        while not self._is_leaving:
            await self.store_changes(Commit(revision=0))
            await asyncio.sleep(_TICK)

    def _why_untaken(self, name: str) -> str:
        """Return the likely reason why istiod has not synced the mirror *name*, as text for a problem."""
        if not self._config.mirror_addr:
            return "peerd runs without --mirror-addr"
        if self.secret.error:
            return f"peerd cannot keep Secret {self.secret.name}: {self.secret.error}"
        if not self._reconciler.entries_of(name) and len(self._links) > MIRRORS.value:
            return f"there are more than {MIRRORS.value} peers (limit {MIRRORS.name})"
        if not self._peer_state(name).is_synced:
            return "the peer has not answered since peerd started, so istiod may keep what it had before"
        return f"no istiod runs, or one does not reach {self._reconciler.url}"

    def _taken_by_cluster(self) -> dict[str, bool]:
        """Return, for each cluster whose mirror an istiod has read, whether all istiods have synced it.

        The Secret records this for all replicas. Only a gap that lasts changes an earlier verdict.
        """
        taken, now = {}, self._clock.monotonic()
        clusters = {name: self._clusters[links[0]] for name, links in self._links.items()}
        clusters |= {
            mirror_name(to): to for to in (LOCAL, WEIGHTED) if self._reconciler.entries_of(mirror_name(to))
        }
        for name, cluster in clusters.items():
            is_read = any(map(self.readers.count, filter(None, self._reconciler.entries_of(name).values())))
            if now - max(self._untaken_since.get(name, now), self._no_istiod_at) > _UNREAD:
                if is_read:
                    taken[cluster] = False
            elif is_read or cluster in self.secret.taken:
                taken[cluster] = self._reconciler.is_taken(name) or self.secret.taken.get(cluster, True)
        return taken

    def _emit_taken(self) -> None:
        """Tell derivation which mirrors the Secret records as synced by istiod, if that has changed."""
        if self._emitted != self.secret.taken:
            self._emitted = self.secret.taken
            self._emit([MirrorSyncChange(self._emitted)])

    def _secret_changed(self) -> None:
        """Pass a new version of the Secret to derivation, the reconciler, the readers and the API server."""
        self._emit_taken()
        if self._reconnects:
            self._reconnects.read()
        self._reconciler.update(self.secret.entries, self.secret.metadata.annotations)
        self.readers.stored(self.secret.reports)
        self._api.accept(entry.credentials for entry in self.secret.entries.values() if entry)
        self._index_links()

    def _index_links(self) -> None:
        """Rebuild the maps from each link to its cluster, and from each mirror's name to its links."""
        self._clusters, self._links = {}, {}
        for link, mirror in sorted(self._mirrors.items()):
            if cluster := mirror.cluster or self.secret.links.get(link):
                self._clusters[link] = cluster
                self._links.setdefault(mirror_name(cluster), []).append(link)

    def _peer_state(self, name: str) -> PeerSyncState:
        """Return how current our data for the mirror *name* is, by the best of its links."""
        now, links = self._clock.time(), self._links.get(name)
        if not links:  # no call depends on it, so any replica may serve what it has
            # If istiod never finishes reading the empty cluster, removing that cluster does no harm.
            return PeerSyncState(now, is_withheld=name == WAKE and self._reconciler.removal_needs_restart)
        through = (self._of_link(ObjectKey.parse(link)) for link in links)
        best = max(through, key=lambda found: (found.is_connected, found.has_imports, found.known_at))
        return msgspec.structs.replace(
            best,
            is_avoided=all(self._mirrors[link].is_avoided for link in links),
            is_connected_elsewhere=now - best.known_at > _DISCONNECTED
            and self.readers.is_connected_elsewhere(name),
        )

    def _peers(self) -> dict[str, PeerSyncState]:
        """Return the sync state of each mirror that the Secret should list, by name.

        Once one of our own mirrors has had a Service, it stays until the last link goes.
        """
        own = (
            to for to in OWN_MIRRORS if self._reconciler.entries_of(to) or self._store.count(to, ["services"])
        )
        names = [*self._links, *sorted(own)] if self._links else []
        return {name: self._peer_state(name) for name in names}

    def _skip_pause(self, now: float) -> None:
        """Detect that this process was paused, and extend all deadlines for istiod by that time."""
        paused, self._refreshed_at = now - self._refreshed_at - 2 * _TICK, now
        if paused > 0:
            self.readers.skip(paused)
            self._reconciler.skip(paused)
            self._untaken_since = {name: since + paused for name, since in self._untaken_since.items()}

    def _refresh(self) -> None:
        """Count the istiods' watches again, exchange probe results, and note which mirrors are not synced.

        Clients are made to reconnect if only another replica is connected to their peer, or if it has more
        readers.
        """
        now, peers = self._clock.monotonic(), self._peers()
        self._skip_pause(now)
        self._probe_notes.update(now)
        readers = {
            entry: counts
            for entry, counts in self._api.readers().items()
            if entry.name in peers
            and peers[entry.name].is_servable
            and self.secret.entries.get(entry.id) == entry
        }
        by_key = {entry.reader_key: counts for entry, counts in readers.items()}
        unheard = tuple(name for name, peer in peers.items() if not peer.is_connected)
        self.readers.update(ReplicaReport(by_key, unheard, self._api.istiod_versions()), now)
        if not self.readers.istiods:
            self._no_istiod_at = now
        self._reconciler.follow_readers(peers)
        self._api.reconnect({name for name, peer in peers.items() if peer.is_connected_elsewhere})
        taken = (entry.name for entry in readers if self.readers.is_taken(entry))
        self._api.reconnect(self._gathering.to_reconnect(taken, now))
        self._untaken_since = {
            name: self._untaken_since.get(name, now)
            for name, peer in peers.items()
            if peer.is_servable and not self._reconciler.is_taken(name)
        }

    async def _reconcile_secret(self) -> None:
        """Write the Secret once, and pause after an error."""
        if not await self._write():
            await asyncio.sleep(_AFTER_ERROR)

    async def _write(self) -> bool:
        """Write this replica's annotations to the Secret. Return False after an error.

        The replica that holds the Lease also writes the kubeconfigs, and which mirrors istiod has synced.
        """
        self._refresh()
        annotations, data = self.readers.annotations(), self._reconciler.wake()
        annotations |= self._probe_notes.annotations(self._clock.monotonic())
        if self._permit.remaining() > 0:
            data = self._reconciler.changes(self._peers()) | data
            if self._reconciler.needs_restart_after(data):
                annotations[TO_RESTART] = " ".join(sorted(self.readers.pods))
            if (taken := self._taken_by_cluster()) != self.secret.taken:
                annotations[TAKEN] = msgspec.json.encode(taken).decode()
            if self._clusters != self.secret.links:
                annotations[LINKS] = msgspec.json.encode(self._clusters).decode()
            now = self._clock.monotonic()
            annotations |= self._reconnects.annotations(now) if self._reconnects else {}
            if self._reconciler.is_any_ignored() and now - self._retried_at > _RETRY:
                # When a real remote secret goes, istiod takes its id from ours only after ours has changed.
                annotations[RETRIED], self._retried_at = str(int(self._clock.time())), now
        elif not self.secret.exists:
            return True
        if data and self.secret.exists and not self.secret.error:
            added = sorted(key for key, text in data.items() if text)
            log.info("mirror_ids_changing", added=added, removed=sorted(data.keys() - set(added)))
        return await self.secret.write(annotations, data)
