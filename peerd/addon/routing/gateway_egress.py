"""Keeps the egress policies of local callers in force on their way through our own gateway (`--mode=addon`).

For a mixed name, the network plugin sees a connection to the gateway, and not one to the called Pod.

- A caller that may reach only the gateway would pass its policy. So the gateway refuses it. A workload that
  the gateway does not know yet may call only what each Pod of its namespace could.
- A caller that may reach only the Pods would fail. So such a policy is an obstacle for those names.

Obstacles follow from the policies alone, whether they select a Pod or not. So no caller's start moves a name.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from peerd.addon.routing.egress_reach import EgressReach, Reach, combined
from peerd.addon.routing.mixed_names import MixingObstacle, MixingRequest
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.network.closed_pods import FIELD
from peerd.derive.network.ends import Group
from peerd.derive.network.rules import Direction, restricts
from peerd.derive.problems import keyed, some_of
from peerd.limits import GATEWAY_CALLERS, hit
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import LocalEgress, NamespaceEgress
from peerd.model.kube.meta import LabelSelector
from peerd.model.kube.networking import NetworkPolicy
from peerd.model.problems.network_policies import NetworkPolicyProblem
from peerd.model.record import Record

OWN_CA = "give each cluster a CA of its own, and pin all links"


class _Policy(Record, frozen=True):
    """A NetworkPolicy that restricts egress."""

    key: str
    namespace: str
    selector: LabelSelector
    reach: Reach


class _Caller(Record, frozen=True):
    """Equal ambient Pods in a namespace with egress policies."""

    group: Group
    reach: Reach


class GatewayEgress:
    """`table` has the gateway's rules under `ONLY`, while it has anybody to refuse."""

    def __init__(self, engine: Engine, given: GivenWorkloads, tables: IstiodTables) -> None:
        self._ends, self._audiences = tables.ends, tables.exports.audiences
        self._namespaces, self._protections = given.inputs.namespaces, given.global_services.protections
        self._services = engine.derive("names through our gateway", tables.mixed.table, _if_through_gateway)
        self._is_used = engine.distinct("whether such a name exists", (self._services,), lambda _: [ONLY])
        self._reach = EgressReach(engine, tables.ends, self._services)
        policies = engine.derive("reach of egress policies", given.inputs.network_policies, self._policy)
        self._policies = engine.index("egress policies by namespace", policies, lambda _k, to: [to.namespace])
        least = engine.derive("least reach under each policy", self._policies, _with_wider_policies)
        cut_off = engine.derive_many("policies that drop calls to our gateway", least, self._cut_off)
        self._cutting_off = engine.index("these policies by name", cut_off, lambda key, _policy: key[:1])
        self._defaults = engine.derive("names for unknown workloads", least, _default)
        self._restricting = engine.index("namespaces with such rules", self._defaults, lambda _k, _to: [ONLY])
        self._callers = engine.derive("reach of equal Pods", tables.ends.groups, self._caller)
        self._by_namespace = engine.index(
            "these callers by namespace", self._callers, lambda group, _to: [group.shape.namespace]
        )
        rules = engine.derive(
            "egress of namespaces", self._defaults, self._rules, joined=(self._by_namespace,)
        )
        hosts = engine.derive("hosts with rules for egress", self._services, self._host)
        self._hosts = engine.index("all hosts with rules for egress", hosts, lambda _k, _to: [ONLY])
        every = engine.index("egress of all namespaces", rules, lambda _k, _to: [ONLY])
        self.table = engine.derive("egress rules of our gateway", every, self._for_gateway)

    def obstacles(self, ctx: Context, key: str, info: ServiceInfo) -> Iterator[MixingObstacle]:
        """Yield why the gateway cannot carry the calls of the hostname *key* as the policies want.

        Any tenant can write an egress rule. So the Service's owner may ignore those of other namespaces.
        """
        only = self._host(ctx, key, info)[1]
        if policies := [
            each.key for each in ctx.find(self._cutting_off, key) if only in {"", each.namespace}
        ]:
            yield MixingObstacle(
                f"NetworkPolicy {some_of(policies)} lets Pods call ours, but not our gateway",
                "let that policy allow port 15008 of the east-west gateway",
            )
        if self._audiences.issuers_of_peers(ctx) is None:
            refusing = (each.namespace for each in ctx.find(self._restricting, ONLY) if key not in each.names)
            if namespaces := [each for each in refusing if only in {"", each}]:
                yield MixingObstacle(
                    f"our gateway must enforce the egress NetworkPolicies of {some_of(namespaces)}, and"
                    " cannot tell our callers from those of a peer",
                    OWN_CA,
                )

    def diagnostics(
        self, engine: Engine, obstacles: Collection[str, MixingObstacle]
    ) -> Collection[str, Diagnostic]:
        """Return warnings for the callers that may call Pods of a name, but fail at our gateway."""

        def problems(ctx: Context, key: str, groups: tuple[Group, ...]) -> dict[str, Diagnostic]:
            info = ctx.get(self._services, key)
            if info is None or ctx.get(obstacles, key) is not None:
                return {}
            own = self._ends.of_service(ctx, info.key)
            callers = {f"{each.shape.namespace}/{each.workload}" for each in groups if each not in own}
            kind, host = NetworkPolicyProblem.NetworkPolicyStopsLocalCalls, key.partition("/")[2]
            return keyed([kind(info.where, FIELD, some_of(callers), host)], host) if callers else {}

        failing = engine.derive_many("callers that fail at our gateway", self._callers, self._failing)
        by_name = engine.index("these callers by name", failing, lambda key, _group: key[:1])
        return engine.derive_many("problems of these callers", by_name, problems)

    def _policy(self, ctx: Context, key: str, policy: NetworkPolicy) -> _Policy | None:
        if not restricts(policy, Direction.EGRESS) or ctx.get(self._is_used, ONLY) is None:
            return None
        return _Policy(key, policy.metadata.namespace, policy.spec.pod_selector, self._reach.of(ctx, policy))

    def _is_ambient(self, ctx: Context, namespace: str) -> bool:
        facts = ctx.get(self._namespaces, namespace)
        return facts is not None and facts.labels.get(keys.DATAPLANE_MODE) == "ambient"

    def _misses_gateway(self, ctx: Context, reach: Reach) -> bool:
        return len(reach.gateways) < len(self._ends.gateways(ctx))

    def _cut_off(
        self, ctx: Context, namespace: str, policies: tuple[_Policy, ...]
    ) -> dict[tuple[str, str], _Policy]:
        """Return the policies that let ambient Pods call a hostname's Pods, but not our gateway.

        A policy for the called Pods themselves, or for a waypoint or ingress gateway, does not count.
        """
        found = {}
        for policy in policies:
            labels = policy.selector.match_labels
            if keys.GATEWAY_NAME in labels or not self._misses_gateway(ctx, policy.reach):
                continue
            for name in sorted(policy.reach.names or ()):
                info = ctx.get(self._services, name)
                if info is not None and info.object.namespace == namespace:
                    is_caller = not set(info.selector) <= labels.items()
                else:
                    is_caller = self._is_ambient(ctx, namespace)
                if is_caller:
                    found[name, policy.key] = policy
        return found

    def _caller(self, ctx: Context, _key: Group, group: Group) -> _Caller | None:
        if not group.is_ambient or not (policies := ctx.find(self._policies, group.shape.namespace)):
            return None
        labels = dict(group.shape.labels)
        reaches = [each.reach for each in policies if each.selector.matches(labels)]
        return _Caller(group, combined(reaches) if reaches else Reach(names=None))

    def _failing(self, ctx: Context, group: Group, caller: _Caller) -> dict[tuple[str, Group], Group]:
        """Return a caller under each hostname that it loses: the gateway would choose among all Pods."""
        names = {part[0] for part in caller.reach.parts}
        if caller.reach.names and self._misses_gateway(ctx, caller.reach):
            names |= caller.reach.names
        return {(name, group): group for name in sorted(names)}

    def _rules(self, ctx: Context, namespace: str, default: NamespaceEgress) -> NamespaceEgress:
        """Add the workloads that may call more than the *default*. ztunnels name no single Pod."""
        reaches = defaultdict(list)
        for caller in ctx.same(self._by_namespace) or ():
            if caller.reach.gateways or caller.reach.names is None:
                reaches[caller.group.workload].append(caller.reach)
        allowed = ((workload, _common(reaches[workload])) for workload in sorted(reaches))
        workloads = [(workload, names) for workload, names in allowed if names != default.names]
        if len(workloads) > GATEWAY_CALLERS.value:
            hit(GATEWAY_CALLERS)
        return NamespaceEgress(namespace, default.names, tuple(workloads[: GATEWAY_CALLERS.value]))

    def _host(self, ctx: Context, key: str, info: ServiceInfo) -> tuple[str, str]:
        """Return an entry of `LocalEgress.names`."""
        return key, info.object.namespace if self._protections.allows_gaps(ctx, info) else ""

    def _for_gateway(self, ctx: Context, _key: str, rules: tuple[NamespaceEgress, ...]) -> LocalEgress | None:
        peers = self._audiences.issuers_of_peers(ctx)
        return None if peers is None else LocalEgress(ctx.find(self._hosts, ONLY), rules, peers)


