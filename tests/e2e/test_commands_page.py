"""All commands of docs/platform/link.md, on two installed clusters."""

import asyncio
import re
from contextlib import AsyncExitStack
from functools import partial

import pytest

from peerd.demo.ztunnel import Ztunnel
from tests.e2e.installing import ADDRESSES, PodPorts, clusters, commands, in_west, section
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.checked_pair import cni_configuration
from tests.support.rigs.documented import BLOCK, ROOT, comparable
from tests.support.rigs.installed import Shell
from tests.support.rigs.installed.controllers import NODE
from tests.support.rigs.operated import write_kubeconfig

pytestmark = pytest.mark.timeout(900)
PAGE = "docs/platform/link.md"
GLOBAL = "kubectl --context {} label service {} --namespace shop solo.io/service-scope=global"

__all__ = ["clusters"]


def steps():
    """Return each block of commands with its output, which is empty if the page shows none."""
    blocks = [each for each in BLOCK.findall((ROOT / PAGE).read_text("utf-8")) if each[0] in {"bash", "text"}]
    for (language, text), (following, output) in zip(blocks, [*blocks[1:], ("", "")], strict=True):
        if language == "bash":
            yield text, output if following == "text" else ""


async def test_page_shows_what_the_commands_print(two_api_servers, clusters, tmp_path):
    """The clusters are installed as README says. After that, only commands from docs/platform/link.md run."""
    (east, in_east), (west, there) = map(clusters.add, ADDRESSES, two_api_servers)
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
    shell = Shell(east, tmp_path / "operator", config)
    (certificates, _), *others = steps()
    shell.run(certificates)
    for each in (in_east, there):
        (each.directory / "certs").symlink_to(shell.directory / "certs")
    install = re.split(
        r"^\*\*", section("docs/platform/install.md", "Install with helm alone"), flags=re.MULTILINE
    )[1]
    await asyncio.gather(
        asyncio.to_thread(in_east.run, commands(install)),
        asyncio.to_thread(there.run, in_west(commands(install))),
    )
    ztunnels: list[Ztunnel] = []
    async with AsyncExitStack() as stack:
        for name, cluster in (("east", east), ("west", west)):
            await asyncio.to_thread(cluster.until, partial(cluster.ready, "peerd"), "peerd is ready")
            await stack.enter_async_context(Kubelet(cluster.api, PodPorts(cluster), node=NODE))
            cluster.api.admin.create(cni_configuration())
            ends = clusters.ends(name, cluster, shell.directory / "certs")
            ztunnel = await ends.connect()
            ztunnels.append(ztunnel)
            stack.push_async_callback(ztunnel.close)
            for service in ("ratings", "reviews")[: 1 if name == "east" else 2]:
                ends.serve(service)
                shell.run(GLOBAL.format(name, service))
        for text, output in others:
            if "--precheck" in text:
                for cluster in (east, west):  # otherwise the check warns about a starting Pod
                    is_ready = partial(cluster.ready, "istio-eastwest")
                    await asyncio.to_thread(cluster.until, is_ready, "the gateway is ready")
            printed = await asyncio.to_thread(shell.run, text)
            ended = [ztunnel.ended for ztunnel in ztunnels]
            assert comparable(printed) == comparable(output), f"{text}{printed}\n{ended}\n{east.trouble()}"
