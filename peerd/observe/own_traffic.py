"""Chooses where this cluster's traffic totals come from, and keeps them up to date."""

import asyncio
from collections.abc import Callable, Mapping

from peerd.derive.local.pod_facts import PodFacts
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.traffic import EncodedTotals
from peerd.observe.prometheus import Prometheus
from peerd.observe.traffic import COUNT_EVERY, Traffic
from peerd.observe.ztunnel_counters import ZtunnelCounters
from peerd.peering.core.shared_traffic import encode_totals


class _Uncountable:
    """ztunnels label their metrics with Istio's name of the cluster, which a peer may have too."""

    def __init__(self, config: ServeConfig, clock: Clock) -> None:
        self._config = config
        self._clock = clock

    async def count(self) -> Traffic:
        name = self._config.cluster_id
        return Traffic(
            "",
            at=self._clock.time(),
            fault=f"Istio calls this cluster {self._config.id_at_ca}, so the metrics of its ztunnels do not"
            f" show which calls enter or leave {name}",
            fix=f"calls are not affected; to count them, name the cluster {name} in Istio too"
            " (docs/reference/metrics.md#traffic-between-clusters)",
        )

    traffic = count


class OwnTraffic:
    """The totals come from Prometheus if there is one, and else from the ztunnels among *pods*."""

    def __init__(self, config: ServeConfig, pods: Mapping[str, PodFacts], clock: Clock) -> None:
        self._config = config
        self._clock = clock
        self._source: Prometheus | ZtunnelCounters | _Uncountable | None = None
        if config.counts_traffic and config.mode.has_istiod and config.id_at_ca != config.cluster_id:
            self._source = _Uncountable(config, clock)
        elif config.counts_traffic and config.prometheus_url:
            self._source = Prometheus(
                config.prometheus_url,
                config.cluster_id,
                clock,
                token_file=config.prometheus_token_file,
                ca_file=config.prometheus_ca_file,
            )
        elif config.counts_traffic:
            self._source = ZtunnelCounters(config.cluster_id, pods, config.ztunnels, clock)

    async def traffic(self) -> Traffic | None:
        """Return the totals for a page; None if this cluster does not count."""
        return None if self._source is None else await self._source.traffic()

    async def run(self, announce: Callable[[EncodedTotals], None]) -> None:
        """Count until cancelled. If this cluster shares its view, *announce* each result."""
        source, shares = self._source, self._config.shares_view
        if source is None or (isinstance(source, Prometheus) and not shares):
            return  # a page asks Prometheus when it needs to
        while True:
            began = self._clock.monotonic()
            traffic = await source.count()
            if shares and traffic is not None:
                announce(EncodedTotals(encode_totals(self._config.cluster_id, traffic.totals), traffic.at))
            await asyncio.sleep(began + COUNT_EVERY - self._clock.monotonic())

    async def close(self) -> None:
        if isinstance(self._source, Prometheus):
            await self._source.close()
