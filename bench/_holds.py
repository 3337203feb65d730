"""Pings peerd's event loop all the time, and records how long each answer takes.

This is a process of its own, so that the work of the benchmark's other clients cannot delay a ping.
"""

import asyncio
import time

from bench._processes import Command, serve
from peerd.transport.http2_frames import PING, PREFACE, SETTINGS, frame

PAUSE = 0.01  # seconds between two pings
_CONNECTION_SECONDS = 10  # peerd closes a connection without an authenticated stream after 20 s
_QUESTION = b"are you?"


class Pings:
    """`start` begins to ping a `port` without TLS. `stop` returns the times in milliseconds."""

    def __init__(self) -> None:
        self._stopping = False
        self._task: asyncio.Future[list[float]]

    async def handle(self, command: Command) -> Command:
        self._stopping = command["op"] == "stop"
        if self._stopping:
            return {"milliseconds": await self._task}
        self._task = asyncio.ensure_future(self._ping(command["port"]))
        return {}

    async def _ping(self, port: int) -> list[float]:
        milliseconds = []
        while not self._stopping:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(PREFACE + frame(SETTINGS, 0, 0))
            until = time.perf_counter() + _CONNECTION_SECONDS
            while (asked := time.perf_counter()) < until and not self._stopping:
                writer.write(frame(PING, 0, 0, _QUESTION))
                await reader.readuntil(_QUESTION)
                milliseconds.append((time.perf_counter() - asked) * 1000)
                await asyncio.sleep(PAUSE)
            writer.close()
        return milliseconds


if __name__ == "__main__":
    serve(Pings().handle)
