"""The mesh of `bench.services`: three equal clusters, and a peerd and a gateway of each checkout in ours.

A namespace has 20 shared Services, three Pods that serve them all, and a waypoint with two Pods.
"""

import asyncio
import contextlib
import itertools
import re
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench import _kube_cluster as cluster
from bench import _waypoint_mesh as mesh
from bench._addon_clusters import Site
from bench._control_planes import Running
from bench._peerd import free_ports
from bench._processes import Helper
from peerd.gateway.companion import find_envoy
from peerd.gateway.open_tunnels import RULES
from peerd.model.gateway_config import PAST_WAYPOINT, STATS_PORT
from peerd.operate.trees import Tree
from peerd.transport.pipes import HboneError
from peerd.transport.tls import TlsMaterial
from tests.support.apiserver.client import ApiFailure
from tests.support.builders import drafts, kube_objects
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes import hand_made
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH
from tests.support.rigs.bare_istiod.objects import create, waypoint
from tests.support.waiting import until

PATIENCE = 1_800
AS_WAYPOINT = {"x-istio-source": "waypoint"}
_ACCOUNT = "eastwest"
_MAIN = "import sys; from peerd.cli.main import main; main(sys.argv[1:])"


def pod_ip(service: int, number: int) -> str:
    """Return the address of a Pod in a Service's namespace. Those from 3 on are the waypoint's."""
    return "10.{}.{}.{}".format(10 + number, *divmod(service // mesh.IN_NAMESPACE + 1, 256))


def authority_of(service: int) -> str:
    return f"{mesh.host_of(service)}:80"


def _namespace(service: int) -> Iterator[Tree]:
    name, ip = mesh.namespace_of(service), pod_ip(service, 3)
    front, proxy, _, gateway = waypoint(space=name, ip=ip)
    front["spec"]["clusterIP"] = gateway["status"]["addresses"][0]["value"] = pod_ip(service, 88)
    second = waypoint(space=name, ip=pod_ip(service, 4))[1]
    second["metadata"]["name"] += "-2"
    yield kube_objects.namespace(name, IN_MESH | {"istio.io/use-waypoint": "waypoint"})
    yield from (front, proxy, second, gateway)
    yield from (kube_objects.pod(f"app-{n}", "app", pod_ip(service, n), namespace=name) for n in range(3))


class Services:
    """Adds Services to all three clusters."""

    def __init__(self, ours: Site, peers: Helper) -> None:
        self._ours, self._peers = ours, peers
        self._unused = filter(mesh.has_waypoint, itertools.count())
        self._callers: dict[str, TlsMaterial] = {}
        self._namespaces: set[str] = set()
        self.numbers: list[int] = []

    async def prepare(self, more: int) -> list[int]:
        """Create the namespaces and Pods of so many *more* Services, and return the numbers for `add`."""
        numbers = list(itertools.islice(self._unused, more))
        new = {mesh.namespace_of(to): to for to in numbers if mesh.namespace_of(to) not in self._namespaces}
        self._namespaces.update(new)
        trees = [tree for number in new.values() for tree in _namespace(number)]
        await self._create(
            *([to for to in trees if (to["kind"] == "Namespace") is first] for first in (True, False))
        )
        return numbers

    async def add(self, *numbers: int) -> None:
        self.numbers += numbers
        await self._create(
            [
                kube_objects.service(
                    f"app-{number}",
                    BY_RULE,
                    ports=(HTTP,),
                    namespace=mesh.namespace_of(number),
                    selector={"app": "app"},
                    clusterIP="10.97.{}.{}".format(*divmod(number + 1, 256)),
                )
                for number in numbers
            ]
        )

    async def _create(self, *kinds: list[Tree]) -> None:
        self._peers.tell("change", put=[tree for kind in kinds for tree in kind], gone=[])
        await cluster.create(self._ours.api, *kinds)
        await asyncio.to_thread(self._peers.answer)

    def caller(self, service: int) -> TlsMaterial:
        """Return the certificate of the first peer's waypoint for a Service."""
        name = mesh.namespace_of(service)
        if name not in self._callers:
            signed = self._peers.ask("sign", namespace=name, account="waypoint")
            self._callers[name] = TlsMaterial(*(each.encode() for each in signed["pem"]))
        return self._callers[name]


@dataclass
class Release:
    """The peerd of one checkout, and the Envoy that it configures."""

    peerd: Running
    envoy: int
    hbone: tuple[str, int]
    folder: Path

    async def until_granted(self, service: int) -> None:
        """Wait until the gateway lets the waypoints of both peers pass ours."""
        grant = re.compile(rf"\n{PAST_WAYPOINT}{authority_of(service)}/\S+ \w+,")
        await until(
            (self.folder / RULES).read_text,
            grant.search,
            what="a grant",
            seconds=PATIENCE,
            pause=0.3,
            retry=(OSError,),
        )

    def grants(self) -> int:
        """Return for how many Services the waypoints of both peers may pass ours."""
        return len(re.findall(rf"\n{PAST_WAYPOINT}\S+ \w+,", (self.folder / RULES).read_text()))

    async def until_served(self, caller: TlsMaterial, service: int, headers: dict[str, str]) -> None:
        await until(
            lambda: hand_made.connect(self.hbone, caller, authority_of(service), headers=headers),
            (200).__eq__,
            what=authority_of(service),
            seconds=PATIENCE,
            pause=1,
            retry=(OSError, HboneError),
        )

    def envoy_mib(self) -> float:
        return int(re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{self.envoy}/status").read_text())[0]) / 1024


def add_replicas(ours: Site, count: int) -> list[str]:
    """Give our Gateway the Pods of so many replicas, and return their addresses. Each peerd reads all."""
    addresses = [f"10.5.0.{number + 1}" for number in range(count)]
    gateway, _, replica = drafts.running_gateway()
    ours.server.admin.delete(replica | {"spec": {}})
    gateway["spec"]["addresses"] = [{"type": "IPAddress", "value": address} for address in addresses]
    create(ours.server, gateway)
    for number, address in enumerate(addresses):
        pod = drafts.running_gateway(address=address)[2]
        pod["metadata"]["name"] += f"-{number}"
        pod["spec"]["containers"][0]["ports"] = [{"name": "metrics", "containerPort": STATS_PORT}]
        create(ours.server, pod)
    return addresses


@contextlib.asynccontextmanager
async def release(ours: Site, checkout: Path, address: str) -> AsyncIterator[Release]:
    """Start the peerd of a *checkout*, and its gateway at *address*."""
    program = "env", f"PYTHONPATH={checkout}", sys.executable, "-P", "-c", _MAIN
    xds, mirrors = free_ports(2)
    flags = f"--gateway-addr=127.0.0.1:{xds}", "--gateway-image=peerd:0", f"--mirror-addr=127.0.0.1:{mirrors}"
    token, log = (ours.root / f"{address}.{kind}" for kind in ("token", "log"))
    options = {
        "gateway": f"{SYSTEM}/{_ACCOUNT}", "dir": ours.root / address, "xds": f"127.0.0.1:{xds}",
        "ca": ours.ca.address, "ca-server-name": "localhost", "peers": "127.0.0.1:1", "token": token,
        "roots": ours.ca.root_file, "cluster-id": ours.name, "ip": address, "bind": address,
        "health": f"{address}:15021", "stats": f"{address}:{STATS_PORT}", "concurrency": 2,
        "memory-bytes": 4 << 30, "drain-seconds": 1, "drain-notice-seconds": 0, "envoy": find_envoy(),
    }  # fmt: skip
    command = [*program, "gateway", *(f"--{name}={value}" for name, value in options.items())]
    async with ours.addon(*flags, global_names="asked", program=program) as peerd:
        account = partial(ours.server.admin.get, kube_objects.kube_object("ServiceAccount", _ACCOUNT, SYSTEM))
        await until(account, what="the Lease's holder writes", seconds=PATIENCE, pause=1, retry=(ApiFailure,))
        token.write_text(ours.server.token(SYSTEM, _ACCOUNT, audiences=["istio-ca"], seconds=24 * 3600))
        with log.open("w") as output:
            companion = await asyncio.create_subprocess_exec(
                *command, stdout=output, stderr=subprocess.STDOUT
            )
        try:
            children = Path(f"/proc/{companion.pid}/task/{companion.pid}/children")
            envoy = await until(children.read_text, what=log.read_text, seconds=120, pause=0.5)
            yield Release(peerd, int(envoy), (address, 15008), ours.root / address)
        finally:
            companion.terminate()
            await companion.wait()
