"""Manifests from an HTTP endpoint, as `kubectl get -o json` prints them (docs/optional/inventories.md)."""

import asyncio
from collections.abc import AsyncIterator
from http.client import responses
from typing import Any

import aiohttp

from peerd import __version__
from peerd.limits import SOURCE_FILE_BYTES, hit
from peerd.model.documents import read_json
from peerd.transport.https import https_context

POLL_SECONDS = 2.0
_SECONDS = 60.0
"""How long one answer may take."""
_FAULTS = {
    aiohttp.TooManyRedirects: "there are too many redirects",
    aiohttp.RedirectClientError: "the answer redirects to an address that is not an HTTP URL",
    aiohttp.ClientResponseError: "the answer is not valid HTTP",
    aiohttp.ClientPayloadError: "the answer is cut off or damaged",
    aiohttp.ClientConnectionError: "the connection ended before the answer",
}


class HttpFeedError(Exception):
    """The HTTP endpoint did not return manifests."""


async def read_http(url: str) -> AsyncIterator[list[Any]]:
    """Poll *url*, and yield its manifests whenever they have changed.

    Raises:
        HttpFeedError: there is no answer with all manifests. The message has no part of *url* but its host.
        UnreadableFileError: the answer is not JSON.
    """
    last, tag = b"", ""
    tls = await asyncio.to_thread(https_context)  # it reads all CAs of the system
    tls.set_alpn_protocols(["http/1.1"])
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=_SECONDS)) as session:
        while True:
            headers = {"Accept": "application/json", "User-Agent": f"peerd/{__version__}"}
            if tag:
                headers["If-None-Match"] = tag
            try:
                async with session.get(url, headers=headers, ssl=tls) as response:
                    body = await _read(response)
            except TimeoutError as error:
                raise HttpFeedError(f"there is no complete answer after {_SECONDS:.0f} s") from error
            except (aiohttp.ClientError, ValueError) as error:
                raise HttpFeedError(_explain(error)) from None
            if response.status == 200:
                tag = response.headers.get("ETag", "")
                if body != last:
                    last = body
                    yield await asyncio.to_thread(_manifests, body)
            await asyncio.sleep(POLL_SECONDS)


def _explain(error: Exception) -> str:
    """Most texts of aiohttp's errors have the URL, or quote an answer that may repeat it."""
    if isinstance(error, aiohttp.ClientConnectorError):
        return str(error)  # only the host, the port and the system's reason
    known = (text for kind, text in _FAULTS.items() if isinstance(error, kind))
    return next(known, f"the request cannot be sent to this URL ({type(error).__name__})")


def _manifests(body: bytes) -> list[Any]:
    values = read_json(body)
    if None in values:
        raise HttpFeedError("the answer is null; an inventory without objects must answer with []")
    return [item for value in values for item in (value if isinstance(value, list) else [value])]


async def _read(response: aiohttp.ClientResponse) -> bytes:
    if response.status not in {200, 304}:
        # The server's own reason may repeat the URL.
        raise HttpFeedError(f"the answer is {response.status} {responses.get(response.status, '')}".strip())
    if "next" in response.links:
        raise HttpFeedError("the answer is only the first page (header Link); give all objects in one answer")
    body = bytearray()
    async for piece in response.content.iter_any():
        body += piece
        if len(body) > SOURCE_FILE_BYTES.value:
            hit(SOURCE_FILE_BYTES)
            raise HttpFeedError(f"the answer has more than {SOURCE_FILE_BYTES.value} bytes")
    if response.status == 200 and not body.strip():
        raise HttpFeedError("the answer is empty")
    return bytes(body)
