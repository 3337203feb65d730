"""In mode `beside`, peerd gets its certificate from istiod (decision D34) and reads istiod's flags (D41)."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from random import Random

import structlog
from cryptography import x509

from peerd.identity import pem
from peerd.identity.ca_bundle import issued
from peerd.identity.certificate_client import (
    Applicant,
    Ask,
    CertificateError,
    Identity,
    ask_over_grpc,
    request,
)
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import IstiodFlags
from peerd.model.identity import SpiffeId
from peerd.model.retry import Backoff
from peerd.transport.tls import TlsMaterial, TlsSource

log = structlog.get_logger("peerd.istiod")

_ROOTS_SECONDS = 10.0  # the time between two reads of the mounted root certificates
_EXPLICIT = {
    "right": IstiodFlags(True),
    "wrong": IstiodFlags(False, "--istiod-flags says that istiod's flags are wrong", "--istiod-flags"),
}


def explicit_flags(config: ServeConfig) -> IstiodFlags | None:
    """Return istiod's flags from our settings, or None if they must be read from istiod's Deployment."""
    return _EXPLICIT.get(config.istiod_flags)


class IstiodIdentity:
    """peerd's own certificate from istiod, requested with a token and renewed at half its lifetime.

    peerd sends a CSR and never sees istiod's CA key. peerd trusts the roots that came with the certificate,
    and the roots that istiod distributes in a ConfigMap. That ConfigMap is mounted at
    `config.istiod_root_file`.
    """

    def __init__(self, config: ServeConfig, clock: Clock, random: Random, ask: Ask = ask_over_grpc) -> None:
        self._config = config
        self._clock = clock
        self._backoff = Backoff(random, first=0.25, longest=30.0)
        self._ask = ask
        self._identity: Identity | None = None
        self._own: SpiffeId | None = None  # the SPIFFE id in the certificate of `_identity`
        self._roots = b""
        self._there = asyncio.Event()
        self.problem = "no certificate has been asked for yet"

    async def run(self, own: Callable[[], SpiffeId]) -> None:
        """Keep a valid certificate for *own* until cancelled. Request a new one whenever *own* changes."""
        while True:
            try:
                self._roots = await asyncio.to_thread(Path(self._config.istiod_root_file).read_bytes)
                wanted, held = own(), self._identity
                if held is None or wanted != self._own or self._clock.time() >= held.renew_at:
                    self._identity = held = await request(self._applicant(wanted), self._ask)
                    self._own = wanted
                    log.info("certified_by_istiod", identity=str(wanted), until=held.not_after)
            except (CertificateError, OSError) as error:
                self.problem = str(error)
                wait = self._backoff.next()
                log.warning("not_certified_by_istiod", reason=self.problem, retry_seconds=round(wait, 1))
            else:
                self.problem, wait = "", _ROOTS_SECONDS
                self._backoff.reset()
                self._there.set()
            await asyncio.sleep(wait)

    def ca_problems(self, _own: SpiffeId) -> tuple[Diagnostic, ...]:
        """Return nothing: peerd does not check istiod's CA."""
        return ()

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        if not self.problem:
            return ()
        text = f"peerd is not certified by istiod: {self.problem}"
        fix = "see --istiod-addr, --istiod-token-file and --istiod-root-file; peers need this certificate"
        return (Diagnostic("Deployment/istiod", "(certificate)", text, fix),)

    async def tls(
        self, own: Callable[[], SpiffeId], other_roots: Callable[[], Mapping[str, bytes]] = dict
    ) -> TlsSource:
        """Wait for the first certificate, and return its TLS material. *other_roots* are trusted, too."""
        await self._there.wait()
        return _SteadyTls(lambda: self._material(own().trust_domain, other_roots()))

    def _material(self, trust_domain: str, other_roots: Mapping[str, bytes]) -> TlsMaterial:
        identity = self._identity
        assert identity is not None  # noqa: S101 (`tls` waits for it)
        roots = self._all_roots()
        return TlsMaterial(
            identity.chain.encode(), identity.key.encode(), roots, {**other_roots, trust_domain: roots}
        )

    def chain(self) -> tuple[x509.Certificate, ...]:
        """Return the CAs above our certificate, the issuing CA first; empty until we have a certificate."""
        if self._identity is None:
            return ()
        leaf, *above = pem.read_certificates(self._identity.chain.encode())
        return tuple(above) or tuple(root for root in self.roots() if issued(root, leaf))

    def roots(self) -> tuple[x509.Certificate, ...]:
        """Return the trusted roots; empty while the mounted file is not valid PEM."""
        try:
            return tuple(dict.fromkeys(pem.read_certificates(self._all_roots())))
        except pem.PemError:
            return ()

    def _all_roots(self) -> bytes:
        received = b"" if self._identity is None else self._identity.roots.encode()
        return b"\n".join(dict.fromkeys((self._roots, received)))

    def _applicant(self, own: SpiffeId) -> Applicant:
        config = self._config
        revision = f"-{config.revision}" if config.revision else ""
        return Applicant(
            identity=own,
            ca=config.istiod_addr or f"istiod{revision}.{config.system_namespace}.svc:15012",
            roots_file=config.istiod_root_file,
            token_file=config.istiod_token_file,
            cluster_id=config.cluster_id,
        )


class _SteadyTls:
    """A `TlsSource` that returns the same object until *make* returns different TLS material."""

    def __init__(self, make: Callable[[], TlsMaterial]) -> None:
        self._make = make
        self._material = make()

    def current(self) -> TlsMaterial:
        material = self._make()
        if material != self._material:
            self._material = material
        return self._material
