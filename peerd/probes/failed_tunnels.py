"""Reads from our own gateways which hosts they have failed to reach (decision D60).

Every replica of peerd reads every gateway Pod. A gateway could push its failures only to the replica that
configures it, and peers may be connected to another one.

Only calls count. If a failed probe made a name suspect, it would cause more probes from all clusters.
For the same reason, a gateway that accepts the connection but answers late still counts as readable.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

import aiohttp
import structlog
from aiohttp.http import HttpProcessingError

from peerd.limits import GATEWAY_COUNTERS_BYTES, hit
from peerd.model.changes import Change, FailedTunnelsChange, GatewayReading
from peerd.model.gateway_config import PROBE_STATISTICS, STATS_PATH, STATS_PORT
from peerd.transport.address import join_address

log = structlog.get_logger("peerd.probe")

READ_SECONDS = 5.0
_SUSPECT_ROUNDS = 6  # after a host's last failure. So no caller can make its summary change often
_MISSED_ROUNDS = 6  # in a row, before a Pod counts as unreadable. A pause of peerd costs only one
_TIMEOUT = aiohttp.ClientTimeout(sock_connect=3.5)  # the kernel of a busy gateway still accepts at once
_QUERY = {"usedonly": "", "filter": rf"^cluster\.[^.]+(\.{PROBE_STATISTICS})?\.upstream_rq_5xx$"}
_SAMPLE = re.compile(rb'^(\w+)\{[^}]*\benvoy_cluster_name="([\w-]+)_\d+"[^}]*\} (\d{1,20})$', re.MULTILINE)
_OF_PROBES = f"envoy_cluster_{PROBE_STATISTICS}_".encode()

Failures = Mapping[str, int]
"""How many calls a gateway has failed to bring to each host, by `statistics_name`."""


async def read_failures(ip: str) -> Failures:
    """Ask the gateway Pod at *ip*. Raises OSError."""
    url, page = f"http://{join_address(ip, STATS_PORT)}{STATS_PATH}", bytearray()
    try:
        async with aiohttp.request(
            "GET", url, params=_QUERY, allow_redirects=False, timeout=_TIMEOUT
        ) as response:
            if response.status != 200:
                raise OSError(f"it answers with status {response.status}")
            async for piece in response.content.iter_any():
                page += piece
                if len(page) > GATEWAY_COUNTERS_BYTES.value:
                    hit(GATEWAY_COUNTERS_BYTES)
                    raise OSError("its answer is too long")
    except (aiohttp.ClientError, HttpProcessingError) as error:
        raise OSError(str(error)) from None
    failures: dict[str, int] = {}
    for sample in _SAMPLE.finditer(page):
        host, sign = sample[2].decode(), -1 if sample[1].startswith(_OF_PROBES) else 1
        failures[host] = failures.get(host, 0) + sign * int(sample[3])
    return {host: count for host, count in failures.items() if count}


def _warn(ip: str, problem: str, fix: str) -> None:
    log.warning("gateway_not_read", address=join_address(ip, STATS_PORT), problem=problem, fix=fix)


@dataclass(slots=True)
class _Pod:
    failures: Failures | None = None  # at the last reading
    missed: int = 0
    late: int = 0


class FailedTunnels:
    """Gives derivation the hosts that have failed lately, and says whether all gateway Pods are read."""

    def __init__(
        self, read: Callable[[str], Awaitable[Failures]], emit: Callable[[Sequence[Change]], None]
    ) -> None:
        self._read = read
        self._emit = emit
        self._pods: dict[str, _Pod] = {}
        self._suspects: dict[str, int] = {}  # the rounds that each host has left
        self._told = FailedTunnelsChange(frozenset(), GatewayReading.NO_PODS)

    def watch(self, addresses: Iterable[str]) -> None:
        """Receive the IP addresses of all gateway Pods."""
        self._pods = {ip: self._pods.get(ip) or _Pod() for ip in addresses}
        self._tell()

    async def run(self) -> None:
        while True:
            async with asyncio.TaskGroup() as readers:
                for ip, pod in self._pods.items():
                    readers.create_task(self._look(ip, pod))
                await asyncio.sleep(READ_SECONDS)
            self._suspects = {host: left - 1 for host, left in self._suspects.items() if left}
            self._tell()

    async def _look(self, ip: str, pod: _Pod) -> None:
        try:
            async with asyncio.timeout(READ_SECONDS):
                failures = await self._read(ip)
        except TimeoutError:
            pod.late += 1
            if pod.late == _MISSED_ROUNDS:
                fix = "give the gateway more CPU time; until then, calls stay longer on a broken service"
                _warn(ip, "it answers late", fix)
            return
        except OSError as error:
            pod.missed += 1
            if pod.missed == _MISSED_ROUNDS:
                fix = "let peerd reach this port; until then, peers probe all our services, one after another"
                _warn(ip, str(error) or "no answer", fix)
            return
        before = failures if pod.failures is None else pod.failures  # the first counts may be days old
        pod.failures, pod.missed, pod.late = failures, 0, 0
        failed = [host for host, count in failures.items() if count != before.get(host, 0)]
        self._suspects |= dict.fromkeys(failed, _SUSPECT_ROUNDS)
        self._tell()

    def _tell(self) -> None:
        is_unread = any(pod.missed >= _MISSED_ROUNDS for pod in self._pods.values())
        reading = GatewayReading.INCOMPLETE if is_unread else GatewayReading.COMPLETE
        change = FailedTunnelsChange(
            frozenset(self._suspects), reading if self._pods else GatewayReading.NO_PODS
        )
        if change != self._told:
            self._told = change
            self._emit([change])
