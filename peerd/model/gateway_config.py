"""The configuration of an east-west gateway: listeners, endpoints and the names that callers may use."""

import re
from collections.abc import Container, Iterator
from enum import StrEnum

from msgspec.structs import replace

from peerd.model.address import Locality, Scope
from peerd.model.audience import Audience
from peerd.model.bridge import Callers, Way
from peerd.model.record import Record

ANY_IPV4 = "0.0.0.0"  # noqa: S104 (a Pod's own network namespace)
ANY_IPV6 = "::"  # includes IPv4

HEALTH_PORT, STATS_PORT = 15021, 15020

READY_PATH, STATS_PATH = "/healthz/ready", "/stats/prometheus"

# The defaults of a replica.
DRAIN_NOTICE_SECONDS, DRAIN_SECONDS = 5, 30
MEMORY_BYTES = 1 << 30

BOOTSTRAP_FILE = "envoy.json"
TRUST_FILE = "sds/trust.yaml"  # the roots of callers, relative to Envoy's working directory

# A gateway's replica sends these keys in its xDS node metadata, in addition to NAMESPACE:
GATEWAY_NAME = "GATEWAY_NAME"
BIND_ADDRESS = "BIND_ADDRESS"
PLACE = "LOCALITY"  # `<region>/<zone>/<subzone>`; empty: that of the Pod's node


PROBE_AGENT = "peerd-probe"
"""The user agent of a probe's tunnel."""
PROBE_STATISTICS = "probe"
"""A gateway counts the answers to probes once more under this name, so that they can be told from calls."""


def statistics_name(name: str) -> str:
    """Return a host or an authority as it appears in a gateway's statistics."""
    return name.replace(".", "_").replace(":", "_")


class ListenerKind(StrEnum):
    """`hbone` terminates the outer tunnel of workloads in other clusters; `peers` forwards TLS to peerd.

    `sidecars` forwards TLS to Pods with a sidecar. `hop` takes our own ztunnels' calls to other clusters.
    `subsets` does the same for our Envoys' calls to one group of Pods, and has many ports.
    """

    HBONE = "hbone"
    HOP = "hop"
    PEERS = "peers"
    SIDECARS = "sidecars"
    SUBSETS = "subsets"


class GatewayListener(Record, frozen=True):
    """One port of one Gateway, bound to one address."""

    gateway: str  # `<namespace>/<name>`
    kind: ListenerKind
    bind: str  # in a Pod, all interfaces; on a machine with several gateways, an address of the Gateway
    port: int
    bridges: bool = False  # an HBONE port that also takes the calls of sidecars to Services with a bridge
    max_age: int = 0  # of the connections of sidecars, in seconds; 0: none

    @property
    def name(self) -> str:
        return f"{self.group}/{self.kind}" + (f"-{self.port}" if self.kind is ListenerKind.SUBSETS else "")

    @property
    def group(self) -> str:
        """The name of the group of gateway replicas that have this listener."""
        return gateway_group(self.gateway, self.bind)


def gateway_group(gateway: str, bind: str) -> str:
    """*gateway* is `<namespace>/<name>`."""
    return f"gateway/{gateway}/{bind or ANY_IPV4}"


SIDECAR_CLUSTERS = "sidecars/"
"""The name prefix of Envoy clusters that callers choose by SNI. So an SNI cannot select other clusters."""

BRIDGED_CLUSTERS = "bridged/"
"""The same on the HBONE port, to which istiod sends sidecars. Only Services with a bridge have these."""

CHOSEN_CLUSTERS = "chosen/"
"""The name prefix of Envoy clusters that only chosen clusters may call.

No authority has this form. So such a cluster is closed until Envoy has the route that checks its callers.
"""

PAST_WAYPOINT = "past-waypoint/"
"""The name prefix of Envoy clusters that lead to the Pods behind a waypoint. No authority has this form."""

FOR_ENVOYS = "for-envoys/"
"""The name prefix of the copies of Envoy clusters that count the tunnels of peers' Envoys to each Pod."""

BRIDGE_GROUP = "bridges"
"""All gateways have the listeners of this group."""


def bridge_name(way: Way, host: str, port: int) -> str:
    """Return the name of a way's listener and of its Envoy cluster. No authority or SNI can select it."""
    return f"{way}/{host}:{port}"


class GatewayBridge(Record, frozen=True):
    """One way over the bridge, for one port of a Service."""

    way: Way
    host: str  # the global name
    port: int
    trust_domain: str
    callers: tuple[Callers, ...]

    @property
    def name(self) -> str:
        return bridge_name(self.way, self.host, self.port)

    @property
    def authority(self) -> str:
        return f"{self.host}:{self.port}"


class RefusedWaypoint(Record, frozen=True, order=True):
    """A peer's waypoint that may neither go past ours nor enter it."""

    identity: str
    issuer: str
    hides_callers: bool  # from our policies; otherwise its requests could go in a circle
    cluster: str = ""
    is_foreign: bool = False  # its cluster relies on this refusal, which thus lasts some seconds longer


class NamespaceEgress(Record, frozen=True):
    """The mixed names that the Pods of a namespace may call through our gateway, as `<namespace>/<host>`."""

    namespace: str
    names: frozenset[str]
    workloads: tuple[tuple[str, frozenset[str] | None], ...] = ()  # those that may call more; None: all


