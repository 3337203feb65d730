"""Whole clusters on real API servers: peerd processes with the shipped RBAC roles, and test ztunnels.

    east = KubeCluster("east", api_server, tmp_path / "east", root)  # *root*: an identity.x509_builder.Issuer
    await east.prepare()                          # roles, network, CA, a ztunnel's Pod, a port for peers
    east.link(west)                               # an istio-remote Gateway
    replica = await east.start("east-0")          # one `peerd serve`, ready
    client = await east.client(replica)           # connected; has services, workloads, messages
    ...
    await east.close()

Tests write objects with `east.api.admin`, which may do anything. peerd runs as its own account. Peers reach
all replicas through one port, as through a Service.
"""

import asyncio
import base64
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from peerd.demo.show import DemoError
from peerd.identity import ca_create
from peerd.operate.trees import Tree
from peerd.transport.tls import TlsMaterial
from tests.support.apiserver import ApiServer
from tests.support.builders import cas, identities
from tests.support.builders.kube_objects import (
    HTTP,
    NODE,
    SYSTEM,
    kube_object,
    namespace,
    pod,
    remote_gateway,
    service,
)
from tests.support.fakes.balancer import Balancer
from tests.support.fakes.gateway_stand_in import gateway_of, pods_of
from tests.support.fakes.kubelet import Kubelet, peerd_pod
from tests.support.fakes.recording_ztunnel import Ztunnel
from tests.support.oracles import rbac
from tests.support.rigs.forked_cluster import ForkedCluster
from tests.support.waiting import until

SERVE = (sys.executable, "-m", "peerd.cli.main", "serve")
AUDIENCE = "istio-ca"
BUSY = 3.0  # factor for all timeouts, to allow for a busy machine
ZTUNNEL: Tree = pod("ztunnel-1", "ztunnel", "10.244.0.250", namespace=SYSTEM)


class Replica(ForkedCluster):
    """One `peerd serve` process of a cluster."""

    def __init__(self, cluster: KubeCluster, name: str, code: Path | None = None) -> None:
        root = cluster.root / name
        # `python -m` searches the working directory first, so change to the old version's directory.
        old = ("env", f"--chdir={code}", f"PYTHONPATH={code}", f"POD_NAME={name}", *SERVE)
        super().__init__(name, root, root, old if code else ())
        # These clusters have no gateway, so probes would take all calls away from peers.
        self.environment = {"POD_NAME": name, "PEERD_PROBE_FAILOVER": "off"}
        self._cluster = cluster

    def arguments(self) -> list[str]:
        return [
            f"--source=kube:{self._cluster.kubeconfig}",
            f"--cluster-id={self._cluster.name}",
            f"--xds-addr=127.0.0.1:{self.ports['xds']}",
            f"--peer-addr=127.0.0.1:{self.ports['peer']}",
            f"--http-addr=127.0.0.1:{self.ports['http']}",
            f"--state-dir={self.root / 'state'}",
            "--log-format=json",
            *self._cluster.flags,
        ]

    def token(self) -> str:
        return self._cluster.ztunnel_token()

    def operator_token(self) -> str:
        return self._cluster.operator_token


