"""The real `ApiTransport`: it sends requests to an API server over HTTP/1.1, with aiohttp (D44)."""

import asyncio
import io
import os
import socket
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any
from weakref import WeakKeyDictionary

import aiohttp
from aiohttp.connector import Connection

from peerd import __version__
from peerd.files import read_file
from peerd.kube.access import Access, from_kubeconfig, from_service_account
from peerd.kube.base import (
    ALL_PODS,
    FORBIDDEN,
    PROTOBUF,
    UNAUTHORIZED,
    ApiError,
    ApiUnreachableError,
    Response,
)
from peerd.kube.kubeconfig import CredentialsError, choose_proxy, impersonation, read_kubeconfig
from peerd.kube.login import log_in
from peerd.limits import API_ANSWER_BYTES, API_LINE_BYTES, hit
from peerd.model.json_depth import shallow
from peerd.transport.https import https_context
lazy from peerd.kube.pod_events import read_status  # commands never ask for protobuf

_RELOAD_SECONDS = 1.0  # the shortest time between two reads of the credentials
_CONNECT_SECONDS = 10.0
# The kernel ends a connection whose far end has not answered for 20 s. Not every system has each option.
_TCP_OPTIONS = {"TCP_KEEPIDLE": 8, "TCP_KEEPINTVL": 3, "TCP_KEEPCNT": 4, "TCP_USER_TIMEOUT": 20_000}
# A watch is replaced at least 5 s after its server fell silent. Unused connections to that server must be
# gone by then, or the next request would hang too.
_UNUSED_SECONDS = 4.0
_PIECE_BYTES = 64 << 10  # reading a stream in larger pieces doubles the page faults of a start
_HEADERS = {
    "Accept": "application/json",
    # Compression costs the API server CPU time. Inside a cluster, that matters more than bandwidth.
    "Accept-Encoding": "identity",
    "User-Agent": f"peerd/{__version__}",
}
_HEADERS_FOR_PROTOBUF = {**_HEADERS, "Accept": f"{PROTOBUF},application/json"}
_LARGE_BODY = 1 << 20  # bytes


class Credentials:
    """The address and credentials of one API server, and an HTTP session that uses them.

    By default, the credentials come from the Pod's service account, whose token is read again every minute.
    With *kubeconfig*, they come from *context* in that file. An empty *context* means the current context.
    The credentials are read again when the server refuses them.
    """

    def __init__(self, kubeconfig: str = "", context: str = "") -> None:
        self._kubeconfig = kubeconfig
        self._context = context
        self._access = Access("")
        self._loading = asyncio.Lock()
        self._loaded_at = 0.0
        self._impersonation: list[tuple[str, str]] = []
        self._proxy = ""
        self._session: aiohttp.ClientSession | None = None
        self._session_inputs: tuple[object, ...] = ()

    async def load(self) -> None:
        """Read the configuration; raises CredentialsError."""
        files = await asyncio.to_thread(read_kubeconfig, self._kubeconfig) if self._kubeconfig else None
        try:
            if files is not None:
                cluster, user = files.choose(self._context)
                headers = list(impersonation(user))
                proxy = choose_proxy(cluster["server"], cluster.get("proxy-url", ""), os.environ)
                if plugin := user.pop("exec", None):
                    user |= await log_in(plugin, cluster)
                access = await from_kubeconfig(cluster, user)
            else:
                access = await asyncio.to_thread(from_service_account, os.environ)
                headers, proxy = [], choose_proxy(access.host, "", os.environ)
            inputs = await asyncio.to_thread(_session_inputs, access)
        except Exception as error:  # the library raises errors of many types
            raise CredentialsError(f"{self._origin}: {error}") from error
        self._access, self._impersonation, self._proxy = access, headers, proxy
        self._loaded_at = asyncio.get_running_loop().time()
        if self._session is None or inputs != self._session_inputs:
            previous = self._session
            try:
                self._session = _open_session(access)
            except OSError as error:  # includes ssl.SSLError
                raise CredentialsError(f"{self._origin}: unusable certificates: {error}") from error
            self._session_inputs = inputs
            if previous is not None:
                await previous.close()

    async def renew(self) -> None:
        """Read the configuration again after authentication failed. Concurrent callers share one read."""
        called_at = asyncio.get_running_loop().time()
        async with self._loading:
            if called_at - self._loaded_at >= _RELOAD_SECONDS:
                try:
                    await self.load()
                except CredentialsError as error:
                    raise ApiUnreachableError(str(error)) from error

    @property
    def host(self) -> str:
        """The server's URL: scheme, host name and port."""
        return self._access.host

    async def request(self, method: str, path: str, **options: Any) -> aiohttp.ClientResponse:
        """Send a request with the credentials; the caller must release the response."""
        session, options = await self._prepare(options)
        return await session.request(method, self.host + path, **options)

    async def websocket(
        self, path: str, *, query: Mapping[str, str], protocol: str
    ) -> aiohttp.ClientWebSocketResponse:
        """Open a WebSocket with the subprotocol *protocol*; raises ApiUnreachableError."""
        session, options = await self._prepare({"params": query})
        try:
            opened: aiohttp.ClientWebSocketResponse = await session.ws_connect(
                self.host + path, protocols=(protocol,), **options
            )
        except aiohttp.WSServerHandshakeError as error:
            reason = f"the API server answered {error.status}"
            if error.status == FORBIDDEN:
                reason += "; your account needs the verbs get and create on this resource"
            raise ApiUnreachableError(f"{path}: {reason}") from error
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise ApiUnreachableError(f"{self.host}: {str(error) or type(error).__name__}") from error
        return opened

    async def _prepare(self, options: dict[str, Any]) -> tuple[aiohttp.ClientSession, dict[str, Any]]:
        session = self._session
        if session is None:
            raise ApiUnreachableError(f"{self._origin}: not loaded")
        headers = [*options.get("headers", {}).items(), *self._impersonation]
        token = await self._access.authorization()
        if token:
            headers.append(("Authorization", token.strip()))
        options = {**options, "headers": headers}
        if self._proxy:
            options["proxy"] = self._proxy
        if self._access.tls_server_name:
            options["server_hostname"] = self._access.tls_server_name
        return session, options

    async def close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()

    @property
    def _origin(self) -> str:
        return f"kubeconfig {self._kubeconfig}" if self._kubeconfig else "service account of this Pod"


