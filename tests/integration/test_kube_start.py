"""`peerd serve --source kube:…` as a process, with and without an API server."""

import json
import signal
import subprocess
import sys
import time

import pytest

from tests.support.apiserver.kubeconfig import write
from tests.support.fakes.fake_apiserver.kinds import namespace, service_entry

_PATIENCE = 60.0


def serve(tmp_path, kubeconfig):
    command = [sys.executable, "-m", "peerd.cli.main", "serve", f"--source=kube:{kubeconfig}"]
    flags = {"cluster-id": "east", "state-dir": tmp_path / "state", "log-format": "json", "peering": "off"}
    addresses = dict.fromkeys(("xds-addr", "peer-addr", "http-addr"), "127.0.0.1:0")
    return subprocess.Popen(
        [*command, *(f"--{name}={value}" for name, value in (flags | addresses).items())],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def events(process):
    assert process.stdout is not None
    for line in process.stdout:
        yield json.loads(line)


def end(process):
    process.send_signal(signal.SIGTERM)
    try:
        assert "Unclosed" not in process.communicate(timeout=_PATIENCE)[0]
    finally:
        process.kill()
        process.wait()
    return process.returncode


def test_peerd_waits_for_an_unreachable_api_server_until_sigterm(tmp_path):
    nobody = {"server": "http://127.0.0.1:1"}, {"token": "t"}
    process = serve(tmp_path, write(tmp_path / "kubeconfig", {"c": nobody}))
    waiting = next(event for event in events(process) if event["event"] == "api_server_not_ready")
    assert "127.0.0.1:1" in str(waiting["reason"])
    began = time.monotonic()
    assert end(process) == 0
    assert time.monotonic() - began < 20


def test_a_missing_kubeconfig_prints_one_line_and_exits_with_2(tmp_path):
    process = serve(tmp_path, tmp_path / "none")
    output, _ = process.communicate(timeout=_PATIENCE)
    assert process.returncode == 2
    (line,) = output.splitlines()
    assert line.startswith(f"peerd: error: --source kube:{tmp_path}/none: kubeconfig {tmp_path}/none: ")


@pytest.fixture
def started(api_server, tmp_path):
    api_server.admin.create(namespace("istio-system"))
    api_server.admin.create(namespace("shop"))
    api_server.admin.create(service_entry("ext", "ext.example"))
    process = serve(tmp_path, api_server.kubeconfig())
    yield process
    process.kill()
    process.communicate()


def test_peerd_serves_a_cluster_from_its_api_server(api_server, started):
    """peerd uses the system Namespace's uid as its lineage, keeps its root in a Secret, and exits cleanly."""
    seen = {}
    for event in events(started):
        seen[event["event"]] = event
        if event["event"] == "ready":
            break
    system = api_server.admin.get(namespace("istio-system"))
    assert seen["started"]["lineage"] == system["metadata"]["uid"]
    assert seen["root_made"]["secret"] == "istio-system/istio-ca-secret"
    assert seen["ready"]["addresses"] == 2  # and Service default/kubernetes
    assert end(started) == 0
