"""What `deliver` (rules.py) is told about a name, and what it answers."""

from collections import defaultdict

from peerd.derive.attachments.routes import Area, TrafficObject
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context
from peerd.derive.routing.nearness import Preference
from peerd.derive.routing.shares import SteeringPlan
from peerd.derive.routing.weights import spread
from peerd.model.address import Locality, Workload
from peerd.model.federation import Capacity, count_healthy
from peerd.model.mirror import MirrorService
from peerd.model.record import Record
from peerd.model.routing import USUAL, ClusterRoute, Reason, Route

MESH_LOCALITY_RULE = "the mesh's localityLbSetting"


class MirroredName(Record, frozen=True):
    """The Service that gets the peers of one name."""

    namespace: str
    name: str
    service: MirrorService
    is_detour: bool = False  # only ztunnels call it
    has_waypoint: bool = False  # only Envoys call its endpoints

    @property
    def is_headless(self) -> bool:
        return not self.is_detour and not self.service.addresses

    def needs_entries(self, to: Import) -> bool:
        """Return whether ztunnels call a peer on our network through its gateway (gateway_entries.py)."""
        return to.origin.flat and not (to.is_direct or self.has_waypoint or self.is_headless)


class HopFacts(Record, frozen=True):
    """What matters about a name while there is a local hop."""

    is_waypoint: bool
    rule: TrafficObject | None  # one that needs Envoy's own choice of a cluster
    identities: tuple[str, ...]  # of our own Pods


class NameFacts(Record, frozen=True):
    """What this cluster knows about one name."""

    cluster: str
    service: str  # `<namespace>/<name>`
    is_ordinary: bool  # an object of ours defines it. Otherwise peerd writes a ServiceEntry for it
    serves: bool  # our Pods can take its calls
    ours: tuple[Capacity, ...]  # the ready Pods that istiod mixes with those of peers
    ports: tuple[int, ...]  # that these Pods serve
    has_waypoint: bool
    target: MirroredName | None
    has_entries: bool  # Envoys get its peers as WorkloadEntries
    is_cluster_local: bool  # Envoys stay in this cluster
    needs_sidecars: bool  # Envoys use mutual TLS for it only while each of its endpoints has a sidecar
    attached: tuple[TrafficObject, ...]  # its own routes and DestinationRules
    traffic: tuple[TrafficObject, ...]  # these, and those of ingress gateways
    areas: tuple[tuple[str, Area], ...]  # that a rule selects, each with the name of the rule
    istiod_has_flags: bool
    may_spread: bool  # gateways may have many endpoints, so istiod may multiply all weights by their number
    selects_entries: bool  # as in `Istiod`
    preference: Preference
    plan: SteeringPlan | None
    hop: HopFacts | None
    overruled: tuple[ClusterRoute, ...]  # while it is closed, or our waypoint is down

    def is_owners(self, rule: TrafficObject, root_namespace: str) -> bool:
        """Return whether a route or rule comes from the Service's owner, or from the mesh's operator."""
        trusted = self.service.partition("/")[0], root_namespace
        return rule in self.attached or rule.key.partition("/")[0] in trusted

    @property
    def needs_shares(self) -> bool:
        """False for most global names: our Pods serve them, and istiod gets nothing of their peers."""
        has_peers = self.is_ordinary or self.has_entries or self.target or not self.serves
        return bool(has_peers or self.hop or self.overruled or self.preference.scopes)


class PeerFacts(Record, frozen=True):
    """What one peer offers for the name."""

    imported: Import
    route: Route  # by the rules of all modes (decision.py)
    route_if_healthy: Route
    endpoints: tuple[Workload, ...]  # the ready ones that this route leaves. They list only this name
    gap: Reason | None  # in istiod's use of its mirror
    may_hop: bool  # the hop knows it, and only its health, a drain or steering could keep calls from it
    takes_hop: bool  # the calls of its link do so now


class Entry(Record, frozen=True):
    """The WorkloadEntry through which Envoys call a peer's gateway by a global name."""

    weight: int
    weight_if_healthy: int
    keeps_locality: bool
    is_switched: bool  # its network loses its gateway while a healthier peer exists
    is_selected: bool  # our own Pods do not serve the name


