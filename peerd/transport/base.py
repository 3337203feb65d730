"""The contract of every transport.

A *method path* names the called method (`/package.Service/Method`). A *stream* carries whole messages of
bytes in both directions at once; a unary call is a stream with one message in each direction. A server runs
one handler per stream, each in a separate task. When the handler returns, the stream ends with status OK. If
the handler raises `StreamClosed`, the stream ends with the status in that exception. Any other exception is
logged and ends the stream with INTERNAL. If the client disconnects while the handler is neither receiving nor
sending, the handler may be cancelled.

Rules for an implementation (tests/conformance/test_transport.py checks them):

1. Messages arrive in order. A message arrives whole or not at all.
2. `receive()` returns None once the far end has half-closed cleanly, or has ended the call with OK. If the
   stream or its connection ended in any other way, `receive()` raises `StreamClosed`. The exception has the
   far end's status if there is one, and otherwise UNAVAILABLE with the cause. Messages that arrived before
   the stream ended are returned first. On the server, a cancelled stream has the status CANCELLED or
   UNAVAILABLE. Once the stream has ended, every call of `receive()` gives the same result.
3. `send()` returns when flow control has let the whole message through. It waits while the far end does not
   read, so the sender holds at most one message per stream in memory. It raises `StreamClosed` once the
   stream has ended.
4. One task may receive while another sends. Cancelling either task leaves no background task running. On the
   client, the cancellation may also end the stream. To stop waiting but keep the stream, keep the task and
   await it later.
5. `metadata` is the ASCII metadata of the request, with keys in lower case. Pseudo headers and binary keys
   are left out.
6. `certificate` is the far end's *verified* certificate, or None if no certificate was requested.
7. A message larger than the configured limit ends the stream with RESOURCE_EXHAUSTED. On the server, `admit`
   may lower that limit.
8. `Server.close(grace)` stops accepting connections and sends GOAWAY. It waits up to *grace* seconds for the
   handlers to end, then cancels the remaining ones.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Protocol

from peerd.limits import SMALL_REQUEST_BYTES, Limit


class StatusCode(IntEnum):
    """gRPC status codes (github.com/grpc/grpc: doc/statuscodes.md)."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class StreamClosed(Exception):  # noqa: N818 (a close is not always an error)
    """The stream ended with a status. A handler raises this exception to end its stream."""

    def __init__(self, code: StatusCode, message: str = "") -> None:
        super().__init__(f"{code.name}: {message}")
        self.code = code
        self.message = message

    def copy(self) -> StreamClosed:
        """Return the same status without a traceback.

        An object that stores a status must raise a copy. Otherwise the traceback would form a reference cycle
        with that object, and the connection's buffers would stay until a full garbage collection (D61).
        """
        return StreamClosed(self.code, self.message)


class LastStream(StreamClosed):
    """A handler raises this to end its connection too, so that the client makes a new handshake."""


@dataclass(frozen=True, slots=True)
class PeerCertificate:
    """The verified certificate of the far end: its URI SANs, its issuer, and when it expires.

    `issuer_key_sha256` identifies the public key of the CA that signed the leaf. It is the SHA-256 of that
    key's DER SubjectPublicKeyInfo, in lower-case hex. This hash distinguishes clusters that share a trust
    domain (decision D14). `not_after` is the first expiry in the chain, in seconds since 1970.

    `authorities` has such a hash for each CA of the chain, from the root down. `serials` has the serial
    numbers that a revocation list can name, the leaf's first.
    """

    uris: tuple[str, ...]
    issuer_key_sha256: str
    not_after: float
    authorities: tuple[str, ...] = field(default=(), compare=False)
    serials: tuple[int, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class Allowance:
    """What an authenticated caller may hold in the server's memory, on one stream."""

    caller: str
    """Streams of the same caller share a budget."""
    message: Limit = SMALL_REQUEST_BYTES
    too_large: StreamClosed | None = None
    """The status for a message above the limit, if the size is not the caller's real problem."""
    trusted: bool = False
    """Whether the caller has rights beyond a certificate for itself. Its connection may then stay open."""
    lasting: bool = False
    """Whether this is a subscription of a trusted caller. The handler must limit the number of these."""


Shortcut = Callable[[bytes], bool]
"""A function that tries to handle a message at once, and returns whether it did. It never raises."""


class Call(Protocol):
    """The caller and the called method. Authentication needs nothing else."""

    @property
    def method(self) -> str: ...

    @property
    def metadata(self) -> Mapping[str, str]:
        """Request metadata, on both ends."""

    @property
    def certificate(self) -> PeerCertificate | None:
        """The far end's verified certificate; a client knows it once the stream is open."""

    @property
    def remote(self) -> str:
        """The far end's address for logs, such as `10.0.0.7:41234`."""


class Stream(Call, Protocol):
    """One stream, on either end."""

    def admit(self, allowance: Allowance) -> None:
        """Say who the caller is. A handler calls this after authentication, and before it receives."""

    async def receive(self, shortcut: Shortcut | None = None) -> bytes | None:
        """Return the next message, or None after a clean half-close. Raises StreamClosed.

        While this call waits, the transport may offer messages to *shortcut*. If *shortcut* handles a
        message, no task switch is needed.
        """

    def try_send(self, message: bytes) -> bool:
        """Send one message if that is possible without waiting, and return whether it was sent."""

    async def send(self, message: bytes) -> None:
        """Send one message, waiting for flow control. Raises StreamClosed."""


class ClientStream(Stream, Protocol):
    """A stream on the client."""

    async def half_close(self) -> None:
        """Announce that no more messages follow."""

    async def cancel(self) -> None:
        """End the stream at once; never raises."""


Handler = Callable[[Stream], Awaitable[None]]


class Server(Protocol):
    """Listens on one address and runs one handler per stream."""

    async def start(self) -> str:
        """Start serving, and return the bound `host:port`. Raises OSError if the address is not available."""

    async def close(self, grace: float) -> None:
        """Stop serving (rule 8)."""


class Channel(Protocol):
    """One connection to a server, shared by several streams. It connects when the first stream is opened."""

    async def open(self, method: str, metadata: Mapping[str, str] | None = None) -> ClientStream:
        """Open a stream. Raises StreamClosed(UNAVAILABLE) if there is no connection."""

    async def close(self) -> None:
        """End all streams and the connection; never raises."""
