"""Calls find the addresses of a peer that work."""

import pytest

from tests.real.closed_nodes import expect_answers, only_the_link_open
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.team import REMOTE
from tests.real.with_istiod.shop import ordinary


def test_calls_use_the_link_if_the_announced_nodes_are_closed(team):
    if team.is_flat:
        pytest.skip("on a flat network, calls pass no gateway")
    east, west = team.east, team.west
    with streaming({REMOTE: Stream(east, [ordinary(REMOTE)], contexts(west))}) as streams:
        with only_the_link_open(east, west, "streams") as linked:
            expect_answers(streams.calls(linked)[REMOTE], linked, west)
        streams.at_rest()
