"""The HTTP listener: `/ready` and `/metrics` for everybody, `/` and `/debug/…` for authorised callers (D42).

It uses no framework, because importing one would triple the time until peerd is ready. It answers one GET or
HEAD request per connection. The size and duration of a request are limited, as is the number of connections.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import parse_qsl

from peerd import __version__, limits
from peerd.model.printable import json_lines, printable
from peerd.transport.address import join_address
from peerd.transport.tcp_server import TcpServer

_IDLE_SECONDS = 2.0
"""After this time, a connection without a request may be closed to make room for a new one."""


class QueryError(Exception):
    """The parameters of a debug page are invalid. The error message is sent to the caller."""


class Answer(NamedTuple):
    """An HTTP response. `policy` is its Content-Security-Policy, which limits what a browser may load."""

    status: HTTPStatus
    media_type: str
    body: bytes
    policy: str = "default-src 'none'; frame-ancestors 'none'"


Ready = Callable[[], str]
"""Returns why peerd is not ready, or an empty string if peerd is ready."""
Authorise = Callable[[Mapping[str, str], str], Awaitable[tuple[HTTPStatus, str] | None]]
"""Receives the headers (with lower-case names) and the caller's address.

Returns the status and text of the refusal, or None if the caller is allowed.
"""
Query = Mapping[str, str]
"""The parameters of the query string. If a parameter is repeated, the last value wins."""
Page = Callable[[Query], Awaitable[Answer]]
Views = Mapping[str, Callable[[Query], object]]
"""The functions for `/debug/<name>`. Each returns a value for JSON, or an awaitable if the value is large."""


def text(status: HTTPStatus, message: str) -> Answer:
    return Answer(status, "text/plain; charset=utf-8", f"{printable(message)}\n".encode())


class HttpServer:
    """Serves health, metrics and debug views. An empty *host* means all interfaces."""

    def __init__(
        self,
        host: str,
        port: int,
        *,
        ready: Ready,
        metrics: Callable[[], bytes],
        page: Page,
        views: Views,
        authorise: Authorise,
    ) -> None:
        self._host = host
        self._port = port
        self._ready = ready
        self._metrics = metrics
        self._page = page
        self._views = views
        self._authorise = authorise
        self._server = TcpServer(self._serve)
        # The connections that have sent no request yet, oldest first, and when each was accepted.
        self._idle: dict[asyncio.StreamWriter, float] = {}

    async def start(self) -> str:
        """Start serving, and return the bound `host:port`. Raises OSError if the address is not available."""
        address = await self._server.start(
            self._host or None, self._port, limit=limits.HTTP_HEADER_BYTES.value
        )
        return join_address(*address)

    async def close(self) -> None:
        await self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            if self._server.open > limits.HTTP_CONNECTIONS.value:
                limits.hit(limits.HTTP_CONNECTIONS)
                if not self._make_room():
                    return
            answer, head = await self._handle_request(reader, writer)
            writer.write(_encode(answer, head=head))
            async with asyncio.timeout(limits.HTTP_SECONDS.value):
                await writer.drain()
        except TimeoutError:
            # The caller did not finish its request, or does not read the answer.
            limits.hit(limits.HTTP_SECONDS)
        except (OSError, EOFError):
            pass  # the caller went away

    def _make_room(self) -> bool:
        """Close an idle connection, so that idle clients cannot make a readiness probe fail."""
        writer, since = next(iter(self._idle.items()), (None, 0.0))
        if writer is None or asyncio.get_running_loop().time() - since < _IDLE_SECONDS:
            return False
        del self._idle[writer]
        writer.transport.abort()
        return True

    async def _handle_request(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> tuple[Answer, bool]:
        self._idle[writer] = asyncio.get_running_loop().time()
        try:
            async with asyncio.timeout(limits.HTTP_SECONDS.value):
                raw = await reader.readuntil(b"\r\n\r\n")
        except asyncio.LimitOverrunError:
            limits.hit(limits.HTTP_HEADER_BYTES)
            return text(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, "request headers too large"), False
        finally:
            self._idle.pop(writer, None)
        try:
            method, target, headers = _parse(raw)
        except ValueError as error:
            return text(HTTPStatus.BAD_REQUEST, f"bad request: {error}"), False
        peer = writer.get_extra_info("peername")
        return await self._answer(method, target, headers, str(peer[0]) if peer else ""), method == "HEAD"

    async def _answer(self, method: str, target: str, headers: Mapping[str, str], address: str) -> Answer:
        if method not in {"GET", "HEAD"}:
            return text(HTTPStatus.METHOD_NOT_ALLOWED, "only GET and HEAD are allowed")
        path, _, query = target.partition("?")
        first, _, rest = path.strip("/").partition("/")
        if first in {"", "debug"}:
            refused = await self._authorise(headers, address)
            if refused:
                return text(*refused)
            return await self._view(rest, query) if first else await self._page(dict(parse_qsl(query)))
        return self._open("/".join(filter(None, (first, rest))))

    def _open(self, path: str) -> Answer:
        """Return a page that needs no authorisation."""
        if path == "ready":
            reason = self._ready()
            return text(HTTPStatus.SERVICE_UNAVAILABLE, reason) if reason else text(HTTPStatus.OK, "ready")
        if path == "metrics":
            return Answer(HTTPStatus.OK, "text/plain; version=0.0.4; charset=utf-8", self._metrics())
        if path == "version":
            return text(HTTPStatus.OK, __version__)
        return text(HTTPStatus.NOT_FOUND, "not found; try /, /ready, /metrics, /version or /debug")

    async def _view(self, name: str, query: str) -> Answer:
        if not name:
            return _json(sorted(self._views))
        view = self._views.get(name)
        if view is None:
            return text(HTTPStatus.NOT_FOUND, f"no such page; the pages are {', '.join(sorted(self._views))}")
        try:
            value = view(dict(parse_qsl(query)))
            return await asyncio.to_thread(_json, await value) if inspect.isawaitable(value) else _json(value)
        except QueryError as error:
            return text(HTTPStatus.BAD_REQUEST, str(error))


def _json(value: object) -> Answer:
    return Answer(HTTPStatus.OK, "application/json", json_lines(value))


def _parse(raw: bytes) -> tuple[str, str, dict[str, str]]:
    lines = raw[:-4].decode("latin-1").split("\r\n")
    parts = lines[0].split(" ")
    if len(parts) != 3 or not parts[2].startswith("HTTP/1.") or not parts[1].startswith("/"):
        raise ValueError("the first line is not an HTTP/1 request")
    headers: dict[str, str] = {}
    for line in lines[1:]:
        name, colon, value = line.partition(":")
        if not colon or not name or name != name.strip():
            raise ValueError("a header line without a name")
        headers[name.lower()] = value.strip()
    return parts[0], parts[1], headers


def _encode(answer: Answer, *, head: bool) -> bytes:
    lines = (
        f"HTTP/1.1 {answer.status.value} {answer.status.phrase}",
        f"Content-Type: {answer.media_type}",
        f"Content-Length: {len(answer.body)}",
        "Connection: close",
        "Cache-Control: no-store",
        "X-Content-Type-Options: nosniff",
        "X-Frame-Options: DENY",
        "Referrer-Policy: no-referrer",
        "Cross-Origin-Opener-Policy: same-origin",
        "Cross-Origin-Resource-Policy: same-origin",
        f"Content-Security-Policy: {answer.policy}",
    )
    return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + (b"" if head else answer.body)
