"""Says which DestinationRule and which of its policies an Envoy applies to a host, as istiod does.

The first namespace with a rule decides: the Envoy's, the service's, then the root namespace. In it, only the
most exact host counts. Rules for that host add up their subsets, and the oldest `trafficPolicy` wins.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from peerd.derive.attachments.routes import DESTINATION_RULE, TrafficObject, with_settings
from peerd.derive.attachments.traffic_policies import TrafficPolicy
from peerd.derive.incremental.engine import Collection, Context
from peerd.derive.local.mesh import Mesh
from peerd.derive.policy.targets import Place, host_targets

_MOST_IMPORTERS = 8  # of the namespaces in a rule's `exportTo`, so many are asked whether they use it


class DestinationRules:
    """Each *namespace* is that of the service behind *host*."""

    def __init__(self, mesh: Mesh, by_target: Collection[Place, tuple[TrafficObject, ...]]) -> None:
        self._mesh, self._by_target = mesh, by_target

    def for_caller(self, ctx: Context, namespace: str, host: str, caller: str) -> list[TrafficObject]:
        """Return the rules of the Envoys in the namespace *caller*, without the parts that istiod drops.

        Those with a `workloadSelector` come last. They replace the others in some of these Envoys.
        """
        config = self._mesh.of(ctx).config
        root, default = config.root_namespace, config.default_destination_rule_export_to

        def is_listed(rule: TrafficObject, *, as_own: bool) -> bool:
            is_private = rule.export_to in {(".",), (rule.namespace,)} if rule.export_to else "." in default
            if as_own:
                return is_private if caller == root else _is_exported(rule, caller, ".")
            return not is_private

        for place, as_own in ((caller, True), (namespace, False), (root, False)):
            for target in host_targets(host, place):
                found = (to for to in ctx.find(self._by_target, target) if to.kind == DESTINATION_RULE)
                if rules := [rule for rule in found if is_listed(rule, as_own=as_own)]:
                    groups = [to for to in _groups(rules) if as_own or _is_exported(to[0], caller)]
                    selecting = [rule for rule in rules if rule.selects_callers]
                    if groups or selecting:
                        return (_merged(groups[-1]) if groups else []) + selecting
                    break
        return []

    def in_effect(
        self, ctx: Context, namespace: str, host: str, written: Iterable[TrafficObject]
    ) -> list[TrafficObject]:
        """Return what remains of these *written* rules in any namespace that may use them."""
        rules = {rule.key: rule for rule in written}
        if not rules:
            return []
        named = (to for rule in rules.values() for to in (rule.namespace, *rule.export_to[:_MOST_IMPORTERS]))
        callers = dict.fromkeys((*named, "*"))  # which stands for a namespace without rules
        applied = (rule for to in callers for rule in self.for_caller(ctx, namespace, host, to))
        return list(dict.fromkeys(rule for rule in applied if rule.key in rules))


def policies_for(
    rules: Sequence[TrafficObject], subsets: Sequence[str], ports: Sequence[int]
) -> Iterator[TrafficPolicy]:
    """Yield the policy of each subset and port by one caller's *rules*, then those of selected Envoys."""
    common = [rule for rule in rules if not rule.selects_callers]
    for group in (common, *([rule] for rule in rules if rule.selects_callers)):
        written = {(to.subset, to.port): to for rule in reversed(group) for to in reversed(rule.policies)}
        yield from (_policy(written, subset, port) for subset in subsets for port in ports)


def _policy(written: Mapping[tuple[str, int], TrafficPolicy], subset: str, port: int) -> TrafficPolicy:
    """Let a port's settings replace all others, and a subset's replace those of the rule one by one."""
    if of_port := written.get((subset, port)):
        return of_port
    common = written.get(("", port)) or written.get(("", 0)) or TrafficPolicy()
    own = written.get((subset, 0), common)
    return replace(
        own if own.has_balancer else common,
        rule=own.rule,
        subset=subset,
        detects_outliers=own.detects_outliers or common.detects_outliers,
    )


def _is_exported(rule: TrafficObject, *namespaces: str) -> bool:
    return not rule.export_to or not {"*", *namespaces}.isdisjoint(rule.export_to)


def _groups(rules: Iterable[TrafficObject]) -> list[list[TrafficObject]]:
    """Return the rules that istiod merges, by their `exportTo`. A caller uses the last group that it sees."""
    groups: list[list[TrafficObject]] = []
    for rule in sorted((to for to in rules if not to.selects_callers), key=lambda to: (to.created, to.key)):
        is_merged, exported = False, set(rule.export_to)
        for group in groups:
            older = group[0].export_to
            if is_merged := exported.issuperset(older) if older else not exported:
                group.append(rule)
        if not is_merged:
            groups.append([rule])
    return groups


def _merged(rules: list[TrafficObject]) -> list[TrafficObject]:
    """Give all *rules* the oldest policy, whose rule comes first, and leave each name to its first subset."""
    if len(rules) == 1:
        return rules
    specs = {rule: msgspec.json.decode(rule.spec) for rule in rules}
    first = next((rule for rule in rules if "trafficPolicy" in specs[rule]), rules[0])
    merged, taken, policy = [], set[str](), specs[first].get("trafficPolicy", {})
    for rule, spec in specs.items():
        subsets = [to for to in spec.get("subsets", ()) if to.get("name", "") not in taken]
        taken.update(to.get("name", "") for to in subsets)
        if subsets or rule is first:
            merged.append(with_settings(rule, spec | {"trafficPolicy": policy, "subsets": subsets}))
    return sorted(merged, key=lambda rule: rule.key != first.key)
