"""A mirror shows istiod one peer as a small Kubernetes cluster (docs/internals/mirrors.md)."""

from collections.abc import Hashable

from xxhash import xxh32_intdigest

from peerd.model.address import IPFamilies, Locality, ip_text
from peerd.model.record import Record

MIRROR_SECRET = "peerd-mirrors"  # noqa: S105 (a name)
"""The Secret in the system namespace that tells istiod where the mirrors are."""

MirrorKey = tuple[str, str, str, str]
"""The peer's cluster, the kind's plural as in the API's paths, the namespace, and the name."""

IDENTITIES = "(identities)"
"""Stands for the cluster of the mirror that has the identities of all peers. No peer can have this id."""

LOCAL = "(local)"
"""Likewise for the mirror whose Pods stand for ours, behind our own gateway."""

WEIGHTED = "(weighted)"
"""Likewise for the mirror whose Services select the WorkloadEntries that give our own Pods a weight."""

WEIGHTS_MIRROR = "peerd-weights"
"""The name of that mirror. ztunnels' metrics give it as the cluster of these entries."""

NO_PORT = (("peerd.none", 1),)
"""No Service has a port of this name. So Envoys accept the identities in such a slice, but do not call it."""

WEIGHT_FACTOR = 840
"""istiod multiplies all weights by the least common multiple of each network's gateway addresses and ports.

The number of listeners of each mirrored Gateway divides this number, so that weights still fit into 32 bits.
"""

_MOST_WEIGHT = 2**32 // (WEIGHT_FACTOR * 3 * 5 * 7)
"""The largest total weight of a name's WorkloadEntries. It leaves room for gateways with many addresses."""

_Pairs = tuple[tuple[str, str], ...]


def weight_divisor(total: int) -> int:
    """Return a divisor for weights with this *total*, so that istiod can multiply them."""
    return 1 << (total // _MOST_WEIGHT).bit_length()


class Mirror(Record, frozen=True):
    """The mirror behind one link. Several links may lead to one cluster."""

    cluster: str  # empty until the link or the peer names it
    # The peer is drained or fails its probes. So istiod must drop its endpoints, even if we lack its imports.
    is_avoided: bool = False


class MirrorUse(Record, frozen=True):
    """A peer that gets the calls of a name without Pods of ours, or that could get them."""

    is_called: bool
    terms: tuple[Hashable, ...]  # who may call it, and with which identities and ports
    direct_pods: int  # its ready Pods, if callers dial their addresses

    def covers(self, earlier: MirrorUse) -> bool:
        """Return whether the endpoints of an *earlier* use are still right."""
        return self.direct_pods >= earlier.direct_pods and set(self.terms).issuperset(earlier.terms)


class MirrorConfig(Record, frozen=True):
    """The mesh configuration. Without it, sidecars would expect the Pods' identities in `cluster.local`."""

    trust_domain: str


class MirrorNamespace(Record, frozen=True):
    """Has our own labels, because istiod applies `discoverySelectors` and scopes to each cluster."""

    labels: _Pairs


class MirrorNode(Record, frozen=True):
    """Gives Pods their locality."""

    locality: Locality


def node_name(locality: Locality) -> str:
    """No real Node has such a name, so no ztunnel takes a mirrored Pod for its own."""
    return f"mirror_{locality.region}_{locality.zone}_{locality.subzone}"


class MirrorPort(Record, frozen=True):
    """A port of a mirrored Service."""

    name: str
    number: int
    target: int | str
    app_protocol: str = ""


class MirrorService(Record, frozen=True):
    """A Service. It selects only the Pods that name it, so no other Service can take them."""

    labels: _Pairs
    addresses: tuple[str, ...]  # empty: headless
    ports: tuple[MirrorPort, ...]
    export_to: str = ""
    entries: _Pairs = ()  # the labels of our WorkloadEntries, if it selects those instead
    ip_families: IPFamilies = IPFamilies.AUTOMATIC  # not served, because istiod uses the local Service's


class MirrorPod(Record, frozen=True):
    """A ready Pod. Behind a gateway it stands for any Pod of the peer, and nobody dials its address."""

    addresses: tuple[str, ...]  # none: it only lends its labels to an endpoint, and is not ready
    account: str
    locality: Locality
    labels: _Pairs = ()
    ports: tuple[tuple[str, int], ...] = ()
    ambient: bool = True
    service: str = ""  # the Service of its namespace that gives it to ztunnels
    has_node: bool = False  # ztunnels take the locality from there, but only on our network
    hostname: str = ""  # sidecars resolve `<hostname>.<subdomain>` to it
    subdomain: str = ""  # a headless Service
    host_network: bool = False  # ztunnels then do not take it for the owner of its address


def unused_address(number: int) -> str:
    """Return an address in 248.0.0.0/6, which is reserved, and apart from the addresses of global names."""
    return ip_text(((248 << 24) + number % (1 << 26)).to_bytes(4))


def unused_address_for(text: str) -> str:
    """Return an unused address that depends only on *text*, so that all replicas choose the same."""
    return unused_address(xxh32_intdigest(text.encode()))


class MirrorEndpoint(Record, frozen=True):
    """An address, and the Pod that gives it an identity. ztunnels count Pods, and Envoys count addresses."""

    address: str
    namespace: str
    pod: str
    only_for_envoys: bool = False
    by_uid: bool = False  # ztunnels get the Pod although the Service does not select it


class MirrorSlice(Record, frozen=True):
    """An EndpointSlice. Envoys get its endpoints for those `ports` whose names the Service has."""

    service: str
    ports: tuple[tuple[str, int], ...]
    endpoints: tuple[MirrorEndpoint, ...]
    for_ztunnels: bool = True
    bare: int = 0  # the number of further addresses that have no Pod. ztunnels count each like a Pod


class MirrorGateway(Record, frozen=True):
    """The way into a network, for one kind of caller."""

    network: str
    addresses: tuple[str, ...]
    port: int
    account: str
    callers: str  # ZTUNNELS, ENVOYS or SIDECARS
    listeners: int = 1  # on `port` and the ports after it. Each is an endpoint for Envoys
    unused_listeners: int = 0  # only istiod's common multiple counts them (WEIGHT_FACTOR)


class MirrorWaypoint(Record, frozen=True):
    """One of our own waypoints, for istiod's copies of our WorkloadEntries."""

    address: str
    is_shared: bool  # other namespaces may use it


class PortOverride(Record, frozen=True):
    """Whether all istiods make Envoys dial port 15008 of a gateway, whatever port it lists."""

    obstacle: str = ""  # why peerd cannot rely on that
    dials_listed_port: bool = False  # an istiod has shown the opposite


ZTUNNELS, ENVOYS, SIDECARS = "ztunnels", "envoys", "sidecars"

Mirrored = (
    MirrorConfig
    | MirrorNamespace
    | MirrorNode
    | MirrorService
    | MirrorPod
    | MirrorSlice
    | MirrorGateway
    | MirrorWaypoint
)
