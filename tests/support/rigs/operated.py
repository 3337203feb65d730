"""Clusters for tests of the `peerd` command, with a kubeconfig, a load balancer and port-forwards.

    async with operated("east", api_server, tmp_path, root) as east:  # starts one peerd without links
        write_kubeconfig(tmp_path / "config", {"admin@east": east.api, "admin@west": west.api})
        result = await peerd("multicluster", "link", "--contexts", "admin@east,admin@west", config=...)

No Envoy runs. The gateway's port 15012 leads straight to peerd, and a stand-in answers on the HBONE port.
"""

import asyncio
import io
import os
import sys
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import pytest_asyncio
import yaml
from click.testing import CliRunner, Result

from peerd.cli.main import main
from peerd.identity import ca_create
from tests.support.apiserver import ApiServer, kubeconfig
from tests.support.apiserver.client import ApiFailure
from tests.support.fakes.balancer import Balancer
from tests.support.helm import helm
from tests.support.helm.build import built
from tests.support.rigs.documented import run_in_bash
from tests.support.rigs.kube_cluster import KubeCluster
from tests.support.rigs.ports import address_block
from tests.support.waiting import background

ROOT = Path(__file__).parents[3]
CLASSES = ROOT / "manifests" / "base" / "gateway-classes.yaml"


@asynccontextmanager
async def operated(
    name: str, api: ApiServer, root: Path, issuer: ca_create.Issuer, *, flags: tuple[str, ...] = ()
) -> AsyncIterator[KubeCluster]:
    """Run a cluster with one replica of peerd. The replica is configured to deploy gateways."""
    cluster = KubeCluster(name, api, root / name, issuer, flags=("--gateway-image=peerd:test", *flags))
    address = f"{address_block()}.1"
    control, data = Balancer(), Balancer()
    try:
        await cluster.prepare()
        for tree in yaml.safe_load_all(CLASSES.read_text()):
            api.admin.apply(tree)
        await cluster.start(f"{name}-0")
        await cluster.start_gateway()
        await cluster.start_kubelet()
        control.ports, data.ports = [cluster.peer_port], [cluster.gateway_port]
        await control.start(address, 15012)
        await data.start(address, 15008)
        async with background(balance(api, address)):
            yield cluster
    finally:
        await asyncio.gather(control.close(), data.close())
        await cluster.close()


async def balance(api: ApiServer, address: str) -> None:
    """Give a load balancer to each Service that asks for one, as a cloud does."""
    seen = 0
    while True:
        revision = await asyncio.to_thread(api.revision)
        services = await asyncio.to_thread(api.admin.items, "v1", "Service") if revision != seen else []
        for service in services:
            balancer = service.get("status", {}).get("loadBalancer")
            if service["spec"].get("type") == "LoadBalancer" and not balancer:
                named = {"apiVersion": "v1", "kind": "Service", **service}
                status = {"loadBalancer": {"ingress": [{"ip": address}]}}
                try:
                    await asyncio.to_thread(api.admin.set_status, named, status)
                except ApiFailure as failure:
                    if failure.status != 404:  # a test may delete the Service meanwhile
                        raise
        seen = revision
        await asyncio.sleep(0.2)


def write_kubeconfig(
    path: Path, contexts: Mapping[str, ApiServer], tokens: Mapping[str, str] | None = None
) -> Path:
    """Write one kubeconfig for several clusters. Contexts that are not in *tokens* get admin rights."""
    return kubeconfig.write(
        path, {name: api.access((tokens or {}).get(name, "")) for name, api in contexts.items()}
    )


async def peerd(*words: str, config: str | Path, text: str = "", code: int | None = 0) -> Result:
    """Run a command as an operator does, but in this process. Check that its exit code is *code*."""
    stdin = io.BytesIO(text.encode())
    stdin.name = "<stdin>"  # like the real stdin
    done = await asyncio.to_thread(
        CliRunner().invoke, main, words, input=stdin, env={"KUBECONFIG": str(config)}, prog_name="peerd"
    )
    assert code in {None, done.exit_code}, f"{words}: {done.exit_code}\n{done.output}\n{done.exc_info}"
    return done


async def paste(command: str, config: Path) -> None:
    """Run a *command* that peerd has printed, in a shell with the real kubectl and helm."""
    helm("version")  # skips the test if there is none
    path = os.pathsep.join((str(built()), str(Path(sys.executable).parent), os.environ["PATH"]))
    environment = os.environ | {"KUBECONFIG": str(config), "HOME": str(config.parent), "PATH": path}
    done = await asyncio.to_thread(run_in_bash, command, config.parent, environment)
    assert done.returncode == 0, f"{command}\n{done.stdout}"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def running(module_api_servers, tmp_path_factory):
    issuer, root = ca_create.make_root("test", time.time()), tmp_path_factory.mktemp("pair")
    first, second = module_api_servers
    async with operated("east", first, root, issuer) as east, operated("west", second, root, issuer) as west:
        for cluster in (east, west):
            await cluster.until(lambda each=cluster: asyncio.to_thread(each.roots), 30, "the root ConfigMap")
        with first.kept(), second.kept():
            yield east, west
