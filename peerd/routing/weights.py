"""Encodes shares for peerd's own ztunnels, where it is not enough to leave clusters out.

In ztunnel a weight belongs to a Workload, and a Pod may serve many names. So while steering or a partial
drain splits the calls of a name, each endpoint gets a copy that serves only this name. The copies are so
heavy that the endpoints themselves no longer count. The endpoints stay in the name, because ztunnel looks up
their named ports there when a peer calls.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

import msgspec

from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import port_groups
from peerd.derive.workloads.endpoints import by_service, ports_in, services_of
from peerd.limits import PORT_SETS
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
from peerd.model.routing import WHOLE, CallShare
from peerd.model.steering import copy_uid
from peerd.routing.decision import Decision
from peerd.routing.shares import Backend, Shares

# The weight of all peers of a steered name in an Envoy. istiod multiplies it, and Envoy allows 32 bits.
ALL_PEERS = 1_000_000
_ALL_COPIES = 4_000_000_000  # the weight of all copies of a name; one weight must fit into 32 bits
_BITS = 8  # of a large weight


class _Wanted(NamedTuple):
    """The weights of the copies for some ports, by cluster. No *ports* stand for all."""

    ports: frozenset[int]
    weights: dict[str, float]
    is_for_each_pod: bool  # otherwise a cluster's endpoints share its weight


class Weights:
    """Applies steering weights and partial drains where peerd serves the ztunnels.

    `copies` are the weighted Workloads, by uid. `services` replace the Services of the weighted hostnames.
    """

    def __init__(
        self,
        engine: Engine,
        cluster: str,
        decided: Collection[str, Decision],
        services: Collection[str, Service],
        workloads: Sequence[Collection[str, Workload]],
    ) -> None:
        self.cluster, self.usual = cluster, services
        self.plans = engine.derive(
            "weighted plans", decided, lambda _c, _k, to: to.plan if to.is_weighted else None
        )
        self._wanted = engine.derive("weights of copies", decided, _weights_of_copies)
        self._endpoints = engine.index_parts(
            "endpoints of weighted names", workloads, services_of, self._by_name, wanted=self._wanted
        )
        self.services = engine.derive("weighted services", self.plans, self._service, joined=(services,))
        self.copies = engine.derive_many("weighted copies", self._wanted, self._copies, joined=(services,))

    def endpoints(self, ctx: Context, key: str, *, only_ready: bool = True) -> dict[str, list[Workload]]:
        """Return the Workloads of a weighted name, by cluster."""
        clusters: dict[str, list[Workload]] = {}
        for workload in ctx.find(self._endpoints, key):
            if workload.status is WorkloadStatus.HEALTHY or not only_ready:
                clusters.setdefault(workload.cluster_id, []).append(workload)
        return clusters

    def _by_name(self, workload: Workload) -> dict[str, Workload]:
        """Split a Workload into one record for each hostname that it serves.

        A peer's Workload stays whole in each, because its WorkloadEntry needs all its hostnames.
        """
        if workload.cluster_id == self.cluster:
            return by_service(workload)
        return {entry.service: workload for entry in workload.services}

    def _service(self, ctx: Context, _key: str, _plan: object) -> Service | None:
        """Return the Service of a weighted hostname without its locality preference.

        ztunnel would apply the preference before the weights.
        """
        service = ctx.same(self.usual)
        balancing = None if service is None else service.load_balancing
        if service is None or balancing is None or balancing.mode is not Mode.FAILOVER:
            return service
        rest = LoadBalancing(health_policy=balancing.health_policy)
        return msgspec.structs.replace(service, load_balancing=None if rest == LoadBalancing() else rest)

    def _copies(self, ctx: Context, key: str, wanted: list[_Wanted]) -> dict[str, Workload]:
        """Return a weighted copy of each endpoint of a hostname, so that each cluster gets its share."""
        if (service := ctx.same(self.usual)) is None:
            return {}
        policy = (service.load_balancing or LoadBalancing()).health_policy
        endpoints = self.endpoints(ctx, key, only_ready=policy is HealthPolicy.ONLY_HEALTHY)
        weighted: list[tuple[Workload, int]] = []
        for ports, weights, is_for_each_pod in wanted:
            for cluster, weight in weights.items():
                own = endpoints.get(cluster, [])
                if ports:
                    own = [_only(to, key, listed) for to in own if (listed := ports & ports_in(to, key))]
                if is_for_each_pod:
                    weighted += [(to, min(_ALL_COPIES, round(weight * to.weight))) for to in own]
                else:
                    weighted += [
                        pair for alike in _by_ports(own, key) for pair in split_weight(weight, alike)
                    ]
        copies = (self._copy(workload, key, weight) for workload, weight in weighted if weight)
        return {copy.uid: copy for copy in copies}

    def _copy(self, workload: Workload, key: str, weight: int) -> Workload:
        """Return a copy of a Workload with this *weight*, which serves only the hostname *key*.

        ztunnel finds the Workload of a caller or callee by name and node, or by address. It must never find
        the copy.
        """
        return msgspec.structs.replace(
            workload,
            uid=copy_uid(self.cluster, key, workload.uid),
            name=f"{workload.name}~weighted",
            node="",
            network_mode=NetworkMode.HOST_NETWORK,
            authorization_policies=(),
            services=tuple(entry for entry in workload.services if entry.service == key),
            capacity=weight,
        )


def _weights_of_copies(_ctx: Context, _key: str, decision: Decision) -> list[_Wanted] | None:
    """Return the weights that a hostname needs. Ports with equal weights share their copies."""
    by_weights: list[_Wanted] = []
    for ports, result in decision.by_port:
        if decision.is_weighted:
            parts = ((to.cluster, result.parts.get(to.link)) for to in decision.backends)
            wanted = _Wanted(
                ports, {to: _ALL_COPIES * part for to, part in parts if part}, is_for_each_pod=False
            )
        else:
            wanted = _Wanted(ports, _after_drains(decision.backends, result), is_for_each_pod=True)
        equal = next((at for at, other in enumerate(by_weights) if other[1:] == wanted[1:]), None)
        if equal is not None:
            by_weights[equal] = wanted._replace(ports=by_weights[equal].ports | ports)
        elif wanted.weights and len(by_weights) < PORT_SETS.value:
            by_weights.append(wanted)
    return by_weights or None


def _after_drains(backends: Sequence[Backend], result: Shares) -> dict[str, float]:
    """Return the weight of each Pod by cluster, where a partly drained one has rivals for its calls.

    A ztunnel that prefers our network never mixes it with others, so only one of the two may need weights.
    """
    called = [to for to in backends if to.link in result.parts and result.call_shares[to.link].share]
    rivals = Counter(to.is_far for to in called)
    split = {
        to.is_far for to in called if result.call_shares[to.link].share < WHOLE and rivals[to.is_far] > 1
    }
    return {to.cluster: result.call_shares[to.link].share for to in called if to.is_far in split}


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


def weight_of(imported: Import, call_share: CallShare, scale: int) -> int:
    """Return a peer's weight in an Envoy: by its steered fraction, or else by its ready endpoints."""
    if call_share.part is None:
        return call_share.weight(scale * count_healthy(imported.service.capacity))
    return round(ALL_PEERS * call_share.part)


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