class _Connector(aiohttp.TCPConnector):
    """When it is closed, it also aborts the connections that are still in their TLS shutdown.

    aiohttp forgets these connections. If a command ended during a shutdown, the socket would stay open.
    """

    def __init__(self, tls: ssl.SSLContext) -> None:
        super().__init__(limit=0, ssl=tls, keepalive_timeout=_UNUSED_SECONDS, socket_factory=_open_socket)
        self._opened: WeakKeyDictionary[asyncio.Protocol, asyncio.Transport] = WeakKeyDictionary()

    async def connect(self, *arguments: Any, **options: Any) -> Connection:
        connection = await super().connect(*arguments, **options)
        if connection.protocol is not None and connection.transport is not None:
            self._opened[connection.protocol] = connection.transport
        return connection

    async def close(self, *, abort_ssl: bool = False) -> None:
        for transport in list(self._opened.values()):
            with suppress(AttributeError):  # asyncio raises it if the transport was closed twice
                transport.abort()
        await super().close(abort_ssl=abort_ssl)


def _open_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    opened = socket.socket(*address[:3])
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _TCP_OPTIONS.items():
        with suppress(AttributeError, OSError):
            opened.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return opened


def _open_session(access: Access) -> aiohttp.ClientSession:
    """Open an HTTP session to the API server.

    The session ignores the environment: aiohttp would send the passwords of `.netrc`.
    """
    tls = https_context(access.ca_file)
    if access.cert_file:
        tls.load_cert_chain(access.cert_file, access.key_file)
    if not access.verify_ssl:
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    return aiohttp.ClientSession(connector=_Connector(tls), read_bufsize=2 << 20)


def _session_inputs(access: Access) -> tuple[object, ...]:
    """Return the settings of a session. If one of them changes, the session needs new connections."""
    files = (access.ca_file, access.cert_file, access.key_file)
    return (
        access.host,
        access.verify_ssl,
        access.tls_server_name,
        *(read_file(file) if file else b"" for file in files),
    )


