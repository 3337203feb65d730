"""A discovery service on an in-memory transport."""

import asyncio
from contextlib import asynccontextmanager

from peerd.identity.authorisation import Authorisation
from peerd.model.identity import Caller, CallerKind
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD
from peerd.transport.base import StreamClosed
from peerd.xds.ads import AdsService, ztunnel_rules
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.messages import parse_delta_response
from peerd.xds.debug import DebugTypes
from tests.support.fakes.delta_client import DeltaClient
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.rigs.delta import NODE, FakeClock, ztunnel_store

LOOPBACK = Caller(CallerKind.LOOPBACK)


class Service:
    def __init__(self, caller=LOOPBACK, **options):
        self.clock = FakeClock()
        self.caller = caller
        self.store = ztunnel_store()
        self.registry = ConnectionRegistry()
        self.ads = AdsService(
            self.store,
            options.pop("rules", None) or ztunnel_rules(),
            authenticate=self._authenticate,
            allowed=options.pop("allowed", Authorisation(("istio-system/ztunnel",), "istio-system").allowed),
            registry=self.registry,
            debug=DebugTypes(self.registry, "replica-1", self._view),
            clock=self.clock,
            sweep_seconds=0.05,
            **options,
        )
        self.network = MemoryNetwork()
        self.server = MemoryServer(self.network, "ads", self.ads.handlers)

    async def open(self, *requests, method=DELTA_METHOD):
        stream = await self.network.channel("ads").open(method)
        for request in requests:
            await stream.send(request)
        return stream

    async def ztunnel(self):
        """Connect a ztunnel, and let it accept the first answer for each of its two types."""
        client = DeltaClient((ADDRESS, AUTHORIZATION), NODE)
        stream = await self.open(*client.start())
        for _ in range(2):
            await stream.send(client.accept(await response(stream)))
        return stream, client

    def publish(self, *changes):
        self.store.commit(changes)
        self.ads.window.publish()

    async def _authenticate(self, _stream):
        if isinstance(self.caller, StreamClosed):
            raise self.caller
        return self.caller

    @staticmethod
    def _view(name, argument):
        return f"{name}:{argument}".encode() if name in {"config_dump", "page"} else None


@asynccontextmanager
async def running(*arguments, **options):
    service = Service(*arguments, **options)
    await service.ads.start()
    await service.server.start()
    try:
        yield service
    finally:
        await service.server.close(0)
        await service.ads.close()


async def response(stream):
    message = await asyncio.wait_for(stream.receive(), 30)
    assert message is not None
    return parse_delta_response(message)
