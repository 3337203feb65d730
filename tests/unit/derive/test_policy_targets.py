"""A waypoint's policy for a global Service does not apply to calls from other clusters. This is reported."""

import pytest

from peerd.model.mode import RunMode
from tests.support.rigs.clusters import Cluster, namespace, service, system
from tests.unit.derive.builders import GLOBAL, manifest, waypoint

USES_WAYPOINT = {"istio.io/use-waypoint": "wp"}
SERVICE = {"kind": "Service", "name": "reviews"}
ENTRY = {"group": "networking.istio.io", "kind": "ServiceEntry", "name": "autogen.shop.reviews"}


@pytest.mark.parametrize(
    ("targets", "labels", "reported"),
    [
        ([SERVICE], GLOBAL | USES_WAYPOINT, True),
        ([SERVICE, ENTRY], GLOBAL | USES_WAYPOINT, False),
        ([SERVICE], USES_WAYPOINT, False),
        ([SERVICE], GLOBAL, False),
        ([{"kind": "Gateway", "name": "wp"}], GLOBAL | USES_WAYPOINT, False),
    ],
    ids=["service", "both", "not global", "no waypoint", "the waypoint itself"],
)
def test_a_policy_that_remote_calls_bypass_is_reported(targets, labels, reported):
    policy = manifest("AuthorizationPolicy", "no", {"targetRefs": targets})
    objects = [system("east"), namespace("shop"), waypoint(), service("reviews", labels), policy]
    problems = Cluster("east", objects, mode=RunMode.SPLIT).diagnostics.values()
    problems = [each for each in problems if each.object == "AuthorizationPolicy/shop/no"]
    assert len(problems) == reported
    for problem in problems:
        assert "calls from other clusters: they call reviews.shop.mesh.internal" in problem.message
        assert problem.fix == "add ServiceEntry autogen.shop.reviews"
