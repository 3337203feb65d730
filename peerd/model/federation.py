"""The state of peers, and the data that clusters exchange about themselves and their global services."""

from collections import Counter
from collections.abc import Iterable
from enum import StrEnum

from peerd.model.address import AppProtocol, GatewayAddress, IPFamilies, Locality
from peerd.model.audience import Audience, KnownCluster, Visibility
from peerd.model.bridge import Bridge
from peerd.model.call_status import CallStatus, Losses
from peerd.model.diagnostic import Diagnostic
from peerd.model.differences import Difference, NotCompared, PolicyDigests
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.pod_groups import NO_GROUPS, PodGroups
from peerd.model.protection import UNPROTECTED, Protection
from peerd.model.record import Record
from peerd.model.rollout import Rollout
from peerd.model.routing import ClusterShare, Effect, Health, Reason
from peerd.model.service_details import Importers
from peerd.model.steering import Steering

DEFAULT_DOMAIN = "mesh.internal"
"""The domain of global names, unless the cluster's segment has its own (decision D25)."""


HostPort = tuple[str, int]

RECONNECT_PARTS = 4
"""The number of steps in which Envoys replace their connections to a service."""


class FederationScope(StrEnum):
    """Which clusters import a service: all peers, or only those of the same segment (decision D25)."""

    GLOBAL = "global"
    SEGMENT = "segment"


class FederatedPort(Record, frozen=True):
    """A port of a global service."""

    number: int
    name: str = ""
    protocol: str = "TCP"
    app_protocol: AppProtocol = AppProtocol.UNKNOWN
    # The port of the exporter's endpoints; 0 if the port differs between endpoints. Requests do not need this
    # value, because the exporter's ztunnel looks up the port. If the service has no local definition, peerd
    # shows this value as the target port, as istiod does.
    target: int = 0


class Capacity(Record, frozen=True, order=True):
    """The number of healthy endpoints in one network and locality (decision D27)."""

    network: str
    locality: Locality
    healthy: int


def count_healthy(capacities: Iterable[Capacity]) -> int:
    return sum(capacity.healthy for capacity in capacities)


def merge_capacities(capacities: Iterable[Capacity]) -> tuple[Capacity, ...]:
    """Return one sum for each network and locality, sorted."""
    sums: Counter[tuple[str, Locality]] = Counter()
    for capacity in capacities:
        sums[capacity.network, capacity.locality] += capacity.healthy
    return tuple(sorted(Capacity(*place, healthy) for place, healthy in sums.items()))


class PortSet(Record, frozen=True):
    """The healthy endpoints that have exactly these ports of a service."""

    ports: frozenset[int]
    capacity: tuple[Capacity, ...]


class NamedPod(Record, frozen=True):
    """A hostname of a headless service's Pods. Each hostname has a global name of its own."""

    hostname: str
    ready: bool = False  # the exporter accepts calls to the name
    workloads: tuple[str, ...] = ()  # the Pods' names, unless the only Pod has the hostname as its name

    @property
    def names(self) -> tuple[str, ...]:
        return self.workloads or (self.hostname,)


