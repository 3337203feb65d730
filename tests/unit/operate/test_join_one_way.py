"""`join` keeps the calls of a one-way link through an upgrade, and ends those of a stranger."""

import pytest
from msgspec.structs import replace

from peerd.model.audience import KnownCluster
from peerd.model.keys import LINKED_FROM
from peerd.operate import links
from peerd.operate.trees import annotation
from tests.support.builders.audiences import key_of
from tests.support.fakes.running_istio import SYSTEM, Meshes
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, succeed

JOIN_ALL = JOIN.replace("east,west", "east,west,north")
UPGRADE = JOIN_ALL.replace("peerd:1", "peerd:2") + " --no-link-joined"


@pytest.fixture
def meshes(monkeypatch):
    async def connected(side):
        return {"south"} if side.name == "west" else set()

    monkeypatch.setattr("peerd.operate.lost_access.connected_clusters", connected)
    return Meshes(monkeypatch)


def linked_from(cluster):
    return annotation(cluster.api.objects("Namespace")["", SYSTEM], LINKED_FROM.name) or None


def test_an_upgrade_admits_a_named_one_way_caller_first_and_names_the_others(meshes):
    """North links to west one way. So does south, whose context is not named."""
    east, west, north = apart(meshes, "east", "west", "north")
    succeed(meshes, JOIN_ALL)
    west.api.delete("Gateway", SYSTEM, "north")
    image, admitted_before = str(west.releases["peerd"]["image"]), []
    write = meshes.before_write

    def before_write():
        if str(west.releases["peerd"]["image"]) == image:
            admitted_before.append(linked_from(west))
        write()

    meshes.before_write = before_write
    plan = " ".join(succeed(meshes, UPGRADE).split())
    assert says(plan, "join.keep-one-way", "west", "north")
    assert says(plan, "join.may-refuse", "west", "south")
    assert str(west.releases["peerd"]["image"]) != image
    assert admitted_before[-1] == linked_from(west) == f"north={north.issuer}"
    assert (linked_from(east), linked_from(north), west.get("Gateway", "north")) == (None, None, None)
    assert "Keep the one-way link" not in succeed(meshes, UPGRADE)


@pytest.mark.parametrize(("callers", "written"), [(["south"], "none"), (["east"], None), ([], None)])
def test_a_stranger_that_connected_during_the_first_join_is_not_remembered(
    meshes, monkeypatch, callers, written
):
    east, west = apart(meshes)
    read = links.read_overview

    async def overview(cluster):
        keys = {"east": east.issuer, "south": key_of("south")}
        remembered = tuple(KnownCluster(name, keys[name]) for name in callers if cluster is west)
        return replace(await read(cluster), linked_from=remembered)

    monkeypatch.setattr("peerd.operate.links.read_overview", overview)
    succeed(meshes, JOIN)
    assert linked_from(west) == written
