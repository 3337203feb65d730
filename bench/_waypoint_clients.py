"""A client like a ztunnel, and one like each namespace's waypoint. They know who calls the first peer."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import grpc
from envoy.service.discovery.v3.ads_pb2_grpc import AggregatedDiscoveryServiceStub
from envoy.service.discovery.v3.discovery_pb2 import DeltaDiscoveryRequest

from bench import _waypoint_mesh as mesh
from bench._peers import address
from peerd.api.istio import workload_pb2
from peerd.model.resource import ADDRESS, CLUSTER, ENDPOINT, LISTENER
from tests.support.rigs.bare_istiod.objects import WAYPOINT_LABELS
from tests.support.waiting import until


class Callers:
    """The proxies of one kind. While the first peer is well, so many of their *names* lead to it."""

    def __init__(self, names: int, type_url: str, leads_to_peer: Callable[[bytes], bool]) -> None:
        self._names, self._type_url, self._leads_to_peer = names, type_url, leads_to_peer
        self._calling: set[str] = set()
        self._changed_at = 0.0

    async def until(self, *, calling: bool) -> float:
        """Wait until all names lead to the peer, or none. Return when the last one changed."""
        wanted = self._names if calling else 0
        what = f"{wanted} of {self._type_url} lead to the peer"
        await until(self._calling.__len__, wanted.__eq__, what=what, seconds=900, pause=0.2)
        return self._changed_at

    async def follow(self, channel: Any, node: dict[str, Any], wanted: Mapping[str, Sequence[str]]) -> None:
        stream = AggregatedDiscoveryServiceStub(channel).DeltaAggregatedResources(wait_for_ready=True)
        for type_url, names in wanted.items():
            await stream.write(
                DeltaDiscoveryRequest(node=node, type_url=type_url, resource_names_subscribe=names)
            )
        async for response in stream:
            if response.type_url == self._type_url:
                now, before, sent = time.monotonic(), len(self._calling), response.resources
                self._calling -= {*response.removed_resources, *(each.name for each in sent)}
                self._calling |= {each.name for each in sent if self._leads_to_peer(each.resource.value)}
                if len(self._calling) != before:
                    self._changed_at = now
            await stream.write(
                DeltaDiscoveryRequest(type_url=response.type_url, response_nonce=response.nonce)
            )


class Clients:
    def __init__(self, services: int) -> None:
        self._guarded = list(filter(mesh.has_waypoint, range(services)))
        self.kinds = {
            "ztunnel": Callers(services - len(self._guarded), ADDRESS, _is_workload_of_peer),
            "waypoints": Callers(len(self._guarded), ENDPOINT, _has_endpoint_of_peer),
        }

    async def until(self, *, calling: bool) -> dict[str, float]:
        return {kind: await callers.until(calling=calling) for kind, callers in self.kinds.items()}

    async def run(self, port: int) -> None:
        names: dict[tuple[str, str], list[str]] = {}
        for service in self._guarded:
            place = mesh.namespace_of(service), mesh.waypoint_ip(service)
            names.setdefault(place, []).append(f"inbound-vip|80|http|{mesh.host_of(service)}")
        options = [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)]
        async with (
            grpc.aio.insecure_channel(f"127.0.0.1:{port}", options) as channel,
            asyncio.TaskGroup() as tasks,
        ):
            ztunnel = _node("ztunnel", "istio-system", "10.3.0.1", {})
            tasks.create_task(self.kinds["ztunnel"].follow(channel, ztunnel, {ADDRESS: ()}))
            for place, own in names.items():
                await asyncio.sleep(0.1)  # istiod limits the rate of new streams
                node = _node(
                    "waypoint",
                    *place,
                    WAYPOINT_LABELS | {"gateway.networking.k8s.io/gateway-name": "waypoint"},
                )
                tasks.create_task(
                    self.kinds["waypoints"].follow(channel, node, {CLUSTER: (), ENDPOINT: own, LISTENER: ()})
                )


def _node(kind: str, namespace: str, ip: str, labels: dict[str, str]) -> dict[str, Any]:
    metadata = {
        "CLUSTER_ID": "bench",
        "NETWORK": "ours",
        "NAMESPACE": namespace,
        "LABELS": labels,
        "ENABLE_HBONE": "true",
    }
    return {"id": f"{kind}~{ip}~{kind}.{namespace}~{namespace}.svc.cluster.local", "metadata": metadata}


def _is_workload_of_peer(payload: bytes) -> bool:
    workload = workload_pb2.Address.FromString(payload).workload
    return workload.network == "peerd.c0" and bool(workload.services)


def _has_endpoint_of_peer(payload: bytes) -> bool:
    """Look for its gateway, or for its name in the metadata of a subset's endpoint."""
    return address(0).encode() in payload or b";c0" in payload
