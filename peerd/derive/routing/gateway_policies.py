"""Finds the NetworkPolicies that would judge a local call differently if it went through our gateway.

The called Pod's policies would see the gateway in place of the caller, and the caller's would see it in place
of that Pod. Either could admit a call that was dropped, or drop one that was admitted.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.ends import Ends, Group
from peerd.derive.network.rules import Direction, End, admits_all_pods, selects
from peerd.derive.problems import some_of
from peerd.derive.routing.mixed_names import MixingObstacle
from peerd.model.kube.networking import NetworkPolicy
from peerd.model.record import Record


class _Caller(Record, frozen=True):
    """Equal ambient Pods with egress rules."""

    pods: End
    policies: str  # their names, for a message
    reaches_gateway: bool


class GatewayNetworkPolicies:
    """Compares the direct way to a Service's Pods with the way through our gateway."""

    def __init__(self, engine: Engine, given: GivenWorkloads, ends: Ends) -> None:
        self._ends, self._protections = ends, given.global_services.protections
        self._ambient = engine.index("all ambient Pods", ends.groups, lambda _k, to: [ONLY] * to.is_ambient)
        self._caller = engine.memo("egress of equal Pods to our gateway", self._find_caller)
        self._callers = engine.memo("all callers with egress rules", self._find_callers)

    def obstacles(self, ctx: Context, info: ServiceInfo) -> Iterator[MixingObstacle]:
        """Yield the policies for which the two ways to the Service *info* differ.

        Any tenant can write an egress rule. So the Service's owner may ignore those of other namespaces.
        """
        ends = self._ends
        if not ends.has_policies(ctx):
            return
        gateways = [gateway for gateway, _ in ends.gateways(ctx)]
        # The addresses of equal Pods are not known. An ipBlock usually holds all Pods of a cluster, or none.
        ranges = gateways[0].ranges if gateways else ()
        own = [ends.of_group(ctx, group) for group in ends.of_service(ctx, info.key)]
        servers = [replace(pods, ranges=ranges) for pods in own]
        for pods in (*own, *gateways):
            policies = self._policies(ctx, pods, Direction.INGRESS)
            if policies and not any(admits_all_pods(policy, pods, HBONE_PORT) for policy in policies):
                yield _obstacle(_names(policies))
        for drop in (drop for via in gateways for to in servers for drop in ends.drops(ctx, via, to)):
            yield _obstacle(_names(drop.policies))
        allows_gaps = self._protections.allows_gaps(ctx, info)
        for caller in ctx.ask(self._callers, ONLY):
            if caller.pods in own or (allows_gaps and caller.pods.namespace != info.object.namespace):
                continue
            if any(bool(ends.drops(ctx, caller.pods, to)) == caller.reaches_gateway for to in servers):
                yield _obstacle(caller.policies)

    def _policies(self, ctx: Context, pods: End, direction: Direction) -> list[NetworkPolicy]:
        """Return the policies that restrict one direction of *pods*."""
        return [each for each in self._ends.policies_of(ctx, pods) if selects(each, direction, pods)]

    def _find_callers(self, ctx: Context, _key: str) -> tuple[_Caller, ...]:
        """Return all ambient Pods with egress rules. All mixed names share this answer."""
        return tuple(filter(None, (ctx.ask(self._caller, group) for group in ctx.find(self._ambient, ONLY))))

    def _find_caller(self, ctx: Context, group: Group) -> _Caller | None:
        """Return whether equal Pods may call our gateway, or None if they have no egress rules."""
        ends = self._ends
        pods = ends.of_group(ctx, group)
        if not (policies := self._policies(ctx, pods, Direction.EGRESS)):
            return None
        is_dropped = any(ends.drops(ctx, pods, gateway) for gateway, _ in ends.gateways(ctx))
        return _Caller(pods, _names(policies), reaches_gateway=not is_dropped)


def _names(policies: Iterable[NetworkPolicy]) -> str:
    """Return the `<namespace>/<name>` of the first few *policies*."""
    return some_of(str(policy.key) for policy in policies)


def _obstacle(policies: str) -> MixingObstacle:
    """Return the obstacle that names these NetworkPolicies."""
    return MixingObstacle(f"NetworkPolicy {policies} would judge local calls differently through our gateway")
