"""Installs and links clusters that each have their own trust domain."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager, closing
from functools import partial
from typing import NamedTuple

import yaml

from tests.e2e.installing import ADDRESSES, PodPorts, is_well
from tests.e2e.istiods import ZTUNNEL
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.installed import InstalledCluster, Shell
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.controllers import NODE
from tests.support.waiting import eventually

SYSTEM = "--namespace istio-system"


class Side(NamedTuple):
    name: str
    cluster: InstalledCluster
    shell: Shell


def install(side, domain, *, certificates=None, network="", istio=None, charts="manifests/charts", **more):
    """Install peerd and a gateway. Without *certificates*, peerd makes a root of its own.

    *more* are values of the chart peerd.
    """
    name, cluster, shell = side
    network = network or f"{name}-net"
    shell.run("kubectl create namespace istio-system")
    shell.run(f"kubectl label namespace istio-system topology.istio.io/network={network}")
    if certificates:
        shell.run(f"kubectl create secret generic cacerts {SYSTEM} --from-file={certificates}/{name}")
    values = {"clusterId": name, "image": {"repository": "registry.example.com/peerd"}, "replicas": 1}
    values |= {"meshConfig": {"trustDomain": domain}, **more}
    if istio is not None:
        (shell.directory / "certs").symlink_to(certificates)
        istio.install(name, cluster, shell, trustDomain=domain)
        values["mode"] = "addon"
    own = {"create": True, "cluster": name, "network": network, "deployment": {"replicas": 1}}
    for chart, content in {"peerd": values, "peering": {"eastwest": own}}.items():
        (shell.directory / f"{chart}.yaml").write_text(yaml.safe_dump(content))
        shell.run(f"helm install {chart} {charts}/{chart} {SYSTEM} --values {chart}.yaml")
    for deployment in ("peerd", "istio-eastwest"):
        cluster.until(partial(cluster.ready, deployment), f"{deployment} is ready")
    cluster.until(partial(is_well, cluster, "istio-eastwest"), "the gateway has an address")
    shell.run(f"peerd multicluster card > ../{name}-card.yaml")


def link(side, other, options=""):
    return side.shell.run(f"peerd multicluster link --peer ../{other.name}-card.yaml --wait 3m {options}")


@asynccontextmanager
async def two_sides(servers, clusters):
    """Yield east and west, and a function that starts a side's ztunnel."""
    async with AsyncExitStack() as stack:
        sides = [Side(name, *clusters.add(name, api)) for name, api in zip(ADDRESSES, servers, strict=True)]
        for _, cluster, _ in sides:
            await stack.enter_async_context(Kubelet(cluster.api, PodPorts(cluster), node=NODE))

        def start(side, **options):
            return stack.enter_context(closing(Ambient(ZTUNNEL, side.cluster, side.name, **options)))

        yield *sides, start


async def at_once(*works):
    return await asyncio.gather(*map(asyncio.to_thread, works))


def common_root(side):
    certificates = side.shell.directory.parent / "certs"
    side.shell.run(f"peerd certs root --dir {certificates}")
    side.shell.run(f"peerd certs cluster east west --root {certificates} --dir {certificates}")
    return certificates


def expect(pod, service, answer, path="/"):
    """Wait until a call gets an answer that contains *answer*."""
    url = f"http://{service}.shop.mesh.internal{path}"
    eventually(
        lambda: pod.get(url), f"{pod.name} calls {url}", holds=lambda seen: answer in seen, seconds=120
    )
