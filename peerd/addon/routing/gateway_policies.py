"""Finds the NetworkPolicies that would judge a local call differently if it went through our gateway.

The called Pod's policies would see the gateway in place of the caller, and the gateway's own would apply too.
Either could admit a call that was dropped, or drop one that was admitted. gateway_egress.py has the caller's.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.addon.routing.mixed_names import MixingObstacle
from peerd.derive.incremental.engine import Context
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.ends import Ends
from peerd.derive.network.rules import Direction, admits_all_pods, selects
from peerd.derive.problems import some_of
from peerd.model.kube.networking import NetworkPolicy


def network_obstacles(ctx: Context, ends: Ends, info: ServiceInfo) -> Iterator[MixingObstacle]:
    """Yield the policies for which the direct way to a Service's Pods and that through our gateway differ."""
    if not ends.has_policies(ctx):
        return
    gateways = [gateway for gateway, _ in ends.gateways(ctx)]
    # The addresses of equal Pods are not known. An ipBlock usually holds all Pods of a cluster, or none.
    ranges = gateways[0].ranges if gateways else ()
    own = [ends.of_group(ctx, group) for group in ends.of_service(ctx, info.key)]
    servers = [replace(pods, ranges=ranges) for pods in own]
    for pods in (*own, *gateways):
        policies = [each for each in ends.policies_of(ctx, pods) if selects(each, Direction.INGRESS, pods)]
        if policies and not any(admits_all_pods(policy, pods, HBONE_PORT) for policy in policies):
            yield _obstacle(policies)
    for drop in (drop for via in gateways for to in servers for drop in ends.drops(ctx, via, to)):
        yield _obstacle(drop.policies)


def _obstacle(policies: Iterable[NetworkPolicy]) -> MixingObstacle:
    names = some_of(str(policy.key) for policy in policies)
    return MixingObstacle(f"NetworkPolicy {names} would judge local calls differently through our gateway")
