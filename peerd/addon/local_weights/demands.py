"""Finds the hostnames whose local Pods need a weight, and decides which entries may give it to them.

Only the annotation `weights` and the numbers of Pods count. So a fault or a drain of a peer causes no write.
"""

from collections.abc import Iterator, Sequence
from heapq import nsmallest

from msgspec.structs import replace

from peerd.addon.local_weights.entries import (
    Demand,
    LocalPod,
    Selector,
    entry_key,
    selecting,
    subset_keys,
)
from peerd.addon.local_weights.pod_weight import WeightedPeer, may_need_weight, pod_weight
from peerd.addon.routing.assignment import NameFacts
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.objects.service_entries import EntrySelector
from peerd.derive.problems import some_of
from peerd.derive.workloads.endpoints import by_service, ports_in, ready_services_of
from peerd.model.address import Mode
from peerd.model.federation import count_healthy
from peerd.routing.steering_policies import SteeringPolicy

_MOST_VERSIONS = 3
_SAMPLE = 8  # Pods. If all entries counted, each written one would derive the demand again


class Demands:
    """Keeps a `Demand` in `table` for each hostname whose weights whole Pods cannot follow.

    *service_entries* has the ports of the global names. All tables are keyed by `<namespace>/<host>`.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        facts: Collection[str, NameFacts],
        *,
        called_by_envoys: Collection[str, bool],
        service_entries: Collection[str, EntrySelector],
    ) -> None:
        self._given, self._facts, self._merged = given, facts, tables.mixed.merged
        self._called_by_envoys, self._service_entries = called_by_envoys, service_entries
        self._exports = tables.exports
        self._subsets, self._kinds = tables.exports.groups.subsets, tables.exports.groups.kinds
        weighted = engine.filter(
            "names with weights",
            (tables.steering.table,),
            lambda to: to.binds_us and bool(to.steering.weights),
        )
        services = engine.derive_many(
            "services with weights", weighted, self._service, joined=(self._merged,)
        )
        self._endpoints = engine.index_parts(
            "Pods with weights", given.workloads, ready_services_of, by_service, wanted=services
        )
        joined = facts, self._merged, called_by_envoys, service_entries
        self.table = engine.derive("demands for local weights", weighted, self._demand, joined=joined)

    def _service(self, ctx: Context, _key: str, _policy: SteeringPolicy) -> dict[str, bool]:
        """Return the key of the local Service whose Pods share the calls of a hostname with peers."""
        return {info.key: True} if (info := ctx.same(self._merged)) else {}

    def _demand(self, ctx: Context, key: str, policy: SteeringPolicy) -> Demand | None:
        """Return what the local Pods of a hostname need for its weights to hold, or None."""
        name, info = ctx.same(self._facts), ctx.same(self._merged)
        if name is None or info is None or not _can_be_weighted(name, info):
            return None
        weights, imports = dict(policy.steering.weights), self._given.global_services.imports_of(ctx, key)
        weighted = [to for to in imports if weights.get(to.origin.cluster)]
        peers = tuple(WeightedPeer(weights[to.origin.cluster], _least(name, to, imports)) for to in weighted)
        # A global name can give ztunnels a peer on our network only if all its endpoints are entries.
        has_direct = any(to.is_direct for to in weighted)
        is_flat_name = name.is_mixed and not name.has_waypoint and has_direct
        ready, own = count_healthy(name.local_endpoints), weights.get(name.cluster, 0)
        if not is_flat_name and not may_need_weight(ready, own, peers):
            return None
        host, main = key.partition("/")[2], self._given.kinds.ready.main_port(ctx, info.key)
        endpoints = [to for to in ctx.find(self._endpoints, info.key) if main in ports_in(to, info.key)]
        pods = [LocalPod(pod, to) for to in endpoints if (pod := ctx.get(self._given.inputs.pods, to.uid))]
        # A peer's weight is divided among its versions.
        versions = min(len(name.subsets), _MOST_VERSIONS) if name.has_named_subsets else 1
        written = {weight // versions for weight in self._written(ctx, info, host, pods)} - {0, 1}
        if (weight := pod_weight(ready, own, peers, written, self._pods_in_subsets(ctx, name))) > 1:
            weight *= versions
        if weight == 1 and not is_flat_name:
            return None
        # Sidecars need no route to call a peer on our network, or one with a bridge.
        for_envoys = ctx.same(self._called_by_envoys) or has_direct or any(to.bridged for to in weighted)
        # An ordinary name gets these entries in advance if it can, so another team's route changes nothing.
        for_envoys = for_envoys or (name.is_ordinary and all(port for port, _ in info.port_names))
        subsets = self._subsets_of(ctx, name, host)
        demand = Demand(
            host=host,
            service=info,
            target=name.target,
            pods=tuple(pods),
            weight=weight,
            selectors=(Selector.SERVICE_ENTRY,) if for_envoys else (),
            entry_ports=self._entry_ports(ctx, name, info),
            subset_keys=subset_keys(subsets),
            by_synthetic=name.is_mixed and not name.has_waypoint and not has_direct,
        )
        if name.is_ordinary and not name.has_waypoint:
            demand = replace(demand, selectors=(self._selector_for_ztunnels(ctx, demand), *demand.selectors))
        of_named = subset_keys([to for to in subsets if to.is_named])
        if of_named != demand.subset_keys and self._harmed(ctx, name, demand, Selector.SERVICE_ENTRY):
            # The labels of a subset come before its first route only if they do no harm.
            demand = replace(demand, subset_keys=of_named)
        demand = replace(demand, is_counted_twice=_can_count_twice(name, demand))
        return self._if_safe(ctx, name, demand, has_only_pods=len(pods) == len(endpoints))

    def _pods_in_subsets(self, ctx: Context, name: NameFacts) -> list[int]:
        """Return our number of ready Pods in each subset that the owner's routes name."""
        named = {policy.subset for policy in name.requests.policies}
        subsets = [subset for subset in name.subsets if subset.name in named]
        kinds = (ctx.get(self._kinds, name.service) if subsets else None) or {}
        return [sum(pods for (own, _), pods in kinds.items() if to.selects(dict(own))) for to in subsets]

    def _written(self, ctx: Context, info: ServiceInfo, host: str, pods: Sequence[LocalPod]) -> Iterator[int]:
        """Yield the weights that existing entries give to the oldest Pods, which have had time for one."""
        for pod in nsmallest(_SAMPLE, pods, key=lambda pod: (pod.facts.created, pod.facts.name)):
            for selector in Selector:
                entry = ctx.get(self._given.inputs.written_weights, entry_key(info, host, pod, selector))
                if entry and entry.weight:
                    yield entry.weight + selector.weight_of_pod

    def _if_safe(self, ctx: Context, name: NameFacts, demand: Demand, *, has_only_pods: bool) -> Demand:
        """Return the demand without the entries that would not work, or would do more than add weight."""
        if not demand.selectors:
            return demand
        if not has_only_pods or not all(pod.is_plain_ambient for pod in demand.pods):
            return demand.refused("not all its endpoints here are its namespace's Pods in ambient mode")
        found = ((to, next(self._obstacles(ctx, name, demand, to), "")) for to in demand.selectors)
        obstacles = dict(found)
        usable = tuple(selector for selector, obstacle in obstacles.items() if not obstacle)
        return replace(demand, selectors=usable, obstacle=max(obstacles.values()) or self._gap(ctx, demand))

    def _gap(self, ctx: Context, demand: Demand) -> str:
        """Return why Envoys get the weight only on some ports of an ordinary name, or ""."""
        if not demand.is_ordinary or Selector.SERVICE_ENTRY not in demand.selectors:
            return ""
        exports, info = self._exports, demand.service
        ports = exports.served_ports(ctx, info) - exports.main_ports(ctx, info)
        return f"only some of them have port {some_of(map(str, ports))}" if ports else ""

    def _obstacles(self, ctx: Context, name: NameFacts, demand: Demand, selector: Selector) -> Iterator[str]:
        """Yield each reason why *selector* must get no entries."""
        if selector is not Selector.SERVICE_ENTRY:
            if not name.selects_entries:
                yield "istiod has PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES=false"
        elif not all(port_name for _, port_name in demand.entry_ports):
            yield "its port has no name, which waypoints and gateways need for weights"
        elif not demand.is_ordinary and _has_two_targets(demand):
            yield "its Pods here give one target port different numbers"
        if others := self._harmed(ctx, name, demand, selector):
            yield f"{min(others)} selects the labels that its subsets or metrics need"

    def _harmed(self, ctx: Context, name: NameFacts, demand: Demand, selector: Selector) -> set[str]:
        """Return the Services and ServiceEntries that would select the entries, and must not.

        Our own may select those for Envoys, which drop that duplicate. Behind a waypoint, it gives them to no
        ztunnel.
        """
        is_unseen = name.has_waypoint and not self._has_global_names(ctx, demand)
        is_harmless = selector is Selector.SERVICE or is_unseen or demand.is_counted_twice
        return selecting(ctx, self._given, demand, selector) - {demand.service.where if is_harmless else ""}

    def _selector_for_ztunnels(self, ctx: Context, demand: Demand) -> Selector:
        """Prefer our own Service, because ztunnels' metrics name the cluster of the selecting Service."""
        info, found = demand.service, selecting(ctx, self._given, demand, Selector.SERVICE)
        is_alone = found == {info.where} and not self._has_global_names(ctx, demand)
        # For a numeric target port, istiod looks up the name of the Service's port in the entry.
        named = {target for _, target in info.port_names if target}
        has_clash = any(port in named for port, target in info.port_names if not target)
        return Selector.SERVICE if is_alone and not has_clash else Selector.MIRROR

    def _has_global_names(self, ctx: Context, demand: Demand) -> bool:
        """Return whether generated ServiceEntries may have the same selector as the Service."""
        scoped = ctx.get(self._given.global_services.scoped, str(demand.service.object))
        return scoped is None or scoped.has_global_names

    def _entry_ports(self, ctx: Context, name: NameFacts, info: ServiceInfo) -> tuple[tuple[int, str], ...]:
        """Return the number and name of each port of the ServiceEntry that would select the entries."""
        if name.is_ordinary:
            ports = zip(info.service.ports, info.port_names, strict=True)
            return tuple((port.service_port, port_name) for port, (port_name, _) in ports)
        entry = ctx.same(self._service_entries)
        return tuple((port.number, port.name) for port in entry.ports) if entry else ()

    def _subsets_of(self, ctx: Context, name: NameFacts, host: str) -> tuple[LabelSubset, ...]:
        """Return the subsets of a hostname. The Pods leave a global name, so there any rule counts."""
        others = () if name.is_ordinary else self._subsets.of(ctx, name.service.partition("/")[0], host, None)
        return *name.subsets, *others


