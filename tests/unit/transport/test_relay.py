"""peerd's connections through a proxy, with a stand-in that echoes."""

import asyncio
import ssl
from contextlib import suppress
from types import SimpleNamespace

import pytest

from peerd.transport.relay import Relay
from peerd.transport.tasks import stop_listening
from peerd.transport.tls import FixedTls
from tests.support.builders import identities
from tests.support.rigs.ports import unused_ports

PROXY = "spiffe://cluster.local/ns/istio-system/sa/gateway"


@pytest.fixture
async def proxy(tmp_path):
    ca = identities.cluster_bundle(identities.new_root(), "east")
    own, context = identities.material(ca, PROXY), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    (tmp_path / "own.pem").write_bytes(own.certificate_chain + own.private_key)
    context.load_cert_chain(tmp_path / "own.pem")
    state = SimpleNamespace(relay=Relay(), status=200, ended=asyncio.Event())
    state.relay.tls = FixedTls(identities.material(ca))

    async def serve(reader, writer):
        with suppress(OSError, EOFError):
            state.request = await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 %d \r\n\r\n" % state.status)
            while data := await reader.read(1 << 16):
                writer.write(data)
        writer.transport.abort()
        state.ended.set()

    server = await asyncio.start_server(serve, "127.0.0.1", 0, ssl=context)
    state.address = server.sockets[0].getsockname()
    yield state
    await stop_listening(server)


async def test_the_addresses_of_a_host_name_take_the_proxy_that_answers(proxy):
    async def resolve(_host):
        return ["::1"]

    proxy.relay.configure({("127.0.0.1", *unused_ports(1)): PROXY, proxy.address: PROXY}, ["west.example"])
    await proxy.relay.watching(resolve)("north.example")
    assert await proxy.relay.open("::1", 15008) is None
    await proxy.relay.watching(resolve)("west.example")
    reader, writer = await asyncio.open_connection(sock=await proxy.relay.open("::1", 15008))
    assert proxy.request.startswith(b"CONNECT [::1]:15008 ")
    data = bytes(range(256)) * 8_000
    writer.write(data)
    assert await reader.readexactly(len(data)) == data
    writer.close()
    await proxy.ended.wait()


async def test_what_the_proxy_cannot_reach_is_not_dialled_directly(proxy):
    """Otherwise probes would succeed while calls fail."""
    proxy.status = 503
    proxy.relay.configure({proxy.address: PROXY}, ["127.0.0.2"])
    with pytest.raises(OSError, match="cannot connect"):
        await proxy.relay.open("127.0.0.2", 15008)
    await proxy.ended.wait()


async def test_a_proxy_with_another_identity_is_not_used(proxy):
    proxy.relay.configure({proxy.address: f"{PROXY}-2"}, ["127.0.0.2"])
    assert await proxy.relay.open("127.0.0.2", 15008) is None
