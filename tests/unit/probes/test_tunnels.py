"""A probe's tunnel on the wire: who answers, and whose fault a failure is."""

import asyncio
import gc
import weakref

import pytest
from hyperframe.frame import GoAwayFrame

from peerd.limits import PROBE_FRAMES, hits
from peerd.probes.base import GatewayError, ProbeError
from peerd.probes.handshakes import TlsProbe
from peerd.transport.tls import FixedTls
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.tunnel_ends import TunnelEnds, ztunnel_with

GATEWAY, WEB = (f"spiffe://cluster.local/ns/{each}" for each in ("istio-system/sa/eastwest", "shop/sa/web"))
OTHER = Authority("other")
MESH = Authority("west", Authority("root"))


def sending(*chunks):
    async def serve(tunnel):
        await tunnel.accept()
        for chunk in chunks:
            await tunnel.write(chunk)
        await tunnel.close()

    return serve


class Peer:
    def __init__(self):
        self.received = []
        workloads = {
            "web:80": ztunnel_with(MESH.leaf(WEB), self.received),
            "foreign:80": ztunnel_with(OTHER.leaf(WEB), []),
            "plain:80": sending(b"HTTP/1.1 400 Bad Request\r\n\r\n"),
            "closing:80": sending(),
            "dripping:80": sending(b"\x16\x03\x03\x10\x00", *[b"\x00"] * 200),
            "revoked:80": lambda tunnel: tunnel.accept(403),
            "unknown:80": lambda tunnel: tunnel.accept(404),
            "distrusting:80": ztunnel_with(MESH.leaf(WEB, roots=OTHER.pem), []),
            "abroad:80": ztunnel_with(MESH.leaf(WEB.replace(".local", ".example"), roots=OTHER.pem), []),
            "reset:80": self._reset,
            "stopping:80": self._go_away,
        }
        self.gateway = TunnelEnds(MESH.leaf(GATEWAY), workloads.get)
        self.probe = TlsProbe(FixedTls(MESH.leaf()))

    async def _reset(self, tunnel):
        tunnel.abort()
        await self.gateway.connections[-1].flush()

    async def _go_away(self, _tunnel):
        await self.gateway.connections[-1]._pipe.write(GoAwayFrame().serialize())

    async def enter(self, identity=GATEWAY, *, new=False):
        return await self.probe.enter("127.0.0.1", self.port, identity, new=new)

    async def ask(self, authority, **options):
        return await (await self.enter(**options)).handshake(authority)


@pytest.fixture
async def peer():
    peer = Peer()
    async with await asyncio.start_server(peer.gateway.serve, "127.0.0.1", 0) as server:
        peer.port = server.sockets[0].getsockname()[1]
        yield peer
        peer.probe.close()
        async with asyncio.timeout(30):
            await asyncio.gather(*(each.finished() for each in peer.gateway.connections))
            await asyncio.sleep(0.01)


async def test_probes_share_a_connection_and_send_nothing_after_the_preface(peer):
    """The answers add up to more than HTTP/2's window."""
    assert {await peer.ask("web:80") for _ in range(80)} == {(WEB,)}
    assert (len(peer.gateway.connections), set(peer.received)) == (1, {b""})
    await peer.ask("web:80", new=True)
    assert len(peer.gateway.connections) == 2


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("gone", "status 503"),
        ("revoked", "status 403"),
        ("unknown", "status 404"),
        ("distrusting", "refuses our certificate"),
        ("abroad", "refuses our certificate"),
        ("foreign", "does not trust"),
        ("plain", "handshake failed"),
        ("closing", "ended"),
    ],
)
async def test_a_refusal_fails_the_probe_but_does_not_spoil_the_connection_for_the_next(peer, name, words):
    with pytest.raises(ProbeError, match=words):
        await peer.ask(f"{name}:80")
    connection = await peer.enter()
    assert (connection.is_new, await connection.handshake("web:80")) == (False, (WEB,))


async def test_a_tunnel_that_is_reset_fails_the_probe(peer):
    with pytest.raises(ProbeError, match="reset"):
        await peer.ask("reset:80")


async def test_what_the_gateway_does_is_not_blamed_on_the_workload(peer):
    with pytest.raises(GatewayError, match="its certificate names"):
        await peer.enter(WEB)
    with pytest.raises(GatewayError, match="GOAWAY"):
        await peer.ask("stopping:80")
    await peer.ask("web:80")
    connection = await peer.enter()
    await peer.gateway.connections[-1].close()
    with pytest.raises(GatewayError):
        await connection.handshake("web:80")
    assert await peer.ask("web:80") == (WEB,)


async def test_an_answer_in_tiny_pieces_is_cut_short(peer):
    before = hits(PROBE_FRAMES)
    with pytest.raises(GatewayError):
        await peer.ask("dripping:80")
    assert hits(PROBE_FRAMES) == before + 1


async def test_a_closed_connection_is_freed_without_the_garbage_collector(peer):
    connection = await peer.enter()
    await connection.handshake("web:80")
    state = weakref.ref(connection._http._state)
    gc.disable()
    try:
        peer.probe.close()
        del connection
        await asyncio.sleep(0)  # the task that reads it ends
        assert state() is None
    finally:
        gc.enable()


async def test_a_held_connection_answers_pings_until_the_gateway_sends_it_away(peer):
    connection = await peer.enter(new=True)
    assert {await connection.ping() for _ in range(2 * PROBE_FRAMES.value)} == {True}
    await peer._go_away(None)
    assert not await connection.ping()
    connection.close()
