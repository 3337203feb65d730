"""Calls find the addresses of a peer that work."""

from tests.real import sample
from tests.real.calls import calling
from tests.real.closed_nodes import expect_answers, only_the_link_open


def test_calls_use_the_link_if_the_announced_nodes_are_closed(mesh):
    east, west, _ = mesh
    with calling(east, sample.ONLY_WEST, [west]) as caller:
        with only_the_link_open(east, west, "caller") as linked:
            expect_answers(caller.calls(linked), linked, west)
        caller.warm_up([west])
