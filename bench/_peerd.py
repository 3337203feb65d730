"""Prepares and watches the process of `peerd serve` that a benchmark measures."""

import compileall
import contextlib
import os
import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from urllib.request import urlopen

import peerd

PEERD = Path(sys.executable).parent / "peerd"


def make_cas(root: Path, clusters: Sequence[str] = ("bench",)) -> None:
    """Create a root and the CAs of *clusters* with `peerd certs`. Benchmarks call this first."""
    if not PEERD.exists():
        sys.exit(f"there is no {PEERD}: run `make install`, and use the Python in .venv")
    # Compile bytecode, as `pip install` of a wheel does. An editable install may have no bytecode.
    compileall.compile_dir(Path(peerd.__file__).parent, quiet=1)
    run = [str(PEERD), "certs"]
    subprocess.run([*run, "root", "--dir", str(root / "certs")], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(
        [*run, "cluster", *clusters, "--root", str(root / "certs"), "--dir", str(root / "certs")],
        check=True,
        stdout=subprocess.DEVNULL,
    )


def free_ports(count: int) -> list[int]:
    """Ports that were free a moment ago."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]


def wait_ready(process: subprocess.Popen[bytes], port: int, seconds: float = 30.0) -> None:
    began = time.monotonic()
    while (elapsed := time.monotonic() - began) < seconds:
        if process.poll() is not None:
            raise SystemExit(f"the control plane ended with code {process.returncode}")
        with contextlib.suppress(OSError):  # not listening yet, or 503
            urlopen(f"http://127.0.0.1:{port}/ready", timeout=1).close()
            return
        time.sleep(max(0.005, elapsed / 100))  # pause, because each request slows peerd's start
    raise SystemExit(f"the control plane was not ready within {seconds:.0f} s")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def exact_cpu_seconds(pid: int, *, workers: bool = False) -> float:
    """Return the CPU time of a process's living threads, or of all but its first, to the nanosecond."""
    threads = (each for each in Path(f"/proc/{pid}/task").iterdir() if not workers or each.name != str(pid))
    return sum(int((each / "schedstat").read_text().split()[0]) for each in threads) / 1e9
