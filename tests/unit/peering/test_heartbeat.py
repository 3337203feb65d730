"""A heartbeat is sent every 15 s, and a peer counts as silent after 45 s."""

import pytest

from peerd.model.federation import Freshness
from peerd.peering.core.heartbeat import HeartbeatClient, freshness
from peerd.peering.core.messages import PeerProtocolError, decode_heartbeat, encode_heartbeat


def test_the_first_goes_at_once_and_the_others_every_15_seconds():
    client = HeartbeatClient(100.0)
    sent = [now for now in range(100, 160) if client.due(float(now)) is not None]
    assert sent == [100, 115, 130, 145]


def test_a_late_heartbeat_does_not_move_the_next_one():
    """Otherwise links that were delayed together would send at the same moment from then on."""
    clients = [HeartbeatClient(start) for start in (0.0, 1.0, 2.0)]
    for now in (2.0, 20.0):
        assert all(client.due(now) for client in clients)
    assert [client.wait(20.0) for client in clients] == [10.0, 11.0, 12.0]


def test_sequence_numbers_grow():
    client = HeartbeatClient(0.0)
    numbers = [decode_heartbeat(client.due(15.0 * n) or b"") for n in range(3)]
    assert numbers == [1, 2, 3]


def test_silence_is_45_seconds_without_an_answer_whatever_is_sent():
    client = HeartbeatClient(0.0)
    for second in range(45):
        client.due(float(second))
        assert not client.silent(float(second))
    assert client.silent(45.0)


def test_an_answer_is_a_sign_of_life_and_measures_the_round_trip():
    client = HeartbeatClient(0.0)
    message = client.due(0.0)
    assert message is not None
    assert client.receive(message, 0.25) == 0.25, "the age counts from when the heartbeat was sent"
    assert client.round_trip == 0.25
    assert not client.silent(45.0)
    assert client.silent(45.25)


def test_an_unrequested_or_repeated_answer_is_a_protocol_error():
    client = HeartbeatClient(0.0)
    message = client.due(0.0) or b""
    client.receive(message, 1.0)
    with pytest.raises(PeerProtocolError, match="unexpected answer to heartbeat 1"):
        client.receive(message, 2.0)
    with pytest.raises(PeerProtocolError, match="unexpected answer to heartbeat 9"):
        client.receive(encode_heartbeat(9), 2.0)
    with pytest.raises(PeerProtocolError, match="not a Heartbeat"):
        client.receive(b"\xff", 2.0)


def test_unanswered_numbers_are_not_kept_for_ever():
    client = HeartbeatClient(0.0)
    last = b""
    for beat in range(1000):
        last = client.due(15.0 * beat) or last
    client.receive(last, 15_000.0)
    assert client._sent_at == {}


def test_the_next_wait_ends_with_a_heartbeat_or_with_the_45_seconds():
    client = HeartbeatClient(0.0)
    assert client.wait(0.0) == 0.0
    client.due(0.0)
    assert client.wait(5.0) == 10.0
    client.due(44.0)
    assert client.wait(44.0) == 1.0


HOUR = 3600


@pytest.mark.parametrize(
    ("age", "expire_after", "expected"),
    [
        (0, 24 * HOUR, Freshness.FRESH),
        (44.9, 24 * HOUR, Freshness.FRESH),
        (45, 24 * HOUR, Freshness.STALE),
        (24 * HOUR - 1, 24 * HOUR, Freshness.STALE),
        (24 * HOUR, 24 * HOUR, Freshness.EXPIRED),
        (10_000 * HOUR, 0, Freshness.STALE),
        (-1, 24 * HOUR, Freshness.STALE),
        (-10_000 * HOUR, 60, Freshness.STALE),
        (2e9, 60, Freshness.STALE),  # never heard
    ],
)
def test_the_age_of_the_last_heartbeat_decides(age, expire_after, expected):
    assert freshness(2e9 - age, 2e9, expire_after) is expected


def test_the_heartbeats_of_two_thousand_links_wake_peerd_eight_times_a_second():
    times = set()
    for start in (number * 0.0075 for number in range(2000)):
        client = HeartbeatClient(start)
        assert client.due(start) is not None
        assert 14.8 < client.wait(start) <= 15
        times.add(round(start + client.wait(start), 3))
    assert len(times) == 8 * 15
