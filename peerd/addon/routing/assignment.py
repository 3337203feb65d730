"""The inputs and the result of `assign_load` (rules.py).

The inputs are one `NameFacts` for a hostname, and one `PeerServiceFacts` for each peer that exports it. The
result is a `LoadAssignment`, which is named after Envoy's ClusterLoadAssignment: endpoints and their weights.
"""

from collections import defaultdict
from collections.abc import Container

from msgspec.structs import replace

from peerd.derive.attachments.envoy_requests import NO_REQUESTS, EnvoyRequests
from peerd.derive.attachments.routes import Area, TrafficObject
from peerd.derive.attachments.traffic_policies import MESH_DEFAULT
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context
from peerd.model.address import Locality, Workload
from peerd.model.dangers import Proxies
from peerd.model.federation import Capacity, count_healthy
from peerd.model.mirror import MirrorService
from peerd.model.record import Record
from peerd.model.routing import USUAL, CallShare, ClusterShare, Reason
from peerd.routing.steering_plan import SteeringPlan
from peerd.routing.traffic_distribution import Preference
from peerd.routing.weights import split_weight

MESH_LOCALITY_RULE = "the mesh's localityLbSetting"


class MirrorTarget(Record, frozen=True):
    """The Service under which the mirrors list the peers' endpoints of one hostname."""

    namespace: str
    name: str
    service: MirrorService
    is_synthetic: bool = False  # a helper Service for a global name, which only ztunnels call
    has_waypoint: bool = False  # only Envoys call its endpoints

    @property
    def is_headless(self) -> bool:
        """Whether it is a Service without a cluster IP, whose callers dial the addresses of Pods."""
        return not self.is_synthetic and not self.service.addresses

    def slice_ports(self, served: Container[int]) -> tuple[tuple[str, int], ...]:
        """Return the name and number of each *served* port. A peer's gateway would refuse the others."""
        return tuple((port.name, port.number) for port in self.service.ports if port.number in served)

    def needs_entries(self, to: Import) -> bool:
        """Return whether ztunnels need WorkloadEntries to call a peer on our network through its gateway.

        They would dial the address of a mirrored Pod on our network, and never use the gateway.
        """
        return to.origin.flat and not (to.is_direct or self.has_waypoint or self.is_headless)


class HopFacts(Record, frozen=True):
    """What decides whether the calls of a hostname can use the hop, our own east-west gateway."""

    is_waypoint: bool  # the Service is itself a waypoint
    rule: str  # a DestinationRule or setting that needs Envoy's own choice of a cluster
    identities: tuple[str, ...] = ()  # of the local Pods


class LocalWeights(Record, frozen=True):
    """The weight that our Pods together have beyond 1 for each (peerd/addon/local_weights)."""

    in_ztunnels: int = 0
    in_envoys: int = 0
    # Envoys drop a Pod's further endpoints, but istiod adds these to the weight of their locality.
    duplicates: int = 0
    duplicates_in_subsets: int = 0
    replaces_pods: bool = False  # a global name's ServiceEntry selects their entries, and those of peers
    target_ports: tuple[tuple[int, int], ...] = ()  # of these Pods, by the Service's port
    is_granted: bool = False  # they have the weight that they need, or will once their entries are written
    obstacle: str = ""  # why they cannot have it


