"""`peerd serve`: its messages for bad input, its answers as a running process, and its shutdown."""

import asyncio
import gc
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import aiohttp
import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from tests.support.builders import manifests
from tests.support.oracles.html_page import read_page
from tests.support.rigs.forked_cluster import ForkedCluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("log_restored")

SERVE = [sys.executable, "-m", "peerd.cli.main", "serve"]
SYSTEM = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: net}}
"""
POD = """\
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec: {nodeName: node}
status: {phase: Running, podIP: %s, conditions: [{type: Ready, status: "True"}]}
"""


def peer(number, port):
    return manifests.remote_gateway(f"c{number}", ["127.0.0.1"], port)


@pytest.fixture
async def cluster(tmp_path, certificates):
    """A cluster with one Pod, not started. Its process is forked; test_first_start.py starts a new Python."""
    cluster = ForkedCluster("east", tmp_path, certificates / "east")
    (tmp_path / "manifests" / "system.yaml").write_text(SYSTEM)
    (tmp_path / "manifests" / "pod.yaml").write_text(POD % "10.0.0.1")
    yield cluster
    await cluster.stop()


@pytest.fixture
async def ztunnel(cluster):
    client = cluster.ztunnel()
    yield client
    await client.close()


def address(client):
    workload = client.workloads.get("east//Pod/shop/web")
    return workload and workload.addresses[0][3]


def refused(cluster, **changed):
    """Run `peerd serve` in this process with *changed* flags. Expect exit code 2; return the error line."""
    flags = dict(flag.split("=", 1) for flag in cluster.arguments())
    flags |= {f"--{name.replace('_', '-')}": value for name, value in changed.items()}
    words = ["serve", *(f"{name}={value}" for name, value in flags.items())]
    end = threading.Timer(60, os.kill, (os.getpid(), signal.SIGTERM))  # in case peerd starts to serve
    end.start()
    try:
        result = CliRunner().invoke(main, words)
    finally:
        end.cancel()
        gc.enable()  # peerd enables the garbage collector only once it is ready
    assert result.exit_code == 2, result.output
    lines = [line for line in result.stderr.splitlines() if line.startswith("peerd: error: ")]
    assert len(lines) == 1, result.stderr
    return lines[0]


@pytest.mark.parametrize(
    "flag", ["xds-addr", "peer-addr", "http-addr", "gateway-addr", "mirror-addr", "insecure-plaintext-addr"]
)
def test_a_port_in_use_is_named_with_its_flag(cluster, flag):
    """Every listener is checked at start-up, even one that is not used until much later."""
    with socket.socket() as taken:
        # If the system chose a free port, it might choose another flag's port.
        taken.bind(("127.0.0.1", *unused_ports(1)))
        taken.listen()
        value = f"127.0.0.1:{taken.getsockname()[1]}"
        line = refused(cluster, **{flag.replace("-", "_"): value})
    assert f"--{flag} {value}: the port is in use by another process; end that process" in line


@pytest.mark.parametrize("broken", ["missing", "partial", "garbage"])
def test_a_bad_ca_directory_is_named_with_its_file(cluster, tmp_path, certificates, broken):
    directory = tmp_path / "ca"
    if broken != "missing":
        shutil.copytree(certificates / "east", directory)
    if broken == "partial":
        (directory / "ca-key.pem").unlink()
    if broken == "garbage":
        (directory / "ca-cert.pem").write_text("not a certificate")
    line = refused(cluster, ca_dir=directory)
    assert "--ca-dir" in line
    assert str(directory) in line
    assert {"missing": str(directory), "partial": "ca-key.pem", "garbage": "ca-cert.pem"}[broken] in line


@pytest.mark.parametrize("name", ["missing.json", "bad.json"])
def test_a_bad_key_set_is_named(cluster, tmp_path, name):
    (tmp_path / "bad.json").write_text("{}")
    assert "--jwks-file" in refused(cluster, jwks_file=tmp_path / name)


@pytest.fixture
async def started(cluster):
    await cluster.serve()
    return cluster


def test_a_state_directory_serves_one_process(started):
    line = refused(started)
    assert f"{started.root}/state: is in use by another peerd (process {started.pid})" in line


def test_a_corrupt_state_directory_stops_the_start(cluster):
    """peerd never silently discards state that it promised to keep."""
    (cluster.root / "state").mkdir()
    (cluster.root / "state" / "lineage").write_text("garbage")
    assert "lineage: holds 'garbage', which is not a UUID; restore it" in refused(cluster)


async def test_sigterm_drains_within_ten_seconds_with_streams_open(cluster, ztunnel):
    await cluster.serve()
    await ztunnel.connect(60)
    started = time.monotonic()
    assert await cluster.stop() == 0
    assert time.monotonic() - started < 10
    events = [json.loads(line)["event"] for line in cluster.log.read_text().splitlines()]
    assert (events[0], events[-1]) == ("started", "stopped")
    assert "draining" in events


async def test_unreachable_peers_block_nothing(cluster, ztunnel):
    with socket.socket() as dead:
        dead.bind(("127.0.0.1", 0))
        port = dead.getsockname()[1]
        (cluster.manifests / "peers.yaml").write_text("---\n".join(peer(n, port) for n in range(20)))
        await cluster.serve()
        await ztunnel.connect(60)
        assert address(ztunnel) == 1
        rows = await until(lambda: cluster.debug("peers"), lambda rows: len(rows) >= 20)
    assert [row["state"] for row in rows] == ["connecting"] * 20


async def test_peering_off_dials_nobody(cluster, monkeypatch):
    """peerd still derives Gateways."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        listener.setblocking(False)
        (cluster.manifests / "peers.yaml").write_text(peer(1, listener.getsockname()[1]))
        monkeypatch.setenv("PEERD_PEERING", "off")
        await cluster.serve()
        await asyncio.sleep(0.5)
        with pytest.raises(BlockingIOError):
            listener.accept()


