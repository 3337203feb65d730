"""A ztunnel-like client: it subscribes to everything, ACKs each response, and reopens a lost stream."""

import asyncio
import sys
import time

from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD
from peerd.transport.base import StreamClosed
from peerd.transport.grpcaio import GrpcChannel
from peerd.xds.core.messages import DeltaResponse, Node
from tests.support.fakes.delta_client import DeltaClient


class Ztunnel:
    """Connects to the plaintext listener on 127.0.0.1. Each benchmark overrides `take`."""

    def __init__(self, port: int) -> None:
        self._channel = GrpcChannel(f"127.0.0.1:{port}")
        self.resumed = 0
        """How often the stream was reopened. This stays 0 if peerd works well."""
        self.changed = asyncio.Event()
        """Set after each response."""

    def take(self, response: DeltaResponse, now: float) -> None:
        """Handle an Address response that arrived at *now* (monotonic seconds) and was ACKed."""
        raise NotImplementedError

    async def run(self) -> None:
        node = Node("ztunnel~127.0.0.1~bench.bench~bench.svc.cluster.local", "", {})
        client = DeltaClient((ADDRESS, AUTHORIZATION), node)
        while True:
            try:
                await self._stream(client)
            except StreamClosed as closed:
                print(f"the ztunnel's stream ended: {closed.code.name}: {closed.message}", file=sys.stderr)
            self.resumed += 1
            await asyncio.sleep(0.1)

    async def _stream(self, client: DeltaClient) -> None:
        stream = await self._channel.open(DELTA_METHOD)
        for request in client.start():
            await stream.send(request)
        while (message := await stream.receive()) is not None:
            now = time.monotonic()
            response = client.receive(message)
            await stream.send(client.accept(response))
            if response.type_url == ADDRESS:
                self.take(response, now)
            del response  # freeing a large response takes long, and must not count against the next one
            self.changed.set()
