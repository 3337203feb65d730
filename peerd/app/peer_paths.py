"""Connects the probes of peers with derivation, which steers calls by them, and with the status of links."""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from peerd.app.federation import Federation
from peerd.app.parts import Parts
from peerd.derive.commit import Commit
from peerd.model.changes import Change, ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Affected, PathQuality, Probed, Reason
from peerd.model.trust_domains import Refusal
from peerd.observe.page.verdicts import Paths
from peerd.peering.targets import resolver_of_announced
from peerd.probes.agreement import ReplicaAgreement
from peerd.probes.failed_tunnels import FailedTunnels, read_failures
from peerd.probes.prober import Prober
from peerd.status.gateway_conditions import Path, PathFacts, with_affected
from peerd.transport.tasks import first_of
from peerd.transport.tls import TlsSource


class PeerPaths:
    """Reads the gateways and Pods of peers from every commit. Probing starts when `run` is called.

    Args:
        replica: the id of this process.
        owner: returns the local object that owns a given address, or an empty text if there is none.
        probe_failover: whether the results decide where calls go. If not, no workload is probed.
        affected: how many names the fault of each link affects now.
        emit: gives changes to derivation.
        changed: receives the key of an istio-remote Gateway whenever `facts(key)` may have a new result.
        silenced: is told when open connections to a peer have died, as in `Prober`.
    """

    def __init__(
        self,
        parts: Parts,
        federation: Federation,
        *,
        replica: str,
        owner: Callable[[bytes], str],
        probe_failover: bool,
        affected: Mapping[ObjectKey, Affected],
        emit: Callable[[Sequence[Change]], None],
        changed: Callable[[ObjectKey], None],
        silenced: Callable[[ObjectKey, float], None] | None = None,
    ) -> None:
        self._parts = parts
        self._table = federation.table
        self._probe_failover = probe_failover
        self._emit = emit
        self._learned = federation.learned
        self._changed = changed
        self._network = ""
        self._emitted: dict[ObjectKey, Probed] = {}
        self._affected = affected
        self._refusals: dict[ObjectKey, Refusal] = {}
        self._failed_tunnels = FailedTunnels(read_failures, emit)
        self._prober = Prober(
            clock=parts.clock,
            resolve=parts.resolve,
            resolve_announced=resolver_of_announced(parts.resolve, owner),
            changed=self._probed,
            measures_loss=True,
            silenced=silenced,
        )
        self.agreement = ReplicaAgreement(self._prober, replica)
        federation.follow_probes(lambda key: self._prober.results(key).carries_calls)

    def committed(self, commit: Commit) -> None:
        self._network = commit.network
        self._prober.pins((link, peer.issuers if peer else ()) for link, peer in commit.peers)
        self._prober.gateways(commit.paths)
        self._prober.links(commit.probed_links)
        if self._probe_failover:
            self._prober.workloads(commit.probed_services, commit.probed_endpoints)
        for _, addresses in commit.gateway_pods:
            self._failed_tunnels.watch(addresses or ())
        for link, refusal in commit.refusals:
            if refusal is None:
                del self._refusals[ObjectKey.parse(link)]
            else:
                self._refusals[ObjectKey.parse(link)] = refusal
            self._changed(ObjectKey.parse(link))

    async def run(self, tls: TlsSource) -> None:
        """Probe until cancelled. The probes use our control plane's certificate."""
        probing = asyncio.create_task(self._prober.run(self._parts.network.probe(tls)))
        await first_of([probing, asyncio.create_task(self._failed_tunnels.run())])

    def facts(self, key: ObjectKey) -> PathFacts:
        """Return how the endpoints behind an istio-remote Gateway are reached."""
        row, results = self._table.row(key), self._prober.results(key)
        info = None if row is None else row.counts.info
        is_flat = info is not None and info.network == self._network != ""
        facts = results.flat_facts(self._network) if is_flat else results.gateway_facts()
        refusal = self._refusals.get(key)
        if refusal is not None and facts.path is not Path.UNREACHABLE:  # a new peerd starts from that reason
            facts = PathFacts(
                Path.RENEWING if refusal.reason is Reason.RENEWING else Path.UNTRUSTED, str(refusal)
            )
        return with_affected(facts, self._affected.get(key, Affected()))

    def slow_links(self) -> frozenset[str]:
        return self._prober.slow_links()

    def may_be_lossy(self, key: ObjectKey) -> bool:
        """Return whether it is still open if a peer's gateway is dead, or its path loses packets."""
        now = self._parts.clock.monotonic()
        return any(checks.may_be_lossy(now) for checks in self._prober.results(key).gateway_checks())

    def quality(self, key: ObjectKey) -> PathQuality | None:
        """Return the round trip and the loss on the way to a peer's gateway, if they are known."""
        return self._prober.results(key).quality()

    def of(self, key: ObjectKey) -> Paths:
        return Paths(self._network, {key: self.facts(key).path}, self._affected)

    def _probed(self, key: ObjectKey) -> None:
        results = self._prober.results(key)
        self.agreement.note_change(key)
        answers, probed = results.answers(), results.probed()
        if answers is not None:
            self._learned(key, answers)
        if self._probe_failover and probed != self._emitted.get(key):
            if probed is None:
                del self._emitted[key]
            else:
                self._emitted[key] = probed
            self._emit([ProbeChange(key, probed)])
        self._changed(key)
