"""A TCP server that ends its open connections when it closes."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from peerd.transport.tasks import cancel_all, stop_listening

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


class TcpServer:
    """Calls *handle* for each connection, and closes the connection when *handle* returns."""

    def __init__(self, handle: Handler) -> None:
        self._handle = handle
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()

    @property
    def open(self) -> int:
        return len(self._connections)

    async def start(self, host: str | None, port: int) -> tuple[str, int]:
        """Start listening, and return the bound address. Raises OSError."""
        self._server = await asyncio.start_server(self._accept, host, port)
        address: tuple[str, int] = self._server.sockets[0].getsockname()[:2]
        return address

    async def close(self) -> None:
        if self._server is not None:
            await stop_listening(self._server)
        await cancel_all(*self._connections)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None  # noqa: S101 (asyncio runs this in a task)
        self._connections.add(task)
        try:
            await self._handle(reader, writer)
        finally:
            self._connections.discard(task)
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()
