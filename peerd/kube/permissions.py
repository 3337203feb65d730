"""Which permissions peerd lacks, by verb and resource, so that an administrator can grant them.

All requests go through `PermissionsTransport`, so no other part of peerd reports a refusal itself. When a
refusal names a right, the right counts as missing until the same verb on the same resource succeeds. A 403
that names no right concerns only the object of that request. Such a 403 may come from a quota, a webhook or a
terminating namespace.
"""

import re
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

from peerd.kube.base import CONFLICT, EXPIRED, FORBIDDEN, NOT_FOUND, ApiError, ApiTransport, Response
from peerd.model.clock import Clock
from peerd.model.record import Record

_CREATED = 201
_UNPROCESSABLE = 422
# The API server returns these errors only after the request has passed authorization.
_ALLOWED = frozenset({NOT_FOUND, CONFLICT, EXPIRED, _UNPROCESSABLE})
_FORGET_SECONDS = 900.0  # after this time without a refusal, assume that the request is no longer made
_REFUSAL = re.compile(
    r'cannot (\w+) resource "([^"]+)" in API group "([^"]*)"(?: in the namespace "([^"]+)")?'
)
_VERBS = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


class Right(Record, frozen=True, order=True):
    """A verb on a resource. `resource` is written `plural.group/subresource`, as in `kubectl auth can-i`."""

    verb: str
    resource: str

    def __str__(self) -> str:
        return f"{self.verb} {self.resource}"


class MissingRight(Record, frozen=True, order=True):
    """A right that peerd lacks, and the first namespace in which it was refused.

    An empty `namespace` means that a request for all namespaces was refused.
    """

    right: Right
    namespace: str


def refused_right(message: str) -> MissingRight | None:
    match = _REFUSAL.search(message)
    if match is None:
        return None
    verb, resource, group, namespace = match.groups()
    return MissingRight(Right(verb, _resource(group, resource)), namespace or "")


class Permissions:
    """Collects missing permissions. Only the monotonic time of *clock* is used."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        # When each permission was last refused, by namespace, because each may have a Role of its own.
        self._refused: dict[Right, dict[str, float]] = {}

    def missing(self) -> tuple[MissingRight, ...]:
        oldest = self._clock.monotonic() - _FORGET_SECONDS
        for right, times in list(self._refused.items()):
            for namespace in [namespace for namespace, time in times.items() if time < oldest]:
                self._forget(right, namespace)
        return tuple(sorted(MissingRight(right, next(iter(times))) for right, times in self._refused.items()))

    def refused(self, error: ApiError) -> None:
        missing = refused_right(str(error)) if error.status == FORBIDDEN else None
        if missing is not None:
            self._refused.setdefault(missing.right, {})[missing.namespace] = self._clock.monotonic()

    def allowed(self, verb: str, path: str) -> None:
        """Forget a missing right, because a request that needs it was allowed."""
        if self._refused:
            group, namespace, resource, _ = _split(path)
            self._forget(Right(verb, _resource(group, resource)), namespace)

    def _forget(self, right: Right, namespace: str) -> None:
        times = self._refused.get(right, {})
        times.pop(namespace, None)
        if not times:
            self._refused.pop(right, None)


class PermissionsTransport:
    """Passes each request to *transport*, and reports the result to *permissions*."""

    def __init__(self, transport: ApiTransport, permissions: Permissions) -> None:
        self._transport = transport
        self._permissions = permissions

    async def request(self, method: str, path: str, **options: Any) -> Response:
        response = await self._transport.request(method, path, **options)
        if response.status == FORBIDDEN:
            self._permissions.refused(ApiError(method, response))
        elif response.status < 400 or response.status in _ALLOWED:
            self._permissions.allowed(_VERBS.get(method) or ("get" if _split(path)[3] else "list"), path)
            if method == "PATCH" and response.status == _CREATED:
                self._permissions.allowed("create", path)
        return response

    async def stream(self, path: str, *, query: Mapping[str, str]) -> AsyncGenerator[list[bytes]]:
        try:
            async with aclosing(self._transport.stream(path, query=query)) as stream:
                async for lines in stream:
                    self._permissions.allowed("watch", path)
                    yield lines
        except ApiError as error:
            self._permissions.refused(error)
            raise

    async def close(self) -> None:
        await self._transport.close()


def _split(path: str) -> tuple[str, str, str, str]:
    """Split *path* into group, namespace, `plural/subresource` and name. Each part may be empty."""
    root, *rest = path.strip("/").split("/")
    group, rest = (rest[0], rest[2:]) if root == "apis" else ("", rest[1:])
    namespace = ""
    if len(rest) > 2 and rest[0] == "namespaces":
        namespace, rest = rest[1], rest[2:]
    plural, name, subresource = (*rest, "", "")[:3]
    return group, namespace, f"{plural}/{subresource}" if subresource else plural, name


def _resource(group: str, resource: str) -> str:
    if not group:
        return resource
    plural, slash, subresource = resource.partition("/")
    return f"{plural}.{group}{slash}{subresource}"
