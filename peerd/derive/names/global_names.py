"""Merge the clusters' definitions of one global name (decisions D25, D26, D32)."""

from collections import Counter
from collections.abc import Callable, Iterable
from heapq import nsmallest
from itertools import chain, filterfalse, groupby
from operator import attrgetter
from typing import Any

import msgspec

from peerd.derive.local.services import SAME_NODE, SAME_ZONE, SERVICE, ServiceInfo
from peerd.derive.names.clusterset import DOMAIN, all_ports
from peerd.model.address import (
    HealthPolicy,
    IPFamilies,
    LoadBalancing,
    Mode,
    NetworkAddress,
    Port,
    Scope,
    Service,
)
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import Allocation, FederatedPort, FederationScope
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.names import ConflictProblem
from peerd.model.record import Record, shared
from peerd.model.steering import Steering

PREFER_NETWORK = LoadBalancing((Scope.NETWORK,), Mode.FAILOVER)
PREFER_REGION = LoadBalancing((Scope.REGION,), Mode.FAILOVER)


_DISTRIBUTIONS = {
    "prefernetwork": PREFER_NETWORK,
    "preferclose": SAME_ZONE,
    "prefersamezone": SAME_ZONE,
    "prefersamenode": SAME_NODE,
    "preferregion": PREFER_REGION,
    "any": None,
}
_CLUSTERS_IN_CONFLICT = 5
"""The maximum number of clusters that a conflict message lists."""

# These getters must be fast: when one definition changes, they are called for thousands of definitions.
_PORTS, _IDENTITIES = attrgetter("ports"), attrgetter("identities")
_FAMILY, _STEERING = attrgetter("ip_family"), attrgetter("steering")
_CREATED, _PEER = attrgetter("created"), attrgetter("peer")
_CLUSTERSET = f".{DOMAIN}"
_DISTRIBUTION_FIELD, _NO_DISTRIBUTION = "spec.trafficDistribution", "no traffic distribution"
_OWN_COUNTS = (
    "use the same value in all clusters; a Service's value counts for the callers in its own cluster"
)


def is_distribution(distribution: str) -> bool:
    return distribution.lower() in _DISTRIBUTIONS


def global_load_balancing(distribution: str) -> LoadBalancing | None:
    """Return the load balancing of a traffic distribution; None for `Any` and unknown values (D26)."""
    return _DISTRIBUTIONS.get(distribution.lower())


def with_service_policy(balancing: LoadBalancing | None, own: LoadBalancing | None) -> LoadBalancing | None:
    """Apply our Service's traffic settings. In this cluster, they affect all names of the Service.

    `internalTrafficPolicy: Local` overrides any preference. `publishNotReadyAddresses` applies in addition to
    the preference.
    """
    if own is None:
        return balancing
    if own.mode is Mode.STRICT:
        return own
    if own.health_policy is HealthPolicy.ALLOW_ALL:
        return msgspec.structs.replace(balancing or LoadBalancing(), health_policy=own.health_policy)
    return balancing


class Definition(Record, frozen=True, order=True):
    """How one cluster defines a host name. Capacity is left out, because it changes too often."""

    # The first three fields sort definitions by age.
    created: str
    cluster: str
    peer: str  # the key of the peer's istio-remote Gateway; empty for this cluster
    key: str  # `<namespace>/<host>`, the resource name
    host: str
    name: str  # of the service
    namespace: str
    ports: tuple[FederatedPort, ...]
    distribution: str
    scope: FederationScope
    identities: tuple[str, ...]  # of the peer's endpoints; a Service does not list our identities (§3.6)
    source: str = SERVICE  # the kind of our own object
    is_alias: bool = False  # the host is not the service's global name
    # Only for a Service with a ServiceExport:
    headless: bool = False
    affinity_seconds: int = 0
    ip_family: IPFamilies = IPFamilies.AUTOMATIC  # set only if ztunnels dial the endpoints themselves
    # Only for a peer:
    steering: Steering | None = None
    allow_steering: str = ""  # the annotation of our link


class GlobalName(Record, frozen=True):
    """The merged definitions of one host name, from all clusters."""

    host: str
    name: str  # of the service
    namespace: str
    ports: tuple[FederatedPort, ...]  # of all definitions; the oldest decides a conflict
    distribution: str  # of the oldest definition
    identities: tuple[str, ...]  # of all peers
    common_ports: frozenset[int]  # the port numbers that every cluster has
    own: bool = False  # this cluster defines the name
    peers: bool = False  # a peer defines the name
    peers_steer: bool = False  # a peer has annotations that steer its calls
    is_alias: bool = False
    scope: FederationScope = FederationScope.GLOBAL  # of the oldest definition
    headless: bool = False  # of the oldest definition
    affinity_seconds: int = 0  # of the oldest definition
    ip_family: IPFamilies = IPFamilies.AUTOMATIC  # ours, or else of the oldest definition that has one
    diagnostics: tuple[Diagnostic, ...] = ()

    @property
    def key(self) -> str:
        """`<namespace>/<host>`, the resource name."""
        return f"{self.namespace}/{self.host}"


