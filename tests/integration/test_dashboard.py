"""`peerd dashboard` as a command, through a real API server, with a stand-in for the browser."""

import asyncio
import signal
import sys
from pathlib import Path

import aiohttp
import pytest

from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.kubelet import Kubelet, peerd_pod
from tests.support.oracles.html_page import read_page
from tests.support.waiting import until

COMMAND = (sys.executable, "-m", "peerd.cli.main", "dashboard")
NAMESPACE = kube_object("Namespace", "istio-system")


@pytest.fixture
async def kubelet(api_server, new_peerd):
    """Run peerd-0 and peerd-1. They belong to different clusters, so that a test can tell them apart."""
    api_server.admin.create(NAMESPACE)
    replicas = [new_peerd(name) for name in ("east", "west")]
    for replica in replicas:
        await replica.start()
    ports = {
        (f"istio-system/peerd-{number}", 15014): int(replica.bound["--http-addr"].rpartition(":")[2])
        for number, replica in enumerate(replicas)
    }
    async with Kubelet(api_server, ports) as server:
        yield server


async def run(api_server, *options, **environment):
    return await asyncio.create_subprocess_exec(
        *COMMAND,
        f"--kubeconfig={api_server.kubeconfig()}",
        *options,
        env={"PYTHONPATH": str(Path(__file__).parents[2]), **environment},
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )


async def shown(address):
    async with aiohttp.ClientSession() as session, session.get(address) as response:
        assert response.status == 200
        return next(read_page(await response.text()).all("h1")).text


async def test_a_browser_opens_the_page_and_keeps_it_when_the_pod_is_replaced(api_server, kubelet, tmp_path):
    api_server.admin.create(peerd_pod("peerd-0", kubelet.node))
    browser, seen = tmp_path / "browser", tmp_path / "seen"
    browser.write_text(f'#!/bin/sh\necho "$1" > {seen}.new && mv {seen}.new {seen}\n')
    browser.chmod(0o700)
    process = await run(api_server, BROWSER=str(browser), PATH="/usr/bin:/bin")
    line = (await process.stdout.readline()).decode()
    address = line.split()[0]
    assert "Pod istio-system/peerd-0" in line
    await until(seen.exists)
    assert seen.read_text().strip() == address
    assert await shown(address) == "Cluster east"

    api_server.admin.create(peerd_pod("peerd-1", kubelet.node))
    api_server.admin.delete(peerd_pod("peerd-0", kubelet.node))
    assert "Pod istio-system/peerd-1" in (await process.stdout.readline()).decode()
    assert await shown(address) == "Cluster west"

    process.send_signal(signal.SIGINT)
    assert await process.communicate() == (b"", b"")
    assert process.returncode == 0


async def test_a_missing_pod_permission_or_port_is_reported(api_server, kubelet):
    async def failure(*options, code=1):
        process = await run(api_server, *options)
        out, error = await process.communicate()
        assert (process.returncode, out) == (code, b"")
        (line,) = error.decode().splitlines()
        return line

    assert "no peerd runs there" in await failure()
    crashing = peerd_pod("peerd-8", kubelet.node)
    container = {"name": "peerd", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    crashing["status"] |= {"conditions": [], "containerStatuses": [container]}
    api_server.admin.create(crashing)
    assert "emergency-stop.md" in await failure()
    api_server.admin.create(peerd_pod("peerd-9", kubelet.node))
    assert "the page cannot be reached: nothing listens on port 15014" in await failure()
    port = kubelet.ports["istio-system/peerd-0", 15014]
    assert f"--port {port}" in await failure(f"--port={port}", code=2)
