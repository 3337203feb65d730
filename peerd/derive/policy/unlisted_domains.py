"""The rule by which ztunnels refuse the callers of trust domains that this cluster does not accept (D63).

A ztunnel admits every certificate that has a placeholder in its trust domain, and the caller's cluster adds
these. Our gateway checks the caller's own trust domain, but on a flat network no call passes it.
"""

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.model.authorization import Action, Authorization, Clause, Match, MatchKind, Rule, StringMatch
from peerd.model.federation import PeerInfo, RemotePeer, Trust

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


class UnlistedDomains:
    """`rule` is empty in a cluster of the default trust domain that has no link and no east-west gateway."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        peers: Collection[str, RemotePeer],
        info: Collection[str, PeerInfo],
    ) -> None:
        self._given = given
        self._info = info
        self._links = engine.aggregate("number of links", (peers,), lambda _key, _peer: ((ONLY, 1),))
        self.rule = engine.derive_many("rule against unlisted trust domains", given.inputs.trust, self._rule)

    def _rule(self, ctx: Context, _key: str, _trust: Trust) -> dict[str, Authorization]:
        accepted, info = accepted_domains(ctx, self._given), ctx.get(self._info, ONLY)
        has_gateway = info is not None and bool(info.addresses)
        if accepted == {DEFAULT_DOMAIN} and not has_gateway and ctx.get(self._links, ONLY) is None:
            return {}
        match = Match(
            principals=(StringMatch(MatchKind.PRESENCE),),  # plain text is up to PeerAuthentication
            not_principals=tuple(StringMatch(MatchKind.PREFIX, f"{name}/") for name in sorted(accepted)),
        )
        namespace = self._given.mesh.of(ctx).config.root_namespace
        policy = Authorization(NAME, namespace, action=Action.DENY, rules=(Rule((Clause((match,)),)),))
        return {policy.resource_name: policy}
