"""A server that answers GET with its first argument, and needs little CPU time. `/slow` takes 0.2 s.

Like any server that is rolled out without loss, it goes on for a while after SIGTERM.
"""

import asyncio
import os
import signal
import sys
from contextlib import closing, suppress

ANSWER = f"HTTP/1.1 200 OK\r\nContent-Length: {len(sys.argv[1])}\r\n\r\n{sys.argv[1]}".encode()


async def answer(reader, writer):
    with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
        request = b""
        while b"connection: close" not in request.lower():
            request = await reader.readuntil(b"\r\n\r\n")
            if request.startswith(b"GET /slow"):
                await asyncio.sleep(0.2)
            writer.write(ANSWER)


async def serve():
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, loop.call_later, 5, os._exit, 0)
    await (await asyncio.start_server(answer, port=8080)).serve_forever()


asyncio.run(serve())
