"""A port-forward through a real API server to a stand-in for a kubelet."""

import asyncio

import pytest

from peerd.operate.clusters import open_clusters
from peerd.operate.control_plane import PageError, find_replicas, read_page
from peerd.operate.port_forward import PortForward
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.kubelet import Kubelet, peerd_pod


async def _echo(reader, writer):
    while piece := await reader.read(1000):
        writer.write(piece.upper())
    writer.close()


async def _page(reader, writer):
    head = await reader.readuntil(b"\r\n\r\n")
    path = head.split()[1].decode()
    body = f'{{"path": "{path}"}}'.encode()
    status = "200 OK" if "overview" in path else "403 Forbidden"
    writer.write(f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body[:9])
    await writer.drain()
    await asyncio.sleep(0.1)  # large pages arrive in several pieces
    writer.write(body[9:])
    writer.close()


async def test_bytes_go_both_ways_and_a_refusal_is_reported(api_server):
    api_server.admin.create(kube_object("Namespace", "istio-system"))
    server = await asyncio.start_server(_echo, "127.0.0.1", 0)
    ports = {("istio-system/peerd-0", 8080): server.sockets[0].getsockname()[1]}
    async with (
        server,
        Kubelet(api_server, ports) as kubelet,
        open_clusters(str(api_server.kubeconfig()), ()) as (cluster,),
    ):
        api_server.admin.create(peerd_pod("peerd-0", kubelet.node))
        async with PortForward(cluster.credentials, "istio-system", "peerd-0", 8080) as forward:
            reader, writer = await asyncio.open_connection("127.0.0.1", forward.port)
            sent = b"some text " * 100_000
            writer.write(sent)
            assert await reader.readexactly(len(sent)) == sent.upper()
            writer.close()
        for name, port, reason in (("peerd-0", 9, "nothing listens on port 9"), ("other", 8080, "404")):
            async with PortForward(cluster.credentials, "istio-system", name, port) as forward:
                reader, writer = await asyncio.open_connection("127.0.0.1", forward.port)
                assert await reader.read() == b""
                writer.close()
                assert reason in forward.error


async def test_a_debug_page_is_read_without_a_token(api_server):
    """The account only needs rights on Pods. Errors say if a page is refused or a right is missing."""
    api_server.admin.create(kube_object("Namespace", "istio-system"))
    server = await asyncio.start_server(_page, "127.0.0.1", 0)
    ports = {("istio-system/peerd-0", 8080): server.sockets[0].getsockname()[1]}
    async with (
        server,
        Kubelet(api_server, ports) as kubelet,
        open_clusters(str(api_server.kubeconfig()), ()) as (cluster,),
    ):
        api_server.admin.create(peerd_pod("peerd-0", kubelet.node, port=8080))
        (replica,) = await find_replicas(cluster)
        assert (replica.name, replica.ready, replica.port) == ("peerd-0", True, 8080)
        assert await read_page(cluster, replica, "overview", of="x y") == {"path": "/debug/overview?of=x+y"}
        with pytest.raises(PageError, match="403"):
            await read_page(cluster, replica, "peers")
        token = api_server.token("istio-system", "nobody")
        async with open_clusters(str(api_server.kubeconfig(token)), ()) as (stranger,):
            with pytest.raises(PageError, match="needs the verbs get and create"):
                await read_page(stranger, replica, "overview")
