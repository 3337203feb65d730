"""Follow all objects of one kind: list them, then watch them, until cancelled.

The handler receives every change once. Rules:

1. An object is gone if the server says so. It is also gone if a complete list from the same cluster lacks it
   (peerd/kube/watched_server.py). A failed request never removes an object.
2. A kind is gone if its CustomResourceDefinition is gone. A 404 for the kind is not enough, because it may
   come from a server that is still starting.
3. A broken watch continues from its last version. The reflector lists everything again if the server no
   longer knows that version (code 410, in the response or in an event). It also lists again if the server
   went back to an older version, if events cannot be ordered, or if a watch keeps failing at an unreadable
   event. During the new list, the handler keeps the known objects and receives only the differences.
4. Lists are streamed if the server supports that (`sendInitialEvents`), and paged otherwise.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping
from contextlib import aclosing

from peerd.kube.base import (
    ALL_PODS,
    EXPIRED,
    FORBIDDEN,
    NOT_FOUND,
    UNAUTHORIZED,
    ApiError,
    ApiUnreachableError,
    is_absent,
)
from peerd.kube.known import KnownObjects, News
from peerd.kube.messages import (
    Event,
    MalformedResponseError,
    ObjectVersion,
    read_event,
    read_page,
    version_number,
)
from peerd.kube.pod_events import is_protobuf, read_pod_event, read_pod_page
from peerd.kube.resources import CRD, Resource
from peerd.kube.watched_server import WatchedServer
from peerd.limits import LIST_PAGE_OBJECTS
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.record import Record
from peerd.model.retry import Backoff
from peerd.transport.tasks import Slice, cancel_all

RETRY_FIRST, RETRY_LONGEST = 0.25, 30.0
"""Seconds between two attempts to read from an API server: the first wait, and the longest."""
WATCH_SECONDS = (18.0, 23.0)
"""The server ends a watch after a random time in this range, so that not all watches restart at once.

That end proves that the server is alive. HTTP/1.1 has no pings, and a proxy answers TCP keepalives itself.
"""
SILENCE_SECONDS = 28.0
"""A watch that has neither delivered an event nor ended for this long is replaced, because it may be dead."""
STREAM_SECONDS = 600
"""Time limit for a watch that begins with a list of all objects."""
RECHECK_SECONDS = 450.0
"""How often to check the server's history while no watch breaks. The check reads from etcd."""
PAGE_SECONDS = 60.0
"""Time limit for one page of a list."""
ABSENT_SECONDS = (5.0, 10.0)
"""How often to look for the CustomResourceDefinition of an absent kind."""
_TIMER_ERROR = 0.05  # seconds
_CANNOT_STREAM = frozenset({400, 422})  # how servers refuse `sendInitialEvents`
_PAGED_AFTER = 3
"""After this many failures in a row, use a paged list, because the stream may hold an unreadable event."""
_REPORTED_AFTER = 3  # the handler is told of a problem after this many failures in a row


class Target(Record, frozen=True):
    """The resource to follow. The reflector uses the first API version in *versions* that the server serves.

    An empty `namespace` means all namespaces. `field_selector` is the API's `fieldSelector`. `defined` is
    true if the kind comes from a CustomResourceDefinition. Such a kind may be absent.
    """

    versions: tuple[Resource, ...]
    namespace: str = ""
    field_selector: str = ""
    defined: bool = False
    label_selector: str = ""

    @property
    def name(self) -> str:
        """`plural.group`, as in kubectl and in CustomResourceDefinitions."""
        first = self.versions[0]
        return f"{first.plural}.{first.group}" if first.group else first.plural


class Handler:
    """Receives what a reflector finds, and by default ignores it. Calls must not block."""

    def put(self, head: ObjectVersion, line: bytes) -> None:
        """Receive a changed object. `peerd.kube.messages.object_in` decodes it from *line*."""

    def put_pod(self, head: ObjectVersion, pod: KubeObject) -> None:
        """Receive a changed Pod that arrived as protobuf."""

    def delete(self, key: ObjectKey) -> None: ...

    def listed(self) -> None:
        """Note that a list is complete, and all existing objects have been delivered."""

    def trouble(self, problem: str) -> None:
        """Receive the reason why the kind cannot be followed now. An empty *problem* means it is solved."""

    def forbidden(self, problem: str) -> None:
        """Note that peerd may not read the kind. This follows `trouble`."""


