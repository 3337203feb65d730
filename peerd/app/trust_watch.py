"""Passes changes of certificates, roots and revocations on to derivation, peers and open streams."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from peerd.app.federation import Federation
from peerd.app.identity import Identity
from peerd.gateway.revocations import Revocations
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.open_streams import OpenStreams
from peerd.model.changes import Change, TrustChange
from peerd.model.clock import Clock
from peerd.observe.problems import Problems
from peerd.transport.tls import TlsSource

_INTERVAL = 1.0  # seconds between two checks of certificates


@dataclass
class TrustWatch:
    """*emit* queues changes for derivation."""

    identity: Identity
    revocations: Revocations
    federation: Federation
    problems: Problems
    emit: Callable[[Sequence[Change]], None]
    clock: Clock
    _told: TrustChange | None = None
    _open_streams: list[OpenStreams] = field(default_factory=list)

    def ca_changed(self, bundle: CaBundle) -> None:
        revocations = self.revocations
        before = revocations.serials
        revocations.set_ca(bundle)
        if revocations.serials != before:
            self.emit(())  # gateways get the new list with the next batch

    def streams(self, tls: TlsSource) -> OpenStreams:
        streams = OpenStreams(tls, lambda: self.revocations.numbers, self.clock)
        self._open_streams.append(streams)
        return streams

    def update(self) -> None:
        """Tell derivation and peers what this cluster trusts."""
        identity = self.identity
        change = TrustChange(identity.trust(), identity.issuer(), bool(self.revocations.serials))
        if change != self._told:
            self._told = change
            self.emit([change])
        self.federation.announce_trust(change.trust)
        self.problems.replace("domains", identity.domains.diagnostics + identity.placeholders.diagnostics)

    async def run(self) -> None:
        while True:
            await asyncio.sleep(_INTERVAL)
            for streams in self._open_streams:
                streams.check()
            self.problems.replace("certificates", self.identity.problems())
