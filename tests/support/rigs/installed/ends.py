"""Simulates ztunnels and applications on a second node, for requests from cluster to cluster."""

import asyncio
import random
import time
from ipaddress import ip_address
from pathlib import Path

from peerd.demo.hbone import Caller, Receiver
from peerd.identity.ca_bundle import load_bundle
from peerd.model.address import NetworkAddress
from peerd.transport.tls import TlsMaterial
from tests.support.builders import identities, kube_objects
from tests.support.builders.kube_objects import HTTP, kube_object
from tests.support.fakes.recording_ztunnel import Ztunnel as Discovery
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, Ztunnel
from tests.support.rigs.installed.cluster import InstalledCluster

_HBONE = 15008


class Ends:
    """The workloads of the cluster with the id *name* and the network `<name>-net`."""

    def __init__(self, name: str, cluster: InstalledCluster, ca: Path) -> None:
        self.name = name
        self._cluster = cluster
        self._ca = load_bundle(ca, time.time())
        self._block = cluster.network.node_ip.rpartition(".")[0]
        self._next = 200
        self._receivers: list[Receiver] = []
        admin = cluster.api.admin
        admin.create(kube_object("Node", kube_objects.NODE))
        ztunnel = kube_objects.pod("ztunnel-1", "ztunnel", f"{self._block}.199", namespace="istio-system")
        self._ztunnel = admin.create(ztunnel)

    def serve(self, service: str, namespace: str = "shop") -> str:
        """Make a Service with one Pod that answers with its cluster's name. Return the Pod's address."""
        admin, address = self._cluster.api.admin, f"{self._block}.{self._next}"
        self._next += 1
        if admin.get(space := kube_objects.namespace(namespace)) is None:
            admin.create(space)
        admin.create(kube_objects.service(service, namespace=namespace, ports=(HTTP,), clusterIP=""))
        self._cluster.network.own(address)
        names = [f"{service}.{namespace}.{domain}:80" for domain in ("mesh.internal", "svc.cluster.local")]
        receiver = Receiver(
            (address, _HBONE),
            self._material(namespace, service),
            names,
            lambda asked: f"{self.name}: ".encode() + asked,
        )
        self._cluster.network.node.do(receiver.start())
        self._receivers.append(receiver)
        admin.create(kube_objects.pod(f"{service}-1", service, address, namespace=namespace))
        return address

    async def connect(self) -> Discovery:
        """Connect the ztunnel to its control plane."""
        service = self._cluster.api.admin.get(_ISTIOD)
        assert service is not None, "there is no Service istiod, where ztunnels look for their control plane"
        port = self._cluster.forward(service["spec"]["clusterIP"], 15012)
        discovery = Discovery(self.name, f"127.0.0.1:{port}", self._ca.roots_pem, self._token)
        await discovery.connect(60)
        return discovery

    async def request(self, host: str, payload: bytes = b"hello") -> str:
        """Wait until ztunnel knows remote endpoints of *host*, then send a request. Return the answer."""
        discovery = await self.connect()
        try:
            await discovery.until(lambda: bool(discovery.remote(f"shop/{host}")), 60, f"{host} elsewhere")
            records = [*discovery.services.values(), *discovery.workloads.values()]
            client = Client(network=f"{self.name}-net", namespace="web", cluster=self.name)
            ways = [each for each in Ztunnel(records).request(client, host, 80) if each.path == DOUBLE_HBONE]
            assert ways, f"{host} has no endpoint behind a gateway"
            target = random.choice(ways)
            gateway = target.workload.network_gateway
            assert isinstance(gateway.destination, NetworkAddress)
            where = str(ip_address(gateway.destination.address)), gateway.hbone_mtls_port
            caller = Caller(where, self._material("web", "front"), target.outer[0], f"{self.name}-net")
            asked = self._there(caller, target.authority, target.identities, payload)
            return (await asyncio.to_thread(self._cluster.network.node.do, asked)).decode()
        finally:
            await discovery.close()

    def close(self) -> None:
        for receiver in self._receivers:
            self._cluster.network.node.do(receiver.stop())

    @staticmethod
    async def _there(caller: Caller, authority: str, identities: tuple[str, ...], payload: bytes) -> bytes:
        try:
            return await caller.request(authority, identities, payload)
        finally:
            await caller.close()

    def _token(self) -> str:
        return self._cluster.api.token("istio-system", "ztunnel", audiences=["istio-ca"], pod=self._ztunnel)

    def _material(self, namespace: str, account: str) -> TlsMaterial:
        return identities.material(self._ca, f"spiffe://cluster.local/ns/{namespace}/sa/{account}")


_ISTIOD = kube_object("Service", "istiod", "istio-system")
