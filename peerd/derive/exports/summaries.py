"""The summaries of our global services that peers receive.

Capacities and identities are sums over local workloads, so a changed Pod only updates these sums, and no
other Pod is read again (decision D3).
"""

from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.bridges import Bridges
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.outside_endpoints import OutsideEndpoints
from peerd.derive.exports.pod_groups import LocalPodGroups
from peerd.derive.exports.ready_endpoints import CapacityKey, capacity_of
from peerd.derive.exports.relays import Relays, admitted_clusters
from peerd.derive.exports.routed_pods import RoutedPods
from peerd.derive.exports.waypoint_endpoints import WaypointEndpoints
from peerd.derive.gateways.sidecar_endpoints import has_only_sidecar
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import Definition
from peerd.derive.names.per_pod_names import PerPodHostnames
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.targets import WAYPOINT_CLASS
from peerd.derive.workloads.endpoints import has_ztunnel, takes_names
from peerd.model.address import GatewayAddress, Workload
from peerd.model.federation import (
    Capacity,
    FederatedService,
    NamedPod,
    PortSet,
    count_healthy,
    merge_capacities,
)
from peerd.model.identity import SpiffeId
from peerd.model.keys import SPREAD_REQUESTS
from peerd.model.pod_groups import NO_GROUPS
from peerd.model.protection import Protection

# The service, the endpoints' namespace, their service account, and whether they have only a sidecar.
_AccountKey = tuple[str, str, str, bool]

_NO_HOSTNAMES = PerPodHostnames()


def _accounts_of(_uid: str, workload: Workload) -> Iterable[tuple[_AccountKey, int]]:
    """Count a workload's account once for each of its services.

    A workload that is not ready counts too, because it may start to answer at any moment (D27).
    """
    account = workload.service_account or "default"
    if has_ztunnel(workload):
        return [((entry.service, workload.namespace, account, False), 1) for entry in workload.services]
    sidecar = has_only_sidecar(workload)
    return [
        ((entry.service, workload.namespace, account, sidecar), 1)
        for entry in workload.services
        if sidecar or takes_names(workload, entry)
    ]


def _sidecars_of(_uid: str, workload: Workload) -> Iterable[tuple[CapacityKey, int]]:
    return capacity_of(_uid, workload) if has_only_sidecar(workload) else ()


