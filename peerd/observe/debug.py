"""The debug pages: each one turns a snapshot into a value for JSON (wire-contract §5.8)."""

import datetime as dt
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from peerd import __version__
from peerd.identity.holders import Outdated
from peerd.inventories.keeper import InventoryView
from peerd.model.audience import EVERYBODY, KnownCluster
from peerd.model.call_status import CallStatus
from peerd.model.diagnostic import PRINTED_FIELDS, Diagnostic
from peerd.model.federation import (
    SUCCESSION_CAPABILITY,
    GatewayNamespaces,
    ListedDomain,
    PeerInfo,
    SharedView,
)
from peerd.model.gateway_history import host_port_text
from peerd.model.generated import IstiodFlags
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror_secret import MirrorsView
from peerd.model.mode import RunMode
from peerd.model.protection import CLOSING_RULES
from peerd.model.record import Record
from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER, ROUTE, SHORT_NAMES
from peerd.model.routing import Affected, PathQuality
from peerd.peering.peers import PeerSnapshot
from peerd.status.gateway_conditions import Path
from peerd.xds.connections import HistogramView
from peerd.xds.core.replies import TypeView


class StreamView(Record, frozen=True):
    """One open stream, its client and its subscriptions.

    `kind` is the kind of the caller (peerd.model.identity). `proxy` is `<pod>.<namespace>` from the node id.
    """

    connection: str
    proxy: str
    kind: str
    identity: str
    address: str
    connected_at: float
    cluster: str = ""
    version: str = ""
    types: tuple[TypeView, ...] = ()
    node: str = ""


class CaView(Record, frozen=True):
    """The state of the certificate service.

    The counters count requests and their failures since peerd started. `root_expiry` is the earliest time at
    which a root expires. `chain_expiry` is when the signing chain expires. Both times are in Unix seconds.
    """

    requests: int
    authentication_failures: int
    signing_errors: int
    root_expiry: float
    chain_expiry: float


class CertificateView(Record, frozen=True):
    """A CA certificate. `key_sha256` is what `peerd certs show` prints. Times are in Unix seconds."""

    subject: str
    key_sha256: str
    not_after: float
    trust_domain: str = ""
    """For a root: the trust domain whose certificates it verifies."""
    not_before: float = 0.0


class CertificatesView(Record, frozen=True):
    """The CA chain of this cluster, and all roots that the cluster trusts.

    `chain` begins with the issuing CA. `root` is the `key_sha256` of the root above the chain. `outdated`
    lists the programs that still hold old certificates from this replica. A certificate is old if it was
    issued before the last change of roots or issuer.
    """

    chain: tuple[CertificateView, ...] = ()
    roots: tuple[CertificateView, ...] = ()
    root: str = ""
    outdated: tuple[Outdated, ...] = ()
    roots_pem: str = ""  # of our own trust domain
    listed: tuple[ListedDomain, ...] = ()


class WorkView(Record, frozen=True):
    """Counters of peerd's work since the start, for metrics.

    `push_sizes` (bytes) and `push_times` (seconds) are histograms of the sent responses, by type URL.
    `triggers` counts changes of resources, grouped by reason. `internal_errors` counts streams that ended
    because of an error in peerd. `events` counts changes of objects in the API server, grouped by kind and
    then by `add`, `update` and `delete`.
    """

    push_sizes: Mapping[str, HistogramView] = {}
    push_times: Mapping[str, HistogramView] = {}
    triggers: Mapping[str, int] = {}
    internal_errors: int = 0
    events: Mapping[str, Mapping[str, int]] = {}


class PublishingView(Record, frozen=True):
    """The state of this replica's writes into its own cluster.

    `writes` is true if this replica holds the Lease; `holder` names the holder. `pending` counts objects that
    wait to be written. `requests` and `events` have a count for each outcome. `leftovers` names old remote
    Secrets, unless `lists_secrets` says that peerd may not look for them.
    """

    writes: bool
    holder: str
    pending: int
    requests: tuple[tuple[str, str, str, int], ...] = ()
    events: tuple[tuple[str, int], ...] = ()
    leftovers: tuple[str, ...] = ()
    lists_secrets: bool = True
    shared_services: int = 0


