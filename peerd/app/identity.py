"""peerd's CA, peerd's own identity, and the authentication of callers."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import msgspec

from peerd.app.listeners import own_hosts
from peerd.app.parts import Parts
from peerd.app.pipeline import derivation_settings
from peerd.identity.authentication import by_token, chain
from peerd.identity.authorisation import Authorisation, Role
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.ca_watch import WatchedCa, follow, from_files
from peerd.identity.certificate_rules import PodIndex
from peerd.identity.certificate_service import CertificateService
from peerd.identity.external_ca import ExternalIdentity
from peerd.identity.holders import Outdated
from peerd.identity.long_lived import InCluster, OnDisk
from peerd.identity.machines import Machines, MachineTokens
from peerd.identity.misdirected import Misdirected
from peerd.identity.other_roots import OtherRoots
from peerd.identity.own_certificate import (
    CaIdentity,
    OwnTls,
    WithPlaceholders,
    identity_certificate,
    server_certificate,
    server_names,
)
from peerd.identity.placeholders import Placeholders, ProxyAges
from peerd.identity.token_review import TokenReviewVerifier
from peerd.identity.tokens import JwksVerifier, TokenRefusedError, TokenVerifier, VerifiedToken
from peerd.identity.trust import TrustHistory, trusted_roots
from peerd.identity.trusted_domains import ListedTls, TrustedDomains
from peerd.identity.xds_certificate import XdsCertificate
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import ListedDomain, Trust
from peerd.model.forms import ConfigError
from peerd.model.identity import SpiffeId
from peerd.standalone.root_config_maps import RootConfigMaps
from peerd.state.keyed_log import Table
from peerd.transport.base import Handler
from peerd.transport.tls import TlsSource, public_key_sha256


class Identity:
    """Certificates and authentication. If an external CA signs, `ca` is None (D33, D34).

    Args:
        trust_domain: returns the present trust domain.
        permit: says whether this replica may write ConfigMaps.
        table: returns the storage that survives a restart. It is used only without an API server.
        is_gateway: says whether `<namespace>/<name>` is one of our east-west gateways.
        ca_address: returns the address of the external CA, which changes with istiod's revision.

    Raises:
        ConfigError: the CA or the keys for tokens cannot be used.
    """

    def __init__(
        self,
        config: ServeConfig,
        parts: Parts,
        trust_domain: Callable[[], str],
        permit: Permit,
        table: Callable[[], Table],
        *,
        is_gateway: Callable[[str], bool],
        ca_address: Callable[[], str],
        istiod_relays: Callable[[], bool] = lambda: False,
    ) -> None:
        self._config = config
        self._clock = parts.clock
        self._trust_domain = trust_domain
        # Only a CA must know which accounts run on a node. Tokens of ztunnels are checked without one too.
        self.pods = PodIndex(config.ztunnels if config.external_ca else None)
        self.other_roots = OtherRoots(derivation_settings(config))
        self.domains = TrustedDomains(config.system_namespace)
        self.proxy_ages = ProxyAges(self.domains, config.ztunnels, is_gateway)
        self.placeholders = Placeholders(self.domains, trust_domain, self.proxy_ages.needs_one_uri)
        self.ca = None if config.external_ca else _authority(config, parts)
        self.proof: CaIdentity | ExternalIdentity = (
            ExternalIdentity(config, ca_address, parts.clock, parts.random, istiod_relays=istiod_relays)
            if self.ca is None
            else CaIdentity(self.ca, parts.clock)
        )
        self.root_config_maps = None
        if parts.kube is not None and self.ca is not None:
            self.root_config_maps = RootConfigMaps(
                parts.kube.server,
                clock=parts.clock,
                permit=permit,
                ztunnels=config.ztunnels,
            )
        self.machines = Machines()
        self.authorisation = Authorisation(config.ztunnels, config.system_namespace, self.machines.has)
        verifier = _token_verifier(config, parts, self._is_ztunnel)
        steps = () if verifier is None else (by_token(verifier, trust_domain, lambda: (config.cluster_id,)),)
        self.authenticate = chain(*steps)
        """Authenticates all callers except peers and gateways."""
        self.machine_tokens = MachineTokens(
            self.authenticate,
            self.machines.has,
            None if parts.kube is None else parts.kube.transport,
            config.token_audiences,
        )
        self._history = TrustHistory()
        self._seen: tuple[object, ...] = ()
        self._last_trust: Trust | None = None
        self.certificates = CertificateService(
            self.bundle,
            self.authenticate,
            self.pods,
            config.ztunnels,
            parts.clock,
            long_for_all=config.long_certificates == "all",
            additions=self.placeholders.update,
            is_machine=self.machines.has,
        )
        self._misdirected = Misdirected(config, self.authenticate, self.authorisation, parts.clock)
        is_mounted = self.ca is None and not config.mode.has_istiod
        self._xds_certificate = XdsCertificate(config, parts.clock) if is_mounted else None
        if self.ca is not None:
            holders = self.certificates.holders
            self._long_lived = (
                OnDisk(holders, table())
                if parts.kube is None
                else InCluster(holders, KubeClient(parts.kube.transport), config.system_namespace)
            )

    def _is_ztunnel(self, token: VerifiedToken) -> bool:
        """Whether *token* belongs to a ztunnel whose Pod or machine exists, as far as we know."""
        pod = self.pods.pod(token.namespace, token.pod_name)
        if token.pod_name and (pod is None or pod.uid != token.pod_uid):
            return False
        return self.authorisation.role(token.caller(self._trust_domain())) in {Role.ZTUNNEL, Role.MACHINE}

    def own(self) -> SpiffeId:
        """Return the identity of this peerd. It changes when the mesh moves to another trust domain."""
        config = self._config
        return SpiffeId(self._trust_domain(), config.system_namespace, config.peer_service_account)

    def issuer(self) -> str:
        """Return the SHA-256 hash of our issuing CA's public key; empty if that CA is unknown."""
        chain = self.proof.chain()
        return public_key_sha256(chain[0]) if chain else ""

    def bundle(self) -> CaBundle:
        assert self.ca is not None  # noqa: S101 (with an external CA, nothing here signs certificates)
        return self.ca.bundle

    def certificate_handler(self) -> Handler:
        return self._misdirected.handle if self.ca is None else self.certificates.handle

    def xds_tls(self) -> TlsSource:
        """Return the certificate of the port that ztunnels connect to."""
        if self._xds_certificate is not None:
            return self._xds_certificate
        config = self._config
        names = server_names(config.system_namespace, config.revision, own_hosts(config.xds_addr))
        return OwnTls(self.bundle, lambda ca, now: server_certificate(ca, names, now), self._clock)

    def not_ready(self) -> str:
        """Without a certificate a replica cannot serve peers and gateways, so a rollout must stop at it."""
        is_waiting = self._config.ca_addr and not self.proof.is_certified
        return (
            "the external CA has not signed peerd's certificate; see /debug/diagnostics" if is_waiting else ""
        )

    def problems(self) -> tuple[Diagnostic, ...]:
        mounted = self._xds_certificate
        return (
            *self.proof.ca_problems(self.own()),
            *self.certificates.diagnostics,
            *self._misdirected.diagnostics,
            *(() if mounted is None else mounted.problems(self.proof.roots())),
        )

    def listed(self) -> tuple[ListedDomain, ...]:
        """Return the trust domains that the operator has listed, and whether our proxies have them yet."""
        self.placeholders.update(None if self.ca is None else self.ca.bundle)
        return self.proxy_ages.listed(self.placeholders.entries, self._clock.time())

    def trust(self) -> Trust:
        """Return our roots in the form sent to peers. The same object is returned until something changes."""
        domain, others = self._trust_domain(), self.other_roots.current()
        behind = self.root_config_maps is not None and self.root_config_maps.behind
        now = self._clock.time()
        lifetime = self.certificates.holders.lifetime(now)
        chain, own = self.proof.chain(), self.proof.roots()
        listed, needs_one_uri = self.listed(), self.proxy_ages.needs_one_uri()
        seen = chain, own, domain, others, behind, lifetime, listed, needs_one_uri
        if self._last_trust is None or seen != self._seen:
            self._seen = seen
            trust = self._history.look(
                chain,
                trusted_roots(domain, own, others),
                changed=0.0 if self.ca is None else self.ca.bundle.changed,
                now=now,
                lifetime=lifetime,
                behind=behind,
            )
            self._last_trust = msgspec.structs.replace(
                trust,
                listed=listed,
                signs=self.ca is not None,
                standalone=not self._config.mode.has_istiod,
                needs_one_uri=needs_one_uri,
            )
        return self._last_trust

    async def peer_tls(self) -> TlsSource:
        """Return our certificate with the roots of all trust domains that peers may have."""
        return ListedTls(await self.proof.tls(self.own, self.other_roots.current), self.domains)

    def probe_tls(self, peer_tls: TlsSource) -> TlsSource:
        """Without placeholders, a ztunnel of another trust domain would log each probe as refused."""
        if self.ca is None:
            return peer_tls
        return WithPlaceholders(
            peer_tls,
            lambda: self.placeholders.update(self.bundle()),
            lambda more: identity_certificate(
                self.bundle(), str(self.own()), self._clock.time(), additions=more
            ),
        )

    def outdated(self) -> tuple[Outdated, ...]:
        """Return the programs whose certificates were issued before the roots or the issuer last changed."""
        if self._last_trust is None:
            return ()
        since = (each.since for each in self._last_trust.roots if each.trust_domain == self._trust_domain())
        last = max(self._last_trust.issuer_since, *since, 0.0)
        holders = self.certificates.holders.older(last, self._clock.time())
        return tuple(each for each in holders if not each.pod or self.pods.pod(*each.holder.split("/")))

    async def follow_ca(self, changed: Callable[[CaBundle], None]) -> None:
        """Follow the CA, and remember long-lived certificates, until cancelled. *changed* gets each CA."""

        def tell(bundle: CaBundle) -> None:
            if self.root_config_maps is not None:
                self.root_config_maps.set_ca(bundle)
            changed(bundle)

        if self.ca is not None:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(follow(self.ca, self._clock, tell))
                tasks.create_task(self._long_lived.run())
        elif self._xds_certificate is not None:
            await self._xds_certificate.run()


def _authority(config: ServeConfig, parts: Parts) -> WatchedCa:
    if parts.kube is not None and parts.kube.ca is not None:
        return parts.kube.ca
    return from_files(config, parts.clock)


def _token_verifier(
    config: ServeConfig, parts: Parts, is_ztunnel: Callable[[VerifiedToken], bool]
) -> TokenVerifier | None:
    if config.jwks_file:
        file = Path(config.jwks_file)
        try:
            return JwksVerifier(file, config.token_audiences, parts.clock, config.token_issuer)
        except TokenRefusedError as error:
            raise ConfigError("--jwks-file", config.jwks_file, str(error), "name a JWKS file") from error
    if parts.kube is None:
        return None
    return TokenReviewVerifier(parts.kube.transport, config.token_audiences, parts.clock, is_ztunnel)
