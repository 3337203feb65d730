"""A real Envoy bridges between HBONE and the mutual TLS of sidecars, only for the listed callers."""

import asyncio
import json
import socket
from functools import partial

import pytest

from peerd.demo.hbone import Caller
from peerd.model.keys import BRIDGE
from peerd.transport.pipes import HboneError, SocketPipe, TlsPipe
from peerd.transport.tasks import stop_listening
from tests.e2e.gateway_clusters import SIDECAR, clusters, revocation_list, tls
from tests.support.builders import kube_objects, manifests
from tests.support.rigs.gateways import GATEWAY_IDENTITY, HBONE_PORT
from tests.support.waiting import PATIENCE, until

__all__ = ["clusters"]

REFUSED = ""


def write(cluster, name, pod, callers):
    labels, notes = {"solo.io/service-scope": "global"}, {BRIDGE.name: callers} if callers else {}
    cluster.write(name, f"{json.dumps(kube_objects.service(name, labels, annotations=notes))}\n---\n{pod}")


async def until_answer(call, expected):
    await until(call, lambda answer: answer == expected, pause=0.1)


class Bridged:
    """West has a Service with a sidecar and an ambient one. Each call returns who called the Pod."""

    def __init__(self, west, directory):
        self.west = west
        self.directory = directory
        self.sidecar_is = west.material("legacy")

    def admit(self, callers):
        write(self.west, "legacy", SIDECAR.format(address=f"{self.west.block}.10"), callers)
        write(self.west, "reviews", manifests.pod("reviews", 11, f"{self.west.block}.11"), callers)

    async def sidecar(self, reader, writer):
        context = tls(self.sidecar_is, self.directory, True)
        pipe = TlsPipe(SocketPipe(reader, writer), context, self.sidecar_is, server=True)
        try:
            await pipe.handshake()
            await pipe.read()
            await pipe.write(pipe.uris[0].encode())
        except HboneError, OSError:
            pass
        finally:
            await pipe.close()

    async def to_sidecar(self, material):
        caller = Caller(self.west.replicas[0].hbone, material, GATEWAY_IDENTITY, "east-net")
        try:
            return (await caller.request("legacy.shop.mesh.internal:80", [GATEWAY_IDENTITY], b"hi")).decode()
        except HboneError, OSError:
            return REFUSED
        finally:
            await caller.close()

    async def from_sidecar(self, material, port=15443):
        context, address = tls(material, self.directory, False), (self.west.replicas[0].address, port)

        def call():
            with (
                socket.create_connection(address, PATIENCE) as plain,
                context.wrap_socket(
                    plain, server_hostname="outbound_.80_._.reviews.shop.mesh.internal"
                ) as pipe,
            ):
                pipe.sendall(b"hi")
                socket.socket.shutdown(pipe, socket.SHUT_WR)  # the Pod answers at the end of the request
                return pipe.recv(100)

        try:
            answer = await asyncio.to_thread(call)
        except OSError:
            return REFUSED
        return self.west.receivers[f"{self.west.block}.11"].served[-1][1] if answer else REFUSED


@pytest.fixture
async def bridged(clusters, tmp_path):
    west = clusters[1]
    rig = Bridged(west, tmp_path)
    rig.admit("web/front, batch/*")
    await west.receive("reviews", 11, ["reviews.shop.mesh.internal:80"])
    west.own_gateway(1)
    await west.start()
    await west.replica(1)
    server = await asyncio.start_server(rig.sidecar, f"{west.block}.10", 8080)
    yield rig
    await stop_listening(server)


async def test_a_bridge_admits_only_listed_callers_and_leads_only_to_its_namespace(clusters, bridged):
    east, west, north = clusters
    ways = (bridged.to_sidecar, bridged.from_sidecar, partial(bridged.from_sidecar, port=HBONE_PORT))
    stranger = east.material("front-2", namespace="web")
    for call in ways:
        await until_answer(partial(call, east.front), GATEWAY_IDENTITY)
        assert await call(east.material("any", namespace="batch")) == GATEWAY_IDENTITY
        assert await call(stranger) == REFUSED
        assert await call(east.material("any", namespace="batch-2")) == REFUSED
        assert await call(east.material("front", namespace="web", trust_domain="example.com")) == REFUSED
    for host in ("legacy", "reviews"):
        fields = {"dst.service": f"{host}.shop.mesh.internal:80", "direction": "bridge"}
        await west.replicas[0].until_logged(
            **fields, **{"src.identity": "spiffe://cluster.local/ns/web/sa/front"}
        )
        await west.replicas[0].until_logged(**fields, route="tls")

    bridged.sidecar_is = west.material("legacy", namespace="bank")
    assert await bridged.to_sidecar(east.front) == REFUSED
    bridged.sidecar_is = west.material("legacy")

    bridged.admit("*")
    for call in ways:
        await until_answer(partial(call, stranger), GATEWAY_IDENTITY)
    west.write("revoked", revocation_list(east))
    for call in ways:
        await until_answer(partial(call, east.front), REFUSED)
        await until_answer(partial(call, north.front), GATEWAY_IDENTITY)
        assert await call(east.front) == REFUSED

    bridged.admit("")
    for call in ways:
        await until_answer(partial(call, north.front), REFUSED)


async def test_a_bridge_sees_the_caller_behind_a_local_hop(clusters, bridged):
    east, host = clusters[0], "legacy.shop.mesh.internal"
    east.own_hop(1)
    east.link_through(bridged.west, 1)
    await east.start()
    hop = await east.replica(1)
    client = await east.connect()
    await until(partial(client.remote, f"shop/{host}"))
    assert await until(partial(east.request, host), retry=HboneError) == GATEWAY_IDENTITY
    await hop.until_logged(direction="hop", route="imported", code=200)
    east.front = east.material("front-2", namespace="web")
    with pytest.raises((HboneError, OSError)):
        await east.request(host)