def merge(definitions: tuple[Definition, ...]) -> GlobalName:
    """Merge one or more definitions of one host.

    If definitions conflict, the oldest wins, and ties are broken by cluster name (decision D32). A conflict
    is reported on our own Service, if we have one. The name has the ports of all definitions.
    """
    oldest = _oldest(definitions)
    # Use a dict, because it keeps the identities in their nearly sorted order. Sorting a set of 2,000
    # identities takes ten times as long.
    identities = tuple(sorted(dict.fromkeys(chain.from_iterable(map(_IDENTITIES, definitions)))))
    own = next(filterfalse(_PEER, definitions), None)
    port_lists = _without_repeats(definitions, _PORTS)
    numbers = (frozenset(port.number for port in ports) for ports in port_lists)
    ports = oldest.ports
    if len(port_lists) > 1:
        ports = all_ports(map(_PORTS, sorted(definitions, key=lambda each: (not each.created, each))))
    return GlobalName(
        host=oldest.host,
        name=oldest.name,
        namespace=oldest.namespace,
        ports=ports,
        distribution=oldest.distribution,
        identities=oldest.identities if identities == oldest.identities else identities,  # one copy
        common_ports=shared(frozenset.intersection(*numbers)),
        own=own is not None,
        peers=any(map(_PEER, definitions)),
        peers_steer=any(map(_STEERING, definitions)),
        is_alias=oldest.is_alias,
        scope=oldest.scope,
        headless=oldest.headless,
        affinity_seconds=oldest.affinity_seconds,
        ip_family=_family(own, definitions),
        diagnostics=() if own is None else tuple(_conflicts(own, oldest, definitions)),
    )


def adds_nothing(name: GlobalName, definition: Definition) -> bool:
    """Return whether a peer defines *name* exactly as it already is, so that merging would change nothing."""
    return bool(definition.peer) and merge((definition,)) == msgspec.structs.replace(name, own=False)


def conflicts_of(definitions: tuple[Definition, ...]) -> tuple[Diagnostic, ...]:
    """Return how *definitions* of one host differ, even if none of them is ours."""
    if len(definitions) < 2:
        return ()
    oldest = _oldest(definitions)
    return tuple(each for each in _conflicts(oldest, oldest, definitions) if each.severity is Level.ERROR)


def _oldest(definitions: tuple[Definition, ...]) -> Definition:
    return min(filter(_CREATED, definitions), default=None) or min(definitions)


def _family(own: Definition | None, definitions: tuple[Definition, ...]) -> IPFamilies:
    """Return the IP family of a global name: our own, or else the oldest that a cluster names.

    A single family also suits the clusters whose endpoints listen on both.
    """
    if own is not None and own.ip_family:
        return own.ip_family
    single = tuple(filter(_FAMILY, definitions))
    return _oldest(single).ip_family if single else IPFamilies.AUTOMATIC


def _without_repeats(definitions: Iterable[Definition], value: Callable[[Definition], object]) -> list[Any]:
    """Apply *value* to each definition, and drop consecutive repeats. Most clusters have the same value."""
    return [run for run, _ in groupby(map(value, definitions))]


def _conflicts(
    own: Definition, oldest: Definition, definitions: tuple[Definition, ...]
) -> Iterable[Diagnostic]:
    exported = own.host.endswith(_CLUSTERSET)
    for field, value, describe in (*_MUST_AGREE, *(_EXPORTS_MUST_AGREE if exported else ())):
        if len(_without_repeats(definitions, value)) == 1:
            continue
        expected = describe(oldest)
        others = nsmallest(
            _CLUSTERS_IN_CONFLICT,
            _differing(definitions, value, describe, expected),
            key=lambda other: (oldest_first(other[0].created), other[0].cluster, other[0].peer),
        )
        if others and field == _DISTRIBUTION_FIELD:  # tell what the Services have, and not the default
            others = [(each, each.distribution or _NO_DISTRIBUTION) for each, _ in others]
            expected = oldest.distribution or _NO_DISTRIBUTION
        if others:
            differing = ", ".join(f"{text} in cluster {definition.cluster}" for definition, text in others)
            problem = ConflictProblem.DefinitionsDiffer(
                f"{own.source}/{own.namespace}/{own.name}",
                field,
                own.host,
                expected,
                oldest.cluster,
                differing,
            )
            is_ordinary = own.host.startswith(f"{own.name}.{own.namespace}.svc.") and not exported
            if field == _DISTRIBUTION_FIELD and is_ordinary:
                problem = msgspec.structs.replace(problem, fix=_OWN_COUNTS)
            # KEP-1645 calls any difference between the ports of ServiceExports a conflict.
            if value is not _PORTS or exported or not _ports_add_up(definitions):
                yield problem
            elif any(_numbers(each) - _numbers(own) for each in definitions):
                yield problem.as_warning()
    other = own.ip_family and min(
        (each.cluster for each in filter(_FAMILY, definitions) if each.ip_family is not own.ip_family),
        default="",
    )
    if other:
        yield ConflictProblem.IPFamilyConflict(
            f"{own.source}/{own.namespace}/{own.name}", "spec.ipFamilies", own.host, other
        )


