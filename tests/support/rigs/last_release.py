"""The code of the last release, from the history of the repository."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
COMMIT, VERSION = "83b445df", "0.12.0"


def unpack(directory: Path, *more: str) -> Path:
    """Unpack its package `peerd`, which runs with today's libraries, and *more* paths."""
    command = ["git", "-C", str(ROOT), "archive", COMMIT, "peerd", *more]
    done = subprocess.run(command, capture_output=True, check=False)
    if done.returncode:
        # Skip in CI too: shallow clones are normal, and the history is not a tool that CI could install.
        pytest.skip(f"NO OLD VERSION: {done.stderr.decode().strip()}; clone the whole history")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=done.stdout, check=True)
    return directory
