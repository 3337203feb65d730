"""Connects the parts that know the CAs of other clusters, and follow their renewals."""

import asyncio
from collections.abc import Callable, Iterator, Set
from functools import partial

from peerd.app.parts import Parts
from peerd.app.pin_events import PinEvents
from peerd.app.pipeline import Pipeline
from peerd.identity.ca_names import subject_problems
from peerd.kube.client import KubeClient
from peerd.kube.resources import CONFIG_MAP, ISSUERS_CONFIG_MAP, SECRET, SUCCESSION_SECRET
from peerd.model.audience import KnownCluster
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RemotePeer
from peerd.model.problems.renewal import SuccessionProblem
from peerd.observe.problems import Problems
from peerd.peering.renewals.exchange import Exchange
from peerd.peering.renewals.linked_clusters import LinkedClusters
from peerd.peering.renewals.own_proof import OwnProof
from peerd.peering.renewals.pins import Pins
from peerd.peering.renewals.records import Followed
from peerd.peering.renewals.stores import InObject, OnDisk, Store
from peerd.state.keyed_log import Table
from peerd.transport.tls import TlsMaterial, TlsSource

_INTERVAL = 1.0  # seconds
_UNKNOWN_CA = KnownCluster("unknown CA", "")  # a record, because a peer may be connected to another replica


class Renewals:
    """*table* opens a table in the state directory. *lifetime* is that of workloads' certificates."""

    def __init__(
        self,
        config: ServeConfig,
        parts: Parts,
        pipeline: Pipeline,
        table: Callable[[str], Table],
        lifetime: Callable[[], float],
        *,
        lineage: str,
        revoked: Callable[[], Set[int]],
        events: PinEvents | None,
    ) -> None:
        own: Store
        peers: Store
        self._namespace = namespace = config.system_namespace
        if parts.kube is None:
            own, peers = OnDisk(table("succession"), namespace), OnDisk(table("issuers"), namespace)
        else:
            client = KubeClient(parts.kube.transport)
            own = InObject(client, SECRET, namespace, f"{SUCCESSION_SECRET}-{config.revision}".rstrip("-"))
            peers = InObject(client, CONFIG_MAP, namespace, ISSUERS_CONFIG_MAP)
        self._pipeline = pipeline
        self._revoked = revoked
        self._events = events
        self._own = OwnProof(config.cluster_id, lineage, own, parts.clock, lifetime)
        self.pins = Pins(config, peers, parts.clock, pipeline.submit)
        self.linked = LinkedClusters(config, self.pins, parts.clock, pipeline.submit)
        self.pins.keep(_UNKNOWN_CA)
        self.announce: Callable[[str], None] = lambda _ca: None
        """Tells our peers of the last unknown CA."""

    def ask_peers(self, issuer: str) -> None:
        """Let all replicas tell their peers of a CA that our gateway does not know."""
        last = self.pins.record(_UNKNOWN_CA) or Followed("")
        self.pins.put(_UNKNOWN_CA, Followed(issuer, made=last.made + 1))
        self.announce(issuer)

    def restore(self) -> None:
        """Load the moved pins from the state directory.

        A ConfigMap needs no such step, because it comes with the other objects.
        """
        if isinstance(self.pins.store, OnDisk):
            self.pins.take(self.pins.store.value)

    async def start(self, tls: TlsSource, stored_issuer: Callable[[RemotePeer], str]) -> None:
        """Put the linked clusters into force. A gateway that is served earlier would refuse their calls."""
        await self._own.refresh(tls)
        self.linked.set_own(self._own.cas())
        self.linked.start(stored_issuer)
        await self._pipeline.derived()

    def exchange(self, tls: TlsSource) -> Exchange:
        """Call this when the stored records are read. Only later changes are Events."""
        if self._events is not None:
            self.pins.report = self._events.note
        own = partial(self._own.message, tls)
        return Exchange(own, self.pins, self._pipeline.derived, tls, self._revoked, linked=self.linked)

    async def run(self, tls: TlsSource, reconnect: Callable[[], None], problems: Problems) -> None:
        """Reconnect after each renewal, so that the peers' gateways learn of our new CA at once."""
        sent = await self._own.message(tls), self._own.issuer
        while True:
            await self._own.refresh(tls)
            before, sent = sent, (await self._own.message(tls), self._own.issuer)
            self.linked.set_own(self._own.cas())
            if sent != before:
                reconnect()
            await self.pins.refresh()
            self.announce(self.pins.accepted(_UNKNOWN_CA)[0])
            if self._events is not None:
                self._events.send()
            problems.replace("renewals", tuple(self._problems(tls.current())))
            await asyncio.sleep(_INTERVAL)

    def _problems(self, own: TlsMaterial) -> Iterator[Diagnostic]:
        yield from subject_problems(own.certificate_chain, own.all_roots(), self._namespace)
        # We cannot see who pins us. But clusters that pin usually do so both ways.
        if self._own.error and self.pins.written():
            yield SuccessionProblem.SuccessionNotStored(self._own.store.where, "data", self._own.error)
        if self.pins.error:
            yield SuccessionProblem.RenewalsNotStored(self.pins.store.where, "data", self.pins.error)
