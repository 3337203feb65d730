"""`peerd multicluster check` exits with code 0 for clusters that are unusual but correct.

The test combines all unusual setups in one mesh. The cluster `hub` is linked with west and north, which do
not know each other.
"""

import asyncio
import json

import pytest

from peerd import __version__
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace, pod
from tests.support.rigs.checked_pair import (
    GLOBAL,
    cni_configuration,
    gateway_pod,
    own_gateway,
    ztunnel_daemon_set,
)
from tests.support.rigs.kube_cluster import ZTUNNEL
from tests.support.rigs.last_release import VERSION, unpack
from tests.support.rigs.operated import peerd, write_kubeconfig

NODES = "istio-nodes"
DOMAINS = {"hub": "cluster.local", "west": "west.local", "north": "cluster.local"}


@pytest.fixture
async def kubeconfig(two_api_servers, new_api_server, mesh, tmp_path):
    # The cluster `hub` uses an Istio revision. Its ztunnel and istio-cni run in a separate namespace.
    flags = {"hub": ("--revision=blue", f"--trusted-ztunnel-accounts={NODES}/ztunnel")}
    servers = dict(zip(DOMAINS, (*two_api_servers, new_api_server()), strict=True))
    clusters = {name: await mesh.add(name, api, flags=flags.get(name, ())) for name, api in servers.items()}
    for name, cluster in clusters.items():
        await cluster.start_gateway(domain=DOMAINS[name])
    for name, cluster in clusters.items():
        for other in ("west", "north") if name == "hub" else ("hub",):
            cluster.api.admin.create(link(cluster, clusters[other]))
        await asyncio.to_thread(write_objects, cluster)
    # west is being upgraded: one replica still runs the last release.
    old = clusters["west"].start("west-1", code=unpack(tmp_path / "old"))
    await asyncio.gather(*(cluster.start(f"{name}-0") for name, cluster in clusters.items()), old)
    for name, cluster in clusters.items():
        await cluster.start_kubelet(**({"istio.io/rev": "blue"} if name == "hub" else {}))
    return write_kubeconfig(tmp_path / "kubeconfig", servers)


def link(here, other):
    tree = here.gateway(other)
    if DOMAINS[here.name] != DOMAINS[other.name]:
        tree["metadata"]["annotations"] = {"gateway.istio.io/trust-domain": DOMAINS[other.name]}
    return tree


def write_objects(cluster):
    """Create the objects of other programs, and list the trust domains."""
    admin, is_hub = cluster.api.admin, cluster.name == "hub"
    mesh = {"trustDomain": DOMAINS[cluster.name]}
    name = "istio-blue" if is_hub else "istio"
    admin.create(kube_object("ConfigMap", name, SYSTEM, data={"mesh": json.dumps(mesh)}))
    for number, domain in enumerate(sorted(set(DOMAINS.values()))):
        entry = kube_object("ConfigMap", f"trust-{number}", SYSTEM, data={"trustDomain": domain})
        entry["metadata"]["labels"] = {"peerd.io/trusted-domain": "true"}
        admin.create(entry)
    where = NODES if is_hub else SYSTEM
    if is_hub:
        admin.create(namespace(NODES))
    # A ztunnel that is older than the list would lack the placeholders.
    admin.delete(ZTUNNEL)
    admin.create(pod("ztunnel-1", "ztunnel", "10.244.0.250", namespace=where))
    for tree in (
        own_gateway(cluster),
        gateway_pod(),
        cni_configuration(where=where),
        ztunnel_daemon_set(f"{cluster.name}-net", where),
    ):
        admin.create(tree)
    cluster.service("both", "0.11", 1, labels=GLOBAL)


async def test_clusters_that_differ_from_the_usual_ones_are_fine(kubeconfig):
    command = ("multicluster", "check", "--contexts", "hub,west,north", "--wait", "3m")
    output = (await peerd(*command, config=kubeconfig)).stdout
    for name in ("west", "north"):
        assert f"Connected to {name} via" in output
    assert f"peerd {VERSION} and {__version__}" in output
