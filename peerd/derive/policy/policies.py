"""The policies that ztunnel gets, and which of them each workload lists (wire-contract §4.7, §4.8).

authorization.py converts one AuthorizationPolicy, and peer_authentication.py converts one PeerAuthentication.
"""

from collections.abc import Iterable, Iterator

from peerd.derive import labels
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import Selection, SelectorIndex
from peerd.derive.local.mesh import ONLY, MeshFacts
from peerd.derive.local.services import ServiceInfo
from peerd.derive.policy.authorization import convert_policy
from peerd.derive.policy.peer_authentication import (
    convert_peer_authentication,
    oldest,
    policies_of,
    refuse_plaintext,
    static_strict_policy,
)
from peerd.derive.policy.service_policies import Converted, ServicePolicies
from peerd.derive.policy.targets import Place, is_dry_run, selector_of
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN, TrustDomains
from peerd.derive.policy.unlisted_domains import accepted_domains
from peerd.derive.problems import keyed, name_of
from peerd.model.authorization import Authorization, PolicyScope
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import TRUST_DOMAIN
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.istio import AuthorizationPolicy, PeerAuthentication
from peerd.model.problems.policies import PolicyProblem
from peerd.model.record import Record

_ISTIOS_ROOT = "istio-system"


class PolicyInfo(Record, frozen=True):
    """A converted policy, its selector, and its problems. Without a selector, no workload lists it."""

    policy: Authorization | None
    selector: labels.Labels
    diagnostics: tuple[Diagnostic, ...]


