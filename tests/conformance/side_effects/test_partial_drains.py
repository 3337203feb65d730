"""A partial drain takes its percentage, whichever clusters get no calls, and whichever Pods the peer has."""

from typing import Any

import pytest

from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.loads import Call, loads_of
from tests.conformance.side_effects.setups import Place, Setup

MODES = pytest.mark.parametrize("mode", ["standalone", "addon"])


def _place(pods: list[str], **traits: Any) -> Place:
    return Place(["80:http", "9102"], pods, **traits)


def _share_of_west(setup: Setup) -> float:
    return loads_of(Clusters(setup))[Call("ztunnel-a", "ordinary", 80)].by_cluster()["west"]


@MODES
def test_a_small_drain_beside_a_large_one_takes_at_most_its_percentage(mode: str) -> None:
    clusters = {key: _place(["a http"] * 12) for key in ("east", "west", "north")}
    clusters["north"].drain = 75
    assert _share_of_west(Setup(mode, clusters)) == pytest.approx(46, abs=2)
    clusters["west"].drain = 10
    assert 40 <= _share_of_west(Setup(mode, clusters)) <= 44


def test_a_name_that_only_the_drained_peer_has_keeps_its_pods() -> None:
    west = _place(["a http"] * 2, flat=True, drain=90, extras=["alias"])
    loads = loads_of(
        Clusters(Setup("standalone", {"east": _place(["a http"] * 2), "west": west}, scope=True))
    )
    assert str(loads[Call("ztunnel-a", "alias", 80)]) == "west 100 busiest 50"
    assert str(loads[Call("ztunnel-a", "global", 80)]) == "east 95 west 5 busiest 47.5"


@MODES
@pytest.mark.parametrize("drain", [0, 75])
@pytest.mark.parametrize("distribution", ["PreferRegion", "PreferNetwork"])
def test_a_farther_peer_does_not_count(mode: str, drain: int, distribution: str) -> None:
    """West would have half of the calls."""
    clusters = {
        "east": _place(["a http"] * 12),
        "west": _place(["a http"] * 12, flat=True, drain=50),
        "north": _place(["a http"] * 30, region="eu", drain=drain),
    }
    assert _share_of_west(Setup(mode, clusters, True, distribution)) == pytest.approx(25, abs=0.01)


@MODES
@pytest.mark.parametrize(("name", "workers"), [("alpha", 0), ("mid", 3), ("zulu", 9)])
def test_on_one_network_only_the_main_pods_count(mode: str, name: str, workers: int) -> None:
    west = _place(["a http", "b http"] * 6 + ["a"] * workers, flat=True, drain=50)
    setup = Setup(mode, {"east": _place(["a http"] * 12), "west": west}, names={"west": name})
    assert _share_of_west(setup) == pytest.approx(25, abs=0.01)


def test_its_weights_give_envoys_no_pod_without_the_main_port() -> None:
    pods = {"east": ["a metrics"], "west": ["a metrics"] * 4, "north": ["a http metrics", "a metrics"]}
    clusters = {key: Place(["80:http", "9090:metrics"], own, flat=key != "east") for key, own in pods.items()}
    clusters["north"].drain = 30
    assert (
        str(loads_of(Clusters(Setup("addon", clusters)))[Call("Envoy", "ordinary", 80)])
        == "north 100 busiest 100"
    )
