"""What a Service is told about an ingress gateway that should use its waypoint."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.reported import Reported
from tests.support.rigs.clusters import service
from tests.support.rigs.routing import (
    SERVICE,
    Mesh,
    behind_waypoint,
)
from tests.unit.derive.builders import GLOBAL


@pytest.mark.provokes("IngressCannotUseWaypoint")
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_a_service_is_told_that_an_ingress_cannot_use_its_waypoint_for_the_global_name(mode):
    mesh = Mesh([*behind_waypoint("east"), IstiodChange(IstiodFlags(True))], mode=mode)
    assert "IngressCannotUseWaypoint" not in mesh.east.codes(SERVICE)
    labels = {**GLOBAL, "istio.io/use-waypoint": "wp", "istio.io/ingress-use-waypoint": "true"}
    mesh.east.apply([service("reviews", labels, ports=[{"name": "http", "port": 80}])])
    problem = Reported("IngressCannotUseWaypoint", "reviews.shop.mesh.internal")
    assert (problem in mesh.east.problems(SERVICE)) is mode.has_istiod
    if mode is RunMode.ADDON:  # the entry of a TCP port has an address to ask for
        mesh.east.apply([service("reviews", labels, ports=[{"name": "tcp", "port": 80}])])
        assert problem not in mesh.east.problems(SERVICE)
