"""Serves this cluster's exports to the control planes of other clusters (api/peering/v1/README.md)."""

import asyncio
from collections.abc import Callable, Iterable, Mapping

import msgspec
import structlog

from peerd.limits import PEER_MESSAGE_BYTES, PEER_REST_S, SMALL_REQUEST_BYTES
from peerd.model.address import Workload
from peerd.model.audience import ExportedWorkload, KnownCluster
from peerd.model.clock import Clock
from peerd.model.federation import FederatedService, Member, PeerInfo, SharedView
from peerd.model.identity import Caller, CallerKind, SpiffeId, parse_spiffe_id
from peerd.model.resource import ADDRESS, DELTA_METHOD, FEDERATED_SERVICE, SEGMENT
from peerd.model.traffic import EncodedTotals
from peerd.peering.access import PeerAuthorizer, PeerLocations
from peerd.peering.chosen import ChosenExports, ChosenView
from peerd.peering.core.heartbeat import HeartbeatRules
from peerd.peering.core.members import member_error
from peerd.peering.core.messages import (
    HEARTBEAT_METHOD,
    Hello,
    PeerProtocolError,
    decode_heartbeat,
    encode_heartbeat,
    node_of,
)
from peerd.peering.core.shared_traffic import TotalsSender
from peerd.peering.exports import ExportView, PeerExports
from peerd.peering.shares import Places
from peerd.transport.address import host_of
from peerd.transport.base import Allowance, Handler, PeerCertificate, StatusCode, Stream, StreamClosed
from peerd.transport.log_limit import LogLimit
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.messages import ProtocolError
from peerd.xds.core.names import Interest
from peerd.xds.core.replies import TypeView
from peerd.xds.core.server import DeltaServer, Outgoing
from peerd.xds.stream import DeltaStream

log = structlog.get_logger(__name__)

_CHECK_EVERY = 5.0  # seconds

# The names under which istioctl shows the resource types (decision D19). PeerInfo is not shown.
_SHOWN = {FEDERATED_SERVICE: "FSDS", SEGMENT: "SGDS", ADDRESS: ADDRESS}


class _Session(DeltaStream):
    """A data stream to one peer."""

    def __init__(
        self,
        service: PeerService,
        hello: Hello,
        certificate: PeerCertificate,
        stream: Stream,
        view: ExportView,
        *,
        own_view: ChosenView | None,
    ) -> None:
        seen = own_view or view
        server = DeltaServer(
            seen.store, seen.rules, Interest(), ack_overdue=PEER_REST_S, write_deadline=PEER_REST_S
        )
        super().__init__(stream, server, service.clock, service.large_requests)
        self._service = service
        self.hello = hello
        self.certificate = certificate
        self.view = view
        self.own_view = own_view
        self.since = service.clock.time()
        self.last_heartbeat = 0.0  # wall-clock time
        self.last_alive = service.clock.monotonic()  # time of the last heartbeat, or of the stream's start
        self.sent_bytes = 0
        self.identity = parse_spiffe_id(certificate.uris[0])
        caller = Caller(
            CallerKind.PEER,
            self.identity,
            pod_name=hello.instance,
            issuer_key_sha256=certificate.issuer_key_sha256,
        )
        self.connection = service.registry.add(
            caller, stream.remote, self.since, lambda: _type_views(server, service.clock)
        )
        self.introduction = None if hello.member is None else _proven(hello.member, hello, certificate)
        """The peer's description of itself, if it links automatically."""

    @property
    def key(self) -> tuple[str, str]:
        return self.hello.cluster, self.hello.instance

    def receive(self, message: bytes) -> None:
        super().receive(message)
        self.connection.node = node_of(self.hello, self.machine.node)

    def wake(self) -> None:
        """Send the changes later, after the requests and commits of this event loop iteration."""
        self._loop.call_soon(super().wake)

    def next_response(self) -> Outgoing | None:
        # Send nothing on a stream that is ending: the peer may have lost access to the data.
        return super().next_response() if self._service.ready and self._ending is None else None

    async def send(self, outgoing: Outgoing) -> None:
        size = len(outgoing.frame.message)
        self.sent_bytes += size
        await super().send(outgoing)
        seconds = self._clock.monotonic() - self.machine.writing_since
        self._service.registry.count_push(outgoing.type_url, size, seconds)
        await asyncio.sleep(0)  # requests that have arrived are processed before the next response is chosen

    def check(self) -> None:
        super().check()
        if self._clock.monotonic() - self.last_alive > self._service.heartbeat_rules.stale_after:
            self.end(self._service.silence())


