"""Waits until the processes of a kept demo have ended, so that its folder can be removed.

It runs as `python -m peerd.demo.wait FOLDER`. A process holds a lock on its log until it ends (cluster.py).
Process ids would tell less: they also exist for a process that has ended and that nobody has reaped.
"""

import fcntl
import signal
import sys
from pathlib import Path

_SECONDS = 60


def _give_up(_number: int, _frame: object) -> None:
    sys.exit(f"peerd: error: a process of the demo still runs after {_SECONDS} s; end it with `kill -9`")


if __name__ == "__main__":
    signal.signal(signal.SIGALRM, _give_up)
    signal.alarm(_SECONDS)
    for log in Path(sys.argv[1]).glob("*/*.log"):
        with log.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
