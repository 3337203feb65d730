"""The read-only Kubernetes API of the mirrors: list and watch, over HTTP/2 with TLS.

Only over HTTP/2 does client-go send pings, and so leave a replica that has gone silent. It waits up to a
minute after errors, but comes back at once after a watch that ends normally. So a replica that wants istiod
elsewhere sends GOAWAY and ends the watch.
"""

import asyncio
import hmac
import re
import ssl
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from http import HTTPStatus
from itertools import islice
from urllib.parse import parse_qsl

import msgspec
import structlog

from peerd.addon.mirror_server.kubeconfigs import MirrorCredentials, SecretEntry
from peerd.addon.mirror_server.manifests import KINDS
from peerd.addon.mirror_server.peer_state import ListVersion, PeerSyncState
from peerd.addon.mirror_server.store import PLURALS, Event, MirrorCollection, MirrorStore, WatchQueue, stored
from peerd.limits import MIRROR_REQUESTS, MIRROR_SEND_S, hit
from peerd.model.istio_faults import version_of_istiod
from peerd.model.versions import Version
from peerd.transport.address import host_of
from peerd.transport.base import Allowance
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.http2_stream import Http2Stream
from peerd.transport.log_limit import LogLimit
from peerd.transport.tasks import is_set_within
from peerd.transport.tls import TlsMaterial, context_by_name, named_context

log = structlog.get_logger("peerd.mirror")

