"""Pairs of set-ups that differ by one edit keep the laws of laws.py, and undoing the edits restores all.

`PEERD_TEST_MESHES=500 PEERD_TEST_SEED=1000` draws more set-ups than `make test` does, and other ones.
`python -m tests.conformance.side_effects` does that too, but goes on after a breach.
"""

import os
from collections import Counter
from typing import Any

import pytest

from peerd.routing import shares
from tests.conformance.side_effects import edits, neighbours
from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.judge import Breach, Case, cases_of, faults_of, judge, shrunk
from tests.conformance.side_effects.loads import loads_of
from tests.conformance.side_effects.setups import Place, Setup
from tests.conformance.side_effects.wishes import breaches_of_shares

FIRST = int(os.environ.get("PEERD_TEST_SEED") or 0)
SEEDS = range(FIRST, FIRST + int(os.environ.get("PEERD_TEST_MESHES", "36")))


@pytest.mark.parametrize("seed", SEEDS)
def test_an_edit_has_no_side_effect(seed: int) -> None:
    if fault := next(faults_of(list(cases_of(seed)), Counter()), None):
        pytest.fail(str(shrunk(fault) if isinstance(fault, Breach) else fault), pytrace=False)


def test_the_function_shares_keeps_the_laws():
    assert [str(breach) for seed in SEEDS for breach in breaches_of_shares(seed, Counter())] == []


def _place(pods: int, **traits: Any) -> Place:
    return Place(["80"], ["a http"] * pods, **traits)


def _with_metrics(pods: int, workers: int, **traits: Any) -> Place:
    return Place(_TWO_PORTS, ["a http metrics"] * pods + ["a metrics"] * workers, **traits)


_TWO_PORTS = ["80:http", "9090:metrics"]
_WITH_WORKER = Place(["80:http"], ["a http version=v1", "a version=v2"])
_OF_V2 = Place(["80:http"], ["a http version=v2"])
_WORKERS, _SERVERS = Place(["80:http"], ["a grpc"]), Place(["80:http"], ["a http"])
_ROUTE = ["lab's old route"]
_BESIDE_A_ROUTE = Setup(
    "addon",
    {"east": _place(0, extras=_ROUTE), "north": _place(1, extras=_ROUTE, flat=True)},
    scope=True,
    lab=True,
)
_WITH_OTHER_ROUTE = Setup(
    "addon",
    {"east": Place(["9102"], ["a"], True), "south": Place(["9102"], ["a"], True, ["route"])},
    weights={"east": 0, "south": 1},
)
RARE = {  # Few random set-ups are like these.
    "a peer that a NetworkPolicy closes gains an unready Pod, its only one": Case(
        Setup("addon", {"east": _place(0), "west": _place(0, extras=["ingress policy"]), "north": _place(2)}),
        edits.unready_pod,
        "west",
    ),
    "a new port beside a min-ready that is met": Case(
        Setup("addon", {"east": _place(4), "west": _place(3)}, scope=True, min_ready=4),
        edits.port_on_one_service,
        "east",
    ),
    "another team's ingress beside exact weights": Case(
        Setup(
            "addon", {"east": _place(1), "west": _place(3)}, True, weights={"east": 9, "west": 1}, lab=True
        ),
        neighbours.foreign_ingress,
        "east",
    ),
    "a steered name whose only Pod has none of our ports": Case(
        Setup(
            "addon", {"east": Place(["80:http"]), "west": Place(["80:http"], ["a"])}, True, failover=["west"]
        ),
        edits.port_on_one_clusters_pods,
        "west",
    ),
    "our workers have the only local Pods of a subset, and gain a port": Case(
        Setup("addon", {"east": _WITH_WORKER, "west": _OF_V2}, failover=["west"], subsets="routed"),
        edits.port_on_one_clusters_pods,
        "east",
    ),
    "a near peer has only workers in a subset": Case(
        Setup("addon", {"east": _WITH_WORKER, "west": _OF_V2}, False, "PreferNetwork", subsets="routed"),
        edits.further_peer,
        "east",
        seed=1,
    ),
    "a further peer has a subset's Pods, but nothing on the main port": Case(
        Setup(
            "addon",
            {
                "east": Place(["80:http", "9000:grpc"], ["a grpc version=v2"]),
                "west": Place(["80:http", "9000:grpc"], ["a http version=v2"], waypoint=True),
            },
            subsets="routed",
        ),
        edits.further_peer,
        "east",
    ),
    "no cluster has a weight among the nearest Pods of one zone": Case(
        Setup(
            "addon",
            {
                "east": Place(
                    ["80:http", "9090:metrics"],
                    [
                        "b http component=web",
                        "c http component=web",
                        *["a component=worker"] * 3,
                        "c component=worker",
                    ],
                ),
                "west": Place(
                    ["80:http", "9090:metrics"],
                    ["c http", "a http", "c http"],
                    flat=True,
                    region="eu",
                    health="FAILING",
                    drain=10,
                ),
                "north": Place(
                    ["80:http", "9090:metrics"],
                    ["c metrics"],
                    flat=True,
                    region="eu",
                    health="FAILING",
                    drain=10,
                ),
            },
            scope=True,
            weights={"east": 0, "west": 1, "north": 3},
            zones="abc",
        ),
        edits.further_pod,
        "east",
        seed=2,
    ),
    "unused subsets in a cluster without Pods, whose waypoint enters a peer's": Case(
        Setup(
            "addon",
            {"east": _place(0, waypoint=True), "west": _place(1, waypoint=True, extras=["rule: outliers"])},
            scope=True,
        ),
        neighbours.unused_subsets,
        "east",
    ),
    "a port that only our workers have, beside weights": Case(
        Setup("addon", {"east": _WORKERS, "west": _SERVERS}, weights={"east": 1, "west": 0}),
        edits.port_on_all_services,
        "east",
        seed=1,
    ),
    "a standby beside a partial drain": Case(
        Setup(
            "addon",
            {
                "east": _place(4, waypoint=True),
                "west": _place(8, drain=30),
                "north": _place(0, waypoint=True),
            },
        ),
        edits.first_pod,
        "north",
    ),
    "a partial drain of a port that has other Pods than the main one": Case(
        Setup("standalone", {"east": _with_metrics(1, 4), "west": _with_metrics(10, 4)}, distribution="Any"),
        edits.more_drain,
        "west",
        seed=1,
    ),
    "a farther peer gains the port that only a partly drained one serves": Case(
        Setup(
            "standalone",
            {
                "east": Place(_TWO_PORTS, ["a http"]),
                "west": _with_metrics(1, 1, flat=True, drain=30),
                "north": Place(_TWO_PORTS, ["a"]),
            },
            scope=True,
        ),
        edits.canary_with_a_new_port,
        "north",
    ),
    "another team's policy in a peer that no gateway guards": Case(
        _BESIDE_A_ROUTE, neighbours.foreign_policy, "north", seed=0
    ),
    "a peer's waypoint has a route of its own, and we have the weight 0": Case(
        _WITH_OTHER_ROUTE, edits.unwanted_cluster_loses_its_pods, "east"
    ),
    **{
        f"a peer without the alias beside a partial drain, in {mode}": Case(
            Setup(
                mode,
                {
                    "east": _place(0),
                    "west": _place(6, drain=30, extras=["alias"]),
                    "north": _place(1, extras=["alias"]),
                },
                scope=True,
            ),
            edits.further_peer,
            "west",
        )
        for mode in ("standalone", "addon")
    },
}


