"""The parts of a weighted name for the proxies of an istiod, and what they cannot do (docs/apps/steering.md).

istiod gives each of our Pods the weight 1. So the weights of the WorkloadEntries are chosen relative to ours.
"""

from collections.abc import Iterator

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.global_entries.placement import Placement
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.problems import keyed
from peerd.derive.routing.pod_counts import max_mirrored_pods
from peerd.derive.routing.steering_plan import SteeringPlan
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.derive.routing.tables import RoutingTables
from peerd.derive.routing.weights import ALL_PEERS, Weights, split_weight
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem

_TOLERANCE = 0.03


class IstiodWeights:
    """`workloads` replace the remote Workloads of names that are weighted or have standbys, by uid."""

    def __init__(
        self, engine: Engine, given: GivenNames, tables: RoutingTables, placement: Placement, weights: Weights
    ) -> None:
        self._cluster = given.settings.cluster_id
        self._mode = given.settings.mode
        self._global_services = given.global_services
        self._placement = placement
        steering, plans = tables.steering.table, tables.routing.plans
        self._weights = weights
        self.workloads = engine.derive_many("workloads with istiod's weights", plans, self._workloads)
        self.diagnostics = engine.derive_many(
            "steering that istiod cannot do", steering, self._check, joined=(weights.plans,)
        )

    def _totals(self, plan: SteeringPlan, endpoints: dict[str, list[Workload]]) -> dict[str, int]:
        """Return the weight of all endpoints of each cluster. A small part may be rounded to 0."""
        ours = sum(each.weight for each in endpoints.get(self._cluster, ()))
        whole = min(ALL_PEERS, plan.whole_weight(ours) or ALL_PEERS)
        if ours and self._mode.has_mirrors:
            whole = min(whole, ours + max_mirrored_pods(ours))
        totals = {cluster: round(whole * part) for cluster, part in plan.parts.items()}
        return totals | {self._cluster: ours} if self._cluster in totals else totals

    def _workloads(self, ctx: Context, key: str, plan: SteeringPlan) -> dict[str, Workload]:
        if not plan.weighted and not (plan.standbys and self._mode.istiod_is_multi_network):
            return {}
        endpoints = self._weights.endpoints(ctx, key)
        return {
            workload.uid: self._with_weight(workload, weight)
            if weight
            else self._without(ctx, workload, plan.service)
            for cluster, total in self._totals(plan, endpoints).items()
            if cluster != self._cluster
            for workload, weight in split_weight(total, endpoints.get(cluster, ()))
        }

    def _with_weight(self, workload: Workload, weight: int) -> Workload:
        """Endpoints behind a gateway lose their locality, because it would spoil the weights in an Envoy.

        istiod lists a gateway once for each locality, and Envoy keeps only the first with its weight. With
        outlier detection, Envoy would also prefer a near locality to a heavy one.
        """
        keeps_locality = workload.addresses or not self._mode.istiod_is_multi_network
        locality = workload.locality if keeps_locality else None
        return msgspec.structs.replace(workload, capacity=weight, locality=locality)

    def _without(self, ctx: Context, workload: Workload, service: str) -> Workload:
        """Take a Workload out of all names of *service*, because they may share one ServiceEntry."""
        rest = (entry for entry in workload.services if self._service_of(ctx, entry.service) != service)
        return msgspec.structs.replace(workload, services=tuple(rest))

    def _service_of(self, ctx: Context, key: str) -> str:
        name = ctx.get(self._global_services.names, key)
        return "" if name is None else f"{name.namespace}/{name.name}"

    def _check(self, ctx: Context, _key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        scoped = ctx.get(self._global_services.scoped, policy.service)
        where = f"{'Service' if scoped is None else scoped.info.source}/{policy.service}"
        callers = "ingress gateways and waypoints" if self._mode.istiod_serves_only_envoys else "its proxies"
        return keyed(self._problems(ctx, policy, where, callers))

    def _problems(
        self, ctx: Context, policy: SteeringPolicy, where: str, callers: str
    ) -> Iterator[Diagnostic]:
        if other := self._placement.same_selector(ctx, policy.service):
            text = f"Service {other} has the same selector, so the annotations of the older apply to both"
            yield SteeringProblem.SteeringSharesSelector(where, policy.steering.field, callers, text)
        imports = self._global_services.imports_of(ctx, policy.key)
        if self._mode.istiod_is_multi_network and any(imported.service.sidecars for imported in imports):
            text = "the annotations do not apply to Pods with a sidecar in other clusters"
            yield SteeringProblem.SteeringSkipsSidecars(where, policy.steering.field, callers, text)
        plan = ctx.same(self._weights.plans)
        if plan is None:
            return
        endpoints = self._weights.endpoints(ctx, policy.key)
        totals = self._totals(plan, endpoints)
        whole = sum(totals.values())
        errors = (abs(totals[cluster] / whole - part) for cluster, part in plan.parts.items())
        if whole and max(errors) > _TOLERANCE:
            text = "it gives each Pod of this cluster the weight 1, so shares are more than 3 points off"
            yield SteeringProblem.WeightsTooCoarse(where, policy.steering.field, callers, text)
        if self._mode.has_mirrors and ctx.get(self._global_services.local_ports, policy.key) is not None:
            return  # a mirror has a Pod once for each Service
        remote = (each for cluster in endpoints.keys() - {self._cluster} for each in endpoints[cluster])
        names = {entry.service for workload in remote if workload.addresses for entry in workload.services}
        if others := {self._service_of(ctx, name) for name in sorted(names)} - {policy.service}:
            text = f"Pods of other clusters also serve {min(others)}, and have one weight for both"
            yield SteeringProblem.WeightsSharePods(where, policy.steering.field, callers, text)
