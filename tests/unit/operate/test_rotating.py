"""`peerd certs rotate --clusters` in a joined mesh."""

import re

import pytest

from peerd.identity import ca_create
from peerd.identity.rotation import Obstacle
from peerd.transport.tls import public_key_sha256
from tests.support.fakes.running_istio import Meshes, ca_files, root, root_pem, secret
from tests.support.rigs.documented import commands
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, refusal, steps, succeed

ROTATE = "certs rotate --clusters east"
OLD, NEW = (public_key_sha256(root(name).certificate) for name in ("east", "next"))


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    async def obstacles(*_):
        return meshes.obstacles

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("peerd.cli.rotate.obstacles", obstacles)
    ca_create.write_new(tmp_path / "new-root", ca_create.root_files(root("next")))
    meshes = Meshes(monkeypatch)
    meshes.obstacles = ()
    return meshes


def test_the_printed_commands_are_those_of_the_guide_and_replace_the_root(meshes):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    guide = "".join(commands("docs/platform/certificates.md", "Replace the root of a joined mesh"))
    _, *expected = guide.replace("NEW_KEY", NEW).replace("OLD_KEY", OLD).splitlines()
    printed = expected[:1]
    for line in expected:
        output = succeed(meshes, line.removeprefix("peerd "))
        printed += re.findall("Next: .* run `(.+)`", output)
    assert printed == expected
    assert west.trusted == root_pem("west", "next")
    assert east.get("ConfigMap", "istio-ca-root-cert")["data"]["root-cert.pem"].encode() == west.trusted


def test_a_step_needs_a_yes_and_goes_on_after_an_interruption(meshes):
    apart(meshes, "east")
    line = f"{ROTATE} --add-root new-root"
    assert (meshes.run(line, answer="n").exit_code, meshes.writes) == (1, 0)
    assert meshes.run(line, fail_at=2).exit_code
    assert steps(succeed(meshes, line)) == ["Restart istiod"]
    assert says(succeed(meshes, line), "join.nothing-to-do")


def test_no_step_is_taken_that_would_break_calls_or_be_undone(meshes):
    (east,) = apart(meshes, "east")
    assert says(refusal(meshes, f"{ROTATE} --issuer new-root"), "certs.add-first")
    assert f"which are {OLD}" in refusal(meshes, f"{ROTATE} --remove-root new-root")
    succeed(meshes, f"{ROTATE} --add-root new-root")
    assert says(refusal(meshes, f"{ROTATE} --remove-root {OLD} --force"), "certs.switch-first")
    meshes.obstacles = (Obstacle("west", "lacks the root", "add it"),)
    assert says(refusal(meshes, f"{ROTATE} --issuer new-root"), "certs.lacks-root", "west")
    east.api.put(
        secret("cacerts", ca_files("east"), ownerReferences=[{"kind": "ExternalSecret", "name": "ca"}])
    )
    assert says(refusal(meshes, f"{ROTATE} --add-root new-root"), "join.ca-owned", "ExternalSecret ca")
