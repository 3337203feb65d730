"""peerd's own certificates, and the TLS material built from them (decision D42).

Each certificate is renewed after half of its lifetime, and at once when the CA changes.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

import structlog
from cryptography import x509
from cryptography.x509 import GeneralName

from peerd.identity import ca_checks, pem, x509_builder
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.ca_watch import WatchedCa
from peerd.identity.certificate_signer import NO_ADDITIONS, Additions, SigningError, issue
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import SpiffeId
from peerd.model.problems.identity import IdentityProblem
from peerd.transport.tls import TlsMaterial, TlsSource

log = structlog.get_logger(__name__)

OWN_TTL = 24 * 3600

# Names under which ztunnels, istioctl and charts look for a control plane (decision D35).
_SERVICE_NAMES = ("istiod", "istiod-remote", "istio-pilot", "peerd")
_LOCAL_NAMES = ("localhost", "127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class OwnCertificate:
    """A leaf certificate, its intermediates and its key, all as PEM. Times are Unix seconds."""

    certificate_chain: bytes
    private_key: bytes = field(repr=False)
    not_after: float
    renew_at: float


def server_names(system_namespace: str, revision: str = "", extra: tuple[str, ...] = ()) -> tuple[str, ...]:
    names = (*_SERVICE_NAMES, f"istiod-{revision}", f"peerd-{revision}") if revision else _SERVICE_NAMES
    in_cluster = tuple(f"{name}.{system_namespace}.svc" for name in names)
    return tuple(dict.fromkeys((*extra, *in_cluster, *_LOCAL_NAMES)))


def server_certificate(bundle: CaBundle, names: tuple[str, ...], now: float) -> OwnCertificate:
    """Issue the server certificate for the TLS ports that ztunnels connect to.

    It is a leaf, because ztunnel refuses a CA certificate as a server certificate.

    Raises SigningError: the CA has expired.
    """
    return _issue_own(bundle, [x509_builder.host_san(name) for name in names], now)


def identity_certificate(
    bundle: CaBundle, identity: str, now: float, *, additions: Additions = NO_ADDITIONS
) -> OwnCertificate:
    """Issue the certificate that peerd uses on peer streams, both as client and as server.

    Raises SigningError: the CA has expired.
    """
    return _issue_own(bundle, additions.names(identity), now)


def name_faults(
    bundle: CaBundle, trust_domain: str, system_namespace: str = "istio-system"
) -> tuple[str, ...]:
    """Return a message for each name that the mesh needs but the CA's name constraints do not allow."""
    names = [
        x509_builder.uri_san(f"spiffe://{trust_domain}/ns/{system_namespace}/sa/ztunnel"),
        *(x509_builder.host_san(name) for name in server_names(system_namespace)),
    ]
    return ca_checks.name_faults((*bundle.intermediates, *bundle.signing_roots), names)


def _issue_own(bundle: CaBundle, names: list[GeneralName], now: float) -> OwnCertificate:
    key = pem.new_key()
    certificate = issue(bundle, key.public_key(), names, OWN_TTL, now)
    not_after = certificate.not_valid_after_utc.timestamp()
    return OwnCertificate(
        certificate_chain=pem.write_certificates(certificate) + bundle.intermediates_pem,
        private_key=pem.write_key(key),
        not_after=not_after,
        renew_at=now + (not_after - now) / 2,
    )


