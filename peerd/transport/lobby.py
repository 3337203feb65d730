"""Accepts TCP connections on a port that anybody can reach, and keeps them until they have said something.

Here a connection is only a socket and the bytes that it has sent, so thousands cost little (D2).
"""

import asyncio
import errno
import resource
import socket
from collections.abc import Callable

from peerd.limits import Limit, hit
from peerd.transport.address import join_address
from peerd.transport.fair_share import FairShare

LATE = "it did not send its first message in time"
"""The reason for closing a connection whose time in the lobby is over."""

# uvloop accepts one connection in each turn of the loop. A probe would then wait in the kernel's queue for
# thousands of turns behind a flood.
_ACCEPTS_AT_ONCE = 128
# The kernel drops further connections while this many wait for `accept`. It is the default maximum of Linux.
# `socket.SOMAXCONN` would be only 128 in a Python that was built with older headers, such as conda-forge's.
_BACKLOG = 4096
_REST_SECONDS = 0.1  # after `accept` has failed for lack of files or memory
_OUT_OF_ROOM = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


class Arrival:
    """A connection in the lobby. `since` is the event loop's time at which it was accepted."""

    __slots__ = ("data", "host", "port", "since", "socket", "timer")

    timer: asyncio.TimerHandle

    def __init__(self, connection: socket.socket, host: str, port: int, since: float) -> None:
        self.socket = connection
        self.host = host
        self.port = port
        self.since = since
        self.data = b""

    @property
    def remote(self) -> str:
        return join_address(self.host, self.port)


class Lobby:
    """Listens, and reads the first bytes of each connection.

    Args:
        places: how many connections may wait. One more closes the oldest one of the address that has the
            most. Connections that `hold` was called for count as another address than the silent ones.
        seconds: how long a connection may wait.
        most_bytes: *heard* must take or dismiss a connection that has sent more. With 0, nothing is read.
        heard: is called when a connection is new, and when it has sent more.
        left: is called when the lobby has closed a connection, with the reason. The reason is empty if the
            far end has closed it, or the lobby is closing.
    """

    def __init__(
        self,
        *,
        places: Limit,
        seconds: float,
        most_bytes: int,
        heard: Callable[[Arrival], None],
        left: Callable[[Arrival, str], None] = lambda _arrival, _reason: None,
    ) -> None:
        self._limit = places
        # Leave files for established connections, and for the lobbies of the other ports.
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
        self._places = places.value if files == resource.RLIM_INFINITY else min(places.value, files // 4)
        self._seconds = seconds
        self._most_bytes = most_bytes
        self._heard = heard
        self._left = left
        self._listeners: list[socket.socket] = []
        self._waiting: FairShare[Arrival] = FairShare()

    async def start(self, host: str, port: int) -> tuple[str, int]:
        """Listen, and return the bound address. An empty *host* means all interfaces. Raises OSError."""
        # The event loop resolves the host and binds a socket for each of its addresses.
        loop = asyncio.get_running_loop()
        bound = await loop.create_server(asyncio.Protocol, host, port, start_serving=False)
        try:
            for each in bound.sockets:
                listener = socket.socket(fileno=socket.dup(each.fileno()))
                self._listeners.append(listener)
                listener.setblocking(False)
                listener.listen(_BACKLOG)
                self._listen(listener)
        except OSError:
            self.close()
            raise
        finally:
            bound.close()
        return next((each.getsockname()[:2] for each in self._listeners), (host, port))

    def close(self) -> None:
        while self._listeners:
            listener = self._listeners.pop()
            asyncio.get_running_loop().remove_reader(listener.fileno())
            listener.close()
        for arrival in self._waiting.items():
            self.dismiss(arrival, "")

    def admit(self, connection: socket.socket, host: str, port: int = 0, *, if_late: str = LATE) -> None:
        """Let a connection wait for its next message. *if_late* is the reason to close it after its time."""
        loop = asyncio.get_running_loop()
        arrival = Arrival(connection, host, port, loop.time())
        arrival.timer = loop.call_later(self._seconds, self.dismiss, arrival, if_late)
        loop.add_reader(connection.fileno(), self._read, arrival)
        self._waiting.put(arrival, arrival.host)
        (self._read if self._most_bytes else self._heard)(arrival)
        if len(self._waiting) > self._places:
            self._make_room()

    def hold(self, arrival: Arrival) -> None:
        """Note that *arrival* has said enough and now waits for us, so silent ones must not push it out."""
        self._waiting.put(arrival, (arrival.host,))

    def take(self, arrival: Arrival) -> socket.socket:
        """Remove *arrival* from the lobby. The caller must close its socket."""
        arrival.timer.cancel()
        asyncio.get_running_loop().remove_reader(arrival.socket.fileno())
        self._waiting.remove(arrival)
        return arrival.socket

    def dismiss(self, arrival: Arrival, reason: str) -> None:
        self.take(arrival).close()
        self._left(arrival, reason)

    def _listen(self, listener: socket.socket) -> None:
        if listener in self._listeners:
            asyncio.get_running_loop().add_reader(listener.fileno(), self._accept, listener)

    def _accept(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        for _ in range(_ACCEPTS_AT_ONCE):
            try:
                connection, address = listener.accept()
            except OSError as error:
                if error.errno in _OUT_OF_ROOM and self._waiting:
                    self._make_room()
                elif error.errno in _OUT_OF_ROOM:
                    loop.remove_reader(listener.fileno())
                    loop.call_later(_REST_SECONDS, self._listen, listener)
                return
            connection.setblocking(False)
            self.admit(connection, *address[:2])

    def _make_room(self) -> None:
        hit(self._limit)
        oldest = self._waiting.oldest_of(self._waiting.heaviest())
        self.dismiss(oldest, f"too many connections are waiting (limit {self._limit.name})")

    def _read(self, arrival: Arrival) -> None:
        try:
            data = arrival.socket.recv(self._most_bytes + 1 - len(arrival.data))
            if not data:
                raise ConnectionResetError
        except BlockingIOError:
            data = b""
        except OSError:
            self.dismiss(arrival, "")
            return
        arrival.data += data
        self._heard(arrival)