class KubeCluster:
    """One cluster: an API server, and what runs in it.

    Args:
        name: the cluster id; its network is `<name>-net`.
        api: must be running and empty.
        issuer: the mesh's root CA. With None, peerd makes a CA of its own, which no peer trusts.
        flags: further flags of `peerd serve`, for each later start.
        ca_files: further files of the Secret `cacerts`, such as `ca-crl.pem`.
    """

    def __init__(
        self,
        name: str,
        api: ApiServer,
        root: Path,
        issuer: ca_create.Issuer | None,
        *,
        flags: tuple[str, ...] = (),
        ca_files: Mapping[str, bytes] | None = None,
    ) -> None:
        self.name = name
        self.api = api
        self.root = root
        self.replicas: dict[str, Replica] = {}
        self.operator_token = ""
        self.issuer = issuer
        self._ca = ca_create.make_cluster_ca(issuer, name, time.time()) if issuer else {}
        self.flags = flags
        self.gateway_port = 0
        self._ca_files = dict(ca_files or {})
        self._balancer = Balancer()
        self._ways: dict[str, Balancer] = {}  # a balancer for each replica that has clients
        self._ztunnel: Tree = {}
        self._clients: list[Ztunnel] = []
        self._gateway, self._kubelet = AsyncExitStack(), AsyncExitStack()

    @property
    def peer_port(self) -> int:
        return self._balancer.port

    async def prepare(self) -> None:
        self.root.mkdir(parents=True, exist_ok=True)
        await self._balancer.start()
        await asyncio.to_thread(self._prepare)

    def _prepare(self) -> None:
        admin = self.api.admin
        self.kubeconfig = rbac.install(self.api)
        labels = {"topology.istio.io/network": f"{self.name}-net"}
        admin.patch(namespace(SYSTEM), {"metadata": {"labels": labels}})
        if self._ca:
            files = self._ca | self._ca_files
            data = {file: base64.b64encode(text).decode() for file, text in files.items()}
            admin.create(kube_object("Secret", "cacerts", SYSTEM, data=data))
        admin.create(kube_object("Node", NODE, labels={"topology.kubernetes.io/region": self.name}))
        self._ztunnel = admin.create(ZTUNNEL)
        self.operator_token = self.api.token(SYSTEM, "default", audiences=[AUDIENCE])

    def ztunnel_token(self) -> str:
        """Return a new token that is bound to the Pod of the cluster's only ztunnel."""
        return self.api.token(SYSTEM, "ztunnel", audiences=[AUDIENCE], pod=self._ztunnel)

    def roots(self) -> bytes:
        """Return the roots that ztunnel mounts, from the ConfigMap in the system namespace."""
        config_map = self.api.admin.get(kube_object("ConfigMap", "istio-ca-root-cert", SYSTEM))
        assert config_map is not None, "there is no ConfigMap istio-ca-root-cert"
        return str(config_map["data"]["root-cert.pem"]).encode()

    # -- objects -----------------------------------------------------------------------------------------

    def gateway(self, other: KubeCluster, *, hbone: int = 0) -> Tree:
        """Return an istio-remote Gateway to *other*. *hbone* replaces the port of that cluster's gateway."""
        hbone = hbone or other.gateway_port or 15008
        link = remote_gateway(
            f"peer-{other.name}", f"{other.name}-net", "127.0.0.1", control=other.peer_port, data=hbone
        )
        link["metadata"]["labels"]["topology.istio.io/cluster"] = other.name
        return link

    def link(self, other: KubeCluster, *, hbone: int = 0) -> Tree:
        return self.api.admin.create(self.gateway(other, hbone=hbone))

    def service(self, name: str, ip: str, pods: int, *, labels: Mapping[str, str] | None = None) -> Tree:
        """Create and return Service `shop/<name>`. *pods* is the number of its ready Pods in the mesh."""
        admin = self.api.admin
        if admin.get(namespace("shop")) is None:
            admin.create(namespace("shop"))
        stored = admin.create(service(name, labels, ports=(HTTP,), clusterIP=f"10.96.{ip}"))
        for number in range(1, pods + 1):
            admin.create(pod(f"{name}-{number}", name, f"10.244.{ip.rpartition('.')[2]}.{number}"))
        return stored

    def conditions(self, manifest: Tree) -> dict[str, Tree]:
        """Return the present conditions of an object, by type."""
        status = (self.api.admin.get(manifest) or {}).get("status") or {}
        return {each["type"]: each for each in status.get("conditions", ())}

    async def until_condition(self, manifest: Tree, kind: str, seconds: float = 30, **fields: str) -> Tree:
        """Wait until the object has a condition of type *kind* with these *fields*, and return that."""

        def look():
            found = self.conditions(manifest)[kind]
            assert fields.items() <= found.items(), found
            return found

        return await self.until(look, seconds, f"{manifest['metadata']['name']}: {kind} {fields}")

    def events(self, manifest: Tree) -> dict[str, Tree]:
        """Return the Events that `kubectl describe` shows for an object, by reason."""
        uid = self.api.admin.get(manifest)["metadata"]["uid"]
        events = self.api.admin.items("v1", "Event")
        return {each["reason"]: each for each in events if each["involvedObject"].get("uid") == uid}

    # -- processes ---------------------------------------------------------------------------------------

    async def start(self, name: str, *, seconds: float = 30.0, code: Path | None = None) -> Replica:
        """Start a replica and wait until it is ready. *code* is a folder with another version of `peerd`."""
        replica = self.replicas.get(name)
        if replica is None:
            replica = self.replicas[name] = Replica(self, name, code)
            self._balancer.ports.append(replica.ports["peer"])
        await replica.serve(seconds * BUSY)
        return replica

    async def start_gateway(
        self, account: str = "istio-eastwest", domain: str = "cluster.local", namespace: str = SYSTEM
    ) -> None:
        """Answer peers' probes on `gateway_port`, in place of an Envoy."""
        ca = cas.bundle_of(self._ca, time.time())

        def certificate(where: str, name: str) -> TlsMaterial:
            material: TlsMaterial = identities.material(ca, f"spiffe://{domain}/ns/{where}/sa/{name}")
            return material

        gateway = gateway_of(
            certificate(namespace, account), self.gateway_port, pods_of(self.api, certificate)
        )
        self.gateway_port = await self._gateway.enter_async_context(gateway)

    async def stop_gateway(self) -> None:
        await self._gateway.aclose()

    async def start_kubelet(self, **labels: str) -> None:
        """Give each replica a Pod with these *labels*. Commands can forward its port and read its log."""
        ports = {(f"{SYSTEM}/{name}", 15014): each.ports["http"] for name, each in self.replicas.items()}
        kubelet = await self._kubelet.enter_async_context(Kubelet(self.api, ports))
        for name, replica in self.replicas.items():
            kubelet.logs[f"{SYSTEM}/{name}"] = replica.log
            self.api.admin.create(peerd_pod(name, kubelet.node, **labels))

    async def client(self, replica: Replica, *, seconds: float = 20.0) -> Ztunnel:
        """A ztunnel-like client of one replica, connected over TLS with a real token."""
        roots = await self.until(lambda: asyncio.to_thread(self.roots), seconds, "the root ConfigMap")
        way = self._ways.get(replica.name)
        if way is None:
            way = self._ways[replica.name] = Balancer([replica.ports["xds"]])
            await way.start()
        client = Ztunnel(self.name, f"127.0.0.1:{way.port}", roots, self.ztunnel_token)
        self._clients.append(client)
        await client.connect(seconds * BUSY)
        return client

    async def reconnect(self, client: Ztunnel, *, seconds: float = 20.0) -> None:
        """Reconnect as ztunnel does: keep trying, and send the versions of all known resources."""
        seconds *= BUSY
        await until(
            lambda: client.connect(seconds), lambda _: True, seconds=seconds, pause=0.1, retry=DemoError
        )

    def forward(self, dead: Replica, other: Replica) -> None:
        """When clients of the replica *dead* reconnect, send them to *other*, as a Service would."""
        self._ways[dead.name].ports = [other.ports["xds"]]

    async def until(self, look: Callable[[], Any], seconds: float, what: str) -> Any:
        """Return the first true result of *look* (sync or async). Retry on AssertionError or LookupError."""
        retry = AssertionError, LookupError
        return await until(look, what=f"{self.name}: {what}", seconds=seconds * BUSY, pause=0.1, retry=retry)

    async def disconnect(self) -> None:
        while self._clients:
            await self._clients.pop().close()

    async def close(self) -> None:
        await self.disconnect()
        await self.stop_gateway()
        await self._kubelet.aclose()
        for replica in self.replicas.values():
            if replica.pid:
                await replica.stop()
        for each in (self._balancer, *self._ways.values()):
            await each.close()
