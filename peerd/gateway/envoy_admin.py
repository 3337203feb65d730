"""Envoy's admin interface on its Unix socket: drain, count open tunnels, exit."""

import asyncio
import contextlib
from pathlib import Path

from peerd.gateway.envoy_bootstrap import ADMIN_SOCKET

_ANSWER_S = 5.0
_TUNNELS = "http.hbone.downstream_rq_active"
_STREAMS = "tcp.peers.downstream_cx_active"


class AdminError(Exception):
    """Envoy does not answer, or refuses the request."""


async def ask(directory: Path, method: str, path: str) -> str:
    """Return the body of Envoy's answer. Raises AdminError after a timeout or a status other than 200."""
    import aiohttp  # noqa: PLC0415 (10 MiB in every gateway Pod, needed only for its shutdown)
    from yarl import URL  # noqa: PLC0415

    address = URL(f"http://envoy{path}", encoded=True)
    try:
        async with (
            aiohttp.ClientSession(
                connector=aiohttp.UnixConnector(str(directory / ADMIN_SOCKET)),
                timeout=aiohttp.ClientTimeout(total=_ANSWER_S),
            ) as session,
            session.request(method, address) as response,
        ):
            text = await response.text()
    except (aiohttp.ClientError, OSError) as error:
        reason = str(error) or "timeout"
        raise AdminError(f"Envoy does not answer on {directory / ADMIN_SOCKET}: {reason}") from error
    if response.status != 200:
        raise AdminError(f"Envoy refuses {path}: {response.status} {response.reason}")
    return text


async def drain(directory: Path, notice: float, seconds: float) -> None:
    """Ask callers to leave, and wait at most *seconds* for the open tunnels to end.

    From now on, health probes fail, and callers are asked (by GOAWAY) to open their next tunnel elsewhere.
    Load balancers need a moment to notice, so new callers are still served for *notice* seconds. Open tunnels
    continue. Envoy runs until `end`.

    Raises AdminError: Envoy does not answer.
    """
    await ask(directory, "POST", "/healthcheck/fail")
    await ask(directory, "POST", "/drain_listeners?graceful&skip_exit")
    await asyncio.sleep(min(notice, seconds))
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(max(0.0, seconds - notice)):
            while await active(directory):  # noqa: ASYNC110 (Envoy sends no event for this)
                await asyncio.sleep(0.1)


async def active(directory: Path) -> int:
    """Return how many tunnels and streams are open."""
    text = await ask(directory, "GET", f"/stats?filter=^({_TUNNELS}|{_STREAMS})$")
    return sum(int(line.rpartition(":")[2]) for line in text.splitlines() if ":" in line)


async def end(directory: Path) -> None:
    """Tell Envoy to exit."""
    await ask(directory, "POST", "/quitquitquit")
