"""Asks a ztunnel program which release it is."""

import subprocess
from pathlib import Path

from peerd.model.versions import Version, numbers


def release_of(program: Path | str) -> Version:
    """Return no release for a build from source: it says "unknown", and then names the version of Rust."""
    printed = subprocess.check_output([program, "version"], text=True)
    return numbers(printed.partition('{Version:"')[2], at_start=True)
