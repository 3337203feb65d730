"""Keeps the proof of our own CAs up to date."""

import asyncio
import math
from collections.abc import Callable

import msgspec
from cryptography import x509

from peerd.identity.succession import OwnSuccession, Proof, extended, issuer_of, owned_by
from peerd.model.clock import Clock
from peerd.peering.renewals.stores import RETRY_SECONDS, NotStoredError, Store
from peerd.transport.tls import TlsMaterial, TlsSource

_READ_SECONDS = 300.0  # until we notice that the store was emptied
_MARGIN = 3600  # seconds in which some replica of the CA may still sign with the old key


class OwnProof:
    """*lifetime* returns for how many seconds a workload may use a certificate."""

    def __init__(
        self, cluster: str, lineage: str, store: Store, clock: Clock, lifetime: Callable[[], float]
    ) -> None:
        self._cluster = cluster
        self._lineage = lineage
        self.store = store
        self._clock = clock
        self._lifetime = lifetime
        self._own = OwnSuccession()
        self._covered: TlsMaterial | None = None
        self._lock = asyncio.Lock()
        self._due = 0.0
        self._ends: dict[str, float] = {}  # of our CAs, in Unix seconds
        self.error = ""
        self.issuer: x509.Certificate | None = None  # the proof may have a newer CA, from another replica

    async def message(self, tls: TlsSource) -> bytes:
        """Return a proof that covers our present certificate. It is empty until our first renewal."""
        if tls.current() is not self._covered:
            await self.refresh(tls)
        return self._own.proof if self._own.is_renewed else b""

    def cas(self) -> list[str]:
        """Return the CAs from which our workloads may have certificates."""
        now = self._clock.time()
        return [ca for ca, end in self._ends.items() if end > now]

    async def refresh(self, tls: TlsSource) -> None:
        """While the store fails, go on in memory: peers can then follow for as long as this process lives."""
        async with self._lock:
            material = tls.current()
            if material is self._covered and self._clock.monotonic() < self._due:
                return

            def extend(own: OwnSuccession) -> OwnSuccession:
                own = owned_by(own, self._cluster, self._lineage)
                return extended(own, self._cluster, material, self._clock.time(), self._lifetime() + _MARGIN)

            unsaved = self._own if self.error else OwnSuccession()
            try:
                text = await self.store.update(lambda old: msgspec.json.encode(extend(_read(old, unsaved))))
                self._own, self.error = _read(text, unsaved), ""
            except NotStoredError as error:
                self._own, self.error = extend(self._own), str(error)
            self._covered, self.issuer = material, issuer_of(material)
            if self._own.proof:
                proof = Proof(self._own.proof)
                self._ends = {ca: term.until for ca, term in proof.terms.items()} | {proof.current: math.inf}
            self._due = self._clock.monotonic() + (RETRY_SECONDS if self.error else _READ_SECONDS)


def _read(text: bytes, otherwise: OwnSuccession) -> OwnSuccession:
    try:
        return msgspec.json.decode(text, type=OwnSuccession)
    except msgspec.DecodeError, UnicodeDecodeError:
        return otherwise
