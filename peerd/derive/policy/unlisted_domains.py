"""The rule by which ztunnels refuse the callers of trust domains that this cluster does not accept (D63).

A ztunnel admits every certificate that has a placeholder in its trust domain, and the caller's cluster adds
these. Our gateway checks the caller's own trust domain, but on a flat network no call passes it.
"""

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.model.authorization import Action, Authorization, Clause, Match, MatchKind, Rule, StringMatch
from peerd.model.federation import PeerInfo, Trust

NAME = "peerd_unlisted_trust_domains"
"""No AuthorizationPolicy can have this name."""


def accepted_domains(ctx: Context, given: Given) -> set[str]:
    facts, trust = given.mesh.of(ctx), ctx.get(given.inputs.trust, ONLY)
    return {
        facts.identity_domain,
        *facts.config.trust_domain_aliases,
        *(name for each in facts.config.ca_certificates for name in each.trust_domains),
        *(each.name for each in (trust.listed if trust else ())),
    }


def unlisted_domains(
    engine: Engine, given: Given, info: Collection[str, PeerInfo]
) -> Collection[str, Authorization]:
    """Return the rule. There is none in a cluster of the default trust domain without a link or a gateway."""

    def rule(ctx: Context, _key: str, _trust: Trust) -> dict[str, Authorization]:
        accepted, own = accepted_domains(ctx, given), ctx.get(info, ONLY)
        if accepted == {DEFAULT_DOMAIN} and not (own and (own.addresses or own.links)):
            return {}
        match = Match(
            principals=(StringMatch(MatchKind.PRESENCE),),  # plain text is up to PeerAuthentication
            not_principals=tuple(StringMatch(MatchKind.PREFIX, f"{name}/") for name in sorted(accepted)),
        )
        namespace = given.mesh.of(ctx).config.root_namespace
        policy = Authorization(NAME, namespace, action=Action.DENY, rules=(Rule((Clause((match,)),)),))
        return {policy.resource_name: policy}

    return engine.derive_many("rule against unlisted trust domains", given.inputs.trust, rule)