class Snapshot(Record, frozen=True):
    """The state of peerd at one moment. `not_ready` is empty, or says why `/ready` returns 503.

    `resources` counts served resources by type URL. `pushes` counts sent responses, and `rejects` counts
    rejected responses. `withheld` counts the names that are withheld from ztunnels until some peers have
    synced (decision D13). `withheld_for` lists the Gateways of these peers. `convergence` measures how long
    it takes until a change has been sent to clients. `accepted_peers` are the identities that may connect to
    the peer port. Times are Unix seconds.
    """

    cluster: str
    network: str
    trust_domain: str
    lineage: str
    instance: str
    revision: int
    started_at: float
    taken_at: float
    not_ready: str = ""
    streams: tuple[StreamView, ...] = ()
    peers: tuple[PeerSnapshot, ...] = ()
    paths: dict[ObjectKey, Path] = {}
    qualities: dict[ObjectKey, PathQuality] = {}  # only of the paths that are measured
    affected: dict[ObjectKey, Affected] = {}
    troubles: dict[str, CallStatus] = {}  # by `<namespace>/<host>`
    diagnostics: tuple[Diagnostic, ...] = ()
    resources: dict[str, int] = {}
    pushes: dict[str, int] = {}
    rejects: dict[str, int] = {}
    certificates_issued: int = 0
    ca: CaView | None = None
    publishing: PublishingView | None = None
    istiod: IstiodFlags | None = None
    mirrors: MirrorsView = MirrorsView()
    inventories: tuple[InventoryView, ...] = ()
    work: WorkView = WorkView()
    convergence: HistogramView = HistogramView()
    withheld: int = 0
    withheld_for: tuple[str, ...] = ()
    accepted_peers: tuple[str, ...] = ()
    importers: tuple[str, ...] = (EVERYBODY,)
    linked_from: tuple[KnownCluster, ...] = ()
    admitted_issuers: dict[ObjectKey, tuple[str, ...]] = {}  # by link
    ca_address: str = ""  # of the CA that signs; empty if peerd does
    mode: RunMode = RunMode.STANDALONE
    system_namespace: str = ""
    cluster_domain: str = "cluster.local"
    global_names: bool = True
    only_asked_names: bool = False
    token_audience: str = ""
    memory_bytes: int = 0
    ztunnel_accounts: tuple[str, ...] = ()
    certificates: CertificatesView = CertificatesView()
    identity: str = ""
    info: PeerInfo | None = None
    """This cluster's description for peers; None before the objects have been read."""
    gateway_namespaces: GatewayNamespaces = GatewayNamespaces()
    view: SharedView | None = None
    """The part of this cluster's state that operators of other clusters may see."""


_ENVOY_TYPES = {CLUSTER: "cluster", LISTENER: "listener", ROUTE: "route", ENDPOINT: "endpoint"}

_DATA_PLANE = {
    Path.REACHED: "reachable",
    Path.RECOVERING: "reachable",
    Path.LOSSY: "lossy",
    Path.UNREACHABLE: "unreachable",
    Path.WORKLOADS_UNREACHABLE: "unreachable",
    Path.GATEWAY_NEEDED: "unreachable",
    Path.SAME_NETWORK: "not needed",
    Path.UNTRUSTED: "untrusted",
    Path.RENEWING: "renewing",
}


def peers(snapshot: Snapshot) -> list[dict[str, Any]]:
    return [
        {
            "gateway": str(peer.key),
            "cluster": peer.cluster,
            "network": peer.remote.network,
            "version": "" if peer.counts.info is None else peer.counts.info.version,
            "state": peer.status.state.value,
            "since": time_text(peer.status.since),
            "lostAt": time_text(peer.status.lost_at),
            "reason": peer.status.last_error,
            "connected": peer.connected,
            "dataPlane": _DATA_PLANE.get(snapshot.paths.get(peer.key, Path.UNKNOWN), "unknown"),
            "dataPlaneReason": snapshot.paths.get(peer.key, Path.UNKNOWN).value[0],
            "quality": msgspec.to_builtins(snapshot.qualities.get(peer.key)),
            "movedNames": snapshot.affected.get(peer.key, Affected()).moved,
            "failingNames": snapshot.affected.get(peer.key, Affected()).failing,
            "drift": peer.remote.outdated,
            "draining": peer.remote.draining,
            "toldAddresses": [
                host_port_text((each.value, each.port))
                for each in (() if peer.counts.info is None else peer.counts.info.addresses)
            ],
            "toldControlAddresses": [
                host_port_text((each.value, each.control_port))
                for each in (() if peer.counts.info is None else peer.counts.info.addresses)
            ],
            "address": peer.traffic.address or f"{', '.join(peer.remote.addresses)}:{peer.remote.port}",
            "freshness": peer.counts.freshness.value,
            "lastHeartbeat": time_text(peer.counts.last_heartbeat),
            "services": peer.counts.services,
            "refused": dict(peer.counts.refused),
            "receivedBytes": peer.traffic.received_bytes,
            "sentBytes": peer.traffic.sent_bytes,
            "attempts": peer.attempts,
            "nextAttempt": time_text(peer.next_attempt),
            "pinnedIssuers": list(peer.remote.issuers if peer.remote.pin else ()),
            "admittedIssuers": list(snapshot.admitted_issuers.get(peer.key, ())),
            "peerNetwork": "" if peer.counts.info is None else peer.counts.info.network,
            "followsRenewals": peer.counts.info and SUCCESSION_CAPABILITY in peer.counts.info.capabilities,
        }
        for peer in snapshot.peers
    ]


def syncz(snapshot: Snapshot) -> list[dict[str, Any]]:
    """Return the sync status of each stream, in istiod's format."""
    return [
        {
            "cluster_id": stream.cluster,
            "proxy": stream.proxy,
            "proxy_type": stream.kind,
            "istio_version": stream.version,
            "resources": {
                view.type_url: {
                    "sent": view.sent,
                    "acked": view.acked,
                    "sentTime": time_text(view.sent_at),
                    "lastError": view.error,
                    "status": view.status,
                }
                for view in stream.types
            },
            **_older_fields(stream.types),
        }
        for stream in snapshot.streams
    ]