@pytest.mark.parametrize("name", RARE)
def test_a_rare_pair_keeps_the_laws(name: str) -> None:
    assert [str(fault) for fault in faults_of([RARE[name]], Counter())] == []


@pytest.mark.parametrize(
    ("name", "exception", "code"),
    [
        ("another team's policy", "policy_past_no_gateway", "ForeignRouteNotRefused"),
        ("a peer's waypoint has a route", "other_waypoint", "WaypointDoesNotSpread"),
    ],
)
def test_peerd_reports_where_a_peers_rules_overrule_a_law(name: str, exception: str, code: str) -> None:
    case, tally = next(case for key, case in RARE.items() if key.startswith(name)), Counter[str]()
    assert list(faults_of([case], tally)) == []
    assert tally[f"calls excused by {exception}"]
    reported = (key for setup in (case.setup, case.edited()) for key in Clusters(setup).east.diagnostics)
    assert any(key.startswith(code) for key in reported)


def test_envoys_keep_the_only_peer_with_a_port_while_weights_divide_another_port() -> None:
    places = {"east": _WORKERS, "west": _SERVERS, "north": _WORKERS}
    setup = Setup("addon", places, weights={"east": 1, "west": 1, "north": 1})
    loads = loads_of(Clusters(Case(setup, edits.port_on_all_services, "east", seed=1).edited()))
    found = {str(call): +load.by_cluster() for call, load in loads.items()}
    assert found["Envoy ordinary:80"] == {"west": 100}
    assert found["Envoy ordinary:9000"] == {"east": 50, "north": 50}


def test_the_judge_finds_a_wrong_rule_and_shrinks_its_example(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shares, "_factor", lambda to, _size, _total: to.keeps / 100_000)
    clusters = {"east": _place(8), "west": _place(8), "north": _place(1, addresses=2)}
    setup = Setup("standalone", clusters, rollout_window=True)
    breach = shrunk(judge(Case(setup, edits.more_drain, "west", seed=1)))
    small = breach.case.setup
    assert (breach.law, list(small.clusters), small.rollout_window) == (3, ["east", "west"], False)
