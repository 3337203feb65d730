"""The application of `bench gateway`: a server, and what its client does.

The first byte of a connection says whether the server echoes, sends without end, or only receives.
"""

import socket
import socketserver
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

PORT = 8080
ECHO, DOWNLOAD, UPLOAD = b"e", b"d", b"u"
_AT_ONCE = 4  # fewer than the server's backlog
_BUFFER = bytearray(1 << 18)


class _Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(OSError):
            kind = self.request.recv(1)
            while kind == ECHO:
                self.request.sendall(kind)
                kind = self.request.recv(1)
            while kind and (self.request.send if kind == DOWNLOAD else self.request.recv_into)(_BUFFER):
                pass


def connect(address: tuple[str, int]) -> socket.socket:
    """Return a connection on which one request has been answered."""
    connection = socket.create_connection(address, timeout=10)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    request(connection)
    return connection


def connect_many(address: tuple[str, int], count: int) -> None:
    """Make *count* short connections, several at a time."""
    with ThreadPoolExecutor(_AT_ONCE) as callers:
        list(callers.map(lambda _: connect(address).close(), range(count)))


def request(connection: socket.socket) -> None:
    connection.sendall(ECHO)
    if connection.recv(1) != ECHO:
        raise ConnectionResetError("no answer")


def transfer(connection: socket.socket, kind: bytes, seconds: float) -> int:
    """Go on with a download or an upload, and return the number of bytes."""
    move = connection.recv_into if kind == DOWNLOAD else connection.send
    end, total = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        if not (size := move(_BUFFER)):
            raise ConnectionResetError("the transfer was cut off")
        total += size
    return total


if __name__ == "__main__":
    socketserver.ThreadingTCPServer(("", PORT), _Handler).serve_forever()
