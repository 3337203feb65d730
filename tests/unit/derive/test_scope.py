"""Labels that set a service's scope: which label wins, how to opt out, and wrong values."""

import pytest

from peerd.derive.names.scope import LOCAL_ONLY, Reach, read_reach
from peerd.model.federation import FederationScope
from peerd.model.key import BareMetadata
from peerd.model.kube.meta import LabelSelector
from peerd.model.mesh import MeshConfig, ScopeRule

SCOPE, TAKEOVER = "solo.io/service-scope", "solo.io/service-takeover"
GLOBAL = FederationScope.GLOBAL


def reach(own, inherited, rules):
    return read_reach(BareMetadata(own), BareMetadata(inherited), rules)


@pytest.mark.parametrize(
    ("own", "inherited", "expected"),
    [
        ({}, {}, Reach()),
        ({SCOPE: "global"}, {}, Reach(GLOBAL)),
        ({SCOPE: "global", TAKEOVER: "true"}, {}, Reach(GLOBAL, takeover=True)),
        ({SCOPE: "global-only"}, {}, Reach(GLOBAL, takeover=True)),
        ({SCOPE: "segment"}, {}, Reach(FederationScope.SEGMENT)),
        ({SCOPE: "cluster"}, {SCOPE: "global"}, LOCAL_ONLY),
        ({SCOPE: "cluster", TAKEOVER: "true"}, {}, LOCAL_ONLY),
        ({}, {SCOPE: "global"}, Reach(GLOBAL)),
        ({SCOPE: "segment"}, {SCOPE: "global"}, Reach(FederationScope.SEGMENT)),
        ({}, {SCOPE: "global", TAKEOVER: "true"}, Reach(GLOBAL, takeover=True)),
        ({TAKEOVER: "false"}, {SCOPE: "global", TAKEOVER: "true"}, Reach(GLOBAL)),
        ({TAKEOVER: "true"}, {}, Reach(takeover=True)),
        ({SCOPE: "namespace"}, {SCOPE: "global"}, LOCAL_ONLY),
        ({"solo.io/service-scop": "cluster"}, {SCOPE: "global"}, LOCAL_ONLY),
        ({SCOPE: "Global"}, {SCOPE: "global"}, Reach(GLOBAL)),
        ({SCOPE: "Global"}, {}, Reach()),
        ({TAKEOVER: "no"}, {SCOPE: "global", TAKEOVER: "true"}, Reach(GLOBAL)),
        ({"istio.io/global": "true"}, {}, Reach(GLOBAL, takeover=True, by_rule=True)),
        ({"istio.io/global": "true", SCOPE: "cluster"}, {}, LOCAL_ONLY),
        ({"istio.io/global": "true", SCOPE: "global"}, {}, Reach(GLOBAL, takeover=True)),
        ({"istio.io/global": "true"}, {SCOPE: "segment"}, Reach(FederationScope.SEGMENT, takeover=True)),
        ({"istio.io/global": "false"}, {}, LOCAL_ONLY),
        ({"istio.io/global": "false"}, {SCOPE: "global-only"}, LOCAL_ONLY),
        ({"istio.io/global": "False"}, {SCOPE: "global", TAKEOVER: "true"}, LOCAL_ONLY),
        ({"istio.io/global": "false", TAKEOVER: "true"}, {SCOPE: "global"}, Reach(takeover=True)),
        ({"istio.io/global": "false", SCOPE: "global"}, {}, Reach(GLOBAL)),
    ],
)
def test_the_service_wins_over_the_namespace_and_a_rule_widens_no_scope(own, inherited, expected):
    assert reach(own, inherited, MeshConfig().service_scope_configs) == expected


def test_one_global_rule_is_enough_despite_local_rules():
    """A service is local unless a rule says GLOBAL (wire-contract §4.4)."""
    rules = (
        ScopeRule(LabelSelector({"team": "a"}), LabelSelector(), "LOCAL"),
        ScopeRule(LabelSelector(), LabelSelector({"x": "y"}), "GLOBAL"),
    )
    assert reach({"x": "y"}, {}, rules).scope is GLOBAL
    assert reach({"x": "y"}, {"team": "a"}, rules).scope is GLOBAL
    assert reach({}, {"team": "a"}, rules) == Reach()
    assert reach({}, {}, rules) == Reach()