class FederatedService(Record, frozen=True):
    """The summary of one exported global service. A replaced Pod does not change it."""

    name: str
    namespace: str
    global_host: str  # the importer decides whether it uses this host or `local_host` (D23, D25)
    local_host: str
    scope: FederationScope = FederationScope.GLOBAL
    takeover: bool = False  # in the exporter's cluster, the ordinary name also reaches other clusters
    aliases: tuple[str, ...] = ()
    ports: tuple[FederatedPort, ...] = ()
    identities: tuple[str, ...] = ()  # sorted SPIFFE ids of all endpoints, ready or not, and of waypoints
    capacity: tuple[Capacity, ...] = ()
    # Endpoints with a sidecar. Only sidecars and ingress gateways can call them.
    sidecars: tuple[Capacity, ...] = ()
    # The identities of the exporter's gateways, if they bridge for this service: callers of each kind may
    # then use `capacity` or `sidecars`, whichever has endpoints.
    bridge: tuple[str, ...] = ()
    distribution: str = ""  # the user's traffic distribution, such as `PreferClose`
    waypoint: str = ""
    created: str = ""  # RFC 3339; the oldest service wins a conflict
    # Only for a Service with a ServiceExport:
    headless: bool = False
    affinity_seconds: int = 0  # how long a client stays with one endpoint; 0: no affinity
    ip_family: IPFamilies = IPFamilies.AUTOMATIC  # the only family on which the endpoints listen, if any
    cluster_name: bool = False  # the exporting cluster has a global name of its own for this service
    pods: tuple[NamedPod, ...] = ()
    steering: Steering | None = None  # the annotations of the Service and its Namespace
    # Who gets the service under any of its names; None: every peer. This is not sent.
    audience: Audience | None = None
    policies: PolicyDigests | None = None  # None: the exporter does not say
    protection: Protection = UNPROTECTED
    # The exporter gives it no global name. It also lists `global_host` as closed, for older peers.
    no_global_names: bool = False
    names_unasked: bool = False  # only a rule of the mesh shares it, such as `istio.io/global`
    suspect: bool = False  # the exporter's gateway has failed to reach it lately, so it is worth a probe
    renewed_parts: int = 0  # each step replaces a part of Envoys' connections (reconnects.py)
    no_spreading: bool = False  # its owner has set `spread-requests=false`
    groups: PodGroups = NO_GROUPS  # among which the exporter's gateway can choose
    pods_unready: bool = False  # it has Pods, but none that is ready and that peers can call
    # Only if some endpoints of `capacity` lack a port: the same by their ports.
    port_sets: tuple[PortSet, ...] = ()
    new_ports: tuple[int, ...] = ()  # a rollout adds them, so the endpoints without them count too

    @property
    def declared_ports(self) -> frozenset[int]:
        return frozenset(port.number for port in self.ports)

    @property
    def served_ports(self) -> frozenset[int]:
        """The ports, without those that all its ready endpoints lack."""
        return frozenset[int]().union(*(each.ports for each in self.port_sets)) or self.declared_ports

    @property
    def is_reconnecting(self) -> bool:
        return 0 < self.renewed_parts < RECONNECT_PARTS

    @property
    def may_serve_http(self) -> bool:
        """Whether Envoys may read HTTP on one of the ports, and so reuse their connections."""
        return any(port.app_protocol not in {AppProtocol.TCP, AppProtocol.TLS} for port in self.ports)

    @property
    def has_own_pods(self) -> bool:
        """Whether it has ready endpoints, and they are not just those of its routes' backends."""
        return bool(count_healthy(self.capacity)) and not self.protection.routed_hosts

    @property
    def main_host(self) -> str:
        """The host by which the exporter's own proxies surely know the service."""
        return self.local_host if self.no_global_names else self.global_host

    def why_closed(self, host: str) -> Reason:
        """Return the reason for one of the hosts in `protection.closed`."""
        return Reason.NO_GLOBAL_NAMES if self.no_global_names and host != self.local_host else Reason.CLOSED

    def open_hosts(self, *aliases: str) -> tuple[str, ...]:
        """Return the hosts that take calls. The local one is among them: any cluster may take it over."""
        hosts = dict.fromkeys((self.global_host, self.local_host, *aliases))
        return tuple(host for host in hosts if host not in self.protection.closed)

    def open_ports(self) -> list[FederatedPort]:
        """Return the ports that callers without a grant may use."""
        return [port for port in self.ports if port.number not in self.protection.closed_ports]

    @property
    def visibility(self) -> Visibility:
        return Visibility(self.scope is FederationScope.SEGMENT, self.audience)

    @property
    def resource_name(self) -> str:
        """`<namespace>/<name>`, the name between peers."""
        return f"{self.namespace}/{self.name}"


class BackendStatus(Record, frozen=True):
    """Which clusters answer the requests that a route sends to another service."""

    host: str
    clusters: str  # as a status lists them
    without_pods: tuple[str, ...] = ()  # the clusters that have no ready Pod of it; at most STATUS_NAMES
    faults: str = ""  # words about the peers that its requests avoid, such as "west does not answer probes"
    lossy: tuple[ClusterShare, ...] = ()  # the peers that get requests despite loss; at most STATUS_NAMES