class ListAgainError(Exception):
    """The reflector must list all objects again. The message says why."""


class Reflector:
    """Follows *target* for *handler*. *events* counts what changed (`peerd.kube.known.KnownObjects`)."""

    def __init__(
        self, server: WatchedServer, target: Target, handler: Handler, events: Counter[str] | None = None
    ) -> None:
        self._server = server
        self._transport = server.transport
        self._target = target
        self._handler = handler
        self._backoff = Backoff(server.random, first=RETRY_FIRST, longest=RETRY_LONGEST)
        self._known = KnownObjects(events)
        self._resource = target.versions[0]
        self._can_stream = True  # true until the server refuses to stream a list
        self._in_pages = True  # false after a paged list has expired: the next list is then read in one piece
        self._uid = ""  # the uid of the cluster that `_known` comes from
        self._just_listed = False  # true from the end of a list until the next watch is started
        self._problem = ""  # the last problem that the handler received
        self.has_kind = False
        """Whether the server had the kind when it was last listed."""

    async def run(self) -> None:
        """Follow until cancelled."""
        while True:
            try:
                if self._known.version:
                    await self._continue_watch()
                else:
                    await self._list()
            except ListAgainError as reason:
                self._known.require_list()
                await self._wait(str(reason))
            except MalformedResponseError as error:
                if self._backoff.failures >= _PAGED_AFTER:
                    self._known.require_list()  # every new watch would fail at the same event
                await self._wait(str(error))
            except ApiUnreachableError as error:
                await self._wait(str(error))
            except ApiError as error:
                await self._refused(error)

    # -- problems ----------------------------------------------------------------------------------------

    async def _refused(self, error: ApiError) -> None:
        if error.status in {EXPIRED, NOT_FOUND}:
            self._known.require_list()
        elif error.status in _CANNOT_STREAM and not self._known.version and self._can_stream:
            self._can_stream = False
            return
        problem = str(error)
        if error.status in {FORBIDDEN, UNAUTHORIZED}:
            problem = f"the API server refuses: {problem}"
            self._report(problem)
        if error.status == FORBIDDEN:
            self._handler.forbidden(problem)
        await self._wait(problem, error.retry_after)

    async def _wait(self, problem: str, at_least: float = 0.0) -> None:
        if self._backoff.failures >= _REPORTED_AFTER:
            self._report(problem)
        await asyncio.sleep(self._backoff.next(at_least))

    def _report(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            self._handler.trouble(problem)

    def _succeeded(self) -> None:
        self._backoff.reset()
        self._report("")

    # -- lists -------------------------------------------------------------------------------------------

    async def _list(self) -> None:
        """Read all objects, or find that the kind does not exist."""
        uid = await self._server.cluster_uid()
        if not uid:
            raise MalformedResponseError(
                f"the API server has no Namespace {self._server.namespace}, the system namespace:"
                " peerd keeps the known objects until that Namespace is back"
            )
        for version in self._target.versions:
            self._resource = version
            try:
                if self._can_stream and self._backoff.failures < _PAGED_AFTER:
                    await self._watch(self._stream_query(), uid)
                else:
                    await self._list_pages(uid)
            except ApiError as error:
                if error.status == NOT_FOUND:
                    continue
                raise
            return
        await self._wait_for_kind(uid)

    async def _list_pages(self, uid: str) -> None:
        """Read a list in pages. The server makes the next page while peerd decodes the present one."""
        self._known.begin_list()
        asked = asyncio.ensure_future(self._get_page(""))
        try:
            while True:
                body = await asked
                version, next_page, events = read_pod_page(body) if is_protobuf(body) else read_page(body)
                if next_page:
                    asked = asyncio.ensure_future(self._get_page(next_page))
                work = Slice()
                for event in events:
                    self._apply_listed(event)
                    await work.pause()
                if not next_page:
                    break
        finally:
            await cancel_all(asked)
            del asked  # it may hold the error: avoid a reference cycle with this frame (D61)
        await self._end_list(version, uid)

    async def _get_page(self, token: str) -> bytes:
        query = self._query()
        if self._in_pages:
            query["limit"] = str(LIST_PAGE_OBJECTS.value)
        if token:
            query["continue"] = token
        path = self._resource.path(self._target.namespace)
        response = await self._transport.request(
            "GET", path, query=query, timeout=PAGE_SECONDS, protobuf=path == ALL_PODS
        )
        if response.status == EXPIRED and token:
            # The server remembers a list only for some minutes: next time read it in one piece.
            self._in_pages = False
            raise ListAgainError("the list expired between two pages")
        if response.status != 200:
            raise ApiError(f"list {self._target.name}", response)
        return response.body

    async def _end_list(self, version: str, uid: str) -> None:
        """Delete the objects missing from a complete list, if the cluster is still the same one."""
        missing = self._known.missing
        if missing:
            now = await self._server.cluster_uid()
            if not now or now != uid:
                raise ListAgainError(
                    f"{len(missing)} {self._target.name} are missing from a list, but the API server has"
                    f" also lost the Namespace {self._server.namespace};"
                    " peerd keeps these objects until that Namespace is back"
                )
        for key in missing:
            self._handler.delete(key)
        self._known.end_list(version)
        self._uid = uid
        self.has_kind = bool(version)
        self._just_listed = self._in_pages = True
        self._succeeded()
        self._handler.listed()

    async def _wait_for_kind(self, uid: str) -> None:
        """Handle a kind that the server does not serve. Without a CustomResourceDefinition, wait for one."""
        if not self._target.defined:
            raise MalformedResponseError(
                f"the API server does not know the built-in resource {self._target.name}"
            )
        undefined = await self._is_undefined()
        if undefined is False or (undefined is None and len(self._known)):
            raise MalformedResponseError(f"the API server does not serve {self._target.name} now")
        self._known.begin_list()
        await self._end_list("", uid)
        while undefined:
            await asyncio.sleep(self._server.random.uniform(*ABSENT_SECONDS))
            undefined = await self._is_undefined()
        if undefined is None:
            await asyncio.sleep(self._server.random.uniform(*ABSENT_SECONDS))

    async def _is_undefined(self) -> bool | None:
        """Return whether the kind has no CustomResourceDefinition; None if peerd lacks the right to check."""
        response = await self._transport.request("GET", CRD.path(name=self._target.name))
        if response.status not in {200, FORBIDDEN} and not is_absent(response):
            raise ApiError(f"get CustomResourceDefinition {self._target.name}", response)
        return {200: False, NOT_FOUND: True}.get(response.status)

    # -- watches -----------------------------------------------------------------------------------------

    def _query(self) -> dict[str, str]:
        query = {"fieldSelector": self._target.field_selector, "labelSelector": self._target.label_selector}
        return {name: selector for name, selector in query.items() if selector}

    def _watch_query(self, seconds: int) -> dict[str, str]:
        return {
            **self._query(),
            "watch": "true",
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(seconds),
        }

    def _stream_query(self) -> Mapping[str, str]:
        return {
            **self._watch_query(STREAM_SECONDS),
            "sendInitialEvents": "true",
            "resourceVersionMatch": "NotOlderThan",
        }

    async def _continue_watch(self) -> None:
        """Watch from the last known version, if the server's history still contains it."""
        try:
            uid = await self._server.cluster_uid()
            went_back = uid != self._uid or await self._went_back()
        except ApiError as error:
            if error.status != FORBIDDEN:
                raise
            # We lack the right to check, so just continue. If the cluster lost its history, it also lost the
            # RBAC rule that lets us watch this kind, so the watch will fail.
        else:
            if went_back:
                raise ListAgainError("the API server went back to an older state, or serves another cluster")
        loop = asyncio.get_running_loop()
        recheck_at = loop.time() + RECHECK_SECONDS
        while loop.time() < recheck_at:
            query = self._watch_query(int(self._server.random.uniform(*WATCH_SECONDS)))
            if not await self._watch({**query, "resourceVersion": self._known.version}):
                return

    async def _went_back(self) -> bool:
        """Return whether the server's version of this kind is earlier than the last known one.

        Versions are compared within one kind, because each kind may have an etcd of its own.
        """
        if self._just_listed:
            self._just_listed = False
            return False
        query = {**self._query(), "limit": "1"}
        path = self._resource.path(self._target.namespace)
        response = await self._transport.request("GET", path, query=query, timeout=PAGE_SECONDS)
        if response.status != 200:
            raise ApiError(f"list {self._target.name}", response)
        return version_number(read_page(response.body).version) < version_number(self._known.version)

    async def _watch(self, query: Mapping[str, str], list_uid: str = "") -> bool:
        """Run one watch until it ends. Return whether the server ended it because its time was over.

        If *list_uid* (the cluster's uid) is given, the watch begins with a list of all objects.

        A watch that ends early and without an event is a failure.
        """
        listing = bool(list_uid)
        if listing:
            self._known.begin_list()
        patience = PAGE_SECONDS if listing else SILENCE_SECONDS
        loop = asyncio.get_running_loop()
        began = loop.time()
        work = Slice()
        active = False  # the watch delivered an event or a complete list
        path = self._resource.path(self._target.namespace)
        try:
            async with (
                asyncio.timeout(patience) as silence,
                aclosing(self._transport.stream(path, query=query)) as stream,
            ):
                rescheduled = began
                async for lines in stream:
                    now = loop.time()
                    if now - rescheduled > 1.0:
                        rescheduled = now
                        silence.reschedule(now + patience)
                    for line in lines:
                        event = read_event(line) if line.startswith(b"{") else read_pod_event(line)
                        if event.error is not None:
                            raise ApiError(f"watch {self._target.name}", event.error)
                        if not listing:
                            self._apply(event)
                            active = True
                            self._succeeded()
                        elif self._apply_listed(event):
                            await self._end_list(event.head.version, list_uid)
                            listing, patience, active = False, SILENCE_SECONDS, True
                            rescheduled = loop.time()
                            silence.reschedule(rescheduled + patience)
                        await work.pause()  # reading buffered lines never pauses this task
        except TimeoutError:
            if not listing:
                return False
            raise ApiUnreachableError(f"no event for {patience:.0f} s") from None
        if listing:
            raise MalformedResponseError("the stream ended before all objects were sent")
        lasted = loop.time() - began
        if not active and lasted < WATCH_SECONDS[0] / 2:
            raise ApiUnreachableError("the watch ended early")
        self._succeeded()
        return lasted >= int(query["timeoutSeconds"]) - _TIMER_ERROR

    def _apply(self, event: Event) -> None:
        known, head = self._known, event.head
        if event.type == "BOOKMARK":
            known.advance(head.version)
        elif event.type == "DELETED":
            if known.delete(head) is News.CHANGED:
                self._handler.delete(head.key)
        else:
            news = known.put(head)
            if news is News.CHANGED:
                self._put(event)
            elif news is News.OUT_OF_ORDER:
                raise ListAgainError(f"an event about {head.key} came out of order")

    def _apply_listed(self, event: Event) -> bool:
        """Apply an event of a list; return whether it ends the list."""
        if event.type == "BOOKMARK":
            if not event.ends_list:
                self._can_stream = False
                raise MalformedResponseError("the API server does not stream lists")
            return True
        if event.type == "DELETED":
            self._known.remove_listed(event.head.key)
        elif self._known.add_listed(event.head) is News.CHANGED:
            self._put(event)
        return False

    def _put(self, event: Event) -> None:
        if event.object is None:
            self._handler.put(event.head, event.line)
        else:
            self._handler.put_pod(event.head, event.object)
