"""Builds the endpoints of global services in other networks: one Workload for many Pods behind a gateway.

Endpoints on our own network are in flat_endpoints.py.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import lru_cache, partial

import xxhash

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.hop.links import HopLinks
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine, Total
from peerd.derive.local.port_order import capacity_of_port, port_groups
from peerd.derive.problems import keyed
from peerd.limits import PLACES, PORT_SETS
from peerd.model.address import (
    GatewayAddress,
    Locality,
    NamespacedHostname,
    NetworkAddress,
    Port,
    ServicePorts,
    TunnelProtocol,
    Workload,
    ip_text,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Capacity, FederatedPort, NetworkGateway, PortSet
from peerd.model.hop import HOP_PORT
from peerd.model.problems.links import LinkProblem
from peerd.model.record import shared
from peerd.model.routing import USUAL, CallShare
from peerd.routing.decision import Routing, with_ports
from peerd.routing.traffic_distribution import fill_locality
from peerd.routing.waypoint_failover import FailoverWaypoints


def split(capacity: int, gateways: int, before: int = 0) -> tuple[int, ...]:
    """Divide a weight evenly among a number of *gateways*, and return the part of each (decision D27).

    The remainder goes round in turn, after the weight that other localities have divided *before*. A gateway
    may get 0. If each got at least 1, a peer would get more calls for having more addresses.
    """
    share, rest = divmod(capacity, gateways)
    return tuple(share + ((position - before) % gateways < rest) for position in range(gateways))


def weighted_localities(
    capacities: tuple[Capacity, ...], call_share: CallShare = USUAL, scale: int = 1
) -> Iterator[tuple[Capacity, int, int]]:
    """Yield each locality of a peer, its weight under *call_share*, and the sum of the weights before it.

    Only the sum is rounded.
    """
    pods = before = 0
    for capacity in merge_localities(capacities, PLACES.value):
        pods += capacity.healthy
        weight = call_share.weight(pods * scale) - before
        yield capacity, weight, before
        before += weight


def merge_localities(capacities: tuple[Capacity, ...], limit: int) -> tuple[Capacity, ...]:
    """Return at most *limit* counts of endpoints by locality. Merge subzones, zones or regions to fit.

    The limit is needed because each locality becomes one endpoint per gateway. Localities are merged instead
    of dropped, so that a cluster with a hundred racks keeps its whole capacity.
    """
    for parts in (2, 1, 0):
        if len(capacities) <= limit:
            break
        sums: Counter[tuple[str, Locality]] = Counter()
        for capacity in capacities:
            place = (capacity.locality.region, capacity.locality.zone)[:parts]
            sums[capacity.network, Locality(*place)] += capacity.healthy
        capacities = tuple(Capacity(network, place, healthy) for (network, place), healthy in sums.items())
    return capacities[:limit]


def remote_workloads(
    imported: Import,
    gateways: Iterable[NetworkGateway],
    services: tuple[ServicePorts, ...],
    *,
    own_network: str,
    hop: NamespacedHostname | None = None,
    port_set: PortSet | None = None,
) -> dict[str, Workload]:
    """Return the Workloads of an import by uid: one for each combination of network, locality and gateway.

    *services* are this cluster's Services that lead to the import. They list only ports that the peer has.
    Without a gateway there is no Workload. For a peer on *own_network*, the cluster name is added to the
    network name, because ztunnel uses gateways only for other networks. A *hop* replaces the gateways.
    With a *port_set*, the Workloads stand for all endpoints that have its ports.

    A Workload that gets no calls stays, but serves no Service. If it were removed, a ztunnel that reconnects
    after our restart would keep the old one until the peer has synced, which a dead peer never does (D13).
    """
    by_address = {gateway.address: gateway for gateway in gateways}
    suffix = "" if port_set is None or imported.main_port in port_set.ports else str(min(port_set.ports))
    workloads: dict[str, Workload] = {}
    for capacity, weight, before in weighted_localities((port_set or imported.service).capacity):
        in_network = [gateway for gateway in by_address.values() if gateway.network == capacity.network]
        if not capacity.healthy or not in_network:
            continue
        locality = shared(fill_locality(capacity.locality, imported.origin.locality))
        is_flat = capacity.network == own_network
        network = shared(f"{own_network}/{imported.origin.cluster}") if is_flat else capacity.network
        used = healthiest(in_network)
        shares = dict(zip(used, split(weight, len(used), before), strict=True))
        for gateway in in_network:
            uid = remote_uid(imported, _text(capacity.network, locality, gateway.address) + suffix)
            workloads[uid] = Workload(
                uid=uid,
                name=uid,
                namespace=imported.service.namespace,
                network=network,
                tunnel_protocol=TunnelProtocol.HBONE,
                trust_domain=""
                if imported.origin.trust_domain == "cluster.local"
                else imported.origin.trust_domain,
                cluster_id=imported.origin.cluster,
                network_gateway=gateway.address if hop is None else shared(GatewayAddress(hop, HOP_PORT)),
                services=services if shares.get(gateway) else (),
                locality=None if locality == Locality() else locality,
                capacity=shares.get(gateway) or 1,
            )
    return workloads


@lru_cache(maxsize=1 << 12)
def remote_ports(theirs: tuple[FederatedPort, ...], ports: tuple[Port, ...]) -> tuple[Port, ...]:
    """Return those of a local Service's *ports* that the peer has too, each with a target port (§3.3)."""
    targets = {port.number: port.target or port.number for port in theirs}
    return tuple(
        Port(port.service_port, port.target_port or targets[port.service_port])
        for port in ports
        if port.service_port in targets
    )


