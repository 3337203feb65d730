"""A lossy peer loses the calls of a name only if the other clusters can carry them."""

import pytest

from peerd.model.routing import Effect, Health, Reason
from tests.support.rigs.addon import ORDINARY, mesh_of, ours, routed
from tests.support.rigs.routing import FAILING, HOST, NAME, Mesh, notes, percent, scale


@pytest.mark.parametrize("host", [ORDINARY, HOST])
@pytest.mark.parametrize(
    ("north", "annotations", "keeps"),
    [(6, {}, False), (3, {}, False), (2, {}, True), (0, {}, True), (3, {"min_ready": "4"}, True)],
)
def test_six_lossy_pods_need_three_others_and_min_ready(host, north, annotations, keeps):
    mesh = mesh_of(ours(annotations=notes(**annotations)), routed(HOST))
    scale(mesh, "west", 6)
    scale(mesh, "north", north)
    before = mesh.percent(host)
    mesh.probed("west", Health.LOSSY)
    assert mesh.percent(host) == (before if keeps else {"north": 100})
    assert ("west" in mesh.of_envoys(host)) == keeps


def test_our_own_pods_count_among_the_others():
    mesh = mesh_of(ours())
    for cluster, ready in (("east", 1), ("west", 6), ("north", 2)):
        scale(mesh, cluster, ready)
    mesh.probed("west", Health.LOSSY)
    assert set(mesh.percent(ORDINARY)) == {"east", "north"}


@pytest.mark.parametrize(("north", "called"), [(FAILING, {"west"}), (Health.LOSSY, {"west", "north"})])
def test_a_lossy_peer_is_better_than_a_dead_one_and_as_good_as_another(north, called):
    mesh = Mesh()
    mesh.probed("west", Health.LOSSY)
    mesh.probed("north", north)
    assert set(percent(mesh)) == called


@pytest.mark.parametrize(("west", "effect"), [(2, Effect.MOVED), (6, Effect.NONE)])
def test_the_status_names_the_loss_also_where_the_calls_stay(west, effect):
    mesh = mesh_of(ours())
    scale(mesh, "west", west)
    mesh.probed("west", Health.LOSSY)
    status = mesh.east.federation[NAME]
    assert [to.call_share.reason for to in status.unusual if to.cluster == "west"] == [Reason.LOSSY]
    assert status.effect is effect
