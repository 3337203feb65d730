"""Traffic totals on the wire: what a cluster sends, how often, and what a peer cannot make us believe."""

import pytest

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import SHARED_FLOWS, SHARED_TRAFFIC_BYTES, SHARED_TRAFFIC_PAUSE_S
from peerd.model.traffic import EncodedTotals, Pair, Totals
from peerd.peering.core.messages import decode_heartbeat, encode_heartbeat
from peerd.peering.core.shared_traffic import TotalsSender, decode_totals, encode_totals, totals_in


def of_west(*flows, seconds=300, **fields):
    return decode_totals("west", pb.Traffic(seconds=seconds, flows=flows, **fields).SerializeToString())


def test_only_totals_by_pair_leave_the_cluster():
    pairs = (
        Pair("west", "north", "source", 9, 3, 500, None, {"DENY": 3}),
        Pair("east", "west", "destination", 2, 0, 0, 0),
        Pair("west", "idle", "source", 0, 0, 0, 0),
    )
    payload = encode_totals("west", Totals(90, pairs, partial=True))
    expected = (Pair("west", "north", "source", 9, 3, 500, None), pairs[1])
    assert decode_totals("west", payload) == Totals(90, expected, partial=True)
    assert b"DENY" not in payload


def test_failing_and_large_flows_are_shared_first_and_the_longest_names_fit():
    huge = 2**52
    pairs = [
        Pair("west", f"{n:0253}", "source", huge, 1, huge, huge + n) for n in range(SHARED_FLOWS.value + 5)
    ]
    payload = encode_totals("west", Totals(300, (*pairs, Pair("west", "dead", "source", 1, 1, 0, 0))))
    totals = decode_totals("west", payload)
    assert [each.destination.lstrip("0") for each in totals.pairs[:2]] == ["dead", "104"]
    assert (len(totals.pairs), totals.more) == (SHARED_FLOWS.value, 6)
    assert len(payload) <= SHARED_TRAFFIC_BYTES.value


def test_a_peer_is_one_end_of_each_flow_that_it_reports():
    """Even if it sends the very bytes of north."""
    payload = encode_totals("north", Totals(300, (Pair("north", "south", "source", 5),)))
    (pair,) = decode_totals("west", payload).pairs
    assert (pair.source, pair.destination) == ("west", "south")


@pytest.mark.parametrize("cluster", ["", "west", "<b>x</b>", "a b", "x\n", "\u202enorth", "x" * 254])
def test_a_flow_without_another_cluster_is_left_out(cluster):
    assert of_west(pb.Flow(cluster=cluster, opened=1)) == Totals(300, more=1)


def test_a_repeated_flow_counts_once_and_too_many_are_cut():
    assert [each.opened for each in of_west(*(pb.Flow(cluster="a", opened=n) for n in (1, 2))).pairs] == [1]
    totals = of_west(*(pb.Flow(cluster=f"c{n}") for n in range(1000)), more=2**32 - 1)
    assert len(totals.pairs) == SHARED_FLOWS.value


def test_an_absurd_count_is_unknown():
    """A negative number arrives as a huge one. Our own Prometheus may also answer 1e30."""
    (pair,) = of_west(pb.Flow(cluster="a", opened=2**64 - 1, failed=2**53, answered=0)).pairs
    assert pair == Pair("west", "a", "source", None, None, None, 0)
    payload = encode_totals("west", Totals(300, (Pair("west", "a", "source", 10**30, 0),)))
    assert decode_totals("west", payload).pairs == (Pair("west", "a", "source", None, 0),)


def test_unreadable_totals_are_no_totals_and_spoil_no_heartbeat():
    assert of_west(pb.Flow(cluster="a", opened=1), seconds=10**9) == Totals()
    valid = pb.Traffic(seconds=300).SerializeToString()
    for payload in (b"\xff\xff", valid + b"\x1a\x03\x0a\x01\xff", valid * SHARED_TRAFFIC_BYTES.value):
        answer = pb.Heartbeat(sequence=7, traffic=payload).SerializeToString()
        assert decode_heartbeat(answer) == 7
        assert decode_totals("west", totals_in(answer, 0.0).payload) == Totals()


def test_the_age_does_not_depend_on_the_senders_clock():
    answer = encode_heartbeat(3) + TotalsSender().addition(EncodedTotals(b"", 50.0), 62.0, 1)
    assert decode_heartbeat(answer) == 3
    assert totals_in(answer, 9000.0) == EncodedTotals(b"", 8988.0)
    assert totals_in(encode_heartbeat(3), 9000.0) is None


@pytest.mark.parametrize(
    ("peers", "sent"), [(2, 20), (300, 20), (600, 10), (20_000, 600 / SHARED_TRAFFIC_PAUSE_S.value)]
)
def test_totals_are_sent_once_and_more_rarely_to_many_peers(peers, sent):
    sender = TotalsSender()
    counts = [EncodedTotals(b"x", at) for at in range(0, 600, 30)]
    assert sum(bool(sender.addition(counts[now // 30], now, peers)) for now in range(0, 600, 15)) == sent
