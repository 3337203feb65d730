"""The rules of `serviceScopeConfigs` by which istiod follows a takeover.

istiod gives remote endpoints only to a Service that one of its rules selects. Any other rule also makes peerd
export the Service. These do not, because a takeover asks only for calls to other clusters.
"""

from collections.abc import Iterable

from peerd.model.keys import SCOPE, TAKEOVER
from peerd.model.kube.meta import LabelRequirement, LabelSelector
from peerd.model.mesh import ScopeRule

_ALL = LabelSelector()
_ASKS, _GLOBAL_ONLY = {TAKEOVER.name: "true"}, {SCOPE.name: "global-only"}
_NOT_LOCAL = LabelRequirement(SCOPE.name, "NotIn", ("cluster",))
_NO_SCOPE, _NO_TAKEOVER = (LabelRequirement(key.name, "DoesNotExist") for key in (SCOPE, TAKEOVER))

TAKEOVER_RULES = (
    ScopeRule(_ALL, LabelSelector(_ASKS, (_NOT_LOCAL,)), "GLOBAL"),
    ScopeRule(LabelSelector(_ASKS), LabelSelector({}, (_NOT_LOCAL, _NO_TAKEOVER)), "GLOBAL"),
    ScopeRule(_ALL, LabelSelector(_GLOBAL_ONLY), "GLOBAL"),
    ScopeRule(LabelSelector(_GLOBAL_ONLY), LabelSelector({}, (_NO_SCOPE,)), "GLOBAL"),
)
"""Clusters have these rules in their mesh configuration, so peerd must recognize them in every release."""


def sharing_rules(rules: Iterable[ScopeRule]) -> tuple[ScopeRule, ...]:
    """Return the *rules* that export the Services which they select."""
    return tuple(rule for rule in rules if rule not in TAKEOVER_RULES)
