"""Gives the Pods of peers on our network their weights in a global name (docs/apps/steering.md).

This module also reports the steering that istiod's proxies cannot follow.
"""

from collections.abc import Iterator, Sequence

import msgspec

from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem
from peerd.routing.steering_policies import SteeringPolicy
from peerd.routing.weights import Weights, split_weight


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
    is_split = name.scale > 1 or (name.plan is not None and name.plan.weighted)
    return name.is_mixed or (is_split and not name.is_ordinary)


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


class SteeringLimits:
    """Reports where istiod's proxies cannot follow the annotations for weights and fail-over."""

    def __init__(self, engine: Engine, given: GivenNames, tables: IstiodTables, weights: Weights) -> None:
        self._cluster = given.settings.cluster_id
        self._global_services = given.global_services
        self._weights = weights
        self.diagnostics = engine.derive_many(
            "steering that istiod cannot do",
            tables.steering.table,
            self._check_steering,
            joined=(weights.plans,),
        )

    def _service_of(self, ctx: Context, key: str) -> str:
        """Return the `<namespace>/<name>` of the service with the hostname *key*, or "" if it is unknown."""
        name = ctx.get(self._global_services.names, key)
        return "" if name is None else f"{name.namespace}/{name.name}"

    def _check_steering(self, ctx: Context, _key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        scoped = ctx.get(self._global_services.scoped, policy.service)
        where = f"{'Service' if scoped is None else scoped.info.source}/{policy.service}"
        return keyed(self._steering_problems(ctx, policy, where))

    def _steering_problems(self, ctx: Context, policy: SteeringPolicy, where: str) -> Iterator[Diagnostic]:
        """Report remote sidecars, which are not steered, and Pods that two Services share."""
        place = where, policy.steering.field, "its proxies"
        if any(imported.service.sidecars for imported in self._global_services.imports_of(ctx, policy.key)):
            text = "the annotations do not apply to Pods with a sidecar in other clusters"
            yield SteeringProblem.SteeringSkipsSidecars(*place, text)
        if ctx.same(self._weights.plans) is None:
            return
        if ctx.get(self._global_services.local_ports, policy.key) is not None:
            return  # a mirror has a Pod once for each Service
        endpoints = self._weights.endpoints(ctx, policy.key)
        remote = (each for cluster in endpoints.keys() - {self._cluster} for each in endpoints[cluster])
        names = {entry.service for workload in remote if workload.addresses for entry in workload.services}
        if others := {self._service_of(ctx, name) for name in sorted(names)} - {policy.service}:
            text = f"Pods of other clusters also serve {min(others)}, and have one weight for both"
            yield SteeringProblem.WeightsSharePods(*place, text)
