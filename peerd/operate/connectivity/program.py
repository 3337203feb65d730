"""The program of the test's Pods. It answers calls, and makes the calls that the command orders.

The Pods get this file's text as an argument of `python3 -c`, and it uses only the standard library. So it
runs in the image of any version of peerd.

Arguments: the name to answer with, the address to serve on, the port for orders, and the ports to serve on.
"""

import http.client
import json
import os
import signal
import socket
import sys
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

_PIECE = 1 << 16
_LARGEST = 1 << 24  # bytes in a call


class _Server(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: str, port: int, handler: type[BaseHTTPRequestHandler]) -> None:
        if not address and socket.has_dualstack_ipv6():
            self.address_family = socket.AF_INET6
        super().__init__((address, port), handler)

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        super().server_bind()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    name = ""
    is_ready = True

    def _body(self) -> bytes:
        return self.rfile.read(min(max(int(self.headers.get("Content-Length", 0)), 0), _LARGEST))

    def _answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Answered-By", self.name)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


class _Calls(_Handler):
    """A GET is the readiness probe. A POST gets its own body back, even while the Pod is not ready."""

    def do_GET(self) -> None:
        self._answer(200 if _Handler.is_ready else 503)

    def do_POST(self) -> None:
        self._answer(200, self._body())


class _Orders(_Handler):
    def do_POST(self) -> None:
        order = json.loads(self._body())
        if self.path == "/ready":
            _Handler.is_ready = order["ready"]
            self._answer(200, b"{}")
        else:
            self._answer(200, json.dumps(call(**order)).encode())


def call(host: str, port: int, size: int, patience: float) -> dict[str, Any]:
    """Send *size* random bytes over a new connection, and expect them back.

    The call fails if nothing moves for *patience* seconds.
    """
    sent = os.urandom(size)
    # In pieces, because the timeout applies to each piece.
    pieces = (sent[at : at + _PIECE] for at in range(0, size, _PIECE))
    try:
        with closing(http.client.HTTPConnection(host, port, timeout=patience)) as connection:
            began = time.monotonic()
            connection.request("POST", "/", pieces, {"Content-Length": str(size)})
            with connection.getresponse() as response:
                received = response.read(size + 1)
            seconds = time.monotonic() - began
    except (OSError, http.client.HTTPException) as error:
        return {"error": _describe(error, patience), "refused": isinstance(error, ConnectionError)}
    if response.status != 200:
        return {"error": f"the answer has the HTTP status {response.status}"}
    if received != sent:
        return {"error": f"{size} bytes were sent, and {len(received)} came back that are not the same"}
    return {"by": response.getheader("Answered-By", ""), "seconds": seconds}


def _describe(error: Exception, patience: float) -> str:
    match error:
        case socket.gaierror():
            return "the name does not resolve"
        case TimeoutError():
            return f"no answer for {patience:g} s"
        case ConnectionError():
            return "the connection was closed without an answer"
    return f"{type(error).__name__}: {error}"


def main(name: str, address: str, orders: str, *ports: str) -> None:
    _Handler.name = name
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # a container's first process has no default action
    # Only a port-forward reaches loopback, so no other Pod can give orders.
    with _Server("127.0.0.1", int(orders), _Orders) as server:
        for port in ports:
            threading.Thread(target=_Server(address, int(port), _Calls).serve_forever, daemon=True).start()
        server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
