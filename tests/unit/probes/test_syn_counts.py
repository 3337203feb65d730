"""What the real kernel says about SYNs that are answered, refused or dropped."""

import socket

import pytest

from peerd.probes.syn_counts import count_syns

pytestmark = pytest.mark.skipif(not hasattr(socket, "TCP_INFO"), reason="needs Linux")


async def test_a_server_that_is_too_busy_to_accept_loses_nothing():
    with socket.create_server(("127.0.0.1", 0), backlog=100) as server:
        count = await count_syns(*server.getsockname(), 8)
    assert count[:2] == (8, 0)
    assert 0 < count.round_trip < 1


async def test_dropped_syns_are_counted():
    """Linux queues one connection more than the backlog, and drops further SYNs."""
    with socket.create_server(("127.0.0.1", 0), backlog=2) as server:
        assert (await count_syns(*server.getsockname(), 8))[:2] == (8, 5)


async def test_a_refusal_is_an_answer():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert await count_syns(*closed.getsockname(), 8) == (8, 0, None)
