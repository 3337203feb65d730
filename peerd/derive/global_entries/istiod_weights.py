"""Turns the clusters' shares of a service into weights of WorkloadEntries (docs/apps/steering.md).

istiod gives each local Pod the weight 1, so the weights of remote endpoints are chosen relative to the local
Pods. This module also reports the steering that istiod's proxies cannot follow.
"""

from collections.abc import Iterator, Sequence

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.global_entries.placement import EntryPlacements
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.derive.routing.assignment import LoadAssignment
from peerd.derive.routing.steering_plan import SteeringPlan
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.derive.routing.tables import RoutingTables
from peerd.derive.routing.weights import ALL_PEERS, Weights, split_weight
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem

_TOLERANCE = 0.03


def pods_of_global_names(
    engine: Engine, assignments: Collection[str, LoadAssignment], flat: Collection[str, Workload]
) -> Collection[str, Workload]:
    """Return, by uid, the Pods of peers on our network to which `assign_load` gives another weight."""

    def reweighted(ctx: Context, uid: str, weights: Sequence[tuple[str, int]]) -> Workload | None:
        """Return a Pod without the hostnames that give it the weight 0. The others share one entry."""
        pod, left = ctx.get(flat, uid), {key for key, weight in weights if not weight}
        if pod is None:
            return None
        services = tuple(entry for entry in pod.services if entry.service not in left)
        capacity = max(weight for _, weight in weights) or pod.capacity
        return msgspec.structs.replace(pod, capacity=capacity, services=services)

    names = engine.filter("global names that weigh Pods", (assignments,), _weighs_pods)
    changed = engine.derive_many("weights of Pods in global names", names, _changed_weights)
    by_pod = engine.index("such weights by Pod", changed, lambda key, _weight: key[:1])
    return engine.derive("weighted Pods of global names", by_pod, reweighted)


def _weighs_pods(assignment: LoadAssignment) -> bool:
    name = assignment.name
    return name.is_mixed or (not name.is_ordinary and name.plan is not None and name.plan.weighted)


def _changed_weights(
    _ctx: Context, key: str, assignment: LoadAssignment
) -> dict[tuple[str, str], tuple[str, int]]:
    """Return the hostname and the new weight of each direct Pod that gets one, by uid and hostname."""
    return {
        (pod.uid, key): (key, weight)
        for peer in assignment.peers
        if peer.is_direct and not peer.has_lower_priority
        for pod, weight in split_weight(peer.weight, peer.pods, exact=assignment.name.is_mixed)
        if weight != pod.weight
    }


