"""The two servers of bench/fanout: peerd's ADS, and a minimal, tuned grpc.aio server for comparison."""

import asyncio
import itertools
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import grpc

from bench._processes import Command, serve, usage
from peerd.app.collector import collect_young_objects, freeze_objects
from peerd.app.parts import SystemClock
from peerd.model.identity import Caller, CallerKind
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD, Resource, ResourceChange
from peerd.transport.base import Stream
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tls import FixedTls, TlsMaterial
from peerd.xds.admission import AdmissionLimits
from peerd.xds.ads import AdsService, ztunnel_rules
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.protobuf import any_header, frame, numbered_field, version_of
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes

HEADER = any_header(ADDRESS)
PUSHED = 330  # bytes of one push, as measured on istiod
STATIC = 200  # payload bytes of a resource that never changes; about the size of a Pod's workload


def resource(name: str, payload: bytes) -> ResourceChange:
    version = version_of(payload)
    return ResourceChange(ADDRESS, name, Resource(name, version, frame(name, version, HEADER, payload)))


def stamped(size: int) -> bytes:
    """Start a payload with its creation time: 8 bytes of CLOCK_MONOTONIC, which all processes share."""
    return time.monotonic_ns().to_bytes(8) + b"x" * max(0, size - 8)


async def anybody(_stream: Stream) -> Caller:
    return Caller(CallerKind.LOOPBACK)


class Peerd:
    """peerd's real ADS server and store, without sources and derivation."""

    def __init__(self) -> None:
        self.store = ResourceStore((AUTHORIZATION, ADDRESS), "bench")
        self.registry = ConnectionRegistry()
        self.service = AdsService(
            self.store,
            ztunnel_rules(),
            authenticate=anybody,
            allowed=lambda _caller, _type: True,
            registry=self.registry,
            debug=DebugTypes(self.registry, "bench"),
            clock=SystemClock(),
            limits=AdmissionLimits(streams_per_second=100_000),
        )
        # Choose the payload size so that a pushed message has PUSHED bytes.
        probe = len(resource("churn-00", b"").resource.frame) + 70  # type: ignore[union-attr]
        self._size = PUSHED - probe
        self._numbers = itertools.count()

    async def start(self, tls: TlsMaterial) -> str:
        await self.service.start()
        options = replace(FOR_ZTUNNELS, max_age=0)
        self._server = Http2Server("127.0.0.1:0", self.service.handlers, tls=FixedTls(tls), options=options)
        return await self._server.start()

    async def fill(self, count: int) -> None:
        for start in range(0, count, 1000):
            self.store.stage(
                resource(
                    f"Kubernetes//Pod/namespace-{i % 100}/deployment-7c5ddbdf54-{i:05d}",
                    i.to_bytes(8) + b"x" * STATIC,
                )
                for i in range(start, min(count, start + 1000))
            )
            await asyncio.sleep(0)
        self.store.commit()
        self.service.window.publish()

    def push(self) -> None:
        self.store.commit([resource(f"churn-{next(self._numbers) % 50:02d}", stamped(self._size))])

    def counts(self) -> Command:
        return {
            "pushes": sum(self.registry.pushes.values()),
            "bytes": int(sum(each.sum for each in self.registry.push_sizes.values())),
        }


class Bare:
    """A minimal grpc.aio server: it sends each response and reads its ACK."""

    def __init__(self) -> None:
        self._waiting: list[asyncio.Future[bytes]] = []
        self._pushes = 0
        self._bytes = 0

    async def start(self, tls: TlsMaterial) -> str:
        _, service, method = DELTA_METHOD.split("/")
        methods = {method: grpc.stream_stream_rpc_method_handler(self.handle)}
        self._server = grpc.aio.server(
            handlers=[grpc.method_handlers_generic_handler(service, methods)],
            options=[("grpc.max_receive_message_length", -1), ("grpc.http2.bdp_probe", 0)],
        )
        credentials = grpc.ssl_server_credentials([(tls.private_key, tls.certificate_chain)])
        port = self._server.add_secure_port("127.0.0.1:0", credentials)
        await self._server.start()
        return f"127.0.0.1:{port}"

    async def handle(self, _requests: Any, stream: Any) -> None:
        for type_url in (AUTHORIZATION, ADDRESS):  # ztunnel sends one request for each type
            await stream.read()
            await self._send(stream, response(b"", type_url))
            await stream.read()
        while True:
            turn: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
            self._waiting.append(turn)
            await self._send(stream, await turn)
            if not await stream.read():
                return

    async def _send(self, stream: Any, message: bytes) -> None:
        await stream.write(message)
        self._pushes += 1
        self._bytes += len(message)

    def push(self) -> None:
        waiting, self._waiting = self._waiting, []
        message = response(frame("churn-00", "0123456789abcdef", HEADER, stamped(190)))
        for turn in waiting:
            if not turn.done():
                turn.set_result(message)

    def counts(self) -> Command:
        return {"pushes": self._pushes, "bytes": self._bytes}


def response(body: bytes, type_url: str = ADDRESS) -> bytes:
    return body + numbered_field(4, type_url.encode()) + numbered_field(5, b"bench-1000-1001")


class Control:
    def __init__(self, kind: str, tls: TlsMaterial) -> None:
        self._stage: Any = Peerd() if kind == "peerd" else Bare()
        self._tls = tls
        self._collecting: asyncio.Task[None] | None = None

    async def handle(self, command: Command) -> Command:
        match command["op"]:
            case "start":
                address = await self._stage.start(self._tls)
                # `peerd serve` does the same once it is ready.
                freeze_objects()
                self._collecting = asyncio.ensure_future(collect_young_objects())
                return {"address": address}
            case "fill":
                await self._stage.fill(command["count"])
                return {}
            case "churn":
                return await self._churned(command["rate"], command["seconds"])
        return usage()

    async def _churned(self, rate: float, seconds: float) -> Command:
        before, start = {**usage(), **self._stage.counts()}, time.monotonic()
        turns = int(rate * seconds)
        for turn in range(turns):
            await asyncio.sleep(max(0.0, start + turn / rate - time.monotonic()))
            self._stage.push()
        await asyncio.sleep(max(1.0, 1 / rate))  # wait for messages in flight
        after = {**usage(), **self._stage.counts()}
        return {key: after[key] - before[key] for key in ("cpu", "pushes", "bytes")}


def main() -> None:
    kind, folder = sys.argv[1:]
    chain, key = (Path(folder) / name for name in ("chain.pem", "key.pem"))
    control = Control(kind, TlsMaterial(chain.read_bytes(), key.read_bytes(), b""))
    serve(control.handle)


if __name__ == "__main__":
    main()
