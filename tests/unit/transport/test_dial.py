"""Dialling a real TLS server: which step fails, and with which message."""

import asyncio
import contextlib
import socket
from contextlib import asynccontextmanager

import pytest

from peerd.transport import dial as module
from peerd.transport.dial import DialError, DialStep, dial
from peerd.transport.http2 import Http2Server
from peerd.transport.tls import FixedTls, server_context
from tests.support.builders.mesh_certs import PEERD, Authority
from tests.support.rigs.ports import unused_ports

ROOT, OTHER = Authority("root"), Authority("other")


def check(certificate):
    return "" if certificate.uris == (PEERD,) else f"it is {certificate.uris[0]}"


@asynccontextmanager
async def serving(material):
    server = Http2Server("127.0.0.1:0", {}, tls=FixedTls(material))
    address = await server.start()
    yield int(address.rpartition(":")[2])
    await server.close(0)


async def failure(port, material):
    with pytest.raises(DialError) as caught:
        await dial("127.0.0.1", port, material, check)
    return caught.value.step, str(caught.value)


async def test_a_server_with_the_wanted_identity_answers():
    async with serving(ROOT.leaf()) as port:
        await dial("127.0.0.1", port, ROOT.leaf(), check)


async def test_each_step_can_fail():
    (closed,) = unused_ports(1)
    assert await failure(closed, ROOT.leaf()) == (DialStep.TCP, "Connection refused")
    async with serving(OTHER.leaf()) as port:
        step, reason = await failure(port, ROOT.leaf())
        assert step is DialStep.TLS
        assert "'CN=other', which this cluster does not trust" in reason
    async with serving(ROOT.leaf("spiffe://cluster.local/ns/shop/sa/web")) as port:
        assert await failure(port, ROOT.leaf()) == (
            DialStep.IDENTITY,
            "it is spiffe://cluster.local/ns/shop/sa/web",
        )


async def test_a_host_name_that_does_not_resolve_is_reported(monkeypatch):
    def unknown(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    with pytest.raises(DialError, match="cannot be resolved: Name or service not known"):
        await dial("gateway.example", 443, ROOT.leaf(), check)


async def test_a_server_that_does_not_trust_us_fails_the_last_step():
    """With TLS 1.3, the refusal comes after the handshake."""
    async with serving(ROOT.leaf(roots=OTHER.pem)) as port:
        step, reason = await failure(port, ROOT.leaf())
    assert step is DialStep.ANSWER
    assert "refuses our certificate" in reason


async def test_silence_and_other_protocols_are_no_answer(monkeypatch):
    monkeypatch.setattr(module, "SECONDS", 0.5)
    said = {"text": b""}
    tasks = []

    async def accept(reader, writer):
        tasks.append(asyncio.current_task())
        with contextlib.suppress(OSError):
            await reader.read(1)
            if said["text"] is not None:
                writer.write(said["text"])
                await reader.read()
        writer.close()
        with contextlib.suppress(OSError):
            await writer.wait_closed()

    context = server_context(FixedTls(ROOT.leaf()), lambda _refused: None)
    async with await asyncio.start_server(accept, "127.0.0.1", 0, ssl=context) as server:
        port = server.sockets[0].getsockname()[1]
        assert await failure(port, ROOT.leaf()) == (DialStep.ANSWER, "no answer within 0 s")
        said["text"] = b"HTTP/1.1 400 Bad Request\r\n\r\n"
        assert await failure(port, ROOT.leaf()) == (DialStep.ANSWER, "it does not speak HTTP/2")
        said["text"] = None
        assert "ended the connection after the TLS handshake" in (await failure(port, ROOT.leaf()))[1]
    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        said["text"] = b"SSH-2.0-OpenSSH\r\n"
        assert (await failure(port, ROOT.leaf()))[0] is DialStep.TLS
    await asyncio.gather(*tasks)
