"""What a cluster refuses at home never reaches its Pods from a peer. What it admits passes, or it says why.

`PEERD_TEST_BATCHES=41-81` tries other set-ups, and `PEERD_TEST_RECORD=1` writes `answers.json.xz` anew. Both
need PEERD_TEST_ISTIO. `answers-0.6.0.json.xz` and `answers-0.8.0.json.xz` were recorded with those releases.
"""

import json
import lzma
import os
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path

import msgspec
import pytest

from peerd.derive.policy.conditions import FIELDS, conditions_of
from peerd.derive.policy.remote_calls import JWT_FIELDS, MEANINGS, row_of
from peerd.model.kube.istio import AuthorizationPolicy
from tests.conformance.denials import policies
from tests.conformance.denials.derived import Derived
from tests.conformance.denials.judge import HOLE, PASSED, REFUSED, UNEXPLAINED, WRONG_VERSION, judge
from tests.conformance.denials.setups import EQUAL, STRAIGHT, UNEQUAL, WAYS, Batch
from tests.support.rigs.bare_istiod import needs_istiod
from tests.support.rigs.namespaces import alone

HERE = Path(__file__).parent
RECORDED = HERE / "answers.json.xz"
CLOSED_PORTS = {28: ("app-14", "backend-14"), 30: ("app-2",), 36: ("app-5",)}
"""West has closed port 80 of these Services. In the recording, east's Envoys still had an endpoint for it."""
NO_GRANT = {32: "past-waypoint/app-6."}
"""Only west has a route for this Service. In the recording, east's waypoint still went past it."""


def read(path):
    return {int(seed): record for seed, record in json.loads(lzma.decompress(path.read_bytes())).items()}


@cache
def verdicts(path):
    return [
        each
        for seed, record in read(path).items()
        for way in WAYS
        if way in record
        for each in judge(Batch(seed, way), record)
    ]


def assert_right(found):
    assert not [str(each) for each in found if each.kind in {HOLE, UNEXPLAINED, WRONG_VERSION}]


@cache
def attributes(batch, setup):
    """Return the rows of peerd's table that west's policies use."""
    trees = (tree for tree in setup.others[batch.west] if tree["kind"] == "AuthorizationPolicy")
    written = (
        msgspec.convert(tree, AuthorizationPolicy) for tree in trees if tree["spec"]["action"] != "AUDIT"
    )
    return {row_of(each.attribute) for policy in written for each in conditions_of(policy)}


@needs_istiod
@pytest.mark.timeout(3600)
@pytest.mark.usefixtures("api_binaries")
def test_real_requests(tmp_path):
    path = RECORDED if os.environ.get("PEERD_TEST_RECORD") else tmp_path / RECORDED.name
    batches = os.environ.get("PEERD_TEST_BATCHES", "20-41").split("-")
    command = [sys.executable, "-m", "tests.conformance.denials.run", *batches, str(path)]
    subprocess.run(alone(command), cwd=HERE.parents[2], check=True)
    found = verdicts(path)
    print(kinds := Counter(each.kind for each in found))
    assert_right(found)
    assert kinds[PASSED]
    assert kinds[REFUSED]


@pytest.mark.parametrize("seed", range(20, 41))
def test_peerd_still_opens_the_ways_that_were_recorded_as_safe(seed):
    """Each batch is derived for one of the ways, to save time."""
    batch, record = Batch(seed, WAYS[seed // 3 % 3]), read(RECORDED)[seed]
    derived = Derived(batch)
    closed = {f"east calls {name}.shop.svc.cluster.local" for name in CLOSED_PORTS.get(seed, ())}
    recorded = [way for way in record[batch.way]["open"] if way not in closed]
    if skipping := NO_GRANT.get(seed):
        recorded = [way.replace("granted", "enters") if way.startswith(skipping) else way for way in recorded]
    assert derived.open_ways(batch.setups) == recorded, "record real answers anew"
    record[batch.way]["problems"] = [*map(derived.problems, batch.setups)]
    assert_right(judge(batch, record))


def test_requests_have_passed_and_been_refused_under_each_row_of_the_table():
    assert_right(found := verdicts(RECORDED))
    for kind in (PASSED, REFUSED):
        rows = {row for each in found if each.kind == kind for row in attributes(each.batch, each.setup)}
        assert rows >= MEANINGS.keys()


def test_requests_have_passed_by_each_way():
    ways = {
        (
            to.batch.west.is_far,
            to.batch.way,
            to.question.by_ingress,
            to.question.host == to.setup.global_host,
        )
        for to in verdicts(RECORDED)
        if to.kind == PASSED
    }
    assert len(ways) == 2 * len(WAYS) * 2 * 2


def test_requests_by_a_mixed_name_have_passed_and_been_refused():
    mixed = (to for to in verdicts(RECORDED) if to.setup.traits["east mixes"])
    seen = {(to.batch.way, to.kind) for to in mixed if to.question.host == to.setup.global_host}
    assert seen >= {(way, kind) for way in (STRAIGHT, EQUAL) for kind in (PASSED, REFUSED)}


def test_each_field_is_drawn():
    known = {
        field.encode_name
        for fields in FIELDS.values()
        for (_, negated), field in fields.items()
        if not negated
    }
    assert known == {*policies.SOURCE, *policies.OPERATION}
    newer = {"presence"}  # the recorded Istio lacks it
    assert {*policies.JWT_RULE, *newer, "issuer", "jwks", "jwksUri", "jwks_uri"} == JWT_FIELDS


def test_the_judge_finds_the_holes_of_an_earlier_release():
    holes = {(to.batch, to.setup) for to in verdicts(HERE / "answers-0.6.0.json.xz") if to.kind == HOLE}
    found = [
        (attributes(batch, setup) - {"path"}, batch.way, (setup.traits["route"], setup.traits["route in"]))
        for batch, setup in holes
        if setup.others[batch.west][0]["spec"]["action"] == "DENY"
    ]
    assert any(rows == {"destination.port"} and way == STRAIGHT for rows, way, _ in found)
    assert any(
        rows <= {"method", "host"} and way == UNEQUAL and to == ("backend", "both") for rows, way, to in found
    )


def test_the_judge_finds_that_a_foreign_route_passed_a_deny_in_0_8_0():
    holes = [to for to in verdicts(HERE / "answers-0.8.0.json.xz") if to.kind == HOLE]
    assert {to.question.via.partition(".")[2] for to in holes} == {"lab.svc.cluster.local"}
