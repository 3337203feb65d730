"""Running the commands of docs/internals/by-hand.md results in two linked clusters."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

from tests.support.rigs.ports import unused_ports

ROOT = Path(__file__).parents[2]
PORTS = ("16012", "16013", "16014", "26012", "26013", "26014")


def commands(ports):
    """Return the code blocks of the page's first part. The ports in them are replaced by unused ports."""
    section = (ROOT / "docs/internals/by-hand.md").read_text("utf-8").partition("\n## ")[0]
    assert all(port in section for port in ports)
    return re.findall(r"^```\n(.*?)^```", replaced(section, ports), re.MULTILINE | re.DOTALL)


def replaced(text, ports):
    for port, unused in ports.items():
        text = text.replace(port, unused)
    return text


def shell(command, home):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return subprocess.run(
        ["/bin/sh", "-ec", command],
        cwd=home,
        env={**os.environ, "PATH": path},
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )


def peer(look, home, wanted):
    """Repeat the command *look* until the first peer in its output satisfies *wanted*. Return that peer."""
    deadline = time.monotonic() + 60
    while True:
        result = shell(look, home)
        with contextlib.suppress(json.JSONDecodeError, LookupError):
            row = json.loads(result.stdout)[0]
            if wanted(row):
                return row
        assert time.monotonic() < deadline, result.stdout + result.stderr
        time.sleep(0.1)


def test_two_clusters_by_hand(tmp_path):
    ports = dict(zip(PORTS, map(str, unused_ports(len(PORTS))), strict=True))
    certificates, objects, tokens, serve, look, change = commands(ports)
    for step in (certificates, objects, tokens):
        result = shell(step, tmp_path)
        assert result.returncode == 0, result.stderr
    for gateways in tmp_path.glob("clusters/*/gateways.yaml"):
        gateways.write_text(replaced(gateways.read_text("utf-8"), ports), "utf-8")
    one, two = re.findall(r"peerd serve (?:[^\n]*\\\n)*[^\n]*", serve)
    with contextlib.ExitStack() as running:
        for command in (one, two):
            environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
            process = subprocess.Popen(["/bin/sh", "-c", f"exec {command}"], cwd=tmp_path, env=environment)
            running.callback(process.wait, 30)
            running.callback(process.send_signal, signal.SIGTERM)
        before = peer(look, tmp_path, lambda west: west["state"] == "live")
        shell(change, tmp_path)
        peer(look, tmp_path, lambda west: west["services"] == before["services"] - 1)