class Summaries:
    """FederatedService records under `<namespace>/<name>`. Peers do not get those of per-Pod names.

    *closed* has the services that no other cluster may call.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        audiences: Audiences,
        bridges: Bridges,
        closed: Collection[str, Any],
    ) -> None:
        self._sidecar_port = given.info.sidecar_port
        self.audiences = audiences
        self.ownership = given.ownership
        self.bridges = bridges.table
        self.groups = LocalPodGroups(engine, given)
        self.outside = OutsideEndpoints(engine, given)
        self.behind_waypoints = WaypointEndpoints(engine, given)
        self._closed = closed
        self._mesh = given.mesh
        self._kinds = given.kinds
        self.keeps_own_ports = given.kinds.keeps_own_ports
        self._has_grants = given.settings.mode.has_istiod
        self._gateways = given.inputs.gateways
        self._services = given.inputs.services
        self._global_services = given.global_services
        self._ready = given.kinds.ready
        sums = engine.aggregate("account sums", given.workloads, _accounts_of)
        accounts = engine.derive("accounts", sums, lambda _ctx, key, _total: key[1:3])
        # Key: the local Service's resource name, and whether the endpoints have only a sidecar.
        self._accounts = engine.index("accounts of services", accounts, lambda key, _account: (key[::3],))
        with_sidecar = engine.derive(
            "capacity with sidecars",
            engine.aggregate("sidecar sums", (given.kinds.without_ztunnel,), _sidecars_of),
            self._ready.usable,
        )
        self._with_sidecar = engine.index(
            "capacity with sidecars of services", with_sidecar, lambda key, _capacity: (key[0],)
        )
        self.routed = RoutedPods(engine, given, self.endpoints, self._has_working_waypoint)
        self.relays = Relays(
            engine,
            given,
            audiences,
            bridges.table,
            routed=self.routed.table,
            count_endpoints=self.count_endpoints,
            is_waypoint_down=self.is_waypoint_down,
        )
        scoped = given.global_services.scoped
        self.table = engine.derive(
            "summaries",
            scoped,
            self._summary,
            joined=(
                given.global_services.per_pod.table,
                bridges.table,
                self.routed.table,
                self._services,
                self.groups.announced,
                closed,
            ),
        )

    def _summary(self, ctx: Context, _key: str, scoped: ScopedService) -> FederatedService | None:
        definition = scoped.definition
        if definition is None:
            return None
        mesh = self._mesh.of(ctx)
        sets, sidecars = self._reachable(ctx, scoped), self.sidecars(ctx, scoped)
        bridge = ctx.same(self.bridges)
        pod_hostnames = ctx.same(self._global_services.per_pod.table) or _NO_HOSTNAMES
        local_host = self._global_services.local_host(definition.name, definition.namespace)
        service, namespace = ctx.same(self._services), ctx.get(self._mesh.namespaces, definition.namespace)
        port_sets = self._port_sets(ctx, scoped, sets, frozenset(to.number for to in definition.ports))
        summary = FederatedService(
            name=definition.name,
            namespace=definition.namespace,
            global_host=definition.host,
            local_host=definition.host if is_per_pod_or_cluster(definition.name) else local_host,
            scope=definition.scope,
            takeover=scoped.reach.takeover,
            aliases=scoped.aliases,
            ports=definition.ports,
            identities=self._identities(ctx, scoped, with_sidecars=bool(sidecars)),
            # We do not export endpoints in other networks.
            capacity=_in_network(_all_of(sets), mesh.network),
            port_sets=port_sets,
            new_ports=self._ready.new_ports(ctx, scoped.info.key) if port_sets else (),
            sidecars=_in_network(sidecars, mesh.network),
            bridge=() if bridge is None else bridge.identities,
            distribution=definition.distribution,
            waypoint=scoped.waypoint,
            created=definition.created,
            headless=definition.headless,
            affinity_seconds=definition.affinity_seconds,
            ip_family=definition.ip_family,
            cluster_name=pod_hostnames.cluster,
            pods=tuple(self._named_pods(ctx, pod_hostnames)),
            steering=scoped.steering,
            audience=self.audiences.of(ctx, scoped),
            protection=self._protection(ctx, scoped, definition, local_host),
            no_global_names=not scoped.has_global_names,
            no_spreading=SPREAD_REQUESTS.read(service.metadata if service else None, namespace) == "false",
            names_unasked=scoped.reach.by_rule,
            groups=ctx.same(self.groups.announced) or NO_GROUPS,
        )
        routed = ctx.same(self.routed.table)
        if routed is not None:
            return routed.add_to(summary)
        is_unready = not (summary.capacity or summary.sidecars) and self.has_pods(ctx, scoped.info.key)
        return replace(summary, pods_unready=True) if is_unready else summary

    def has_pods(self, ctx: Context, service: str) -> bool:
        """Return whether a local Service has machines, or Pods that are not stopping, ready or not."""
        return bool(ctx.find(self._kinds.templates, service)) or any(
            kind.is_machine for kind in ctx.find(self._kinds.kinds, service)
        )

    def _protection(
        self, ctx: Context, scoped: ScopedService, definition: Definition, local_host: str
    ) -> Protection:
        """Return which names and ports are closed, and what peers must know of the service's policies."""
        names = self._global_services
        told = names.pairs.add_to(ctx, scoped, names.closed.protection(ctx, scoped, local_host))
        told = self.outside.close_unknown(ctx, scoped, told, local_host)
        audience = self.audiences.of(ctx, scoped) or ctx.get(self.audiences.importers, ONLY)
        if audience and (scoped.waypoint or not told.enforced.allows_gaps):
            told = replace(told, restricted=True, admitted_clusters=admitted_clusters(audience))
        hosts = tuple(sorted({definition.host, local_host, *scoped.aliases, *told.closed}))
        if ctx.same(self._closed) is not None:
            return replace(told, closed=hosts)
        if not scoped.waypoint:
            return told
        service = str(scoped.info.object)
        if ctx.get(self.behind_waypoints.closed, service) or ctx.find(self.relays.closed, service):
            return replace(told, closed=hosts)
        if all(port.number in told.closed_ports for port in definition.ports):
            # Older peers know only of closed hosts.
            return replace(told, closed=hosts, open_by_grant=tuple(h for h in hosts if h not in told.closed))
        return told

    def _named_pods(self, ctx: Context, pod_hostnames: PerPodHostnames) -> Iterable[NamedPod]:
        """Yield the Pods that have a name of their own.

        A name is ready only after it has its address: until then, our ztunnels refuse calls to it.
        """
        for hostname, pods in pod_hostnames.pods.items():
            service, names = pod_hostnames.services.get(hostname), tuple(pod.name for pod in pods)
            ready = service is not None and bool(self.capacity(ctx, service))
            yield NamedPod(hostname, ready, () if names == (hostname,) else names)

    def capacity(self, ctx: Context, scoped: ScopedService) -> tuple[Capacity, ...]:
        """Return the healthy endpoints that other clusters can reach, by network and locality."""
        return _all_of(self._reachable(ctx, scoped))

    def _reachable(self, ctx: Context, scoped: ScopedService) -> tuple[PortSet, ...]:
        """Return the healthy endpoints that other clusters can reach, by their ports.

        If the service has a waypoint with a healthy Pod, all its endpoints count, because a waypoint can
        reach endpoints without a ztunnel too.
        """
        has_waypoint = bool(waypoints_of(scoped.info))
        if has_waypoint and not self._has_working_waypoint(ctx, scoped):
            return ()
        return self._ready.sets(ctx, scoped.info.key, only_direct=not has_waypoint)

    def _port_sets(
        self, ctx: Context, scoped: ScopedService, sets: Sequence[PortSet], declared: frozenset[int]
    ) -> tuple[PortSet, ...]:
        """Return the *sets* as peers get them, or nothing if each endpoint has all ports."""
        if all(declared <= each.ports for each in sets) or self._has_other_backends(ctx, scoped.info):
            return ()
        network = self._mesh.of(ctx).network
        places = {each.ports & declared: _in_network(each.capacity, network) for each in reversed(sets)}
        return tuple(PortSet(*each) for each in reversed(places.items()) if all(each))

    def _has_other_backends(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether a route may serve a port that the service's own Pods lack."""
        return ctx.get(self._global_services.routed.with_other_backends, str(info.object)) is not None

    def has_uneven_pods(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether a ready endpoint of a local service lacks one of its ports, and that matters."""
        return self._ready.are_uneven(ctx, info) and not self._has_other_backends(ctx, info)

    def served_ports(self, ctx: Context, info: ServiceInfo) -> frozenset[int]:
        """Return the ports of a local service, without those that all its ready endpoints lack."""
        if self.has_uneven_pods(ctx, info):
            return frozenset[int]().union(*self._ready.ports(ctx, info.key))
        return frozenset(port.service_port for port in info.service.ports)

    def main_ports(self, ctx: Context, info: ServiceInfo) -> frozenset[int]:
        """Return the ports that each main endpoint of a local service has."""
        main = self._ready.main_port(ctx, info.key)
        kinds = self._ready.ports(ctx, info.key) if self.has_uneven_pods(ctx, info) else ()
        return self.served_ports(ctx, info).intersection(*(ports for ports in kinds if main in ports))

    def new_ports(self, ctx: Context, info: ServiceInfo) -> tuple[int, ...]:
        return self._ready.new_ports(ctx, info.key)

    def by_ports(self, ctx: Context, service: str) -> tuple[PortSet, ...]:
        """Return all healthy endpoints of a local Service by their ports."""
        return self._ready.sets(ctx, service)

    def endpoints(self, ctx: Context, service: str) -> tuple[Capacity, ...]:
        """Return the main healthy endpoints of a local Service. *service* is the Service's resource name."""
        return self._ready.main(ctx, service)

    def count_endpoints(self, ctx: Context, service: str) -> int:
        return count_healthy(self.endpoints(ctx, service))

    def sidecars(self, ctx: Context, scoped: ScopedService) -> tuple[Capacity, ...]:
        """Return the healthy endpoints that have a sidecar and that sidecars of other clusters can reach.

        Callers must not bypass a waypoint, so the result is empty for a service that has a waypoint.
        """
        if waypoints_of(scoped.info) or not self.has_sidecar_port(ctx, scoped):
            return ()
        return merge_capacities(ctx.find(self._with_sidecar, scoped.info.key))

    def has_sidecar_port(self, ctx: Context, scoped: ScopedService) -> bool:
        port = ctx.get(self._sidecar_port, ONLY)
        return bool(port) and self.audiences.allows_sidecar_port(ctx, scoped)

    def is_waypoint_down(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether a service has waypoints, and none that gets calls has a healthy Pod.

        A waypoint whose address belongs to no Service counts as healthy, because nothing is known about it.
        """
        waypoints = waypoints_of(info)
        unused = {entry.destination for entry in info.service.weighted_waypoints if not entry.weight}
        for waypoint in waypoints:
            services = self._global_services.waypoint_services(ctx, waypoint)
            is_healthy = any(self._ready.takes_gateways(ctx, service) for service in services)
            if waypoint not in unused and (is_healthy or not services):
                return False
        return bool(waypoints)

    def _has_working_waypoint(self, ctx: Context, scoped: ScopedService) -> bool:
        """Return whether a waypoint accepts calls from other clusters and has a healthy Pod."""
        if self.ownership.has_foreign_waypoint(ctx, scoped.info):
            return False
        return not self.is_waypoint_down(ctx, scoped.info)

    def _identities(self, ctx: Context, scoped: ScopedService, *, with_sidecars: bool) -> tuple[str, ...]:
        """Return the identities that may answer: those of reachable endpoints and of the waypoints."""
        identities = self.announced_waypoints(ctx, scoped)
        for sidecar in {False, with_sidecars}:
            identities |= self._identities_of(ctx, scoped.info.key, sidecar=sidecar)
        return tuple(sorted(identities))

    def announced_waypoints(self, ctx: Context, scoped: ScopedService) -> set[str]:
        """Return the identities of the waypoints. Grants outlast the last Pod, by the Gateway's account."""
        identities = self.waypoint_identities(ctx, scoped.info)
        is_missing = self._has_grants and scoped.waypoint and not identities
        gateway = ctx.get(self._gateways, scoped.waypoint) if is_missing else None
        if gateway is None or gateway.spec.gateway_class_name != WAYPOINT_CLASS:
            return identities
        domain = self._mesh.of(ctx).identity_domain
        return {str(SpiffeId(domain, gateway.metadata.namespace, gateway.service_account))}

    def waypoint_identities(self, ctx: Context, info: ServiceInfo) -> set[str]:
        services = self.services_of_waypoints(ctx, info)
        return {each for service in services for each in self._identities_of(ctx, service, sidecar=False)}

    def _identities_of(self, ctx: Context, service: str, *, sidecar: bool) -> set[str]:
        domain, accounts = self._mesh.of(ctx).identity_domain, ctx.find(self._accounts, (service, sidecar))
        return {str(SpiffeId(domain, namespace, account)) for namespace, account in accounts}

    def services_of_waypoints(self, ctx: Context, info: ServiceInfo) -> list[str]:
        """Return the `<namespace>/<host>` of the Service of each waypoint that a local service uses."""
        return [
            key
            for waypoint in waypoints_of(info)
            for key in self._global_services.waypoint_services(ctx, waypoint)
        ]


def waypoints_of(info: ServiceInfo) -> tuple[GatewayAddress, ...]:
    """Return the waypoint of a service, or both of its waypoints during a canary rollout."""
    service = info.service
    weighted = tuple(entry.destination for entry in service.weighted_waypoints)
    return weighted or (() if service.waypoint is None else (service.waypoint,))


def _all_of(sets: Sequence[PortSet]) -> tuple[Capacity, ...]:
    if len(sets) == 1:
        return sets[0].capacity
    return merge_capacities(to for each in sets for to in each.capacity)


def _in_network(capacities: Iterable[Capacity], network: str) -> tuple[Capacity, ...]:
    return tuple(each for each in capacities if each.network == network)
