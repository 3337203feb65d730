"""With the rules that `join` adds, istiod follows a takeover, and no further Service is exported."""

from itertools import product

import pytest

from peerd.derive.names.scope import is_global_by_rule, read_reach
from peerd.derive.names.takeover_rules import TAKEOVER_RULES
from peerd.model.key import BareMetadata
from peerd.model.keys import SCOPE, TAKEOVER
from peerd.operate.join.scope_rules import with_rules
from tests.support.rigs.addon import PROFILE, mesh_of, ours
from tests.support.rigs.clusters import config_map

LABELS = [
    {name: value for name, value in ((SCOPE.name, scope), (TAKEOVER.name, takeover)) if value}
    for scope in ("", "global", "global-only", "segment", "cluster")
    for takeover in ("", "true", "false")
]


def test_the_rules_select_each_service_that_is_taken_over():
    """They select one more: with the label in a Namespace of scope `cluster`. peerd gives it no endpoints."""
    for own, above in product(LABELS, LABELS):
        reach = read_reach(BareMetadata(labels=own), BareMetadata(labels=above))
        if not (reach.opted_out and SCOPE.name not in own):
            assert is_global_by_rule(own, above, TAKEOVER_RULES) == reach.takeover, (own, above)


@pytest.mark.parametrize(
    ("labels", "is_exported"), [({TAKEOVER.name: "true"}, False), ({SCOPE.name: "global-only"}, True)]
)
def test_a_takeover_reaches_the_peers_and_exports_only_what_the_scope_says(labels, is_exported):
    mesh = mesh_of(ours(labels), config_map(with_rules(PROFILE)))
    assert (mesh.percent(), mesh.of_envoys()) == ({"west": 50, "north": 50}, {"west": 2, "north": 2})
    assert bool(mesh.east.exports) == is_exported
    assert mesh.east.codes("Service/shop/reviews") == []
