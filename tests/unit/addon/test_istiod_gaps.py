"""Where istiod serves the ztunnels, peerd says which policies may not take effect there."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders.attached import CLIENT, ORDINARY, SERVER, attached, policy, reviews
from tests.support.rigs.explained import Mesh, outcome

DENY_ALL = attached("AuthorizationPolicy", selector={}, action="DENY", rules=[{}])
STRICT = attached("PeerAuthentication", namespace="istio-system", selector={}, mtls={"mode": "STRICT"})


def judged(mode, *objects, version=()):
    """Return the problems of the policies, and what `explain` says of a call."""
    mesh = Mesh(mode=mode, east=[CLIENT, SERVER, reviews(behind="none"), *objects])
    east = mesh.clusters["east"]
    east.apply([IstiodChange(IstiodFlags(safe=True, istiods=(Istiod("", version, has_flags=True),)))])
    problems = (each for each in east.diagnostics.values() if each.object.endswith("/rule"))
    codes = [each.code for each in problems if each.code != "PolicyRefusesPeers"]
    return codes, outcome(mesh.explain(ORDINARY)).split()[0]


@pytest.mark.provokes("SelectorEmpty")
@pytest.mark.parametrize(
    ("open_", "fixed"), [((1, 30, 9), (1, 30, 10)), ((1, 31, 5), (1, 31, 6)), ((), (1, 32, 2))]
)
def test_an_empty_selector_is_reported_only_next_to_an_istiod_that_ignores_it(open_, fixed):
    assert judged(RunMode.ADDON, DENY_ALL, STRICT, version=open_) == (["SelectorEmpty"] * 2, "suspect")
    assert judged(RunMode.ADDON, DENY_ALL, STRICT, version=fixed) == ([], "failed")
    assert judged(RunMode.STANDALONE, DENY_ALL, STRICT, version=open_) == ([], "failed")


@pytest.mark.provokes("IstiodMayDropCondition")
@pytest.mark.parametrize(
    "rule",
    [
        {"source": {"trustDomains": ["*.local"]}},
        {"when": {"key": "source.serviceAccount", "values": ["client"]}},
    ],
)
def test_a_condition_that_only_peerd_is_known_to_enforce_is_reported(rule):
    allow = policy(action="ALLOW", **rule)
    assert judged(RunMode.ADDON, allow) == (["IstiodMayDropCondition"], "unknown")
    assert judged(RunMode.STANDALONE, allow) == ([], "works")


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ({"paths": ["/admin"]}, "suspect"),
        ({"source": {"namespaces": ["shop"]}, "paths": ["/admin"]}, "suspect"),
        ({"source": {"namespaces": ["other"]}, "paths": ["/admin"]}, "works"),
        ({"ports": ["1"], "paths": ["/admin"]}, "works"),
    ],
)
def test_explain_knows_that_newer_ztunnels_enforce_a_denial_of_http_attributes(rule, expected):
    """Since 1.31.6, ztunnel refuses each connection that meets the rest of the rule."""
    assert judged(RunMode.ADDON, policy(**rule)) == (["RulePartlyEnforced"], expected)
