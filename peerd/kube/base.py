"""The interface to an API server: send a request, or read a stream of lines.

An implementation knows the server's address, TLS and credentials; its users do not. Rules:

1. `request` returns every response, whatever its status. It raises only if there was no response.
2. `stream` raises before the first line if the status is not 200. It yields lines without their newline,
   until the server ends the response. It raises `ApiUnreachableError` if the connection breaks. Instead of
   lines of JSON, a watch of Pods may give events as protobuf (peerd/kube/pod_events.py).
3. Both methods may be cancelled at any await. A cancelled call leaves no connection open.
"""

from collections.abc import AsyncGenerator, Mapping
from typing import Protocol

import msgspec

from peerd.model.record import Record

ALL_PODS = "/api/v1/pods"
PROTOBUF = "application/vnd.kubernetes.protobuf"
UNAUTHORIZED = 401
FORBIDDEN = 403
NOT_FOUND = 404
CONFLICT = 409
EXPIRED = 410  # the API server no longer knows the resourceVersion needed to continue a watch or list
TOO_MANY_REQUESTS = 429


class ApiUnreachableError(Exception):
    """The API server gave no response: a failed or broken connection, a TLS error, or a timeout."""

    context = ""  # as in Response


class Response(Record, frozen=True):
    """A response: HTTP status, body, and the seconds of `Retry-After` (0 without that header)."""

    status: int
    body: bytes
    retry_after: float = 0.0
    context: str = ""
    """The kubeconfig's name for the server, if a command talks to several."""


class ApiTransport(Protocol):
    """One API server. `path` begins with `/api` or `/apis`; `query` is not yet encoded."""

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        content_type: str = "application/json",
        timeout: float = 30.0,  # noqa: ASYNC109 (part of the request, as in every HTTP client)
        protobuf: bool = False,
    ) -> Response:
        """Send one request; raises ApiUnreachableError. With *protobuf*, the body may be protobuf."""

    def stream(self, path: str, *, query: Mapping[str, str]) -> AsyncGenerator[list[bytes]]:
        """GET *path* and yield the response as batches of lines. Raises ApiError and ApiUnreachableError."""
        ...

    async def close(self) -> None: ...


class _Status(Record, frozen=True):
    """The fields of `metav1.Status` that peerd uses."""

    message: str = ""
    reason: str = ""


def _read_status(response: Response) -> _Status:
    try:
        return msgspec.json.decode(response.body, type=_Status)
    except msgspec.DecodeError:
        return _Status(message=response.body[:200].decode(errors="replace"))


class ApiError(Exception):
    """The API server refused a request.

    `status` is the HTTP status. `reason` comes from the Status object (`NotFound`, `Conflict`, ...). It is
    empty if the body was not a Status. `retry_after` is in seconds.
    """

    def __init__(self, request: str, response: Response) -> None:
        status = _read_status(response)
        super().__init__(f"{request}: {response.status} {status.reason}: {status.message}".rstrip(": "))
        self.status = response.status
        self.reason = status.reason
        self.retry_after = response.retry_after
        self.context = response.context


def is_absent(response: Response) -> bool:
    """Return whether *response* says that the object does not exist.

    The status 404 is not enough: it may also come from a proxy, or from an API server that is starting.
    """
    return response.status == NOT_FOUND and _read_status(response).reason == "NotFound"
