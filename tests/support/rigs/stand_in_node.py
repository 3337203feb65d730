"""A node for the Pods of `peerd multicluster test`, and the controller that removes namespaces.

The Pods do not run. A `CalledMesh` answers the orders that reach them through port-forwards.
"""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial

import msgspec
from aiohttp import web

from tests.support.apiserver.client import ApiFailure
from tests.support.builders.kube_objects import condition, kube_object
from tests.support.fakes.http_server import serving
from tests.support.fakes.kubelet import Kubelet

READY = {"phase": "Running", "conditions": [condition("Ready")]}
_CONTENT = [
    *(("v1", kind) for kind in ("Pod", "Service", "ServiceAccount", "Secret")),
    ("security.istio.io/v1", "AuthorizationPolicy"),
]


class StandInNode:
    """New Pods get the `status`. `removed` has what was in the namespace when it was deleted, by kind."""

    def __init__(self, api, namespace, node):
        self.status = READY
        self.removed = {}
        self.has_pods = asyncio.Event()
        self._api, self._namespace, self._node = api, namespace, node
        # Each Pod needs its own address. Otherwise peerd serves only the newest Pods.
        self._addresses = (f"10.244.9.{number}" for number in range(1, 255))

    async def run(self):
        seen = 0
        while True:
            revision = await asyncio.to_thread(self._api.revision)
            if revision != seen and await asyncio.to_thread(self._work):
                self.has_pods.set()
            seen = revision
            await asyncio.sleep(0.1)

    def _work(self):
        admin, named = self._api.admin, kube_object("Namespace", self._namespace)
        namespace = admin.get(named)
        if namespace and namespace["status"]["phase"] == "Terminating":
            self.removed = {"Namespace": [namespace]}
            for version, kind in _CONTENT:
                self.removed[kind] = admin.items(version, kind, self._namespace)
                for tree in self.removed[kind]:
                    admin.delete({"apiVersion": version, "kind": kind, **tree})
            admin.finalize(named)
        pods = admin.items("v1", "Pod", self._namespace)
        for name in (tree["metadata"]["name"] for tree in pods if "nodeName" not in tree["spec"]):
            pod = kube_object("Pod", name, self._namespace)
            binding = pod | {"kind": "Binding", "target": {"kind": "Node", "name": self._node}}
            with suppress(ApiFailure):  # the namespace is being deleted
                admin.request("POST", admin.path(pod, subresource="binding"), binding)
                admin.set_status(pod, self.status | {"podIP": next(self._addresses)})
        return pods


@asynccontextmanager
async def stand_in_node(cluster, mesh, namespace):
    async def obey(method, request):
        answer = await method(
            **{key: value for key, value in (await request.json()).items() if key != "patience"}
        )
        return web.Response(body=msgspec.json.encode(answer or {}))

    async with AsyncExitStack() as stack:
        ports = {}
        for role in ("client", "neighbour"):
            pod = mesh.pod(cluster.name, role)
            routes = {"/call": partial(obey, pod.call), "/ready": partial(obey, pod.set_ready)}
            url = await stack.enter_async_context(serving(routes))
            ports[f"{namespace}/{role}", 8079] = int(url.rpartition(":")[2])
        kubelet = await stack.enter_async_context(Kubelet(cluster.api, ports, node="worker"))
        node = StandInNode(cluster.api, namespace, kubelet.node)
        task = asyncio.create_task(node.run())
        try:
            yield node
        finally:
            assert task.cancel(), task.exception()
            await asyncio.gather(task, return_exceptions=True)
