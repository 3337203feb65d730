"""Many plain TCP clients on loopback, from addresses of a test's choice."""

import asyncio
import contextlib
import socket
import ssl


class Clients(contextlib.ExitStack):
    """Closes all its sockets at the end of the `with` block."""

    def __init__(self, port):
        super().__init__()
        self._port = port

    def connect(self, data=b"", source="127.0.0.1"):
        """The kernel accepts the connection, so the server's event loop need not run."""
        client = self.enter_context(socket.create_connection(("127.0.0.1", self._port), 30, (source, 0)))
        client.sendall(data)
        client.setblocking(False)
        return client


async def first_bytes(client):
    """Return the server's first answer, or nothing if it has closed the connection."""
    with contextlib.suppress(ConnectionResetError):
        return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(client, 65_536), 30)
    return b""


def is_waiting(client):
    """Whether the server has neither answered nor closed the connection."""
    try:
        client.recv(1, socket.MSG_PEEK)
    except BlockingIOError:
        return True
    except ConnectionResetError:
        pass
    return False


def client_hello():
    context, outgoing = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    context.check_hostname = False
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
    return outgoing.read()
