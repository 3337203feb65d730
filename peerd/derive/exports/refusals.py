"""Policies because of which an exported service admits no caller from another cluster.

Behind a waypoint, Pods see only the waypoint's identity. So services with a waypoint are not judged.
"""

from collections.abc import Iterable, Sequence

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.admission import Callers, refusing
from peerd.derive.policy.service_policies import PREFIX
from peerd.derive.problems import keyed
from peerd.model.authorization import Action, Authorization
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RemotePeer, Trust
from peerd.model.printable import some
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.policies import PolicyProblem
from peerd.model.record import Record


class Refusal(Record, frozen=True):
    """The policies of one service that are at fault.

    With an `obstacle`, they refuse all peers. Otherwise they refuse the trust domain `domain`.
    """

    service: str  # `<kind>/<namespace>/<name>`
    policies: tuple[str, ...]
    obstacle: Diagnostic | None = None
    domain: str = ""


class Refusals:
    """`table` has a Refusal under the `<namespace>/<name>` of each service that has one."""

    def __init__(self, engine: Engine, given: GivenWorkloads, scoped: Collection[str, ScopedService]) -> None:
        self.scoped = scoped
        self._mesh = given.mesh
        self._listed = engine.derive("listed trust domains", given.inputs.trust, _listed)
        self._endpoints = given.kinds
        self._policies = given.policies
        domains = engine.distinct("trust domains of peers", (given.peers.table,), _domain)
        self._domains = engine.index("all trust domains of peers", domains, lambda _key, _domain: (ONLY,))
        self.table = engine.derive("refusals", scoped, self._refusal)
        by_policy = engine.index("refusals by policy", self.table, lambda _key, refusal: refusal.policies)
        self.diagnostics = (engine.derive_many("diagnostics of refusing policies", by_policy, _of_policy),)

    def _refusal(self, ctx: Context, key: str, scoped: ScopedService) -> Refusal | None:
        if waypoints_of(scoped.info):
            return None
        kinds = [kind for kind in ctx.find(self._endpoints.kinds, scoped.info.key) if kind.has_ztunnel]
        targets = [
            (policies, port.target_port)
            for kind, policies in ((to, self._policies.at(ctx, to.namespace, to.policies)) for to in kinds)
            for port in kind.entry.ports
        ]
        if not any(policies for policies, _ in targets):
            return None
        where, domains = f"{scoped.info.source}/{key}", ctx.find(self._domains, ONLY)
        if refusers := _refusers(targets, domains):
            return Refusal(
                where,
                policy_names(refusers),
                _obstacle(where, refusers, domains, [port for _, port in targets]),
            )
        # A cluster that is listed may call us without a link from our side.
        others = {*domains, *(ctx.get(self._listed, ONLY) or ())} - {self._mesh.of(ctx).identity_domain}
        for domain in sorted(others):
            refusers = _refusers(targets, [domain])
            if refusers and all(each.action is Action.ALLOW for each in refusers):
                return Refusal(where, policy_names(refusers), domain=domain)
        return None


def _refusers(
    targets: Sequence[tuple[list[Authorization], int]], domains: Sequence[str]
) -> list[Authorization]:
    """Return the policies at fault if no caller is admitted at any port of any endpoint."""
    refusers: list[Authorization] = []
    for policies, port in targets:
        for domain in domains:
            here = refusing(policies, Callers(domain, port))
            if not here:
                return []
            refusers += here
    # A policy without rules only sets the default, so the mistake is more likely in another.
    return [policy for policy in refusers if policy.rules] or refusers


def _obstacle(
    where: str, policies: Sequence[Authorization], domains: Sequence[str], ports: Iterable[int]
) -> Diagnostic:
    names, numbers = some(policy_names(policies)), some([str(port) for port in sorted(set(ports))])
    if any(policy.action is Action.DENY for policy in policies):
        return ReachProblem.PeersDenied(where, "spec.selector", names, some(domains))
    return ReachProblem.PeersNotAllowed(where, "spec.selector", names, domains[0], numbers)


def _of_policy(_ctx: Context, policy: str, refusals: Sequence[Refusal]) -> dict[str, Diagnostic]:
    place, problems = (f"AuthorizationPolicy/{policy}", "spec.rules"), []
    if refused := [each.obstacle for each in refusals if each.obstacle is not None]:
        services = some([each.object for each in refused])
        problems.append(PolicyProblem.PolicyRefusesPeers(*place, services, refused[0].fix))
    if domain := min((each.domain for each in refusals if each.domain), default=""):
        services = some([each.service for each in refusals if each.domain == domain])
        problems.append(PolicyProblem.PolicyRefusesTrustDomain(*place, domain, services))
    return {} if PREFIX in policy else keyed(problems)


def _listed(_ctx: Context, _key: str, trust: Trust) -> tuple[str, ...]:
    return tuple(each.name for each in trust.listed)


def policy_names(policies: Iterable[Authorization]) -> tuple[str, ...]:
    return tuple(sorted({policy.resource_name for policy in policies}))


def _domain(peer: RemotePeer) -> list[str]:
    return [] if peer.self_peer else [peer.trust_domain]
