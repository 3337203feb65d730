"""The configuration of this cluster's east-west gateways (decisions D25, D30, D37).

The listeners come from Gateways of class `istio-eastwest`. The names that other clusters can call come from
our exports, and so do the endpoints of these names. Nothing else can be reached through a gateway.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from peerd.derive.addresses import parse_address
from peerd.derive.combined.alias_owners import age_rank
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.gateways.ambient_endpoints import AmbientEndpoints, has_hbone_port
from peerd.derive.gateways.bridge_routes import BridgeRoutes
from peerd.derive.gateways.gateway_endpoints import RANKED, Member, places
from peerd.derive.gateways.sidecar_endpoints import SidecarEndpoints
from peerd.derive.imports.gateway_addresses import hbone_port, sidecar_port
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.global_names import global_load_balancing
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, name_of
from peerd.derive.workloads.ownership import Ownership
from peerd.model import keys
from peerd.model.address import (
    GatewayAddress,
    Mode,
    NetworkAddress,
    Port,
    Scope,
    Workload,
    parse_number,
)
from peerd.model.bridge import Bridge, Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import (
    ANY_IPV4,
    ANY_IPV6,
    CHOSEN_CLUSTERS,
    GatewayCluster,
    GatewayEndpoints,
    GatewayListener,
    ListenerKind,
    OwnGateway,
    bridge_name,
)
from peerd.model.key import Key
from peerd.model.keys import DRAIN_GRACE, DRAINING_WEIGHT, MAX_CONNECTION_AGE
from peerd.model.kube.gateway import EAST_WEST_CLASS, Gateway
from peerd.model.problems.links import LinkProblem
from peerd.model.record import Record


def is_own(gateway: Gateway) -> bool:
    return gateway.spec.gateway_class_name == EAST_WEST_CLASS


def exposed_port(gateway: Gateway) -> int | None:
    """Return the port on which other clusters reach our peer port (D37); 0 if unset, None if invalid."""
    value = gateway.metadata.labels.get(keys.EXPOSE_ISTIOD)
    if value is None:
        return 0
    return parse_number(value) or None


def bind_addresses(gateway: Gateway) -> list[str]:
    values = (address.value for address in (*gateway.spec.addresses, *gateway.status.addresses))
    return [ANY_IPV4, ANY_IPV6, *(each for each in values if parse_address(each) is not None)]


def listeners(gateway: Gateway) -> dict[str, GatewayListener]:
    """Return a Gateway's listeners by name: one per port on each address that a replica may bind."""
    ports = {
        ListenerKind.HBONE: hbone_port(gateway),
        ListenerKind.PEERS: exposed_port(gateway),
        ListenerKind.SIDECARS: sidecar_port(gateway),
    }
    has_sidecars = bool(ports[ListenerKind.SIDECARS])
    age = _seconds(MAX_CONNECTION_AGE, gateway)
    configured = (
        GatewayListener(
            str(gateway.key), kind, address, port, has_sidecars and kind is ListenerKind.HBONE, age
        )
        for kind, port in ports.items()
        if port
        for address in bind_addresses(gateway)
    )
    return {listener.name: listener for listener in configured}


class PortEndpoints(Record, frozen=True):
    """The endpoints of an exported service, and the endpoints that each port leads to.

    If the same Pods serve several ports, these ports share one set of endpoints. So if a service has 200
    ports and one Pod changes, a gateway gets one message, not 200.
    """

    names: tuple[tuple[int, str, bool], ...]  # port, name of its endpoints, whether these are a waypoint's
    endpoints: tuple[GatewayEndpoints, ...]


def clusters(
    service: FederatedService, names: Iterable[tuple[int, str, bool]], aliases: Iterable[str]
) -> dict[str, GatewayCluster]:
    """Return the authorities that callers can use for an exported service: each host with each port.

    *names* are those of `PortEndpoints`.
    """
    hosts = service.open_hosts(*aliases)
    named = (
        GatewayCluster(f"{host}:{port}", endpoints, enters_waypoint=of_waypoint)
        for port, endpoints, of_waypoint in names
        for host in hosts
    )
    return {cluster.authority: cluster for cluster in named}


def for_audience(named: dict[str, GatewayCluster], service: FederatedService) -> dict[str, GatewayCluster]:
    """Return the Envoy clusters for *named*, which are all authorities that lead to *service*."""
    if service.audience is None:
        return named
    chosen = (
        replace(each, authority=CHOSEN_CLUSTERS + name, audience=service.audience)
        for name, each in named.items()
    )
    return {cluster.authority: cluster for cluster in chosen}


def preference(distribution: str) -> tuple[Scope, ...]:
    """Return a traffic distribution's preferences, but only those that apply within one cluster (D26)."""
    balancing = global_load_balancing(distribution)
    if balancing is None or balancing.mode is not Mode.FAILOVER:
        return ()
    return tuple(scope for scope in balancing.routing_preference if scope in RANKED)