class Policies:
    """All policies by resource name, and which of them a workload lists."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        services: Collection[str, ServiceInfo],
        *,
        links: Collection[str, Gateway],
    ) -> None:
        self._given = given
        self._mesh = given.mesh
        self._links = engine.index(
            "links by trust domain",
            links,
            lambda _key, link: (TRUST_DOMAIN.read(link.metadata),),
        )
        self._domains = engine.derive("trust domains", given.mesh.facts, self._trust_domains)
        converted = engine.derive("authorization policies", given.inputs.authorizations, self._authorization)
        self.inexact = engine.derive_many("inexact authorization policies", converted, _inexact)
        doubtful = engine.derive_many(
            "doubtful peer authentications", given.inputs.authentications, self._doubtful
        )
        self._selecting = SelectorIndex(engine, "policies by selector", (converted, doubtful), _selection)
        self._admitted = engine.derive("peer authentications", given.inputs.authentications, self._admit)
        self._authenticating = SelectorIndex(
            engine, "peer authentications by selector", (self._admitted,), _authenticated
        )
        general = engine.index(
            "peer authentications without selector",
            self._admitted,
            lambda _key, policy: () if _authenticated(policy) else (policy.metadata.namespace,),
        )
        self._general = engine.derive(
            "peer authentications of namespaces", general, lambda _ctx, _key, policies: oldest(policies)
        )
        everywhere = engine.index("all peer authentications", self._admitted, lambda _key, _policy: (ONLY,))
        derived = engine.derive("converted peer authentications", self._admitted, self._authentication)
        self._services = (
            ServicePolicies(engine, given, services, self._convert) if given.settings.lacks_istiod else None
        )
        self.wire = engine.union(
            "wire policies",
            *([self._services.wire] if self._services else []),
            engine.derive_many("sent authorization policies", converted, _sent),
            engine.derive_many("sent peer authentications", derived, _sent),
            engine.derive_many("sent doubtful peer authentications", doubtful, _sent),
            engine.derive_many("the strict policy", everywhere, self._strict),
        )
        self._unselective = engine.index("policies without a selector", self.wire, _scopes)
        self.diagnostics = (
            *(self._services.diagnostics if self._services else ()),
            engine.derive_many("trust domain diagnostics", self._domains, self._unused_alias),
            engine.derive_many("authorization policy diagnostics", converted, _problems),
            engine.derive_many("peer authentication diagnostics", derived, _problems),
        )

    def at(self, ctx: Context, namespace: str, listed: Iterable[str]) -> list[Authorization]:
        """Return the policies that ztunnel applies to a workload of *namespace* with these *listed* ones."""
        general = (*ctx.find(self._unselective, namespace), *ctx.find(self._unselective, ""))
        return [*filter(None, (ctx.get(self.wire, name) for name in listed)), *general]

    def in_place_of_waypoint(self, ctx: Context, service: str) -> tuple[str, ...]:
        """Return the policies with targets that the Pods of a service enforce, by its resource name."""
        own = ctx.get(self._services.table, service) if self._services else None
        return () if own is None else own.sources

    def replace_waypoint(self, ctx: Context, target: Place) -> bool:
        """Return whether ztunnels enforce the policies of a waypoint's *target*."""
        return self._services is not None and ctx.get(self._services.applied, target) is not None

    def domains(self, ctx: Context) -> TrustDomains:
        return ctx.get(self._domains, ONLY) or TrustDomains(self._mesh.of(ctx).identity_domain)

    def _trust_domains(self, ctx: Context, _key: str, mesh: MeshFacts) -> TrustDomains:
        own = mesh.identity_domain
        is_peers = own != DEFAULT_DOMAIN and bool(ctx.find(self._links, DEFAULT_DOMAIN))
        accepted = tuple(sorted(accepted_domains(ctx, self._given)))
        return TrustDomains(own, mesh.config.trust_domain_aliases, is_peers, accepted)

    def _unused_alias(self, ctx: Context, _key: str, domains: TrustDomains) -> dict[str, Diagnostic]:
        if not domains.default_is_peers or DEFAULT_DOMAIN not in domains.aliases:
            return {}
        place = self._mesh.source(ctx), "data.mesh.trustDomainAliases"
        return keyed([PolicyProblem.TrustDomainAliasUnused(*place, domains.own)])

    def _authorization(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> PolicyInfo | None:
        if not self._mesh.is_ours(ctx, policy.metadata):
            return None
        record, problems = (None, ()) if policy.spec.references else self._convert(ctx, policy)
        problems = (*problems, *_not_for_the_mesh(name_of("AuthorizationPolicy", policy), self._mesh.of(ctx)))
        return PolicyInfo(record, selector_of(policy), problems)

    def _convert(self, ctx: Context, policy: AuthorizationPolicy) -> Converted:
        if not self._mesh.is_ours(ctx, policy.metadata):
            return None, ()
        root = self._mesh.of(ctx).config.root_namespace
        is_strict = self._given.settings.lacks_istiod and not is_dry_run(policy)
        return convert_policy(policy, root, self.domains(ctx), is_strict=is_strict)

    def _admit(self, ctx: Context, key: str, policy: PeerAuthentication) -> PeerAuthentication | None:
        return None if policy.spec.doubtful else self._mesh.admit(ctx, key, policy)

    def _doubtful(self, ctx: Context, _key: str, policy: PeerAuthentication) -> dict[str, PolicyInfo]:
        """Refuse plaintext if a part of *policy* cannot be read, whatever other policies say."""
        if not policy.spec.doubtful or not self._mesh.is_ours(ctx, policy.metadata):
            return {}
        record = refuse_plaintext(policy, self._mesh.of(ctx).config.root_namespace)
        return {record.resource_name: PolicyInfo(record, selector_of(policy), ())}

    def _inherited(self, ctx: Context, namespace: str, root: str) -> tuple[PeerAuthentication, ...]:
        """Return the PeerAuthentications from which workloads in *namespace* may inherit their mode."""
        return tuple(filter(None, (ctx.get(self._general, each) for each in (namespace, root))))

    def _authentication(self, ctx: Context, _key: str, policy: PeerAuthentication) -> PolicyInfo:
        mesh = self._mesh.of(ctx)
        root = mesh.config.root_namespace
        policies = self._inherited(ctx, policy.metadata.namespace, root)
        record, problems = convert_peer_authentication(policy, policies, root)
        problems = (*problems, *_not_for_the_mesh(name_of("PeerAuthentication", policy), mesh))
        return PolicyInfo(record, (), problems)

    def _strict(
        self, ctx: Context, _key: str, _policies: tuple[PeerAuthentication, ...]
    ) -> dict[str, Authorization]:
        policy = static_strict_policy(self._mesh.of(ctx).config.root_namespace)
        return {policy.resource_name: policy}

    def listed(self, ctx: Context, namespace: str, marks: labels.Labels) -> tuple[str, ...]:
        """Return the policies that select a workload, followed by the workload's mTLS policy."""
        root = self._mesh.of(ctx).config.root_namespace
        all_labels = dict(marks)
        names = [
            info.policy.resource_name
            for place in dict.fromkeys((namespace, root))
            for info in self._selecting.find(ctx, place, all_labels)
            if info.policy is not None
        ]
        if self._services is not None:
            names += (
                to.policy.resource_name for to in self._services.selecting.find(ctx, namespace, all_labels)
            )
        authentications = (
            *self._authenticating.find(ctx, namespace, all_labels),
            *self._inherited(ctx, namespace, root),
        )
        return (*sorted(names), *policies_of(namespace, all_labels, authentications, root))


def _not_for_the_mesh(where: str, mesh: MeshFacts) -> tuple[Diagnostic, ...]:
    """Warn about a policy in istio-system if peerd falls back to a different root namespace.

    Istio may treat istio-system as the root namespace, so the policy may be meant for the whole mesh.
    """
    root = mesh.config.root_namespace
    if mesh.root_is_named or root == _ISTIOS_ROOT or where.split("/")[1] != _ISTIOS_ROOT:
        return ()
    return (PolicyProblem.NotTheRootNamespace(where, "metadata.namespace", root),)


def _sent(_ctx: Context, _key: str, info: PolicyInfo) -> dict[str, Authorization]:
    return {} if info.policy is None else {info.policy.resource_name: info.policy}


def _problems(_ctx: Context, _key: str, info: PolicyInfo) -> dict[str, Diagnostic]:
    return keyed(info.diagnostics)


def _inexact(_ctx: Context, _key: str, info: PolicyInfo) -> dict[str, bool]:
    """Return the name of a policy if it has a problem.

    A policy with a problem may differ from what its author wrote.
    """
    return {info.policy.resource_name: True} if info.policy is not None and info.diagnostics else {}


def _selection(info: PolicyInfo) -> Selection | None:
    return None if info.policy is None or not info.selector else (info.policy.namespace, info.selector)


def _authenticated(policy: PeerAuthentication) -> Selection | None:
    """Return the selected namespace and labels; None if the policy is for a whole namespace or the mesh."""
    selector = selector_of(policy)
    return (policy.metadata.namespace, selector) if selector else None


def _scopes(_key: str, policy: Authorization) -> Iterator[str]:
    """Yield the namespace to whose workloads *policy* applies; empty for the whole mesh."""
    if policy.scope is not PolicyScope.WORKLOAD_SELECTOR:
        yield policy.namespace if policy.scope is PolicyScope.NAMESPACE else ""
