"""Turns a Consul catalogue into objects for peerd: `--source plugin:consul:http://127.0.0.1:8500`.

Each service becomes a ServiceEntry in namespace `consul`, and each healthy instance becomes a WorkloadEntry.
Callers use Consul's own name, `<service>.service.consul`. An instance with the metadata `ztunnel=true` runs a
ztunnel, so other clusters can call it too.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

import aiohttp

NAMESPACE = "consul"
SECONDS = 5.0


async def feed(address: str) -> AsyncIterator[list[dict[str, Any]]]:
    """Yield all manifests again and again. peerd finds out what has changed."""
    async with aiohttp.ClientSession(address, raise_for_status=True) as session:
        while True:
            services = {}
            for name in await _get(session, "/v1/catalog/services"):
                services[name] = await _get(session, f"/v1/health/service/{name}?passing=true")
            yield list(manifests(services))
            await asyncio.sleep(SECONDS)


async def _get(session: aiohttp.ClientSession, path: str) -> Any:
    async with session.get(path) as response:
        return await response.json()


def manifests(services: Mapping[str, Sequence[Mapping[str, Any]]]) -> Iterator[dict[str, Any]]:
    """Yield the objects for *services*, which maps each service name to its healthy instances."""
    yield {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": NAMESPACE, "labels": {"peerd.io/machines": "true"}},
    }
    for service, instances in services.items():
        if not instances:
            continue
        name = _object_name(service)
        yield _service_entry(service, name, instances[0]["Service"]["Port"])
        for instance in instances:
            yield _workload_entry(name, instance["Node"], instance["Service"])


def _service_entry(service: str, name: str, port: int) -> dict[str, Any]:
    return {
        "apiVersion": "networking.istio.io/v1",
        "kind": "ServiceEntry",
        "metadata": {
            "name": name,
            "namespace": NAMESPACE,
            "labels": {"solo.io/service-scope": "global"},  # istio.io/global is only for Services
        },
        "spec": {
            "hosts": [f"{service}.service.consul"],
            "location": "MESH_INTERNAL",
            "resolution": "STATIC",
            "ports": [{"number": port, "name": "main", "protocol": "TCP"}],
            "workloadSelector": {"labels": {"app": name}},
        },
    }


def _workload_entry(name: str, node: Mapping[str, Any], instance: Mapping[str, Any]) -> dict[str, Any]:
    in_mesh = (instance["Meta"] or {}).get("ztunnel") == "true"
    return {
        "apiVersion": "networking.istio.io/v1",
        "kind": "WorkloadEntry",
        "metadata": {
            "name": _object_name(f"{node['Node']}-{instance['ID']}"),
            "namespace": NAMESPACE,
            "labels": {"app": name},
            "annotations": {"ambient.istio.io/redirection": "enabled"} if in_mesh else {},
        },
        "spec": {
            "address": instance["Address"] or node["Address"],
            "ports": {"main": instance["Port"]},
            "weight": instance["Weights"]["Passing"],
            "serviceAccount": name,
        },
    }


def _object_name(text: str) -> str:
    return re.sub("[^a-z0-9]+", "-", text.lower()).strip("-")
