"""In random set-ups, neither an unused subset nor another team's edit moves requests."""

from collections import Counter
from random import Random

from msgspec.structs import replace

from tests.conformance.side_effects import neighbours
from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.draw import draw
from tests.conformance.side_effects.judge import Case, faults_of
from tests.conformance.side_effects.loads import loads_of

EDITS = (
    neighbours.foreign_ingress_route_to_a_subset,
    neighbours.foreign_ingress_without_egress,
    neighbours.foreign_subsets,
    neighbours.foreign_subset_by_network,
)


def test_another_teams_edit_moves_no_request() -> None:
    with_groups = 0
    setups = [setup for setup in map(draw, range(300)) if setup.subsets and setup.lab][:16]
    for seed, setup in enumerate(setups):
        cases = [Case(setup, edit, Random(seed).choice(list(setup.clusters))) for edit in EDITS]
        assert [str(fault) for fault in faults_of(cases, Counter())] == []
        with_groups += with_groups < 3 and bool(Clusters(setup).east.subset_routes)
    assert with_groups == 3


def test_subsets_that_no_route_names_move_no_request() -> None:
    """Unlike in other set-ups with such subsets, the Pods have versions and our gateway has addresses."""
    for setup in [setup for setup in map(draw, range(100)) if setup.subsets][:8]:
        clusters = Clusters(replace(setup, subsets="defined"))
        defined = loads_of(clusters)
        clusters.show(replace(setup, subsets=""))
        assert loads_of(clusters) == defined, setup.text()
