"""Counts the ready endpoints of local services, by the ports that they have.

Kubernetes lists a Pod only for the ports whose named `targetPort` it has. So a selector may match workers
that serve some ports, or none. A changed Pod only updates sums, and no other Pod is read again (decision D3).
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.port_order import capacity_of_port, main_first, order_of_own
from peerd.derive.local.services import ServiceInfo
from peerd.derive.workloads.endpoints import Endpoints, has_ztunnel, takes_names
from peerd.model.address import Locality, Port, Workload, WorkloadStatus
from peerd.model.federation import Capacity, PortSet, merge_capacities
from peerd.model.record import shared

# Service, network, locality, whether these endpoints accept calls from a gateway themselves, and their ports.
CapacityKey = tuple[str, str, Locality, bool, tuple[Port, ...]]

_NOWHERE = Locality()


def capacity_of(_uid: str, workload: Workload) -> Iterable[tuple[CapacityKey, int]]:
    """Return the capacity that a workload adds to its services: 0 unless it is healthy (D27)."""
    network, locality = workload.network, workload.locality or _NOWHERE
    amount = workload.weight if workload.status is WorkloadStatus.HEALTHY else 0
    ztunnel = has_ztunnel(workload)
    return [
        ((entry.service, network, locality, ztunnel or takes_names(workload, entry), entry.ports), amount)
        for entry in workload.services
        if entry.ports  # otherwise it lacks all named target ports, and takes no call
    ]


def _service_and_gateway(key: CapacityKey, _ready: PortSet) -> list[tuple[str, bool]]:
    service, _network, _locality, accepts_gateway, _ports = key
    return [(service, accepts_gateway)]


class ReadyEndpoints:
    """Answers for each local service, by its resource name.

    A service's *main* endpoints count wherever one number must stand for all ports. They are the ready ones
    that have the first served port that is not for metrics, nor new (docs/reference/where-calls-go.md#ports).
    """

    def __init__(
        self,
        engine: Engine,
        workloads: Sequence[Collection[str, Workload]],
        endpoints: Endpoints,
        new_ports: Collection[str, tuple[int, ...]],
    ) -> None:
        self._names, self._publishing = endpoints.global_services, endpoints.global_services.publishing
        self._services, self._new = endpoints.hostnames.table, new_ports
        sums = engine.aggregate("capacity sums", workloads, capacity_of)
        ready = engine.derive("capacity", sums, self._port_set)
        self._ready = engine.index("capacity of services", ready, _service_and_gateway)
        ports = engine.derive("ports of ready endpoints", ready, lambda _ctx, _key, each: each.ports)
        self._ports = engine.index("ports of ready endpoints by service", ports, lambda key, _ports: key[:1])

    def usable(self, ctx: Context, key: CapacityKey, total: Total) -> Capacity | None:
        """Endpoints that are not ready count only for a service that publishes them."""
        amount = total.amount
        if total.records > amount and ctx.get(self._publishing, key[0]) is not None:
            amount = total.records
        return Capacity(key[1], key[2], amount) if amount else None

    def _port_set(self, ctx: Context, key: CapacityKey, total: Total) -> PortSet | None:
        capacity = self.usable(ctx, key, total)
        ports = shared(frozenset(port.service_port for port in key[4]))
        return None if capacity is None else PortSet(ports, (capacity,))

    def takes_gateways(self, ctx: Context, service: str) -> bool:
        """Return whether a ready endpoint accepts calls from a gateway itself."""
        return bool(ctx.find(self._ready, (service, True)))

    def sets(self, ctx: Context, service: str, *, only_direct: bool = False) -> tuple[PortSet, ...]:
        """Return the ready endpoints by their ports, the main ones first.

        With *only_direct*, those that accept no calls from a gateway are left out.
        """
        found = ctx.find(self._ready, (service, True))
        if not only_direct:
            found += ctx.find(self._ready, (service, False))
        if len(found) < 2:
            return found
        by_ports = defaultdict[frozenset[int], list[Capacity]](list)
        for each in found:
            by_ports[each.ports] += each.capacity
        order = self._main_first(ctx, service, set(by_ports))
        return tuple(PortSet(ports, merge_capacities(by_ports[ports])) for ports in order)

    def ports(self, ctx: Context, service: str) -> list[frozenset[int]]:
        """Return only the ports of the `sets`. The reader does not run again for each Pod."""
        return self._main_first(ctx, service, set(ctx.find(self._ports, service)))

    def are_uneven(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether a ready endpoint lacks one of the service's ports."""
        declared = {port.service_port for port in info.service.ports}
        return len(declared) > 1 and any(not declared <= ports for ports in self.ports(ctx, info.key))

    def new_ports(self, ctx: Context, service: str) -> tuple[int, ...]:
        """Return the first ports of a service while a rollout adds them. They come after the others."""
        return ctx.find(self._new, service)

    def main_port(self, ctx: Context, service: str) -> int:
        """Return the port that makes an endpoint a main one, or 0 if none is ready."""
        return next(iter(self._served(ctx, service, set(ctx.find(self._ports, service)))), 0)

    def main(self, ctx: Context, service: str) -> tuple[Capacity, ...]:
        sets = self.sets(ctx, service)
        if len(sets) < 2:
            return sets[0].capacity if sets else ()
        return capacity_of_port(sets, self.main_port(ctx, service))

    def _served(self, ctx: Context, service: str, kinds: set[frozenset[int]]) -> list[int]:
        """Return the ports of these *kinds* of endpoints, the main one first."""
        info, served = ctx.get(self._services, service), frozenset[int]().union(*kinds)
        order = order_of_own(info) if info else {}
        new = self.new_ports(ctx, service) if len(kinds) > 1 else ()
        ports = list(main_first(served, new, order, dict.fromkeys(sorted(served), False)))
        if info is None or len(kinds) < 2:
            return ports
        # While some cluster's Service lacks the first port, our Pods without it are old ones, not workers.
        common = self._common_ports(ctx, info)
        of_first = served.intersection(*(kind for kind in kinds if ports[0] in kind))
        return [port for port in ports if port in common & of_first and not order.get(port)][:1] + ports

    def _common_ports(self, ctx: Context, info: ServiceInfo) -> frozenset[int]:
        scoped = ctx.get(self._names.scoped, str(info.object))
        name = ctx.get(self._names.names, scoped.definition.key) if scoped and scoped.definition else None
        name = name if name and name.peers else ctx.get(self._names.names, info.key)
        return name.common_ports if name else frozenset()

    def _main_first(self, ctx: Context, service: str, kinds: set[frozenset[int]]) -> list[frozenset[int]]:
        if len(kinds) < 2:
            return list(kinds)
        order = self._served(ctx, service, kinds)
        return sorted(
            kinds, key=lambda has: (order[0] not in has, -len(has), [to not in has for to in order])
        )
