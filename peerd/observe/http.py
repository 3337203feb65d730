"""The HTTP listener: `/ready` and `/metrics` for everybody, `/` and `/debug/…` for authorised callers (D42).

It answers one GET or HEAD request per connection. Only after a debug page may the caller ask for more, with
`Connection: keep-alive`, because each connection of a command is a port-forward. The size and duration of a
request are limited, as is the number of connections. `aiohttp.web` has no such limit on connections (D45).
"""

import asyncio
import inspect
import socket
import sys
import time
from collections.abc import Awaitable, Callable, Generator, Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import parse_qsl

import structlog

from peerd import __version__, limits
from peerd.identity.fair_queue import FairQueue
from peerd.model.printable import json_lines, printable
from peerd.transport.address import join_address
from peerd.transport.fair_share import FairShare
from peerd.transport.lobby import LATE, Arrival, Lobby

log = structlog.get_logger("peerd.http")

_END_OF_HEAD = b"\r\n\r\n"
_KEEP_ALIVE = "keep-alive"
_UNREAD_BYTES = 256 * 1024


class QueryError(Exception):
    """The parameters of a debug page are invalid. The error message is sent to the caller."""


class Answer(NamedTuple):
    """An HTTP response. `policy` is its Content-Security-Policy, which limits what a browser may load."""

    status: HTTPStatus
    media_type: str
    body: bytes
    policy: str = "default-src 'none'; frame-ancestors 'none'"
    connection: str = "close"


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
        metrics: Callable[[], Generator[None, None, bytes]],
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
        self._lobby = Lobby(
            places=limits.HTTP_WAITING,
            seconds=limits.HTTP_SECONDS.value,
            most_bytes=limits.HTTP_HEADER_BYTES.value,
            heard=self._heard,
            left=_left,
        )
        self._tasks: dict[asyncio.Task[None], socket.socket] = {}
        self._unanswered: FairShare[asyncio.Task[None]] = FairShare()
        self._scrapes = FairQueue(1)
        self._next_step = 0.0  # when a scrape may work again

    async def start(self) -> str:
        """Start serving, and return the bound `host:port`. Raises OSError if the address is not available."""
        return join_address(*await self._lobby.start(self._host, self._port))

    async def close(self) -> None:
        self._lobby.close()
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _heard(self, arrival: Arrival) -> None:
        if _END_OF_HEAD in arrival.data or len(arrival.data) > limits.HTTP_HEADER_BYTES.value:
            connection = self._lobby.take(arrival)
            task = asyncio.create_task(self._serve(connection, arrival.data, arrival.host))
            self._tasks[task] = connection
            task.add_done_callback(lambda done: self._tasks.pop(done).close())

    async def _serve(self, connection: socket.socket, raw: bytes, host: str) -> None:
        """Answer one request. A probe ends in this task's first step, so no other request can push it out."""
        task = asyncio.current_task()
        assert task is not None  # noqa: S101 (`_heard` makes the task)
        loop = asyncio.get_running_loop()
        counting = loop.call_soon(self._count, task, host)
        try:
            answer, head = await self._handle_request(raw, host)
            async with asyncio.timeout(limits.HTTP_SECONDS.value):
                await loop.sock_sendall(connection, _encode(answer, head=head))
            if answer.connection == _KEEP_ALIVE:
                self._lobby.admit(connection.dup(), host, if_late="")  # this task's socket ends with it
                return
            # Closing with unread data would reset the connection, and the caller could lose the answer.
            connection.shutdown(socket.SHUT_WR)
            connection.recv(_UNREAD_BYTES)
        except TimeoutError:
            limits.hit(limits.HTTP_SECONDS)  # the caller does not read the answer
        except OSError:
            pass  # the caller went away, or has sent nothing more
        finally:
            counting.cancel()
            self._unanswered.remove(task)

    def _count(self, task: asyncio.Task[None], host: str) -> None:
        self._unanswered.put(task, host)
        if len(self._unanswered) > limits.HTTP_CONNECTIONS.value:
            limits.hit(limits.HTTP_CONNECTIONS)
            oldest = self._unanswered.oldest_of(self._unanswered.heaviest())
            self._unanswered.remove(oldest)
            oldest.cancel()

    async def _handle_request(self, raw: bytes, host: str) -> tuple[Answer, bool]:
        head, end, _ = raw.partition(_END_OF_HEAD)
        if not end:
            limits.hit(limits.HTTP_HEADER_BYTES)
            return text(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, "request headers too large"), False
        try:
            method, target, headers = _parse(head)
        except ValueError as error:
            return text(HTTPStatus.BAD_REQUEST, f"bad request: {error}"), False
        try:
            answer = await self._answer(method, target, headers, host)
        except Exception:
            log.exception("page_failed", path=printable(target.partition("?")[0]))
            answer = text(HTTPStatus.INTERNAL_SERVER_ERROR, "this page has failed; peerd's log says why")
        return answer, method == "HEAD"

    async def _answer(self, method: str, target: str, headers: Mapping[str, str], address: str) -> Answer:
        if method not in {"GET", "HEAD"}:
            return text(HTTPStatus.METHOD_NOT_ALLOWED, "only GET and HEAD are allowed")
        path, _, query = target.partition("?")
        first, _, rest = path.strip("/").partition("/")
        if first in {"", "debug"}:
            refused = await self._authorise(headers, address)
            if refused:
                return text(*refused)
            if not first:
                return await self._page(dict(parse_qsl(query)))
            answer = await self._view(rest, query)
            return (
                answer._replace(connection=_KEEP_ALIVE)
                if headers.get("connection") == _KEEP_ALIVE
                else answer
            )
        if (first, rest) == ("metrics", ""):
            return await self._scrape(address)
        return self._open("/".join(filter(None, (first, rest))))

    async def _scrape(self, address: str) -> Answer:
        """Anybody may ask, so addresses take turns, and scrapes get at most a quarter of the time.

        A scrape pauses between its steps, so that changes do not wait for it. If a busy peerd makes a pause
        longer, the scrape skips the next ones. So it does not time out.
        """
        async with self._scrapes.take(address, sys.maxsize):  # `_count` limits how many wait
            await asyncio.sleep(self._next_step - time.monotonic())
            steps, self._next_step = self._metrics(), time.monotonic()
            while True:
                began = time.thread_time()  # not the clock, or a pause of the process would count as work
                try:
                    next(steps)
                except StopIteration as end:
                    return Answer(HTTPStatus.OK, "text/plain; version=0.0.4; charset=utf-8", end.value)
                finally:
                    self._next_step += 4 * (time.thread_time() - began)
                if (pause := self._next_step - time.monotonic()) > 0:
                    await asyncio.sleep(pause)

    def _open(self, path: str) -> Answer:
        """Return a page that needs no authorisation."""
        if path == "ready":
            reason = self._ready()
            return text(HTTPStatus.SERVICE_UNAVAILABLE, reason) if reason else text(HTTPStatus.OK, "ready")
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


def _left(_arrival: Arrival, reason: str) -> None:
    if reason == LATE:
        limits.hit(limits.HTTP_SECONDS)


def _json(value: object) -> Answer:
    return Answer(HTTPStatus.OK, "application/json", json_lines(value))


def _parse(raw: bytes) -> tuple[str, str, dict[str, str]]:
    lines = raw.decode("latin-1").split("\r\n")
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
        f"Connection: {answer.connection}",
        "Cache-Control: no-store",
        "X-Content-Type-Options: nosniff",
        "X-Frame-Options: DENY",
        "Referrer-Policy: no-referrer",
        "Cross-Origin-Opener-Policy: same-origin",
        "Cross-Origin-Resource-Policy: same-origin",
        f"Content-Security-Policy: {answer.policy}",
    )
    return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + (b"" if head else answer.body)
