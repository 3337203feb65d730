"""The commands of docs/optional/machines.md add a machine to a standalone mesh, and remove it again.

By default, the machine has a fake ztunnel that sends recorded requests. `make test-ztunnel` uses a real
ztunnel. With the real one, the machine also calls services of both clusters, and receives calls.
"""

import asyncio
import json
import os
import re
import sys
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import pytest

from tests.e2e.installing import (
    ADDRESSES,
    WITH_HELM,
    PodPorts,
    clusters,
    commands,
    install_with_helm,
    section,
)
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes import recorded_ztunnel
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.documented import BLOCK, ROOT, comparable
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.controllers import NODE
from tests.support.waiting import eventually_equal

__all__ = ["clusters"]

PAGE = "docs/optional/machines.md"
ZTUNNEL = os.environ.get("PEERD_TEST_ZTUNNEL", "")
GLOBAL = {"solo.io/service-scope": "global"}
HOST = "reviews.shop.mesh.internal"
ADDRESS = "203.0.113.5"
LEGACY = "spiffe://cluster.local/ns/shop/sa/legacy"
pytestmark = pytest.mark.timeout(900)


def blocks(heading):
    return [text for language, text in BLOCK.findall(section(PAGE, heading)) if language == "bash"]


def outputs(heading):
    """The page shows mode addon. Here the machine has a ServiceEntry, and a network of its own."""
    shown = [text for language, text in BLOCK.findall(section(PAGE, heading)) if language == "text"]
    return [text.replace("Service ", "ServiceEntry ").replace("east-net", "vm-net") for text in shown]


def play_ztunnel(file):
    file.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT} exec {sys.executable} {recorded_ztunnel.__file__} "$@"\n')
    file.chmod(0o755)
    return file


def log(machine):
    """Return what the fake ztunnel received."""
    return [json.loads(line) for line in machine.words().splitlines() if line.startswith("{")]


async def test_the_pages_commands_connect_a_machine(two_api_servers, clusters, tmp_path):
    async with AsyncExitStack() as stack:
        if ZTUNNEL:
            installed = await install_with_helm(two_api_servers, clusters)
            (east, shell), (west, _) = installed["east"], installed["west"]
            in_the_east, in_the_west = (
                Ambient(Path(ZTUNNEL), each, name) for each, name in ((east, "east"), (west, "west"))
            )
            stack.callback(in_the_east.close)
            stack.callback(in_the_west.close)
            in_the_west.serve("reviews", **GLOBAL)
            in_the_east.serve("ratings", **GLOBAL)
            east.network.masquerade(ADDRESS)
        else:
            east, shell = clusters.add("east", two_api_servers[0])
            certificates, control_plane, *_ = WITH_HELM
            await asyncio.to_thread(shell.run, commands(certificates) + commands(control_plane))
            await asyncio.to_thread(east.until, partial(east.ready, "peerd"), "peerd is ready")
            shell.run("kubectl create namespace shop")
        program = Path(ZTUNNEL) if ZTUNNEL else play_ztunnel(tmp_path / "ztunnel")
        machine = clusters.machine(ADDRESS, program)
        machine.serve("legacy")
        shell.add_tools(machine.tools)

        async def run(text):
            return await asyncio.to_thread(shell.run, text)

        await stack.enter_async_context(Kubelet(east.api, PodPorts(east), node=NODE))
        load_balancer, add, share = blocks("Where peerd serves the ztunnels")
        install = blocks("Connect a machine")[2]
        (added,) = outputs("Connect a machine")
        await run(load_balancer)
        address = f"{ADDRESSES['east']}"

        def has_address():
            service = east.api.admin.get(kube_object("Service", "machines", SYSTEM)) or {}
            ingress = service.get("status", {}).get("loadBalancer", {}).get("ingress", ())
            return [each["ip"] for each in ingress] == [address]

        await asyncio.to_thread(east.until, has_address, "the load balancer has its address")
        assert comparable(await run(add)) == comparable(added)
        await run(install)
        if ZTUNNEL:
            await check_calls(in_the_east, machine, partial(run, share))
        else:
            got = [name for each in log(machine) for name in each.get("got", ())]
            assert {"certified": [LEGACY]} in log(machine)
            assert "east/networking.istio.io/WorkloadEntry/shop/legacy-machine" in got
            assert "shop/legacy.shop.svc.cluster.local" in got

        first = (machine.root / "etc/ztunnel/token").read_text()
        renewed = machine.run("systemctl start ztunnel-token.service")
        assert renewed.returncode == 0, renewed.stderr
        second = (machine.root / "etc/ztunnel/token").read_text()
        assert second.count(".") == 2
        assert second != first
        for text in blocks("Tokens"):
            await run(text)
        assert (machine.root / "etc/ztunnel/token").read_text() not in {first, second}

        (listing,) = blocks("List and remove machines")
        listing = listing.replace("machine remove", "machine remove --yes")
        (listed,) = outputs("List and remove machines")
        assert comparable(await run(listing)) == comparable(listed)
        refused = machine.run("systemctl start ztunnel-token.service").stderr
        assert re.search("authentication failure|is not a machine", refused)


async def check_calls(mesh, machine, share):
    front = mesh.pod("web", "front")
    for url, answer in (
        (f"http://{HOST}/", "reviews in west"),
        (f"http://{HOST}/".replace("reviews", "ratings"), "ratings in east"),
    ):
        await asyncio.to_thread(eventually_equal, partial(machine.get, url), answer, machine.words)
    await asyncio.to_thread(eventually_equal, partial(front.get, "http://legacy.shop/"), "legacy", mesh.words)
    await share()
