"""Manifests from an HTTP endpoint, as `kubectl get --output json` prints them (docs/inventories.md)."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import aiohttp

from peerd import __version__
from peerd.limits import SOURCE_FILE_BYTES, hit
from peerd.model.documents import read_json

POLL_SECONDS = 2.0
_SECONDS = 60.0
"""How long one answer may take."""


class HttpFeedError(Exception):
    """The HTTP endpoint did not return manifests."""


async def read_http(url: str) -> AsyncIterator[list[Any]]:
    """Poll *url*, and yield its manifests whenever they have changed.

    Raises:
        HttpFeedError: the answer is late, empty or too large, or its status is neither 200 nor 304.
        UnreadableFileError: the answer is not JSON.
        aiohttp.ClientError: there is no connection.
    """
    last, tag = b"", ""
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=_SECONDS)) as session:
        while True:
            headers = {"Accept": "application/json", "User-Agent": f"peerd/{__version__}"}
            if tag:
                headers["If-None-Match"] = tag
            try:
                async with session.get(url, headers=headers) as response:
                    body = await _read(response)
            except TimeoutError as error:
                raise HttpFeedError(f"there is no complete answer after {_SECONDS:.0f} s") from error
            except aiohttp.TooManyRedirects as error:  # hide the error's text: its URL may be secret
                raise HttpFeedError("there are too many redirects") from error
            if response.status == 200:
                tag = response.headers.get("ETag", "")
                if body != last:
                    last = body
                    yield await asyncio.to_thread(_manifests, body)
            await asyncio.sleep(POLL_SECONDS)


def _manifests(body: bytes) -> list[Any]:
    values = read_json(body)
    return [item for value in values for item in (value if isinstance(value, list) else [value])]


async def _read(response: aiohttp.ClientResponse) -> bytes:
    if response.status not in {200, 304}:
        raise HttpFeedError(f"the answer is {response.status} {response.reason}")
    body = bytearray()
    async for piece in response.content.iter_any():
        body += piece
        if len(body) > SOURCE_FILE_BYTES.value:
            hit(SOURCE_FILE_BYTES)
            raise HttpFeedError(f"the answer has more than {SOURCE_FILE_BYTES.value} bytes")
    if response.status == 200 and not body.strip():
        raise HttpFeedError("the answer is empty")
    return bytes(body)
