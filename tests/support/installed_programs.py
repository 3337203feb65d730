"""Finds programs in `PATH` that the tests can use, so that Go need not build them.

`python -m tests.support.installed_programs NAME…` fails unless all are there. It needs no library.
"""

import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

NEWEST_KUBERNETES = (1, 36)
_FITTING = {
    "kube-apiserver": ("--version", (1, 34), NEWEST_KUBERNETES),
    "etcd": ("--version", (3, 4), (3, 6)),
    "helm": ("version --short", (3, 19), (3, 22)),
    "kubectl": ("version --client", (1, 34), (1, 37)),
    "promtool": ("--version", (2, 42), (3, 15)),
}
"""How to ask for the version, the oldest one that the tests have run with, and the one that Go builds."""


def minor_version(text: str) -> tuple[int, ...]:
    """Return the first version in *text*, such as (1, 34), or () if it has none."""
    found = re.search(r"(\d+)\.(\d+)\.\d", text)
    return tuple(map(int, found.groups())) if found else ()


def installed(name: str) -> Path | None:
    """Return the program that a shell would run, if its version fits."""
    path = shutil.which(name)
    return Path(path).absolute() if path and _fits(name, path) else None


@cache
def _fits(name: str, path: str) -> bool:
    words, oldest, newest = _FITTING[name]
    try:
        done = subprocess.run([path, *words.split()], capture_output=True, text=True, timeout=60, check=True)
    except OSError, subprocess.SubprocessError:
        return False
    return oldest <= minor_version(done.stdout + done.stderr) <= newest


if __name__ == "__main__":
    if not all(paths := list(map(installed, sys.argv[1:]))):
        sys.exit(1)
    print(f"nothing to build: {' and '.join(map(str, paths))} fit")
