"""Each release of Istio gets only the steps and warnings that its release notes call for."""

import re

import pytest

from peerd.model.mode import RunMode
from peerd.model.versions import dotted
from peerd.operate.check import components
from peerd.operate.check.istio_releases import BULLETIN, LINES, RECOMMENDED, advice
from tests.support.builders.checked_facts import cluster, mesh, pod
from tests.support.fakes.running_istio import Meshes, recorded, self_signed
from tests.support.rigs.documented import ROOT
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, steps, succeed, with_secrets

WARNINGS = {
    "ended": "end of life",
    "insecure": "lacks security fixes",
    "newer": "is newer than",
    "waypoint": "can skip the waypoint",
    "wake": "peerd wakes it",
    "early": "delay istiod|can fail for some seconds",
    "deaf": "ztunnels miss changes",
    "secret": "changes in place",
    "registry": "fail to pull",
}


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def warnings(output):
    return {name for name, words in WARNINGS.items() if re.search(words, output)}


def running(*images):
    return pod("any") | {"spec": {"containers": [{"image": image} for image in images]}}


@pytest.mark.parametrize(
    ("version", "expected"),
    [
        ("1.30.3", {"ended", "insecure", "waypoint", "early"}),
        ("1.30.5", {"ended", "insecure", "deaf"}),
        ("1.30.10", {"ended"}),
        ("1.31.1", {"insecure", "deaf"}),
        ("1.31.6", set()),
        ("1.32.0", {"insecure"}),
        ("1.40.0", {"newer"}),
    ],
)
def test_join_and_leave_plan_only_what_the_release_needs(meshes, version, expected):
    (east, _), is_deaf = with_secrets(meshes, version), "deaf" in expected
    output = succeed(meshes, JOIN)
    assert warnings(output) == expected
    assert (steps(output)[-1] == "Restart istiod") == is_deaf
    assert east.restarts.count("istiod") == 1 + is_deaf  # the first one is for its flags
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")
    assert warnings(succeed(meshes, "leave --context west --peers east")) == expected & {"early"}
    assert east.restarts.count("istiod") == 1 + 2 * is_deaf


@pytest.mark.parametrize(
    ("tags", "expected"),
    [
        ("1.30.4", {"deaf"}),
        ("1.30.6", set()),
        ("1.31.0-rc.0", {"deaf"}),
        ("1.31.2-distroless", set()),
        ("1.30.10 1.31.1", {"deaf"}),
        ("latest", {"waypoint", "wake", "early", "deaf"}),
    ],
)
def test_the_faults_of_every_revision_count(tags, expected):
    istiods = [running(f"pilot:{tag}") for tag in tags.split()]
    assert warnings(" ".join(advice(istiods, RunMode.ADDON))) == expected | {"secret"}


def test_advice_that_has_been_followed_is_not_repeated(meshes):
    for each in with_secrets(meshes):
        tree = each.get("Deployment", "istiod")
        tree["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = {"successThreshold": 5}
        each.api.put(tree | {"apiVersion": "apps/v1", "kind": "Deployment"})
    assert warnings(succeed(meshes, f"{JOIN} --dry-run")) & {"early", "waypoint"} == {"waypoint"}


def test_a_restart_warns_of_a_retired_registry(meshes):
    for name in ("east", "west"):
        istio = recorded("default", {"registry.example.com/istio": "gcr.io/istio-release"})
        meshes.add(name, *istio, self_signed(name))
    assert "registry" in warnings(succeed(meshes, f"{JOIN} --dry-run"))


@pytest.mark.provokes("IstioEndOfLife", "IstioLacksSecurityFixes", "IstioNewerThanKnown")
def test_check_says_which_releases_need_an_upgrade():
    for tag, codes in {
        "1.29.9": ["IstioEndOfLife"],
        "1.30.9": ["IstioEndOfLife", "IstioLacksSecurityFixes"],
        "1.31.5": ["IstioLacksSecurityFixes"],
        "1.31.6-distroless": [],
        "1.32.1": ["IstioLacksSecurityFixes"],
        "1.32.11": [],
        "1.33.0": ["IstioNewerThanKnown"],
        "latest": [],
    }.items():
        here = cluster("east", ztunnel_pods=(running(f"ztunnel:{tag}", "log-agent:1.4.0"),) * 2)
        _, *lines = components.versions(here, mesh(here))
        assert [finding.code for line in lines for finding in line.findings] == codes, tag


def test_the_manual_installs_a_release_without_warnings():
    manual = "".join(page.read_text("utf-8") for page in (ROOT / "docs").rglob("*.md"))
    assert set(re.findall(r"^version: (.*)", manual, re.MULTILINE)) == {RECOMMENDED}
    page = (ROOT / "docs/platform/istio-releases.md").read_text("utf-8")
    assert BULLETIN in page
    for minor, line in LINES.items():
        assert f"| {dotted(minor)} | {dotted(line.patched)} | {dotted(line.kubernetes)} |" in page
