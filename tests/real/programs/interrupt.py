"""Sends a `signal` to all processes of some `containers` of this node. Stopped ones go on when it ends."""

import os
import signal
import time
from contextlib import suppress
from pathlib import Path

import talk


def send(number):
    """Return how many processes got the signal. A container's id is in the name of its cgroup."""
    count = 0
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has ended
            if any(container in (process / "cgroup").read_text() for container in orders["containers"]):
                os.kill(int(process.name), number)
                count += 1
    return count


orders = talk.orders()
try:
    began = time.monotonic()
    if not send(signal.Signals[orders["signal"]]):
        raise SystemExit("the containers have no process")
    talk.say(began=began, complete=time.monotonic())
    talk.is_wanted()
finally:
    talk.finish_undisturbed()
    send(signal.SIGCONT)
