"""The cluster of `bench.features`: a real API server, a peerd that commands can reach, and its proxies."""

import asyncio
import base64
import contextlib
import json
import os
import subprocess
import time
from collections.abc import AsyncIterator, Container, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from operator import not_
from pathlib import Path

from aiohttp import ClientTimeout

from bench._addon_clusters import Kinds, Site, site
from bench._control_planes import Running
from bench._feature_mesh import Edit
from bench._kube_cluster import create
from bench._peerd import free_ports
from bench._peers import PORT, address
from bench._processes import Helper
from bench._ztunnel import Ztunnel
from peerd.model.mirror_secret import mirror_secret
from peerd.operate.trees import Tree, conditions, key_of, label
from peerd.status.conditions import SUCCEEDED
from peerd.xds.core.messages import DeltaResponse
from tests.support.apiserver import crds
from tests.support.builders import drafts
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes import mirror_reader, running_istio
from tests.support.fakes.kubelet import Kubelet, peerd_pod
from tests.support.rigs.addon import PROFILE
from tests.support.waiting import background, cancel, until

PATIENCE = 600
_ROUTES = {("networking.istio.io", "DestinationRule"), ("gateway.networking.k8s.io", "HTTPRoute")}
_REPLICAS = "peerd-0", "peerd-1"
_patiently = partial(until, seconds=PATIENCE, pause=0.5)


@dataclass
class Cluster:
    """`heard` is when the proxies, or in mode addon istiod, last got something from peerd.

    `mirrors` has the clusters in the Secret that istiod reads, and is None without an istiod.
    """

    site: Site
    number: int
    kubelet: Kubelet
    links: list[Tree]
    heard: float = 0.0
    mirrors: Container[str] | None = None

    def has_links_of(self, edit: Edit) -> bool:
        """Return whether peerd has finished with the link that an *edit* adds or removes, if any."""
        if (
            bool(edit.before) == bool(edit.after)
            or (link := (*edit.before, *edit.after)[0])["kind"] != "Gateway"
        ):
            return True
        has_mirror = self.mirrors is not None and label(link, "topology.istio.io/cluster") in self.mirrors
        if not edit.after:
            return not has_mirror
        status = conditions(self.site.server.admin.get(link) or {}).get(SUCCEEDED, {}).get("status")
        return status == "True" and (has_mirror or self.mirrors is None)

    def change(self, edit: Edit) -> None:
        admin = self.site.server.admin
        for tree in edit.after:
            if tree["kind"] != "Pod" or not admin.get(tree):
                admin.apply(tree)
            if "status" in tree:
                admin.set_status(tree, tree["status"])
        for tree in edit.before:
            if admin.path(tree) not in map(admin.path, edit.after):
                admin.delete_path(admin.path(tree))
                if tree["kind"] == "Namespace":
                    admin.finalize(tree)

    @contextlib.asynccontextmanager
    async def running(self, mode: str, program: Sequence[str] = ()) -> AsyncIterator[Running]:
        """Yield a peerd with a client. It plays both replicas for commands."""
        admin, is_addon = self.site.server.admin, mode == "addon"
        gateways, mirrors = free_ports(2)
        flags = [f"--gateway-addr=127.0.0.1:{gateways}", "--gateway-image=peerd:0", "--log-level=error"]
        flags += [f"--peer-addr={address(self.number)}:{PORT}"]
        admin.delete(kube_object("Deployment", "istiod", SYSTEM))
        if is_addon:
            self._install_istio()
            flags += [f"--mirror-addr=127.0.0.1:{mirrors}"]
        start = partial(self.site.addon, global_names="asked") if is_addon else self.site.peerd
        async with start(*flags, program=program) as peerd:
            self.kubelet.ports = {(f"{SYSTEM}/{name}", 15014): peerd.http for name in _REPLICAS}
            balancer = await _patiently(partial(admin.get, kube_object("Service", "eastwest", SYSTEM)))
            admin.set_status(balancer, {"loadBalancer": {"ingress": [{"ip": address(self.number)}]}})
            async with background(self._as_istiod() if is_addon else _Ztunnel(peerd.plain, self).run()):
                yield peerd
        admin.delete(kube_object("Secret", mirror_secret(""), SYSTEM))
        self.heard, self.mirrors = 0.0, None

    async def settle(self, peerd: Running) -> None:
        """Wait until peerd has all imports, and has written all statuses."""
        for link in self.links:
            live = f'peerd_peer_state{{gateway="{key_of(link)}",state="live"}}'
            await _patiently(partial(peerd.metric, live), what=live)
        await _patiently(lambda: self.heard, what="a first response")
        await _patiently(partial(peerd.metric, "peerd_writes"), what="the first write")
        await _patiently(partial(peerd.metric, "peerd_writes_pending"), not_, what="the last write")

    def _install_istio(self) -> None:
        """Create what `peerd join` reads of Istio."""
        admin, name = self.site.server.admin, self.site.name
        names = {"east-net": f"net-{self.number}", '"east"': f'"{name}"'}
        for tree in running_istio.recorded("multicluster", names):
            if tree["kind"] in {"Deployment", "DaemonSet", "ConfigMap"}:
                admin.delete(tree)
                admin.create(tree)
        files = (self.site.root / "certs" / name).glob("*.pem")
        admin.apply(running_istio.secret("cacerts", {each.name: each.read_bytes() for each in files}))

    async def _as_istiod(self) -> None:
        """Watch the Secret of the mirrors, and each mirror in it."""
        path = (
            f"/api/v1/namespaces/{SYSTEM}/secrets?watch=true&fieldSelector=metadata.name={mirror_secret('')}"
        )
        readers: dict[str, list[asyncio.Task[None]]] = {}
        self.mirrors = readers
        try:
            while True:  # the API server may end a watch
                async with self.site.api.get(path, timeout=ClientTimeout(), read_bufsize=1 << 22) as answer:
                    async for line in answer.content:
                        configs, self.heard = json.loads(line)["object"].get("data", {}), time.monotonic()
                        for name in readers.keys() - configs:
                            await cancel(*readers.pop(name))
                        for name in configs.keys() - readers:
                            watches = (self._follow(configs[name], plural) for plural in mirror_reader.PATHS)
                            readers[name] = [*map(asyncio.create_task, watches)]
        finally:
            await cancel(*chain(*readers.values()))

    async def _follow(self, config: str, plural: str) -> None:
        query = {"watch": "true", "sendInitialEvents": "true"}
        while True:
            with contextlib.suppress(OSError):
                async with mirror_reader.ask(base64.b64decode(config), plural, **query) as answer:
                    while answer.status == 200 and (event := await answer.next()):
                        self.heard = self.heard if event["type"] == "BOOKMARK" else time.monotonic()
            await asyncio.sleep(0.2)


