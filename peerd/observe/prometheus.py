"""Asks the Prometheus at `--prometheus-url` about the traffic between clusters.

A page waits at most a second for Prometheus. After that, the page shows the previous answer, and the request
continues in the background.
"""

import asyncio
import ssl
from urllib.parse import urlsplit

import aiohttp

from peerd import __version__
from peerd.files import read_token
from peerd.limits import PROMETHEUS_BYTES, PROMETHEUS_SECONDS, hit
from peerd.model.clock import Clock
from peerd.model.printable import printable
from peerd.observe.prometheus_query import AnswerError, query, read_answer
from peerd.observe.traffic import Traffic
from peerd.transport.https import https_context
from peerd.transport.tasks import cancel_all

_PATIENCE = 1.0  # seconds that a page waits for Prometheus
_FRESH = 10.0  # seconds for which an answer is cached


class Prometheus:
    """Fetches the traffic data of *cluster*. Each request reads the token file and the CA file again."""

    def __init__(
        self, url: str, cluster: str, clock: Clock, *, token_file: str = "", ca_file: str = ""
    ) -> None:
        self._url = f"{url.rstrip('/')}/api/v1/query"
        self._cluster = cluster
        self._clock = clock
        self._token_file = token_file
        self._ca_file = ca_file
        self._last = Traffic(urlsplit(url).netloc, fault="it has not answered yet")
        self._asked_at = -_FRESH
        self._request: asyncio.Task[None] | None = None

    async def traffic(self) -> Traffic:
        return await self.count(_PATIENCE)

    async def count(self, patience: float | None = None) -> Traffic:
        now = asyncio.get_running_loop().time()
        if self._request is None and now - self._asked_at >= _FRESH:
            self._asked_at = now
            self._request = asyncio.create_task(self._refresh())
        if self._request is not None:
            await asyncio.wait((self._request,), timeout=patience)
        return self._last

    async def close(self) -> None:
        await cancel_all(self._request)

    async def _refresh(self) -> None:
        fault = ""
        try:
            body = await self._ask()
            pairs, counted = await asyncio.to_thread(read_answer, body, self._cluster)
            self._last = Traffic(self._last.server, pairs, counted, at=self._clock.time())
        except TimeoutError:
            hit(PROMETHEUS_SECONDS)
            fault = f"no answer within {PROMETHEUS_SECONDS.value} s"
        except (aiohttp.ClientError, OSError, ValueError, AnswerError) as error:
            fault = str(error) or type(error).__name__
        finally:
            self._request = None
        if fault:
            # Drop the old numbers, because readers would think that they are current.
            self._last = Traffic(self._last.server, fault=printable(fault[:1000]), at=self._clock.time())

    async def _ask(self) -> bytes:
        headers = {"Accept": "application/json", "User-Agent": f"peerd/{__version__}"}
        if self._token_file:
            token = await asyncio.to_thread(read_token, self._token_file)
            headers["Authorization"] = f"Bearer {token}"
        trust = await asyncio.to_thread(_trust, self._ca_file)
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=PROMETHEUS_SECONDS.value)) as session,
            session.get(
                self._url,
                params={"query": query(self._cluster)},
                headers=headers,
                ssl=trust,
                allow_redirects=False,  # the token is for this server only
            ) as response,
        ):
            body = bytearray()
            async for piece in response.content.iter_any():
                body += piece
                if len(body) > PROMETHEUS_BYTES.value:
                    hit(PROMETHEUS_BYTES)
                    raise AnswerError(f"its answer has more than {PROMETHEUS_BYTES.value:,} bytes")
            if response.status != 200:
                text = response.headers.get("Location") or body[:300].decode(errors="replace").strip()
                raise AnswerError(f"it answered {response.status} {response.reason}: {text}")
            return bytes(body)


def _trust(ca_file: str) -> ssl.SSLContext:
    try:
        return https_context(ca_file or None)
    except OSError as error:
        raise AnswerError(f"{ca_file} has no usable certificates: {error}") from error
