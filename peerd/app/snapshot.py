"""Collects the present state of all parts of one peerd, for metrics and debug views."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from cryptography import x509

from peerd.app.federation import Federation
from peerd.app.identity import Identity
from peerd.app.kube import Kube
from peerd.app.own_cluster import OwnCluster
from peerd.app.parts import Parts
from peerd.app.peer_paths import PeerPaths
from peerd.app.pipeline import Pipeline, derivation_settings
from peerd.app.views import stream_views
from peerd.derive.imports.network_gateways import trusted_namespaces
from peerd.identity.ca_bundle import CaBundle, issued
from peerd.identity.ca_watch import root_expiry
from peerd.identity.pem import name_of, write_certificates
from peerd.identity.trust import trusted_roots
from peerd.inventories.keeper import Inventories
from peerd.model.config import ServeConfig
from peerd.model.federation import GatewayNamespaces
from peerd.model.kube.gateway import EAST_WEST_CLASS, REMOTE_CLASS
from peerd.observe.debug import CaView, CertificatesView, CertificateView, Snapshot, StreamView, WorkView
from peerd.observe.problems import Problems
from peerd.peering.shared_view import OwnView
from peerd.transport.base import StatusCode
from peerd.transport.tls import public_key_sha256
from peerd.xds.ads import AdsService
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.store import ResourceStore
from peerd.xds.withholding import AwaitedPeers


@dataclass(frozen=True)
class SnapshotSource:
    """The parts that a Snapshot describes."""

    config: ServeConfig
    parts: Parts
    lineage: str
    instance: str
    started_at: float
    store: ResourceStore
    pipeline: Pipeline
    registry: ConnectionRegistry
    ads: AdsService
    federation: Federation
    paths: PeerPaths
    identity: Identity
    problems: Problems
    own_cluster: OwnCluster | None
    inventories: Inventories
    awaited_peers: AwaitedPeers
    view: OwnView
    trust_domain: Callable[[], str]
    not_ready: Callable[[], str]

    def take(self, streams: tuple[StreamView, ...] | None = None) -> Snapshot:
        """Return the present state for metrics and debug views. Pass *streams* if you already have them."""
        info, registry, ca = self.federation.info, self.registry, self.identity.ca
        certificates, own_cluster = self.identity.certificates.counts, self.own_cluster
        return Snapshot(
            cluster=self.config.cluster_id,
            network=info.network if info is not None else "",
            trust_domain=self.trust_domain(),
            lineage=self.lineage,
            instance=self.instance,
            revision=self.store.revision,
            started_at=self.started_at,
            taken_at=self.parts.clock.time(),
            not_ready=self.not_ready(),
            streams=stream_views(registry) if streams is None else streams,
            peers=self.federation.table.snapshot(),
            paths=self.paths.present(),
            affected=dict(self.paths.affected),
            diagnostics=self.problems.present(),
            resources={url: len(self.store.collection(url)) for url in self.store.types},
            pushes=dict(registry.pushes),
            work=work_view(registry, self.pipeline.triggers, self.parts.kube),
            convergence=registry.convergence.view(),
            rejects=dict(registry.rejects),
            certificates_issued=certificates["issued"],
            ca=None if ca is None else ca_view(certificates, ca.bundle),
            publishing=None if own_cluster is None else own_cluster.publishing.view(),
            istiod=None if own_cluster is None else own_cluster.flags,
            inventories=self.inventories.views(),
            withheld=self.ads.withheld(),
            withheld_for=self.awaited_peers.peers,
            accepted_peers=self.federation.accepted_identities(),
            importers=self.federation.importers,
            mode=self.config.mode,
            ca_address=self.config.external_ca,
            system_namespace=self.config.system_namespace,
            cluster_domain=self.config.cluster_domain,
            token_audience=self.config.token_audiences[0],
            ztunnel_accounts=self.config.ztunnels,
            certificates=certificates_view(self.identity, self.trust_domain()),
            identity=str(self.identity.own()),
            info=info,
            gateway_namespaces=gateway_namespaces(self.config),
            view=self.view(),
        )


def ca_view(counts: Counter[str], bundle: CaBundle) -> CaView:
    return CaView(
        requests=counts["requests"],
        authentication_failures=counts["authentication_failures"],
        signing_errors=sum(count for name, count in counts.items() if name.startswith("error_")),
        root_expiry=root_expiry(bundle),
        chain_expiry=bundle.chain_not_after,
    )


def certificates_view(identity: Identity, trust_domain: str) -> CertificatesView:
    """Return this cluster's CAs, and the roots that it trusts for *trust_domain* and for other domains."""
    chain, own_roots = identity.proof.chain(), identity.proof.roots()
    above = next((root for root in own_roots if chain and issued(root, chain[-1])), None)
    roots = trusted_roots(trust_domain, own_roots, identity.other_roots.current())
    return CertificatesView(
        chain=tuple(_certificate(each) for each in chain),
        root="" if above is None else public_key_sha256(above),
        roots=tuple(_certificate(root, domain) for domain, root in roots),
        outdated=identity.outdated(),
        roots_pem=write_certificates(*own_roots).decode("ascii"),
        listed=identity.listed(),
    )


def _certificate(certificate: x509.Certificate, trust_domain: str = "") -> CertificateView:
    return CertificateView(
        name_of(certificate),
        public_key_sha256(certificate),
        certificate.not_valid_after_utc.timestamp(),
        trust_domain,
        certificate.not_valid_before_utc.timestamp(),
    )


def gateway_namespaces(config: ServeConfig) -> GatewayNamespaces:
    settings = derivation_settings(config)
    return GatewayNamespaces(
        run=(config.system_namespace, *config.gateway_namespaces) if config.gateway_image else (),
        east_west=trusted_namespaces(EAST_WEST_CLASS, settings),
        remote=trusted_namespaces(REMOTE_CLASS, settings),
    )


def work_view(registry: ConnectionRegistry, triggers: Mapping[str, int], kube: Kube | None) -> WorkView:
    return WorkView(
        push_sizes=registry.push_sizes,
        push_times=registry.push_times,
        triggers=triggers,
        internal_errors=registry.ended[StatusCode.INTERNAL.name],
        events={} if kube is None else kube.events,
    )
