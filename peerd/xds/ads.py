"""The aggregated discovery service: delta xDS for ztunnels, state-of-the-world debug types for istioctl."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from functools import partial

import structlog

from peerd.identity.authentication import allowance_of
from peerd.identity.authorisation import GOVERNED
from peerd.limits import ACK_OVERDUE_S, REQUEST_BYTES, UNENTITLED_STREAMS, WRITE_DEADLINE_S
from peerd.model.clock import Clock
from peerd.model.identity import Caller
from peerd.model.resource import ADDRESS, AUTHORIZATION, DEBUG_SYNCZ, DELTA_METHOD, STATE_OF_THE_WORLD_METHOD
from peerd.transport.address import host_of
from peerd.transport.base import Handler, StatusCode, Stream, StreamClosed
from peerd.transport.log_limit import LogLimit
from peerd.transport.tasks import Slice, cancel_all
from peerd.xds.admission import Admission, AdmissionLimits, FirstAnswers, memory_bound, resident_bytes
from peerd.xds.connections import ConnectionRegistry, check_node
from peerd.xds.core.messages import DeltaRequest, Node
from peerd.xds.core.names import Interest
from peerd.xds.core.rules import NOTHING_WITHHELD, TypeRules, Withheld
from peerd.xds.core.server import DeltaServer, Outgoing
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes
from peerd.xds.older_ztunnels import Lacks, OlderZtunnels
from peerd.xds.stream import DeltaStream
from peerd.xds.window import MergeWindow

log = structlog.get_logger("peerd.ads")

Authenticate = Callable[[Stream], Awaitable[Caller]]
Allowed = Callable[[Caller, str], bool]

# How often to check for slow clients. This is often enough, because an ACK is overdue only after 30 s. More
# frequent checks would cost as much as a push.
_SWEEP_SECONDS = 5.0
_LARGE_ANSWER = 64 * 1024  # first answers below this many bytes do not count against `FirstAnswers`


def _own_pods(node: Node) -> tuple[str, ...]:
    name = node.text("NODE_NAME")
    return (f"node/{name}",) if name else ()


def ztunnel_rules(withheld: Withheld = NOTHING_WITHHELD) -> dict[str, TypeRules]:
    """Return the rules for serving ztunnel's two resource types (decisions D8, D10, D12).

    *withheld* selects addresses that ztunnels do not receive for now (decision D13). Policies are never
    withheld, because they all come from this cluster.
    """
    return {
        # Policies are sent before addresses. If a workload names a policy that ztunnel does not have yet,
        # ztunnel ignores that policy and lets every caller in.
        AUTHORIZATION: TypeRules(waits_for_ack=False, removals_after=ADDRESS),
        ADDRESS: TypeRules(
            puts_after=AUTHORIZATION,
            own_groups=_own_pods,
            member_groups=lambda name: (f"service/{name}",),
            withheld=withheld,
        ),
    }


def _refusal(caller: Caller, type_url: str) -> str:
    return f"{caller.identity or caller.kind} is not allowed to receive {type_url}"


class AdsService:
    """Serves the resources of a store on any transport, and closes the store's merge windows.

    Args:
        authenticate: returns the caller of a stream, or raises StreamClosed.
        allowed: returns whether a caller may receive a resource type.
        limits: the limits for new streams. By default, the memory limit follows the container's limit.
        refusal: returns the error message for a caller that is not allowed to receive a resource type.
        check: raises StreamClosed if the xDS node in a request does not match the caller's identity.
        ready: returns the reason why streams are not served yet, or the empty string once they are.
        assumed: the names of features that every ztunnel counts as having.
        resident: returns the memory in use, in bytes.
        sweep_seconds: the time between two checks for slow clients.
    """

    def __init__(
        self,
        store: ResourceStore,
        rules: Mapping[str, TypeRules],
        *,
        authenticate: Authenticate,
        allowed: Allowed,
        registry: ConnectionRegistry,
        debug: DebugTypes,
        clock: Clock,
        limits: AdmissionLimits | None = None,
        refusal: Callable[[Caller, str], str] = _refusal,
        check: Callable[[Node | None, Caller], None] = check_node,
        ready: Callable[[], str] = lambda: "",
        assumed: Collection[str] = (),
        resident: Callable[[], int] = resident_bytes,
        sweep_seconds: float = _SWEEP_SECONDS,
    ) -> None:
        limits = limits or AdmissionLimits(memory=memory_bound())
        self.store = store
        self.rules = dict(rules)
        self.registry = registry
        self.clock = clock
        self.check_node = check
        self.interest = Interest()
        self.older = OlderZtunnels(store, assumed)
        self.first_answers = FirstAnswers(limits)
        self.large_requests = asyncio.Lock()
        self._authenticate = authenticate
        self._allowed = allowed
        self._refusal = refusal
        self._debug = debug
        self._admission = Admission(limits, clock, ready=ready, resident=resident)
        # If a caller has no permission for any type, its stream gets an error. Such streams have a separate
        # limit.
        few = replace(limits, streams=min(limits.streams, UNENTITLED_STREAMS.value))
        self._unentitled = Admission(few, clock, ready=ready, resident=resident, counts_as=UNENTITLED_STREAMS)
        self._log_limit = LogLimit()
        self._streams: dict[AdsStream, None] = {}
        self.window = MergeWindow(store, self.interest, lambda: self._streams)
        self._sweep_seconds = sweep_seconds
        self._sweeper: asyncio.Task[None] | None = None

    @property
    def handlers(self) -> Mapping[str, Handler]:
        return self.handlers_for(self._authenticate)

    def handlers_for(self, authenticate: Authenticate) -> Mapping[str, Handler]:
        """Return the gRPC methods for a second listener that authenticates callers in another way."""
        methods = {DELTA_METHOD: self.delta, STATE_OF_THE_WORLD_METHOD: self.state_of_the_world}
        return {name: partial(each, authenticate=authenticate) for name, each in methods.items()}

    async def start(self) -> None:
        """Start the periodic check for slow clients. Call this on the event loop that serves the streams."""
        self._sweeper = asyncio.get_running_loop().create_task(self._sweep())

    async def drain(self, seconds: float) -> None:
        """Refuse new streams. End open streams one at a time within *seconds*, to spread the reconnects.

        The streams end with UNAVAILABLE, because ztunnel backs off after that status but not after a clean
        end (wire-contract §1.4).
        """
        self._admission.drain()
        self._unentitled.drain()
        streams = list(self._streams)
        for stream in streams:
            stream.end(StreamClosed(StatusCode.UNAVAILABLE, "draining: this replica is stopping"))
            await asyncio.sleep(seconds / len(streams))

    async def close(self) -> None:
        """Stop all timers; the transport ends the streams."""
        self.window.close()
        await cancel_all(self._sweeper)

    async def delta(self, stream: Stream, authenticate: Authenticate) -> None:
        try:
            self._admission.check()
            caller = await authenticate(stream)  # do this first, or unknown callers would use up the limits
            entitled = any(self._allowed(caller, type_url) for type_url in self.rules)
            self._admit(stream, caller, entitled=entitled)
            admission = self._admission if entitled else self._unentitled
            await admission.enter()
        except StreamClosed as closed:
            self.registry.refused[closed.code.name] += 1
            raise
        try:
            await self._serve(stream, caller)
        except StreamClosed as closed:
            self.registry.ended[closed.code.name] += 1
            more = {} if entitled else self._log_limit.allow(host_of(stream.remote))
            if closed.code is not StatusCode.CANCELLED and more is not None:
                log.info(
                    "stream_ended", remote=stream.remote, status=closed.code.name, why=closed.message, **more
                )
            raise
        except Exception:
            self.registry.ended[StatusCode.INTERNAL.name] += 1  # the transport answers with this status
            raise
        finally:
            admission.leave()

    async def state_of_the_world(self, stream: Stream, authenticate: Authenticate) -> None:
        """Handle istioctl's debug requests."""
        caller = await authenticate(stream)
        # All debug types need the same permission, so check it before the first request.
        self.check_type(caller, DEBUG_SYNCZ)
        stream.admit(allowance_of(caller, trusted=True))
        await self._debug.serve(stream, lambda type_url: self.check_type(caller, type_url))

    def check_type(self, caller: Caller, type_url: str) -> None:
        """Raise StreamClosed if *caller* is not allowed to receive resources of *type_url*."""
        if self._allowed(caller, type_url):
            return
        if type_url not in GOVERNED and any(self._allowed(caller, served) for served in self.rules):
            return  # a newer client asks for a type that we do not know: it gets an empty response
        self.registry.refused[StatusCode.PERMISSION_DENIED.name] += 1
        raise StreamClosed(StatusCode.PERMISSION_DENIED, self._refusal(caller, type_url))

    def withheld(self) -> int:
        """Return how many names are withheld now, summed over all clients (decision D13)."""
        return sum(stream.machine.withholding for stream in self._streams)

    def _admit(self, stream: Stream, caller: Caller, *, entitled: bool) -> None:
        allowance = allowance_of(caller, trusted=entitled)
        if entitled:
            stream.admit(replace(allowance, message=REQUEST_BYTES, lasting=True))
        else:
            # A ztunnel that has lost its permissions sends a large request, and must learn the real reason.
            denied = StreamClosed(StatusCode.PERMISSION_DENIED, self._refusal(caller, ADDRESS))
            stream.admit(replace(allowance, too_large=denied))

    async def _serve(self, stream: Stream, caller: Caller) -> None:
        serving = AdsStream(self, stream, caller)
        self._streams[serving] = None
        try:
            await serving.run()
        finally:
            del self._streams[serving]
            self.registry.remove(serving.connection)
            self.older.leave(serving.connection.id)

    async def _sweep(self) -> None:
        for turn in itertools.count():
            await asyncio.sleep(self._sweep_seconds)
            work = Slice()
            for stream in list(self._streams):
                await work.pause()
                if stream in self._streams:
                    stream.check()
            if turn % 2 and not self.first_answers.used:
                self.store.forget_frames()
                self.older.forget_frames()