class NameFacts(Record, frozen=True):
    """What this cluster knows about one hostname."""

    cluster: str
    service: str  # `<namespace>/<name>`
    is_ordinary: bool  # a local Service or ServiceEntry defines it. Otherwise peerd writes a ServiceEntry
    serves_locally: bool  # the local Pods can take its calls
    local_endpoints: tuple[Capacity, ...]  # the ready local Pods that istiod merges with those of peers
    ports: tuple[int, ...]  # that these Pods serve
    has_waypoint: bool
    target: MirrorTarget | None
    has_entries: bool  # Envoys get its peers as WorkloadEntries
    is_cluster_local: bool  # the mesh's `serviceSettings` keep Envoys in this cluster
    needs_sidecars: bool  # Envoys use mutual TLS for it only while each of its endpoints has a sidecar
    attached_rules: tuple[TrafficObject, ...]  # its own routes and DestinationRules
    traffic_rules: tuple[TrafficObject, ...]  # these, and those of ingress gateways
    selected_localities: tuple[tuple[str, Area], ...]  # regions and zones, each with the rule that selects it
    istiod_has_flags: bool  # istiod runs with the flags for ambient multi-network
    lacks_scope_rule: bool  # istiod counts no Service as global, so it ignores the mirrored endpoints
    may_spread: bool  # gateways may have many endpoints, so istiod may multiply all weights by their number
    selects_entries: bool  # istiod lets a Service select WorkloadEntries
    preference: Preference
    plan: SteeringPlan | None
    hop: HopFacts | None  # None if this cluster has no hop
    override_shares: tuple[ClusterShare, ...]  # replace all shares while it is closed or our waypoint is down
    is_mixed: bool  # a global name that has peers beside its ready local Pods (mixed_names.py)
    local_identities: tuple[str, ...]  # of the local Pods, if its synthetic waypoint could lead to them
    in_local_mirror: bool  # its synthetic waypoint does lead to them, through our own gateway
    istiod_has_local_mirror: bool
    subsets: tuple[LabelSubset, ...] = ()  # by Pod labels. They divide each peer's weight (addon/subsets)
    scale: int = 1  # of all weights, so that what a partial drain leaves is a whole number
    is_steered: bool = False  # also by a `min-ready` that is met, which has no `plan`
    has_replaced_pods: bool = False  # ours count as none, but istiod gives them the calls of their ports
    needed_ports: frozenset[int] = frozenset()  # as in `PortPlan`
    local_weights: LocalWeights = LocalWeights()
    requests: EnvoyRequests = NO_REQUESTS  # by the owner's routes; known only with rules or steering

    @property
    def detects_outliers(self) -> bool:
        """Whether Envoys eject endpoints in a subset or port that is in use."""
        return any(policy.detects_outliers for policy in self.requests.policies)

    @property
    def has_default_outliers(self) -> bool:
        """Whether the mesh's `defaultTrafficPolicy` makes some of them do so."""
        return any(policy.rule == MESH_DEFAULT for policy in self.requests.policies)

    @property
    def distributes(self) -> bool:
        """Whether `localityLbSetting.distribute` applies to a subset or port that is in use."""
        return any(policy.locality and policy.locality.distribute for policy in self.requests.policies)

    @property
    def puts_gateways_last(self) -> bool:
        """Whether Envoys call a gateway without a locality only after they have ejected the local Pods."""
        regions = {pods.locality.region for pods in self.local_endpoints} - {""}
        is_near = bool(regions) and regions.issuperset(to.region for to in self.preference.zones)
        policies = self.requests.policies
        return is_near and bool(policies) and all(policy.puts_gateways_last for policy in policies)

    @property
    def local_weight(self) -> int:
        """The weight of all local Pods in the proxy that chooses: our waypoint, or else a ztunnel."""
        added = self.local_weights.in_envoys if self.has_waypoint else self.local_weights.in_ztunnels
        return count_healthy(self.local_endpoints) + added

    def is_from_owner(self, rule: TrafficObject, root_namespace: str) -> bool:
        """Return whether a route or rule comes from the Service's owner, or from the mesh's operator."""
        trusted = self.service.partition("/")[0], root_namespace
        return rule in self.attached_rules or rule.key.partition("/")[0] in trusted

    @property
    def has_named_subsets(self) -> bool:
        """Whether a route names one of the `subsets`. Until then, they must change no weight."""
        return any(subset.is_named for subset in self.subsets)

    @property
    def needs_peer_assignments(self) -> bool:
        """Whether the peers' endpoints and weights must be computed for this hostname.

        It is false for most global names: local Pods serve them, and istiod gets nothing of their peers.
        """
        has_peers = (
            self.is_ordinary or self.is_mixed or self.has_entries or self.target or not self.serves_locally
        )
        return bool(has_peers or self.hop or self.override_shares or self.preference.scopes or self.subsets)


