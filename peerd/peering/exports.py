"""Keeps the resources that this cluster exports, and announces changed services once they are steady."""

import asyncio
from collections.abc import Callable, Collection, Iterable, Sequence

import msgspec

from peerd.limits import PEER_FRAME_BYTES
from peerd.model.address import Workload
from peerd.model.clock import Clock
from peerd.model.federation import FederationScope, Member, PeerInfo, Segment, SharedView
from peerd.model.resource import (
    ADDRESS,
    FEDERATED_SERVICE,
    MEMBER,
    PEER_INFO,
    SEGMENT,
    VIEW,
    Resource,
    ResourceChange,
)
from peerd.peering.core.messages import DIGEST_NAME, Sync, SyncState, encode_sync, parse_offer
from peerd.peering.core.new_offers import NewOffers
from peerd.peering.core.reconnects import ReconnectCounts, Reconnects
from peerd.peering.core.resources import (
    PEER_INFO_NAME,
    encode_federated_service,
    encode_member,
    encode_peer_info,
    encode_segment,
    encode_view,
)
from peerd.peering.core.steady import ExportChange, SteadyExports
from peerd.transport.tasks import Slice
from peerd.xds.core.address import encode_address
from peerd.xds.core.layered import LayeredStore
from peerd.xds.core.protobuf import read_map_entry
from peerd.xds.core.rules import Offer, TypeRules
from peerd.xds.core.store import ResourceStore

_TYPES = (PEER_INFO, FEDERATED_SERVICE, SEGMENT, ADDRESS, MEMBER, VIEW)


class PeerResume:
    """Lets a peer send a digest to resume its subscription. Implements `Resume` (xds/core/rules.py)."""

    def __init__(self, store: ResourceStore | LayeredStore, lineage: str) -> None:
        self._store = store
        self._lineage = lineage

    def judge(self, type_url: str, versions: Sequence[bytes]) -> Offer:
        """Compare the peer's digest with ours. The peer sends it in a map whose only key is `@digest`."""
        if len(versions) != 1:
            return Offer.NONE
        try:
            name, value = read_map_entry(versions[0])
        except ValueError:
            return Offer.NONE  # the delta server reads the entry again and reports the error
        if name != DIGEST_NAME:
            return Offer.NONE
        ours = (self._lineage, self._store.collection(type_url).digest())
        return Offer.EQUAL if parse_offer(value) == ours else Offer.WANTED

    def notice(self, type_url: str, offer: Offer) -> bytes:
        """Return `@sync` for the resources that are published now."""
        if offer is Offer.WANTED:
            return encode_sync(Sync(SyncState.VERSIONS_WANTED))
        return encode_sync(Sync(SyncState.COMPLETE, self._store.collection(type_url).digest()))


def rules_of(store: ResourceStore | LayeredStore, lineage: str) -> dict[str, TypeRules]:
    resume = PeerResume(store, lineage)
    return {type_url: TypeRules(resume=resume) for type_url in _TYPES}


class ExportView:
    """The exports that one kind of peer may see."""

    def __init__(self, epoch: str, lineage: str, *, same_segment: bool, same_network: bool) -> None:
        self.lineage = lineage
        self.same_segment = same_segment
        self.same_network = same_network
        self.store = ResourceStore(_TYPES, epoch, response_bytes=PEER_FRAME_BYTES.value)
        self.rules = rules_of(self.store, lineage)

    def commit(self, changes: Iterable[ResourceChange] = ()) -> None:
        """Publish *changes* and everything that is staged."""
        self.store.commit(changes)
        self.store.close_window()


