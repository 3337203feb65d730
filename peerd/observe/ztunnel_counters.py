"""Counts the traffic between clusters without a Prometheus, by reading the metrics of each ztunnel."""

import asyncio
import re
from collections import Counter, deque
from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import datetime
from ipaddress import ip_address
from typing import NamedTuple

import aiohttp
from aiohttp.http import HttpProcessingError

from peerd.derive.local.pod_facts import PodFacts
from peerd.limits import ZTUNNEL_METRICS_BYTES, ZTUNNEL_METRICS_SECONDS, hit
from peerd.model.clock import Clock
from peerd.model.printable import printable
from peerd.model.traffic import UNKNOWN
from peerd.observe.traffic import COUNT_EVERY, METRICS, MINUTES, Series, Traffic, pairs_of
from peerd.transport.address import join_address
from peerd.transport.tasks import Slice

PORT_NAME = "ztunnel-stats"  # as in Istio's chart
_AT_ONCE = 16
_PATIENCE = 5.0  # seconds for one ztunnel
_LONGEST_ROUND = 3 * COUNT_EVERY  # after a longer pause, the totals begin anew
_REST = 600.0  # seconds without a count after the metrics were too large
_LINE_BYTES = 64 * 1024

_COUNT_OF = {metric: count for count, metric in METRICS.items()}
# ztunnel does not escape quotes in labels, so one caller's header could make a strict parser fail (D68).
_SAMPLE = re.compile(r"([a-z_]+)\{(.*)\} (\d{1,20})")
_LABEL = re.compile(
    r",(reporter|source_cluster|destination_cluster|destination_workload|destination_service"
    r'|response_flags|connection_security_policy)="([^"]{0,300})"'
)


class _TooLargeError(Exception):
    """All ztunnels together have more metrics than peerd reads."""


class _Reading(NamedTuple):
    """The counters of one ztunnel, at a monotonic time."""

    at: float
    counters: Mapping[Series, int]


class _Round(NamedTuple):
    """How much the counters grew since the monotonic time `start`. `gaps` has a reason by ztunnel."""

    start: float
    growth: Counter[Series]
    gaps: Mapping[str, str]


