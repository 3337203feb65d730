"""A reviewer can verify a release with the commands of the manual, and read what its image holds."""

import json
import os
import re
import shutil
import subprocess

import pytest

from peerd import __version__
from tests.support.rigs.documented import ROOT, commands, run_in_bash

IMAGE = os.environ.get("PEERD_TEST_RELEASE_IMAGE", "")
pytestmark = pytest.mark.skipif(not IMAGE, reason="`make test-release`: it needs syft, cosign and an image")
ENVIRONMENT = os.environ | {"COSIGN_PASSWORD": "only for tests"}
WHEEL = f"peerd-{__version__}-py3-none-any.whl"


def make_key(folder):
    subprocess.run(["cosign", "generate-key-pair"], cwd=folder, env=ENVIRONMENT, check=True)


def sign(folder, **variables):
    command = [ROOT / ".ci/sign", folder]
    return subprocess.run(command, env=ENVIRONMENT | variables, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def signed(tmp_path_factory):
    home = tmp_path_factory.mktemp("release")
    make_key(home)
    (home / "dist").mkdir()
    (home / "dist" / WHEEL).write_bytes(b"stands for the wheel")
    done = sign(home / "dist", IMAGE=IMAGE, SIGNING_KEY=str(home / "cosign.key"))
    assert done.returncode == 0, done.stderr
    return home


@pytest.fixture
def dist(signed, tmp_path):
    shutil.copy(signed / "cosign.pub", tmp_path)
    return shutil.copytree(signed / "dist", tmp_path / "dist")


def verifies(dist):
    (text,) = commands("docs/platform/verify.md", "Check the files")
    return run_in_bash(text, dist, os.environ).returncode == 0


@pytest.mark.parametrize("name", [WHEEL, f"peerd-{__version__}.spdx.json", "SHA256SUMS"])
def test_one_changed_byte_fails_the_check(dist, name):
    assert verifies(dist)
    content = bytearray((dist / name).read_bytes())
    content[0] ^= 1
    (dist / name).write_bytes(content)
    assert not verifies(dist)


def test_new_checksums_do_not_hide_a_change(dist):
    (dist / WHEEL).write_bytes(b"another wheel")
    subprocess.run("sha256sum peerd-* > SHA256SUMS", shell=True, cwd=dist, check=True)
    assert not verifies(dist)


def test_another_key_fails_the_check(dist):
    (dist.parent / "cosign.pub").unlink()
    make_key(dist.parent)
    assert not verifies(dist)


def test_the_sbom_names_python_and_system_packages(dist):
    packages = json.loads((dist / f"peerd-{__version__}.spdx.json").read_text())["packages"]
    by_kind = {}
    for package in packages:
        for url in (to["referenceLocator"] for to in package.get("externalRefs", ())):
            name = package["name"].lower().replace("_", "-")
            by_kind.setdefault(url.partition("/")[0], set()).add((name, package["versionInfo"]))
    locked = re.findall(r"(?m)^([\w.-]+)==(\S+)", (ROOT / "image/requirements.txt").read_text())
    assert locked
    assert by_kind["pkg:pypi"] >= {*locked, ("peerd", __version__)}
    assert {name for name, _ in by_kind["pkg:deb"]} >= {"libc6", "ca-certificates"}
    assert "python" in {package["name"] for package in packages}


def test_an_image_without_this_peerd_is_refused(tmp_path):
    (tmp_path / "empty").mkdir()
    done = sign(tmp_path, IMAGE=f"dir:{tmp_path / 'empty'}")
    assert (done.returncode, "does not hold peerd" in done.stderr) == (1, True)
    assert not (tmp_path / "SHA256SUMS").exists()
