"""Run a program so that it ends when its parent process ends, even if the parent is killed.

Started as a script: `python child.py PARENT-PID PROGRAM [ARGUMENT...]`. On Linux, the script asks the kernel
to send it SIGTERM when the parent dies. Then the script starts the program with exec, which keeps this
setting. The script is needed because the parent has threads, and so cannot safely make that system call
between fork and exec.
"""

import ctypes
import os
import signal
import sys
from collections.abc import Sequence

_SET_PARENT_DEATH_SIGNAL = 1  # PR_SET_PDEATHSIG of prctl(2)


def command(program: str, arguments: Sequence[str]) -> list[str]:
    return [sys.executable, "-I", "-S", __file__, str(os.getpid()), program, *arguments]


def _main(parent: int, program: str, arguments: Sequence[str]) -> None:
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGTERM)
        if os.getppid() != parent:
            sys.exit(0)  # the parent died before the call of prctl
    os.execv(program, [program, *arguments])  # noqa: S606 (a shell is not wanted here)


if __name__ == "__main__":
    _main(int(sys.argv[1]), sys.argv[2], sys.argv[3:])