class PeerExports:
    """Exports for four kinds of peers: in our segment or not (D25), on our network or not (D31).

    Only peers on our network see workloads. Most clusters have no such peer, so workloads are not encoded
    until such a peer connects (`encode_workloads`). Services with an audience are left to chosen.py.
    """

    def __init__(self, epoch: str, lineage: str) -> None:
        # Keys: same segment, same network.
        self._views = {
            (s, n): ExportView(epoch, lineage, same_segment=s, same_network=n)
            for s in (False, True)
            for n in (False, True)
        }
        # Keys: same segment; uid.
        self._workloads: dict[bool, dict[str, Workload]] = {False: {}, True: {}}
        self._encoding: asyncio.Task[None] | None = None

    def view(self, *, same_segment: bool, same_network: bool) -> ExportView:
        return self._views[same_segment, same_network]

    def commit(self, changes: Iterable[ExportChange]) -> None:
        """Publish services. Each change is a name and a service; None removes the service."""
        own_segment: list[ResourceChange] = []
        other_segments: list[ResourceChange] = []
        for name, service in changes:
            resource = (
                None if service is None or service.audience is not None else encode_federated_service(service)
            )
            own_segment.append(ResourceChange(FEDERATED_SERVICE, name, resource))
            visible = service is not None and service.scope is FederationScope.GLOBAL
            other_segments.append(ResourceChange(FEDERATED_SERVICE, name, resource if visible else None))
        for (same_segment, _), view in self._views.items():
            view.commit(own_segment if same_segment else other_segments)
        self._level()

    def commit_info(self, previous: PeerInfo | None, info: PeerInfo) -> None:
        segment = Segment(info.segment or "default", info.segment_domain)
        changes = [
            ResourceChange(PEER_INFO, PEER_INFO_NAME, encode_peer_info(info)),
            ResourceChange(SEGMENT, segment.name, encode_segment(segment)),
        ]
        if previous is not None and (previous.segment or "default") != segment.name:
            changes.append(ResourceChange(SEGMENT, previous.segment or "default", None))
        self._commit_to_all(changes)

    def commit_members(self, changes: Iterable[tuple[str, Member | None]]) -> None:
        """Publish the known clusters. Each change is a cluster id and a Member; None removes the cluster."""
        encoded = [
            ResourceChange(MEMBER, name, None if member is None else encode_member(member))
            for name, member in changes
        ]
        self._commit_to_all(encoded)

    def commit_view(self, shown: SharedView) -> None:
        self._commit_to_all([ResourceChange(VIEW, PEER_INFO_NAME, encode_view(shown))])

    def _commit_to_all(self, changes: Sequence[ResourceChange]) -> None:
        for view in self._views.values():
            view.commit(changes)
        self._level()

    def commit_workloads(self, changes: Iterable[tuple[str, Workload | None]], *, same_segment: bool) -> None:
        """Publish workloads to peers on our network. Each change is a uid and a workload (None: remove)."""
        workloads = self._workloads[same_segment]
        changed: list[str] = []
        for uid, workload in changes:
            if workload is None:
                workloads.pop(uid, None)
            else:
                workloads[uid] = workload
            changed.append(uid)
        if self._encoding is not None and changed:
            self._views[same_segment, True].commit(_encode(workloads, changed))
            self._level()

    async def encode_workloads(self) -> None:
        """Wait until all workloads are encoded. Call this before serving a peer on our network."""
        if self._encoding is None:
            self._encoding = asyncio.ensure_future(self._encode_all())
        await asyncio.shield(self._encoding)

    def close(self) -> None:
        if self._encoding is not None:
            self._encoding.cancel()

    async def _encode_all(self) -> None:
        for same_segment, workloads in self._workloads.items():
            view = self._views[same_segment, True]
            work = Slice()
            for uid in list(workloads):
                view.store.stage(_encode(workloads, (uid,)))
                await work.pause()
            view.commit()
            self._level()

    def _level(self) -> None:
        """Advance all views to the newest revision, so that no revision repeats if a peer changes views.

        See decision D24.
        """
        self.advance(max(view.store.head for view in self._views.values()))

    def advance(self, revision: int) -> None:
        for view in self._views.values():
            view.store.advance(revision)
            view.store.close_window()


def _encode(workloads: dict[str, Workload], uids: Iterable[str]) -> list[ResourceChange]:
    """Encode the current state of *uids*, so that a change committed meanwhile is not overwritten."""
    return [ResourceChange(ADDRESS, uid, encode_workload(workloads.get(uid))) for uid in uids]


def encode_workload(workload: Workload | None) -> Resource | None:
    """Omit aliases and groups, which peers never use."""
    if workload is None:
        return None
    return msgspec.structs.replace(encode_address(workload), aliases=(), groups=())


class ExportAnnouncer:
    """Calls *announce* with changed services: at once, or after a wait.

    They wait for our gateways (core/new_offers.py), and then until they are steady (core/steady.py).
    It also announces each step by which peers replace their connections (core/reconnects.py).
    """

    def __init__(
        self,
        announce: Callable[[Iterable[ExportChange]], None],
        clock: Clock,
        counts: ReconnectCounts[str],
        offers: NewOffers,
    ) -> None:
        self._offers = offers
        self._announce = announce
        self._clock = clock
        self._steady = SteadyExports()
        self._reconnects = Reconnects(counts)
        self._timer: asyncio.TimerHandle | None = None
        self._closed = False

    def put(
        self,
        changes: Iterable[ExportChange],
        reconnects: Iterable[str] = (),
        stopping: Iterable[tuple[str, int]] = (),
    ) -> None:
        """*reconnects* and *stopping* are those of a `Commit`. They cannot wait for the budget."""
        if not self._closed:
            now = self._clock.monotonic()
            urgent = self._reconnects.put(self._steady.put(self._offers.put(changes, now), now))
            self._reconnects.begin(reconnects, now, is_urgent=True)
            for name, seconds in stopping:
                self._reconnects.leave_stopping_pod(name, seconds, now)
            self._send(urgent)

    def reconnect(self, delay: float, *, is_urgent: bool, only: Collection[str] = ()) -> int:
        """Replace the connections to all services, or to *only* some. Return their number."""
        names = only or self._reconnects.http_services()
        self._reconnects.begin(names, self._clock.monotonic() + delay, is_urgent=is_urgent)
        self.put(())
        return len(names)

    def close(self) -> None:
        self._closed = True
        self._stop_timer()

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _send(self, changes: list[ExportChange]) -> None:
        if changes:
            self._announce(changes)
        self._stop_timer()
        timed = self._offers, self._steady, self._reconnects
        if times := [due for each in timed if (due := each.next_due()) is not None]:
            wait = max(0.0, min(times) - self._clock.monotonic())
            self._timer = asyncio.get_running_loop().call_later(wait, self._send_due)

    def _send_due(self) -> None:
        now = self._clock.monotonic()
        steady = self._steady.put(self._offers.due(now), now) + self._steady.due(now)
        latest = dict(self._reconnects.put(steady) + self._reconnects.due(now))
        self._send(list(latest.items()))
