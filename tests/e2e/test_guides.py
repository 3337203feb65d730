"""The guides' commands that need no kubelet, run one after another on two installed clusters."""

import asyncio
import re
from contextlib import AsyncExitStack
from functools import partial
from itertools import pairwise

import pytest

from tests.e2e.installing import ADDRESSES, WITH_HELM, PodPorts, clusters, commands, in_west, section
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.checked_pair import cni_configuration
from tests.support.rigs.documented import BLOCK, RUN_BY, comparable
from tests.support.rigs.installed import Shell
from tests.support.rigs.installed.controllers import NODE
from tests.support.rigs.operated import write_kubeconfig

pytestmark = pytest.mark.timeout(900)
STATUS = commands(section("docs/apps/share-a-service.md", "See the result"))
# The dashboard runs until it is ended. This browser prints the page and ends it.
BROWSER = """#!/usr/bin/env python3
import os, signal, sys, urllib.request
try:
    print(urllib.request.urlopen(sys.argv[1]).read().decode(), flush=True)
finally:
    os.kill(os.getppid(), signal.SIGINT)
"""

__all__ = ["clusters"]


class Reader:
    def __init__(self, shell, cluster):
        self.shell = shell
        self._cluster = cluster
        self.followed = set()

    def follow(self, page, heading, *, before="", between=lambda: None):
        """Run the commands of a section. If the page shows an output, it must be the real one."""
        self.followed.add((page, heading))
        blocks = [*BLOCK.findall(section(page, heading)), ("", "")]
        printed = ""
        for (language, text), (following, shown) in pairwise(blocks):
            if language == "bash":
                printed = self.shell.run(before + text)
                if following == "text":
                    start, is_cut, _ = shown.partition("\n…\n")
                    lines = printed.splitlines()[: len(start.splitlines()) if is_cut else None]
                    assert comparable("\n".join(lines)) == comparable(start), f"{text}{printed}"
                between()
        return printed

    def sees(self, pattern, command=STATUS):
        self._cluster.until(lambda: re.search(pattern, self.shell.run(command)), f"{command} shows {pattern}")


async def test_the_guides_commands_do_what_the_pages_say(two_api_servers, clusters, tmp_path):
    (east, in_east), (west, there) = map(clusters.add, ADDRESSES, two_api_servers, strict=True)
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
    reader = Reader(Shell(east, tmp_path / "operator", config), east)
    reader.follow("docs/platform/certificates.md", "Make the certificates")
    certificates = reader.shell.directory / "certs"
    for each in (in_east, there):
        (each.directory / "certs").symlink_to(certificates)
    install = commands(WITH_HELM[1])
    await asyncio.gather(
        asyncio.to_thread(in_east.run, install), asyncio.to_thread(there.run, in_west(install))
    )
    async with AsyncExitStack() as stack:
        for name, cluster in (("east", east), ("west", west)):
            await asyncio.to_thread(cluster.until, partial(cluster.ready, "peerd"), "peerd is ready")
            await stack.enter_async_context(Kubelet(cluster.api, PodPorts(cluster), node=NODE))
            cluster.api.admin.create(cni_configuration())
            ends = clusters.ends(name, cluster, certificates)
            stack.push_async_callback((await ends.connect()).close)
            ends.serve("reviews")
            if cluster is west:
                ends.serve("db", "data")
                there.run("kubectl label service db --namespace data solo.io/service-scope=global")
        await asyncio.to_thread(_link_and_look, reader, (east, west))
        await asyncio.to_thread(_steer, reader)
        await asyncio.to_thread(_restrict_and_unlink, reader)
    assert reader.followed >= {each for each, test in RUN_BY.items() if __file__.endswith(test)}


def _link_and_look(reader, both):
    def wait_for_gateways():  # otherwise the check warns about a starting Pod
        for cluster in both:
            cluster.until(partial(cluster.ready, "istio-eastwest"), "the gateway is ready")

    reader.follow("docs/platform/link.md", "Link two clusters", between=wait_for_gateways)
    assert "  CA: " in reader.follow("docs/platform/link.md", "Link a cluster that you have no access to")
    assert "links/west.yaml" in reader.follow("docs/platform/link.md", "Links in Helm, Argo CD or Flux")
    reader.follow("docs/apps/share-a-service.md", "Make a service global")
    reader.sees("Routed=True.*go to this cluster, west")
    assert "Problem" not in reader.follow("docs/apps/share-a-service.md", "See the result")
    reader.follow("docs/platform/troubleshooting.md", "Check the clusters")
    reader.follow("docs/platform/monitor.md", "See who is up to date")
    browser = reader.shell.directory / "browser"
    browser.write_text(BROWSER)
    browser.chmod(0o700)
    page = reader.follow("docs/platform/monitor.md", "The dashboard", before=f"export BROWSER={browser}\n")
    assert "reviews.shop.mesh.internal" in page


def _steer(reader):
    reader.follow("docs/apps/steering.md", "Move a share of the calls")
    reader.sees("Routed=.*west gets 10 %")
    reader.follow("docs/platform/drain.md", "Take it out")
    reader.sees("Routed=.*west is drained")
    reader.follow("docs/platform/drain.md", "Bring it back")
    reader.follow("docs/apps/steering.md", "Set an order of fail-over")
    reader.sees("Routed=.*this cluster has fewer ready Pods than min-ready")
    reader.follow("docs/apps/stateful-services.md", "The name of a cluster")
    reader.sees("west.db.data.mesh.internal", "kubectl --context east get serviceentries -A -o yaml")


def _restrict_and_unlink(reader):
    reader.follow("docs/apps/waypoints.md", "Accept a gap")
    reader.follow("docs/optional/sidecars.md", "Ask for a bridge")
    reader.sees("Problem=.*no port for sidecars", in_west(STATUS))
    reader.follow("docs/optional/restricted-exports.md", "Export to chosen clusters")
    reader.sees("Problem=.*cannot enforce peering.peerd.io/export-to", in_west(STATUS))
    assert "policy-gaps" not in reader.shell.run(in_west(STATUS)), "peerd finds no mistake in it"
    reader.follow("docs/platform/link.md", "Unlink clusters")
    assert "importers linked clusters -> none" in reader.follow(
        "docs/optional/restricted-exports.md", "One-way links"
    )
    reader.follow("docs/optional/local-hop.md", "Turn it on")
    reader.sees("15007", "kubectl --context east get deployment istio-eastwest -n istio-system -o yaml")