class Share(Record, frozen=True):
    """What one peer gets of a name: by which way, with which weight for each kind of caller, and why."""

    facts: PeerFacts
    link: str
    cluster: str
    route: Route
    is_direct: bool  # `pods` are on our network. Otherwise they stand for those behind the gateway
    is_mirrored: bool
    for_envoys: bool
    pods: tuple[Workload, ...]
    sidecars: tuple[Workload, ...]
    may_overlap: bool  # we have no Pod, and the peer could take calls (peerd/mirror/overlap.py)
    missing_ports: tuple[int, ...] = ()  # of ours. ztunnels would call them too, so only Envoys get the peer
    would_end_mtls: bool = False  # with these Pods, Envoys would call our own in plain text
    may_meet_routes: bool = False  # both have a waypoint, and the peer tells of its routes
    meets_routes: bool = False  # our waypoint enters the peer's, which has routes or DestinationRules
    is_farther: bool = False  # it stands by behind nearer endpoints
    weight: int = 0  # each of our Pods has 1
    envoy_weight: int = 0
    sidecar_weight: int = 0
    entry: Entry | None = None
    keeps_locality: bool = True  # an Envoy would prefer a near locality to a heavy one
    split_by: str = ""  # a rule that selects only some of the localities behind its gateway
    unweighted_by: str = ""  # a rule because of which Envoys count each of its Pods only once
    envoys_take_hop: bool = False
    why_past_hop: str = ""  # why Envoys call its gateway directly, although ztunnels take the hop
    # The hop alone shares the calls, so the peer keeps the weight 1 in istiod, whether it gets calls or not.
    is_steady: bool = False
    borrowed: tuple[str, ...] = ()  # the identities of other clusters, which a retry of the hop may reach
    has_room: bool = True  # in its mirror

    @property
    def ready_pods(self) -> int:
        """The number of ready Pods that the peer announces, whether it gets calls or not."""
        return count_healthy(self.facts.imported.service.capacity)

    @property
    def accounts(self) -> tuple[str, ...]:
        """The identities that callers must accept."""
        return self.facts.imported.service.identities + self.borrowed

    @property
    def least(self) -> int:
        """The fewest Pods to mirror: one for each real Pod, or behind a gateway for each identity."""
        return len(self.pods) if self.is_direct else len(self.accounts)

    @property
    def ztunnel_weight(self) -> int:
        """The weight in ztunnels, which also count the Pods that are mirrored only for their identity."""
        if self.missing_ports:
            return 0
        return self.weight if self.is_direct or not self.weight else max(self.weight, self.least)

    @property
    def places(self) -> dict[Locality, int]:
        """The weight in each locality, as istiod sees it."""
        places: dict[Locality, int] = defaultdict(int)
        for pod, weight in spread(self.weight, self.pods, exact=True):
            if weight:
                places[((self.is_direct or self.keeps_locality) and pod.locality) or Locality()] += weight
        return places

    @property
    def places_in_envoys(self) -> list[Locality]:
        """A standby behind a gateway has no locality, and sidecars have only a region."""
        weight = self.entry.weight if self.entry else self.envoy_weight
        ambient = self.places if self.weight or self.is_direct else [Locality()]
        sidecars = self.sidecars[:1] if self.sidecar_weight else ()
        regions = [Locality((pod.locality or Locality()).region) for pod in sidecars]
        return [*ambient, *regions] if weight and self.for_envoys else regions


class Portion(Record, frozen=True):
    """What the mirror of one peer shows of one name."""

    target: MirroredName
    share: Share


class Delivery(Record, frozen=True):
    """Where the calls of one name go. The last two fields are about the calls of ambient Pods."""

    name: NameFacts
    shares: tuple[Share, ...]
    parts: dict[str, float]  # from 0 to 1, of the clusters that get calls; empty if the name is overruled
    routes: tuple[ClusterRoute, ...]  # of the clusters that do not simply serve it

    @property
    def why_past_hop(self) -> str:
        return max((share.why_past_hop for share in self.shares), default="")

    def route(self, link: str) -> Route:
        return next((to.route for to in self.routes if to.peer == link), USUAL)


def portions_of(_ctx: Context, key: str, delivery: Delivery) -> dict[tuple[str, str], Portion]:
    """A peer has a portion also while it gets no calls, so the Service stays in its mirror."""
    target = delivery.name.target
    return {(key, to.cluster): Portion(target, to) for to in delivery.shares if target and to.is_mirrored}
