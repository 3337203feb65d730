"""No command lets a card take over another cluster's link, and each shows what it will trust."""

import json
import time
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from peerd.model.keys import ISSUER
from peerd.operate.trees import annotation
from peerd.status.conditions import CONNECTED, DATA_PLANE, SUCCEEDED
from tests.support.fakes.running_istio import Meshes, make_cluster_ca, recorded, root, secret, tree_of
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, refusal, succeed

ASKING = JOIN.replace("east,west", "east")
LINK = "multicluster link --context east --pin"
WRITING = (f"{ASKING} --yes", LINK)
UNATTENDED = (*WRITING, "join --contexts east --image peerd:1 --generate", f"{LINK} -o yaml")


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    """East has joined north, whose link is down. West has the same root, and belongs to another team."""
    monkeypatch.chdir(tmp_path)
    meshes = Meshes(monkeypatch)
    for number, name in enumerate(("east", "north", "west"), 1):
        ca = secret("cacerts", make_cluster_ca(root("common"), name, time.time()))
        meshes.add(name, *recorded("default"), ca).public_address = f"203.0.113.{number}"
    for contexts in ("east,north", "west"):
        succeed(meshes, JOIN.replace("east,west", f"{contexts} --no-internal-load-balancer"))
    return meshes


def card(name):
    return yaml.safe_load(CliRunner().invoke(main, f"multicluster card --context {name}").stdout)


def peer(tree):
    Path("card").write_text(json.dumps({key: value for key, value in tree.items() if value is not None}))
    return " --peer card"


def link_to(meshes, name):
    tree = meshes.clusters["east"].get("Gateway", name)
    return tree["spec"]["addresses"][0]["value"], annotation(tree, ISSUER.name)


def test_every_command_refuses_a_card_that_takes_what_is_not_its_own(meshes):
    north, west = card("north"), card("west")
    for tree, words in (
        (west | {"network": "peerd.north"}, "network: peerd.north"),
        (west | {"certificates": west["certificates"] | {"issuer": ""}}, "certificates.issuer"),
        (west | {"cluster": "north", "uid": None}, "--replace north"),
        (west | {"cluster": "north", "uid": north["uid"]}, "--replace north"),
        (north | {"certificates": west["certificates"]}, "CA from"),
        (north | {"gateway": west["gateway"], "network": "west-net"}, "network from north-net"),
    ):
        for command in UNATTENDED:
            assert words in refusal(meshes, command + peer(tree))
    for command in WRITING:
        assert "another name" in refusal(meshes, command + peer(west | {"cluster": "North"}))
    assert says(refusal(meshes, ASKING + peer(west | {"cluster": "north", "uid": ""})), "join.card-lacks-uid")
    assert "--replace north" in refusal(meshes, LINK + peer(north | {"network": ""}))


@pytest.mark.parametrize("command", WRITING)
def test_a_card_without_uid_makes_a_link_and_replaces_one_only_by_name(meshes, command):
    tree, (_, north, west) = card("west") | {"uid": None}, meshes.clusters.values()
    del tree["certificates"]["root"]
    lines = [line.strip() for line in succeed(meshes, command + peer(tree)).splitlines()]
    assert {"address: 203.0.113.3", "network: west-net", f"CA: {west.issuer}"} <= set(lines)
    succeed(meshes, command + peer(tree))
    output = succeed(meshes, f"{command} --replace north{peer(tree | {'cluster': 'north'})}")
    for words in ("(was 203.0.113.2)", "(was north-net)", f"(was {north.issuer})", "west is on that network"):
        assert words in output
    assert link_to(meshes, "north") == link_to(meshes, "west") == (west.address, west.issuer)


def test_a_card_with_the_pinned_ca_moves_only_a_link_that_is_down(meshes):
    east, north, _ = meshes.clusters.values()
    records = [[{"cluster": "north", "issuer": north.issuer}, {"current": "c" * 64}]]
    east.api.put(tree_of("v1", "ConfigMap", "peerd-issuers") | {"data": {"state.json": json.dumps(records)}})
    north.issuer = "c" * 64
    for number, command in enumerate(WRITING):
        north.address = f"198.51.100.{number}"
        assert "north-net (as before)" in succeed(meshes, command + peer(card("north")))
        assert link_to(meshes, "north") == (north.address, north.issuer)
    conditions = [{"type": each, "status": "True"} for each in (CONNECTED, SUCCEEDED, DATA_PLANE)]
    link = tree_of("gateway.networking.k8s.io/v1", "Gateway", "north") | east.get("Gateway", "north")
    north.address = "198.51.100.9"
    lossy = {"type": DATA_PLANE, "status": "False", "reason": "Lossy", "message": ""}
    for status in (conditions, [*conditions[:2], lossy]):
        east.api.put(link | {"status": {"conditions": status}})
        assert "address from 198.51.100.1" in refusal(meshes, LINK + peer(card("north")))
        assert says(succeed(meshes, ASKING + peer(card("north"))), "join.nothing-to-do")