class HttpTransport:
    """An `ApiTransport` that reads its credentials again when the server refuses them.

    A tenant can store thousands of levels in an object's status or `managedFields`. One such object must not
    make a whole list unreadable, so the levels beyond `document_depth` are left out.
    """

    def __init__(self, credentials: Credentials, *, compressed: bool = False) -> None:
        """Commands ask for *compressed* lists, like kubectl. A plain one has a chunk for each object."""
        self._credentials = credentials
        self._headers = {**_HEADERS, "Accept-Encoding": "gzip"} if compressed else _HEADERS

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        content_type: str = "application/json",
        timeout: float = 30.0,  # noqa: ASYNC109 (as in ApiTransport)
        protobuf: bool = False,
    ) -> Response:
        headers = _HEADERS_FOR_PROTOBUF if protobuf else self._headers
        if body:
            headers = {**headers, "Content-Type": content_type}
        limits = aiohttp.ClientTimeout(total=timeout, sock_connect=_CONNECT_SECONDS)
        async with self._open(method, path, query, headers, limits=limits, body=body) as response:
            pieces, size = [], 0
            async for piece in response.content.iter_any():
                size += len(piece)
                if size > API_ANSWER_BYTES.value:
                    hit(API_ANSWER_BYTES)
                    raise ApiUnreachableError(f"{method} {path}: more than {API_ANSWER_BYTES.value} bytes")
                pieces.append(piece)
            answer = b"".join(pieces)
            if response.content_type == "application/json":
                answer = shallow(answer)
            elif response.content_type == PROTOBUF and response.status != 200:
                answer = read_status(answer)
            return Response(response.status, answer, _retry_after(response))

    async def stream(self, path: str, *, query: Mapping[str, str]) -> AsyncGenerator[list[bytes]]:
        limits = aiohttp.ClientTimeout(total=None, sock_connect=_CONNECT_SECONDS)
        headers = _HEADERS_FOR_PROTOBUF if path == ALL_PODS else _HEADERS
        async with self._open("GET", path, query, headers, limits=limits) as response:
            split = _frames if response.content_type == PROTOBUF else _lines
            if response.status != 200:
                body = await response.content.read(64 * 1024)
                body = read_status(body) if split is _frames else body
                raise ApiError(f"watch {path}", Response(response.status, body, _retry_after(response)))
            try:
                async for events in split(response.content.iter_chunked(_PIECE_BYTES), path):
                    yield events
            finally:
                _abort(response)

    async def close(self) -> None:
        await self._credentials.close()

    @asynccontextmanager
    async def _open(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None,
        headers: Mapping[str, str],
        *,
        limits: aiohttp.ClientTimeout,
        body: bytes = b"",
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request, read the head of its response, and turn every error into ApiUnreachableError."""

        async def send() -> aiohttp.ClientResponse:
            # aiohttp sends a file in pieces, and warns about bytes of this size.
            data = io.BytesIO(body) if len(body) > _LARGE_BODY else body or None
            return await self._credentials.request(
                method, path, params=query, headers=headers, data=data, timeout=limits
            )

        try:
            try:
                response = await send()
            except aiohttp.ClientConnectorCertificateError:
                await self._credentials.renew()  # the server's CA may have changed
                response = await send()
            if response.status == UNAUTHORIZED:
                response.release()
                await self._credentials.renew()
                response = await send()
            async with response:
                yield response
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            reason = str(error) or type(error).__name__
            raise ApiUnreachableError(f"{self._credentials.host}: {reason}") from error


def _abort(response: aiohttp.ClientResponse) -> None:
    """Close the connection of an unfinished stream at once, without a TLS shutdown."""
    connection = response.connection  # None if the stream was read to its end
    if connection is not None and connection.transport is not None:
        connection.transport.abort()


async def _lines(pieces: AsyncIterator[bytes], path: str) -> AsyncIterator[list[bytes]]:
    """Split a stream into lines, and yield the lines of each chunk; the last line may have no newline."""
    begun: list[bytes] = []  # pieces of an unfinished line
    size = 0
    async for piece in pieces:
        first, *rest = piece.split(b"\n")
        begun.append(first)
        size += len(first)
        if rest:
            *complete, last = rest
            lines = [shallow(line) for line in (b"".join(begun), *complete) if line]
            begun, size = [last], len(last)
            if lines:
                yield lines
        if size > API_LINE_BYTES.value:
            hit(API_LINE_BYTES)
            raise ApiUnreachableError(f"watch {path}: a line of more than {API_LINE_BYTES.value} bytes")
    line = b"".join(begun)
    if line:
        yield [shallow(line)]


async def _frames(pieces: AsyncIterator[bytes], path: str) -> AsyncIterator[list[bytes]]:
    """Like `_lines`, but for protobuf messages. Each message has a length prefix of four bytes."""
    begun = b""
    async for piece in pieces:
        begun += piece
        start = 0
        messages = []
        while len(begun) >= start + 4:
            end = start + 4 + int.from_bytes(begun[start : start + 4])
            if end - start > API_LINE_BYTES.value:
                hit(API_LINE_BYTES)
                raise ApiUnreachableError(f"watch {path}: an event of more than {API_LINE_BYTES.value} bytes")
            if end > len(begun):
                break
            messages.append(begun[start + 4 : end])
            start = end
        begun = begun[start:]
        if messages:
            yield messages


def _retry_after(response: aiohttp.ClientResponse) -> float:
    text = response.headers.get("Retry-After", "")
    return float(text) if text.isdecimal() else 0.0
