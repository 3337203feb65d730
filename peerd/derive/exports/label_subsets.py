"""Reads the subsets of DestinationRules that select Pods by their labels, and finds those of a hostname."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.attachments.routes import DESTINATION_RULE, Area, TrafficObject, read_traffic_object
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.named_subsets import NamedSubsets
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import GlobalName
from peerd.derive.policy.targets import host_targets
from peerd.model import keys
from peerd.model.kube.attached import Attached
from peerd.model.pod_groups import may_share
from peerd.model.record import Record


class LabelSubset(Record, frozen=True):
    """A subset that asks for at least one label of the Pod itself."""

    rule: str
    name: str
    labels: labels.Labels
    area: Area  # where the Pods must run, if it asks for that too
    is_sticky: bool
    is_named: bool = False  # by a route of this cluster, for the hostname that was asked about

    def selects(self, pod_labels: Mapping[str, str]) -> bool:
        """Return whether a Pod with these labels belongs to the subset, wherever it runs."""
        return labels.contains(pod_labels, self.labels)


_Rule = tuple[TrafficObject, tuple[LabelSubset, ...]]


def label_keys(subsets: Iterable[LabelSubset]) -> list[str]:
    """Return the keys by which *subsets* select, in their order, except those that no peer may set."""
    return list(dict.fromkeys(key for subset in subsets for key, _ in subset.labels if may_share(key)))


class LabelSubsets:
    """Finds the subsets by Pod labels that span clusters."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._given, self._named = given, NamedSubsets(engine, given)
        rules = engine.derive("rules with subsets by labels", given.inputs.attached, self._read)
        self._by_host = engine.index("such rules by host", rules, lambda _key, to: [to[0].targets[0].name])
        self._has_any = engine.distinct("whether any subset has labels", (rules,), lambda _: [ONLY])
        self._has_any.common = True  # every shared service reads it

    def of(self, ctx: Context, namespace: str, host: str, own: ServiceInfo | None) -> tuple[LabelSubset, ...]:
        """Return the subsets for *host*, which is a name of the local service *own*, if there is one.

        Only the rules of its owner count, because they publish labels and move requests (decision D107).
        """
        if ctx.get(self._has_any, ONLY) is None:
            return ()
        found = dict(
            rule for to in host_targets(host, namespace) for rule in ctx.find(self._by_host, to.name)
        )
        if own is None:
            trusted = namespace, self._given.mesh.of(ctx).config.root_namespace
            rules = [to for to in found if to.targets[0].name == host or to.targets[0].namespace in trusted]
        else:
            rules = self._given.global_services.traffic.from_owner(ctx, own, list(found))
        applied = self._given.global_services.traffic.rules.in_effect(ctx, namespace, host, rules)
        kept = {(str(rule), name) for rule in applied for name, _ in rule.subsets}
        subsets = (to for rule in rules for to in found[rule] if (to.rule, to.name) in kept)
        return tuple(
            replace(to, is_named=True) if self._named.has(ctx, host, to.name) else to for to in subsets
        )

    def of_name(self, ctx: Context, name: GlobalName, own: ServiceInfo | None) -> tuple[LabelSubset, ...]:
        """Return the subsets of a shared hostname. *own* is the local service whose ordinary name it is."""
        if ctx.get(self._has_any, ONLY) is None or is_per_pod_or_cluster(name.name):
            return ()
        return self.of(
            ctx, name.namespace, name.host, own or self._given.global_services.own_service(ctx, name)
        )

    def _read(self, _ctx: Context, name: str, obj: Attached) -> _Rule | None:
        """Return a DestinationRule with its subsets by Pod labels, or None if it has none."""
        if not name.startswith(f"{DESTINATION_RULE}/"):
            return None
        rule, subsets = read_traffic_object(DESTINATION_RULE, obj, self._given.settings.domain), []
        for subset in obj.spec.get("subsets", ()):
            wanted, policy = dict(subset.get("labels", {})), subset.get("trafficPolicy", {})
            area = Area(
                *(wanted.pop(key, "") for key in (keys.REGION, keys.ZONE, keys.CLUSTER, keys.NETWORK))
            )
            policies = policy, *policy.get("portLevelSettings", ())
            hashes = any("consistentHash" in each.get("loadBalancer", ()) for each in policies)
            if wanted:
                subsets.append(
                    LabelSubset(str(rule), subset.get("name", ""), labels.freeze(wanted), area, hashes)
                )
        return (rule, tuple(subsets)) if subsets else None
