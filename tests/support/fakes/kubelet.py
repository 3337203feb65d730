"""Simulates a kubelet for port-forwards: it connects to a port of a Pod.

    async with Kubelet(api_server, {("istio-system/peerd-0", 15014): replica.ports["http"]}) as kubelet:
        ...  # port-forwards work for Pods with `spec.nodeName: kubelet.node`

The API server connects to it as to a real kubelet. Each port of a Pod is mapped to a port of this machine.
*node* may exist already.
"""

import asyncio
import ssl
from collections.abc import Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from aiohttp import WSMsgType, web

from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import SYSTEM, kube_object, pod
from tests.support.fakes.http_server import serving


class Kubelet:
    def __init__(
        self, api: ApiServer, ports: Mapping[tuple[str, int], int], *, node: str = "node-with-kubelet"
    ) -> None:
        self.node = node
        self.ports = ports
        self.logs: dict[str, Path] = {}  # of Pods, by `<namespace>/<name>`
        self._api = api
        self._server = AsyncExitStack()

    async def __aenter__(self) -> Kubelet:
        routes = {
            "/portForward/{namespace}/{pod}": self.forward,
            "/portForward/{namespace}/{pod}/{uid}": self.forward,
            "/containerLogs/{namespace}/{pod}/{container}": self._log,
        }
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self._api.root / "server.pem", self._api.root / "server.key")
        url = await self._server.enter_async_context(serving(routes, context))
        node = kube_object("Node", self.node)
        held = await asyncio.to_thread(self._api.admin.apply, node)
        # The API server dials the Hostname address first. peerd announces the other addresses to peers.
        others = [each for each in held.get("status", {}).get("addresses", ()) if each["type"] != "Hostname"]
        others = others or [{"type": "InternalIP", "address": "127.0.0.1"}]
        status = {
            "addresses": [{"type": "Hostname", "address": "127.0.0.1"}, *others],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": int(url.rpartition(":")[2])}},
        }
        await asyncio.to_thread(self._api.admin.set_status, node, status)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._server.aclose()

    async def _log(self, request: web.Request) -> web.Response:
        path = self.logs.get(f"{request.match_info['namespace']}/{request.match_info['pod']}")
        if path is None:
            raise web.HTTPNotFound
        return web.Response(text=await asyncio.to_thread(path.read_text))

    async def forward(self, request: web.Request) -> web.WebSocketResponse:
        socket = web.WebSocketResponse(protocols=("v4.channel.k8s.io",))
        await socket.prepare(request)
        port = int(request.query["port"] if "port" in request.query else request.query["ports"])
        for channel in (0, 1):
            await socket.send_bytes(bytes((channel,)) + port.to_bytes(2, "little"))
        pod = f"{request.match_info['namespace']}/{request.match_info['pod']}"
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.ports[pod, port])
        except KeyError, OSError:
            await socket.send_bytes(b"\x01" + f"nothing listens on port {port}: connection refused".encode())
            await socket.close()
            return socket
        down = asyncio.ensure_future(_to_client(reader, socket))
        async for message in socket:
            if message.type is WSMsgType.BINARY and message.data[:1] == b"\x00":
                writer.write(message.data[1:])
        down.cancel()
        writer.close()
        return socket


async def _to_client(reader: asyncio.StreamReader, socket: web.WebSocketResponse) -> Any:
    while piece := await reader.read(4096):
        await socket.send_bytes(b"\x00" + piece)
    await socket.close()


def peerd_pod(name: str, node: str, *, port: int = 15014, **labels: str) -> dict[str, Any]:
    """Return the Pod of a replica, as the chart makes it. Its status page is on *port*."""
    tree: dict[str, Any] = pod(name, "peerd", "10.244.0.2", namespace=SYSTEM, node=node, ambient=False)
    tree["metadata"]["labels"] = {"app.kubernetes.io/name": "peerd", "app": "istiod", **labels}
    ports = [{"name": "http-monitoring", "containerPort": port}]
    tree["spec"]["containers"] = [{"name": "peerd", "image": "peerd:0.13.0", "ports": ports}]
    return tree
