"""Operators' commands on a cluster with 2,000 peers, 20,000 global names and 5,000 clients.

Each command runs as a new process, and reads objects from a real API server. It reads the debug pages through
a port-forward to a server in this process (see bench/page.py). `peerd --help` is the baseline, because it
does no work. `check` skips its test connections, because they are slow with 2,000 peers. `unlink` only lists
the names that would disappear, because the benchmark does not confirm the removal.
"""

import asyncio
import itertools
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from bench import page
from bench._kube_cluster import api_server
from bench.figures import Figures
from tests.support.apiserver import ApiServer
from tests.support.fakes.kubelet import Kubelet

TIMES = 5
SECONDS = 2.0
_NAMESPACE = "istio-system"
_POD = "peerd-0"
COMMANDS = {
    "nothing": ("--help",),
    "proxy_status": ("proxy-status",),
    "check": ("multicluster", "check", "--skip", "peers,control,data"),
    "unlink": ("multicluster", "unlink", "--cluster", "cluster-7"),
}


def _objects() -> list[dict[str, Any]]:
    gateways = [
        {
            "apiVersion": "gateway.networking.k8s.io/v1",
            "kind": "Gateway",
            **json.loads(page.world.gateway(peer)),
        }
        for peer in range(page.PEERS)
    ]
    for peer, gateway in enumerate(gateways):
        gateway["metadata"]["labels"]["topology.istio.io/cluster"] = f"cluster-{peer}"
        gateway["metadata"].pop("creationTimestamp")
    entries = [
        {
            "apiVersion": "networking.istio.io/v1",
            "kind": "ServiceEntry",
            "metadata": {
                "name": f"autogen.shop.svc-{number}",
                "namespace": _NAMESPACE,
                "labels": {"peerd.io/generated": "true"},
                "annotations": {"peering.peerd.io/clusters": f"cluster-{number % page.PEERS}"},
            },
            "spec": {
                "hosts": [f"svc-{number}.shop.mesh.internal"],
                "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
                "location": "MESH_INTERNAL",
                "resolution": "STATIC",
            },
        }
        for number in range(page.NAMES)
    ]
    return [*gateways, *entries]


def _pod(node: str) -> dict[str, Any]:
    ports = [{"name": "http-monitoring", "containerPort": 15014}]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": _POD, "namespace": _NAMESPACE, "labels": {"app.kubernetes.io/name": "peerd"}},
        "spec": {"nodeName": node, "containers": [{"name": "peerd", "image": "peerd", "ports": ports}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }


async def _run(kubeconfig: Path, words: tuple[str, ...]) -> tuple[float, str]:
    """Run a command. Return its duration and output. Accept exit code 1, which means "problem found"."""
    options = () if words == ("--help",) else ("--kubeconfig", str(kubeconfig))
    before = time.perf_counter()
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "peerd.cli.main",
        *words,
        *options,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
    )
    output, _ = await process.communicate()
    if process.returncode not in {0, 1} or not output:
        raise AssertionError(f"{' '.join(words)} ended with code {process.returncode}")
    return time.perf_counter() - before, output.decode()


async def measure(server: ApiServer) -> dict[str, list[float]]:
    """Return the durations of each command's runs, in seconds."""
    admin = server.admin
    admin.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": _NAMESPACE}})
    clients = itertools.cycle([server.new_admin() for _ in range(8)])
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda client, tree: client.create(tree), clients, _objects()))
    results: dict[str, list[float]] = {name: [] for name in COMMANDS}
    async with page.serving() as address:
        ports = {(f"{_NAMESPACE}/{_POD}", 15014): int(address.rpartition(":")[2])}
        async with Kubelet(server, ports) as kubelet:
            admin.create(_pod(kubelet.node))
            for _ in range(TIMES):
                for name, words in COMMANDS.items():
                    seconds, output = await _run(server.kubeconfig(), words)
                    results[name].append(seconds)
                    print(f"{name}: {seconds:.2f} s, {len(output.splitlines())} lines", file=sys.stderr)
    return results


def main() -> int:
    figures = Figures("commands")
    with api_server() as server:
        results = asyncio.run(measure(server))
    for name, samples in results.items():
        figures.quantile(f"{name}_median", samples, 0.5, "s", within=None if name == "nothing" else SECONDS)
    return figures.finish()
