"""In a running peerd, the recorded statuses say which names are affected, and which have failed over."""

import pytest

from peerd.model.call_status import CallState, CallStatus
from peerd.model.routing import Effect
from tests.support.rigs.addon import ORDINARY, mesh_of, ours
from tests.support.rigs.routing import FAILING, NAME, notes

LOCAL = f"shop/{ORDINARY}"


@pytest.fixture(scope="module")
def names():
    """West has failed its probes."""
    mesh = mesh_of(ours())
    mesh.probed("west", FAILING)
    return mesh.east.world.served_names


def test_a_name_without_a_recorded_trouble_is_not_affected(names):
    names.statuses = None
    assert LOCAL in names.affected()
    names.statuses = {}
    assert (names.affected(), names.get(LOCAL).effect) == ([], Effect.NONE)


def test_a_standby_alone_affects_no_name():
    assert mesh_of(ours(annotations=notes(failover="west,north"))).east.world.served_names.affected() == []


@pytest.mark.parametrize(
    ("key", "state", "cluster", "failed_over"),
    [
        (LOCAL, CallState.MOVED, "east", {"shop/reviews"}),
        (LOCAL, CallState.MOVED, "west", set()),
        (LOCAL, CallState.NOT_READY, "east", set()),
        (NAME, CallState.MOVED, "east", set()),
        ("shop/deleted.shop.svc.cluster.local", CallState.MOVED, "east", set()),
    ],
)
def test_a_service_has_failed_over_if_its_ordinary_name_works_without_our_pods(
    names, key, state, cluster, failed_over
):
    names.statuses = {key: CallStatus(state, "cause", "fix", clusters=(cluster,))}
    assert (names.failed_over(), names.affected()) == (failed_over, [key])
