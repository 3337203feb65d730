"""Runs `peerd demo` in real processes: a complete run, failing steps, and wrong setups."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import urlopen

import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from tests.support.rigs.broken_serve import demo_with
from tests.support.waiting import eventually, has_ended


def counts_by_step(output):
    """Return the lines of calls in each step, as (east, west, failed)."""
    return [
        [tuple(map(int, line)) for line in re.findall(r"east +(\d+) +west +(\d+) +failed +(\d+)", step)]
        for step in re.split(r"(?m)^\d  ", output)[1:]
    ]


@pytest.fixture(scope="module")
def results(request):
    """Run one demo for each selected fault. Three run in parallel, because a demo mostly waits."""
    items = [item for item in request.session.items if item.module is request.module]
    chosen = [item.callspec.params for item in items if hasattr(item, "callspec")]
    with ThreadPoolExecutor(3) as pool:
        yield {case["fault"]: pool.submit(demo_with, case["fault"]) for case in chosen if "fault" in case}


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("nobody-answers", "One label shares.*east: east and west should answer all calls"),
        ("no-failover", "West dies.*east: east should answer all calls"),
    ],
)
def test_a_step_that_does_not_happen_fails_the_demo(results, fault, reason):
    result = results[fault].result()
    assert result.returncode == 1, result.stdout + result.stderr
    assert re.search(reason, result.stdout, re.DOTALL), result.stdout
    assert "every step happened" not in result.stdout
    shutil.rmtree(re.findall(r"logs are in (\S+)", result.stdout)[0])


@pytest.mark.parametrize(
    ("fault", "reasons"),
    [
        ("wrong-ca", ["west: wrong CA: its certificate is not from the demo's root"]),
        ("wrong-network", ["east: its peer west is not in sync", "network", "typo-net", "west-net"]),
        ("dead-peer", ["west: peerd serve ended with code 3"]),
    ],
)
def test_the_error_names_the_kind_of_wrong_setup(results, fault, reasons):
    result = results[fault].result()
    assert result.returncode == 1, result.stdout + result.stderr
    failure = result.stdout.partition("the demo failed")[2]
    for reason in reasons:
        assert reason in failure
    shutil.rmtree(re.findall(r"logs are in (\S+)", result.stdout)[0])


def test_a_serve_command_with_an_open_quote_is_refused():
    result = CliRunner().invoke(main, ["demo", "--serve-command", "peerd 'serve"])
    assert result.exit_code == 2
    assert "--serve-command: No closing quotation" in result.output


def test_calls_reach_both_clusters_and_leave_the_dead_one(tmp_path):
    """Nothing is left behind. test_packages.py runs a demo without an Envoy."""
    result = demo_with("", "--patience", "60", TMPDIR=str(tmp_path))
    assert (result.returncode, result.stderr) == (0, ""), result.stdout
    _, local, shared, by_global_name, dead, back = counts_by_step(result.stdout)
    assert local == [(12, 0, 0)]
    assert (shared[-1], dead[-1], back[-1]) == ((8, 4, 0), (12, 0, 0), (8, 4, 0))
    assert "ratings.books.mesh.internal" in result.stdout
    assert by_global_name[-1] == (0, 12, 0)
    assert not any(west for _, west, _ in dead)
    _, *suggested = shlex.split(result.stdout.splitlines()[-1])
    assert CliRunner().invoke(main, [*suggested, "--help"]).exit_code == 0
    assert list(tmp_path.iterdir()) == []


def text_of(page):
    with urlopen(page, timeout=60) as answer:
        return re.sub("<[^>]*>", "", answer.read().decode())


def test_a_kept_demo_explains_the_warnings_of_its_pages_and_ends_cleanly(tmp_path):
    (folder := tmp_path / "a folder").mkdir()
    result = demo_with("", "--patience", "60", "--keep", TMPDIR=str(folder))
    assert result.returncode == 0, result.stdout + result.stderr
    ((end, pids),) = re.findall(r"(kill ([\d ]+);.*)", result.stdout)
    try:
        pages = re.findall(r"dashboard is (\S+)", result.stdout)
        for page, peer in zip(pages, ("west", "east"), strict=True):
            assert peer in text_of(page)
            eventually(lambda page=page: re.search(r"look at 2 of \d clients", text_of(page)))
        assert "two ztunnels are not connected" in result.stdout
        commands = [Path(f"/proc/{pid}/cmdline").read_text().split("\0")[3] for pid in pids.split()]
        assert commands == ["gateway", "gateway", "east", "west", "serve", "serve"]
    finally:
        subprocess.run(["sh", "-c", end], check=True)
    assert list(folder.iterdir()) == []
    eventually(lambda: all(map(has_ended, pids.split())))


@pytest.mark.parametrize(("sent", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_a_demo_that_is_interrupted_leaves_nothing_behind(tmp_path, sent, code):
    environment = {**os.environ, "TMPDIR": str(tmp_path), "COLUMNS": "200"}
    demo = subprocess.Popen(
        # A background process ignores SIGINT, and its children inherit that.
        ["env", "--default-signal=INT", sys.executable, "-m", "peerd.cli.main", "demo", "--patience=60"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=environment,
    )
    with demo:
        for line in demo.stdout:
            if "gateways and Pods are ready" in line:
                break
        else:
            pytest.fail(f"the demo ended early: {demo.stderr.read()}")
        children = Path(f"/proc/{demo.pid}/task/{demo.pid}/children").read_text().split()
        assert len(children) == 6
        demo.send_signal(sent)
        _, errors = demo.communicate(timeout=60)
    assert (demo.returncode, errors) == (code, "")
    eventually(lambda: all(map(has_ended, children)), seconds=30)
    assert list(tmp_path.iterdir()) == []
