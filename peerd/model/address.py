"""Workloads and services as ztunnel receives them: `istio.workload.Address` (wire-contract §2.2).

An IP address is always its 4 or 16 raw bytes, together with the name of its network.
"""

import ipaddress
from enum import IntEnum

from peerd.model.record import Record


def parse_ip(text: str) -> bytes | None:
    try:
        return ipaddress.ip_address(text).packed
    except ValueError:
        return None


def parse_number(text: str, most: int = 65_535) -> int | None:
    """Return the number if *text* has only ASCII digits and is at most *most*, by default the last port."""
    digits = text.lstrip("0") or text[:1]
    # Check the length first, because `int` raises an error for thousands of digits.
    if not (digits.isascii() and digits.isdigit() and len(digits) <= len(str(most))):
        return None
    return int(digits) if int(digits) <= most else None


def is_loopback(address: bytes | None) -> bool:
    return address is not None and ipaddress.ip_address(address).is_loopback


def ip_family(text: str) -> str:
    """Return the family of an IP address, as Kubernetes names it."""
    return "IPv6" if ":" in text else "IPv4"


def ip_text(address: bytes) -> str:
    """Return an IP address as text. Raises ValueError if *address* does not have 4 or 16 bytes."""
    if len(address) == 4:
        return ".".join(map(str, address))  # this runs for every Pod; ipaddress is ten times slower
    return str(ipaddress.ip_address(address))


class NetworkAddress(Record, frozen=True, order=True):
    """An IP address in one network. If `length` is set, the record is a CIDR block."""

    network: str  # empty: the default network
    address: bytes
    length: int | None = None

    def key(self) -> str:
        """Return `<network>/<ip>[/<length>]`, the alias in on-demand requests (wire-contract §2.2)."""
        text = f"{self.network}/{ip_text(self.address)}"
        return text if self.length is None else f"{text}/{self.length}"


def parse_address_key(text: str) -> NetworkAddress | None:
    """Return the address whose `key()` is *text*, or None."""
    network, slash, rest = text.partition("/")
    host, cidr, length = rest.partition("/")
    address, bits = parse_ip(host), parse_number(length)
    if not slash or address is None or (cidr and bits is None):
        return None
    return NetworkAddress(network, address, bits)


class NamespacedHostname(Record, frozen=True, order=True):
    """A host name of a service or workload in one namespace."""

    namespace: str
    hostname: str


class GatewayAddress(Record, frozen=True, cache_hash=True):
    """The address of a waypoint or network gateway."""

    destination: NetworkAddress | NamespacedHostname
    hbone_mtls_port: int


class Locality(Record, frozen=True, order=True, cache_hash=True):
    """Region, zone and subzone; empty if unknown."""

    region: str = ""
    zone: str = ""
    subzone: str = ""

    @property
    def path(self) -> str:
        """`region/zone/subzone`. istiod sorts localities by this text."""
        return f"{self.region}/{self.zone}/{self.subzone}"


def parse_locality(text: str) -> Locality:
    """Parse `region/zone/subzone`. Missing parts are empty, further parts are ignored."""
    return Locality(*(*text.split("/"), "", "")[:3])


class AppProtocol(IntEnum):
    """`istio.workload.AppProtocol`."""

    UNKNOWN = 0
    HTTP11 = 1
    HTTP2 = 2
    GRPC = 3
    TCP = 4
    TLS = 5


class Port(Record, frozen=True, order=True):
    """A port of a service and the workload port behind it."""

    service_port: int
    target_port: int = 0  # 0: each endpoint names its own port
    app_protocol: AppProtocol = AppProtocol.UNKNOWN


class Scope(IntEnum):
    """A property that a client and an endpoint may share. ztunnel rejects 0, so 0 has no name here."""

    REGION = 1
    ZONE = 2
    SUBZONE = 3
    NODE = 4
    CLUSTER = 5
    NETWORK = 6


class Mode(IntEnum):
    """How ztunnel uses `routing_preference` to choose endpoints (wire-contract §3.3)."""

    UNSPECIFIED = 0
    STRICT = 1
    FAILOVER = 2
    PASSTHROUGH = 3


class HealthPolicy(IntEnum):
    """Which endpoints receive traffic."""

    ONLY_HEALTHY = 0
    ALLOW_ALL = 1


class LoadBalancing(Record, frozen=True):
    """How ztunnel chooses among the endpoints of a service."""

    routing_preference: tuple[Scope, ...] = ()
    mode: Mode = Mode.UNSPECIFIED
    health_policy: HealthPolicy = HealthPolicy.ONLY_HEALTHY


class IPFamilies(IntEnum):
    """The IP families of a service's addresses."""

    AUTOMATIC = 0
    IPV4_ONLY = 1
    IPV6_ONLY = 2
    DUAL = 3

    @property
    def single(self) -> IPFamilies:
        """The only family; AUTOMATIC if both may be used."""
        return IPFamilies.AUTOMATIC if self is IPFamilies.DUAL else self

    def choose(self, addresses: tuple[bytes, ...]) -> bytes:
        """Return the first address of the only family, or else the first address."""
        size = _ADDRESS_BYTES.get(self)
        return next((each for each in addresses if len(each) == size), addresses[0])


