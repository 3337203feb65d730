"""A TLS client and server, with a stranger between them who cuts, changes and adds bytes.

OpenSSL parses the records. This target covers the code around it, whose state depends on where the bytes are
cut. An application may receive only what the other one has sent, and must learn of the end exactly once.
"""

import asyncio
import ssl
from contextlib import suppress

from peerd.transport.http2 import identify
from peerd.transport.tasks import CallbackQueue
from peerd.transport.tls import FixedTls, client_context, handshake_failure, server_context
from peerd.transport.tls_protocol import TlsConnection
from tests.fuzz.inputs import Script, piece
from tests.fuzz.loop import Wire, run_checked
from tests.support.builders.mesh_certs import Authority

OURS = FixedTls(Authority("east", Authority("root")).leaf())
UNTRUSTED = Authority("other").leaf(roots=OURS.current().roots)
SERVERS = [server_context(OURS, print, mutual=mutual) for mutual in (True, False)]
CLIENTS = [client_context(each) for each in (OURS.current(), UNTRUSTED, OURS.current())]
CLIENTS[2].minimum_version = CLIENTS[2].maximum_version = ssl.TLSVersion.TLSv1_2
PASS, WRITE, CHANGE, ADD, CLOSE, END, NOTHING, FULL, WAIT = range(9)  # the steps of a script
SIZES = (1 << 20, 1, 4, 5, 100, 4_096, 4_097, 16_384, 16_385, 40_000)


class End(asyncio.Protocol):
    """One application, its TLS layer and its socket."""

    def __init__(self, context, **options):
        self.written, self.received, self.events = bytearray(), bytearray(), []
        self.done = asyncio.get_running_loop().create_future()
        self.tls = TlsConnection(self, context, handshake_timeout=10, done=self.done, **options)
        self.wire = Wire(self.tls)
        self.tls.connection_made(self.wire)

    def connection_made(self, _transport):
        self.events.append("made")

    def data_received(self, data):
        assert self.events == ["made"]
        self.received += data

    def connection_lost(self, _error):
        self.events.append("lost")

    async def pass_to(self, other, size):
        data = bytes(self.wire.sent[:size])
        del self.wire.sent[:size]
        await other.wire.deliver(data)


async def play(script):
    mode = script.byte()
    client = End(CLIENTS[mode % 3], server_side=False, turns=CallbackQueue() if mode & 8 else None)
    hello = bytes(client.wire.sent) if mode & 16 else b""  # as if the lobby had read it
    del client.wire.sent[: len(hello)]
    server = End(SERVERS[mode >> 5 & 1], server_side=True, turns=CallbackQueue(), received=hello)
    is_harmed = False
    while script:
        step = script.byte()
        one, other = (client, server) if step < 128 else (server, client)
        step = step % 128 % 9
        is_harmed |= step in {CHANGE, ADD, CLOSE, END, WAIT}
        await act(step, one, other, script)
    for _ in range(4):
        await client.pass_to(server, SIZES[0])
        await server.pass_to(client, SIZES[0])
        await asyncio.sleep(1)
    for one, other in ((client, server), (server, client)):
        assert other.written.startswith(one.received)
        if not is_harmed and mode % 3 == 0:
            assert (one.events, one.received) == (["made"], other.written)
            assert one is server or identify(one.tls, OURS).uris
        one.wire.abort()
    await asyncio.sleep(1)
    for each in (client, server):
        error = each.done.exception()
        assert each.events == ([] if error else ["made", "lost"])
        assert error is None or handshake_failure(error, OURS.current())


async def act(step, one, other, script):
    sent, is_open = one.wire.sent, one.events == ["made"]
    if step == PASS:
        await one.pass_to(other, script.pick(SIZES))
        await asyncio.sleep(0)
    elif step == WRITE and is_open and len(one.written) < 200_000:
        data = bytes([len(one.written) % 251]) * script.pick(SIZES[1:])
        one.written += data
        one.tls.write(data)
    elif step == CHANGE:
        with suppress(IndexError):
            sent[int.from_bytes(script.take(2)) % 2_048] ^= script.byte()
    elif step == ADD:
        at = script.byte()
        sent[at:at] = script.piece()
    elif step == CLOSE:
        one.tls.close()
    elif step == END and not one.wire.closed:
        one.tls.eof_received()
        one.wire.close()
    elif step == FULL:
        script.pick((one.tls.pause_writing, one.tls.resume_writing))()
    elif step == WAIT:
        await asyncio.sleep(script.pick((1, 11, 31)))


def check(data):
    run_checked(play(Script(data)))


def seeds():
    flight = bytes([PASS, 0, 128 + PASS, 0])
    talk = flight * 3 + bytes([WRITE, 8, 128 + WRITE, 2]) + flight
    for mode in (0, 1, 2, 9, 18, 32, 33):
        for last in (b"", bytes([CLOSE]), bytes([128 + END]), bytes([ADD, 0]) + piece(b"\x15\3\3\0\2\1\0")):
            yield bytes([mode]) + talk + last
    yield bytes([0, CHANGE, 0, 9, 1]) + flight