class LocalEgress(Record, frozen=True):
    """The egress NetworkPolicies that our gateway enforces for our own Pods."""

    # Each mixed name, with the only namespace whose policies count for it, or with "" if all do.
    names: tuple[tuple[str, str], ...]
    namespaces: tuple[NamespaceEgress, ...]
    peers: tuple[str, ...]  # the CAs of the callers that are not ours


class SubsetWay(StrEnum):
    """Where a tunnel for a subset goes if its caller has no grant. watch_tunnel.lua reads these values."""

    PODS = "pods"
    WAYPOINT = "waypoint"


class GatewayCluster(Record, frozen=True):
    """A name that workloads in other clusters can call."""

    # `<host>:<port>`, after CHOSEN_CLUSTERS if there is an audience.
    # For sidecars: SIDECAR_CLUSTERS, then the SNI.
    authority: str
    # The name of a GatewayEndpoints record. All host names of a service share one such record. Ports that
    # have the same Pods also share one.
    endpoints: str
    audience: Audience | None = None
    # Only behind a bridge, where the gateway itself is the caller. `callees` are prefixes of identities.
    way: Way | None = None
    callees: tuple[str, ...] = ()
    waypoints: tuple[str, ...] = ()  # only after PAST_WAYPOINT: the identities in the audience that may call
    refused: tuple[RefusedWaypoint, ...] = ()  # only after PAST_WAYPOINT
    hops: tuple[tuple[str, str], ...] = ()  # likewise: identity and CA of each hop that may name its caller
    # Likewise: the CAs of the waypoints that would skip no policy of ours. Their way may change slowly.
    same_policies: tuple[str, ...] = ()
    subset_way: SubsetWay | None = None  # likewise
    has_no_policy: bool = False  # likewise: the way of all tunnels for subsets may change slowly
    enters_waypoint: bool = False  # the endpoints are those of the service's waypoint


class GatewayEndpoint(Record, frozen=True, order=True):
    """A Pod's port to which the gateway forwards: the HBONE port or, with a sidecar, an application port."""

    address: bytes
    port: int
    weight: int
    group: str = ""  # the selector of its group, if peers may ask for that (pod_groups.py)


class GatewayPlace(Record, frozen=True, order=True):
    """The endpoints of one locality, sorted by address."""

    locality: Locality
    endpoints: tuple[GatewayEndpoint, ...]
    node: str = ""  # set only if the service prefers endpoints on the caller's node
    priority: int = 0  # this place is used when all places with a smaller `priority` fail


class GatewayEndpoints(Record, frozen=True):
    """The endpoints of some ports of an exported service."""

    name: str
    places: tuple[GatewayPlace, ...] = ()
    # What an endpoint should have in common with the gateway, such as the zone; most important first (D26).
    prefers: tuple[Scope, ...] = ()
    hosts: tuple[str, ...] = ()  # the names and ports that callers use
    ports: tuple[int, ...] = ()
    bridge: str = ""  # the name of the GatewayBridge that takes the calls instead of `places`
    of_waypoint: bool = False
    has_named_port: bool = False  # the Pods' ztunnels must look up a `targetPort` (gateway/new_pods.py)

    def members(self) -> Iterator[GatewayEndpoint]:
        return (each for place in self.places for each in place.endpoints)

    def without(self, addresses: Container[bytes]) -> GatewayEndpoints:
        places = (
            replace(place, endpoints=tuple(each for each in place.endpoints if each.address not in addresses))
            for place in self.places
        )
        return replace(self, places=tuple(place for place in places if place.endpoints))


class GatewayLocation(Record, frozen=True):
    """Where a replica of a gateway runs; empty if unknown."""

    locality: Locality = Locality()
    node: str = ""


class OwnGateway(Record, frozen=True):
    """An east-west gateway of this cluster, and the service account of its replicas (decision D37)."""

    namespace: str
    name: str
    service_account: str
    # Open tunnels end this many seconds after a drain has begun, or after they were opened; 0: never.
    drain_grace: int = 0  # 0 unless the Gateway is fully drained
    max_age: int = 0


def is_older_envoy(image: str, minor: int) -> bool:
    """Whether the tag of *image* names a version before 1.*minor*."""
    version = re.search(r":(?:[a-z]+-)*v?1\.(\d+)[^/]*$", image)
    return version is not None and int(version[1]) < minor


def envoy_command(concurrency: int = 0, drain_seconds: float = DRAIN_SECONDS) -> list[str]:
    """Return Envoy's arguments. *concurrency* is the number of threads; 0 means one for each core."""
    arguments = [
        "-c",
        BOOTSTRAP_FILE,
        "--disable-hot-restart",
        # How long tunnels stay open after their listener was replaced, as when a bridge loses a caller. An
        # upgrade may replace listeners too, so this is no shorter than the drain of a replica.
        "--drain-time-s",
        str(max(45, round(drain_seconds))),
        "--drain-strategy",
        "immediate",
        "--file-flush-interval-msec",
        "1000",
        "--log-level",
        "warning",
    ]
    return [*arguments, "--concurrency", str(concurrency)] if concurrency else arguments
