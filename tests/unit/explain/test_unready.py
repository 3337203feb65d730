"""The one explanation of a Pod that is not ready."""

import pytest

from peerd.explain.unready import why_unready


def container(name, state, reason, **more):
    return {"name": name, "image": f"{name}:1", "state": {state: {"reason": reason, **more}}}


DONE = container("setup", "terminated", "Completed", exitCode=0)
NEXT = container("app", "waiting", "PodInitializing")
KILLED = container("app", "terminated", "OOMKilled", exitCode=137)


@pytest.mark.parametrize(
    ("status", "first", "main", "text", "has_failed"),
    [
        ({"phase": "Pending"}, [DONE], [NEXT], "has not started yet", False),
        ({"phase": "Running"}, [DONE], [], "fails its readiness check", False),
        ({"phase": "Running"}, [DONE], [KILLED], "has container app in state OOMKilled", True),
        ({}, [container("setup", "waiting", "ErrImagePull")], [NEXT], "cannot pull the image setup:1", True),
        ({"reason": "Evicted", "message": "no disk"}, [], [KILLED], "has ended: Evicted: no disk", True),
        ({"phase": "Failed"}, [], [], "has ended", True),
    ],
)
def test_the_cause_is_told_and_not_what_follows_from_it(status, first, main, text, has_failed):
    state = why_unready({"status": status | {"initContainerStatuses": first, "containerStatuses": main}})
    assert (state.text, state.has_failed) == (text, has_failed)
