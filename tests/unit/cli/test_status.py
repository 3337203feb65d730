"""`peerd status`: the verdict, its exit code, and the peers' versions."""

import pytest

from peerd.operate.check.facts import ClusterFacts, ReplicaFacts
from tests.support.builders.checked_facts import NOW, cluster, overview, peer_row, replica
from tests.support.rigs.newcomer import status_of


def east_with(**peers):
    rows = [peer_row(f"istio-system/{name}", name, **fields) for name, fields in peers.items()]
    return cluster("east", *peers, replicas=(replica("east", *peers, peers=rows),))


def rows(result):
    return [" ".join(line.split()) for line in result.output.splitlines()]


def test_a_healthy_mesh_shows_each_peers_version_and_the_next_step():
    result = status_of(east_with(west={"version": "0.5.0"}, north={"version": "0.1.0"}, south={}))
    assert rows(result)[2:5] == [
        "west ok live 2 0.5.0",
        "north ok live 2 before 0.5.0",
        "south ok live 2 unknown",
    ]
    assert result.exit_code == 0
    assert "The mesh is well" in result.output
    assert "Next: kubectl label service" in result.output


def test_a_peers_context_tells_the_version_that_our_older_peerd_does_not():
    replicas = [
        replica("west", "east", overview=overview("west", version=told)) for told in ("0.1.0", "0.5.0")
    ]
    result = status_of(east_with(west={}), cluster("west", "east", replicas=tuple(replicas)))
    assert "west ok live 2 before 0.5.0 and 0.5.0" in rows(result)


def test_a_large_broken_mesh_fits_one_screen_with_the_worst_first():
    well = {f"a{number}": {"version": "\x1b[2J" + "9" * 300} for number in range(30)}
    lost = {f"z{number}": {"state": "stale", "reason": "no route"} for number in range(7)}
    result = status_of(east_with(**well, **lost))
    assert result.exit_code == 1
    assert rows(result)[2].startswith("z0 error stale")
    assert len(rows(result)) <= 26
    assert max(map(len, rows(result))) < 200
    assert "\x1b" not in result.output
    assert "no route\n  fix: kubectl --context east" in result.output
    assert "The mesh is not well: 7 errors" in result.output


@pytest.mark.parametrize(
    "west",
    [
        ClusterFacts("west", NOW, problem="is forbidden"),
        cluster(
            "west", "east", replicas=(ReplicaFacts("istio-system", "p", problems={"peers": "is forbidden"}),)
        ),
    ],
)
def test_a_mesh_that_cannot_be_asked_is_not_called_well(west):
    result = status_of(cluster("east", "west"), west)
    assert result.exit_code == 3
    assert "west: is forbidden" in rows(result)
    assert "is well" not in result.output


@pytest.mark.parametrize(("mode", "command"), [("addon", "join"), ("standalone", "multicluster link")])
def test_a_lone_cluster_is_told_how_to_link_in_its_mode(mode, command):
    peerd = {
        "metadata": {"namespace": "istio-system"},
        "spec": {"containers": [{"args": ["--istiod-flags=right"]}]},
    }
    alone = replica("east", overview=overview("east", mode=mode))
    result = status_of(cluster("east", replicas=(alone,), peerd_deployments=(peerd,)))
    assert f"Next: peerd {command} --contexts east,OTHER" in result.output
