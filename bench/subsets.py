"""The memory that subsets cost a real istiod and a real gateway, for 200 Services with three versions.

Each version has two Pods here and in each of two peers. The gateway both serves and calls these Services,
with two workers, and is idle. The references lack the DestinationRules, and then also the label `version`.

Set PEERD_TEST_ISTIO to a checkout of Istio that has `out/pilot-discovery`.
"""

import asyncio
import tempfile
import time
from pathlib import Path
from typing import Any

from bench._kube_cluster import api_server
from bench._needs import need_program
from bench.figures import Figures
from bench.local_weights import HOSTS, SERVICES, SETTLE_SECONDS, memory
from bench.spreading import resident_mib
from peerd.derive.commit import Commit
from peerd.gateway.envoy_hop_xds import HopResources
from peerd.model.changes import PortOverrideChange
from peerd.model.gateway_config import GatewayListener, ListenerKind
from peerd.model.hop import HopCallers
from peerd.model.mirror import PortOverride
from peerd.model.mode import RunMode
from tests.support.apiserver import crds
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH, Addon, routed
from tests.support.rigs.bare_istiod import create, system, with_slice
from tests.support.rigs.clusters import Cluster, put_all
from tests.support.rigs.drafted import DESTINATION_RULES
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.hop import ISSUER
from tests.support.rigs.subsets import SubsetGateway, naming

VERSIONS = "v1", "v2", "v3"
PODS = VERSIONS * 2


def application(number: int) -> list[dict[str, Any]]:
    """Return a Service, followed by its Pods."""
    name = f"app{number}"
    pods = (
        labelled(kube_objects.pod(f"{name}-{n}", name, f"10.{n + 1}.0.{number + 2}"), {"version": version})
        for n, version in enumerate(PODS)
    )
    return [kube_objects.service(name, BY_RULE, ports=[HTTP], clusterIP=f"10.96.0.{number + 2}"), *pods]


async def gateway_memory(east: Cluster, *, has_versions: bool = True) -> float:
    """Return the resident MiB of an Envoy that has the Services of *east*, and its addresses for subsets."""
    groups = {f"127.0.0.{n + 2}": f"version={version}" for n, version in enumerate(PODS)}
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        gateway = StaticEnvoy(Path(folder), {name: list(groups) for name in east.gateway_clusters})
        ports = sorted({listener.port for listener in east.hop_listeners.values()})
        listeners = (GatewayListener("own", ListenerKind.SUBSETS, gateway.hbone[0], port) for port in ports)
        commit = Commit(
            0,
            hop_listeners=tuple((listener.name, listener) for listener in listeners),
            hop_targets=tuple(east.hop_targets.items()),
            subset_callers=(("", HopCallers("cluster.local", (ISSUER,))),),
            # This rig gives each listener a copy of the routes, which a real gateway has only once.
            subset_routes=tuple(east.subset_routes.items()),
        )
        gateway.groups = groups if has_versions else {}
        gateway.hop = list(HopResources(time, "istio-system", "peerd").changes(commit, ()))
        async with gateway.running(concurrency=2):
            await asyncio.sleep(SETTLE_SECONDS)
            return resident_mib(gateway.pid)


def main() -> int:
    need_program(
        "PEERD_TEST_ISTIO", "a checkout of Istio that has out/pilot-discovery", "out/pilot-discovery"
    )
    figures, applications = Figures("subsets"), list(map(application, range(SERVICES)))
    objects = put_all(*(tree for trees in applications for tree in trees))
    subsets = [{"name": version, "labels": {"version": version}} for version in VERSIONS]
    rules = [attached("DestinationRule", host, host=host, subsets=subsets) for host in HOSTS]
    routes = put_all(*(attached("VirtualService", f"to-{host}", **naming(host, subsets)) for host in HOSTS))
    mesh = Addon(
        *objects, *routes, *map(routed, HOSTS), PortOverrideChange(PortOverride()), objects=lambda _: objects,
        of_peers={"mode": RunMode.ADDON, "only_asked_names": True}, only_asked_names=True,
    )  # fmt: skip
    east, gateway = mesh.east, SubsetGateway(mesh.east)
    figures.figure("gateway-without-versions", asyncio.run(gateway_memory(east, has_versions=False)), "MiB")
    with api_server() as server:
        crds.install(server.admin, [DESTINATION_RULES])
        shop = kube_objects.namespace("shop", IN_MESH)
        create(
            server, *system("east"), shop, *(tree for trees in applications for tree in with_slice(*trees))
        )
        for title, added in (("without-subsets", []), ("with-subsets", rules)):
            create(server, *added)
            east.apply(put_all(*added))
            gateway.reserve()
            figures.figure(f"gateway-{title}", asyncio.run(gateway_memory(east)), "MiB")
            figures.figure(f"istiod-{title}", memory(server, east), "MiB")
    return figures.finish()
