"""Complete peerd instances inside the test's process, with real certificates and sockets.

Each reads manifests from a directory. It connects only to loopback, because the manifests contain no other
addresses.
"""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path

import aiohttp
import msgspec

from peerd.app.parts import Parts
from peerd.app.peerd import Peerd
from peerd.identity import ca_create, local_tokens
from peerd.model.config import ServeConfig
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS
from peerd.peering.peers import PeerSnapshot
from peerd.sources.directory import DirectorySource
from tests.support.builders import manifests
from tests.support.fakes.recording_ztunnel import Ztunnel
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE, until

_SYSTEM = """\
apiVersion: v1
kind: Namespace
metadata: {{name: istio-system, labels: {{topology.istio.io/network: {cluster}-net}}}}
---
apiVersion: v1
kind: Node
metadata:
  name: node-1
  labels: {{topology.kubernetes.io/region: {cluster}, topology.kubernetes.io/zone: {cluster}-a}}
status:
  addresses: [{{type: InternalIP, address: 172.18.0.1}}]
"""


class Cluster:
    """One cluster. Its directory stays when its peerd stops, and `start` runs a new peerd there.

    *certificates* is the directory of the root CA; it has a subdirectory with each cluster's CA.
    *settings* are fields of `ServeConfig`, for the next start.
    """

    def __init__(self, name: str, root: Path, certificates: Path, peer_port: int = 0, **settings) -> None:
        self.name = name
        self.root = root
        self.peer_port = peer_port or unused_ports(1)[0]
        self.settings = settings
        self.manifests = root / "manifests"
        self.manifests.mkdir(parents=True)
        self.peerd: Peerd | None = None
        self.bound: dict[str, str] = {}
        self.state = root / "state"
        self._certificates = certificates
        self._issuer = local_tokens.make_issuer()
        self._clients: list[Ztunnel] = []
        ca_create.write_new(root / "tokens", local_tokens.issuer_files(self._issuer))
        self.write("system", _SYSTEM.format(cluster=name))

    # -- objects -----------------------------------------------------------------------------------------

    def write(self, name: str, text: str) -> None:
        """Write one manifest atomically, by renaming a file as an editor does."""
        draft = self.manifests / f".{name}"
        draft.write_text(text, "utf-8")
        draft.rename(self.manifests / f"{name}.yaml")

    def delete(self, name: str) -> None:
        (self.manifests / f"{name}.yaml").unlink()

    def link(self, other: str, port: int, network: str = "") -> None:
        text = manifests.remote_gateway(other, ["127.0.0.1"], port, network=network)
        self.write(f"peer-{other}", text)

    def service(self, name: str, pods: int, *, everywhere: bool = True, first: int = 1) -> None:
        """Write Service `shop/<name>` with this many ready Pods. With *everywhere* it is global."""
        numbers = range(first, first + pods)
        objects = [manifests.service(name, first, everywhere=everywhere)]
        objects += [manifests.pod(name, number, f"10.244.0.{number}") for number in numbers]
        self.write(name, "---\n".join(objects))

    # -- processes ---------------------------------------------------------------------------------------

    def config(self) -> ServeConfig:
        config = ServeConfig(
            source=f"dir:{self.manifests}",
            ca_dir=str(self._certificates / self.name),
            state_dir=str(self.state),
            cluster_id=self.name,
            trust_domain="cluster.local",
            xds_addr="127.0.0.1:0",
            peer_addr=f"127.0.0.1:{self.peer_port}",
            http_addr="127.0.0.1:0",
            jwks_file=str(self.root / "tokens" / "jwks.json"),
            token_issuer=local_tokens.ISSUER,
            probe_failover=False,  # no gateway runs here
        )
        return msgspec.structs.replace(config, **self.settings)

    async def start(self) -> None:
        self.peerd = Peerd(self.config(), Parts(DirectorySource(self.manifests)))
        self.bound = await self.peerd.start()
        async with asyncio.timeout(PATIENCE):
            await self.peerd.ready()

    async def stop(self) -> None:
        peerd, self.peerd = self.peerd, None
        if peerd is not None:
            await peerd.stop(0)

    async def close(self) -> None:
        for client in self._clients:
            await client.close()
        await self.stop()

    # -- for tests ---------------------------------------------------------------------------------------

    async def ztunnel(self, before: Ztunnel | None = None) -> Ztunnel:
        """Return a ztunnel that has received addresses and policies. It resumes from *before*, if given."""
        roots = (self._certificates / "root-cert.pem").read_bytes()
        client = Ztunnel(self.name, self.bound["--xds-addr"], roots, self._token)
        self._clients.append(client)
        if before is not None:
            client._versions = before._versions
            client.services, client.workloads = dict(before.services), dict(before.workloads)
            client.policies = dict(before.policies)
        await client.connect(PATIENCE)
        return client

    async def page(self, path: str, flag: str = "--http-addr"):
        """Fetch a page over loopback, as a port-forward does. Return its JSON, or else its text."""
        async with aiohttp.request("GET", f"http://{self.bound[flag]}{path}") as response:
            assert response.status == 200, await response.text()
            return await (response.json() if path.startswith("/debug") else response.text())

    def peer(self, other: str) -> PeerSnapshot:
        assert self.peerd is not None
        key = ObjectKey("istio-system", f"peer-{other}")
        return next(row for row in self.peerd.federation.table.snapshot() if row.key == key)

    async def until_peer(self, other: str, condition: Callable[[PeerSnapshot], bool]) -> PeerSnapshot:
        return await until(lambda: self.peer(other), condition, what=self.name, retry=StopIteration)

    def _token(self) -> str:
        return local_tokens.service_account_token(
            self._issuer, "istio-system", "ztunnel", time.time(), pod_name="ztunnel-1", pod_uid="uid-1"
        )


def received(client: Ztunnel, since: int = 0) -> int:
    """Count the Address resources and removals in the client's messages. Skip the first *since* messages."""
    return sum(each.resources + each.removed for each in client.messages[since:] if each.type_url == ADDRESS)
