"""`join` and the label change nothing in any proxy, except what the manual lists.

`PEERD_TEST_SEEDS=300-600` tries other random meshes. `PEERD_TEST_RECORD=1` writes `answers.json.xz` anew.
Both need PEERD_TEST_ISTIO. `answers-0.5.0.json.xz` was recorded in the same way with that release.
"""

import json
import lzma
import os
import re
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from peerd.addon.mirror_server.manifests import manifest
from tests.conformance.no_harm import meshes
from tests.conformance.no_harm.allowed import ALLOWED
from tests.conformance.no_harm.judge import UNLABELLED, judge
from tests.conformance.no_harm.stages import BEFORE, KINDS, served, stages
from tests.support.apiserver import crds
from tests.support.rigs.bare_istiod import needs_istiod

HERE = Path(__file__).parent
PAGE = HERE.parents[2] / "docs/reference/what-proxies-get.md"
SEEDS = range(*map(int, os.environ.get("PEERD_TEST_SEEDS", "0-300").split("-")))
BATCH = min(150, (len(SEEDS) + 1) // 2)  # meshes for one istiod
LABELLED = "labelled, global names on"
SHOP = "outbound|80||app.shop.svc.cluster.local"


@pytest.fixture
def api(new_api_server, api_binaries):
    server = new_api_server()
    crds.install(server.admin, crds.wanted(api_binaries.crds, KINDS))
    return server


@pytest.fixture(scope="module")
def derived():
    return {stage.name: stage for stage in stages(meshes.known())}


@pytest.fixture(scope="module")
def recorded():
    return read("answers.json.xz")


def read(name):
    return json.loads(lzma.decompress((HERE / name).read_bytes()))


def given(stage):
    """Return those parts of peerd's objects from which istiod makes listeners, routes and clusters."""
    entries = [tree for tree in stage.objects if tree["kind"] == "ServiceEntry"]
    mirrored = [manifest(*item) for item in stage.mirrored.items() if item[0][1] in {"services", "pods"}]
    parts = ([tree["metadata"]["labels"], tree["spec"]] for tree in (*entries, *mirrored))
    return sorted({json.dumps(part, sort_keys=True) for part in parts})


def assert_no_harm(answers):
    """*answers* are pairs of a stage and what the proxies get."""
    (_, before), *later = answers
    harms, rows = [], Counter()
    for stage, after in later:
        lines, needed = judge(before, after, stage)
        harms += (f"{stage.name}: {line}" for line in lines)
        rows += needed
    print(rows, *harms, sep="\n")
    assert not harms
    assert {"Endpoints of peers", "Global names"} <= rows.keys(), "istiod has not read peerd's objects"


def test_the_manual_lists_exactly_the_changes_that_may_show():
    assert re.findall(r"^\| \*\*(.+?)\*\*", PAGE.read_text(), re.MULTILINE) == [*ALLOWED, UNLABELLED]


@needs_istiod
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("start", range(0, len(SEEDS), BATCH))
def test_random_meshes_are_not_harmed(api, tmp_path, start):
    drawn = [meshes.drawn(seed, number) for number, seed in enumerate(SEEDS[start : start + BATCH], 1)]
    assert_no_harm(served(api, tmp_path, drawn, has_network=start // BATCH % 2 == 0))


@needs_istiod
@pytest.mark.timeout(1800)
def test_the_known_meshes_are_not_harmed(api, tmp_path):
    answers = list(served(api, tmp_path, meshes.known()))
    if os.environ.get("PEERD_TEST_RECORD"):
        tree = {stage.name: {"given": given(stage), "answers": each} for stage, each in answers}
        (HERE / "answers.json.xz").write_bytes(lzma.compress(json.dumps(tree).encode()))
    assert_no_harm(answers)


def test_peerd_still_gives_istiod_what_was_recorded_as_harmless(derived, recorded):
    for name, stage in derived.items():
        assert given(stage) == recorded[name]["given"], "ask a real istiod, and record its answers anew"
    assert_no_harm((stage, recorded[name]["answers"]) for name, stage in derived.items())


def test_the_judge_finds_the_harm_that_an_earlier_release_did(derived):
    old = read("answers-0.5.0.json.xz")
    harms, _ = judge(old[BEFORE]["answers"], old[LABELLED]["answers"], derived[LABELLED])
    for start in (
        "waypoint database > listeners > main_internal > listener_filters > envoy.filters.listener.http_insp",
        f"ingress chart > endpoints > {SHOP}: points to listeners > inner_connect_originate",
        "sidecar caller-1.database > listeners > 0.0.0.0_3306",
        f"ingress managed-istio > clusters > {SHOP} > metadata",
    ):
        assert any(line.startswith(start) for line in harms), start


@pytest.mark.parametrize(
    ("proxy", "right", "wrong"),
    [
        ("ztunnel", '"target_port": 8080', '"target_port": 80'),
        ("ztunnel", '"services": {"shop/app.shop.svc', '"services": {"edge/chart.edge.svc'),
        ("waypoint database", '"endpoint_id": "10.1.', '"endpoint_id": "10.2.'),
        ("sidecar caller-1.shop", '"domains": ["app.shop.mesh.internal"', '"domains": ["*.example"'),
        ("ingress managed-istio", '"num_retries": 2', '"num_retries": 0'),
        ("ingress fixed-chart", '"inner_connect_originate": {', '"outer_connect_originate": {'),
    ],
)
def test_the_judge_finds_one_wrong_field(derived, recorded, proxy, right, wrong):
    before, after = recorded[BEFORE]["answers"], recorded[LABELLED]["answers"]
    spoiled = json.loads(json.dumps(after[proxy]).replace(right, wrong))
    harms, _ = judge(before, after | {proxy: spoiled}, derived[LABELLED])
    assert {line.partition(" > ")[0] for line in harms} == {proxy}


def test_the_judge_finds_peers_behind_a_service_without_the_label(derived, recorded):
    unshared = replace(derived[LABELLED], shared=frozenset())
    harms, _ = judge(recorded[BEFORE]["answers"], recorded[LABELLED]["answers"], unshared)
    assert {"ztunnel", "waypoint", "ingress"} <= {line.split()[0] for line in harms}
