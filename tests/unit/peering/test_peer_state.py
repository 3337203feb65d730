"""The table of a peer's states."""

import pytest

from peerd.model.federation import PeerState
from peerd.peering.core.session import (
    TRANSITIONS,
    ImpossibleTransitionError,
    PeerEvent,
    PeerStatus,
    next_status,
)


def test_every_state_can_be_reached_and_left():
    reached, frontier = {PeerState.CONNECTING}, [PeerState.CONNECTING]
    while frontier:
        state = frontier.pop()
        for (before, _), after in TRANSITIONS.items():
            if before is state and after not in reached:
                reached.add(after)
                frontier.append(after)
    assert reached == set(PeerState)
    left = {before for (before, _), after in TRANSITIONS.items() if before is not after}
    assert left == set(PeerState)


def test_every_state_but_self_handles_a_loss_and_a_refusal():
    for state in set(PeerState) - {PeerState.SELF}:
        assert (state, PeerEvent.LOST) in TRANSITIONS
        assert (state, PeerEvent.REFUSED) in TRANSITIONS


def test_an_edit_of_the_gateway_is_possible_in_every_state():
    assert all((state, PeerEvent.CHANGED) in TRANSITIONS for state in PeerState)


def test_the_since_time_changes_only_with_the_state():
    status = PeerStatus(since=1.0)
    status = next_status(status, PeerEvent.LOST, 2.0, "no route")
    assert status == PeerStatus(PeerState.CONNECTING, 1.0, "no route")
    status = next_status(status, PeerEvent.OPENED, 3.0)
    assert status == PeerStatus(PeerState.SYNCING, 3.0, "no route")


def test_a_completed_sync_clears_the_last_error_and_nothing_else_does():
    status = PeerStatus(PeerState.SYNCING, 1.0, "no route")
    assert next_status(status, PeerEvent.SYNCED, 2.0) == PeerStatus(PeerState.LIVE, 2.0, "")
    assert next_status(status, PeerEvent.LOST, 2.0).last_error == "no route"


def test_an_impossible_transition_raises_an_error():
    with pytest.raises(ImpossibleTransitionError, match="synced while connecting"):
        next_status(PeerStatus(), PeerEvent.SYNCED, 1.0)
