"""Keeps the entries of local Pods within their limit, and tells routing which weights they have by now."""

from collections import Counter
from collections.abc import Sequence
from math import ceil

from msgspec.structs import replace

from peerd.addon.local_weights.entries import (
    Demand,
    LocalPod,
    Selector,
    entry_key,
    mirrored_service,
    weight_entries,
)
from peerd.addon.local_weights.spares import Spares
from peerd.addon.routing.assignment import LocalWeights
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.generated_names import LOCAL, service_entry_name
from peerd.limits import LOCAL_WEIGHT_ENTRIES
from peerd.model.mirror import WEIGHTED

_ADDRESSES_PER_ENTRY = 10  # a synthetic waypoint's weight consists of addresses in a mirror, which cost less
_LINKS_PER_ENTRY = 10  # istiod computes each entry again for each mirror


class WeightedPods:
    """Derives the `entries` for the *demands* that fit, and keeps their effect in `table`, by hostname.

    `hidden_entries` has the ordinary names that need a ServiceEntry. `objects` has the mirrored
    Services that select entries.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, demands: Collection[str, Demand]) -> None:
        self._inputs = given.inputs
        self._links = engine.aggregate(
            "links that copy entries", (given.gateways.remote,), lambda *_: [(ONLY, 1)]
        )
        costs = engine.derive("costs of local weights", demands, lambda _ctx, key, to: (_cost(to), key))
        every = engine.index("all costs of local weights", costs, lambda _key, _cost: (ONLY,))
        self._excess = engine.derive_many("local weights over the limit", every, self._over_limit)
        granted = engine.derive("granted local weights", demands, self._granted, joined=(self._excess,))
        needed = engine.derive_many("needed entries of local Pods", granted, weight_entries)
        self.entries = engine.union(
            "entries of local Pods", needed, Spares(engine, given, needed, self._limit).table
        )
        self.hidden_entries = engine.filter(
            "ordinary names with weights for Envoys",
            (granted,),
            lambda to: to.is_ordinary and Selector.SERVICE_ENTRY in to.selectors,
        )
        self.objects = engine.derive_many("Services that select local entries", granted, mirrored_service)
        self.table = engine.derive("local weights", granted, self._in_effect)

    def _limit(self, ctx: Context) -> int:
        """Return how many entries this cluster may have in use."""
        links = ctx.get(self._links, ONLY)
        return LOCAL_WEIGHT_ENTRIES.value // (ceil(links.amount / _LINKS_PER_ENTRY) if links else 1)

    def _over_limit(self, ctx: Context, _key: str, costs: Sequence[tuple[int, str]]) -> dict[str, bool]:
        """Return the hostnames that do not fit: the largest of the namespaces that need most."""
        used, queue = Counter[str](), []
        for cost, key in sorted(costs):
            namespace = key.partition("/")[0]
            used[namespace] += cost
            queue.append((used[namespace], key, cost))
        left = self._limit(ctx)
        excess = {}
        for _, key, cost in sorted(queue):
            if cost <= left:
                left -= cost
            else:
                excess[key] = True
        return excess

    def _granted(self, ctx: Context, _key: str, demand: Demand) -> Demand:
        """Return the demand, unless it is over the limit or the API server refuses its entries."""
        if ctx.same(self._excess):
            return demand.refused(f"this cluster has reached the limit {LOCAL_WEIGHT_ENTRIES.name}")
        refusal = ctx.get(self._inputs.refused_weights, str(demand.service.object))
        if refusal is None or not demand.selectors:
            return demand
        obstacle = f"the API server refuses them: {refusal.reason}"
        if not refusal.is_retrying:
            # The weight of a synthetic waypoint needs no entry. If it went too, each retry would move calls.
            kept = replace(demand, selectors=(), obstacle=obstacle)
            return kept if demand.by_synthetic else demand.refused(obstacle)
        is_written = all(len(self._written(ctx, demand, to)) == len(demand.pods) for to in demand.selectors)
        return demand if is_written else replace(demand, obstacle=obstacle, only=self._to_retry(ctx, demand))

    def _to_retry(self, ctx: Context, demand: Demand) -> tuple[LocalPod, ...]:
        """Return the Pods without entries, which are tried first; none once a Pod has a weight.

        A quota refuses only new entries. Each retry would otherwise give the other Pods nearly all calls.
        """
        lacking = []
        for pod in demand.pods:
            keys = (entry_key(demand.service, demand.host, pod, to) for to in demand.selectors)
            entries = [entry for key in keys if (entry := ctx.get(self._inputs.written_weights, key))]
            if any(entry.weight for entry in entries):
                return ()
            if not entries:
                lacking.append(pod)
        return tuple(lacking)

    def _in_effect(self, ctx: Context, _key: str, demand: Demand) -> LocalWeights:
        """Return the weight that the written entries add to the local Pods.

        It is never more than they will add. So a peer's weight falls before ours does.
        """
        most = len(demand.pods) * (demand.weight - 1)
        written = {selector: self._written(ctx, demand, selector) for selector in demand.selectors}
        of_entry = written.pop(Selector.SERVICE_ENTRY, [])
        in_ztunnels, in_envoys = sum(map(sum, written.values())), sum(of_entry) - len(of_entry)
        # If all Pods had to have their entry, each new Pod would switch the ServiceEntry twice.
        replaces_pods = not demand.is_ordinary and 0 < len(demand.pods) <= 2 * len(of_entry)
        if not demand.is_ordinary:
            in_envoys = sum(of_entry) - len(demand.pods) if replaces_pods else 0
            in_ztunnels = most if demand.by_synthetic else in_envoys
        targets = {target for pod in demand.pods if replaces_pods for target in pod.target_ports.items()}
        twice = min(most + len(demand.pods), sum(of_entry)) if demand.is_counted_twice else 0
        is_selected = all(key in demand.subset_keys for key, _ in demand.service.selector)
        duplicates = len(of_entry) + (sum(of_entry) if is_selected else 0) if demand.is_ordinary else 0
        return LocalWeights(
            in_ztunnels=min(most, in_ztunnels) + twice,
            in_envoys=min(most, in_envoys),
            duplicates=duplicates + sum(written.get(Selector.SERVICE, ())),
            duplicates_in_subsets=duplicates,
            replaces_pods=replaces_pods,
            target_ports=tuple(sorted(targets)),
            is_granted=not demand.obstacle,
            obstacle=demand.obstacle,
        )

    def _written(self, ctx: Context, demand: Demand, selector: Selector) -> list[int]:
        """Return the weight of each entry that the API server has, if istiod also has their *selector*."""
        written, service = self._inputs.written_weights, demand.service.object
        if selector is Selector.MIRROR:
            taken = ctx.get(self._inputs.taken, ONLY)
            if taken is not None and WEIGHTED not in taken:
                return []
        elif selector is Selector.SERVICE_ENTRY and demand.is_ordinary:
            name = service_entry_name(service.namespace, service.name, LOCAL)
            if ctx.get(written, f"ServiceEntry/{service.namespace}/{name}") is None:
                return []
        found = (ctx.get(written, entry_key(demand.service, demand.host, to, selector)) for to in demand.pods)
        return [entry.weight for entry in found if entry and entry.weight]


def _cost(demand: Demand) -> int:
    """Return as how many entries a demand counts."""
    addresses = len(demand.pods) * demand.weight if demand.by_synthetic else 0
    return len(demand.pods) * len(demand.selectors) + ceil(addresses / _ADDRESSES_PER_ENTRY)