class IstiodWeights:
    """Weights remote endpoints so that istiod's proxies follow the annotations for weights and fail-over."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: RoutingTables,
        placement: EntryPlacements,
        weights: Weights,
    ) -> None:
        self._cluster = given.settings.cluster_id
        self._mode = given.settings.mode
        self._global_services = given.global_services
        self._placement = placement
        self._weights, self._plans = weights, tables.routing.plans
        self.diagnostics = engine.derive_many(
            "steering that istiod cannot do",
            tables.steering.table,
            self._check_steering,
            joined=(weights.plans,),
        )

    def workloads(self, engine: Engine) -> Collection[str, Workload]:
        """Derive, by uid, the remote Workloads that steering changes, in the modes without mirrors."""
        return engine.derive_many("workloads with istiod's weights", self._plans, self._weighted_workloads)

    def _cluster_weights(self, plan: SteeringPlan, endpoints: dict[str, list[Workload]]) -> dict[str, int]:
        """Return each cluster's total endpoint weight, so that it gets its fraction of the calls in *plan*.

        The local cluster keeps the weight of its Pods. A small fraction may be rounded to 0.
        """
        local_weight = sum(each.weight for each in endpoints.get(self._cluster, ()))
        total_weight = min(ALL_PEERS, plan.whole_weight(local_weight) or ALL_PEERS)
        cluster_weights = {
            cluster: round(total_weight * fraction) for cluster, fraction in plan.parts.items()
        }
        return (
            cluster_weights | {self._cluster: local_weight}
            if self._cluster in cluster_weights
            else cluster_weights
        )

    def _weighted_workloads(self, ctx: Context, key: str, plan: SteeringPlan) -> dict[str, Workload]:
        """Return a hostname's remote Workloads by uid, weighted so that each cluster gets its fraction.

        A Workload whose weight would be 0 leaves the service. The result is empty if *plan* needs no change.
        """
        if not plan.weighted and not (plan.standbys and self._mode.istiod_is_multi_network):
            return {}
        endpoints = self._weights.endpoints(ctx, key)
        return {
            workload.uid: self._with_weight(workload, weight)
            if weight
            else self._without_service(ctx, workload, plan.service)
            for cluster, total in self._cluster_weights(plan, endpoints).items()
            if cluster != self._cluster
            for workload, weight in split_weight(total, endpoints.get(cluster, ()))
        }

    def _with_weight(self, workload: Workload, weight: int) -> Workload:
        """Return *workload* with *weight* as its capacity, and without a locality if it is behind a gateway.

        The locality would spoil the weights in an Envoy. istiod lists a gateway once for each locality, and
        Envoy keeps only the first with its weight. With outlier detection, Envoy would also prefer a near
        locality to a heavy one.
        """
        keeps_locality = workload.addresses or not self._mode.istiod_is_multi_network
        locality = workload.locality if keeps_locality else None
        return msgspec.structs.replace(workload, capacity=weight, locality=locality)

    def _without_service(self, ctx: Context, workload: Workload, service: str) -> Workload:
        """Return *workload* removed from all hostnames of *service*, which may share one ServiceEntry."""
        rest = (entry for entry in workload.services if self._service_of(ctx, entry.service) != service)
        return msgspec.structs.replace(workload, services=tuple(rest))

    def _service_of(self, ctx: Context, key: str) -> str:
        """Return the `<namespace>/<name>` of the service with the hostname *key*, or "" if it is unknown."""
        name = ctx.get(self._global_services.names, key)
        return "" if name is None else f"{name.namespace}/{name.name}"

    def _check_steering(self, ctx: Context, _key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        """Report where istiod's proxies cannot follow a Service's annotations for weights and fail-over."""
        scoped = ctx.get(self._global_services.scoped, policy.service)
        where = f"{'Service' if scoped is None else scoped.info.source}/{policy.service}"
        callers = "ingress gateways and waypoints" if self._mode.istiod_serves_only_envoys else "its proxies"
        return keyed(self._steering_problems(ctx, policy, where, callers))

    def _steering_problems(
        self, ctx: Context, policy: SteeringPolicy, where: str, callers: str
    ) -> Iterator[Diagnostic]:
        """Yield each way in which istiod's proxies deviate from the weights or fail-over in *policy*.

        Two Services may share a selector or remote Pods, remote sidecars are not steered, and whole weights
        may be too coarse. *where* and *callers* name the object and the affected proxies in the messages.
        """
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
        cluster_weights = self._cluster_weights(plan, endpoints)
        total_weight = sum(cluster_weights.values())
        errors = (
            abs(cluster_weights[cluster] / total_weight - fraction)
            for cluster, fraction in plan.parts.items()
        )
        if total_weight and not self._mode.has_mirrors and max(errors) > _TOLERANCE:
            text = "it gives each Pod of this cluster the weight 1, so shares are more than 3 points off"
            yield SteeringProblem.WeightsTooCoarse(where, policy.steering.field, callers, text)
        if self._mode.has_mirrors and ctx.get(self._global_services.local_ports, policy.key) is not None:
            return  # a mirror has a Pod once for each Service
        remote = (each for cluster in endpoints.keys() - {self._cluster} for each in endpoints[cluster])
        names = {entry.service for workload in remote if workload.addresses for entry in workload.services}
        if others := {self._service_of(ctx, name) for name in sorted(names)} - {policy.service}:
            text = f"Pods of other clusters also serve {min(others)}, and have one weight for both"
            yield SteeringProblem.WeightsSharePods(where, policy.steering.field, callers, text)