def remote_uid(imported: Import, text: str) -> str:
    """Return the uid of one Workload of an import. *text* differs for each Workload of that import."""
    digest = f"{xxhash.xxh32_intdigest(text.encode()):08x}"
    return f"autogen.{imported.origin.cluster}.{imported.service.namespace}.{imported.service.name}.{digest}"


@lru_cache(maxsize=1 << 14)
def _text(network: str, locality: Locality, gateway: GatewayAddress) -> str:
    """Return the text that is hashed into a uid. Many services share this text."""
    match gateway.destination:
        case NetworkAddress(_, address):
            place = ip_text(address)
        case NamespacedHostname(namespace, hostname):
            place = f"{namespace}/{hostname}"
    port = str(gateway.hbone_mtls_port)
    return "\0".join((network, locality.region, locality.zone, locality.subzone, place, port))


# Gateway, cluster, networks with capacity, and whether the calls need a gateway.
_Origin = tuple[str, str, tuple[str, ...], bool]


class RemoteEndpoints:
    """Keeps the Workloads that stand for peers' Pods behind gateways in `wire`, by uid."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        routing: Routing,
        failovers: FailoverWaypoints,
        hop: HopLinks,
    ) -> None:
        self._has_mirrors = given.settings.mode.has_istiod
        self._mesh = given.mesh
        self._global_services = given.global_services
        self._gateways = given.gateways
        self._routing = routing
        self._failovers = failovers
        self._hop = hop
        imports = given.global_services.imports
        self.wire = engine.derive_many(
            "remote workloads",
            imports,
            self._workloads,
            joined=(given.global_services.taken_over, routing.call_shares),
        )
        given.global_services.ports.read_by(self.wire, given.global_services.import_keys)
        # Problems are checked per peer, because all services of a peer have the same problems.
        origins = engine.aggregate("origins of imports", (given.global_services.offers,), _origin)
        self.diagnostics = engine.derive_many("import diagnostics", origins, self._check_origin)

    def _workloads(self, ctx: Context, _key: tuple[str, str], imported: Import) -> dict[str, Workload]:
        """Return the Workloads of an import by uid. They list the hostnames whose calls the peer gets now."""
        names = self._names(ctx, imported)
        if not names:
            return {}  # none of the import's names has an address yet
        if imported.replaces_waypoint:
            keys = (name.service for name in names if not imported.is_closed(name.service))
            names += filter(None, [self._failovers.of(ctx, key) for key in keys])
        called = self._routing.called(ctx, names)
        if self._has_mirrors and not called:
            return {}  # a Workload without calls must stay only if peerd serves the ztunnels
        return self._behind_gateways(ctx, imported, sorted(called, key=lambda name: name.service))

    def _names(self, ctx: Context, imported: Import) -> list[ServicePorts]:
        """Return the local hostnames that lead to an import, each with the ports that the peer has too."""
        names = self._global_services.served_names(ctx, imported, ctx.same(self._global_services.taken_over))
        return [ServicePorts(to.service, remote_ports(imported.service.ports, to.ports)) for to in names]

    def _behind_gateways(
        self, ctx: Context, imported: Import, names: list[ServicePorts]
    ) -> dict[str, Workload]:
        """Look up the gateways into an import's networks, and return its Workloads behind them, by uid."""
        own, link = self._mesh.of(ctx).network, imported.origin.peer
        networks = {capacity.network for capacity in imported.service.capacity}
        if imported.is_direct or not imported.origin.flat:
            networks.discard(own)
        gateways = [to for network in sorted(networks) for to in self._gateways.for_calls(ctx, link, network)]
        hop = None if self._has_mirrors and imported.origin.flat else self._hop.host(ctx, link)
        build = partial(remote_workloads, imported, gateways, own_network=own, hop=hop)
        if self._has_mirrors or not imported.service.port_sets:
            return build(shared(tuple(names)))
        workloads: dict[str, Workload] = {}
        for each in _by_port(imported):
            served = tuple(cut for to in names if (cut := with_ports(to, each.ports)).ports)
            workloads |= build(shared(served), port_set=each)
        return workloads

    def _check_origin(self, ctx: Context, origin: _Origin, _total: Total) -> dict[str, Diagnostic]:
        """Return the problems of a link whose endpoints cannot be used: a network lacks a name or gateway."""
        peer, cluster, networks, needs_gateway = origin
        mesh, where = self._mesh.of(ctx), f"Gateway/{peer}"
        problems: list[Diagnostic] = []
        for network in networks:
            if network == mesh.network == "":
                problems.append(
                    LinkProblem.NetworksUnnamed(where, "metadata.labels[topology.istio.io/network]", cluster)
                )
            elif not needs_gateway or self._gateways.for_calls(ctx, peer, network):
                continue
            elif network == mesh.network:
                problems.append(LinkProblem.WaypointsNeedGateway(where, "spec.listeners", cluster))
            else:
                problems.append(LinkProblem.NoGatewayIntoNetwork(where, "spec.listeners", network, cluster))
        return keyed(problems)


def _by_port(imported: Import) -> list[PortSet]:
    """Return the endpoints of each group of ports, so that a port's weight is rounded whatever others exist.

    Groups over the limit get the endpoints of the main port.
    """
    sets, main = imported.service.port_sets, imported.main_port
    groups = sorted(port_groups([each.ports for each in sets]), key=lambda ports: main not in ports)
    first, *others = groups[: PORT_SETS.value]
    return [
        PortSet(first.union(*groups[PORT_SETS.value :]), imported.service.capacity),
        *(PortSet(ports, capacity_of_port(sets, min(ports))) for ports in others),
    ]


def _origin(_key: tuple[str, str], imported: Import) -> Iterable[tuple[_Origin, int]]:
    """Yield an import's link, cluster, networks and whether it needs a gateway, with the count 1."""
    networks = tuple(sorted({capacity.network for capacity in imported.service.capacity}))
    origin = imported.origin
    yield (origin.peer, origin.cluster, networks, not imported.is_direct), 1