class PeerServiceFacts(Record, frozen=True):
    """What one peer offers for the hostname."""

    imported: Import
    call_share: CallShare  # by `shares`
    share_if_healthy: CallShare  # the share that it would have if all probes succeeded
    endpoints: tuple[Workload, ...]  # the ready ones that this share leaves. They list only this hostname
    sync_gap: Reason | None  # set while some or all istiods do not use the peer's mirror
    can_use_hop: bool  # the hop knows it, and only its health, a drain or steering could keep calls from it
    uses_hop: bool  # the calls to this peer go through the hop now
    missing_family: str = ""  # the only IP family of some Envoy, if the peer's gateway has no such address
    lacks_main_port: bool = False


class EntryAssignment(Record, frozen=True):
    """The WorkloadEntry through which Envoys call a peer's gateway by a global name."""

    weight: int
    weight_if_healthy: int
    keeps_locality: bool
    is_switched: bool  # its network loses its gateway while a healthier peer exists
    is_selected: bool  # a ServiceEntry selects it: the hostname is mixed, or no local Pod serves it


class EnvoyAssignment(Record, frozen=True):
    """What waypoints, ingress gateways and sidecars get of a peer."""

    is_eligible: bool  # Envoys may call the peer's `pods`
    sidecar_pods: tuple[Workload, ...]  # the peer's Pods that have a sidecar
    may_pass_peer_routes: bool  # both clusters have a waypoint, and the peer tells of its routes
    passes_peer_routes: bool  # our waypoint enters the peer's, which has policies, routes or other rules
    weight: int = 0
    sidecar_weight: int = 0
    entry: EntryAssignment | None = None
    is_for_errors: bool = False  # it stands by, and has a weight only so that outlier detection finds it
    keeps_locality: bool = True  # false where locality load balancing would override the weights
    has_room_for_subsets: bool = True  # its mirror can hold the Pods with the labels of its versions


class HopAssignment(Record, frozen=True):
    """How the hop, our own east-west gateway, takes part in the calls to a peer."""

    carries_envoys: bool = False  # the calls of Envoys go through the hop too
    bypass_reason: str = ""  # why Envoys call the peer's gateway directly, although ztunnels use the hop
    # The hop alone balances the calls, so the peer has the weight 1 in istiod, whether it gets calls or not.
    balances: bool = False
    retry_identities: tuple[str, ...] = ()  # those of other clusters, which a retry of the hop may reach


class AssignmentStatus(Record, frozen=True):
    """What limits the use of a peer, for the warnings in the Service's status."""

    would_disable_mtls: bool = False  # with the peer's Pods, Envoys would call the local ones in plain text
    splitting_rule: str = ""  # a rule that selects only some of the localities behind the peer's gateway
    subset_rule: str = ""  # a rule with a subset of our cluster, so that Envoys count each Pod only once


