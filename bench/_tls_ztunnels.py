"""Many ztunnels over TLS, one connection each. They record and ACK every response.

Unlike real ztunnels, these clients share a machine with the measured control plane, so they must use little
CPU. They build their HTTP/2 frames themselves, because a gRPC library would need more CPU time than the
control plane.
"""

import asyncio
import gc
import ssl
import struct
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from typing import cast

from hpack import Encoder

from bench._processes import Command, serve, usage
from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD
from peerd.transport.tls_protocol import connect
from peerd.xds.core.messages import Node, delta_ack, delta_request

SERVER = "istiod.istio-system.svc"
_DATA, _HEADERS, _SETTINGS, _PING, _WINDOW = 0, 1, 4, 6, 8
_ACK, _END_HEADERS = 1, 4
_LARGEST = (1 << 31) - 1
_NODE = Node(
    "ztunnel~10.0.0.1~ztunnel-x.istio-system~istio-system.svc.cluster.local",
    "",
    {"NAMESPACE": "istio-system", "SERVICE_ACCOUNT": "ztunnel", "NODE_NAME": "node-0"},
)


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


def message(content: bytes) -> bytes:
    return b"\0" + len(content).to_bytes(4) + content


def opening(token: str) -> bytes:
    headers = (
        (":method", "POST"),
        (":scheme", "https"),
        (":path", DELTA_METHOD),
        (":authority", SERVER),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        ("authorization", f"Bearer {token}"),
    )
    return b"".join(
        (
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            frame(_SETTINGS, 0, 0, b"\0\4" + _LARGEST.to_bytes(4)),
            frame(_WINDOW, 0, 0, (_LARGEST - 65_535).to_bytes(4)),
            frame(_HEADERS, _END_HEADERS, 1, Encoder().encode(headers)),
        )
    )


def acknowledge(content: bytes) -> tuple[str, bytes]:
    response = discovery.DeltaDiscoveryResponse.FromString(content)
    return response.type_url, message(delta_ack(response.type_url, response.nonce))


class Ztunnel(asyncio.Protocol):
    """One connection. After the initial responses, it adds each response to *arrived*, with its time."""

    def __init__(self, begin: bytes, requests: bytes, arrived: list[tuple[float, bytes]]) -> None:
        self._begin = begin
        self._arrived = arrived
        self._unsent = memoryview(requests)
        self._windows = [65_535, 65_535]  # the send windows of the connection and of its stream
        self._frames = b""
        self._messages = b""
        self._asked = {ADDRESS, AUTHORIZATION}
        self._transport: asyncio.WriteTransport
        self.ready = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.WriteTransport", transport)
        self._transport.write(self._begin)
        self._send()

    def data_received(self, data: bytes) -> None:
        data, start = self._frames + data, 0
        while len(data) >= start + 9:
            end = start + 9 + int.from_bytes(data[start : start + 3])
            if len(data) < end:
                break
            self._take(data[start + 3], data[start + 4], data[start + 8], data[start + 9 : end])
            start = end
        self._frames = data[start:]

    def connection_lost(self, error: Exception | None) -> None:
        print(f"a ztunnel's connection ended: {error}", file=sys.stderr)

    def _take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == _DATA:
            self._messages += payload
            while len(self._messages) >= (end := 5 + int.from_bytes(self._messages[1:5])) > 5:
                self._accept(self._messages[5:end])
                self._messages = self._messages[end:]
        elif kind in {_SETTINGS, _PING} and not flags & _ACK:
            self._transport.write(frame(kind, _ACK, 0, payload if kind == _PING else b""))
            if kind == _SETTINGS:
                self._windows[1] += dict(struct.iter_unpack(">HI", payload)).get(4, 65_535) - 65_535
                self._send()
        elif kind == _WINDOW:
            self._windows[stream] += int.from_bytes(payload)
            self._send()

    def _send(self, more: bytes = b"") -> None:
        data = memoryview(bytes(self._unsent) + more) if more else self._unsent
        while (size := min(len(data), 16_000, *self._windows)) > 0:
            self._transport.write(frame(_DATA, 0, 1, bytes(data[:size])))
            data, self._windows = data[size:], [each - size for each in self._windows]
        self._unsent = data

    def _accept(self, content: bytes) -> None:
        now = time.monotonic()
        type_url, ack = acknowledge(content)
        self._send(ack)
        if self.ready.is_set():
            self._arrived.append((now, content))
        else:
            self._asked.discard(type_url)
            if not self._asked:
                self.ready.set()


class Load:
    def __init__(self, roots: str) -> None:
        self._tls = ssl.create_default_context(cafile=roots)
        self._tls.set_alpn_protocols(["h2"])
        self._tls.check_hostname = False
        self._arrived: list[tuple[float, bytes]] = []

    async def handle(self, command: Command) -> Command:
        if command["op"] == "connect":
            begin = opening(command["token"])
            requests = message(delta_request(ADDRESS, node=_NODE, versions=command.get("versions")))
            requests += message(delta_request(AUTHORIZATION, node=_NODE))
            for _ in range(command["count"]):
                await self._connect(begin, requests, command["port"])
            gc.freeze()
        elif command["op"] == "arrivals":
            moments = defaultdict(list)
            for moment, resource in self._take():
                moments[resource.name].append(moment)
            return {"arrivals": moments}
        elif command["op"] == "ages":  # in bench/fanout, a resource starts with its creation time
            return {
                "ages": [
                    at * 1e3 - int.from_bytes(each.resource.value[:8]) / 1e6 for at, each in self._take()
                ]
            }
        return usage()

    def _take(self) -> Iterator[tuple[float, discovery.Resource]]:
        while self._arrived:
            moment, content = self._arrived.pop()
            for resource in discovery.DeltaDiscoveryResponse.FromString(content).resources:
                yield moment, resource

    async def _connect(self, begin: bytes, requests: bytes, port: int) -> None:
        ztunnel = Ztunnel(begin, requests, self._arrived)
        await connect(ztunnel, "127.0.0.1", port, self._tls, handshake_timeout=60)
        async with asyncio.timeout(60):
            await ztunnel.ready.wait()


if __name__ == "__main__":
    serve(Load(sys.argv[1]).handle)
