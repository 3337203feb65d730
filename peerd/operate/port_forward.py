"""A local port that leads to a port of a Pod, through the API server, like `kubectl port-forward`.

Each local connection is one WebSocket to the API server with the subprotocol `v4.channel.k8s.io`. The first
byte of a message is its channel (0: data, 1: errors). The first message on each channel only repeats the port
number.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Any, Self

import aiohttp

from peerd.kube.base import ApiUnreachableError
from peerd.kube.http import Credentials
from peerd.kube.resources import POD
from peerd.limits import API_ANSWER_BYTES, hit
from peerd.transport.tasks import first_of
from peerd.transport.tcp_server import TcpServer

_PROTOCOL = "v4.channel.k8s.io"
_DATA, _ERRORS = 0, 1
_PIECE = 64 * 1024
_REFUSAL_SECONDS = 2.0
_CONNECTIONS = 8  # to one Pod; each is a connection through the API server


class RequestError(Exception):
    """An HTTP request to a Pod failed."""


async def is_listening(credentials: Credentials, namespace: str, pod: str, port: int) -> bool | None:
    """Open a connection to a port of a Pod, and send nothing. Return None if that cannot be tried.

    The kubelet reports only a failure, so silence means that the connection is open.
    """
    path = POD.path(namespace, pod, "portforward")
    try:
        socket = await credentials.websocket(path, query={"ports": str(port)}, protocol=_PROTOCOL)
        async with socket, asyncio.timeout(_REFUSAL_SECONDS):
            async for channel, content in _contents(socket):
                if channel == _ERRORS:
                    return False if b"refused" in content.lower() else None
                return True
    except TimeoutError:
        return True
    except ApiUnreachableError, aiohttp.ClientError, OSError:
        return None
    return None


async def _contents(socket: aiohttp.ClientWebSocketResponse) -> AsyncIterator[tuple[int, bytes]]:
    """Yield the channel and the content of each message."""
    begun = set()
    async for message in socket:
        if message.type is not aiohttp.WSMsgType.BINARY or not message.data:
            continue
        channel = message.data[0]
        if channel in begun:  # the first message only repeats the port
            yield channel, message.data[1:]
        begun.add(channel)


class PortForward:
    """Listens on loopback while its `async with` block runs.

    `port` is the local port. It is *local_port*, or a free port if *local_port* is 0. `error` keeps the last
    connection error, because the local client only sees that its connection ends.
    """

    def __init__(
        self, credentials: Credentials, namespace: str, pod: str, port: int, *, local_port: int = 0
    ) -> None:
        self._credentials = credentials
        self._path = POD.path(namespace, pod, "portforward")
        self._pod_port = port
        self._server = TcpServer(self._connect)
        self.port = local_port
        self.error = ""

    async def __aenter__(self) -> Self:
        _, self.port = await self._server.start("127.0.0.1", self.port)
        self._session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=_CONNECTIONS))
        return self

    async def __aexit__(self, *_error: object) -> None:
        await self._session.close()
        await self._server.close()

    async def request(self, method: str, path: str, seconds: float = 30.0, **options: Any) -> bytes:
        """Return the body of an HTTP answer with status 200. Raises RequestError."""
        url, limit, body = f"http://127.0.0.1:{self.port}{path}", API_ANSWER_BYTES, bytearray()
        timeout, self.error = aiohttp.ClientTimeout(sock_read=seconds), ""
        try:
            async with self._session.request(method, url, timeout=timeout, **options) as response:
                async for piece in response.content.iter_any():
                    body += piece
                    if len(body) > limit.value:
                        hit(limit)
                        raise RequestError(f"has more than {limit.value} bytes")
        except TimeoutError as error:
            raise RequestError(self.error or f"no answer within {seconds:.0f} s") from error
        except (aiohttp.ClientError, OSError) as error:
            raise RequestError(self.error or str(error) or type(error).__name__) from error
        if (status := response.status) != 200:
            raise RequestError(f"{status} {body[:500].decode(errors='replace').strip()}")
        return bytes(body)

    async def _connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with await self._credentials.websocket(
                self._path, query={"ports": str(self._pod_port)}, protocol=_PROTOCOL
            ) as socket:
                sending = asyncio.create_task(self._send(reader, socket))
                receiving = asyncio.create_task(self._receive(writer, socket))
                await first_of((sending, receiving))
        except ApiUnreachableError as error:
            self.error = str(error)
        except (aiohttp.ClientError, OSError) as error:
            self.error = str(error) or type(error).__name__

    @staticmethod
    async def _send(reader: asyncio.StreamReader, socket: aiohttp.ClientWebSocketResponse) -> None:
        while piece := await reader.read(_PIECE):
            await socket.send_bytes(bytes((_DATA,)) + piece)

    async def _receive(self, writer: asyncio.StreamWriter, socket: aiohttp.ClientWebSocketResponse) -> None:
        async for channel, content in _contents(socket):
            if channel == _DATA:
                writer.write(content)
                await writer.drain()
            elif channel == _ERRORS:
                self.error = content.decode(errors="replace")
                return
