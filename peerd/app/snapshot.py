"""Collects the present state of all parts of one peerd, for metrics and debug views."""

from collections import Counter
from collections.abc import Generator, Mapping

from cryptography import x509

from peerd.app.components import Components
from peerd.app.identity import Identity
from peerd.app.kube import Kube
from peerd.app.pipeline import gateway_namespaces
from peerd.identity.ca_bundle import CaBundle, issued
from peerd.identity.ca_watch import root_expiry
from peerd.identity.pem import name_of, write_certificates
from peerd.identity.trust import trusted_roots
from peerd.model.mirror_secret import MirrorsView
from peerd.observe.debug import CaView, CertificatesView, CertificateView, Snapshot, StreamView, WorkView
from peerd.observe.problems import in_view_of_calls
from peerd.transport.base import StatusCode
from peerd.transport.tls import public_key_sha256
from peerd.xds.connections import Connection, ConnectionRegistry

# Each of these steps takes about 4 ms.
_STREAMS_PER_STEP = 400
_PEERS_PER_STEP = 100


def take_snapshot(peerd: Components) -> Generator[None, None, Snapshot]:
    """Return the present state. It is read in steps, because 20,000 streams take 0.2 s."""
    streams, peers, paths, qualities = [], [], {}, {}
    for connection in peerd.registry:
        streams.append(_stream_view(connection))
        if len(streams) % _STREAMS_PER_STEP == 0:
            yield
    linked, issuers = peerd.linked, {}
    for peer in peerd.federation.table.rows():
        peers.append(peer)
        issuers[peer.key] = linked.issuers_of(peer.remote)
        paths[peer.key] = peerd.paths.facts(peer.key).path
        if quality := peerd.paths.quality(peer.key):
            qualities[peer.key] = quality
        if len(peers) % _PEERS_PER_STEP == 0:
            yield
    info, registry, ca = peerd.federation.info, peerd.registry, peerd.identity.ca
    certificates, own_cluster = peerd.identity.certificates.counts, peerd.own_cluster
    failed_over = peerd.world.served_names.failed_over()
    return Snapshot(
        cluster=peerd.config.cluster_id,
        network=info.network if info is not None else "",
        trust_domain=peerd.trust_domain,
        lineage=peerd.lineage,
        instance=peerd.instance,
        revision=peerd.store.revision,
        started_at=peerd.started_at,
        taken_at=peerd.parts.clock.time(),
        not_ready=peerd.why_not_ready(),
        streams=tuple(streams),
        peers=tuple(peers),
        paths=paths,
        qualities=qualities,
        affected=dict(peerd.calls.affected),
        troubles=dict(peerd.calls.troubles),
        diagnostics=tuple(in_view_of_calls(peerd.problems.present(), failed_over)),
        resources={url: len(peerd.store.collection(url)) for url in peerd.store.types},
        pushes=dict(registry.pushes),
        work=work_view(registry, peerd.pipeline.triggers, peerd.parts.kube),
        convergence=registry.convergence.view(),
        rejects=dict(registry.rejects),
        certificates_issued=certificates["issued"],
        ca=None if ca is None else ca_view(certificates, ca.bundle),
        publishing=None if own_cluster is None else own_cluster.publishing.view(),
        istiod=None if own_cluster is None else own_cluster.flags,
        mirrors=MirrorsView() if peerd.mirrors is None else peerd.mirrors.view(),
        inventories=peerd.inventories.views(),
        withheld=peerd.ads.withheld(),
        withheld_for=peerd.awaited_peers.peers,
        accepted_peers=peerd.federation.accepted_identities(),
        importers=peerd.federation.importers,
        linked_from=linked.linked_from(),
        admitted_issuers=issuers,
        mode=peerd.config.mode,
        ca_address=peerd.ca_address(),
        system_namespace=peerd.config.system_namespace,
        global_names=peerd.config.global_names != "off",
        only_asked_names=peerd.config.global_names == "asked",
        cluster_domain=peerd.config.cluster_domain,
        memory_bytes=peerd.parts.memory_bytes(),
        token_audience=peerd.config.token_audiences[0],
        ztunnel_accounts=peerd.config.ztunnels,
        certificates=certificates_view(peerd.identity, peerd.trust_domain),
        identity=str(peerd.identity.own()),
        info=info,
        gateway_namespaces=gateway_namespaces(peerd.config),
        view=peerd.view(),
    )


def _stream_view(connection: Connection) -> StreamView:
    return StreamView(
        connection=connection.id,
        proxy=connection.proxy,
        kind=connection.caller.kind.value,
        identity=str(connection.caller.identity or ""),
        address=connection.remote,
        connected_at=connection.connected_at,
        cluster=connection.node.text("CLUSTER_ID"),
        version=connection.node.text("ISTIO_VERSION"),
        types=connection.views(),
        node=connection.node.text("NODE_NAME"),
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


def work_view(registry: ConnectionRegistry, triggers: Mapping[str, int], kube: Kube | None) -> WorkView:
    return WorkView(
        push_sizes=registry.push_sizes,
        push_times=registry.push_times,
        triggers=triggers,
        internal_errors=registry.ended[StatusCode.INTERNAL.name],
        events={} if kube is None else kube.events,
    )
