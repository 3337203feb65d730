"""Two linked clusters with everything that `peerd multicluster check` reads, on real API servers.

The peerds are processes. This module writes the objects that other programs would create: ztunnel's Pods,
istio-cni's DaemonSet and ConfigMap, and the status of the east-west gateways.
"""

import asyncio
import time
from collections.abc import Callable, Collection
from pathlib import Path

from peerd.identity import ca_create
from peerd.identity.x509_builder import Issuer
from peerd.model.diagnostic import Level
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.gather import gather_all
from peerd.operate.clusters import open_clusters
from tests.support.apiserver import ApiServer, kubeconfig
from tests.support.builders.kube_objects import SYSTEM, condition, deployment, kube_object, pod
from tests.support.oracles import rbac
from tests.support.rigs.kube_cluster import KubeCluster, Tree
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

GLOBAL = {"solo.io/service-scope": "global"}


class CheckedPair:
    """East and west, linked in both directions. `kubeconfig` has a context for each."""

    def __init__(self, servers: tuple[ApiServer, ApiServer], root: Path) -> None:
        self.issuer: Issuer = ca_create.make_root("test", time.time())
        self.east, self.west = (
            KubeCluster(name, api, root / name, self.issuer)
            for name, api in zip(("east", "west"), servers, strict=True)
        )
        self.kubeconfig = root / "kubeconfig"

    async def begin(self) -> None:
        for cluster in (self.east, self.west):
            await cluster.prepare()
            await cluster.start_gateway()
        self.east.link(self.west)
        self.west.link(self.east)
        await asyncio.gather(self.east.start("east-0"), self.west.start("west-0"))
        for cluster in (self.east, self.west):
            await cluster.start_kubelet()
            await asyncio.to_thread(self._write, cluster)
        self._write_kubeconfig()

    def _write(self, cluster: KubeCluster) -> None:
        admin = cluster.api.admin
        admin.create(own_gateway(cluster))
        admin.create(gateway_pod())
        admin.create(cni_configuration())
        admin.create(ztunnel_daemon_set(f"{cluster.name}-net"))
        cluster.service(f"{cluster.name}-only", "0.10", 1, labels=GLOBAL)
        cluster.service("both", "0.11", 1, labels=GLOBAL)

    def _write_kubeconfig(self) -> None:
        east = self.east.api.access()
        gone = {"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}
        contexts = {"east": east, "west": self.west.api.access(), "gone": (gone, east[1])}
        for name, more in {"reader": (), "viewer": ("pods", "leases")}.items():
            contexts[name] = self.east.api.access(self._reader(name, *more))
        kubeconfig.write(self.kubeconfig, contexts)

    def _reader(self, name: str, *more: str) -> str:
        """Return a token whose only right is to list east's Gateways and Services, and *more* resources."""
        admin = self.east.api.admin
        groups, resources = (
            ["gateway.networking.k8s.io", "coordination.k8s.io", ""],
            ["gateways", "services", *more],
        )
        rules = [{"apiGroups": groups, "resources": resources, "verbs": ["list"]}]
        admin.create(kube_object("ClusterRole", name, rules=rules))
        rbac.bind(self.east.api, name, name)
        return self.east.api.token(SYSTEM, name)

    async def check(
        self,
        contexts: Collection[str] = ("east", "west"),
        *,
        precheck: bool = False,
        ids: Collection[str] = IDS,
        dial: bool = True,
    ) -> report.Report:
        """Run the check and return its findings. Without *dial*, peers are not dialled, which saves 5 s."""
        async with open_clusters(str(self.kubeconfig), tuple(contexts)) as clusters:
            mesh = await gather_all(clusters, precheck=precheck, probes=dial and not precheck)
            return report.run(mesh, ids)

    async def until(
        self, done: Callable[[report.Report], object], seconds: float = 90.0, *, dial: bool = True
    ) -> report.Report:
        async def look():
            result = await self.check(dial=dial)
            assert done(result), "\n".join(report.text(result, symbols=False, short=True))
            return result

        return await until(look, seconds=seconds, pause=1.0, retry=AssertionError)  # a check is costly

    async def until_fine(self) -> report.Report:
        """Wait until all checks pass. A link that has just connected is unknown until it has synced."""
        levels = Level.ERROR, Level.WARNING, Level.UNKNOWN
        return await self.until(lambda result: not any(map(result.count, levels)))

    async def close(self) -> None:
        for cluster in (self.east, self.west):
            await cluster.close()


def own_gateway(cluster: KubeCluster) -> Tree:
    """Return the cluster's east-west gateway, with the status that peerd would write."""
    listeners = [
        {"name": name, "port": port, "protocol": protocol, "tls": {"mode": "Passthrough"}}
        for name, port, protocol in (
            ("cross-network", cluster.gateway_port, "HBONE"),
            ("xds-tls", cluster.peer_port, "TLS"),
        )
    ]
    conditions = [condition("Accepted"), condition("Programmed")]
    return kube_object(
        "Gateway",
        "istio-eastwest",
        SYSTEM,
        labels={
            "topology.istio.io/network": f"{cluster.name}-net",
            "istio.io/expose-istiod": str(cluster.peer_port),
        },
        spec={"gatewayClassName": "istio-eastwest", "listeners": listeners},
        status={"addresses": [{"type": "IPAddress", "value": "127.0.0.1"}], "conditions": conditions},
    )


def gateway_pod() -> Tree:
    tree = pod("istio-eastwest-1", "istio-eastwest", "10.244.0.3", namespace=SYSTEM)
    tree["metadata"]["labels"] = {"gateway.networking.k8s.io/gateway-name": "istio-eastwest"}
    return tree


def cni_configuration(capture: str = "true", where: str = SYSTEM) -> Tree:
    """Return the ConfigMap that Istio's chart `cni` writes."""
    return kube_object(
        "ConfigMap",
        "istio-cni-config",
        where,
        data={"AMBIENT_ENABLED": "true", "AMBIENT_DNS_CAPTURE": capture},
    )


def ztunnel_daemon_set(network: str, where: str = SYSTEM) -> Tree:
    """Return the DaemonSet that Istio's chart `ztunnel` writes."""
    env = [{"name": "NETWORK", "value": network}]
    container = {"name": "istio-proxy", "image": "istio/ztunnel:1.32.2", "env": env}
    return deployment("ztunnel", container, kind="DaemonSet", namespace=where)
