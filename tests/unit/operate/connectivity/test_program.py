"""The program of the test's Pods, started with the Pod's command, on loopback."""

import asyncio
import re
import subprocess
import sys
import time
from contextlib import asynccontextmanager

import aiohttp
import pytest

from peerd.operate.connectivity.objects import contents
from tests.support.rigs.ports import unused_ports
from tests.unit.operate.connectivity.members import member

ORDERS, HOST = "127.0.0.1", "127.0.0.2"
"""Where the program takes orders, and where it answers calls."""


@pytest.fixture(scope="module")
def ports():
    """Yield the port for orders, and one for calls. Python finds no installed package."""
    *_, (_, pod) = contents(member("east"), (), "t", ())
    (container,) = pod["spec"]["containers"]
    _, *command = container["command"]
    assert not re.search(r"\$[($]", "".join(command)), "the kubelet would replace this"
    numbers = unused_ports(2)
    arguments = [container["args"][0], HOST, *map(str, numbers)]
    with subprocess.Popen([sys.executable, "-I", "-S", *command, *arguments]) as process:
        try:
            yield numbers
        finally:
            process.terminate()
    assert process.returncode == 0


async def ask(method, port, path, /, **order):
    end, url = time.monotonic() + 60, f"http://{ORDERS if order else HOST}:{port}/{path}"
    async with aiohttp.ClientSession() as session:
        while True:
            try:
                async with session.request(method, url, json=order or None) as response:
                    return await response.json(content_type=None) if order else response.status
            except aiohttp.ClientConnectorError:
                assert time.monotonic() < end, "the program does not start"
                await asyncio.sleep(0.05)


async def call(ports, port, size=4, patience=60):
    await ask("GET", ports[1], "")
    return await ask("POST", ports[0], "call", host=HOST, port=port, size=size, patience=patience)


@pytest.mark.parametrize("size", [1, 8 << 20])
async def test_a_call_comes_back_whole(ports, size):
    answer = await call(ports, ports[1], size)
    assert answer["by"] == "the neighbour in east"
    assert answer["seconds"] > 0


async def test_orders_are_not_taken_at_the_address_for_calls(ports):
    assert (await call(ports, ports[0]))["refused"]


async def test_an_unready_pod_fails_its_probe_and_still_answers(ports):
    for ready, status in ((False, 503), (True, 200)):
        await ask("POST", ports[0], "ready", ready=ready)
        assert await ask("GET", ports[1], "") == status
        assert "by" in await call(ports, ports[1])


@asynccontextmanager
async def answering(reply):
    """Yield the port of a server that sends *reply* and hangs up. With None, it stays silent."""

    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        await (reader.read() if reply is None else reader.readexactly(4))
        writer.write(reply or b"")
        writer.close()

    async with await asyncio.start_server(serve, HOST, 0) as server:
        yield server.sockets[0].getsockname()[1]


@pytest.mark.parametrize(
    ("reply", "words", "refused"),
    [
        (b"", "closed without an answer", True),
        (None, "no answer for 0.1 s", False),
        (b"HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n", "HTTP status 503", False),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nab", "4 bytes were sent, and 2 came back", False),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabcd", "are not the same", False),
        (b"SSH-2.0\r\n", "BadStatusLine", False),
    ],
)
async def test_a_bad_answer_is_an_error(ports, reply, words, refused):
    async with answering(reply) as port:
        answer = await call(ports, port, patience=0.1 if reply is None else 60)
    assert words in answer["error"]
    assert (answer.get("refused", False), "by" in answer) == (refused, False)