class RouteStatus(Record, frozen=True):
    """What the routes of a name do to its requests, in mode addon."""

    diverted_by: str = ""  # the routes, if our waypoint sends all requests to other services
    idle_backends: bool = False  # none of these services has a ready endpoint
    cut_off: str = ""  # a sentence about a backend that has no endpoint that works
    backends: tuple[BackendStatus, ...] = ()  # the other services that get requests; at most STATUS_NAMES
    is_skipped: bool = False  # our waypoint runs no route now, because it is down or the name is closed
    other_shares: tuple[str, ...] = ()  # a sentence for each subset that Envoys divide otherwise


class FederatedName(Record, frozen=True):
    """Which clusters serve a global name, for the status of its Service."""

    service: str  # `<namespace>/<name>`
    host: str
    own: bool  # whether our cluster exports the service
    clusters: tuple[str, ...]  # other clusters that export it, sorted; at most STATUS_NAMES of them
    others: int  # the number of all other clusters that export it
    obstacles: tuple[Diagnostic, ...] = ()  # between other clusters and our endpoints, the worst first
    bridge: Bridge | None = None
    importers: Importers | None = None  # those that our own Service or ServiceEntry asks for
    mode: RunMode = RunMode.STANDALONE
    only_asked_names: bool = False  # as in `Settings`
    is_local: bool = False  # the host is the Service's ordinary name
    ordinary_host: str = ""  # set while that name is shared too, but no peer exports the service
    # Clusters that export the service, but have no usable endpoint:
    idle_here: bool = False
    idle: tuple[str, ...] = ()  # other clusters, sorted; at most STATUS_NAMES of them
    more_idle: int = 0
    # Where calls from this cluster go:
    here: bool = False  # our own endpoints get calls
    called: tuple[str, ...] = ()  # other clusters that get calls, sorted; at most STATUS_NAMES of them
    more_called: int = 0
    unusual: tuple[ClusterShare, ...] = ()  # clusters that do not simply serve it; at most STATUS_NAMES
    effect: Effect = Effect.NONE
    steered_by: str = ""  # the cluster whose annotations decide where calls go
    routes: RouteStatus = RouteStatus()
    lacks_window: bool = False  # a peer's waypoint passes ours only for as long as both are equal
    rollouts: tuple[Rollout, ...] = ()  # the running rollout windows; at most STATUS_NAMES
    unready: tuple[str, ...] = ()  # the idle clusters that have Pods, ours too
    has_sidecars: bool = False  # an idle peer has ready Pods with a sidecar, which some callers reach
    losses: Losses | None = None  # derivation leaves None; peerd/status/call_watch.py knows the past
    steered_with: str = ""  # the annotations of `steered_by`, each with its object
    dropped: Diagnostic | None = None  # a NetworkPolicy, our gateway or a peer's refusal fails some calls

    @property
    def has_moved(self) -> bool:
        """Whether a cluster has lost calls. While the past is unknown, each avoided cluster counts."""
        return self.effect is Effect.MOVED if self.losses is None else bool(self.losses)

    @property
    def lossy(self) -> dict[str, str]:
        """The link of each cluster that gets calls over a lossy path, also as the backend of a route."""
        own = self.unusual if self.uses_own_endpoints else ()
        call_shares = (*own, *(to for backend in self.routes.backends for to in backend.lossy))
        return {to.cluster: to.peer for to in call_shares if to.call_share.is_called_despite_loss}

    @property
    def uses_own_endpoints(self) -> bool:
        """Whether calls go to the service itself, and not only to the backends of its routes."""
        return not self.routes.diverted_by or self.routes.is_skipped


class ServingCluster(Record, frozen=True, order=True):
    """A cluster that serves a global name."""

    cluster: str
    gateway: str = ""  # the key of its istio-remote Gateway; empty for this cluster
    healthy: int | None = None  # endpoints that other clusters can reach; None: unknown
    stale: bool = False
    share: int = 100  # the percentage of their usual weight that its endpoints have
    reason: Reason = Reason.SERVING
    percent: float | None = None  # of all new connections, in mode addon or if annotations set it
    rules: tuple[str, ...] = ()  # that changed its share, in their order: each a reason, or `steering`
    text: str = ""  # says more than `reason.text`, such as a missing port


