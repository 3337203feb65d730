"""The peerd of bench/gateway. The process also simulates the API server, and reports Envoy's ACKs."""

import asyncio
import time
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from bench._processes import Command, serve, usage
from peerd.app.parts import Parts
from peerd.app.peerd import Peerd
from peerd.app.run import freeze_objects
from peerd.model.changes import ObjectChange
from peerd.model.config import ServeConfig
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.resource import CLUSTER, ENDPOINT
from peerd.sources.base import Sink
from peerd.xds.connections import TypeView

TYPES = (CLUSTER, ENDPOINT)


class Pushed:
    """A source that passes changes on at once, like a watch without a network."""

    def __init__(self, objects: Sequence[ObjectChange]) -> None:
        self._first = objects
        self._sink: Sink | None = None

    async def run(self, sink: Sink) -> None:
        self._sink = sink
        for start in range(0, len(self._first), 1_000):
            sink.apply(self._first[start : start + 1_000])
            await asyncio.sleep(0)
        sink.synced()
        await asyncio.Event().wait()

    def event(self, changes: Sequence[ObjectChange]) -> None:
        assert self._sink is not None
        self._sink.apply(changes)


class Server:
    def __init__(self) -> None:
        self._peerd: Peerd | None = None
        self._source = Pushed(())

    async def handle(self, command: Command) -> Command:
        match command["op"]:
            case "start":
                self._source = Pushed([put(kind, tree) for kind, tree in objects(command)])
                config = msgspec.convert(command["config"], ServeConfig)
                self._peerd = Peerd(config, Parts(self._source))
                bound = await self._peerd.start()
                await self._peerd.ready()
                freeze_objects()  # as `peerd serve` does
                return {"bound": bound, **usage()}
            case "event":
                return await self._event([put(kind, tree) for kind, tree in command["objects"]])
            case "settled":
                await self._settled(time.time(), {})
                return {"bytes": self._bytes(), **usage()}
        raise ValueError(command["op"])

    async def _event(self, changes: Sequence[ObjectChange]) -> Command:
        """Apply changes. Return the seconds until Envoy's last ACK, and the number of bytes sent."""
        before, pushes = self._bytes(), self._pushes()
        began = time.time()
        self._source.event(changes)
        acked = await self._settled(began, pushes)
        return {"seconds": acked - began, "bytes": self._bytes() - before}

    async def _settled(self, began: float, pushes: dict[str, int]) -> float:
        """Wait until nothing is pending for 20 ms (two merge windows). Return the time of the last ACK."""
        async with asyncio.timeout(120):
            quiet = time.monotonic()
            while True:
                await asyncio.sleep(0.001)
                rows = list(self._rows())
                pushed = self._pushes() != pushes
                if not rows or not pushed or any(row.sent != row.acked for row in rows):
                    quiet = time.monotonic()
                elif time.monotonic() - quiet > 0.02:
                    return max((row.acked_at for row in rows), default=began)

    def _rows(self) -> Iterator[TypeView]:
        assert self._peerd is not None
        for connection in self._peerd.registry:
            yield from (row for row in connection.views() if row.type_url in TYPES)

    def _pushes(self) -> dict[str, int]:
        assert self._peerd is not None
        return {each: self._peerd.registry.pushes[each] for each in TYPES}

    def _bytes(self) -> int:
        assert self._peerd is not None
        return sum(self._peerd.registry.pushed_bytes[each] for each in TYPES)


def put(kind: str, tree: dict[str, Any]) -> ObjectChange:
    obj = msgspec.convert(tree, KINDS_BY_NAME[kind].type)
    return ObjectChange(kind, obj.key, obj)


def objects(command: Command) -> Iterator[tuple[str, dict[str, Any]]]:
    yield (
        "Namespace",
        {"metadata": {"name": "istio-system", "labels": {"topology.istio.io/network": "bench"}}},
    )
    yield "Namespace", {"metadata": {"name": "shop"}}
    yield (
        "Gateway",
        {
            "metadata": {"name": "istio-eastwest", "namespace": "istio-system"},
            "spec": {
                "gatewayClassName": "istio-eastwest",
                "addresses": [{"type": "IPAddress", "value": command["address"]}],
                "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}],
            },
        },
    )
    yield from exported("first", 0, command["pod"])
    for number in range(1, command["services"]):
        yield from exported(f"service-{number:05d}", number, "")


def exported(name: str, number: int, address: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield a global Service and its Pods. If *address* is given, a real server listens there."""
    a, b = divmod(number, 250)
    yield (
        "Service",
        {
            "metadata": {
                "name": name,
                "namespace": "shop",
                "labels": {"solo.io/service-scope": "global"},
                "creationTimestamp": "2026-01-01T00:00:00Z",
            },
            "spec": {
                "clusterIP": f"10.{a}.{b}.1",
                "selector": {"app": name},
                "ports": [{"port": 80, "targetPort": 8080, "protocol": "TCP"}],
            },
        },
    )
    for pod in range(2):
        yield "Pod", a_pod(name, pod, address or f"10.{100 + a}.{b}.{pod + 1}", ready=True)
        if address:
            return


def a_pod(name: str, number: int, address: str, *, ready: bool) -> dict[str, Any]:
    return {
        "metadata": {
            "name": f"{name}-{number}",
            "namespace": "shop",
            "labels": {"app": name},
            "annotations": {"ambient.istio.io/redirection": "enabled"},
        },
        "spec": {"serviceAccountName": "default", "nodeName": "node"},
        "status": {
            "phase": "Running",
            "podIP": address,
            "conditions": [{"type": "Ready", "status": "True" if ready else "False"}],
        },
    }


if __name__ == "__main__":
    serve(Server().handle)
