"""What a release needs: hashes for the pinned versions, versions that agree, and no advice to use PyPI."""

import re
import shutil
import subprocess

import pytest

from peerd import __version__
from tests.support.rigs.documented import ROOT


def pinned(name):
    found = re.findall(r"^([\w.-]+)==(\S+)", (ROOT / name).read_text(), re.MULTILINE)
    return {(package.lower().replace("_", "-"), version) for package, version in found}


def test_the_image_installs_the_versions_that_are_tested():
    locked = pinned("image/requirements.txt")
    assert locked
    assert locked <= pinned("requirements.txt"), "run `make lock`"


@pytest.mark.parametrize(
    ("before", "places"),
    [
        ("^(version|appVersion): ", ["manifests/charts/*/Chart.yaml"]),
        ("app.kubernetes.io/version: ", ["manifests/base"]),
        (
            r"peerd[:-]|image\.tag=",
            ["README.md", "docs", "examples", "manifests", "peerd", ".ci", "tests/real"],
        ),
    ],
)
def test_every_place_names_the_version_of_the_package(before, places):
    command = ["git", "grep", "-InoE", rf"({before})[0-9]+\.[0-9]+\.[0-9]+", "--", *places]
    found = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()  # fails if it finds none
    assert [line for line in found if not line.endswith(__version__)] == []


def test_the_newest_release_in_the_changelog_is_this_one():
    assert re.findall(r"(?m)^## ([\d.]+)", (ROOT / "CHANGELOG.md").read_text())[0] == __version__


def test_each_scenario_of_the_gate_exists():
    command = ["make", "--dry-run", "gate", "JOIN=a,b,c", "LAST_IMAGE=last"]
    printed = subprocess.check_output(command, cwd=ROOT, text=True)
    scenarios = set(re.findall(r"(tests/real/\S+\.py)(?:::(?:Test\w+::)?(\w+))?", printed))
    assert ("tests/real/joined/test_stress.py", "") in scenarios
    assert [(path, name) for path, name in scenarios if f"def {name}" not in (ROOT / path).read_text()] == []


def test_nothing_tells_people_to_install_peerd_by_name():
    """A package of that name on PyPI is somebody else's."""
    by_name = r"""(pip3?|pipx|uv tool) (install|run)( -[-a-zA-Z]+)* ['"]?peerd([]['"`=<> )]|$)|uvx peerd"""
    command = ["git", "grep", "--line-number", "-E", by_name, "--", ".", ":!tests"]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (found.returncode, found.stdout) == (1, "")


@pytest.mark.parametrize(
    ("tag", "chart", "is_committed", "message"),
    [
        ("v9.9.9", __version__, True, "the tag is v9.9.9"),
        (f"v{__version__}", "9.9.9", True, "Chart.yaml: appVersion is not"),
        ("", __version__, False, "commit your changes first"),
    ],
)
def test_a_release_that_would_not_match_its_name_is_refused(tmp_path, tag, chart, is_committed, message):
    for name in (".ci/release", "peerd/__init__.py", "manifests/charts/peerd/Chart.yaml"):
        (tmp_path / name).parent.mkdir(parents=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / name).write_text(f"version: {__version__}\nappVersion: {chart}\n")
    commit = " && git -c user.name=test -c user.email=test@example.com commit -qm test" * is_committed
    script = f"git init -q && git add .{commit} && TAG={tag} .ci/release"
    done = subprocess.run(script, shell=True, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert message in done.stderr
