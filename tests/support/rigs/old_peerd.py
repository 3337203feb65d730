"""The code of earlier versions, from the history of the repository."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
BEFORE_COMMANDS = "2cf9844d5458da9da0dd054d6cb28bbc4fc772d3"
"""A commit of version 0.1.0, which had no commands for operators yet."""


def unpack(commit: str, directory: Path) -> Path:
    """Unpack the package `peerd` of a commit. The old code runs with today's libraries."""
    command = ["git", "-C", str(ROOT), "archive", commit, "peerd"]
    done = subprocess.run(command, capture_output=True, check=False)
    if done.returncode:
        # Skip in CI too: shallow clones are normal, and the history is not a tool that CI could install.
        pytest.skip(f"NO OLD VERSION: {done.stderr.decode().strip()}; clone the whole history")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=done.stdout, check=True)
    return directory