_GATEWAY_API = "gateway.networking.k8s.io"
_CRDS = "customresourcedefinitions"
_KINDS = KINDS | {
    "secrets": ("v1", "Secret"),
    _CRDS: ("meta.k8s.io/v1", "PartialObjectMetadata"),
}
_GATEWAY_CRD = stored(
    {
        "apiVersion": "meta.k8s.io/v1",
        "kind": "PartialObjectMetadata",
        "metadata": {
            "name": f"gateways.{_GATEWAY_API}",
            "annotations": {f"{_GATEWAY_API}/bundle-version": "v1.5.0"},
        },
    }
)
_KUBERNETES = {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
_PATH = re.compile(
    r"/(?P<name>[-.\w]{1,253})/(?P<id>[-.\w]{1,253})/(version|apis?/(?P<api>([-.\w]+/)?v\w+)"
    r"(?P<namespace>/namespaces/[-\w]+)?/(?P<plural>\w{1,63}))",
    re.ASCII,
)
_OF_REVISION = re.compile(r"metadata\.name=(istio-[-a-z0-9]{1,63})")
_JSON = {"content-type": "application/json"}
_ISTIOD = Allowance("istiod", trusted=True, lasting=True)
_OBJECTS_AT_ONCE = 200
_LONGEST_WATCH = 600  # seconds, like the next three
_CATCH_UP_TIMEOUT = 10.0
_CATCH_UP_INTERVAL = 0.25
_SHORTEST_WATCH = 2.0  # client-go takes a watch of under a second without events for an error


class _RequestRefusedError(Exception):
    """Ends a request with an HTTP error status and a message."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


class _RetryError(_RequestRefusedError):
    """A refusal that makes istiod try again. A healthy istiod gets these too, so they are not logged."""


@dataclass(eq=False)
class _IstiodRequest:
    """One open list or watch request for one kind of object in one mirror."""

    stream: Http2Stream
    entry: SecretEntry
    plural: str
    api_version: str
    query: dict[str, str]
    watch: WatchQueue
    began: float
    follows: bool = False  # the client has all objects, and now watches their changes

    @property
    def age(self) -> float:
        """The seconds since the request arrived."""
        return asyncio.get_running_loop().time() - self.began

    @property
    def seconds_left(self) -> float:
        """The seconds until a watch must end, by the client's `timeoutSeconds` or else by our default."""
        asked = self.query.get("timeoutSeconds", "")
        return (int(asked) if re.fullmatch(r"[1-9][0-9]{0,2}", asked) else _LONGEST_WATCH) - self.age

    @property
    def istiod_version(self) -> Version:
        return version_of_istiod(self.stream.metadata.get("user-agent", ""))

    def asks(self, parameter: str) -> bool:
        """Return whether a Boolean query parameter, such as `watch`, is true."""
        return self.query.get(parameter) in {"true", "1"}

    def reconnect(self) -> None:
        """End the watch and send GOAWAY, so that the client dials again and may reach another replica."""
        self.stream.refuse_more_streams()
        self.watch.end()


class MirrorApi:
    """The HTTPS server that answers istiod's list and watch requests from *store*.

    Each mirror is at `/<name>/<cluster id>/`. *peer_state* returns how current this replica's data for a
    mirror is. *began* is called when a client without earlier data has received its first list.
    """

    def __init__(
        self,
        address: str,
        store: MirrorStore,
        peer_state: Callable[[str], PeerSyncState] = lambda _name: PeerSyncState(),
        began: Callable[[SecretEntry, Version], None] = lambda _entry, _version: None,
    ) -> None:
        self._store = store
        self._peer_state = peer_state
        self._began = began
        self._accepted: dict[MirrorCredentials, ssl.SSLContext] = {}
        self._requests: dict[_IstiodRequest, None] = {}  # ordered, so that a simulation can be repeated
        self._log_limit = LogLimit()
        self._server = Http2Server(
            address,
            {},
            options=replace(FOR_ZTUNNELS, max_age=0.0),
            context=context_by_name(self._context),
            plain=self._handle,
        )

    async def start(self) -> str:
        """Start listening, and return the bound address. Raises OSError."""
        return await self._server.start()

    async def close(self, grace: float) -> None:
        """End all watches and stop the server. Open requests get *grace* seconds to finish."""
        for request in self._requests:
            request.reconnect()
        await self._server.close(grace)

    def accept(self, accepted: Iterable[MirrorCredentials]) -> None:
        """Set the credentials that clients may use, and end the watches that use any others."""
        self._accepted = {
            credentials: self._accepted.get(credentials)
            or named_context(TlsMaterial(credentials.certificate, credentials.key, b""))
            for credentials in set(accepted)
        }
        for request in self._requests:
            if request.entry.credentials not in self._accepted:
                request.reconnect()

    def reconnect(self, names: set[str]) -> None:
        """Make the clients that watch these mirrors dial again, so that they may reach another replica."""
        for request in self._requests:
            if request.entry.name in names and request.follows and request.age > _SHORTEST_WATCH:
                request.reconnect()

    def readers(self) -> dict[SecretEntry, list[int]]:
        """Return the number of synced watches for each entry of the Secret, by kind as in PLURALS.

        An istiod that has synced a mirror has one watch of each kind.
        """
        counts: dict[SecretEntry, list[int]] = {}
        for request in self._requests:
            if request.follows and request.plural in PLURALS:
                counts.setdefault(request.entry, [0] * len(PLURALS))[PLURALS.index(request.plural)] += 1
        return counts

    def istiod_versions(self) -> tuple[Version, ...]:
        """Return the versions of the istiods that watch here. An empty version is an unknown one."""
        agents = {request.stream.metadata.get("user-agent", "") for request in self._requests}
        return tuple(sorted(set(map(version_of_istiod, agents))))

    def _context(self, server_name: str) -> ssl.SSLContext | None:
        """Return the TLS context with the certificate for this SNI, or None if no credentials match."""
        domain = server_name.partition(".")[2]
        return next((context for own, context in self._accepted.items() if own.domain == domain), None)

    async def _handle(self, stream: Http2Stream, method: str) -> None:
        """Answer one HTTP request. If it is refused, log that and send a Kubernetes Status error."""
        try:
            try:
                await self._answer(stream, method)
            except _RequestRefusedError as refusal:
                if not isinstance(refusal, _RetryError):
                    self._log(stream, method, str(refusal))
                await _refuse(stream, refusal)
            await stream.half_close()
        except TimeoutError:
            hit(MIRROR_SEND_S)

    def _log(self, stream: Http2Stream, method: str, reason: str) -> None:
        """Log a refused request, at a limited rate for each client address."""
        if (more := self._log_limit.allow(host_of(stream.remote))) is not None:
            asked = f"{method} {stream.method.partition('?')[0]}"[:200]
            log.warning("caller_refused", remote=stream.remote, method=asked, reason=reason, **more)

    async def _answer(self, stream: Http2Stream, method: str) -> None:
        """Authenticate a request, and serve the version, list or watch that its path names.

        Raises _RequestRefusedError for any other method than GET, an unknown path or too many open requests.
        """
        credentials = self._authenticate(stream)
        if method != "GET":  # above all a TokenReview, whose answer istiod would believe
            raise _RequestRefusedError(HTTPStatus.FORBIDDEN, "a mirror can only be read")
        if len(self._requests) >= MIRROR_REQUESTS.value:
            hit(MIRROR_REQUESTS)
            raise _RequestRefusedError(
                HTTPStatus.TOO_MANY_REQUESTS, f"limit {MIRROR_REQUESTS.name} is reached"
            )
        path, _, query = stream.method.partition("?")
        match = _PATH.fullmatch(path)
        if match is None or (match["namespace"] and match["plural"] in KINDS.keys() - {"configmaps"}):
            raise _RequestRefusedError(
                HTTPStatus.NOT_FOUND, "a mirror has only lists of all objects of a kind"
            )
        if (plural := match["plural"]) is None:
            stream.send_headers({":status": "200", **_JSON})
            await _send(stream, msgspec.json.encode(_KUBERNETES))
            return
        stream.admit(_ISTIOD)
        entry, now = SecretEntry(match["id"], match["name"], credentials), asyncio.get_running_loop().time()
        # Older istiods ask for Gateways of v1beta1.
        version = _KINDS[plural][0] if plural in _KINDS and plural != "gateways" else match["api"]
        request = _IstiodRequest(stream, entry, plural, version, dict(parse_qsl(query)), WatchQueue(), now)
        self._requests[request] = None
        try:
            if plural in _KINDS:
                with self._store.watching(entry.name, plural, request.watch) as collection:
                    await self._serve_collection(request, collection)
            else:
                await _serve_other_kind(request)
        finally:
            del self._requests[request]

    def _authenticate(self, stream: Http2Stream) -> MirrorCredentials:
        """Return the credentials whose bearer token the request has, or refuse it with status 401."""
        presented = stream.metadata.get("authorization", "").encode(errors="replace")
        for credentials in self._accepted:
            if hmac.compare_digest(presented, f"Bearer {credentials.token}".encode()):
                return credentials
        raise _RequestRefusedError(HTTPStatus.UNAUTHORIZED, "the token is not that of the mirrors' Secret")

    async def _serve_collection(self, request: _IstiodRequest, collection: MirrorCollection) -> None:
        """Serve a list or watch of *collection*: send its objects, and for a watch all later changes.

        A watch that resumes gets no objects, or status 410 if the collection has changed. A client with newer
        data than this replica's is sent to another replica.
        """
        # Refuse only the Pods. If istiod waited for the Namespaces, it would register the cluster too late,
        # after we had removed it. Status 429 would keep client-go retrying for 10 s after that removal, and
        # istiod reads no further change of the Secret meanwhile.
        if request.plural == "pods" and self._peer_state(request.entry.name).is_withheld:
            raise _RetryError(HTTPStatus.SERVICE_UNAVAILABLE, "this cluster only wakes istiod")
        client_version = ListVersion.parse(request.query.get("resourceVersion", ""))
        if not await self._catch_up(request, client_version, collection):
            request.reconnect()
            if not request.asks("watch"):
                raise _RetryError(HTTPStatus.TOO_MANY_REQUESTS, "this replica knows less than the caller")
            request.stream.send_headers({":status": "200", **_JSON})
            return
        resumes = (
            client_version is not None and request.asks("watch") and not request.asks("sendInitialEvents")
        )
        if client_version is not None and resumes and client_version.digest != collection.digest:
            raise _RetryError(HTTPStatus.GONE, "the mirror has changed; list it again")
        request.stream.send_headers({":status": "200", **_JSON})
        # No await until the copy is made: the version and all later events must fit it.
        request.watch.events.clear()
        objects = [_GATEWAY_CRD] if request.plural == _CRDS else list(collection.objects.values())
        texts = (item.text for item in ([] if resumes else objects))
        version = self._version(request, collection)
        if request.asks("watch"):
            added = ((b"ADDED", text) for text in texts)
            await _send_events(request, added, version, ends_list=request.asks("sendInitialEvents"))
        else:
            await _send_list(request, texts, version)
        del objects, texts
        if client_version is None:
            self._began(request.entry, request.istiod_version)
        if request.asks("watch"):
            await self._follow(request, collection)

    async def _catch_up(
        self, request: _IstiodRequest, client_version: ListVersion | None, collection: MirrorCollection
    ) -> bool:
        """Wait briefly while the client's data is newer than this replica's. Return whether to serve it."""
        while (peer_state := self._peer_state(request.entry.name)).is_behind(
            client_version, collection.digest
        ):
            timeout = _SHORTEST_WATCH if peer_state.is_connected_elsewhere else _CATCH_UP_TIMEOUT
            if request.watch.is_over or request.age > timeout:
                return False
            await asyncio.sleep(_CATCH_UP_INTERVAL)
        return not request.watch.is_over

    async def _follow(self, request: _IstiodRequest, collection: MirrorCollection) -> None:
        """Send each change of *collection* as a watch event, until the watch times out or is ended."""
        watch = request.watch
        request.follows = True
        while await is_set_within(watch.woken, request.seconds_left) and not watch.is_over:
            watch.woken.clear()
            events, watch.events = watch.events, []
            await _send_events(request, iter(events), self._version(request, collection))

    def _version(self, request: _IstiodRequest, collection: MirrorCollection) -> ListVersion:
        """Return the `resourceVersion` of a list or bookmark: the time of our data, and its digest."""
        peer_state = self._peer_state(request.entry.name)
        return ListVersion(max(peer_state.known_at, peer_state.partly_known_at), collection.digest)


async def _serve_other_kind(request: _IstiodRequest) -> None:
    """Answer with an empty list, or an idle watch, for a kind that mirrors do not have.

    A newer istiod may ask for such a kind, and would use no part of a mirror until it has this list. A
    streamed list is refused, because its last bookmark needs the kind's name, which we cannot know.
    """
    if request.asks("sendInitialEvents"):
        raise _RetryError(HTTPStatus.BAD_REQUEST, "ask for an ordinary list of this kind")
    request.stream.send_headers({":status": "200", **_JSON})
    if request.asks("watch"):
        await is_set_within(request.watch.woken, request.seconds_left)
    else:
        await _send(request.stream, b'{"metadata":{"resourceVersion":"1"},"items":[]}')


async def _send(stream: Http2Stream, data: bytes) -> None:
    """Write *data* to the response body. Raises TimeoutError if the client does not read it in time."""
    async with asyncio.timeout(MIRROR_SEND_S.value):
        await stream.send_body(data)


async def _send_objects(request: _IstiodRequest, pieces: Iterator[bytes]) -> None:
    """Send encoded objects in batches, with the API version and ConfigMap name that the client asks for."""
    own_version = _KINDS[request.plural][0]
    asked = _OF_REVISION.fullmatch(request.query.get("fieldSelector", ""))
    while batch := list(islice(pieces, _OBJECTS_AT_ONCE)):
        data = b"".join(batch)
        if request.api_version != own_version:
            data = data.replace(f'"{own_version}"'.encode(), f'"{request.api_version}"'.encode())
        if asked and request.plural == "configmaps":  # each revision has its own name for the mesh's
            data = data.replace(b'"name":"istio"', f'"name":"{asked[1]}"'.encode())
        await _send(request.stream, data)
        if len(batch) == _OBJECTS_AT_ONCE:
            await asyncio.sleep(0)


async def _send_events(
    request: _IstiodRequest, events: Iterator[Event], version: ListVersion, *, ends_list: bool = False
) -> None:
    """Send watch events, and then a bookmark with *version* if the client allows bookmarks.

    With *ends_list*, the bookmark marks the end of the initial events.
    """
    await _send_objects(request, (b'{"type":"%b","object":%b}\n' % event for event in events))
    if request.asks("allowWatchBookmarks"):
        annotations = {"k8s.io/initial-events-end": "true"} if ends_list else {}
        bookmark = {
            "apiVersion": request.api_version,
            "kind": _KINDS[request.plural][1],
            "metadata": {"resourceVersion": str(version), "annotations": annotations},
        }
        await _send(request.stream, msgspec.json.encode({"type": "BOOKMARK", "object": bookmark}) + b"\n")


async def _send_list(request: _IstiodRequest, texts: Iterator[bytes], version: ListVersion) -> None:
    """Send the encoded objects *texts* as one Kubernetes List with the `resourceVersion` *version*."""
    head = {
        "apiVersion": request.api_version,
        "kind": f"{_KINDS[request.plural][1]}List",
        "metadata": {"resourceVersion": str(version)},
    }
    await _send(request.stream, msgspec.json.encode(head)[:-1] + b',"items":[')
    await _send_objects(request, (b"," + text if index else text for index, text in enumerate(texts)))
    await _send(request.stream, b"]}")


async def _refuse(stream: Http2Stream, refusal: _RequestRefusedError) -> None:
    """Send *refusal* as a Kubernetes Status error. Status 429 also gets a Retry-After header."""
    code = refusal.status
    retry = {"retry-after": "1"} if code is HTTPStatus.TOO_MANY_REQUESTS else {}
    stream.send_headers({":status": str(code.value), **_JSON, **retry})
    status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code.value}
    reason = {"reason": code.phrase.replace(" ", ""), "message": str(refusal)}
    await _send(stream, msgspec.json.encode(status | reason))