def _numbers(definition: Definition) -> set[tuple[int, str]]:
    return {(port.number, port.protocol) for port in definition.ports}


def _ports_add_up(definitions: tuple[Definition, ...]) -> bool:
    """Return whether some clusters only have fewer ports, as during a release or in a caller's copy.

    Then no port is ignored, and each cluster has one that another has too.
    """
    clusters = Counter(chain.from_iterable(map(_numbers, definitions)))
    merged = {port.number for port in all_ports(map(_PORTS, definitions))}
    return all(number in merged for number, _ in clusters) and all(
        any(clusters[port] > 1 for port in _numbers(each)) for each in definitions
    )


def _differing(
    definitions: Iterable[Definition],
    value: Callable[[Definition], object],
    describe: Callable[[Definition], str],
    expected: str,
) -> Iterable[tuple[Definition, str]]:
    """Yield each definition whose description is not *expected*, together with that description."""
    last: object = None
    text = expected
    for definition in definitions:
        current = value(definition)
        if current != last:
            last, text = current, describe(definition)
        if text != expected:
            yield definition, text


def _describe_ports(definition: Definition) -> str:
    ports = sorted(definition.ports, key=lambda port: port.number)
    return ", ".join(f"{port.number}/{port.protocol}" for port in ports) or "no port"


_MUST_AGREE: tuple[tuple[str, Callable[[Definition], object], Callable[[Definition], str]], ...] = (
    ("spec.ports", _PORTS, _describe_ports),
    (
        _DISTRIBUTION_FIELD,
        attrgetter("distribution"),
        # One sharing label spells out the default and the other does not, which is no conflict.
        lambda definition: definition.distribution or "PreferNetwork",
    ),
    (
        "metadata.labels[solo.io/service-scope]",
        attrgetter("scope"),
        lambda definition: f"scope {definition.scope.value}",
    ),
)

_EXPORTS_MUST_AGREE: tuple[tuple[str, Callable[[Definition], object], Callable[[Definition], str]], ...] = (
    (
        "spec.clusterIP",
        attrgetter("headless"),
        lambda definition: "no cluster IP" if definition.headless else "a cluster IP",
    ),
    (
        "spec.sessionAffinity",
        attrgetter("affinity_seconds"),
        lambda definition: f"a session affinity of {definition.affinity_seconds} s",
    ),
)
"""The fields that must agree among clusters, for names that ServiceExports made."""


def shared_ports(ports: Iterable[Port], common: frozenset[int]) -> tuple[Port, ...]:
    """Adjust *ports* for a Service that several clusters serve. Every cluster has the *common* ports.

    Any other port gets no target port, so that ztunnel uses only the endpoints that list this port
    themselves. With a target port, ztunnel would use every endpoint (wire-contract §3.3).
    """
    return shared(
        tuple(
            port if port.service_port in common else msgspec.structs.replace(port, target_port=0)
            for port in ports
        )
    )


def target_port(port: FederatedPort, own: ServiceInfo | None) -> int:
    """Prefer our own Service's target port, then the exporter's, then the port number itself."""
    ports = () if own is None else own.service.ports
    default = port.target or port.number
    return next((each.target_port for each in ports if each.service_port == port.number), default)


def global_service(
    name: GlobalName, distribution: str, allocation: Allocation, network: str, own: ServiceInfo | None
) -> Service:
    """Return the Service of a global name; *own* is our local Service behind that name.

    The addresses of the returned Service are on our own network. The waypoint of *own* serves the global name
    too, and may fail over to remote endpoints (decision D30).
    """
    addresses = (allocation.ipv4, allocation.ipv6)
    service = None if own is None else own.service
    balancing = global_load_balancing(distribution)
    if service is not None:
        balancing = with_service_policy(balancing, service.load_balancing)
    return Service(
        name=name.name,
        namespace=name.namespace,
        hostname=name.host,
        addresses=tuple(NetworkAddress(network, address) for address in addresses if address),
        ports=shared_ports(
            (Port(port.number, target_port(port, own), port.app_protocol) for port in name.ports),
            name.common_ports,
        ),
        subject_alt_names=name.identities,
        waypoint=None if service is None else service.waypoint,
        load_balancing=balancing,
        ip_families=name.ip_family,
        canonical=True,
        ingress_use_waypoint=service is not None and service.ingress_use_waypoint,
        weighted_waypoints=() if service is None else service.weighted_waypoints,
    )
