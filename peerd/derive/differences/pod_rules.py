"""Compares what the Pods of a service refuse here with what they refuse in a peer.

Only DENY rules count, and whether there is any ALLOW policy or NetworkPolicy. Whom these admit is up to the
owner in each cluster. A rule that selects only some Pods, such as one version, also counts in a cluster that
has the policy but no such Pod. So the clusters may be at different steps of a rollout.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from peerd.derive.differences.groups import Groups
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodShape
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.network.closed_pods import ClosedPods
from peerd.derive.network.internet_rules import InternetRules
from peerd.derive.network.rules import End
from peerd.derive.policy.conditions import ALLOW, DENY, action_of, conditions_of
from peerd.derive.policy.normal_forms import hash_of
from peerd.derive.policy.single_rules import OF_CALLER, single_rules
from peerd.derive.policy.targets import is_dry_run, scope_of
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.derive.problems import some_of
from peerd.limits import COMPARED_RULES, hit
from peerd.model.authorization import PolicyScope
from peerd.model.dangers import Danger
from peerd.model.differences import ANY_ALLOW, EXCUSES, NO_RULES, Aspect, PodRules, PolicyDigests
from peerd.model.federation import FederatedService
from peerd.model.keys import MAY_DIFFER
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.record import Record, shared

_NOBODY = hash_of(ALLOW, "no rule")
"""ALLOW policies without a single rule refuse every caller, so they count like one more DENY rule."""


class _Policy(Record, frozen=True):
    """What one AuthorizationPolicy refuses."""

    name: str
    rules: frozenset[int]
    names_callers: bool
    admits: bool  # it has an ALLOW rule
    scope: str | None  # the namespace to whose Pods it applies, or "" for the mesh; None if it selects some


class _OwnRules(Record, frozen=True):
    """The rules of a local service. Without Pods, they are those of a Pod with the labels of its selector."""

    key: str  # the resource name of its ordinary name
    where: str
    has_pods: bool  # or machines, ready or not
    is_shared: bool
    has_waypoint: bool
    rules: PodRules
    policies: tuple[_Policy, ...]
    network_policies: tuple[str, ...]  # those that keep it local
    by_address: tuple[str, ...]  # the AuthorizationPolicies that admit some ambient callers by `ipBlocks`
    kept_out: tuple[End, ...]  # the Pods that may reach the internet, but not this service


class Mismatch(NamedTuple):
    """A peer lacks rules of our `policies`, and is closed. Or else it has a `danger`, and stands by."""

    where: str = ""  # our service
    policies: str = ""
    danger: Danger | None = None
    fix: str = "apply the same there"


NO_MISMATCH = Mismatch()
_EXCEPT_GATEWAY = (
    "add that cluster's gateway to the `except` of the egress rule for the internet, and allow its port"
    " 15008 only for Pods that may call there"
)


class PodPolicies:
    """Finds the rules of our Pods for their summary, and compares them with those of an import."""

    def __init__(self, engine: Engine, given: GivenWorkloads, closed: ClosedPods) -> None:
        self._given, self.groups, self.closed = given, Groups(engine, given), closed
        self._internet = InternetRules(engine, given.inputs, closed.ends)
        self._policies = engine.derive("rules by policy", given.inputs.authorizations, self._read)
        self._general = engine.index(
            "rules for all Pods", self._policies, lambda _key, to: () if to.scope is None else (to.scope,)
        )
        shapes = engine.distinct(
            "shapes of pending Pods", (given.inputs.pending_pods,), lambda shape: [shape]
        )
        pending = engine.derive_many("policies of pending Pods", shapes, self._of_pending)
        self._pending = engine.index("pending Pods by service", pending, lambda key, _policies: key[:1])
        self._own = engine.memo("rules of our Pods", self._of_service)

    def announced(self, ctx: Context, service: str) -> PodRules:
        """Return what peers are told about the Pods of `<namespace>/<name>`."""
        own = ctx.ask(self._own, service) if self.closed.has_policies(ctx) else ()
        return own[0].rules if own else NO_RULES

    def mismatch(self, ctx: Context, to: Import, key: str) -> Mismatch:
        """Return how a peer's Pods would judge the calls to the hostname *key* otherwise than ours.

        The name of one cluster or Pod never led to our Pods, and another segment's means another service.
        """
        service, told = to.service, to.service.policies
        if told is None or Aspect.AUTHORIZATION in told.may_differ:
            return NO_MISMATCH
        theirs = _rules_of(service, told)
        if theirs is None or not (theirs.used or self.closed.has_policies(ctx)):
            return NO_MISMATCH
        for own in () if is_per_pod_or_cluster(service.name) else ctx.ask(self._own, service.resource_name):
            if not own.has_pods or not (key == own.key or (own.is_shared and to.origin.same_names)):
                continue
            missing = _missing(own, service, theirs)
            names = [f"AuthorizationPolicy {some_of(missing)}"] if missing else []
            if own.network_policies and told.pods and not theirs.is_isolated:
                names.append(f"NetworkPolicy {some_of(own.network_policies)}")
            callers = () if names or to.is_direct else own.kept_out
            if leaking := self._internet.letting_out(ctx, callers, to.origin.peer):
                found = Mismatch(own.where, f"NetworkPolicy {some_of(leaking)}", fix=_EXCEPT_GATEWAY)
            else:
                found = Mismatch(own.where, " and ".join(names), None if names else _danger(own, to, theirs))
            if (found.policies or found.danger) and not self._is_meant(ctx, own.key):
                return found
        return NO_MISMATCH

    def are_missing(self, ctx: Context, to: Import, key: str) -> bool:
        """Return whether a call to the hostname *key* could skip one of our policies in a peer."""
        return bool(self.mismatch(ctx, to, key).policies)

    def _is_meant(self, ctx: Context, key: str) -> bool:
        info = ctx.get(self._given.hostnames.table, key)
        words = MAY_DIFFER.read(*self._given.with_namespace(ctx, info)) if info else ()
        return any(Aspect.AUTHORIZATION in EXCUSES[word] for word in words)

    def _read(self, ctx: Context, key: str, policy: AuthorizationPolicy) -> _Policy | None:
        given, meta, action = self._given, policy.metadata, action_of(policy)
        is_strict = given.settings.lacks_istiod
        if is_dry_run(policy) or not given.mesh.is_ours(ctx, meta):
            return None
        if not (action in {ALLOW, DENY} or (is_strict and action == "CUSTOM")):
            return None
        mesh, rules = given.mesh.of(ctx), {ANY_ALLOW}
        if action != ALLOW:
            names = given.policies.domains(ctx).names  # with an istiod, all clusters have the first
            domains = names if is_strict else names[:1]
            rules = {rule for to in domains for rule in single_rules(policy, (*names, DEFAULT_DOMAIN), to)}
        scopes = {PolicyScope.GLOBAL: "", PolicyScope.NAMESPACE: meta.namespace}
        scope = None if policy.spec.references else scopes.get(scope_of(policy, mesh.config.root_namespace))
        callers = (to for to in conditions_of(policy) if to.attribute in OF_CALLER and to.values != ("*",))
        admits = action == ALLOW and bool(policy.spec.rules)
        return _Policy(key, frozenset(rules), any(True for _ in callers), admits, scope)

    def _of_service(self, ctx: Context, service: str) -> tuple[_OwnRules, ...]:
        """Return one record, or none if we have no service `<namespace>/<name>`."""
        given, names, (namespace, name) = self._given, self._given.global_services, service.split("/", 1)
        scoped = ctx.get(names.scoped, service)
        ordinary = f"{namespace}/{names.local_host(name, namespace)}"
        info = scoped.info if scoped else ctx.get(given.hostnames.table, ordinary)
        if info is None:
            return ()
        selecting = self._selecting(ctx, info)
        general = (*ctx.find(self._general, namespace), *ctx.find(self._general, ""))
        targeting = given.policies.in_place_of_waypoint(ctx, info.key)
        pods = [
            [*general, *self._named(ctx, (*listed, *targeting))]
            for listed in selecting or [given.policies.listed(ctx, namespace, info.selector)]
        ]
        of_pods = [_rules(policies) for policies in pods]
        on_all, used = frozenset.intersection(*of_pods), frozenset[int]().union(*of_pods)
        rules = PodRules(
            _listed(on_all),
            _listed(used - on_all),
            _listed(_rules(self._perhaps(ctx, info)) - used),
            self.closed.is_isolated(ctx, info),
        )
        walls, kept_out = self.closed.stays_local(ctx, info), self._internet.kept_out(ctx, info)
        if (walls or kept_out) and names.protections.allows_gaps(ctx, info):
            walls, kept_out = [], ()
        own = _OwnRules(
            info.key,
            info.where,
            bool(selecting),
            scoped is not None and scoped.definition is not None,
            info.service.has_waypoint,
            shared(rules),
            tuple({each.name: each for policies in pods for each in policies}.values()),
            tuple(sorted({str(policy.key) for policy in walls})),
            tuple(self.closed.admitting_by_address(ctx, info)),
            kept_out,
        )
        return (own,)

    def _selecting(self, ctx: Context, info: ServiceInfo) -> list[tuple[str, ...]]:
        """Return the policies that select each kind of a service's Pods, also before they have an address."""
        selecting = set(ctx.find(self._pending, info.key))
        for kind in ctx.find(self._given.kinds.kinds, info.key):
            if kind.entry.ports and (kind.has_ztunnel or kind.has_sidecar or kind.is_machine):
                selecting.add(kind.policies)
        return sorted(selecting)

    def _of_pending(
        self, ctx: Context, _key: PodShape, shape: PodShape
    ) -> dict[tuple[str, PodShape], tuple[str, ...]]:
        if not self.closed.has_policies(ctx):
            return {}
        pod = ctx.ask(self._given.endpoints.pod, shape)
        return {(entry.service, shape): pod.policies for entry in pod.services if entry.ports}

    def _perhaps(self, ctx: Context, info: ServiceInfo) -> list[_Policy]:
        """Return the policies that would select a Pod of a service if it had further labels."""
        groups = self.groups.perhaps(ctx, info.object.namespace, info.selector) or ()
        members = (each for group in groups for each in ctx.find(self.groups.members, group.place))
        return self._named(ctx, (each.object.partition("/")[2] for each in members if each.rules))

    def _named(self, ctx: Context, names: Iterable[str]) -> list[_Policy]:
        return [policy for name in names if (policy := ctx.get(self._policies, name))]