class ServedName(Record, frozen=True):
    """The clusters that serve a global name now, for debug pages."""

    name: str  # of the service
    namespace: str
    host: str
    clusters: tuple[ServingCluster, ...]  # this cluster first
    conflict: str  # how the clusters differ; empty if they agree
    effect: Effect = Effect.NONE
    steered_by: str = ""  # the cluster whose annotations decide where calls go
    exported_to: tuple[str, ...] | None = None  # who gets our own service, if it has `export-to`
    differences: tuple[Difference, ...] = ()  # in the policies and waypoints of the clusters
    not_compared: tuple[NotCompared, ...] = ()
    trouble: CallStatus | None = None  # None while the state is `ok`
    subsets: dict[str, tuple[str, ...]] = {}  # the routed ones, each with the clusters that could serve it
    steered_with: str = ""  # the annotations of `steered_by`, each with its object


class DataPlaneAddress(Record, frozen=True):
    """An address where a cluster's own east-west gateway accepts HBONE."""

    type: str  # IPAddress or Hostname
    value: str
    port: int
    control_port: int = 0  # the port on which the gateway accepts control planes; 0 if unknown


class Root(Record, frozen=True):
    """A cluster's description of a root certificate that it trusts. The key itself is not included."""

    key_sha256: str  # of its public key, as `peerd certs show` prints it
    name: str = ""
    not_after: float = 0.0
    trust_domain: str = ""  # the root verifies certificates of this trust domain
    since: float = 0.0  # since this time, the cluster has sent this root with every new certificate


class GatewayNamespaces(Record, frozen=True, rename="camel"):
    """The namespaces that matter for gateways.

    peerd runs east-west gateways in the namespaces of `run`. It accepts Gateways of class istio-eastwest in
    `east_west`, and Gateways of class istio-remote in `remote`. In the namespaces of `with_role`, it runs
    gateways once a Role allows that.
    """

    run: tuple[str, ...] = ()
    east_west: tuple[str, ...] = ()
    remote: tuple[str, ...] = ()
    with_role: tuple[str, ...] = ()


class ListedDomain(Record, frozen=True):
    """A trust domain that a cluster's operator has listed, under one root (decision D63)."""

    name: str
    root: str = ""  # its key_sha256; empty: the cluster's own roots
    renewed_at: float = 0.0  # when all ztunnels will have certificates with this entry; 0: they have
    gateways_behind: bool = False  # some of its gateways do not admit the trust domain yet


class Trust(Record, frozen=True):
    """The roots that a cluster trusts, and the root above the cluster's CA (D52). Times are Unix seconds."""

    roots: tuple[Root, ...] = ()
    issuer: str = ""  # the key_sha256 of the root above the cluster's CA
    issuer_since: float = 0.0  # all certificates issued after this time are under that root
    lifetime: float = 0.0  # how long workloads may use an older certificate
    behind: bool = False  # some ConfigMaps in the cluster do not have the current roots yet
    listed: tuple[ListedDomain, ...] = ()
    signs: bool = False  # peerd signs for all ztunnels of the cluster, so `listed` has an effect on them
    standalone: bool = False  # it has no istiod, so ztunnels answer for its waypoints too
    needs_one_uri: bool = False  # some of its ztunnels refuse placeholders, so its certificates get none

    @property
    def own_roots(self) -> tuple[Root, ...]:
        """The roots of the cluster's own trust domain, which come first."""
        return tuple(each for each in self.roots if each.trust_domain == self.roots[0].trust_domain)


SUCCESSION_CAPABILITY = "succession"
"""A cluster lists this capability if it proves its own renewed CAs, and follows those of its peers."""
ENVOYS_CAPABILITY = "envoys"
"""A cluster lists this capability if its Envoys call peers, and so follow `renewed_parts`."""
SUSPECTS_CAPABILITY = "suspects"
"""A cluster lists this capability while it sets `suspect` for the failed tunnels of all its gateways."""
UNREAD_CAPABILITY = "unread-gateway"
"""A cluster lists this one instead while it cannot read a gateway, so that its peers probe slowly."""


