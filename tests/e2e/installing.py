"""Two clusters that are installed with the commands of the manual."""

import asyncio
import re
from contextlib import ExitStack
from functools import partial

import pytest

from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.documented import BLOCK, ROOT
from tests.support.rigs.installed import Ends, InstalledCluster, Internet, Shell, missing
from tests.support.rigs.installed.controllers import NODE
from tests.support.rigs.installed.machine import Machine
from tests.support.skips import cannot_run

ADDRESSES = {"east": "203.0.113.8", "west": "203.0.113.7"}  # in the manual, east dials west's address
NAMES = {f"eastwest.{name}.example.com": address for name, address in ADDRESSES.items()}


class Clusters:
    """The clusters of a test, each with an operator's shell."""

    def __init__(self, root, stack):
        self._root = root
        self._stack = stack
        self._internet = Internet()
        stack.callback(self._internet.close)
        self._count = 0

    def add(self, name, api, address=""):
        self._count += 1
        cluster = InstalledCluster(api, self._internet, self._count, address or ADDRESSES[name], NAMES)
        self._stack.callback(cluster.close)
        return cluster, Shell(cluster, self._root / name)

    def machine(self, address, ztunnel):
        """Add a machine outside the clusters, with the program *ztunnel*."""
        root = self._root / f"machine-{address}"
        root.mkdir()
        machine = Machine(self._internet, address, ztunnel, root)
        self._stack.callback(machine.close)
        return machine

    def ends(self, name, cluster, certificates):
        ends = Ends(name, cluster, certificates / name)
        self._stack.callback(ends.close)
        return ends


@pytest.fixture
def clusters(tmp_path):
    if why := missing():
        cannot_run(f"no installed clusters: {why}")
    with ExitStack() as stack:
        yield Clusters(tmp_path, stack)


def section(page, heading):
    text = (ROOT / page).read_text("utf-8").partition(f"\n## {heading}\n")[2]
    return text.partition("\n## ")[0]


WITH_HELM = [
    section("docs/platform/certificates.md", "Make the certificates"),
    *section("docs/platform/install.md", "Install with helm alone").split("\n**")[1:],
]
"""The manual's parts about certificates, the control plane, links, and global services."""


def commands(text):
    script = "\n".join(words for language, words in BLOCK.findall(text) if language == "bash")
    assert script
    return script


def files(text, shell):
    """Write each YAML block of *text* to a file. The first line of the block gives the file name."""
    for language, words in BLOCK.findall(text):
        if language == "yaml":
            (shell.directory / words.split()[1]).write_text(words)


def in_west(text):
    """Turn the manual's text for east into the same text for west."""
    swapped = {"east": "west", "west": "east", ADDRESSES["west"]: ADDRESSES["east"]}
    return re.sub(r"\beast\b|\bwest\b|203\.0\.113\.7", lambda match: swapped[match[0]], text)


def is_well(cluster, gateway):
    tree = cluster.api.admin.get(kube_object("Gateway", gateway, SYSTEM))
    conditions = (tree or {}).get("status", {}).get("conditions", ())
    return bool(conditions) and all(each["status"] == "True" for each in conditions)


async def install_with_helm(servers, clusters, istio=None, network=""):
    """Run the manual's commands in both clusters. East's directory has the certificates.

    With *istio*, each cluster gets an istiod first, and peerd runs next to it. With *network*, both
    clusters are in that network.
    """
    certificates, control_plane, links, _ = (
        re.sub(r"\b(east|west)-net\b", network, part) if network else part for part in WITH_HELM
    )
    (east, in_east), (west, there) = map(clusters.add, ADDRESSES, servers, strict=True)
    in_east.run(commands(certificates))
    (there.directory / "certs").symlink_to(in_east.directory / "certs")

    def install(cluster, shell, other, own):
        prepare, helm, peerd = own(commands(control_plane)).partition("helm install peerd ")
        shell.run(prepare)
        if istio is not None:
            istio.install(own("east"), cluster, shell)
            helm += "--set mode=addon "
        shell.run(helm + peerd)
        files(own(links), shell)
        shell.run(own(commands(links)))
        for deployment in ("peerd", "istio-eastwest"):
            cluster.until(partial(cluster.ready, deployment), f"{deployment} is ready")
        for gateway in ("istio-eastwest", f"istio-remote-peer-{other}"):
            cluster.until(partial(is_well, cluster, gateway), f"Gateway {gateway} is well")

    await asyncio.gather(
        asyncio.to_thread(install, east, in_east, "west", str),
        asyncio.to_thread(install, west, there, "east", in_west),
    )
    return {"east": (east, in_east), "west": (west, there)}


async def check(cluster, shell):
    """Return the output of `peerd multicluster check` once it reports no errors."""
    async with Kubelet(cluster.api, PodPorts(cluster), node=NODE):
        return await asyncio.to_thread(shell.run, "peerd multicluster check --wait 3m")


class PodPorts(dict[tuple[str, int], int]):
    """The addresses at which a kubelet reaches the Pods of a cluster."""

    def __init__(self, cluster):
        self._cluster = cluster

    def __missing__(self, place):
        return self._cluster.pod_port(*place)
