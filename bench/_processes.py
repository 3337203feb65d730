"""Helper processes of a benchmark. Commands (stdin) and answers (stdout) are lines of JSON."""

import asyncio
import json
import logging
import os
import subprocess
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import structlog
import uvloop

Command = dict[str, Any]


class Helper:
    """A process that runs `python -m MODULE ARGUMENTS`; `ask` waits for its answer.

    *nice* lowers the priority of load generators, so that they do not slow down the measured process.
    """

    def __init__(self, module: str, *arguments: str, nice: int = 0) -> None:
        self._process = subprocess.Popen(
            ["nice", "-n", str(nice), sys.executable, "-m", module, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=Path(__file__).parents[1],
        )

    def ask(self, op: str, **options: Any) -> Command:
        self.tell(op, **options)
        return self.answer()

    def tell(self, op: str, **options: Any) -> None:
        """Send a command without waiting. Call `answer` later for the result."""
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps({"op": op, **options}) + "\n")
        self._process.stdin.flush()

    def answer(self) -> Command:
        assert self._process.stdout is not None
        line = self._process.stdout.readline()
        if not line:
            raise RuntimeError(f"a helper ended with {self._process.wait()}")
        reply: Command = json.loads(line)
        return reply

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()
        for pipe in (self._process.stdin, self._process.stdout):
            assert pipe is not None
            pipe.close()


def serve(handle: Callable[[Command], Awaitable[Command]]) -> None:
    # stdout is for answers. Clients cause errors on purpose here, so only errors are logged.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))

    async def run() -> None:
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit=1 << 26)
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        while line := await reader.readline():
            answer = await handle(json.loads(line))
            sys.stdout.write(json.dumps(answer) + "\n")
            sys.stdout.flush()
        os._exit(0)  # do not wait for open streams

    uvloop.run(run())


def usage() -> Command:
    """Return this process's CPU seconds and resident bytes."""
    times = os.times()
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return {"cpu": times.user + times.system, "rss": pages * os.sysconf("SC_PAGE_SIZE")}
