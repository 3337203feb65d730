"""The port for ztunnels passes h2spec, the conformance suite for HTTP/2 and HPACK."""

import asyncio
import re
from dataclasses import replace

from peerd.transport.address import split_address
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tls import FixedTls
from tests.support.builders.mesh_certs import Authority
from tests.support.h2spec.build import RECIPE
from tests.support.skips import cannot_run


async def test_h2spec_passes():
    program = RECIPE.built() / "h2spec"
    if not program.exists():
        cannot_run("NO H2SPEC: run `make h2spec`, it needs Go")
    # h2spec counts a closed connection as a right answer, so no timer may close one. With few streams, it
    # reaches their limit before the first ones have ended.
    options = replace(FOR_ZTUNNELS, admits=False, keepalive=600.0, max_streams=20)
    server = Http2Server("127.0.0.1:0", {}, tls=FixedTls(Authority("root").leaf()), options=options)
    host, port = split_address(await server.start())
    flags = f"--strict --tls --insecure --timeout 10 --host {host} --port {port}".split()
    try:
        h2spec = await asyncio.create_subprocess_exec(program, *flags, stdout=asyncio.subprocess.PIPE)
        report = (await h2spec.communicate())[0].decode()
    finally:
        await server.close(0)
    assert re.search(r"^(\d{3}) tests, \1 passed, 0 skipped, 0 failed", report, re.MULTILINE), report[-4_000:]
