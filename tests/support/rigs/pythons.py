"""Finds the supported Python versions on this machine, and installs peerd's dependencies for each."""

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[3]
NEWEST = "PEERD_TEST_NEWEST"  # if set, use the newest dependencies, not requirements.txt
_CACHE = ROOT / ".cache" / "pythons"
_ASK = "import sys, venv, ensurepip; print('%d.%d' % sys.version_info[:2])"


def pythons() -> dict[str, Path]:
    """Return one interpreter for each version, 3.15 or newer. Search the PATH and pyenv."""
    pyenv = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv")) / "versions"
    on_path = [shutil.which(f"python3.{minor}") for minor in range(15, 30)]
    by_version: dict[str, Path] = {}
    for each in (*filter(None, on_path), *sorted(map(str, pyenv.glob("3.*/bin/python3")))):
        asked = subprocess.run([each, "-c", _ASK], capture_output=True, text=True, check=False)
        version = asked.stdout.strip()
        if asked.returncode == 0 and int(version.partition(".")[2]) >= 15:
            by_version.setdefault(version, Path(each))
    return by_version


def installed(python: Path, version: str, packages: list[str], place: Path) -> Path:
    """Make a virtual environment in *place* with *packages* and their dependencies. Return its `bin`."""
    subprocess.run([python, "-m", "venv", "--without-pip", place], check=True)
    if os.environ.get(NEWEST):
        _pip(place / "bin/python", *packages)
        return place / "bin"
    (site,) = place.glob("lib/python*/site-packages")
    (site / "dependencies.pth").write_text(f"{_dependencies(python, version)}\n")
    _pip(place / "bin/python", "--no-deps", "--no-build-isolation", *packages)
    return place / "bin"


def _dependencies(python: Path, version: str) -> Path:
    """Return the directory with peerd's pinned dependencies for one Python. They are installed only once."""
    pinned = (ROOT / "requirements.txt").read_bytes() + (ROOT / "pyproject.toml").read_bytes()
    kept = _CACHE / f"{version}-{hashlib.sha256(pinned).hexdigest()[:16]}"
    if kept.exists():
        return kept
    _CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=_CACHE) as scratch:
        target = Path(scratch) / "made"
        constraint = ["--constraint", str(ROOT / "requirements.txt")]
        subprocess.run([python, "-m", "venv", "--without-pip", f"{scratch}/venv"], check=True)
        _pip(Path(scratch) / "venv/bin/python", *constraint, "--target", str(target), "setuptools", *needed())
        if not kept.exists():
            target.rename(kept)
    return kept


def needed() -> list[str]:
    dependencies: list[str] = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    return dependencies


def _pip(python: Path, *arguments: str) -> None:
    quiet = ["--quiet", "--disable-pip-version-check", "--no-compile"]
    command = [sys.executable, "-m", "pip", "--python", str(python), "install", *quiet, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
