"""One probe on the wire: the identity that answers, or why nothing does."""

import asyncio
import socket
import sys
from contextlib import AsyncExitStack

import pytest

from peerd.probes.base import ProbeError
from peerd.probes.handshakes import TlsProbe, find_failure
from peerd.transport.tls import FixedTls, server_context
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.gateway_stand_in import gateway_of

IDENTITY = "spiffe://cluster.local/ns/istio-eastwest/sa/eastwest"


@pytest.fixture
async def gateway():
    """Like a gateway, the server requires a client certificate."""
    async with AsyncExitStack() as stack:

        async def serve(authority, identity=IDENTITY, **options):
            return await stack.enter_async_context(gateway_of(authority.leaf(identity, **options)))

        yield serve


@pytest.fixture(scope="module")
def mesh():
    return Authority("west", Authority("root"))


async def test_a_handshake_shows_the_servers_identity(gateway, mesh):
    port = await gateway(mesh)
    uris = await TlsProbe(FixedTls(mesh.leaf())).handshake("127.0.0.1", port)
    assert uris == (IDENTITY,)


async def test_with_a_pin_the_same_identity_from_another_ca_under_our_root_fails(gateway):
    root = Authority("root")
    west, staging = Authority("west", root), Authority("staging", root)
    probe, pin = TlsProbe(FixedTls(west.leaf())), ["0" * 64, west.key_sha256]
    ports = [await gateway(west), await gateway(staging)]
    failures = [await find_failure(probe, "127.0.0.1", port, IDENTITY, issuers=pin) for port in ports]
    assert failures == ["", "its certificate is not from the link's pinned CA"]
    assert not await find_failure(probe, "127.0.0.1", ports[1], IDENTITY)


@pytest.mark.parametrize("is_workload", [False, True])
async def test_a_server_that_refuses_our_certificate_after_the_handshake_fails(gateway, mesh, is_workload):
    port, probe = await gateway(mesh, roots=Authority("other").pem), TlsProbe(FixedTls(mesh.leaf()))
    failure = await find_failure(probe, "127.0.0.1", port, IDENTITY, is_workload=is_workload)
    assert "refuses our certificate" in failure


async def test_only_a_workload_of_another_trust_domain_may_hang_up_on_peerds_identity(mesh):
    """Its ztunnel wants a placeholder, which only the certificates of Pods have."""
    probe, fails = TlsProbe(FixedTls(mesh.leaf())), []
    for identity in (IDENTITY, IDENTITY.replace("cluster.local", "west.example")):
        context = server_context(FixedTls(mesh.leaf(identity)), pytest.fail)
        hangs_up = asyncio.start_server(
            lambda _, writer: writer.transport.abort(), "127.0.0.1", 0, ssl=context
        )
        async with await hangs_up as server:
            address = server.sockets[0].getsockname()
            for is_workload in (False, True):
                fails += [bool(await find_failure(probe, *address, identity, is_workload=is_workload))]
    assert fails == [True, True, True, False]


async def test_a_tls_server_answers_the_same_partial_handshake_twice(gateway, mesh):
    port, probe = await gateway(mesh), TlsProbe(FixedTls(mesh.leaf()))
    assert [await find_failure(probe, "127.0.0.1", port, None) for _ in range(2)] == ["", ""]


@pytest.mark.skipif(sys.platform != "linux", reason="Linux drops packets while a listener's queue is full")
async def test_a_server_that_does_not_run_answers_a_knock_until_packets_vanish(mesh):
    probe = TlsProbe(FixedTls(mesh.leaf()))
    with socket.create_server(("127.0.0.1", 0), backlog=0) as frozen:
        address = frozen.getsockname()
        await probe.knock(*address)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(probe.knock(*address), 0.2)
    await probe.knock(*address)


async def test_another_root_is_refused(gateway, mesh):
    port = await gateway(Authority("other"))
    with pytest.raises(ProbeError, match=r"issued under 'CN=other', which .* trusted here: 'CN=root'"):
        await TlsProbe(FixedTls(mesh.leaf())).handshake("127.0.0.1", port)


async def test_a_missing_server_is_reported(mesh):
    probe = TlsProbe(FixedTls(mesh.leaf()))

    async def shout(_reader, writer):
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    server = await asyncio.start_server(shout, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    with pytest.raises(ProbeError, match="TLS handshake failed"):
        await probe.handshake("127.0.0.1", port)
    server.close()
    await server.wait_closed()
    with pytest.raises(ProbeError, match=r"refused|Connect call failed"):
        await probe.handshake("127.0.0.1", port)


@pytest.mark.parametrize("identity", [IDENTITY, None])
async def test_a_load_balancer_that_accepts_connections_for_nobody_fails(mesh, identity):
    async def hang_up(_reader, writer):
        writer.close()

    probe = TlsProbe(FixedTls(mesh.leaf()))
    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        assert await find_failure(probe, "127.0.0.1", port, identity)


async def test_a_handshake_outlasts_pauses_of_peerd(gateway, mesh, monkeypatch):
    """The clock jumps by six seconds in each of the first turns of the loop."""
    port, probe = await gateway(mesh), TlsProbe(FixedTls(mesh.leaf()))
    loop, paused = asyncio.get_running_loop(), 0
    clock = loop.time
    monkeypatch.setattr(loop, "time", lambda: clock() + paused)
    attempt = asyncio.ensure_future(find_failure(probe, "127.0.0.1", port, IDENTITY))
    for _ in range(6):
        await asyncio.sleep(0)
        paused += 6
    assert await attempt == ""
