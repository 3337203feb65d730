"""A cluster without ztunnels joins and leaves."""

import pytest

from tests.support.fakes.running_istio import Meshes, recorded, self_signed
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, LEAVE, apart, flags, steps, succeed

AMBIENT = "PILOT_ENABLE_AMBIENT"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


@pytest.fixture
def east(meshes):
    trees = [tree for tree in recorded("default", {AMBIENT: "UNUSED"}) if tree["kind"] != "DaemonSet"]
    cluster = meshes.add("east", *trees, self_signed("east"))
    apart(meshes, "west")
    return cluster


def test_istiod_gets_the_flag_for_ambient_and_the_gateway_the_port_for_sidecars(meshes, east):
    output = succeed(meshes, JOIN)
    assert flags(east)[AMBIENT] == "true"
    assert east.releases["peering"]["eastwest"]["sidecars"] is True
    assert "sidecars" not in meshes.clusters["west"].releases["peering"]["eastwest"]
    assert "Restart the ztunnels" not in steps(output)
    assert says(output, "join.restart-sidecars", "east")
    assert says(succeed(meshes, "join --contexts east,west"), "join.nothing-to-do")
    succeed(meshes, LEAVE)
    assert AMBIENT not in flags(east)


def test_leave_keeps_the_flag_for_ztunnels_that_came_later(meshes, east):
    succeed(meshes, JOIN)
    for tree in recorded("default"):
        if tree["kind"] == "DaemonSet":
            east.api.put(tree)
    succeed(meshes, LEAVE)
    assert flags(east)[AMBIENT] == "true"
    assert "AMBIENT_ENABLE_MULTI_NETWORK" not in flags(east)
