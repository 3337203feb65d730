"""Floods of connections on a TLS port keep no peer out, also if they have the peer's own address."""

import asyncio
import socket
from contextlib import asynccontextmanager

import pytest

from peerd import limits
from peerd.transport.address import split_address
from peerd.transport.base import Allowance, StreamClosed
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.http2_options import FOR_PEERS
from peerd.transport.log_limit import LogLimit
from peerd.transport.tls import FixedTls
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.crowds import Clients, client_hello, first_bytes, is_waiting
from tests.support.rigs.virtual import virtual

GATEWAY, OTHER = "127.0.0.1", "127.0.0.2"
HELLO = client_hello()
TLS = FixedTls(Authority("east", Authority("root")).leaf())


async def greet(stream):
    stream.admit(Allowance("peer", trusted=True, lasting=True))
    while await stream.receive() is not None:
        await stream.send(b"welcome")


@asynccontextmanager
async def port():
    server = Http2Server("127.0.0.1:0", {"/greet": greet}, tls=TLS, options=FOR_PEERS)
    address = split_address(await server.start())
    peer = Http2Channel(*address, tls=TLS)
    with Clients(address[1]) as clients:
        yield clients, peer
    await peer.close()
    await server.close(0)


async def is_served(stream):
    await stream.send(b"")
    return await stream.receive() == b"welcome"


@pytest.fixture
def lower(monkeypatch):
    def lower(name, value):
        for module in ("handshakes", "visitors"):
            limit = getattr(limits, name)._replace(value=value)
            monkeypatch.setattr(f"peerd.transport.{module}.{name}", limit, raising=False)

    return lower


@pytest.mark.parametrize("sent", [b"", HELLO[:100], HELLO], ids=["silent", "half a hello", "hello"])
async def test_a_peer_connects_and_stays_during_a_flood_from_its_own_address(lower, sent):
    lower("WAITING_CONNECTIONS", 40 if sent == HELLO else 10)
    lower("PEER_HANDSHAKES", 10)
    limit = limits.PEER_HANDSHAKES if sent == HELLO else limits.WAITING_CONNECTIONS
    before = limits.hits(limit)
    async with port() as (clients, peer):
        for _ in range(30):
            clients.connect(sent)
        stream = await peer.open("/greet")
        assert await is_served(stream)
        flood = [clients.connect(sent) for _ in range(30)]
        while await first_bytes(flood[19]):
            pass
        assert await is_served(stream)
    assert limits.hits(limit) >= before + 50


async def test_silent_connections_do_not_push_out_a_hello_that_waits_for_its_turn(lower):
    lower("WAITING_CONNECTIONS", 10)
    async with port() as (clients, _):
        peer = clients.connect(HELLO)
        for _ in range(50):
            clients.connect()
        assert await first_bytes(peer)


async def test_other_tasks_run_between_the_handshakes_of_a_burst():
    async with port() as (clients, _):
        burst, waiting = [clients.connect(HELLO) for _ in range(10)], [10]
        while waiting[-1]:
            await asyncio.sleep(0)
            waiting.append(sum(map(is_waiting, burst)))
    assert set(waiting) == set(range(11))


async def test_handshakes_have_a_rate_and_addresses_take_turns(lower):
    lower("HANDSHAKE_RATE", 2)
    lower("PEER_HANDSHAKES", 2)  # the burst
    before = limits.hits(limits.HANDSHAKE_RATE)
    async with port() as (clients, _):
        flood = [clients.connect(HELLO) for _ in range(40)]
        assert await first_bytes(clients.connect(HELLO, OTHER))
        assert await first_bytes(flood[2])
        assert is_waiting(flood[30])
    assert limits.hits(limits.HANDSHAKE_RATE) > before


async def test_a_client_that_leaves_after_its_hello_gives_up_its_turn(lower):
    lower("HANDSHAKE_RATE", 2)
    lower("PEER_HANDSHAKES", 2)
    async with port() as (clients, peer):
        for _ in range(100):
            clients.connect(HELLO).shutdown(socket.SHUT_RDWR)
        assert await is_served(await peer.open("/greet"))


async def test_a_hello_may_come_in_pieces_but_not_without_end():
    before = limits.hits(limits.HELLO_BYTES)
    async with port() as (clients, _):
        slow = clients.connect(HELLO[:3])
        assert await first_bytes(clients.connect(b"\x16\3\1\x40\0" + bytes(limits.HELLO_BYTES.value))) == b""
        slow.send(HELLO[3:])
        assert await first_bytes(slow)
    assert limits.hits(limits.HELLO_BYTES) == before + 1


@pytest.mark.parametrize(
    "sent", [b"GET / HTTP/1.0\r\n\r\n", b"\x16\3\1\0\4\1\0\0\0"], ids=["HTTP", "bad TLS"]
)
async def test_failed_handshakes_are_logged_with_their_address_and_only_a_few(logs, sent):
    async with port() as (clients, _):
        for client in [clients.connect(sent, OTHER) for _ in range(100)]:
            await first_bytes(client)
    assert limits.REFUSALS_LOGGED.value // 2 <= len(logs) <= 50
    assert logs[0]["event"] == "client_refused"
    assert logs[0]["reason"].startswith("TLS handshake failed: ")
    assert logs[0]["remote"].startswith(f"{OTHER}:")


async def test_a_refused_certificate_is_logged_with_its_address(logs):
    trusting = Authority("other").leaf()
    material = type(trusting)(trusting.certificate_chain, trusting.private_key, TLS.current().roots)
    async with port() as (clients, _):
        stranger = Http2Channel(GATEWAY, clients._port, tls=FixedTls(material))
        with pytest.raises(StreamClosed):
            await is_served(await stranger.open("/greet"))
        await stranger.close()
    (line,) = logs
    assert "a root that this cluster does not trust" in line["reason"]
    assert line["remote"].startswith(f"{GATEWAY}:")


async def test_a_load_balancers_health_check_is_not_logged(logs):
    async with port() as (clients, peer):
        clients.connect().close()
        assert await is_served(await peer.open("/greet"))
    assert not logs


@virtual
async def test_many_addresses_together_cannot_flood_the_log():
    limit = LogLimit()
    allowed = [limit.allow(f"10.0.0.{number}") for number in range(200)]
    assert allowed.count({}) == limits.REFUSALS_LOGGED.value
    await asyncio.sleep(1)
    assert limit.allow("10.0.0.199") == {"unlogged": 1}
