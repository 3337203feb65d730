"""Starts peerd commands five times faster, by forking a process that has already imported peerd.

Each command has its own environment, log, session and exit code. Tests of peerd's startup do not use this
module, but start a new interpreter.
"""

import contextlib
import ctypes
import gc
import importlib
import json
import os
import signal
import socket
import subprocess
import sys
import weakref
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

_USED = ("peerd.cli.serve", "peerd.cli.gateway", "peerd.transport.grpcaio")
"""The modules that `peerd serve` and `peerd gateway` import, including those imported inside functions."""
_SET_PARENT_DEATH_SIGNAL = 1  # of prctl(2)


class Forked:
    """A running command, with the part of `subprocess.Popen` that tests use."""

    def __init__(self, words: Sequence[str], log: Path, environment: Mapping[str, str]) -> None:
        self._end, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        weakref.finalize(self, self._end.close)
        with theirs, log.open("ab") as output:
            request = json.dumps([words, dict(environment)]).encode()
            socket.send_fds(_original()[0], [request], [output.fileno(), theirs.fileno()])
        self.pid = int(self._end.recv(100))
        self.returncode: int | None = None

    def poll(self) -> int | None:
        with contextlib.suppress(BlockingIOError):
            self._wait(socket.MSG_DONTWAIT)
        return self.returncode

    def wait(self) -> int:
        self._wait(0)
        assert self.returncode is not None
        return self.returncode

    def _wait(self, flags: int) -> None:
        if self.returncode is None:  # another thread may wait, too
            self.returncode = int(self._end.recv(100, flags | socket.MSG_PEEK))


@cache
def _original() -> tuple[socket.socket, subprocess.Popen[bytes]]:
    """Start the process that imports peerd and forks the commands. It ends when the test process ends."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with theirs:
        command = [sys.executable, "-m", "tests.support.rigs.forked", str(theirs.fileno())]
        return ours, subprocess.Popen(command, pass_fds=[theirs.fileno()], stdin=subprocess.DEVNULL)


def _serve(requests: socket.socket) -> None:
    """Fork for each request. Only child processes return. Exit when the socket is closed.

    Each process ends with its parent, even if a test run is killed.
    """
    prctl = ctypes.CDLL(None).prctl
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps the child processes
    while True:
        text, files, _, _ = socket.recv_fds(requests, 1 << 20, 2)
        if not text:
            sys.exit()
        if not os.fork():
            break
        for each in files:
            os.close(each)
    requests.close()
    prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    log, end = files
    if pid := os.fork():
        with contextlib.suppress(OSError):  # the test has ended
            os.write(end, str(pid).encode())
            os.write(end, str(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])).encode())
        os._exit(0)
    os.close(end)
    prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL)
    os.setsid()
    os.dup2(log, 1)
    os.dup2(log, 2)
    words, environment = json.loads(text)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = words


if __name__ == "__main__":
    for name in _USED:
        importlib.import_module(name)
    gc.freeze()
    _serve(socket.socket(fileno=int(sys.argv[1])))
    importlib.import_module("peerd.cli.main").main()