class GatewayConfig:
    """The tables that configure our gateways, by resource name. `gateways` is by `<namespace>/<name>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        exports: Collection[str, FederatedService],
        bridges: Collection[str, Bridge],
        workloads: tuple[Collection[str, Workload], ...],
        without_ztunnel: Collection[str, Workload],
        ownership: Ownership,
    ) -> None:
        self._ownership = ownership
        self._global_services = given.global_services
        own = given.gateways.of_classes(engine, "configured gateways", {EAST_WEST_CLASS})
        self.gateways = engine.derive("own gateways", own, lambda _ctx, _key, gateway: _account(gateway))
        self.listeners = engine.derive_many(
            "gateway listeners", own, lambda _ctx, _key, gateway: listeners(gateway)
        )
        by_alias = engine.index("exports by alias", exports, lambda _key, export: export.aliases)
        self._alias_owners = engine.derive(
            "exports that own an alias",
            by_alias,
            lambda _ctx, _alias, services: min(services, key=age_rank).resource_name,
        )
        self._ambient = AmbientEndpoints(engine, given, workloads)
        ports = engine.derive("ports behind gateways", exports, self._ports)
        self.endpoints = engine.derive_many(
            "gateway endpoints",
            ports,
            lambda _ctx, _key, exported: {entry.name: entry for entry in exported.endpoints},
        )
        # The names have their own table, because they change less often than the endpoints do. This saves
        # work for a service that has thousands of Envoy clusters.
        self._endpoint_names = engine.derive(
            "names of gateway endpoints", ports, lambda _ctx, _key, exported: exported.names
        )
        self.clusters = engine.derive_many(
            "gateway clusters", exports, self._clusters, joined=(self._endpoint_names,)
        )
        self.sidecars = SidecarEndpoints(
            engine,
            exports=exports,
            without_ztunnel=without_ztunnel,
            publishing=given.global_services.publishing,
            aliases=self._owned_aliases,
        )
        self.bridges = BridgeRoutes(
            engine,
            given,
            bridges=bridges,
            exports=exports,
            members={Way.TO_SIDECARS: self.sidecars.by_port, Way.FROM_SIDECARS: self._by_port},
        )
        self.diagnostics = engine.derive_many("gateway port diagnostics", own, _check_ports)

    def uids(self, ctx: Context, service: str) -> tuple[str, ...]:
        """Return the workloads of a global name or a waypoint that a gateway can reach, ready or not."""
        sidecars = ctx.find(self.sidecars.members, service)
        return (*self._ambient.uids(ctx, service), *(workload.uid for workload in sidecars))

    def _clusters(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayCluster]:
        names = ctx.same(self._endpoint_names) or ()
        return for_audience(clusters(service, names, self._owned_aliases(ctx, service)), service)

    def _owned_aliases(self, ctx: Context, service: FederatedService) -> tuple[str, ...]:
        """Return the aliases that *service* owns. If our services share an alias, the oldest owns it."""
        return tuple(
            alias for alias in service.aliases if ctx.get(self._alias_owners, alias) == service.resource_name
        )

    def _ports(self, ctx: Context, key: str, service: FederatedService) -> PortEndpoints | None:
        scoped = ctx.get(self._global_services.scoped, key)
        if scoped is None:
            return None
        numbers = [port.number for port in service.open_ports()]
        of_waypoint = scoped.info.service.has_waypoint
        prefers = () if of_waypoint else preference(service.distribution)
        hosts = service.open_hosts(*self._owned_aliases(ctx, service))
        names: dict[int, str] = {}
        endpoints: list[GatewayEndpoints] = []
        for ports, members in self._groups(ctx, scoped, service):
            # A new Envoy cluster waits for its endpoints, so they are renamed together with it.
            name = f"{'' if service.audience is None else CHOSEN_CLUSTERS}{key}:{ports[0]}"
            names |= dict.fromkeys(ports, name)
            empty = GatewayEndpoints(name, hosts=hosts, ports=tuple(ports), of_waypoint=of_waypoint)
            if service.bridge and service.sidecars and not members:
                bridge = bridge_name(Way.TO_SIDECARS, service.main_host, ports[0])
                endpoints.append(replace(empty, bridge=bridge))
            else:
                is_named = scoped.info.has_named_port and not of_waypoint
                filled = replace(empty, places=places(members, prefers), prefers=prefers)
                endpoints.append(replace(filled, has_named_port=is_named))
        return PortEndpoints(tuple((to, names[to], of_waypoint) for to in numbers), tuple(endpoints))

    def _groups(
        self, ctx: Context, scoped: ScopedService, service: FederatedService
    ) -> list[tuple[list[int], list[Member]]]:
        """Return the ports that share their Pods, each time with these Pods."""
        numbers = [port.number for port in service.open_ports()]
        waypoints = self._waypoints(ctx, scoped)
        if waypoints is None:
            name = f"{service.namespace}/{service.global_host}"
            healthy = self._ambient.healthy(ctx, name, scoped.info.key, service.ip_family)
            groups = _group_ports(numbers, healthy)
        else:
            groups = [(numbers, waypoints)] if numbers else []
        if service.bridge:  # each port has a bridge of its own
            return [([port], members) for ports, members in groups for port in ports]
        return groups

    def _by_port(self, ctx: Context, service: FederatedService) -> dict[int, list[Member]]:
        scoped = ctx.get(self._global_services.scoped, service.resource_name)
        groups = [] if scoped is None else self._groups(ctx, scoped, service)
        return {port: members for ports, members in groups for port in ports}

    def _waypoints(self, ctx: Context, scoped: ScopedService) -> list[Member] | None:
        """Return the Pods of the service's waypoint, or None if the service uses no waypoint (D30).

        During a canary, the service has two waypoints, and the Pods of both are returned.

        An empty list means that the waypoint is missing. The service is then unreachable, because nothing
        would apply its policies.
        """
        service = scoped.info.service
        if self._ownership.has_foreign_waypoint(ctx, scoped.info):
            return []
        if not service.weighted_waypoints:
            return None if service.waypoint is None else self._waypoint_pods(ctx, service.waypoint)
        groups = [
            (self._waypoint_pods(ctx, entry.destination), entry.weight)
            for entry in service.weighted_waypoints
        ]
        # Scale the weights, so that a waypoint's share of traffic does not depend on its number of Pods.
        sizes = [max(1, sum(member.weight for member in members)) for members, _ in groups]
        common = sizes[0] * sizes[-1]
        return [
            member.times(share * common // size)
            for (members, share), size in zip(groups, sizes, strict=True)
            if share
            for member in members
        ]

    def _waypoint_pods(self, ctx: Context, waypoint: GatewayAddress) -> list[Member]:
        services = self._global_services.waypoint_services(ctx, waypoint)
        if not services and isinstance(waypoint.destination, NetworkAddress):
            # The address belongs to the waypoint itself, which is a Pod or runs outside the cluster.
            return [Member(waypoint.destination.address, waypoint.hbone_mtls_port)]
        return [
            member
            for service in services
            for ports, member in self._ambient.healthy(ctx, service)
            if has_hbone_port(ports)
        ]


def _group_ports(
    numbers: Iterable[int], endpoints: list[tuple[tuple[Port, ...], Member]]
) -> list[tuple[list[int], list[Member]]]:
    """Group the port *numbers* by the Pods (members) that serve them. Return pairs of ports and members.

    Pods made from the same Pod template share one tuple of ports, so each tuple is read only once.
    """
    numbers_of: dict[int, frozenset[int]] = {}  # by id() of the tuple; *endpoints* keeps the tuples alive
    by_numbers: dict[frozenset[int], list[Member]] = {}
    for ports, member in endpoints:
        served = numbers_of.get(id(ports))
        if served is None:
            served = numbers_of[id(ports)] = frozenset(port.service_port for port in ports)
        by_numbers.setdefault(served, []).append(member)
    kinds = list(by_numbers.items())
    groups: dict[tuple[int, ...], list[int]] = {}
    for number in numbers:
        serving = tuple(position for position, (served, _) in enumerate(kinds) if number in served)
        groups.setdefault(serving, []).append(number)
    return [
        (ports, [member for position in serving for member in kinds[position][1]])
        for serving, ports in groups.items()
    ]


def _account(gateway: Gateway) -> OwnGateway:
    meta = gateway.metadata
    grace = _seconds(DRAIN_GRACE, gateway) if DRAINING_WEIGHT.read(meta) == 100 else 0
    age = _seconds(MAX_CONNECTION_AGE, gateway)
    return OwnGateway(meta.namespace, meta.name, gateway.service_account, grace, age)


def _seconds(key: Key[int], gateway: Gateway) -> int:
    """Envoy refuses a duration of centuries, and no gateway runs for ten years."""
    return min(key.read(gateway.metadata), 3_650 * 86_400)


def _check_ports(_ctx: Context, _key: str, gateway: Gateway) -> dict[str, Diagnostic]:
    where, field = name_of("Gateway", gateway), f"metadata.labels[{keys.EXPOSE_ISTIOD}]"
    hbone, exposed = hbone_port(gateway), exposed_port(gateway)
    if exposed is None:
        value = gateway.metadata.labels[keys.EXPOSE_ISTIOD]
        return keyed([LinkProblem.ExposedPortInvalid(where, field, value)])
    if exposed and exposed in {hbone, sidecar_port(gateway)}:
        return keyed(
            [LinkProblem.ExposedPortInUse(where, field, exposed, "HBONE" if exposed == hbone else "TLS")]
        )
    return {}
