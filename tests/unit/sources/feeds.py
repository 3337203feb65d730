"""Runs a feed as a source of objects."""

import asyncio

from tests.support.fakes.fake_apiserver.kinds import service_entry
from tests.support.fakes.recorded_sink import running

ONE, TWO = service_entry("ext", "one.example"), service_entry("ext", "two.example")


def reading(script):
    """Return a feed that yields each step of *script*, or raises it. A restart continues at the next step."""

    async def read():
        while script:
            step = script.pop(0)
            if isinstance(step, Exception):
                raise step
            yield step
        await asyncio.Future()

    return read


async def run(source, until):
    async with running(source, 0) as sink:
        await sink.until(lambda: until(sink))
        return sink
