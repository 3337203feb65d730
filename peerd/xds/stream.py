"""One delta stream: connects the protocol's state machine (`peerd/xds/core/server.py`) to a transport.

The handler's task reads requests. A second task writes one response at a time. The usual case needs neither
task: `wake` sends a small response at once, and the transport passes the client's ACK to `_acknowledge`.
"""

import asyncio
from contextlib import suppress

import structlog

from peerd.model.clock import Clock
from peerd.transport.base import StatusCode, Stream, StreamClosed
from peerd.transport.tasks import run_in_turns
from peerd.xds.core.messages import DeltaRequest, ProtocolError, parse_ack, parse_delta_request
from peerd.xds.core.server import DeltaServer, Outgoing

log = structlog.get_logger("peerd.ads")

_LARGE_REQUEST = 64 * 1024  # bytes


class DeltaStream:
    """Runs one stream. Each gRPC service has a subclass, which checks requests and counts responses.

    All streams of a service share the lock *large_requests*. A stream holds this lock while processing a
    large request, so that a burst of large requests does not delay other streams.
    """

    __slots__ = (
        "_clock",
        "_ending",
        "_idle",
        "_large_requests",
        "_loop",
        "_reader",
        "_timer",
        "machine",
        "transport",
    )

    def __init__(
        self, stream: Stream, machine: DeltaServer, clock: Clock, large_requests: asyncio.Lock
    ) -> None:
        self.transport = stream
        self.machine = machine
        self._clock = clock
        self._large_requests = large_requests
        self._loop = asyncio.get_running_loop()
        self._idle: asyncio.Future[Outgoing] | None = None  # the idle writer task waits for this future
        self._timer: asyncio.TimerHandle | None = None
        self._reader: asyncio.Task[object] | None = None
        self._ending: StreamClosed | None = None  # the status that `end` was called with

    # -- what a service adds ------------------------------------------------------------------------------

    def check_request(self, request: DeltaRequest) -> None:
        """Check a request before the state machine receives it; raise StreamClosed to refuse it."""

    def rejected(self, request: DeltaRequest) -> None:
        """Record that the client rejected resources. *request* is its NACK."""

    async def send(self, outgoing: Outgoing) -> None:
        await self.transport.send(outgoing.frame.message)

    def try_send(self, outgoing: Outgoing) -> bool:  # noqa: ARG002
        """Send the response if this is possible without waiting. Return whether the response was sent."""
        return False

    def next_response(self) -> Outgoing | None:
        """If there is no response, return None and schedule `wake` for the time `machine.wake_at`."""
        now = self._clock.monotonic()
        outgoing = self.machine.next(now)
        if outgoing is None and self.machine.wake_at is not None:
            if self._timer is not None:
                self._timer.cancel()
            self._timer = self._loop.call_later(max(0.0, self.machine.wake_at - now), self.wake)
        return outgoing

    # -- what a service calls -----------------------------------------------------------------------------

    async def run(self) -> None:
        """Serve until the client closes its side.

        Raises:
            StreamClosed: the stream ended in another way. If a ProtocolError ended it, that error is the
                exception's `__cause__`.
        """
        self._reader = reader = asyncio.current_task()
        if reader is not None and self._ending is not None:
            reader.cancel()
        writer = self._loop.create_task(self._write())
        try:
            await self._read()
        except ProtocolError as error:
            raise _closed(error) from error
        except asyncio.CancelledError:
            if self._ending is None or reader is None:
                raise
            reader.uncancel()
            raise self._ending.copy() from self._ending.__cause__
        finally:
            self._reader = reader = None  # a cancelled task would form a reference cycle (D61)
            if self._timer is not None:
                self._timer.cancel()
            writer.cancel()
            with suppress(asyncio.CancelledError):
                await writer
            self.machine.close()
            # Drop the error's traceback, which would form a reference cycle with this stream (D61).
            self._ending = self._ending and self._ending.copy()

    def wake(self) -> None:
        """Send the next response, if there is one and the writer is idle; never raises."""
        idle = self._idle
        if idle is None or idle.done():
            return
        try:
            while (outgoing := self.next_response()) is not None and self.try_send(outgoing):
                self.machine.written(self._clock.monotonic())
                if self.machine.is_idle:
                    return
        except Exception as error:  # noqa: BLE001 (it ends this stream; the caller goes on with others)
            self.end(_closed(error))
            return
        if outgoing is not None:
            self._idle = None
            idle.set_result(outgoing)

    def check(self) -> None:
        """End the stream if the client is too slow to read or to answer; never raises."""
        try:
            self.machine.check(self._clock.monotonic())
            changed = self.machine.reviewable and self.machine.review()
        except Exception as error:  # noqa: BLE001 (it ends this stream; the caller goes on with others)
            self.end(_closed(error))
            return
        if changed:
            self.wake()

    def end(self, closed: StreamClosed) -> None:
        """End the stream from outside its own tasks. Only the first call has an effect."""
        if self._ending is None:
            self._ending = closed
            if self._reader is not None:
                self._reader.cancel()

    # -- its two tasks ------------------------------------------------------------------------------------

    async def _read(self) -> None:
        while (message := await self.transport.receive(self._acknowledge)) is not None:
            if self._acknowledge(message):
                continue
            if len(message) > _LARGE_REQUEST:
                async with self._large_requests:
                    self.receive(message)
                    await run_in_turns(self.machine.compare())
            else:
                self.receive(message)
                if self.machine.comparing:
                    async with self._large_requests:
                        await run_in_turns(self.machine.compare())
            del message  # free it now: it may take up megabytes, and the next one may come much later
            self.wake()

    def _acknowledge(self, message: bytes) -> bool:
        """Handle a plain ACK, the most common request. Return False for any other request."""
        ack = parse_ack(message)
        if ack is None or not self.machine.acknowledge(*ack):
            return False
        if not self.machine.is_idle:
            self.wake()
        return True

    def receive(self, message: bytes) -> None:
        request = parse_delta_request(message)
        self.check_request(request)
        if self.machine.receive(request, self._clock.monotonic()):
            self.rejected(request)

    async def _write(self) -> None:
        try:
            while True:
                outgoing = self.next_response()
                if outgoing is None:
                    self._idle = self._loop.create_future()
                    outgoing = await self._idle
                await self.send(outgoing)
                self.machine.written(self._clock.monotonic())
        except Exception as error:  # noqa: BLE001 (without its writer the stream would stay open and silent)
            self.end(_closed(error))


def _closed(error: Exception) -> StreamClosed:
    match error:
        case StreamClosed():
            return error
        case ProtocolError():
            closed = StreamClosed(StatusCode(error.code), str(error))
            closed.__cause__ = error
            return closed
        case _:
            log.error("stream_failed", exc_info=error)
            return StreamClosed(StatusCode.INTERNAL, "internal error")
