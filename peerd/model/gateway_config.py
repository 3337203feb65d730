"""The configuration of an east-west gateway: its listeners, the names that callers may use, the endpoints."""

from enum import StrEnum

from peerd.model.address import Locality, Scope
from peerd.model.record import Record

ANY_IPV4 = "0.0.0.0"  # noqa: S104 (a Pod's own network namespace)
ANY_IPV6 = "::"  # includes IPv4

HEALTH_PORT, STATS_PORT = 15021, 15020

READY_PATH = "/healthz/ready"
"""The path of a gateway's readiness probe, on `HEALTH_PORT`."""

BOOTSTRAP_FILE = "envoy.json"
"""Envoy's bootstrap configuration, in its working directory."""

# The node metadata of a gateway's replica, besides NAMESPACE:
GATEWAY_NAME = "GATEWAY_NAME"
BIND_ADDRESS = "BIND_ADDRESS"
PLACE = "LOCALITY"  # `<region>/<zone>/<subzone>`; empty: that of the Pod's node


class ListenerKind(StrEnum):
    """`hbone` terminates the outer tunnel of workloads in other clusters; `peers` forwards TLS to peerd.

    `sidecars` forwards TLS to Pods with a sidecar.
    """

    HBONE = "hbone"
    PEERS = "peers"
    SIDECARS = "sidecars"


class GatewayListener(Record, frozen=True):
    """One port of one Gateway, bound to one address."""

    gateway: str  # `<namespace>/<name>`
    kind: ListenerKind
    bind: str  # in a Pod, all interfaces; on a machine with several gateways, an address of the Gateway
    port: int

    @property
    def name(self) -> str:
        return f"{self.group}/{self.kind}"

    @property
    def group(self) -> str:
        """The group of gateways that have this listener."""
        return gateway_group(self.gateway, self.bind)


def gateway_group(gateway: str, bind: str) -> str:
    """Return the group of the replicas of *gateway* (`<namespace>/<name>`) that bind the address *bind*."""
    return f"gateway/{gateway}/{bind or ANY_IPV4}"


SIDECAR_CLUSTERS = "sidecars/"
"""The prefix of Envoy clusters that callers choose by SNI. It keeps an SNI from matching other clusters."""


class GatewayCluster(Record, frozen=True):
    """A name that workloads in other clusters can call."""

    authority: str  # `<host>:<port>`; for sidecars SIDECAR_CLUSTERS and the SNI
    # The name of its GatewayEndpoints. All names of a service share them, as do ports with the same Pods.
    endpoints: str


class GatewayEndpoint(Record, frozen=True, order=True):
    """A Pod or a waypoint's Pod that accepts HBONE, or a port of a Pod with a sidecar."""

    address: bytes
    port: int
    weight: int


class GatewayPlace(Record, frozen=True, order=True):
    """The endpoints of one locality, sorted by address."""

    locality: Locality
    endpoints: tuple[GatewayEndpoint, ...]
    node: str = ""  # set only if the service prefers endpoints on the caller's node
    priority: int = 0  # a place is used when those with smaller numbers fail


class GatewayEndpoints(Record, frozen=True):
    """The endpoints of some ports of an exported service."""

    name: str
    places: tuple[GatewayPlace, ...] = ()
    prefers: tuple[Scope, ...] = ()  # what an endpoint should share with the gateway, by importance (D26)
    hosts: tuple[str, ...] = ()  # the names and ports that callers use
    ports: tuple[int, ...] = ()


class GatewayLocation(Record, frozen=True):
    """Where a replica of a gateway runs; empty if unknown."""

    locality: Locality = Locality()
    node: str = ""


class OwnGateway(Record, frozen=True):
    """An east-west gateway of this cluster, and the service account of its replicas (decision D37)."""

    namespace: str
    name: str
    service_account: str


def envoy_command(concurrency: int = 0) -> list[str]:
    """Return Envoy's arguments. *concurrency* is its number of threads; 0: one for each core."""
    arguments = [
        "-c",
        BOOTSTRAP_FILE,
        "--disable-hot-restart",
        # How long tunnels of a replaced listener may last. At shutdown, the companion's own limit applies.
        "--drain-time-s",
        "3600",
        "--drain-strategy",
        "immediate",
        "--file-flush-interval-msec",
        "1000",
        "--log-level",
        "warning",
    ]
    return [*arguments, "--concurrency", str(concurrency)] if concurrency else arguments
