"""The rule by which ztunnels refuse the callers of trust domains that this cluster does not accept (D63).

A ztunnel admits every certificate that has a placeholder in its trust domain, and the caller's cluster adds
these. Our gateway checks the caller's own trust domain, but on a flat network no call passes it.
"""

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import Mesh
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.model.authorization import Action, Authorization, Clause, Match, MatchKind, Rule, StringMatch
from peerd.model.federation import RemotePeer, Trust

NAME = "peerd_unlisted_trust_domains"
"""No AuthorizationPolicy can have this name."""


def unlisted_domains(
    engine: Engine, mesh: Mesh, trust: Collection[str, Trust], peers: Collection[str, RemotePeer]
) -> Collection[str, Authorization]:
    """Return a table with the rule. It is empty in a cluster that knows only Istio's default trust domain."""
    linked = engine.aggregate(
        "links by whether their trust domain is the default",
        (peers,),
        lambda _key, peer: ((peer.trust_domain == DEFAULT_DOMAIN, 1),),
    )

    def rule(ctx: Context, _key: str, trusted: Trust) -> dict[str, Authorization]:
        facts = mesh.of(ctx)
        accepted = {
            facts.identity_domain,
            *facts.config.trust_domain_aliases,
            *(name for each in facts.config.ca_certificates for name in each.trust_domains),
            *(each.name for each in trusted.listed),
        }
        if accepted == {DEFAULT_DOMAIN} and ctx.get(linked, key=False) is None:
            return {}
        match = Match(
            principals=(StringMatch(MatchKind.PRESENCE),),  # plain text is up to PeerAuthentication
            not_principals=tuple(StringMatch(MatchKind.PREFIX, f"{name}/") for name in sorted(accepted)),
        )
        rules = (Rule((Clause((match,)),)),)
        policy = Authorization(NAME, facts.config.root_namespace, action=Action.DENY, rules=rules)
        return {policy.resource_name: policy}

    return engine.derive_many("rule against unlisted trust domains", trust, rule)
