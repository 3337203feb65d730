"""The code of earlier versions, from the history of the repository."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
BEFORE_COMMANDS = "2cf9844d5458da9da0dd054d6cb28bbc4fc772d3"
"""A commit of version 0.1.0, which had no commands for operators yet."""

# Old releases ran on Python 3.11, which accepts the certificate of a test's API server.
_AS_PYTHON_3_11 = """
import ssl

def create_default_context(*args, _create=ssl.create_default_context, **options):
    context = _create(*args, **options)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context

ssl.create_default_context = create_default_context
"""


def unpack(commit: str, directory: Path) -> Path:
    """Unpack the package `peerd` of a commit. The old code runs with today's libraries."""
    command = ["git", "-C", str(ROOT), "archive", commit, "peerd"]
    done = subprocess.run(command, capture_output=True, check=False)
    if done.returncode:
        # Skip in CI too: shallow clones are normal, and the history is not a tool that CI could install.
        pytest.skip(f"NO OLD VERSION: {done.stderr.decode().strip()}; clone the whole history")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=done.stdout, check=True)
    (directory / "sitecustomize.py").write_text(_AS_PYTHON_3_11)
    return directory