def _type_views(server: DeltaServer, clock: Clock) -> tuple[TypeView, ...]:
    return tuple(
        msgspec.structs.replace(view, type_url=_SHOWN[view.type_url])
        for view in server.statuses(clock.time() - clock.monotonic())
        if view.type_url in _SHOWN
    )


class PeerService:
    """Handles the streams of peers.

    No exports are sent until both `commit_info` and `sources_synced` have been called.

    *epoch* identifies this run of the process (decision D24). *lineage* identifies the cluster (decision
    D18). *accepted* is called with the cluster of each peer that opens a data stream.
    """

    def __init__(
        self,
        *,
        authorizer: PeerAuthorizer,
        clock: Clock,
        epoch: str,
        lineage: str,
        registry: ConnectionRegistry | None = None,
        locations: PeerLocations | None = None,
        rules: HeartbeatRules | None = None,
        accepted: Callable[[str], None] = lambda _cluster: None,
    ) -> None:
        self._accepted = accepted
        self.heartbeat_rules = rules or HeartbeatRules()
        self._authorizer = authorizer
        self.clock = clock
        # `or` would replace an empty registry, which is falsy.
        self.registry = ConnectionRegistry() if registry is None else registry
        self.large_requests = asyncio.Lock()
        self._locations = locations or PeerLocations()
        self._locations.on_change(self._close_changed_views)
        self._exports = PeerExports(epoch, lineage)
        self._chosen = ChosenExports(self._exports)
        self._info: PeerInfo | None = None
        self._totals: EncodedTotals | None = None
        self._synced = False
        self._draining = False
        self._log_limit = LogLimit()
        self._sessions: dict[tuple[str, str], _Session] = {}
        self._data_places, self._heartbeat_places = Places(), Places()

    def handlers(self) -> Mapping[str, Handler]:
        return {DELTA_METHOD: self.data, HEARTBEAT_METHOD: self.heartbeats}

    def commit(self, exports: Iterable[tuple[str, FederatedService | None]]) -> None:
        """Publish exported services. Each change is a name and a service; None removes the service."""
        exports = tuple(exports)
        self._exports.commit(exports)
        if self._chosen.commit(exports):
            self._close_changed_views()
        self._wake()

    def commit_workloads(self, changes: Iterable[tuple[str, Workload | None]], *, same_segment: bool) -> None:
        """Publish our endpoints at once (decision D20). Each change is a uid and a workload (None: remove).

        Only peers on our network receive endpoints. Peers inside and outside our segment see separate sets of
        endpoints, and *same_segment* says which set to change.
        """
        self._exports.commit_workloads(changes, same_segment=same_segment)
        self._wake()

    def commit_chosen_workloads(self, changes: Iterable[tuple[str, ExportedWorkload | None]]) -> None:
        """Like `commit_workloads`, for the endpoints of services that only chosen clusters get."""
        self._chosen.commit_workloads(changes)
        self._wake()

    def commit_members(self, changes: Iterable[tuple[str, Member | None]]) -> None:
        """Publish the known clusters. Each change is a cluster id and a Member; None removes the cluster."""
        self._exports.commit_members(changes)
        self._wake()

    def commit_view(self, view: SharedView) -> None:
        self._exports.commit_view(view)
        self._wake()

    def commit_totals(self, totals: EncodedTotals) -> None:
        """Share our traffic totals. Each peer gets them with an answer to a heartbeat."""
        self._totals = totals

    def introduced(self) -> tuple[Member, ...]:
        """Return the connected diallers that link automatically, the earliest first.

        A dialler's address comes from its own announcement. Its identity comes from its certificate.
        """
        sessions = sorted(self._sessions.values(), key=lambda session: (session.since, session.key))
        return tuple(session.introduction for session in sessions if session.introduction is not None)

    def commit_info(self, info: PeerInfo) -> None:
        """Publish the description of this cluster.

        If our segment or trust domain has changed, all streams end, because peers may now be allowed to see
        different exports. A change of our network ends only the streams of the affected peers.
        """
        before, self._info = self._info, info
        self._exports.commit_info(before, info)
        if before is not None:
            moved = before.trust_domain != info.trust_domain
            if moved or before.segment != info.segment:
                what = "trust domain" if moved else "segment"
                for session in self._sessions.values():
                    session.end(StreamClosed(StatusCode.UNAVAILABLE, f"this cluster's {what} changed"))
        self._close_changed_views()
        self._wake()

    def sources_synced(self) -> None:
        """Start to answer peers, now that the exports are complete (decision D18)."""
        self._synced = True
        self._wake()

    def drain(self) -> None:
        """End every stream with status OK. The peers reconnect, to this replica or to another one."""
        self._draining = True
        self._exports.close()
        for session in self._sessions.values():
            session.end(StreamClosed(StatusCode.OK))

    def end_pinned_streams(self) -> None:
        """Make the peers that pin our CA connect again. A pin moves only to a CA that its link has seen."""
        for session in self._sessions.values():
            if session.hello.has_pin:
                session.end(StreamClosed(StatusCode.OK))

    def authorize_again(self, concerned: Callable[[str, SpiffeId], bool]) -> None:
        """End the streams that would be refused now. *concerned* selects peers by cluster and identity."""
        for session in self._sessions.values():
            if concerned(session.hello.cluster, session.identity):
                try:
                    self._admit(session.transport)
                except StreamClosed as refused:
                    session.end(refused.copy())

    def _admit(self, stream: Stream) -> tuple[Hello, PeerCertificate]:
        try:
            hello, certificate = self._authorizer.authorize(stream)
        except StreamClosed as refused:
            # Log the full reason; the peer gets a short one.
            reason = str(refused.__cause__ or refused.message)
            if (more := self._log_limit.allow(host_of(stream.remote))) is not None:
                log.warning("peer_refused", remote=stream.remote, reason=reason, **more)
            raise
        size = PEER_MESSAGE_BYTES if stream.method == DELTA_METHOD else SMALL_REQUEST_BYTES
        stream.admit(Allowance(f"issuer {certificate.issuer_key_sha256}", size, trusted=True, lasting=True))
        return hello, certificate

    async def data(self, stream: Stream) -> None:
        """Handle a data stream; raise StreamClosed to end it with a status."""
        hello, certificate = self._admit(stream)
        async with self._data_places.take(certificate, hello.cluster):
            await self._serve(stream, hello, certificate)

    async def _serve(self, stream: Stream, hello: Hello, certificate: PeerCertificate) -> None:
        if self._on_our_network(hello):
            await self._exports.encode_workloads()
            self._admit(stream)  # `authorize_again` has missed this stream during the wait
        session = self._open_session(hello, certificate, stream)
        log.info("peer_accepted", cluster=hello.cluster, instance=hello.instance, remote=stream.remote)
        self._accepted(hello.cluster)
        if self._draining:
            session.end(StreamClosed(StatusCode.OK))
        checking = asyncio.ensure_future(self._check_regularly(session))
        try:
            await session.run()
        except StreamClosed as closed:
            if isinstance(closed.__cause__, ProtocolError):
                log.warning(
                    "peer_stream_ended",
                    cluster=hello.cluster,
                    instance=hello.instance,
                    reason=closed.message,
                )
            raise
        finally:
            checking.cancel()
            self.registry.remove(session.connection)
            if session.own_view is not None:
                self._chosen.close(session.own_view)
            if self._sessions.get(session.key) is session:
                del self._sessions[session.key]
            log.info("peer_gone", cluster=hello.cluster, instance=hello.instance, remote=stream.remote)

    async def heartbeats(self, stream: Stream) -> None:
        """Answer heartbeats, independently of the data stream (decision D17)."""
        hello, certificate = self._admit(stream)
        async with self._heartbeat_places.take(certificate, hello.cluster):
            await self._answer(stream, hello, certificate)

    async def _answer(self, stream: Stream, hello: Hello, certificate: PeerCertificate) -> None:
        key = hello.cluster, hello.instance
        missed, sender = False, TotalsSender()
        while True:
            try:
                async with asyncio.timeout(self.heartbeat_rules.stale_after):
                    message = await stream.receive()
            except TimeoutError:
                raise self.silence() from None
            if message is None:
                return
            try:
                answer = encode_heartbeat(decode_heartbeat(message))
            except PeerProtocolError as error:
                raise StreamClosed(StatusCode.INVALID_ARGUMENT, str(error)) from None
            session = self._sessions.get(key)
            if session is not None:
                _check_issuer(session, certificate)
                session.last_heartbeat = self.clock.time()
                session.last_alive = self.clock.monotonic()
                # Only with a data stream, so that exactly the peers that get our view get our totals.
                answer += sender.addition(self._totals, self.clock.time(), len(self._sessions))
            elif missed:
                # Without a data stream, do not answer: the peer would believe that its data is current.
                raise StreamClosed(StatusCode.UNAVAILABLE, "no data stream of this instance is served")
            missed = session is None  # the first heartbeat may arrive before the data stream
            await stream.send(answer)

    @property
    def ready(self) -> bool:
        return self._synced and self._info is not None

    def silence(self) -> StreamClosed:
        return StreamClosed(
            StatusCode.UNAVAILABLE, f"no heartbeat for {self.heartbeat_rules.stale_after:g} seconds"
        )

    def _open_session(self, hello: Hello, certificate: PeerCertificate, stream: Stream) -> _Session:
        """Register a stream, and end any older stream from the same instance and issuer (D14, D16)."""
        before = self._sessions.get((hello.cluster, hello.instance))
        if before is not None:
            _check_issuer(before, certificate)
            before.end(StreamClosed(StatusCode.ABORTED, "displaced by a newer stream of this instance"))
        view, peer = self._visible(hello), _known(hello, certificate)
        own_view = self._chosen.open(peer, view) if self._chosen.names(peer) else None
        session = _Session(self, hello, certificate, stream, view, own_view=own_view)
        self._sessions[session.key] = session
        return session

    async def _check_regularly(self, session: _Session) -> None:
        while True:
            await asyncio.sleep(min(_CHECK_EVERY, self.heartbeat_rules.interval))
            session.check()

    def _visible(self, hello: Hello) -> ExportView:
        """Return the exports that a peer may see.

        The peer's Hello names its segment without proof, so `PeerLocations` must not contradict it.
        """
        segment = self._info.segment if self._info is not None else ""
        same_segment = hello.segment == segment
        if same_segment and not self._locations.in_segment(hello.cluster, segment):
            log.warning("peer_segment_contradicted", cluster=hello.cluster, instance=hello.instance)
            same_segment = False
        return self._exports.view(same_segment=same_segment, same_network=self._on_our_network(hello))

    def _on_our_network(self, hello: Hello) -> bool:
        """Never true if our network has no name (D31)."""
        network = self._info.network if self._info is not None else ""
        return (
            bool(network) and hello.network == network and self._locations.on_network(hello.cluster, network)
        )

    def _close_changed_views(self, cluster: str = "") -> None:
        """End each stream whose peer must now get a different view. An empty *cluster* means all clusters."""
        for session in self._sessions.values():
            if cluster in {"", session.hello.cluster} and not self._has_right_view(session):
                session.end(StreamClosed(StatusCode.UNAVAILABLE, "the exports for this peer have changed"))

    def _has_right_view(self, session: _Session) -> bool:
        """Return whether a stream still gets the exports that its peer may see.

        A stream keeps a view of its own even if that is empty, so a tenant cannot end streams at will.
        """
        if session.own_view is None and self._chosen.names(_known(session.hello, session.certificate)):
            return False
        return session.view is self._visible(session.hello)

    def _wake(self) -> None:
        for session in self._sessions.values():
            session.wake()


def _known(hello: Hello, certificate: PeerCertificate) -> KnownCluster:
    return KnownCluster(hello.cluster, certificate.issuer_key_sha256)


def _proven(member: Member, hello: Hello, certificate: PeerCertificate) -> Member | None:
    """Put the certificate's identity into a dialler's description. Return None if the result is invalid."""
    identity = parse_spiffe_id(certificate.uris[0])
    member = msgspec.structs.replace(
        member,
        cluster=hello.cluster,
        network=hello.network,
        trust_domain=identity.trust_domain,
        namespace=identity.namespace,
        service_account=identity.service_account,
        issuer=certificate.issuer_key_sha256,
    )
    return None if member_error(member.cluster, member) else member


def _check_issuer(session: _Session, certificate: PeerCertificate) -> None:
    """Refuse to replace a stream that another CA has opened.

    A matching cluster id and instance name prove nothing, because a peer can claim any name (D14).
    """
    if session.certificate.issuer_key_sha256 != certificate.issuer_key_sha256:
        raise StreamClosed(
            StatusCode.ALREADY_EXISTS,
            f"instance {session.hello.instance} of cluster {session.hello.cluster} is connected with a"
            " certificate of another issuer; cluster ids must be unique",
        )