async def test_edits_arrive_and_broken_ones_keep_the_last_good_state(cluster, ztunnel):
    await cluster.serve()
    await ztunnel.connect(60)
    assert address(ztunnel) == 1
    pod = cluster.manifests / "pod.yaml"
    pod.write_text(POD % "10.0.0.2")
    await ztunnel.until(lambda: address(ztunnel) == 2, 60, "the edit")
    pod.write_text("apiVersion: v1\nkind: Pod\nmetadata: {name: web\nspec: [\n")
    problems = await until(lambda: cluster.debug("diagnostics"), lambda found: str(pod) in str(found))
    assert [each["code"] for each in problems if each["where"] == str(pod)] == ["FileUnreadable"]
    assert address(ztunnel) == 2
    pod.write_text(POD % "10.0.0.3")
    await ztunnel.until(lambda: address(ztunnel) == 3, 60, "the mended file")


async def test_bad_objects_are_named_and_the_rest_is_served(cluster, ztunnel):
    (cluster.manifests / "broken.yaml").write_text("{")
    (cluster.manifests / "unknown.yaml").write_text("apiVersion: v2\nkind: Thing\nmetadata: {name: t}\n")
    gateway = peer(1, 15012).replace("  addresses: [{type: IPAddress, value: 127.0.0.1}]\n", "")
    (cluster.manifests / "gateway.yaml").write_text(gateway)
    await cluster.serve()
    await ztunnel.connect(60)
    assert address(ztunnel) == 1
    problems = {(each["object"], each["field"]) for each in await cluster.debug("diagnostics")}
    assert ("(no object yet)", "(whole file)") in problems
    assert ("Thing/t", "kind") in problems
    assert ("Gateway/istio-system/peer-c1", "spec.addresses") in problems


async def test_debug_needs_no_token_over_loopback(cluster):
    """A port-forward arrives over loopback. A browser's cross-site requests are refused (D42)."""
    await cluster.serve()
    url = f"http://127.0.0.1:{cluster.ports['http']}/debug/peers"
    asked = [({}, 200), ({"Host": "evil.example"}, 403), ({"Sec-Fetch-Site": "cross-site"}, 403)]
    async with aiohttp.ClientSession() as session:
        for headers, status in asked:
            async with session.get(url, headers=headers) as response:
                assert response.status == status
        async with session.get(url.removesuffix("debug/peers")) as response:
            page = read_page(await response.text())
    assert page.find(class_="summary ok").text == "All is well: 0 peers, 0 names and 0 clients."


async def test_debug_is_refused_without_a_token(cluster, monkeypatch):
    """Only `/ready` and `/metrics` are open (decision D42)."""
    monkeypatch.setenv("PEERD_DEBUG_LOOPBACK", "token")
    await cluster.serve()
    status, metrics = await cluster._get("/metrics", "")
    assert status == 200
    assert b"pilot_xds" in metrics
    status, _ = await cluster._get("/debug/peers", "")
    assert status == 401
    status, _ = await cluster._get("/debug/peers", "nonsense")
    assert status == 401
    status, _ = await cluster._get("/debug/peers", cluster.token())
    assert status == 401  # a ztunnel may read its own configuration, but not everything


async def test_every_debug_view_answers_an_operator(cluster, ztunnel, certificates):
    await cluster.serve()
    await ztunnel.connect(60)
    assert await cluster.debug("") == sorted(
        [
            *("peers", "mesh", "syncz", "connections", "diagnostics", "overview"),
            *("config_dump", "names", "call", "probe", "traffic", "differences", "mirrors"),
        ]
    )
    overview = await cluster.debug("overview")
    assert overview["ready"] is True
    (issuer,) = overview["certificates"]["chain"]
    show = [*SERVE[:-1], "certs", "show", certificates / "east" / "ca-cert.pem"]
    shown = await asyncio.to_thread(subprocess.check_output, show, text=True)
    assert issuer["keySha256"] in shown
    assert (await cluster.debug("names"))["names"] == []
    (workload,) = (await cluster.debug("config_dump"))["workloads"]
    assert workload["addresses"] == ["10.0.0.1"]

    def is_synced(streams):
        return {each["status"] for each in streams[0]["resources"].values()} == {"SYNCED"}

    (stream,) = await until(lambda: cluster.debug("syncz"), is_synced)
    assert stream["proxy"] == "ztunnel-1.istio-system"
    assert (await cluster.debug("connections"))["totalClients"] == 1
