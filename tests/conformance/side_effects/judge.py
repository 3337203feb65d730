"""Edits a random set-up in many ways, holds each pair to the laws, and shrinks what breaks one."""

from collections import Counter
from collections.abc import Callable, Iterator
from copy import deepcopy
from itertools import groupby
from random import Random
from typing import Any, NamedTuple

import msgspec

from tests.conformance.side_effects import neighbours
from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.draw import draw
from tests.conformance.side_effects.edits import LAWS_OF, NEED_NEW_PEERDS, Edit
from tests.conformance.side_effects.exceptions import EXCEPTIONS
from tests.conformance.side_effects.laws import LAWS, Pair
from tests.conformance.side_effects.loads import NO_ANSWER, Call, Load, loads_of
from tests.conformance.side_effects.setups import Setup, defaults

TOLERANCE = 2
"""In percentage points. Weights are whole numbers, and the weight 0 is a tiny one."""
EXACT = 0.01
Loads = dict[Call, Load]


class Case(NamedTuple):
    """A set-up and one edit of it. *seed* makes the edit's own choices."""

    setup: Setup
    edit: Edit
    at: str
    seed: int = 0

    def edited(self) -> Setup | None:
        after = self.setup.copy()
        applies = self.at in after.clusters and self.edit(after, self.at, Random(self.seed))
        return after if applies and after != self.setup else None


class Breach(NamedTuple):
    points: float
    law: int
    pair: Pair
    case: Case

    @property
    def title(self) -> str:
        return f"law {self.law}, {self.case.setup.mode}, {self.case.edit.__name__}"

    def __str__(self) -> str:
        pair = self.pair
        old, new = (list(_in_words(setup)) for setup in pair.setups)
        return (
            f"{self.title} in {pair.at}: {self.points:.1f} points of {pair.call}\n"
            f"  set-up: {' '.join(old)}\n"
            f"  edit:   {' '.join(word for word in new if word not in old)}\n"
            f"  before: {pair.old}\n"
            f"  after:  {pair.new}"
        )


def _in_words(setup: Setup) -> Iterator[str]:
    fields = msgspec.to_builtins(setup)
    clusters = fields.pop("clusters")
    yield from (f"{name}={value}" for name, value in fields.items())
    for key, place in clusters.items():
        pods = ", ".join(f"{len(list(equal))}x {pod}" for pod, equal in groupby(place.pop("pods", ())))
        traits = " ".join([*place.pop("ports", ()), *(f"{name}={value}" for name, value in place.items())])
        yield f"{key}[{traits} | {pods}]"


def is_of_neighbours(edit: Edit) -> bool:
    return edit.__module__ == neighbours.__name__


def breach_of(
    case: Case, after: Setup, loads: tuple[Loads, Loads], tally: Counter[str], exceptions: Any = EXCEPTIONS
) -> Breach | None:
    """Return the worst breach of a law that no exception excuses."""
    (old, new), at = loads, "far" if "far" in after.clusters else case.at
    tolerance, found = EXACT if is_of_neighbours(case.edit) else TOLERANCE, []
    called = {call.name for call, load in (*old.items(), *new.items()) if load.by_cluster()[at] > EXACT}
    for call, load in old.items():
        pair = Pair(case.setup, after, at, call, load, new.get(call, NO_ANSWER), call.name not in called)
        if pair.old.failing > 99 and pair.new.failing > 99:
            continue
        for law in LAWS_OF[case.edit]:
            points = LAWS[law](pair)
            for exception in exceptions:
                if points > tolerance and (excused := exception(law, pair)):
                    points -= excused
                    tally[f"calls excused by {exception.__name__}"] += 1
            if points > tolerance:
                found.append(Breach(points, law, pair, case))
    return max(found, key=lambda breach: breach.points, default=None)


def judge(case: Case, clusters: Clusters | None = None) -> Breach | None:
    """Judge one pair, with the running peerds of *clusters* or with new ones."""
    if (after := case.edited()) is None:
        return None
    clusters = clusters or Clusters(case.setup)
    clusters.show(case.setup)
    old = loads_of(clusters)
    return breach_of(case, after, (old, _loads_after(clusters, case, after)), Counter())


def _loads_after(clusters: Clusters, case: Case, after: Setup) -> Loads:
    if case.edit in NEED_NEW_PEERDS:
        return loads_of(Clusters(after))
    clusters.show(after)
    return loads_of(clusters)


def cases_of(seed: int) -> Iterator[Case]:
    """Yield edits of one random set-up. Those that cost most, or seldom find a fault, are left out often."""
    setup, random = draw(seed), Random(f"edits {seed}")
    for edit in LAWS_OF:
        chance = 0.15 if edit in NEED_NEW_PEERDS else 0.5 if is_of_neighbours(edit) else 1
        places = random.sample(list(setup.clusters), len(setup.clusters))
        cases = [Case(setup, edit, at, random.randrange(1000)) for at in places]
        if random.random() < chance and (case := next((to for to in cases if to.edited()), None)):
            yield case


