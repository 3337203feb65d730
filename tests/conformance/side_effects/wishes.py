"""Holds `shares` alone to the laws: no derivation runs, and no proxy rounds or ignores its result."""

from collections import Counter
from collections.abc import Iterator

from peerd.model.dangers import Verdict
from peerd.model.routing import OWN_CLUSTER
from peerd.model.steering import Steering
from peerd.routing.shares import Backend, Rank, shares
from tests.conformance.side_effects.exceptions import min_ready, recovering_peer
from tests.conformance.side_effects.judge import Breach, Loads, breach_of, cases_of, is_of_neighbours
from tests.conformance.side_effects.loads import FAILS, NO_ANSWER, Call, Load
from tests.conformance.side_effects.setups import Setup

_RANKS = {"GOOD": Rank.HEALTHY, "FLAPPING": Rank.UNSTABLE, "LOSSY": Rank.UNSTABLE}


def _backends(setup: Setup, port: int) -> Iterator[Backend]:
    """A peer with a waypoint stands by, so that this verdict is judged too."""
    for key, place in setup.clusters.items():
        is_far = key != "east" and not place.flat and setup.distribution in {"PreferNetwork", "PreferClose"}
        distance = int(
            place.region != setup.east.region and setup.distribution in {"PreferRegion", "PreferClose"}
        )
        yield Backend(
            link=OWN_CLUSTER if key == "east" else key,
            cluster=key,
            pods=len(place.serving(port)),
            rank=_RANKS[place.health] if place.health in _RANKS else Rank[place.health],
            keeps=100 * (100 - place.drain),
            verdict=Verdict.STANDBY if place.waypoint and key != "east" else Verdict.OPEN,
            is_far=is_far,
            distance=distance,
            place=(is_far, distance),
        )


def wished_loads(setup: Setup) -> Loads:
    steering, loads = Steering(tuple(setup.failover), tuple(setup.weights.items()), setup.min_ready), {}
    for port in {port for place in setup.clusters.values() for port in place.numbers}:
        backends, load = sorted(_backends(setup, port), reverse=bool(setup.order)), Load()
        for link, part in shares(backends, steering).parts.items():
            place = setup.clusters[link or "east"]
            pods = [FAILS] if place.health == "FAILING" else place.serving(port)
            load.update({(link or "east", pod): 100 * part / len(pods) for pod in pods if part})
        loads[Call("anybody", f"port {port}", port)] = load or NO_ANSWER
    return loads


def breaches_of_shares(seed: int, tally: Counter[str]) -> Iterator[Breach]:
    cases = [case for case in cases_of(seed) if not is_of_neighbours(case.edit)]
    old = wished_loads(cases[0].setup)
    for case in cases:
        tally["pairs"] += 1
        after = case.edited()
        if breach := breach_of(case, after, (old, wished_loads(after)), tally, (min_ready, recovering_peer)):
            yield breach
