"""Each problem that a cluster without an istiod can have comes with a fix that works there.

Fixes that are put together at run time are judged by `rigs/clusters.py`, in every test of derivation. That
also fails if such a cluster reports a problem that is excused here.
"""

import pytest

from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.catalogue import AREAS, PROBLEMS
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.problems.waypoints import WaypointProblem
from tests.support.oracles.advice import needs_istiod

# These arise only with an istiod, or with a waypoint that runs already.
EXCUSED = {
    *(
        each.code
        for area in (AddonProblem, IstiodProblem, SubsetProblem, WaypointProblem)
        for each in AREAS[area]
    ),
    "CannotJoin",
    "GatewayRefusesWaypoint",
    "IngressTakesBridge",
    "PeerRefusesIngress",
    "SharesAcrossNetworks",
    "WaypointHasNoBackend",
    "WaypointStaysLocal",
}


def test_no_fix_asks_a_cluster_without_an_istiod_for_what_needs_one():
    fixes = {code: each.without_istiod or each.fix for code, each in PROBLEMS.items() if code not in EXCUSED}
    assert {code: fix for code, fix in fixes.items() if needs_istiod(fix)} == {}


@pytest.mark.parametrize("code", ["AllowRuleNeedsWaypoint", "PolicyWithoutWaypoint", "ExternalNameNotGlobal"])
def test_the_judge_finds_the_advice_of_a_waypoint(code):
    assert needs_istiod(PROBLEMS[code].fix)
