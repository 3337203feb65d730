"""A benchmark that lacks a program says how to get it, and downloads nothing in its network namespace."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bench import _needs

ROOT = Path(__file__).parents[2]
ISTIOD = "set ISTIOD to the path of Istio's program pilot-discovery"


@pytest.mark.parametrize(
    ("name", "variables", "message"),
    [
        ("addon", {}, ISTIOD),
        ("addon", {"ISTIOD": "docs"}, f"docs is no program that can be run: {ISTIOD}"),
        ("gateway", {"ZTUNNEL": "none"}, "none is no program that can be run: set ZTUNNEL to"),
        ("spreading", {"PEERD_TEST_ISTIO": "docs"}, "docs/out/pilot-discovery is no program that can be run"),
        ("kubernetes", {"KUBEBUILDER_ASSETS": "docs"}, "no API server: KUBEBUILDER_ASSETS is set, but"),
    ],
)
def test_a_missing_program_ends_a_benchmark_with_one_line(name, variables, message):
    done = subprocess.run(
        [sys.executable, "-m", "bench", name],
        cwd=ROOT,
        env=os.environ | {"ISTIOD": ""} | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1
    (line,) = done.stderr.splitlines()
    assert line.startswith(message)


@pytest.fixture
def steps(monkeypatch, tmp_path):
    """Records the download and the step into the namespace. `unshare` is a script that succeeds."""
    taken = []
    for name in ("unshare", "ip", "mount", "pilot-discovery"):
        (tmp_path / name).write_text("#!/bin/sh\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("ISTIOD", "pilot-discovery")
    monkeypatch.setenv("PEERD_BENCH_ALONE", "")  # so that it is restored
    monkeypatch.delenv("PEERD_BENCH_ALONE")
    monkeypatch.setattr(_needs, "find", lambda: taken.append("download"))
    monkeypatch.setattr(os, "execvp", lambda program, _: taken.append(program))
    return taken


def test_the_crds_are_downloaded_before_the_network_is_left(steps, tmp_path):
    _needs.prepare_for_istiod("bench.addon", ())
    assert steps == ["download", "unshare"]
    assert os.environ["ISTIOD"] == str(tmp_path / "pilot-discovery")


def test_a_failed_download_names_the_alternative(steps, monkeypatch):
    def fail():
        raise subprocess.CalledProcessError(1, "go")

    monkeypatch.setattr(_needs, "find", fail)
    with pytest.raises(SystemExit, match="PEERD_CRDS"):
        _needs.prepare_for_istiod("bench.addon", ())
    assert steps == []


def test_a_namespace_that_cannot_be_made_asks_for_root(steps, tmp_path):
    (tmp_path / "unshare").write_text("#!/bin/sh\necho Operation not permitted >&2\nexit 1\n")
    with pytest.raises(SystemExit, match=r"as root.*Operation not permitted"):
        _needs.prepare_for_istiod("bench.addon", ())
    (tmp_path / "ip").unlink()
    with pytest.raises(SystemExit, match="install ip:"):
        _needs.prepare_for_istiod("bench.addon", ())
    assert "unshare" not in steps
