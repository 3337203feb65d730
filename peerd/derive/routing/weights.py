"""Makes ztunnels give each cluster its part of a name's calls, whatever the number of its endpoints.

In ztunnel a weight belongs to a Workload, and a Pod may serve many names. So each endpoint of a weighted name
gets a copy that serves only this name. The copies are so heavy that the endpoints themselves no longer count.
The endpoints stay in the name, because ztunnel looks up their named ports there when a peer calls.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise

import msgspec

from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import port_groups
from peerd.derive.routing.steering_plan import SteeringPlan
from peerd.derive.workloads.endpoints import by_service, ports_in
from peerd.model.address import (
    HealthPolicy,
    LoadBalancing,
    Mode,
    NetworkMode,
    Service,
    ServicePorts,
    Workload,
    WorkloadStatus,
)
from peerd.model.federation import count_healthy
from peerd.model.routing import CallShare
from peerd.model.steering import copy_uid

# The weight of all peers of a steered name in an Envoy. istiod multiplies it, and Envoy allows 32 bits.
ALL_PEERS = 1_000_000
_ALL_COPIES = 4_000_000_000  # the weight of all copies of a name; one weight must fit into 32 bits
_BITS = 8  # of a large weight


class Weights:
    """Applies steering weights where peerd serves the ztunnels.

    `copies` are the weighted Workloads, by uid. `services` replace the Services of the weighted hostnames.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        cluster: str,
        plans: Collection[str, SteeringPlan],
        services: Collection[str, Service],
        workloads: Sequence[Collection[str, Workload]],
    ) -> None:
        self._cluster = cluster
        self.usual = services
        self.plans = engine.filter("weighted plans", (plans,), lambda plan: plan.weighted)
        self._endpoints = engine.index_parts(
            "endpoints of steered names", workloads, _hostnames_of, self._by_name, wanted=plans
        )
        self.services = engine.derive("weighted services", self.plans, self._service, joined=(services,))
        self.copies = engine.derive_many("weighted copies", self.services, self._copies, joined=(self.plans,))

    def endpoints(self, ctx: Context, key: str, *, only_ready: bool = True) -> dict[str, list[Workload]]:
        """Return the Workloads of a steered name, by cluster."""
        clusters: dict[str, list[Workload]] = {}
        for workload in ctx.find(self._endpoints, key):
            if workload.status is WorkloadStatus.HEALTHY or not only_ready:
                clusters.setdefault(workload.cluster_id, []).append(workload)
        return clusters

    def _by_name(self, workload: Workload) -> dict[str, Workload]:
        """Split a Workload into one record for each hostname that it serves.

        A peer's Workload stays whole in each, because its WorkloadEntry needs all its hostnames.
        """
        if workload.cluster_id == self._cluster:
            return by_service(workload)
        return {entry.service: workload for entry in workload.services}

    def _service(self, ctx: Context, _key: str, _plan: SteeringPlan) -> Service | None:
        """Return the Service of a weighted hostname without its locality preference.

        ztunnel would apply the preference before the weights.
        """
        service = ctx.same(self.usual)
        balancing = None if service is None else service.load_balancing
        if service is None or balancing is None or balancing.mode is not Mode.FAILOVER:
            return service
        rest = LoadBalancing(health_policy=balancing.health_policy)
        return msgspec.structs.replace(service, load_balancing=None if rest == LoadBalancing() else rest)

    def _copies(self, ctx: Context, key: str, service: Service) -> dict[str, Workload]:
        """Return a weighted copy of each endpoint of a hostname, so that each cluster gets its fraction."""
        plan = ctx.same(self.plans)
        if plan is None:
            return {}
        policy = (service.load_balancing or LoadBalancing()).health_policy
        endpoints = self.endpoints(ctx, key, only_ready=policy is HealthPolicy.ONLY_HEALTHY)
        copies = (
            self._copy(workload, key, weight)
            for each in plan.routes.values()
            if each.route.part
            for alike in _by_ports(endpoints.get(each.cluster, ()), key)
            for workload, weight in split_weight(_ALL_COPIES * each.route.part, alike)
            if weight
        )
        return {copy.uid: copy for copy in copies}

    def _copy(self, workload: Workload, key: str, weight: int) -> Workload:
        """Return a copy of a Workload with this *weight*, which serves only the hostname *key*.

        ztunnel finds the Workload of a caller or callee by name and node, or by address. It must never find
        the copy.
        """
        return msgspec.structs.replace(
            workload,
            uid=copy_uid(self._cluster, key, workload.uid),
            name=f"{workload.name}~weighted",
            node="",
            network_mode=NetworkMode.HOST_NETWORK,
            authorization_policies=(),
            services=tuple(entry for entry in workload.services if entry.service == key),
            capacity=weight,
        )


def _by_ports(workloads: Sequence[Workload], key: str) -> Iterator[Sequence[Workload]]:
    """Yield a cluster's endpoints for each group of ports that have the same endpoints.

    Each group gets the cluster's whole weight. Its endpoints list no port of another group.
    """
    ports = [ports_in(workload, key) for workload in workloads]
    kinds = list(set(ports) - {frozenset()})
    if len(kinds) < 2:
        yield [workload for workload, own in zip(workloads, ports, strict=True) if own or not kinds]
        return
    for group in port_groups(kinds):
        yield [_only(to, key, group) for to, own in zip(workloads, ports, strict=True) if group <= own]


def _only(workload: Workload, key: str, ports: frozenset[int]) -> Workload:
    """Return *workload* under another uid, with only these *ports* of the hostname *key*."""
    listed = (port for entry in workload.services if entry.service == key for port in entry.ports)
    entry = ServicePorts(key, tuple(port for port in listed if port.service_port in ports))
    return msgspec.structs.replace(workload, uid=f"{workload.uid}:{min(ports)}", services=(entry,))


def weight_of(imported: Import, route: CallShare) -> int:
    """Return a peer's weight in an Envoy: by its steered fraction, or else by its ready endpoints."""
    if route.part is None:
        return route.weight(count_healthy(imported.service.capacity))
    return round(ALL_PEERS * route.part)


def split_weight(
    total: float, workloads: Sequence[Workload], *, exact: bool = False
) -> list[tuple[Workload, int]]:
    """Divide the weight *total* among *workloads*, in proportion to their own weights. Some may get 0.

    With *exact*, the results add up to *total*. Otherwise large ones are rounded, so that they rarely change.
    """
    usual = [workload.weight for workload in workloads]
    if not sum(usual):
        return []
    if exact and len(workloads) == 1:
        return [(workloads[0], round(total))]
    factor = total / sum(usual)
    if factor >= 1 << _BITS and not exact:
        # A rounded factor rarely changes when one of many Pods comes or goes. So the others are not resent.
        step = 1 << (int(factor).bit_length() - _BITS)
        weights = [round(factor / step) * step * each for each in usual]
    else:
        sums = (round(factor * each) for each in accumulate(usual, initial=0))
        weights = [after - before for before, after in pairwise(sums)]
    return list(zip(workloads, weights, strict=True))


def _hostnames_of(_uid: str, workload: Workload) -> Iterable[str]:
    """Return the `<namespace>/<host>` of each Service that a Workload serves."""
    return [entry.service for entry in workload.services]
