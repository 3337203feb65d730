"""What the subsets of one hostname get from each peer."""

from peerd.addon.routing.assignment import LoadAssignment, PeerAssignment
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.derive.labels import Labels
from peerd.derive.names.generated_names import mirrored_name
from peerd.derive.network.openings import Opening
from peerd.model.address import Locality, Workload
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_config import SubsetWay
from peerd.model.private_networks import PrivateNetwork
from peerd.model.record import Record
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from peerd.routing.traffic_distribution import localities_of


class SubsetAddress(Record, frozen=True):
    """A cluster IP of our gateway, and the selector of the group that it stands for in one Service."""

    number: int
    gateway: NetworkGateway
    selector: str = ""

    @property
    def port(self) -> int:
        """The port of the gateway's Pods to which the address leads."""
        return FIRST_SUBSET_PORT + self.number

    def network(self, cluster: str) -> str:
        """Return the Istio network in a peer's mirror whose gateway is this address."""
        return mirrored_name(f"{PrivateNetwork.SUBSET}{cluster[:24]}-{self.number}", cluster)


class Obstacle(Record, frozen=True):
    """Why subsets cannot use a peer's Pods, as a clause for the status, and what the user can do."""

    cause: str
    remedy: str
    allows_last_resort: bool = False  # a subset that has no other endpoint still gets them
    manifest: str = ""  # of a NetworkPolicy that removes it
    ends_in_failover: bool = False  # so the groups reserve their addresses already


class WaypointWay(Record, frozen=True):
    """How those of our Envoys that have no grant reach the subsets behind a peer's waypoint."""

    way: SubsetWay | None = None  # None: the peer refuses them, or all have a grant
    for_all: bool = False  # no Envoy has a grant. Otherwise, only those that skip our waypoint lack one
    missing_ports: frozenset[int] = frozenset()  # on these, the peer refuses all our Envoys

    @property
    def all_enter(self) -> bool:
        """Whether the peer's route chooses the version of every request."""
        return self.for_all and self.way is SubsetWay.WAYPOINT


class Member(Record, frozen=True):
    """Pods of a peer that Envoys get with labels: a group behind its gateway, or one Pod on our network."""

    labels: Labels
    pods: int
    weight: int = 0
    address: SubsetAddress | None = None
    workload: Workload | None = None
    missing_ports: frozenset[int] = frozenset()
    obstacle: Obstacle | None = None
    has_local_equal: bool = False  # a ready local Pod has these labels too
    keeps_locality: bool = True  # as in EnvoyAssignment
    part: int = 0  # of its peer's weight, which it takes as a last resort if that moves no other request


class PeerMembers(Record, frozen=True):
    """One peer's Pods for the subsets of one hostname."""

    peer: PeerAssignment
    members: tuple[Member, ...]
    rest: int  # the weight that Envoys give its ordinary endpoint, which is in none of these subsets
    addresses: tuple[SubsetAddress, ...] = ()  # all that are reserved for it, also those that rest
    wanted: tuple[str, ...] = ()  # the selectors that need an address
    only_for: tuple[str, ...] = ()  # as in SubsetRoute
    skipping_routes: tuple[str, ...] = ()  # they skip our waypoint, and so have no grant to pass the peer's
    is_spare: bool = False  # no route needs its groups yet, so Envoys get only its ordinary endpoint
    waypoint: WaypointWay = WaypointWay()

    def of(self, subset: LabelSubset) -> list[Member]:
        """Return the members that belong to *subset*, whether Envoys get them or not."""
        return [to for to in self.members if subset.selects(dict(to.labels)) and self.is_in_area(subset, to)]

    def is_in_area(self, subset: LabelSubset, member: Member | None = None) -> bool:
        """Return whether the peer, or this *member*, runs where *subset* wants its Pods."""
        imported, pod = self.peer.facts.imported, member and member.workload
        places = [pod.locality or Locality()] if pod else localities_of(imported)
        return any(subset.area.has(place, self.peer.cluster, imported.origin.network) for place in places)


class SubsetAssignment(Record, frozen=True):
    """Where the requests for the subsets of one hostname go."""

    whole: LoadAssignment
    peers: tuple[PeerMembers, ...]
    local: frozenset[LabelSubset]  # those that have a ready local endpoint
    openings: tuple[Opening, ...]  # that callers lack on their way through our gateway


def spread_key(key: str, cluster: str, address: SubsetAddress) -> tuple[str, str]:
    """Return the key of a group's `Spread`. *key* is the hostname's resource name."""
    return f"{key} {address.number}", cluster
