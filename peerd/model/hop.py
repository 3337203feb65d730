"""The configuration of the local hop to other clusters (docs/optional/local-hop.md)."""

import xxhash

from peerd.model.address import GatewayAddress, NamespacedHostname
from peerd.model.record import Record

HOP_PORT = 15007
HOP_PORT_NAME = "hop"
"""A gateway's Pod is a replica of the hop if it has a container port of this name."""


_PREFIX = "_hop."  # no user's name can be the same, because host names have no underscore


def hop_host(link: str) -> NamespacedHostname:
    """Return the name of the Service that stands for the gateway of a *link* (`<namespace>/<name>`).

    It has the form of a global name, so that ztunnels keep it while a new peerd waits for its peers (D13).
    """
    namespace = link.partition("/")[0]
    digest = xxhash.xxh64_hexdigest(link.encode())
    return NamespacedHostname(namespace, f"{_PREFIX}{digest}.{namespace}.internal")


def hop_service(gateway: str) -> str:
    """Return the name of the Service that leads the proxies of an istiod to the hop of a *gateway*.

    They dial port 15008 of any gateway, whatever port it lists. So they cannot call the replicas directly.
    """
    return f"{gateway[:59]}-hop"


def port_of_link(link: str) -> int:
    """Return the port of that Service which Envoys get for a *link*.

    Envoy keeps only the first of two equal addresses, so with one port other peers would lose their weight.
    """
    return 20_000 + xxhash.xxh32_intdigest(link.encode()) % 40_000


def is_hop(gateway: GatewayAddress) -> bool:
    destination = gateway.destination
    return isinstance(destination, NamespacedHostname) and destination.hostname.startswith(_PREFIX)


class HopCallers(Record, frozen=True):
    """Who may use the hop. A caller needs the trust domain and one of the issuers."""

    trust_domain: str
    issuers: tuple[str, ...]  # SHA-256 (hex) of the CAs' public keys
    are_named: bool = False  # the hop tells the peer's gateway who calls, which matters for waypoints


class HopRelay(Record, frozen=True):
    """The hosts of peers that peerd itself dials through the hop."""

    replicas: dict[tuple[str, int], str]  # their identities, by IP address and port
    hosts: tuple[str, ...]


class HopTarget(Record, frozen=True):
    """The gateway of one cluster, as the hop calls it."""

    addresses: tuple[tuple[str, int], ...]  # IP addresses or host names, with their ports
    identities: tuple[str, ...]


class HopChoice(Record, frozen=True):
    """A share of a name's connections, and the keys of the targets that they try, one after the other."""

    weight: int
    attempts: tuple[str, ...]


class HopRoute(Record, frozen=True, cache_hash=True):
    """Where the hop sends the connections to one `<host>:<port>`."""

    choices: tuple[HopChoice, ...]
    # For callers in a region, or in a region and zone, if the name prefers these. The first match counts.
    by_place: tuple[tuple[tuple[str, ...], tuple[HopChoice, ...]], ...] = ()
    # For waypoints and ingress gateways, if they differ from ztunnels. Without a choice, a caller is refused.
    of_envoys: tuple[HopChoice, ...] | None = None

    @property
    def attempts(self) -> set[tuple[str, ...]]:
        """All sequences of attempts that the route needs."""
        near = (choice for _, choices in self.by_place for choice in choices)
        return {choice.attempts for choice in (*self.choices, *near, *(self.of_envoys or ()))}
