"""Reports the policies that an istiod may not give to its ztunnels as peerd reads them."""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.policy.conditions import ACCOUNT, TRUST_DOMAIN, conditions_of
from peerd.derive.policy.targets import selector_of
from peerd.derive.policy.unlisted_domains import accepted_domains
from peerd.derive.problems import keyed, name_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RemotePeer
from peerd.model.istio_faults import IGNORES_EMPTY_SELECTORS
from peerd.model.kube.istio import AuthorizationPolicy, PeerAuthentication
from peerd.model.problems.identity import IdentityProblem
from peerd.model.problems.policies import PolicyProblem


class IstiodGaps:
    """Keeps the warnings in `diagnostics`."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._given, self._mesh = given, given.mesh
        self._flags = given.inputs.istiod
        self.diagnostics = (
            engine.derive_many("authorizations that istiod misses", given.inputs.authorizations, self._rules),
            engine.derive_many("mTLS modes that istiod misses", given.inputs.authentications, self._modes),
            engine.derive_many("links of unlisted trust domains", given.peers.table, self._unlisted),
        )

    def _unlisted(self, ctx: Context, key: str, peer: RemotePeer) -> dict[str, Diagnostic]:
        """Report a peer on our network that can call, as istiod lacks the rule of unlisted_domains.py."""
        if (
            peer.trust_domain in accepted_domains(ctx, self._given)
            or peer.network != self._mesh.of(ctx).network
        ):
            return {}
        return keyed(
            [IdentityProblem.UnlistedMayCall(f"Gateway/{key}", keys.TRUST_DOMAIN.field, peer.trust_domain)]
        )

    def _rules(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Diagnostic]:
        if policy.spec.references or not ctx.ask(self._mesh.selected, policy.metadata.namespace):
            return {}
        where, selector = name_of("AuthorizationPolicy", policy), policy.spec.selector
        # No istiod that we ran passes these on. A patched one may refuse more callers instead.
        problems = keyed(
            PolicyProblem.IstiodMayDropCondition(where, each.field, each.name)
            for each in conditions_of(policy)
            if each.attribute == TRUST_DOMAIN or each.name == ACCOUNT
        )
        is_empty = selector is not None and selector.match_labels is None
        return problems | self._empty_selector(ctx, where) if is_empty else problems

    def _modes(self, ctx: Context, _key: str, policy: PeerAuthentication) -> dict[str, Diagnostic]:
        is_empty = policy.spec.selector is not None and not selector_of(policy)
        if not is_empty or policy.metadata.namespace != self._mesh.of(ctx).config.root_namespace:
            return {}
        return self._empty_selector(ctx, name_of("PeerAuthentication", policy))

    def _empty_selector(self, ctx: Context, where: str) -> dict[str, Diagnostic]:
        flags = ctx.get(self._flags, ONLY)
        is_ignored = IGNORES_EMPTY_SELECTORS.affects_any(
            each.version for each in (flags.istiods if flags else ())
        )
        return keyed([PolicyProblem.SelectorEmpty(where, "spec.selector")] if is_ignored else [])
