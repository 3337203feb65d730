"""Finds the harms outside the true limits, and makes their set-ups small."""

from collections import Counter

from tests.conformance.no_harm.clusters import Clusters
from tests.conformance.no_harm.harms import Harm, harms_of
from tests.conformance.no_harm.setups import Setup, simpler
from tests.conformance.no_harm.true_limits import limit_of


def faults_of(setup: Setup, clusters: Clusters, tally: Counter[str]) -> list[Harm]:
    """Return the worst harm of each kind outside the true limits, and count in *tally*."""
    worst, limits = dict[str, Harm](), set()
    for harm in sorted(harms_of(setup, clusters, tally), key=lambda harm: harm.per_cent):
        if limit := limit_of(harm):
            limits.add(f"set-ups within the limit: {limit}")
        else:
            worst[harm.kind] = harm
    tally.update(["set-ups", f"set-ups in {setup.mode}", *limits])
    return [*worst.values()]


def shrunk(harm: Harm, clusters: Clusters) -> Harm:
    """Return a harm of the same kind, in a set-up that no single step makes simpler."""
    tried = set()
    while True:
        for setup in simpler(harm.setup):
            if setup.text() not in tried:
                tried.add(setup.text())
                if same := [each for each in faults_of(setup, clusters, Counter()) if each.kind == harm.kind]:
                    harm = same[0]
                    break
        else:
            return harm
