"""Subsets, steering and Istio's rules work together: each pair of features obeys the laws of laws.py.

`PEERD_TEST_COMBINATIONS=500` draws that many other combinations than `make test` does.
"""

import os
from itertools import combinations
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from tests.conformance.addon.combined import Combination, CombinedMesh
from tests.conformance.addon.features import FEATURES, MENDED, RARE, ROUND, drawn, is_possible
from tests.conformance.addon.followed import follow
from tests.conformance.addon.laws import Judge
from tests.conformance.addon.proxies import Callers, RealCallers
from tests.conformance.addon.situations import SERVICES
from tests.support.builders.drafts import EAST, WEST
from tests.support.rigs.bare_istiod import needs_istiod

SEEDS = range(ROUND, ROUND + int(os.environ.get("PEERD_TEST_COMBINATIONS", "0")) // SERVICES) or range(ROUND)
CONFIRMED = 0, 1, RARE, MENDED
VALUES = [(name, value) for name, values in FEATURES.items() for value in values]
RECORDED = Path(__file__).with_name("recorded_combinations.yaml")
HEADER = """\
# Where requests end by the answers of a real istiod, for each seed; conftest.py says how to record it.
# A line has a namespace, a caller and a subset. Then, for each priority: cluster, versions and per cent.
"""


def test_each_pair_of_values_is_drawn():
    every = (features for seed in range(ROUND) for features in drawn(seed))
    seen = {pair for features in every for pair in combinations(sorted(features.items()), 2)}
    pairs = {pair for pair in combinations(sorted(VALUES), 2) if pair[0][0] != pair[1][0]}
    assert [pair for pair in pairs - seen if is_possible(dict(pair))] == []


def test_each_value_gives_other_objects():
    def objects(features):
        made = Combination({"subsets": "by version"} | features, 0)
        return str([made.draft.trees(site) for site in (EAST, *made.peers)])

    made = [objects({name: value}) for name, value in VALUES if name != "gateway"]  # that is the mesh's
    assert len(set(made)) == len(made)


def answers(mesh, callers):
    def text(ends):
        return " + ".join(sorted(f"{end} {percent:.4g}" for end, percent in ends.items()))

    return {
        f"{each.draft.name} {to.caller} {to.subset}".strip(): ", then ".join(
            map(text, follow(mesh, callers, each, to))
        )
        or "nowhere"
        for each in mesh.combinations
        for to in each.requests()
    }


FAULTS = {
    "no endpoint": ({"our Pods": "none"}, lambda _all: []),
    "no endpoint after errors": ({"outliers": "rule", "failover": "PEER"}, lambda every: every[:1]),
    "wrong shares in Routed": ({"outliers": "rule"}, lambda every: every[::-1]),
    "unwanted shares": ({"weights": "east=50,PEER=50"}, lambda every: [{min(every[0]): 1}]),
    "wrong version": (
        {"subsets": "by version", "route": "v1", "their Pods": "a canary"},
        lambda _all: [{f"{WEST.gateway}:15008": 1}],
    ),
}


def test_the_judge_notices_proxies_with_wrong_endpoints():
    mesh = CombinedMesh([features for features, _ in FAULTS.values()])
    callers = Callers(mesh)
    for each, (fault, (_, spoil)) in zip(mesh.combinations, FAULTS.items(), strict=True):
        spoilt = Mock(priorities=Mock(return_value=spoil(callers.priorities(each, *each.requests()))))
        assert Judge(mesh, callers, each).faults() == []
        assert fault in {text.partition(":")[0] for text in Judge(mesh, spoilt, each).faults()}


def test_a_farther_peer_that_stays_for_errors_still_gets_unwanted_requests_without_locality():
    """This fault is open: without that endpoint, the first law would break. `Routed` must tell the truth."""
    features = {"distribution": "PreferRegion", "peer": "north", "outliers": "rule", "locality": "off"}
    mesh = CombinedMesh([features])
    faults = Judge(mesh, Callers(mesh), *mesh.combinations).faults()
    assert [text.partition(":")[0] for text in faults] == ["unwanted shares"]


@pytest.mark.parametrize("features", [{"second peer": "south"}, {"peer": "near", "second peer": "dead"}])
def test_no_warning_asks_for_a_standby_that_envoys_have_or_that_is_dead(features):
    usual = {"failover": "PEER", "outliers": "rule", "our Pods": "none", "waypoints": "only ours"}
    assert CombinedMesh([usual | features]).east.codes("Service/team-0/app") == []


@needs_istiod
@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", CONFIRMED)
def test_a_real_istiod_confirms_the_model(seed, new_api_server, tmp_path, pytestconfig):
    mesh = CombinedMesh(drawn(seed))
    real = answers(mesh, RealCallers(mesh, new_api_server(), tmp_path))
    if pytestconfig.getoption("--record", default=False):
        recorded = yaml.safe_load(RECORDED.read_text()) | {seed: real}
        RECORDED.write_text(HEADER + yaml.safe_dump(recorded, sort_keys=False, width=1000))
    assert answers(mesh, Callers(mesh)) == real


@pytest.mark.parametrize("seed", [*SEEDS, RARE, MENDED])
def test_the_laws_hold_by_a_model_that_gives_the_recorded_answers(seed):
    mesh = CombinedMesh(drawn(seed))
    callers = Callers(mesh)
    faults = [fault for each in mesh.combinations for fault in Judge(mesh, callers, each).faults()]
    assert not faults, "\n".join(faults)
    if seed in CONFIRMED:
        assert answers(mesh, callers) == yaml.safe_load(RECORDED.read_text())[seed]