class PeerInfo(Record, frozen=True):
    """A cluster's description of itself for its peers (decisions D15, D17)."""

    cluster: str
    network: str
    trust_domain: str
    lineage: str  # identifies the cluster's state; a rebuilt cluster has a new lineage
    segment: str = ""
    segment_domain: str = DEFAULT_DOMAIN
    addresses: tuple[DataPlaneAddress, ...] = ()
    gateway_service_account: str = ""
    gateway_namespace: str = ""
    capabilities: tuple[str, ...] = ()
    version: str = ""
    draining: int = 0  # the percentage of this cluster's traffic that other clusters should take (D47)
    sidecar_port: int = 0  # the port on which its gateway forwards TLS to sidecars; 0 if there is none
    trust: Trust | None = None  # None: the cluster does not announce its roots
    links: int = 0  # about how many it has; these clusters divide the probes of its gateway among them
    internal_addresses: tuple[DataPlaneAddress, ...] = ()  # of the nodes whose external ones are `addresses`
    unknown_ca: str = ""  # the last CA that called its gateway unexpectedly; it may be a peer's new one


class Member(Record, frozen=True):
    """The data needed to link to another cluster that uses automatic linking (decision D48)."""

    cluster: str
    network: str
    # The identity of its control plane:
    trust_domain: str
    namespace: str
    service_account: str
    issuer: str  # SHA-256 (hex) of the public key of the CA that issued its certificate
    addresses: tuple[DataPlaneAddress, ...]  # of its east-west gateway
    gateway_namespace: str = ""
    gateway_service_account: str = ""


class Neighbour(Record, frozen=True):
    """A link of another cluster, as that cluster shows it. All texts come from the peer."""

    cluster: str
    state: str  # a PeerState, or a state that only a newer version of peerd knows
    since: float = 0.0
    reason: str = ""


class SharedView(Record, frozen=True):
    """The state that a cluster shows to operators of other clusters (decision D49)."""

    names: int = 0  # the number of global names that the cluster serves itself
    problems: int = 0  # in its users' objects
    neighbours: tuple[Neighbour, ...] = ()
    more: int = 0  # the number of neighbours that were left out


class Answers(Record, frozen=True):
    """The addresses that answered and those that did not, in the last attempt that got any answer."""

    answering: tuple[HostPort, ...] = ()
    silent: tuple[HostPort, ...] = ()


class GatewayHistory(Record, frozen=True):
    """The addresses at which a peer's gateway was reached. They are stored with the imports (D46)."""

    link: tuple[str, ...] = ()
    """The addresses that the istio-remote Gateway had when the peer last connected.

    If the Gateway's addresses have changed since then, the Gateway may lead to a different cluster.
    """
    previous: tuple[HostPort, ...] = ()
    """Addresses that the peer announced earlier, but no longer announces."""
    data: Answers = Answers()
    """The addresses that ztunnels use, grouped by whether they answered a probe."""
    control: Answers = Answers()
    """The addresses that control planes use. Empty while an address of the istio-remote Gateway answers."""


class GatewayRecord(Record, frozen=True):
    """What peerd keeps in the status of an istio-remote Gateway whose address is outdated (decision D46)."""

    current: tuple[DataPlaneAddress, ...] = ()  # the addresses that the peer announces
    previous: tuple[HostPort, ...] = ()


class Segment(Record, frozen=True):
    """Clusters that share a domain of global names (decision D25). The default segment is `default`."""

    name: str
    domain: str