class _Ztunnel(Ztunnel):
    def __init__(self, port: int, owner: Cluster) -> None:
        super().__init__(port)
        self._owner = owner

    def take(self, _response: DeltaResponse, now: float) -> None:
        self._owner.heard = now


@contextlib.asynccontextmanager
async def fake_peers(
    root: Path, seed: int, block: int, blocks: int
) -> AsyncIterator[tuple[Helper, list[str]]]:
    """Yield two peers for each block of Services and one more, and their pins. They answer all probes."""
    # peerd probes the Pods and cluster IPs of our own gateway. This network namespace is the benchmark's.
    route = ["ip", "route", "replace", "local", "10.0.0.0/8", "dev", "lo"]
    await asyncio.to_thread(subprocess.check_call, route)
    with contextlib.ExitStack() as stack:
        stack.callback((peers := Helper("bench._feature_mesh")).stop)
        count = blocks and 2 * blocks + 1
        pins = peers.ask("serve", root=str(root / "certs"), peers=count, services=0)["pins"]
        peers.ask("draw", seed=seed, services=block * max(1, blocks), block=block)
        yield peers, pins


@contextlib.asynccontextmanager
async def cluster_with(root: Path, number: int, objects: Kinds, links: list[Tree]) -> AsyncIterator[Cluster]:
    """Yield the cluster `c<number>`. Its peerd is not started yet."""
    namespaces, *others = objects
    os.environ.setdefault("GOMEMLIMIT", "1500MiB")  # for the API server, which rarely collects its garbage
    async with (
        site(root, f"c{number}", f"net-{number}", [namespaces]) as ours,
        Kubelet(ours.server, {}) as kubelet,
    ):
        routes = crds.wanted(ours.server.binaries.crds, _ROUTES)
        crds.install(ours.server.admin, [*routes, running_istio.PROXY_CONFIGS])
        gateway, _, replica = drafts.running_gateway()
        gateway["metadata"]["labels"] = {"istio.io/expose-istiod": str(PORT)}
        gateway["spec"]["listeners"] += [
            {"name": "xds-tls", "port": PORT, "protocol": "TLS", "tls": {"mode": "Passthrough"}}
        ]
        system = [
            kube_object("ConfigMap", "istio", SYSTEM, data={"mesh": PROFILE}),
            gateway,
            replica,
            *(peerd_pod(name, kubelet.node, app="peerd") for name in _REPLICAS),
        ]
        await create(ours.api, *others, system, links)
        yield Cluster(ours, number, kubelet, links)