def _can_count_twice(name: NameFacts, demand: Demand) -> bool:
    """Return whether subsets repeat the Service's selector, and ztunnels can use the entries for Envoys too.

    These then need the names of both the Service's ports and its target ports, which must not clash.
    """
    info = demand.service
    ports = {port for port, _ in info.port_names}
    return (
        name.selects_entries
        and Selector.SERVICE in demand.selectors
        and all(key in demand.subset_keys for key, _ in info.selector)
        and all(target == port or target not in ports for port, target in info.port_names)
    )


def _can_be_weighted(name: NameFacts, info: ServiceInfo) -> bool:
    """Return whether proxies choose between ready local Pods and peers by their weights."""
    if info.source != SERVICE or not name.local_endpoints or not name.istiod_has_flags:
        return False
    balancing = info.service.load_balancing
    has_preference = balancing is not None and balancing.mode is not Mode.UNSPECIFIED
    return name.is_mixed or (bool(info.service.addresses) and not has_preference)


def _least(name: NameFacts, peer: Import, imports: Sequence[Import]) -> int:
    """Return a peer's smallest weight. ztunnels count each identity behind a gateway as one Pod."""
    if peer.is_direct or name.has_waypoint:
        return 1
    if name.hop is None:
        return len(peer.service.identities)
    return len({who for to in imports for who in to.service.identities}.union(name.hop.identities))


def _has_two_targets(demand: Demand) -> bool:
    """Return whether the Pods disagree on the number of a target port. A ServiceEntry has only one."""
    targets = {target for pod in demand.pods for target in pod.target_ports.items()}
    return len(dict(targets)) < len(targets)
