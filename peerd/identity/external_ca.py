"""peerd's certificate from a CA that speaks Istio's protocol: `--ca-addr`, or istiod (decision D34)."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from random import Random

import structlog
from cryptography import x509

from peerd.files import read_file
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
from peerd.limits import CA_FILE_BYTES
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import SpiffeId
from peerd.model.printable import moment
from peerd.model.problems.identity import ExternalCaProblem
from peerd.model.problems.renewal import RenewalProblem
from peerd.model.retry import Backoff, TokenBucket
from peerd.transport.tls import TlsMaterial, TlsSource, public_key_sha256

log = structlog.get_logger("peerd.ca")

_ROOTS_SECONDS = 10.0  # the time between two reads of the mounted root certificates
# Only a new certificate shows that the CA has a new key. Another CA than istiod may store or bill each one.
_ASK_ISTIOD_SECONDS, _ASK_OTHER_SECONDS = 10.0, 900.0
# When a peer meets an unknown CA, we ask several times, because the replicas of our CA change one by one.
_HINT_REQUESTS, _HINTS_AT_ONCE = 4, 5


class ExternalIdentity:
    """peerd's own certificate, requested with a token and renewed at half its lifetime.

    peerd sends a CSR and never sees the CA's key. It trusts the roots that came with the certificate, and the
    roots that the CA distributes in a ConfigMap. That ConfigMap is mounted at `config.istiod_root_file`.
    It changes to a renewed CA at once, because peers learn of that CA from this certificate.
    After a failure, the last certificate and the last readable roots stay in use.

    *istiod_relays* says whether istiod passes each request on to another CA.
    """

    def __init__(
        self,
        config: ServeConfig,
        address: Callable[[], str],
        clock: Clock,
        random: Random,
        ask: Ask = ask_over_grpc,
        *,
        istiod_relays: Callable[[], bool] = lambda: False,
    ) -> None:
        self._config = config
        self._address = address
        self._clock = clock
        self._istiod_relays = istiod_relays
        self._asked_at = 0.0
        self._signer = ""  # the address that `_identity` came from
        self._backoff = Backoff(random, first=0.25, longest=30.0)
        self._ask = ask
        self._identity: Identity | None = None
        self._own: SpiffeId | None = None  # the SPIFFE id in the certificate of `_identity`
        self._mounted: tuple[x509.Certificate, ...] = ()
        self._received: tuple[x509.Certificate, ...] = ()
        self._mounted_since: set[x509.Certificate] = set()  # at any time since `_identity` came
        self._there = asyncio.Event()
        self._hinted, self._hinted_ca = asyncio.Event(), ""
        self.problem = ""

    @property
    def is_certified(self) -> bool:
        """Whether the first certificate has come."""
        return self._there.is_set()

    async def run(self, own: Callable[[], SpiffeId]) -> None:
        """Keep a valid certificate for *own* until cancelled. Request a new one whenever *own* changes."""
        while True:
            try:
                self._mounted = await asyncio.to_thread(_read_roots, self._config.istiod_root_file)
                self._mounted_since.update(self._mounted)
                if self._is_due(wanted := own()):
                    self._use(await self._request(wanted), wanted)
                elif self._clock.monotonic() >= self._asked_at + self._pause():
                    await self._follow_ca(wanted)
            except CertificateError as error:
                self.problem = str(error)
                wait = self._backoff.next()
                log.warning("not_certified", reason=self.problem, retry_seconds=round(wait, 1))
            else:
                self.problem, wait = "", _ROOTS_SECONDS
                self._backoff.reset()
            await asyncio.sleep(wait)

    def hint(self, ca: str) -> None:
        """Note that a peer's gateway has met this CA, which may be our new one."""
        if ca != self._hinted_ca:
            self._hinted_ca = ca
            self._hinted.set()

    async def follow_hints(self, own: Callable[[], SpiffeId]) -> None:
        """Look for a renewed CA after each hint. Over time, peers can at most double our requests."""
        await self._there.wait()
        hints = TokenBucket(1 / _HINT_REQUESTS, _HINTS_AT_ONCE, 0.0)  # its time is in pauses
        pauses, last = 0.0, self._clock.monotonic()
        while await self._hinted.wait():
            self._hinted.clear()
            before, last = last, self._clock.monotonic()
            pauses += (last - before) / self._pause()
            if hints.wait(pauses):
                continue
            hints.take(pauses)
            for _ in range(_HINT_REQUESTS):
                if self._hinted_ca not in map(public_key_sha256, self.chain()[:1]):
                    await self._follow_ca(own())
                    await asyncio.sleep(0.5)

    def _is_due(self, wanted: SpiffeId) -> bool:
        if self._identity is None or wanted != self._own or self._clock.time() >= self._identity.renew_at:
            return True
        # A root that has left the file is still among those that came with the certificate.
        return self._mounted_since != set(self._mounted) or self._signer != self._address()

    def _pause(self) -> float:
        return _ASK_OTHER_SECONDS if self._config.ca_addr or self._istiod_relays() else _ASK_ISTIOD_SECONDS

    async def _follow_ca(self, wanted: SpiffeId) -> None:
        with suppress(CertificateError):  # the present certificate is still good
            fresh = await self._request(wanted)
            if _chain_of(fresh, self._mounted) != self.chain():
                self._use(fresh, wanted)

    async def _request(self, wanted: SpiffeId) -> Identity:
        config = self._config
        self._asked_at = self._clock.monotonic()
        applicant = Applicant(
            identity=wanted,
            ca=self._address(),
            roots_file=config.istiod_root_file,
            token_file=config.istiod_token_file,
            cluster_id=config.id_at_ca,
        )
        return await request(applicant, self._ask, self._clock)

    def _use(self, identity: Identity, wanted: SpiffeId) -> None:
        self._identity, self._signer = identity, self._address()
        self._own, self._mounted_since = wanted, set(self._mounted)
        self._received = pem.read_certificates(identity.roots.encode())
        self._there.set()
        log.info("certified", ca=self._signer, identity=str(wanted), until=identity.not_after)

    def ca_problems(self, own: SpiffeId) -> tuple[Diagnostic, ...]:
        config, held = self._config, self._identity
        if not self.problem:
            if held is None or not held.came_half_used:
                return ()
            facts = self._signer, moment(held.not_before), moment(held.not_after)
            return (
                RenewalProblem.CertificateDueOnArrival(f"Namespace/{own.namespace}", "(certificate)", *facts),
            )
        if held is None:
            state = "peerd has no certificate, which peers and gateways need"
        elif self._clock.time() < held.not_after:
            state = f"peerd cannot renew its certificate, which ends at {moment(held.not_after)}"
        else:
            state = f"peerd's certificate ended at {moment(held.not_after)}, so peers and gateways refuse it"
        return (
            ExternalCaProblem.CaDoesNotSign(
                f"Namespace/{own.namespace}",
                "(certificate)",
                state,
                self.problem,
                self._address(),
                config.id_at_ca,
                own.trust_domain,
            ),
        )

    async def tls(
        self, own: Callable[[], SpiffeId], other_roots: Callable[[], Mapping[str, bytes]] = dict
    ) -> TlsSource:
        """Wait for the first certificate, and return its TLS material. *other_roots* are trusted, too."""
        await self._there.wait()
        return _SteadyTls(lambda: self._material(own().trust_domain, other_roots()))

    def _material(self, trust_domain: str, other_roots: Mapping[str, bytes]) -> TlsMaterial:
        identity = self._identity
        assert identity is not None  # noqa: S101 (`tls` waits for it)
        roots = pem.write_certificates(*self.roots())
        return TlsMaterial(
            identity.chain.encode(), identity.key.encode(), roots, {**other_roots, trust_domain: roots}
        )

    def chain(self) -> tuple[x509.Certificate, ...]:
        """Return the CAs above our certificate, the issuing CA first; empty until we have a certificate."""
        return () if self._identity is None else _chain_of(self._identity, self._mounted)

    def roots(self) -> tuple[x509.Certificate, ...]:
        """Return the trusted roots of our own trust domain."""
        return tuple(dict.fromkeys((*self._mounted, *self._received)))


def _chain_of(identity: Identity, mounted: tuple[x509.Certificate, ...]) -> tuple[x509.Certificate, ...]:
    leaf, *above = pem.read_certificates(identity.chain.encode())
    roots = () if above else dict.fromkeys((*mounted, *pem.read_certificates(identity.roots.encode())))
    return (*above, *(root for root in roots if issued(root, leaf)))


def _read_roots(file: str) -> tuple[x509.Certificate, ...]:
    try:
        roots = pem.read_certificates(read_file(file, CA_FILE_BYTES))
    except (OSError, pem.PemError) as error:
        raise CertificateError(f"the roots in {file} cannot be read: {error}") from error
    if not roots:
        raise CertificateError(f"the roots in {file} cannot be read: the file is empty")
    return roots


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