class RemotePeer(Record, frozen=True):
    """A peer to connect to, as its istio-remote Gateway describes it (decisions D14, D15)."""

    key: ObjectKey  # of the Gateway
    cluster: str  # empty: the peer announces it
    network: str
    addresses: tuple[str, ...]  # IP addresses or host names
    port: int
    # The identity of the peer's control plane:
    trust_domain: str
    namespace: str
    service_account: str
    # SHA-256 (hex) of the public key of the CA that must have issued the peer's certificate. If it is empty,
    # any CA is accepted.
    issuer: str = ""
    expire_after: int = 86_400  # the peer expires after this many seconds without a heartbeat; 0: never
    stays_while_reached: bool = False  # the user has not set that time, so its probes must fail too
    created: str = ""
    self_peer: bool = False  # the Gateway describes our own cluster, so we do not connect
    domains: frozenset[str] = frozenset({DEFAULT_DOMAIN})  # allowed domains of the peer's segment
    announced: tuple[HostPort, ...] = ()  # sent by the peer; used if none of `addresses` answers
    outdated: str = ""  # why `addresses` are outdated (decision D46)
    draining: int = 0  # the percentage of the peer's traffic that other clusters should take (decision D47)
    record: GatewayRecord = GatewayRecord()  # to be kept in the Gateway's status
    automatic: bool = False  # peerd created the Gateway because other clusters announced the peer (D48)
    pending: bool = False  # the link is automatic, and no replica has reached the peer through it yet
    revision: str = ""  # which revision of peerd made the Gateway; empty: unknown
    renewed: tuple[str, ...] = ()  # the CAs that count in place of a renewed `issuer`, the current one first

    @property
    def pin(self) -> KnownCluster | None:
        """The CA that the operator has named. The key stands for a cluster that the link does not name."""
        is_pinned = self.issuer and not self.automatic
        return KnownCluster(self.cluster or f"Gateway/{self.key}", self.issuer) if is_pinned else None

    @property
    def issuers(self) -> tuple[str, ...]:
        """The CAs that may have issued the peer's certificates. If there are none, any CA is accepted."""
        return self.renewed or ((self.issuer,) if self.issuer else ())


class Freshness(StrEnum):
    """How long a peer has been silent (D21). The endpoints of an expired peer are removed."""

    FRESH = "fresh"
    STALE = "stale"
    EXPIRED = "expired"


class PeerView(Record, frozen=True):
    """What derivation knows about a peer, apart from the peer's services."""

    peer: ObjectKey
    info: PeerInfo | None
    freshness: Freshness
    barred: bool = False  # its list of importers leaves us out, so its gateway refuses our calls
    cut_off: bool = False  # it is still fresh, but this replica has no connection on which it answers


class Allocation(Record, frozen=True):
    """The addresses that peerd allocated to a host name (decision D28). Either may be empty."""

    ipv4: bytes
    ipv6: bytes


class Takeover(Record, frozen=True):
    """The record of a takeover. It stays even if the Service that requested it is deleted (decision D23)."""

    # True: a mesh rule (`istio.io/global=true`) requested the takeover. False: a `solo.io/` label did (D26).
    by_rule: bool = False


class NetworkGateway(Record, frozen=True):
    """The gateway of another network: its HBONE address and its identity."""

    network: str
    address: GatewayAddress
    namespace: str
    service_account: str
    trust_domain: str  # as on the wire: empty for `cluster.local`
    gateway: ObjectKey  # the istio-remote Gateway
    value: str = ""  # the address as it was written
    address_from_peer: bool = False  # true: the peer sent the address; false: it is from the Gateway
    network_from_peer: bool = False  # true: the peer sent the network's name; false: it is from the Gateway
    cluster: str = ""  # the cluster that this gateway leads to; empty if that is not known yet
    created: str = ""  # creation time of the Gateway
    spare: bool = False  # this address is only probed, because traffic uses another address of the peer
    reserve: int = 0  # from 1: its place among the spare addresses that are probed only while another fails
    health: Health = Health.GOOD

    @property
    def identity(self) -> SpiffeId:
        """The identity that ztunnels expect this gateway to have."""
        return SpiffeId(self.trust_domain or "cluster.local", self.namespace, self.service_account)


class PeerState(StrEnum):
    """The state of a dialled peer, as people see it."""

    CONNECTING = "connecting"
    """Not connected. Imports, if any, are fresh."""
    SYNCING = "syncing"
    """Connected. The first sync is not complete."""
    LIVE = "live"
    """Connected and in sync."""
    STALE = "stale"
    """Not connected, and no heartbeat for 45 s. The imports stay (D21)."""
    EXPIRED = "expired"
    """Disconnected for so long that the imports expired and were withdrawn."""
    REFUSED = "refused"
    """One side refuses the other, and the last error says why. The link still retries."""
    SELF = "self"
    """The Gateway leads to our own cluster, so it is not dialled."""
