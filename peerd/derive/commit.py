"""The result of one run of derivation."""

from peerd.model.address import Service, Workload
from peerd.model.audience import Audience, ExportedWorkload
from peerd.model.authorization import Authorization
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import (
    FederatedName,
    FederatedService,
    NetworkGateway,
    PeerInfo,
    RemotePeer,
    Takeover,
)
from peerd.model.gateway_config import (
    GatewayBridge,
    GatewayCluster,
    GatewayEndpoints,
    GatewayListener,
    LocalEgress,
    OwnGateway,
)
from peerd.model.generated import Generated
from peerd.model.hop import HopCallers, HopRelay, HopRoute, HopTarget
from peerd.model.mirror import Mirror, Mirrored, MirrorKey, MirrorUse
from peerd.model.record import Record
from peerd.model.rollout import RolloutKey, WaypointComparison
from peerd.model.routing import ClusterShare, ProbedLink, ProbedService, ReplicaState
from peerd.model.subset_addresses import Refusals, RemoteGroup, SubsetRoute
from peerd.model.trust_domains import Refusal

AddressChange = tuple[str, Workload | Service | None]


class Commit(Record, frozen=True):
    """The changes since the previous commit, as (key, record) pairs. A removed key has the record None."""

    # The revision increases by 1 with each commit.
    revision: int

    # -- for ztunnels ------------------------------------------------------------------------------------

    # Workloads and services, by resource name.
    addresses: tuple[AddressChange, ...] = ()
    # Policies, by resource name.
    policies: tuple[tuple[str, Authorization | None], ...] = ()

    # -- for peers ---------------------------------------------------------------------------------------

    # Summaries of our global services, by resource name.
    exports: tuple[tuple[str, FederatedService | None], ...] = ()
    # The services whose callers must replace their connections.
    # These are events, so no later commit removes them.
    reconnects: tuple[str, ...] = ()
    # Likewise, because a Pod stops. Each has the seconds for which that Pod still answers.
    stopping: tuple[tuple[str, int], ...] = ()
    # Also events, by export and uid: a replica of its waypoint fails its probe (True), or is ready (False).
    busy_waypoints: tuple[tuple[tuple[str, str], bool], ...] = ()
    # Our endpoints of global services, by uid. They are sent to peers on our own network (decision D31).
    flat_exports: tuple[tuple[str, Workload | None], ...] = ()
    # The same for peers in our own segment. It also has the endpoints of services with scope `segment`.
    segment_flat_exports: tuple[tuple[str, Workload | None], ...] = ()
    # The endpoints that serve a name that only chosen clusters get. The two fields above lack such names.
    chosen_flat_exports: tuple[tuple[str, ExportedWorkload | None], ...] = ()
    # Who may import at all, under the empty key.
    importers: tuple[tuple[str, Audience | None], ...] = ()
    # The same while there is no list of importers. Without both records, every cluster may.
    linked: tuple[tuple[str, Audience | None], ...] = ()
    # This cluster's description for peers; None if unchanged. The lineage is added later, outside derivation.
    info: PeerInfo | None = None

    # -- for this peerd ----------------------------------------------------------------------------------

    # Peers to connect to, by `<namespace>/<name>` of their istio-remote Gateway.
    peers: tuple[tuple[str, RemotePeer | None], ...] = ()
    # Host names that need an address: the value is the pool to choose from.
    wanted_hosts: tuple[tuple[str, str | None], ...] = ()
    # Takeovers to record, by the Service's `<namespace>/<name>`. Once recorded, a takeover returns to
    # derivation as a `TakeoverChange` (D23).
    takeovers: tuple[tuple[str, Takeover | None], ...] = ()
    # The gateway addresses of peers, both those in use and the spare ones. The key is (namespace of the
    # Gateway, name of the Gateway, `address:port`).
    paths: tuple[tuple[tuple[str, str, str], NetworkGateway | None], ...] = ()
    # What else is probed: by the link's key, and the service's name or the endpoint's uid at the peer.
    probed_links: tuple[tuple[str, ProbedLink | None], ...] = ()
    probed_services: tuple[tuple[tuple[str, str], ProbedService | None], ...] = ()
    probed_endpoints: tuple[tuple[tuple[str, str], Workload | None], ...] = ()
    # The IP addresses of our gateways' Pods, whose failed tunnels are read. There is at most one record.
    gateway_pods: tuple[tuple[str, tuple[str, ...] | None], ...] = ()
    # The shares that need an explanation, by the name's resource name and the link's key.
    call_shares: tuple[tuple[tuple[str, str], ClusterShare | None], ...] = ()
    # What keeps other clusters from our services, by `<namespace>/<name>`.
    obstacles: tuple[tuple[str, tuple[Diagnostic, ...] | None], ...] = ()
    # Why a peer would refuse our ztunnels' certificates, by the link's key.
    refusals: tuple[tuple[str, Refusal | None], ...] = ()
    # The waypoints that have a rollout window. Its times return to derivation as a `RolloutChange`.
    compared_waypoints: tuple[tuple[RolloutKey, WaypointComparison | None], ...] = ()
    # The network of this cluster; always set.
    network: str = ""

    # -- for the API server of this cluster --------------------------------------------------------------

    # Problems of objects. A problem keeps its key for as long as it exists.
    diagnostics: tuple[tuple[str, Diagnostic | None], ...] = ()
    # Objects to create, by `<Kind>/<namespace>/<name>`.
    generated: tuple[tuple[str, Generated | None], ...] = ()
    # The clusters that serve a global name, by `<namespace>/<host>`. They appear in the Service's status.
    federation: tuple[tuple[str, FederatedName | None], ...] = ()

    # -- for istiod, in mode addon -----------------------------------------------------------------------

    # By the link's key.
    mirrors: tuple[tuple[str, Mirror | None], ...] = ()
    mirrored: tuple[tuple[MirrorKey, Mirrored | None], ...] = ()
    # By the key of the mirrored Service.
    mirror_uses: tuple[tuple[MirrorKey, MirrorUse | None], ...] = ()
    # For each `Spread` whose endpoints Envoys have: the link that they connect to, or OWN_GATEWAY.
    envoy_pools: tuple[tuple[tuple[str, str], str | None], ...] = ()
    # The Pods of our gateways that may carry connections.
    gateway_replicas: tuple[tuple[str, ReplicaState | None], ...] = ()

    # -- for our east-west gateways ----------------------------------------------------------------------

    # The gateways that may connect, by `<namespace>/<name>`.
    gateways: tuple[tuple[str, OwnGateway | None], ...] = ()
    # Their configuration, by resource name.
    gateway_listeners: tuple[tuple[str, GatewayListener | None], ...] = ()
    gateway_bridges: tuple[tuple[str, GatewayBridge | None], ...] = ()
    gateway_clusters: tuple[tuple[str, GatewayCluster | None], ...] = ()
    gateway_endpoints: tuple[tuple[str, GatewayEndpoints | None], ...] = ()
    # Which of our own Pods may call each mixed name. There is at most one record.
    gateway_egress: tuple[tuple[str, LocalEgress | None], ...] = ()

    # -- for the local hop -------------------------------------------------------------------------------

    hop_listeners: tuple[tuple[str, GatewayListener | None], ...] = ()
    # The ports of the hop's Service, by the key of its Gateway.
    hop_services: tuple[tuple[str, tuple[int, ...] | None], ...] = ()
    # By the link's key.
    hop_targets: tuple[tuple[str, HopTarget | None], ...] = ()
    # By `<host>:<port>`.
    hop_routes: tuple[tuple[str, HopRoute | None], ...] = ()
    # The replicas to probe, with keys like those of `paths`.
    hop_replicas: tuple[tuple[tuple[str, str, str], NetworkGateway | None], ...] = ()
    # Each of these has at most one record.
    hop_callers: tuple[tuple[str, HopCallers | None], ...] = ()
    hop_relay: tuple[tuple[str, HopRelay | None], ...] = ()
    issuer: tuple[tuple[str, str | None], ...] = ()

    # -- for subsets, which also use the hop's listeners, targets and probes -----------------------------

    # The groups that need an address, each with the key of our Gateway.
    subset_groups: tuple[tuple[RemoteGroup, str | None], ...] = ()
    # By `<host>:<port>`.
    subset_routes: tuple[tuple[str, tuple[SubsetRoute, ...] | None], ...] = ()
    subset_refusals: tuple[tuple[str, Refusals | None], ...] = ()  # by namespace
    subset_callers: tuple[tuple[str, HopCallers | None], ...] = ()