class OwnTls:
    """A TlsSource whose certificate comes from peerd's CA.

    Args:
        issue: issues a certificate from that CA, for example `identity_certificate`.
        trust_domain: returns our trust domain. If the trust domain changes, a new certificate is issued.
            Without this argument, the listener does not ask clients for a certificate.
        other_roots: returns the roots of other trust domains (MeshConfig `caCertificates`), which are then
            accepted too.
    """

    def __init__(
        self,
        bundle: Callable[[], CaBundle],
        issue: Callable[[CaBundle, float], OwnCertificate],
        clock: Clock,
        *,
        trust_domain: Callable[[], str] | None = None,
        other_roots: Callable[[], Mapping[str, bytes]] = dict,
    ) -> None:
        self._bundle = bundle
        self._issue = issue
        self._clock = clock
        self._trust_domain = trust_domain
        self._other_roots = other_roots
        # The current certificate, the CA that issued it, and its trust domain.
        self._own: OwnCertificate | None = None
        self._own_bundle: CaBundle | None = None
        self._own_domain: str | None = None
        self._material: TlsMaterial | None = None

    def current(self) -> TlsMaterial:
        """Return the TLS material for the next handshake. It is the same object until something changes.

        Raises SigningError: there is no earlier certificate, and the CA cannot issue one.
        """
        own, bundle = self._certificate()
        roots: dict[str, bytes] = {}
        if self._own_domain is not None:  # for our trust domain, use only the roots of our own CA
            roots = {**self._other_roots(), self._own_domain: bundle.roots_pem}
        material = TlsMaterial(own.certificate_chain, own.private_key, bundle.roots_pem, roots)
        if self._material is None or material != self._material:
            self._material = material
        return self._material

    def _certificate(self) -> tuple[OwnCertificate, CaBundle]:
        bundle, now = self._bundle(), self._clock.time()
        domain = None if self._trust_domain is None else self._trust_domain()
        same = bundle is self._own_bundle and domain == self._own_domain
        if self._own is None or not same or now >= self._own.renew_at:
            try:
                self._own = self._issue(bundle, now)
            except SigningError as error:
                if self._own is None:
                    raise
                log.warning("own_certificate_not_renewed", reason=str(error))
            self._own_bundle, self._own_domain = bundle, domain
        return self._own, bundle


class WithPlaceholders:
    """*source* with a certificate that ztunnels of listed trust domains admit. Both are renewed together."""

    def __init__(
        self,
        source: TlsSource,
        additions: Callable[[], Additions],
        issue: Callable[[Additions], OwnCertificate],
    ) -> None:
        self._source = source
        self._additions = additions
        self._issue = issue
        self._last: tuple[TlsMaterial, Additions, TlsMaterial] | None = None

    def current(self) -> TlsMaterial:
        plain, additions = self._source.current(), self._additions()
        if self._last is None or self._last[:2] != (plain, additions):
            material = plain
            if additions.placeholders:
                with suppress(SigningError):  # the CA has expired, which the source reports
                    own = self._issue(additions)
                    material = replace(
                        plain, certificate_chain=own.certificate_chain, private_key=own.private_key
                    )
            self._last = plain, additions, material
        return self._last[2]


class CaIdentity:
    """peerd's identity certificate, issued by peerd's own CA. Its counterpart is `ExternalIdentity`."""

    is_certified = True

    def __init__(self, ca: WatchedCa, clock: Clock) -> None:
        self._ca = ca
        self._clock = clock
        self._checked: tuple[CaBundle, SpiffeId] | None = None
        self._ca_problems: tuple[Diagnostic, ...] = ()

    def ca_problems(self, own: SpiffeId) -> tuple[Diagnostic, ...]:
        bundle = self._ca.bundle
        if self._checked is None or self._checked[0] is not bundle or self._checked[1] != own:
            self._checked = bundle, own
            self._ca_problems = tuple(
                IdentityProblem.CaNameConstraint(bundle.source, "nameConstraints", fault)
                for fault in name_faults(bundle, own.trust_domain, own.namespace)
            )
        return self._ca_problems

    async def run(self, _own: Callable[[], SpiffeId]) -> None:
        """Do nothing: `peerd.identity.ca_watch.follow` follows the CA."""

    def chain(self) -> tuple[x509.Certificate, ...]:
        """Return this cluster's CA chain, the issuer first. Omit the root unless it is the issuer."""
        return self._ca.bundle.intermediates or (self._ca.bundle.certificate,)

    def roots(self) -> tuple[x509.Certificate, ...]:
        """Return the trusted roots of our own trust domain."""
        return self._ca.bundle.roots

    async def tls(
        self, own: Callable[[], SpiffeId], other_roots: Callable[[], Mapping[str, bytes]] = dict
    ) -> TlsSource:
        """If the trust domain of *own* changes, the next handshake uses a new certificate."""
        return OwnTls(
            lambda: self._ca.bundle,
            lambda bundle, now: identity_certificate(bundle, str(own()), now),
            self._clock,
            trust_domain=lambda: own().trust_domain,
            other_roots=other_roots,
        )