class ZtunnelCounters:
    """Call `count` every `COUNT_EVERY` seconds. Only ready Pods of the trusted *accounts* are read."""

    def __init__(
        self, cluster: str, pods: Mapping[str, PodFacts], accounts: Collection[str], clock: Clock
    ) -> None:
        self._cluster = cluster
        self._pods = pods
        self._accounts = accounts
        self._clock = clock
        self._readings: dict[tuple[str, str], _Reading] = {}  # by the Pod's name and uid
        self._rounds: deque[_Round] = deque(maxlen=round(60 * MINUTES / COUNT_EVERY))
        self._counted_at: float | None = None
        self._rest_until = 0.0
        self._room = 0
        self._last: Traffic | None = None

    async def traffic(self) -> Traffic | None:
        """Return the last count; None if this cluster never had a ztunnel to read."""
        return self._last

    async def count(self) -> Traffic | None:
        ztunnels, now = self._ztunnels(), self._clock.monotonic()
        if (ztunnels or self._last is not None) and now >= self._rest_until:
            try:
                answers = await self._read_all(ztunnels)
                self._last = await asyncio.to_thread(self._add, ztunnels, answers, now)
            except* _TooLargeError:
                hit(ZTUNNEL_METRICS_BYTES)
                self._rest_until = now + _REST
                size = ZTUNNEL_METRICS_BYTES.value >> 20
                self._last = self._fault(f"the ztunnels have more than {size} MiB of metrics")
        return self._last

    def _ztunnels(self) -> list[PodFacts]:
        names = {account.partition("/")[2] for account in self._accounts}
        return [
            pod
            for pod in self._pods.values()
            if pod.service_account in names
            and f"{pod.shape.namespace}/{pod.service_account}" in self._accounts
            and pod.healthy
            and PORT_NAME in pod.shape.port_numbers()
        ]

    def _fault(self, reason: str) -> Traffic:
        return Traffic("", fault=reason, at=self._clock.time())

    # -- from counters to totals -------------------------------------------------------------------------

    def _add(self, ztunnels: list[PodFacts], answers: Mapping[str, _Reading | str], now: float) -> Traffic:
        growth: Counter[Series] = Counter()
        gaps: dict[str, str] = {}
        readings = {}
        for pod in ztunnels:
            key, answer = (pod.name, pod.uid), answers[pod.name]
            before = self._readings.get(key) or self._at_creation(pod)
            if isinstance(answer, str):
                readings[key], gaps[pod.name] = before, answer
                continue
            readings[key] = answer
            if answer.counters and answer.at - before.at > 60 * MINUTES:
                gaps[pod.name] = "it was not read before"
            elif any(answer.counters.get(each, 0) < number for each, number in before.counters.items()):
                gaps[pod.name] = "it has restarted"
            else:
                growth.update({each: n - before.counters.get(each, 0) for each, n in answer.counters.items()})
        self._readings = readings
        start, self._counted_at = self._counted_at, now
        if start is None or now - start > _LONGEST_ROUND:
            self._rounds.clear()
        else:
            self._rounds.append(_Round(start, growth, gaps))
        if not ztunnels:
            return self._fault("no ztunnel is ready")
        if all(isinstance(each, str) for each in answers.values()):
            return self._fault(f"no ztunnel answers ({_first(gaps)})")
        return self._total(now)

    def _at_creation(self, pod: PodFacts) -> _Reading:
        """Return an empty reading for the time when a Pod was created.

        The counters of a new Pod begin at zero, so its first reading counts in full.
        """
        try:
            created = datetime.fromisoformat(pod.created).timestamp()
        except ValueError, OverflowError:
            created = 0.0
        return _Reading(self._clock.monotonic() - (self._clock.time() - created), {})

    def _total(self, now: float) -> Traffic:
        if not self._rounds:
            return self._fault(f"the first numbers take {COUNT_EVERY:g} s")
        growth: Counter[Series] = Counter()
        gaps: dict[str, str] = {}
        for each in self._rounds:
            growth.update(each.growth)
            gaps |= each.gaps
        gap = f"{len(gaps):,} ztunnel{'s' * (len(gaps) > 1)} ({_first(gaps)})" if gaps else ""
        pairs, seconds = pairs_of(growth.items(), self._cluster), max(1, round(now - self._rounds[0].start))
        return Traffic("", pairs, counted=True, at=self._clock.time(), seconds=seconds, gap=gap)

    # -- reading -----------------------------------------------------------------------------------------

    async def _read_all(self, ztunnels: list[PodFacts]) -> dict[str, _Reading | str]:
        """Return the reading of each ztunnel, or why there is none."""
        late = f"not read within {ZTUNNEL_METRICS_SECONDS.value} s"
        answers: dict[str, _Reading | str] = {pod.name: late for pod in ztunnels}
        waiting, work = iter(ztunnels), Slice()
        self._room = ZTUNNEL_METRICS_BYTES.value

        async def read_some(session: aiohttp.ClientSession) -> None:
            for pod in waiting:
                try:
                    async with asyncio.timeout(_PATIENCE):
                        answers[pod.name] = await self._read(session, pod, work)
                except TimeoutError:
                    answers[pod.name] = f"no answer within {_PATIENCE:g} s"
                except (aiohttp.ClientError, HttpProcessingError, OSError, ValueError) as error:
                    answers[pod.name] = printable(str(error)[:200]) or type(error).__name__

        with suppress(TimeoutError):
            async with (
                asyncio.timeout(ZTUNNEL_METRICS_SECONDS.value),
                aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as session,
                asyncio.TaskGroup() as readers,
            ):
                for _ in range(_AT_ONCE):
                    readers.create_task(read_some(session))
            return answers
        hit(ZTUNNEL_METRICS_SECONDS)
        return answers

    async def _read(self, session: aiohttp.ClientSession, pod: PodFacts, work: Slice) -> _Reading:
        address = join_address(str(ip_address(pod.addresses[0])), pod.shape.port_numbers()[PORT_NAME])
        counters: Counter[Series] = Counter()
        async with session.get(f"http://{address}/metrics", allow_redirects=False) as response:
            if response.status != 200:
                raise ValueError(f"it answered {response.status} {response.reason}")
            rest, is_ztunnel = b"", False
            async for piece in response.content.iter_chunked(_LINE_BYTES):
                self._room -= len(piece)
                if self._room < 0:
                    raise _TooLargeError
                lines, _, rest = (rest + piece).rpartition(b"\n")
                if len(rest) > _LINE_BYTES:
                    raise ValueError("its answer has a line that is too long")
                is_ztunnel = is_ztunnel or b"istio_" in lines
                add_samples(counters, lines.decode(errors="replace"), self._cluster)
                await work.pause()
        if not is_ztunnel:
            raise ValueError("its answer has no metrics of ztunnel")
        return _Reading(self._clock.monotonic(), counters)


def _first(gaps: Mapping[str, str]) -> str:
    name = min(gaps)
    return f"{name}: {gaps[name]}"


def add_samples(counters: Counter[Series], text: str, cluster: str) -> None:
    """Add the lines of *text* that cross clusters. `prometheus_query.query` selects the same ones."""
    source, destination = f',source_cluster="{cluster}"', f',destination_cluster="{cluster}"'
    for line in text.split("\n"):
        if (source in line) == (destination in line):
            continue
        sample = _SAMPLE.fullmatch(line)
        if sample is not None and sample[1] in _COUNT_OF:
            series = _series(_COUNT_OF[sample[1]], dict(_LABEL.findall(f",{sample[2]}")), cluster)
            if series is not None:
                counters[series] += int(sample[3])


def _series(count: str, labels: Mapping[str, str], cluster: str) -> Series | None:
    def label(name: str) -> str:
        return labels.get(name, UNKNOWN)

    source, destination = label("source_cluster"), label("destination_cluster")
    if count == "failed" and label("response_flags") == "-":
        return None
    if source != cluster and label("connection_security_policy") == UNKNOWN:
        return None
    if label("destination_workload") == UNKNOWN:
        if source != cluster or label("destination_service") == UNKNOWN:
            return None
        destination = UNKNOWN
    return Series(count, label("reporter"), source, destination, label("response_flags"))
