"""A client that a scenario controls. The scenario chooses the requests, and whether responses get an ACK."""

import asyncio

from peerd.model.resource import DELTA_METHOD
from peerd.peering.core.messages import Hello
from peerd.transport.base import PeerCertificate, StreamClosed
from peerd.xds.core.messages import Node, delta_request, parse_delta_response
from tests.simulation.cluster import IDENTITY
from tests.simulation.loop import EPOCH
from tests.simulation.network import Host, SimChannel
from tests.simulation.replica import PEER_PORT, XDS_PORT


class Probe:
    """A client that records the responses it receives in `responses`.

    `ended` says how the stream ended, or is None while the stream is open.

    If *peer* is true, the probe connects as another control plane. If *answers* is true, it ACKs each
    response. If *reads* is false, it never reads from its stream.
    """

    def __init__(self, world, replica, name, *, peer=False, answers=True, reads=True):
        host = Host(world.fabric, name, certificate=PeerCertificate((IDENTITY,), name, EPOCH + 1e9))
        self._replica = replica
        self._channel = SimChannel(host, f"{replica.name}:{PEER_PORT if peer else XDS_PORT}")
        self._hello = Hello(name, name, "", "none").metadata() if peer else None
        self._node = Node(f"ztunnel~10.0.0.9~{name}.istio-system~x")
        self._answers, self._reads = answers, reads
        self._stream = self._listening = None
        self.responses = []
        self.ended = None

    async def ask(self, type_url, **request):
        """Send a request, with the arguments of `delta_request`. The first request opens the stream."""
        if self._stream is None:
            self._stream = await self._channel.open(DELTA_METHOD, self._hello)
            if self._reads:
                self._listening = asyncio.ensure_future(self._listen())
            request["node"] = self._node
        await self._stream.send(delta_request(type_url, **request))

    def of(self, type_url):
        return [each for each in self.responses if each.type_url == type_url]

    @property
    def machine(self):
        """The server's state machine for this stream."""
        machines = [each.machine for each in self._replica.peerd.ads._streams]
        (machine,) = (each for each in machines if each.node.id == self._node.id)
        return machine

    def status(self, type_url):
        """Return what peerd's status pages say about the stream."""
        (status,) = (each for each in self.machine.statuses() if each.type_url == type_url)
        return status

    def outstanding(self, type_url):
        """Return how many responses await an ACK."""
        return len(self.machine._subscriptions[type_url].replies.outstanding)

    async def close(self):
        await self._channel.close()
        if self._listening is not None:
            await self._listening

    async def _listen(self):
        try:
            while (message := await self._stream.receive()) is not None:
                response = parse_delta_response(message)
                self.responses.append(response)
                if self._answers:
                    await self._stream.send(delta_request(response.type_url, nonce=response.nonce))
        except StreamClosed as closed:
            self.ended = closed
