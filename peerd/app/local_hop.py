"""What a running peerd does for the local hop: it probes the replicas, and dials peers through them.

Its prober also checks the cluster IP and the Pods of our gateway, which mixed global names use.
"""

from collections.abc import Callable, Sequence

from peerd.app.parts import Parts
from peerd.derive.commit import Commit
from peerd.gateway.envoy_hop_xds import HopResources
from peerd.model.changes import Change, ProbeChange
from peerd.model.config import ServeConfig
from peerd.model.hop import HopRelay
from peerd.model.kube.meta import ObjectKey
from peerd.peering.targets import resolve_host
from peerd.probes.prober import Prober
from peerd.transport.tls import TlsSource


class LocalHop:
    """Kubernetes needs 40 s to notice a dead node, and never notices a firewall. So peerd probes."""

    def __init__(self, config: ServeConfig, parts: Parts, emit: Callable[[Sequence[Change]], None]) -> None:
        self._network = parts.network
        self._emit = emit
        self._probes = config.probe_failover
        self.resources = HopResources(parts.clock, config.system_namespace, config.peer_service_account)
        self._prober = Prober(
            clock=parts.clock, resolve=resolve_host, resolve_announced=resolve_host, changed=self._probed
        )

    def committed(self, commit: Commit) -> None:
        self._prober.gateways(commit.hop_replicas)
        for _, changed in commit.hop_relay:
            relay = changed or HopRelay({}, ())
            self._network.relay.configure(relay.replicas, relay.hosts)

    async def run(self, tls: TlsSource) -> None:
        self._network.relay.tls = tls
        if self._probes:
            await self._prober.run(self._network.probe(tls))

    def _probed(self, key: ObjectKey) -> None:
        self._emit([ProbeChange(key, self._prober.results(key).probed())])
