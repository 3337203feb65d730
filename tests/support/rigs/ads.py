"""A discovery service on a real listener, for tests that connect to it over a socket."""

from contextlib import asynccontextmanager
from dataclasses import dataclass

from peerd.app.parts import SystemClock
from peerd.model.identity import Caller, CallerKind
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.xds.ads import AdsService, ztunnel_rules
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.messages import parse_delta_response
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes

SOON = 30.0


async def anybody(_stream):
    return Caller(CallerKind.LOOPBACK)


@dataclass
class RunningAds:
    service: AdsService
    store: ResourceStore
    registry: ConnectionRegistry
    address: str

    def commit(self, changes):
        """Commit *changes*, and let the merge window close by itself."""
        self.store.commit(changes)

    def publish(self, changes):
        """Commit, and close the merge window at once."""
        self.store.commit(changes)
        self.service.window.publish()


@asynccontextmanager
async def running_ads(
    changes=(),
    *,
    authenticate=anybody,
    allowed=lambda _caller, _type: True,
    limits=None,
    instance="test",
    **options,
):
    store = ResourceStore((AUTHORIZATION, ADDRESS), instance)
    registry = ConnectionRegistry()
    service = AdsService(
        store,
        ztunnel_rules(),
        authenticate=authenticate,
        allowed=allowed,
        registry=registry,
        debug=DebugTypes(registry, "peerd-0"),
        clock=SystemClock(),
        limits=limits,
        **options,
    )
    store.commit(changes)
    service.window.publish()
    await service.start()
    server = Http2Server("127.0.0.1:0", service.handlers, options=FOR_ZTUNNELS)
    try:
        yield RunningAds(service, store, registry, await server.start())
    finally:
        await server.close(0)
        await service.close()


@asynccontextmanager
async def stream_to(address, method):
    channel = GrpcChannel(address)
    try:
        yield await channel.open(method, {"authorization": "Bearer token", "clusterid": "Kubernetes"})
    finally:
        await channel.close()


async def receive(stream):
    message = await stream.receive()
    assert message is not None, "the stream ended"
    return parse_delta_response(message)