def _if_through_gateway(_ctx: Context, _key: str, request: MixingRequest) -> ServiceInfo | None:
    return request.service if request.needs_gateway else None


def _with_wider_policies(
    _ctx: Context, _namespace: str, policies: tuple[_Policy, ...]
) -> tuple[_Policy, ...]:
    """Give each policy the least reach of its Pods: that of all policies which surely select them."""

    def least(own: LabelSelector) -> Reach:
        return combined(each.reach for each in policies if _includes(each.selector, own))

    return tuple(_Policy(each.key, each.namespace, each.selector, least(each.selector)) for each in policies)


def _includes(wide: LabelSelector, narrow: LabelSelector) -> bool:
    """Return whether *wide* surely selects all Pods that *narrow* does."""
    labels = narrow.match_labels
    return wide.match_labels.items() <= labels.items() and all(
        each in narrow.match_expressions or (each.key in labels and each.matches(labels))
        for each in wide.match_expressions
    )


def _default(_ctx: Context, namespace: str, policies: tuple[_Policy, ...]) -> NamespaceEgress | None:
    """Return what each Pod of a namespace that reaches the gateway may call; None if that is everything."""
    names = _common(each.reach for each in policies if each.reach.gateways)
    return None if names is None else NamespaceEgress(namespace, names)


def _common(reaches: Iterable[Reach]) -> frozenset[str] | None:
    """Return the hostnames that all *reaches* allow. None stands for all hostnames."""
    limited = [each.names for each in reaches if each.names is not None]
    return frozenset.intersection(*limited) if limited else None
