"""A server that stops right after a client connected leaves no socket open."""

import asyncio
import gc
import socket

import pytest
import uvloop

from peerd.transport.address import split_address
from peerd.transport.http2 import Http2Server
from peerd.transport.tasks import stop_listening
from peerd.transport.tls import FixedTls
from tests.support.builders.mesh_certs import Authority

LOOPS = {"asyncio": asyncio.new_event_loop, "uvloop": uvloop.new_event_loop}


async def _turns(count):
    for _ in range(count):
        await asyncio.sleep(0)


def _is_over(client):
    client.settimeout(10)
    try:
        while client.recv(1 << 16):
            pass
    except ConnectionResetError:
        pass
    return True


@pytest.mark.parametrize("kind", LOOPS)
def test_after_stop_listening_the_server_knows_every_accepted_connection(kind):
    async def stop(turns):
        writers = []
        server = await asyncio.start_server(lambda _reader, writer: writers.append(writer), "127.0.0.1", 0)
        with socket.create_connection(server.sockets[0].getsockname()) as client:
            await _turns(turns)
            await stop_listening(server)
            begun = len(writers)
            await _turns(10)
            for writer in writers:
                writer.close()
                await writer.wait_closed()
            assert _is_over(client)
        return begun, len(writers)

    with asyncio.Runner(loop_factory=LOOPS[kind]) as runner:
        for turns in range(6):
            begun, handled = runner.run(stop(turns))
            assert begun == handled, turns
    gc.collect()  # an unclosed socket causes a warning, and warnings are errors


@pytest.mark.parametrize("kind", LOOPS)
@pytest.mark.parametrize("with_tls", [True, False])
def test_a_stopping_peer_server_closes_connections_that_were_just_accepted(kind, with_tls):
    tls = FixedTls(Authority("east", Authority("root")).leaf()) if with_tls else None

    async def never(_stream):
        raise AssertionError("a stream came through")

    async def stop(turns):
        server = Http2Server("127.0.0.1:0", {"/t.T/Never": never}, tls=tls)
        with socket.create_connection(split_address(await server.start())) as client:
            await _turns(turns)
            await server.close(0)
            assert _is_over(client)

    with asyncio.Runner(loop_factory=LOOPS[kind]) as runner:
        for turns in range(6):
            runner.run(stop(turns))
    gc.collect()