def _rules(policies: Sequence[_Policy]) -> frozenset[int]:
    rules = frozenset[int]().union(*(each.rules for each in policies))
    return rules | {_NOBODY} if ANY_ALLOW in rules and not any(each.admits for each in policies) else rules


def _listed(rules: frozenset[int]) -> tuple[int, ...]:
    """Return *rules* for a summary. If they are too many, one digest stands for the DENY rules."""
    if len(rules) > COMPARED_RULES.value:
        hit(COMPARED_RULES)
        rules = rules & {ANY_ALLOW} | {hash_of(sorted(rules - {ANY_ALLOW}))}
    return tuple(sorted(rules))


def _rules_of(service: FederatedService, told: PolicyDigests) -> PodRules | None:
    """Return the rules of a peer's Pods, if it has told them. Release 0.12.0 tells only that it has none."""
    if told.pods is not None:
        return told.pods
    return None if told.has_authorization or service.protection.waypoint_digest else NO_RULES


def _danger(own: _OwnRules, to: Import, theirs: PodRules) -> Danger | None:
    """Return why a peer's Pods may refuse a call that ours admit."""
    meant = f", or the Service has {MAY_DIFFER}=authorization"
    if stricter := own.rules.lacks(theirs):
        what = "a DENY rule" if stricter - {ANY_ALLOW, _NOBODY} else "an ALLOW policy"
        cause = "its Pods admit nobody" if _NOBODY in stricter else f"its Pods have {what} that ours lack"
        return Danger(cause, f"both clusters have the same AuthorizationPolicies{meant}")
    if own.by_address and not to.is_direct:
        cause = f"its gateway hides the addresses that AuthorizationPolicy {some_of(own.by_address)} admits"
        return Danger(cause, f"that policy names these callers by principals or namespaces{meant}")
    return None


def _missing(own: _OwnRules, service: FederatedService, theirs: PodRules) -> list[str]:
    """Return our policies that a call would skip in a peer."""
    missing = theirs.lacks(own.rules)
    if service.waypoint and not own.has_waypoint:
        # Its Pods see only its waypoint, so that must judge the callers.
        missing |= _rules([each for each in own.policies if each.names_callers])
        for at_waypoint in service.protection.enforced.rules[:1]:
            missing -= set(at_waypoint.refusals)
    if not missing:
        return []
    concerned = [each.name for each in own.policies if not missing.isdisjoint(each.rules)]
    return concerned or [each.name for each in own.policies]
