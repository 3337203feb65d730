"""Envoy's admin interface on its Unix socket: drain, count open tunnels, exit."""

import asyncio
import contextlib
import re
from pathlib import Path

lazy import aiohttp  # 10 MiB in every gateway Pod, needed only for its shutdown
lazy from yarl import URL

from peerd.gateway.envoy_bootstrap import ADMIN_SOCKET
from peerd.gateway.envoy_overload import STOPPING_FILE
from peerd.gateway.envoy_secrets import write

_ANSWER_S = 5.0
_LOOK_S = 0.25
_STATISTIC = re.compile(r"^(listener|http|tcp)\.(.+)\.downstream_(\w+): (\d+)$", re.MULTILINE)
_NO_CALLERS = ("admin", "health", "stats")


class AdminError(Exception):
    """Envoy does not answer, or refuses the request."""


async def ask(directory: Path, method: str, path: str) -> str:
    """Return the body of Envoy's answer. Raises AdminError after a timeout or a status other than 200."""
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
    """Ask callers to leave, and wait at most *seconds* for them.

    From now on, health probes fail, and callers are asked (by GOAWAY) to open their next tunnel elsewhere.
    Load balancers need a moment to notice, so new callers are still served. The wait ends early if nothing is
    open, and no caller has come for *notice* seconds. Envoy runs until `end`.

    Raises AdminError: Envoy does not answer.
    """
    await ask(directory, "POST", "/healthcheck/fail")
    with contextlib.suppress(OSError):  # callers then get GOAWAY with their next tunnel
        write(directory, STOPPING_FILE, "1")
    now = asyncio.get_running_loop().time
    known, last_arrival = None, now()
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:  # Envoy sends no event for this
                active, total = await calls(directory)
                if total != known:
                    known, last_arrival = total, now()
                if not active and now() - last_arrival >= notice:
                    return
                await asyncio.sleep(_LOOK_S)


async def calls(directory: Path) -> tuple[int, int]:
    """Return how many tunnels and forwarded connections are open on all listeners, and how many there were.

    Envoy does not count the open connections that it forwards. They are those that do not speak HTTP.
    """
    active = total = 0
    text = await ask(directory, "GET", "/stats?usedonly&filter=downstream_(cx|rq)_(active|total)$")
    for kind, name, counted, value in _STATISTIC.findall(text):
        match kind, counted:
            case "listener", "cx_active" if not re.search(r"\.(worker_\d+|main_thread)$", name):
                active += int(value)
            case "http", "cx_active":
                active -= int(value)
            case "http", "rq_active" if name not in _NO_CALLERS:
                active += int(value)
            case ("http", "rq_total") | ("tcp", "cx_total") if name not in _NO_CALLERS:
                total += int(value)
    return active, total


async def end(directory: Path) -> None:
    """Tell Envoy to exit."""
    await ask(directory, "POST", "/quitquitquit")
