"""Calls leave a cluster that does not answer, and return after the repair."""

import time

import pytest

from tests.real import faults, sample
from tests.real.calls import Calls, calling
from tests.real.clusters import conditions, until

RETURN_SECONDS = 60


@pytest.mark.parametrize(
    ("whole", "verdict", "limit", "seconds"),
    [
        # This fault lasts until north is stale, which must not bring calls back to it.
        pytest.param(True, faults.VANISH, 5, 50, id="all-vanish"),
        pytest.param(True, faults.REFUSE, 2, 10, id="all-refused"),
        pytest.param(False, faults.VANISH, 5, 10, id="hbone-vanish"),
        pytest.param(False, faults.REFUSE, 2, 10, id="hbone-refused"),
    ],
)
def test_calls_leave_north_and_return(mesh, whole, verdict, limit, seconds):
    """The last failed call begins at most *limit* seconds after the fault. Meanwhile status is not green."""
    east, west, north = mesh
    until(lambda: not any(_complaints(mesh)), "east's status is green before the fault")
    if conditions(east.link_to(north))["gloo.solo.io/PeerDataPlaneProgrammed"]["reason"] == "SameNetwork":
        pytest.skip("these faults block gateways; `make test-ztunnel` cuts a flat network")
    with calling(east, sample.SHARED, [west, north]) as caller:
        blocked = (
            faults.cut_off(north, verdict, [east, west]) if whole else faults.hbone_blocked(north, verdict)
        )
        with blocked as fault:
            time.sleep(seconds)
            of_service, of_link = _complaints(mesh)
        returned = _return_of(north, caller, fault.repaired)

    calls = caller.calls()
    failed = calls.failed()
    last_failure = failed[-1].began - fault.began if failed else 0
    print(f"\n{calls}")
    print(f"the last failed call began {last_failure:.2f} s after the fault (limit: {limit} s)")
    print(
        f"north had its share {returned - fault.repaired:.1f} s after the repair (limit: {RETURN_SECONDS} s)"
    )
    print(f"Service: {of_service}\nlink: {of_link}")
    assert not calls.between(fault.complete + 0.5, fault.repaired).answered_by(north), (
        "the fault did not work"
    )
    assert last_failure <= limit
    assert returned - fault.repaired <= RETURN_SECONDS
    assert of_service
    assert of_link


def _return_of(cluster, caller, repaired):
    """Return when *cluster* began to get about half of the calls again."""

    def latest_if_shared():
        latest = Calls(caller.calls().between(repaired)[-50:])
        return len(latest) == 50 and latest.share(cluster) >= 0.45 and latest

    latest = until(latest_if_shared, f"{cluster} has its share again", 2 * RETURN_SECONDS, pause=0.2)
    return latest.answered_by(cluster)[0].began


def _complaints(mesh):
    """Return what is not green in east: on the Service, and on the link to north."""
    trees = mesh.east.get("service", sample.SHARED), mesh.east.link_to(mesh.north)
    return [
        [
            f"{each['type']}={each['status']} {each['reason']}: {each['message']}"
            for each in conditions(tree).values()
            if not _is_green(each)
        ]
        for tree in trees
    ]


def _is_green(condition):
    good = "False" if condition["type"] in {"Conflict", "peering.peerd.io/Problem"} else "True"
    return condition["status"] == good and condition["reason"] not in {"Moved", "Recovering"}
