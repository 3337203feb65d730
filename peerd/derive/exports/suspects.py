"""Tells peers which of our services to probe: those that our gateways have failed to reach (D60).

So are those that a NetworkPolicy closes to peers. Only a probe can tell whether the cluster enforces it.
"""

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import is_own
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.address import ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import STATS_PORT, statistics_name
from peerd.model.kube.gateway import Gateway


class Suspects:
    """`gateway_pods` has the IP addresses to read under `ONLY`, unless calls can also enter unseen."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, drops: Collection[str, tuple[Diagnostic, ...]]
    ) -> None:
        self._drops = drops
        self._failed = given.inputs.failed_hosts
        self._own = given.own_gateway
        self.gateway_pods = engine.derive("gateway Pods to read", given.info.gateways, self._addresses)

    def add_to(
        self, engine: Engine, offers: Collection[str, FederatedService]
    ) -> Collection[str, FederatedService]:
        """Return *offers* with `suspect` set."""
        return engine.derive("offers with suspicions", offers, self._offer, joined=(self._drops,))

    def _offer(self, ctx: Context, _key: str, offer: FederatedService) -> FederatedService:
        hosts = offer.open_hosts(*offer.aliases)
        has_failed = any(ctx.get(self._failed, statistics_name(host)) is not None for host in hosts)
        return replace(offer, suspect=True) if has_failed or ctx.same(self._drops) is not None else offer

    def _addresses(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> tuple[str, ...] | None:
        addresses: list[str] = []
        for gateway in gateways:
            pods = [
                to for to in self._own.pods_with_port(ctx, gateway, ("metrics", STATS_PORT)) if to.healthy
            ]
            if not pods or not is_own(gateway):  # Istio's gateways do not count by name
                return None
            addresses += (ip_text(pod.addresses[0]) for pod in pods)
        return tuple(sorted(addresses))
