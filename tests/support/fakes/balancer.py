"""Simulates the Service in front of several replicas: one port for all of them."""

import asyncio
import contextlib
from collections.abc import Sequence

from peerd.transport.tasks import stop_listening
from tests.support.waiting import cancel


class Balancer:
    """Listens on a port of its own. Each connection goes to the next of *ports* that accepts it.

    *ports* and *hosts* can change at any time; open connections stay where they are.
    """

    def __init__(self, ports: Sequence[int] = (), target: str = "127.0.0.1") -> None:
        self.hosts = [target]
        self.used: set[str] = set()  # the hosts that got a connection
        self.ports = list(ports)
        self.port = 0
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed = False

    async def start(self, host: str = "127.0.0.1", port: int = 0) -> None:
        self._server = await asyncio.start_server(self._accept, host, port or self.port)
        self.port = int(self._server.sockets[0].getsockname()[1])

    async def pause(self) -> None:
        """Refuse new connections until `start`. Open connections continue, as behind a firewall."""
        assert self._server is not None
        await stop_listening(self._server)

    async def close(self) -> None:
        if self._server is not None:
            await stop_listening(self._server)
        self._closed = True
        await cancel(*self._tasks)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._closed:
            writer.transport.abort()
            return
        task = asyncio.ensure_future(self._serve(reader, writer))
        self._tasks.add(task)

        def done(ended: asyncio.Task[None]) -> None:
            self._tasks.discard(ended)
            writer.transport.abort()  # close the connection even if the task was cancelled before it started

        task.add_done_callback(done)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far = await self._connect()
        if far is None:
            return
        try:
            await asyncio.gather(copy(reader, far[1]), copy(far[0], writer))
        finally:
            far[1].transport.abort()

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        self.hosts.append(host := self.hosts.pop(0))
        self.used.add(host)
        for _ in list(self.ports):
            self.ports.append(self.ports.pop(0))
            with contextlib.suppress(OSError):
                return await asyncio.open_connection(host, self.ports[-1])
        return None


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy data until one side closes. Forward a half-close to the other side, and close it after a reset."""
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
        if writer.can_write_eof():
            writer.write_eof()
    except OSError:
        writer.close()