def faults_of(cases: list[Case], tally: Counter[str]) -> Iterator[Breach | str]:
    """Make each edit of one set-up in turn, and undo it. Yield what is wrong, and count in *tally*."""
    setup = cases[0].setup
    clusters = Clusters(setup)
    old, gateway_addresses, state = loads_of(clusters), clusters.gateway_addresses(), clusters.state()
    for case in cases:
        after = case.edited()
        try:
            new = _loads_after(clusters, case, after)
        except AssertionError as error:  # the rigs check all that peerd derives
            yield f"{case.edit.__name__} in {case.at}: {error} {clusters.faults()}\n  {after.text()}"
            return
        tally.update(["pairs", f"pairs in {setup.mode}", *(f"pairs of law {n}" for n in LAWS_OF[case.edit])])
        if breach := breach_of(case, after, (old, new), tally):
            yield breach
        is_unrelated = is_of_neighbours(case.edit) and LAWS_OF[case.edit]
        if is_unrelated and (changed := gateway_addresses ^ clusters.gateway_addresses()):
            yield f"{case.edit.__name__} in {case.at} changes the gateways: {changed}"
    clusters.show(setup)
    if (now := loads_of(clusters)) != old:
        yield f"law 5: the edits have moved {[str(call) for call in old if old[call] != now.get(call)]}"
    now = state if clusters.subset_gateway else clusters.state()  # it keeps addresses in reserve
    # A cluster keeps the weights that it has written for its own Pods, as long as they are good enough.
    weighing = {cluster for cluster, _, key in now if "/autogenlocal." in str(key)}
    if left := [key for key in now | state if now.get(key) != state.get(key) and key[0] not in weighing]:
        yield f"law 5: the edits leave {left} behind"


def shrunk(breach: Breach) -> Breach:
    """Return a breach of the same law by the same edit, in a set-up that no single step makes simpler.

    It stays large enough, so that the fault does not sink into rounding.
    """
    least, tried = min(breach.points, 10) - EXACT, {breach.case.setup.text()}
    clusters = Clusters(breach.case.setup)
    while True:
        start = breach
        for step in list(_steps(breach.case.setup)):
            step(setup := breach.case.setup.copy())
            if setup.text() not in tried and setup.peers:
                tried.add(setup.text())
                found = judge(breach.case._replace(setup=setup), clusters)
                breach = found if found and found.law == breach.law and found.points >= least else breach
        if breach is start:
            return breach


def _steps(setup: Setup) -> Iterator[Callable[[Setup], Any]]:
    """Yield changes that make a set-up simpler, the largest first."""

    def in_places(change: Callable[[Any], Any], *keys: str) -> Callable[[Setup], Any]:
        return lambda it: [change(it.clusters[key]) for key in keys or it.clusters if key in it.clusters]

    def without(field: str, unwanted: Callable[[int, str], bool]) -> Callable[[Any], Any]:
        return lambda it: setattr(
            it, field, [each for n, each in enumerate(getattr(it, field)) if not unwanted(n, each)]
        )

    def reset(field: str, value: Any) -> Callable[[Any], Any]:
        return lambda it: setattr(it, field, deepcopy(value))

    def reword(old: str, new: str) -> Callable[[Any], Any]:
        return lambda it: setattr(it, "pods", [pod.replace(old, new) for pod in it.pods])

    yield from (lambda it, key=key: _remove_peer(it, key) for key in setup.peers)
    yield from (reset(*default) for default in defaults(setup))
    places = setup.clusters.values()
    for field in "extras", "ports":
        for value in sorted({value for place in places for value in getattr(place, field)}):
            yield in_places(without(field, lambda _, each, value=value: each == value))
    for word in sorted(
        {word for place in places for pod in place.pods for word in pod.split()[1:]} - {"http"}
    ):
        yield in_places(reword(f" {word}", ""))
    yield in_places(lambda it: setattr(it, "pods", ["a" + pod[1:] for pod in it.pods]))
    for key, place in setup.clusters.items():
        yield from (in_places(reset(*default), key) for default in defaults(place) if default[0] != "ports")
        yield in_places(without("pods", lambda n, _: n % 2 == 1), key)
        for kind in dict.fromkeys(place.pods):
            yield in_places(without("pods", lambda _, pod, kind=kind: pod == kind), key)


def _remove_peer(setup: Setup, key: str) -> None:
    setup.clusters.pop(key, None)
    setup.weights.pop(key, None)
    setup.failover = [each for each in setup.failover if each != key]