class AdsStream(DeltaStream):
    """The stream of a ztunnel or of a gateway."""

    __slots__ = ("_caller", "_lacks", "_service", "connection")

    def __init__(self, service: AdsService, stream: Stream, caller: Caller) -> None:
        machine = DeltaServer(
            service.store,
            service.rules,
            service.interest,
            ack_overdue=ACK_OVERDUE_S,
            write_deadline=WRITE_DEADLINE_S,
        )
        super().__init__(stream, machine, service.clock, service.large_requests)
        self._service = service
        self._caller = caller
        self._lacks: Lacks | None = None  # None until the client asks for a type of ztunnels
        clock = service.clock
        self.connection = service.registry.add(
            caller, stream.remote, clock.time(), lambda: machine.statuses(clock.time() - clock.monotonic())
        )

    def check_request(self, request: DeltaRequest) -> None:
        connection = self.connection
        if request.type_url not in connection.asked:
            if not connection.node.id:
                self._service.check_node(request.node, self._caller)
                if request.node is not None:
                    connection.node = request.node
            self._service.check_type(self._caller, request.type_url)
            if request.type_url in GOVERNED:  # a client can invent any number of others
                connection.asked += (request.type_url,)
        if self._lacks is None and request.type_url in {ADDRESS, AUTHORIZATION}:
            self._lacks = self._service.older.enter(connection.id, connection.node.text("ISTIO_VERSION"))

    def check(self) -> None:
        """Also end the stream if its caller has lost a permission, for example when a machine is removed."""
        super().check()
        try:
            for type_url in self.connection.asked:
                self._service.check_type(self._caller, type_url)
        except StreamClosed as closed:
            self.end(closed)

    def rejected(self, request: DeltaRequest) -> None:
        """`DeltaServer` reports at most one NACK for each response."""
        self._service.registry.rejects[request.type_url] += 1
        log.warning(
            "client_refused_resources",
            client=self.connection.proxy,
            type=request.type_url,
            nonce=request.nonce,
            reasons=request.error,
        )

    async def send(self, outgoing: Outgoing) -> None:
        message = self._message(outgoing)
        if outgoing.first and len(message) >= _LARGE_ANSWER:
            await self._send_large(message)
        else:
            await self.transport.send(message)
        self._count(outgoing)

    def try_send(self, outgoing: Outgoing) -> bool:
        if outgoing.first or not self.transport.try_send(self._message(outgoing)):
            return False
        self._count(outgoing)
        return True

    def _message(self, outgoing: Outgoing) -> bytes:
        if not self._lacks:
            return outgoing.frame.message
        return self._service.older.adapt(outgoing, self._lacks)

    def _count(self, outgoing: Outgoing) -> None:
        registry = self._service.registry
        # Count only known types, because a client can invent any number of type URLs.
        if outgoing.type_url in self._service.rules:
            seconds = self._clock.monotonic() - self.machine.writing_since
            registry.count_push(outgoing.type_url, len(outgoing.frame.message), seconds)
        if not outgoing.first:
            age = self._service.window.age(outgoing.frame.revision)
            if age is not None:
                registry.convergence.observe(age)

    async def _send_large(self, message: bytes) -> None:
        first_answers = self._service.first_answers
        await first_answers.take(len(message))
        try:
            self.machine.writing(self._clock.monotonic())
            await self.transport.send(message)
        finally:
            first_answers.give(len(message))
