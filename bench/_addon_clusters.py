"""The clusters of `bench.addon`: ours, which runs istiod, and real or fake peers named c0, c1 and so on."""

import asyncio
import contextlib
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import aiohttp
import yaml

from bench import _kube_cluster as cluster
from bench._control_planes import Running, run_istiod, run_peerd
from bench._peers import PORT, address, namespace_of
from bench._processes import Helper
from bench.peering import GATEWAY
from peerd.derive.istiod_flags import installed_flags
from peerd.identity.ca_create import load_root
from peerd.model.mirror_secret import mirror_secret
from peerd.operate.trees import Tree
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import HTTP, SYSTEM, namespace, pod, service
from tests.support.fakes import istiod_stand_in
from tests.support.oracles import rbac
from tests.support.rigs.bare_istiod.objects import create, endpoint_slice

PODS_OF_A_SERVICE = 5
_PODS_OF_A_NODE = 49  # the Pods of a Service land in several zones
NAMESPACE_SIZE = 50  # Services. istiod compares each Pod with all Services of its namespace
_BY_KUBERNETES = {"endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}
_FLAGS = installed_flags()

Kinds = Sequence[Sequence[Tree]]
"""Objects, grouped by kind in the order of their creation."""


@dataclass
class Site:
    """A real API server. A stand-in signs peerd's certificate, so peerd can start before istiod."""

    name: str
    root: Path
    server: ApiServer
    api: aiohttp.ClientSession
    ca: istiod_stand_in.Istiod

    def link(self, peers: int, pins: Sequence[str] = ()) -> None:
        for n in range(peers):
            link = yaml.safe_load(GATEWAY % (n, n, n, address(n), PORT))
            link["metadata"]["annotations"] |= {"peering.peerd.io/issuer-sha256": pins[n]} if pins else {}
            create(self.server, link | {"status": {"addresses": link["spec"]["addresses"]}})

    def istiod(self) -> contextlib.AbstractAsyncContextManager[Running]:
        return _running(partial(run_istiod, self.root, self.server.kubeconfig(), self.name, **_FLAGS))

    def addon(
        self, *flags: str, global_names: str, program: Sequence[str] = ()
    ) -> contextlib.AbstractAsyncContextManager[Running]:
        token = self.server.root / "istio-token"
        token.write_text(self.server.token(SYSTEM, "peerd", audiences=["istio-ca"]))
        return self.peerd(
            "--mode=addon",
            "--log-level=error",
            f"--global-names={global_names}",
            "--mirror-addr=127.0.0.1:15019",
            f"--istiod-addr={self.ca.address}",
            f"--istiod-token-file={token}",
            f"--istiod-root-file={self.ca.root_file}",
            *flags,
            program=program,
        )

    def peerd(
        self, *flags: str, program: Sequence[str] = ()
    ) -> contextlib.AbstractAsyncContextManager[Running]:
        return _running(partial(run_peerd, self.root, self.server, self.name, flags=flags, program=program))

    async def mirror_ids(self) -> int:
        async with self.api.get(f"/api/v1/namespaces/{SYSTEM}/secrets/{mirror_secret('')}") as answer:
            return len((await answer.json()).get("data", ()))

    async def generated(self) -> int:
        return await self._count("serviceentries") + await self._count("workloadentries")

    async def _count(self, plural: str) -> int:
        async with self.api.get(f"/apis/networking.istio.io/v1/{plural}?limit=1") as answer:
            page: dict[str, Any] = await answer.json()
        return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))


@contextlib.asynccontextmanager
async def template(kinds: Kinds) -> AsyncIterator[ApiServer]:
    """Yield a stopped API server with these objects, for several sites to copy."""
    with cluster.api_server() as server:
        async with cluster.session(server) as api:
            await cluster.create(api, *kinds)
        server.stop()
        yield server


@contextlib.asynccontextmanager
async def site(
    root: Path, name: str, network: str, kinds: Kinds = (), copy_of: ApiServer | None = None
) -> AsyncIterator[Site]:
    with cluster.api_server(copy_of) as server:
        async with cluster.session(server) as api:
            await cluster.create(api, *kinds)
            create(server, namespace(SYSTEM, {"topology.istio.io/network": network}))
            rbac.bind(server, "cluster-admin", "peerd")
            ca = istiod_stand_in.Istiod(
                server, Path(tempfile.mkdtemp(dir=root)), load_root(root / "certs"), name
            )
            await ca.start(_FLAGS)
            try:
                yield Site(name, root, server, api, ca)
            finally:
                await ca.stop()


@contextlib.asynccontextmanager
async def _running(start: Callable[[], Running]) -> AsyncIterator[Running]:
    running = await asyncio.to_thread(start)
    try:
        yield running
    finally:
        await asyncio.to_thread(running.stop)


@contextlib.contextmanager
def helper(module: str, root: Path, **options: object) -> Iterator[Helper]:
    process = Helper(module)
    try:
        process.ask("serve", root=str(root / "certs"), **options)
        yield process
    finally:
        process.stop()


def ordinary(
    pods: int, each: int = PODS_OF_A_SERVICE, step: int = cluster.GLOBAL_SHARE, *, only_global: bool = False
) -> Kinds:
    """Return a cluster whose Services have *each* Pods. One Service in *step* has `istio.io/global`.

    With *only_global*, leave out the other Services and their Pods.
    """
    kinds = cluster.manifests(pods // _PODS_OF_A_NODE + 1, pods // each, pods)
    namespaces, nodes, services, all_pods = map(list, kinds)
    for number, owner in enumerate(services):
        shared = {} if number % step else {"istio.io/global": "true"}
        owner["metadata"]["labels"] = owner["spec"]["selector"] | shared
    if only_global:
        services = services[::step]
    members = by_service(all_pods)
    groups = [(owner, *members[owner["metadata"]["name"]]) for owner in services]
    slices = [endpoint_slice(*group) for group in groups]
    for part in slices:
        part["metadata"]["labels"] |= _BY_KUBERNETES
    return namespaces, nodes, services, [member for group in groups for member in group[1:]], slices


def by_service(pods: Iterable[Tree]) -> dict[str, list[Tree]]:
    members = defaultdict(list)
    for member in pods:
        members[member["metadata"]["labels"]["app"]].append(member)
    return members


def like_fake_peers(services: int, distribution: str = "Any") -> Kinds:
    """Return the Services of `bench._peers`. Their labels ask for global names, the costliest case.

    Each has five Pods. With fewer, mirrors would scale the Pods of many peers down.
    """
    labels = {
        "istio.io/global": "true",
        "solo.io/service-scope": "global",
        "solo.io/service-takeover": "true",
    }
    wish = {"networking.istio.io/traffic-distribution": distribution}
    shared = partial(service, labels=labels, annotations=wish, ports=(HTTP,), selector={"app": "all"})
    spaces = [namespace_of(n, NAMESPACE_SIZE) for n in range(services)]
    return (
        [namespace(space, {"istio.io/dataplane-mode": "ambient"}) for space in spaces[::NAMESPACE_SIZE]],
        [
            shared(f"s{n}", namespace=space, clusterIP=f"10.97.{n // 250}.{n % 250 + 1}")
            for n, space in enumerate(spaces)
        ],
        [
            pod(f"p{k}", "all", f"10.{128 + k}.{n // 250}.{n % 250 + 1}", namespace=space)
            for n, space in enumerate(spaces[::NAMESPACE_SIZE])
            for k in range(PODS_OF_A_SERVICE)
        ],
    )
