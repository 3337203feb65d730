"""The port for ztunnels, with grpcio as the client: limits, TLS with rotation, and old connections."""

import asyncio
import datetime as dt
import logging
import ssl
from dataclasses import replace

import grpc
import pytest
from cryptography import x509

from peerd.identity import pem, x509_builder
from peerd.limits import COMPRESSED_BYTES, REQUEST_BYTES, TOKEN_BYTES, hits
from peerd.transport.address import split_address
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tls import TlsMaterial
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import TestTls
from tests.support.rigs.streams import echo

METHOD = "/peerd.test.Service/Method"


def echo_server(tls=None, **options):
    return Http2Server("127.0.0.1:0", {METHOD: echo}, tls=tls, options=replace(FOR_ZTUNNELS, **options))


@pytest.mark.parametrize("compression", grpc.Compression)
async def test_a_request_over_the_limit_ends_its_stream_also_if_it_is_compressed(compression):
    server = echo_server(max_message=REQUEST_BYTES._replace(value=1000))
    before = hits(REQUEST_BYTES)
    async with grpc.aio.insecure_channel(await server.start(), compression=compression) as channel:
        call = channel.unary_unary(METHOD)
        with pytest.raises(grpc.RpcError, match="a message of 1001 bytes is over the limit of 1000"):
            await call(b"x" * 1001)
        assert await call(b"y" * 1000) == b"y" * 1000
    assert hits(REQUEST_BYTES) == before + 1
    await server.close(0)


async def test_a_compressed_request_has_a_lower_limit():
    server = echo_server()
    async with grpc.aio.insecure_channel(await server.start(), compression=grpc.Compression.Gzip) as channel:
        with pytest.raises(grpc.RpcError, match=f"over the limit of {COMPRESSED_BYTES.value}"):
            await channel.unary_unary(METHOD)(bytes(2 * COMPRESSED_BYTES.value))
    await server.close(0)


async def test_large_requests_at_once_share_the_small_window_of_their_connection():
    """A ztunnel that reconnects sends about 80 bytes for each name (wire-contract §1.4)."""
    server = echo_server()
    requests = [bytes([number]) * 5_000_000 for number in range(6)]
    channel = GrpcChannel(await server.start())
    streams = [await channel.open(METHOD) for _ in requests]
    await asyncio.gather(*(stream.send(each) for stream, each in zip(streams, requests, strict=True)))
    assert [await stream.receive() for stream in streams] == requests
    await channel.close()
    await server.close(0)


async def test_the_transport_accepts_the_longest_token_and_never_logs_it(caplog):
    """Tokens have their own size limit. The longest token must fit beside other headers (`XDS_HEADER_…`)."""
    caplog.set_level(logging.DEBUG)
    server = echo_server()
    channel = GrpcChannel(await server.start())
    headers = {"authorization": "Bearer " + "t" * TOKEN_BYTES.value, "x-more": "m" * 8_000}
    stream = await channel.open(METHOD, headers)
    await stream.send(b"hello")
    assert await stream.receive() == b"hello"
    assert "Bearer" not in caplog.text
    await channel.close()
    await server.close(0)


def server_leaf(authority):
    key, now = pem.new_key(), dt.datetime.now(dt.UTC)
    names, end = [x509.DNSName("localhost")], now + dt.timedelta(hours=1)
    leaf = x509_builder.sign_leaf(authority.issuer, key.public_key(), names, now, end)
    return TlsMaterial(pem.write_certificates(leaf), pem.write_key(key), authority.pem)


@pytest.fixture
def authorities():
    return Authority("one"), Authority("two")


async def says(address, roots):
    channel = GrpcChannel(address, roots=roots, server_name="localhost")
    try:
        stream = await asyncio.wait_for(channel.open(METHOD), 30)
        await stream.send(b"hello")
        return await stream.receive()
    finally:
        await channel.close()


async def test_a_rotated_certificate_serves_new_connections_and_open_streams_continue(authorities):
    one, two = authorities
    source = TestTls(server_leaf(one))
    server = echo_server(source)
    address = await server.start()
    channel = GrpcChannel(address, roots=one.pem, server_name="localhost")
    stream = await channel.open(METHOD)
    await stream.send(b"before")
    assert await stream.receive() == b"before"

    source.material = server_leaf(two)
    assert await says(address, two.pem) == b"hello"
    with pytest.raises(StreamClosed) as caught:
        await says(address, one.pem)
    assert caught.value.code is StatusCode.UNAVAILABLE
    await stream.send(b"after")
    assert await stream.receive() == b"after"
    await channel.close()
    await server.close(0)


async def test_a_client_may_use_tls_1_2(authorities):
    server = echo_server(TestTls(server_leaf(authorities[0])))
    context = ssl.create_default_context(cadata=authorities[0].pem.decode())
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    address = split_address(await server.start())
    reader, writer = await asyncio.open_connection(*address, ssl=context, server_hostname="localhost")
    assert await reader.read(1), "the server must send its HTTP/2 settings"
    writer.transport.abort()
    await server.close(0)


async def test_a_connection_past_its_age_is_ended_after_its_grace():
    server = echo_server(max_age=1.0, age_grace=1.5)  # long enough to open a stream on a busy machine
    channel = GrpcChannel(await server.start())
    stream = await channel.open(METHOD)
    await stream.send(b"x")
    assert await stream.receive() == b"x"
    with pytest.raises(StreamClosed) as caught:
        await asyncio.wait_for(stream.receive(), 30)
    assert caught.value.code is StatusCode.UNAVAILABLE
    again = await channel.open(METHOD)
    await again.send(b"y")
    assert await again.receive() == b"y", "the channel makes a new connection"
    await channel.close()
    await server.close(0)