def _older_fields(types: Iterable[TypeView]) -> dict[str, str]:
    """Return istiod's extra Envoy fields, which Kiali reads: `cluster_sent`, `cluster_acked` and so on."""
    nonces: dict[str, str] = {}
    for view in types:
        if name := _ENVOY_TYPES.get(view.type_url):
            nonces |= {f"{name}_sent": view.sent, f"{name}_acked": view.acked}
    return {field: nonce for field, nonce in nonces.items() if nonce}


def connections(snapshot: Snapshot) -> dict[str, Any]:
    """Return the connected clients, in istiod's format."""
    return {
        "totalClients": len(snapshot.streams),
        "clients": [
            {
                "connectionId": stream.connection,
                "connectedAt": time_text(stream.connected_at),
                "address": stream.address,
                "identity": stream.identity,
            }
            for stream in snapshot.streams
        ],
    }


def diagnostics(snapshot: Snapshot) -> list[dict[str, Any]]:
    rows = map(msgspec.to_builtins, snapshot.diagnostics)
    return [{field: value for field, value in row.items() if field not in PRINTED_FIELDS} for row in rows]


def overview(snapshot: Snapshot) -> dict[str, Any]:
    return {
        "cluster": snapshot.cluster,
        "network": snapshot.network,
        "trustDomain": snapshot.trust_domain,
        "lineage": snapshot.lineage,
        "instance": snapshot.instance,
        "revision": snapshot.revision,
        "startedAt": time_text(snapshot.started_at),
        "ready": not snapshot.not_ready,
        "notReady": snapshot.not_ready,
        "resources": {SHORT_NAMES.get(url, url): count for url, count in snapshot.resources.items()},
        "memoryBytes": snapshot.memory_bytes,
        "acceptedPeers": list(snapshot.accepted_peers),
        "importers": list(snapshot.importers),
        "linkedFrom": msgspec.to_builtins(snapshot.linked_from),
        "writer": _writer(snapshot.publishing),
        "sharedServices": snapshot.publishing and snapshot.publishing.shared_services,
        "version": __version__,
        "mode": snapshot.mode,
        "systemNamespace": snapshot.system_namespace,
        "globalNames": snapshot.global_names,
        "onlyAskedNames": snapshot.only_asked_names,
        "closingRules": CLOSING_RULES,
        "clusterDomain": snapshot.cluster_domain,
        "tokenAudience": snapshot.token_audience,
        "ztunnelAccounts": snapshot.ztunnel_accounts,
        "identity": snapshot.identity,
        "followsRenewals": True,
        "knowsTakeoverRules": True,
        "caAddress": snapshot.ca_address,
        "certificates": {
            "chain": [_certificate(each) for each in snapshot.certificates.chain],
            "root": snapshot.certificates.root,
            "roots": [
                _certificate(each) | {"trustDomain": each.trust_domain}
                for each in snapshot.certificates.roots
            ],
            "rootsPem": snapshot.certificates.roots_pem,
            "outdated": [
                {"holder": each.holder, "certificates": each.certificates, "until": time_text(each.until)}
                for each in snapshot.certificates.outdated
            ],
        },
        "trustedDomains": listed_domains(snapshot.certificates.listed),
        "gateway": _gateway(snapshot.info),
        "gatewayNamespaces": snapshot.gateway_namespaces,
    }


def listed_domains(listed: tuple[ListedDomain, ...]) -> list[dict[str, Any]]:
    return [
        {
            "name": each.name,
            "root": each.root,
            "renewedAt": time_text(each.renewed_at),
            "gatewaysBehind": each.gateways_behind,
        }
        for each in listed
    ]


def _gateway(info: PeerInfo | None) -> dict[str, Any]:
    if info is None:
        return {"namespace": "", "serviceAccount": "", "sidecarPort": 0, "addresses": []}
    return {
        "namespace": info.gateway_namespace,
        "serviceAccount": info.gateway_service_account,
        "sidecarPort": info.sidecar_port,
        "addresses": [
            {"type": each.type, "value": each.value, "port": each.port, "controlPort": each.control_port}
            for each in info.addresses
        ],
    }


def _certificate(view: CertificateView) -> dict[str, str]:
    return {
        "subject": view.subject,
        "keySha256": view.key_sha256,
        "notBefore": time_text(view.not_before),
        "notAfter": time_text(view.not_after),
    }


def _writer(view: PublishingView | None) -> dict[str, Any] | None:
    """Return None if there is no API server."""
    if view is None:
        return None
    return {
        "holder": view.holder,
        "here": view.writes,
        "pending": view.pending,
        "leftoverSecrets": view.leftovers,
        "listsSecrets": view.lists_secrets,
    }


def time_text(seconds: float) -> str:
    """Return "" if *seconds* is 0 or invalid. A peer may send an invalid time."""
    try:
        moment = dt.datetime.fromtimestamp(seconds, dt.UTC)
    except OverflowError, ValueError, OSError:
        return ""
    return moment.isoformat(timespec="milliseconds") if seconds else ""
