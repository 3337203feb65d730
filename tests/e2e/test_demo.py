"""Runs `peerd demo` in real processes: a complete run, failing steps, and wrong setups."""

import os
import re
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
from tests.support.rigs.broken_serve import PATIENCE, demo_with
from tests.support.waiting import eventually, has_ended


def check_steps(result):
    for step in (
        "east and west are ready",
        "east sent its ztunnel",
        "east has 5 global services of west",
        "east's ztunnel has received them",
        "spiffe://cluster.local/ns/books/sa/reviews",
        "both gateways are ready",
        "to “hello from east”",
        "to “hello from west”",
        "east's ztunnel received capacity 2",
        "west drained and ended",
        "east reports it: istio-system/istio-remote-peer-west is disconnected since",
        "east keeps serving: a new ztunnel gets the same",
        "the resync moved no data",
        "every step happened",
    ):
        assert step in result.stdout


@pytest.fixture(scope="module")
def results(request):
    """Run one demo for each selected fault. Three run in parallel, because a demo mostly waits."""
    items = [item for item in request.session.items if item.module is request.module]
    chosen = [item.callspec.params for item in items if hasattr(item, "callspec")]
    with ThreadPoolExecutor(3) as pool:
        yield {
            each["fault"]: pool.submit(
                demo_with, each["fault"], "--patience", str(each.get("patience", PATIENCE))
            )
            for each in chosen
            if "fault" in each
        }


NOT_ANSWERED = "does not answer: the gateway answers CONNECT"


@pytest.mark.parametrize(
    ("fault", "patience", "reason"),
    [
        ("nobody-answers", PATIENCE, f"east: reviews.books.mesh.internal {NOT_ANSWERED}"),
        # This case needs more time, because the step before the resync waits until the peer is dialled again.
        ("disable-resume", 60, "east: the resync moved"),
    ],
)
def test_a_step_that_does_not_happen_fails_the_demo(results, fault, patience, reason):
    result = results[fault].result()
    assert result.returncode == 1, result.stdout + result.stderr
    assert reason in result.stdout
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


def test_every_step_happens():
    """Nothing is left behind. test_packages.py runs a demo without an Envoy."""
    result = demo_with("", "--patience", "60")
    assert result.returncode == 0, result.stdout + result.stderr
    check_steps(result)
    (home,) = set(re.findall(r"(\S*peerd-demo-\w+)/east/manifests", result.stdout))
    assert not Path(home).exists()


def test_a_kept_demo_keeps_its_gateways_and_names_its_pages():
    result = demo_with("", "--patience", "60", "--keep")
    assert result.returncode == 0, result.stdout + result.stderr
    ((pids, home),) = re.findall(r"kill ([\d ]+) && rm -r (\S+)", result.stdout)
    try:
        pages = re.findall(r"status page is (\S+)", result.stdout)
        for page, peer in zip(pages, ("west", "east"), strict=True):
            with urlopen(page, timeout=60) as answer:
                assert peer in answer.read().decode()
        commands = [Path(f"/proc/{pid}/cmdline").read_text().split("\0")[3] for pid in pids.split()]
        assert commands == ["gateway", "gateway", "serve", "serve"]
    finally:
        for pid in map(int, pids.split()):
            os.kill(pid, signal.SIGTERM)
        eventually(lambda: all(map(has_ended, pids.split())))
        shutil.rmtree(home)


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
            if "sent its ztunnel" in line:
                break
        else:
            pytest.fail(f"the demo ended early: {demo.stderr.read()}")
        children = Path(f"/proc/{demo.pid}/task/{demo.pid}/children").read_text().split()
        assert len(children) == 2
        demo.send_signal(sent)
        _, errors = demo.communicate(timeout=60)
    assert (demo.returncode, errors) == (code, "")
    eventually(lambda: all(map(has_ended, children)), seconds=30)
    assert list(tmp_path.iterdir()) == []