_ADDRESS_BYTES = {IPFamilies.IPV4_ONLY: 4, IPFamilies.IPV6_ONLY: 16}


class Visibility(IntEnum):
    """Which clients can look up a service: all clients, or only those in the service's namespace."""

    PUBLIC = 0
    NAMESPACE = 1


class WeightedWaypoint(Record, frozen=True):
    """One of two waypoints during a canary rollout (wire-contract §4.5)."""

    destination: GatewayAddress
    weight: int


class Service(Record, frozen=True):
    """A service as ztunnel sees it: one host name in one namespace."""

    name: str
    namespace: str
    hostname: str
    addresses: tuple[NetworkAddress, ...] = ()
    ports: tuple[Port, ...] = ()
    subject_alt_names: tuple[str, ...] = ()  # the identities of its endpoints
    waypoint: GatewayAddress | None = None
    load_balancing: LoadBalancing | None = None
    ip_families: IPFamilies = IPFamilies.AUTOMATIC
    canonical: bool = False  # preferred over services with the same host name in other namespaces
    ingress_use_waypoint: bool = False
    weighted_waypoints: tuple[WeightedWaypoint, ...] = ()
    visibility: Visibility = Visibility.PUBLIC

    @property
    def resource_name(self) -> str:
        """`<namespace>/<hostname>`, the name on the wire."""
        return f"{self.namespace}/{self.hostname}"

    @property
    def has_waypoint(self) -> bool:
        return self.waypoint is not None or bool(self.weighted_waypoints)

    @property
    def publishes_unready(self) -> bool:
        """Whether endpoints get calls before they are ready (`publishNotReadyAddresses`)."""
        return self.load_balancing is not None and self.load_balancing.health_policy is HealthPolicy.ALLOW_ALL


class TunnelProtocol(IntEnum):
    """How ztunnel reaches a workload. ztunnel rejects 2 (legacy mTLS), so 2 has no name here."""

    NONE = 0
    HBONE = 1


class NetworkMode(IntEnum):
    """A workload on the host network shares its node's address, so it is never looked up by address."""

    STANDARD = 0
    HOST_NETWORK = 1


class WorkloadStatus(IntEnum):
    """The health of a workload as the control plane knows it."""

    HEALTHY = 0
    UNHEALTHY = 1


class WorkloadType(IntEnum):
    """The kind of a workload's owner. istiod always sends POD (wire-contract §4.2)."""

    DEPLOYMENT = 0
    CRONJOB = 1
    POD = 2
    JOB = 3


class ApplicationTunnelProtocol(IntEnum):
    """The protocol that a waypoint's inbound port expects before the payload."""

    NONE = 0
    PROXY = 1


class ApplicationTunnel(Record, frozen=True):
    """The inbound port of a waypoint (wire-contract §4.5)."""

    protocol: ApplicationTunnelProtocol
    port: int = 0


class ServicePorts(Record, frozen=True, order=True, cache_hash=True):
    """A service that a workload serves, and the workload's ports for that service."""

    service: str  # the resource name, `<namespace>/<hostname>`
    ports: tuple[Port, ...]


class Withheld(IntEnum):
    """Why our gateways and other clusters do not get a workload."""

    FOREIGN = 1  # its address has another owner in this cluster
    NOT_ALLOWED = 2  # its address is outside the cluster, and no operator allows it


class Workload(Record, frozen=True):
    """A Pod, a WorkloadEntry, or the endpoints of a service in another cluster."""

    uid: str  # the resource name
    name: str
    namespace: str
    addresses: tuple[bytes, ...] = ()
    network: str = ""
    tunnel_protocol: TunnelProtocol = TunnelProtocol.NONE
    trust_domain: str = ""  # empty: cluster.local
    service_account: str = ""
    waypoint: GatewayAddress | None = None
    node: str = ""
    canonical_name: str = ""
    canonical_revision: str = ""
    workload_type: WorkloadType = WorkloadType.POD
    workload_name: str = ""
    native_tunnel: bool = False  # the workload accepts HBONE itself, without a ztunnel
    authorization_policies: tuple[str, ...] = ()
    status: WorkloadStatus = WorkloadStatus.HEALTHY
    cluster_id: str = ""
    network_gateway: GatewayAddress | None = None  # for a workload on another network
    hostname: str = ""
    services: tuple[ServicePorts, ...] = ()
    application_tunnel: ApplicationTunnel | None = None
    locality: Locality | None = None
    network_mode: NetworkMode = NetworkMode.STANDARD
    capacity: int | None = None  # None means 1; 0 is never sent
    # Whether the workload has a sidecar, which istiod configures. A sidecar accepts no calls by host name.
    # This field is never sent.
    sidecar: bool = False
    withheld: Withheld | None = None  # never sent
    labels: tuple[tuple[str, str], ...] = ()  # those that subsets need; set only between peers

    @property
    def weight(self) -> int:
        return 1 if self.capacity is None else self.capacity