class PeerAssignment(Record, frozen=True):
    """The endpoints and weights of one peer for one hostname. What only one reader needs is in its group."""

    facts: PeerServiceFacts
    link: str
    cluster: str
    call_share: CallShare
    is_direct: bool  # `pods` are on our network. Otherwise they stand for those behind the peer's gateway
    pods: tuple[Workload, ...]
    is_mirrored: bool  # the peer's mirror lists the Service
    may_overlap: (
        bool  # there is no local Pod, and the peer could take calls (peerd/addon/mirror_server/overlap.py)
    )
    envoy: EnvoyAssignment
    status: AssignmentStatus
    hop: HopAssignment = HopAssignment()
    weight: int = 0  # relative to `NameFacts.local_weight`
    has_lower_priority: bool = False  # the traffic distribution prefers nearer endpoints
    has_room: bool = True  # its Pods fit into its mirror

    def with_envoy(self, **changes: object) -> PeerAssignment:
        """Return a copy in which these fields of `envoy` are changed."""
        return replace(self, envoy=replace(self.envoy, **changes))

    @property
    def ready_pods(self) -> int:
        """The number of ready Pods that the peer announces, whether it gets calls or not."""
        return count_healthy(self.facts.imported.service.capacity)

    @property
    def is_rounded_away(self) -> bool:
        """Whether steering gives the peer a share, but that is too small for the weight 1."""
        return bool(self.call_share.part and self.pods) and not self.weight

    @property
    def envoys_lack_family(self) -> str:
        """The IP family for want of which istiod gives Envoys no endpoint for the peer's gateway, or ""."""
        goes_through_hop = self.facts.can_use_hop and self.facts.uses_hop and not self.hop.bypass_reason
        return "" if self.is_direct or goes_through_hop else self.facts.missing_family

    @property
    def identities(self) -> tuple[str, ...]:
        """The SPIFFE identities that callers must accept from the server when they call this peer."""
        return self.facts.imported.service.identities + self.hop.retry_identities

    @property
    def envoy_ports(self) -> frozenset[int]:
        """The ports on which Envoys get the peer's endpoints: those that it serves, and has not closed."""
        return self.facts.imported.usable_ports

    @property
    def min_pods(self) -> int:
        """The fewest Pods to mirror: one for each real Pod, or behind a gateway one for each identity."""
        return len(self.pods) if self.is_direct else len(self.identities)

    @property
    def ztunnel_weight(self) -> int:
        """The peer's weight in ztunnels, which also count Pods that are mirrored only for their identity."""
        if self.call_share.left_by & Proxies.ZTUNNELS:
            return 0
        return self.weight if self.is_direct or not self.weight else max(self.weight, self.min_pods)

    @property
    def pod_weights_in_envoys(self) -> dict[str, int]:
        """The weight of each Pod on our network, by uid. Envoys may need less of it than ztunnels."""
        weights = split_weight(self.weight, self.pods, exact=True)
        if 0 < self.envoy.weight < self.weight:
            weights = split_weight(self.envoy.weight, [pod for pod, n in weights if n], exact=True)
        return {pod.uid: weight for pod, weight in weights}

    @property
    def locality_weights(self) -> dict[Locality, int]:
        """The peer's weight in each of its localities, as istiod sees it on the main port."""
        weights: dict[Locality, int] = defaultdict(int)
        keeps_locality = self.is_direct or self.envoy.keeps_locality
        main = self.facts.imported.main_port
        for pod, weight in split_weight(self.weight, self.pods, exact=True):
            if weight and (not main or any(port.service_port == main for port in pod.services[0].ports)):
                weights[(keeps_locality and pod.locality) or Locality()] += weight
        return weights

    @property
    def envoy_localities(self) -> list[Locality]:
        """The localities in which Envoys have endpoints of this peer.

        A standby behind a gateway has the empty locality, and Pods with sidecars have only a region.
        """
        envoy = self.envoy
        weight = envoy.entry.weight if envoy.entry else envoy.weight
        ambient = self.locality_weights if self.weight or self.is_direct else [Locality()]
        sidecars = envoy.sidecar_pods[:1] if envoy.sidecar_weight else ()
        regions = [Locality((pod.locality or Locality()).region) for pod in sidecars]
        return [*ambient, *regions] if weight and envoy.is_eligible else regions


class MirroredAssignment(Record, frozen=True):
    """One peer's endpoints for one hostname, with the Service under which its mirror lists them."""

    target: MirrorTarget
    peer: PeerAssignment


class LoadAssignment(Record, frozen=True):
    """Where the calls of one hostname go. `fractions` and `call_shares` are about ambient callers."""

    name: NameFacts
    peers: tuple[PeerAssignment, ...]
    fractions: dict[str, float]  # from 0 to 1, by cluster; empty while the hostname has `override_shares`
    call_shares: tuple[ClusterShare, ...]  # of the clusters that do not simply serve it
    other_shares: tuple[str, ...] = ()  # this and the next as in RouteStatus (subsets/envoy_shares.py)
    cut_off: str = ""

    @property
    def hop_bypass_reason(self) -> str:
        """Why Envoys call the peers' gateways directly although ztunnels use the hop, or else empty."""
        return max((peer.hop.bypass_reason for peer in self.peers), default="")

    def call_share(self, link: str) -> CallShare:
        """Return whether the peer behind *link* gets calls, and why. The empty link is this cluster."""
        return next((to.call_share for to in self.call_shares if to.peer == link), USUAL)


def mirrored_assignments_of(
    _ctx: Context, key: str, assignment: LoadAssignment
) -> dict[tuple[str, str], MirroredAssignment]:
    """Split a hostname's assignment into one record for each mirrored peer, by hostname and cluster.

    A peer has a record also while it gets no calls, so that the Service stays in its mirror.
    """
    target = assignment.name.target
    return {
        (key, peer.cluster): MirroredAssignment(target, peer)
        for peer in assignment.peers
        if target and peer.is_mirrored
    }
