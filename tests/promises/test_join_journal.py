"""`peerd join` and `peerd leave` understand what a released `join` left in the clusters."""

import base64
import json

import msgspec
import pytest

from peerd.operate.join.journal import read_journal
from peerd.operate.join.takeovers import with_rules, without_rules
from tests.promises.samples import V0_4, V0_6, V0_7, V0_12, contains
from tests.support.fakes.running_istio import SYSTEM, Meshes, ca_files, peerd, recorded, secret
from tests.unit.operate.joining import apart, succeed

JOINED = {
    f"{folder.name}: {situation}": secrets
    for folder in (V0_4, V0_6, V0_12)
    for situation, secrets in json.loads((folder / "join.json").read_text()).items()
}


def add_cluster(meshes, name, secrets):
    istio = recorded("multicluster", {'"east': f'"{name}'})
    return meshes.add(name, *istio, secret("cacerts", ca_files("common")), peerd("addon", name), *secrets)


@pytest.mark.parametrize("situation", JOINED)
async def test_a_released_journal_is_read_completely(situation, monkeypatch):
    east = add_cluster(Meshes(monkeypatch), "east", JOINED[situation]["east"])
    released = json.loads(base64.b64decode(east.get("Secret", "peerd-join")["data"]["journal"]))
    assert contains(msgspec.to_builtins(await read_journal(east, SYSTEM), order="sorted"), released)


@pytest.mark.parametrize("release", [V0_4.name, V0_12.name])
def test_leave_restores_the_remote_secrets_that_a_released_join_has_sealed(release, monkeypatch):
    meshes = Meshes(monkeypatch)
    east, west = (add_cluster(meshes, *stored) for stored in JOINED[f"{release}: remote secrets"].items())
    result = meshes.run("leave --contexts east,west")
    assert result.exit_code == 0, result.output
    for cluster, other in ((east, "west"), (west, "east")):
        restored = cluster.get("Secret", "remote")["data"][other]
        assert base64.b64decode(restored).decode() == f"kubeconfig of {other}"
        assert cluster.get("Deployment", "peerd") is None


def test_join_applies_the_choices_of_a_released_join_that_was_interrupted(monkeypatch):
    """Only the journals have the choices, because Helm has not run yet."""
    meshes = Meshes(monkeypatch)
    for cluster in apart(meshes):
        (journal,) = JOINED[f"{V0_6.name}: choices"][cluster.context]
        cluster.api.put(journal)
        succeed(meshes, f"join --context {cluster.context} --image peerd:1 --set-istiod-flags")
    values = {name: cluster.releases for name, cluster in meshes.clusters.items()}
    assert contains(values, json.loads((V0_6 / "join-values.json").read_text()))


def test_the_released_rules_for_takeovers_are_recognised_in_the_mesh_configuration():
    mesh = json.loads((V0_7 / "join-mesh.json").read_text())
    assert with_rules(mesh["after"]) == mesh["after"]
    assert without_rules(mesh["after"]) == mesh["before"]
