"""Gives the Pods of peers on our network their weights in a global name (docs/apps/steering.md).

This module also reports the steering that istiod's proxies cannot follow.
"""

from collections.abc import Sequence

import msgspec

from peerd.addon.routing.assignment import LoadAssignment
from peerd.derive.combined.global_services import GlobalServices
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


def steering_limits(
    engine: Engine, names: GlobalServices, steering: Collection[str, SteeringPolicy], weights: Weights
) -> Collection[str, Diagnostic]:
    """Return the warnings about remote sidecars, which are not steered, and Pods that two Services share."""

    def check(ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        scoped, problems = ctx.get(names.scoped, policy.service), []
        place = f"{scoped.info.source if scoped else 'Service'}/{policy.service}", policy.steering.field
        if any(imported.service.sidecars for imported in names.imports_of(ctx, key)):
            problems.append(SteeringProblem.SteeringSkipsSidecars(*place))
        # A mirror has a Pod once for each ordinary name.
        if ctx.same(weights.plans) and ctx.get(names.local_ports, key) is None:
            endpoints = weights.endpoints(ctx, key)
            remote = (pod for cluster in endpoints.keys() - {weights.cluster} for pod in endpoints[cluster])
            served = sorted({entry.service for pod in remote if pod.addresses for entry in pod.services})
            found = filter(None, (ctx.get(names.names, each) for each in served))
            if others := {f"{name.namespace}/{name.name}" for name in found} - {policy.service}:
                problems.append(SteeringProblem.WeightsSharePods(*place, min(others)))
        return keyed(problems)

    return engine.derive_many("steering that istiod cannot do", steering, check, joined=(weights.plans,))
