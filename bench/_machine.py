"""Measures the speed of this machine during a benchmark, because the speed can change within a minute."""

import asyncio
import json
import socket
import statistics
import time

from google.protobuf.struct_pb2 import Struct

from bench._processes import Command, serve

WORK_MS = 10.0
"""Processor time of `fixed_work` on the reference machine, a virtual AMD EPYC with Python 3.11."""
_PAUSE = 2.0  # seconds between two measurements; with this pause, measuring uses about 1 % of a core
_FEWEST = 9  # the minimum number of measurements in a phase


def fixed_work() -> None:
    """Do work that is typical of peerd, without using peerd's code."""
    near, far = socket.socketpair()
    with near, far:
        for number in range(195):
            labels = {f"label-{key}": f"value-{number * key}" for key in range(20)}
            tree = json.loads(json.dumps({"name": f"pod-{number}", "labels": labels}))
            message = Struct()
            message.update(dict(sorted(tree["labels"].items())))
            near.sendall(message.SerializeToString(deterministic=True))
            Struct.FromString(far.recv(1 << 16))


class Machine:
    def __init__(self) -> None:
        self._took: list[float] = []
        self._measuring: asyncio.Task[None] | None = None

    async def handle(self, command: Command) -> Command:
        if command["op"] == "begin":
            self._took.clear()
            self._measuring = self._measuring or asyncio.ensure_future(self._measure_always())
            return {}
        while len(self._took) < _FEWEST:
            self._measure()
        return {"slowness": statistics.median(self._took) / WORK_MS}

    async def _measure_always(self) -> None:
        while True:
            self._measure()
            await asyncio.sleep(_PAUSE)

    def _measure(self) -> None:
        before = time.process_time()
        fixed_work()
        self._took.append((time.process_time() - before) * 1000)


if __name__ == "__main__":
    for _ in range(3):
        fixed_work()  # warm up
    serve(Machine().handle)
