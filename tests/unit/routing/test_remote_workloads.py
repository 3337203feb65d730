"""The ports of each remote endpoint, and its share of the traffic."""

from hypothesis import given
from hypothesis import strategies as st

from peerd.model.address import Port
from peerd.model.federation import FederatedPort
from peerd.routing.remote_endpoints import remote_ports, split


@given(st.integers(0, 10_000), st.integers(1, 50))
def test_shares_add_up_and_differ_by_one_at_most(capacity, gateways):
    shares = split(capacity, gateways)
    assert len(shares) == gateways
    assert sum(shares) == capacity
    assert list(shares) == sorted(shares, reverse=True)
    assert max(shares) - min(shares) <= 1


def test_ports_that_the_peer_does_not_have_are_left_out():
    theirs = (FederatedPort(80), FederatedPort(443))
    ports = (Port(80, 8080), Port(443, 0), Port(9000, 9000))
    assert remote_ports(theirs, ports) == (Port(80, 8080), Port(443, 443))
