"""The objects and the memory of a real istiod that exact weights cost, for 200 Services.

Each has three Pods here, a route from an ingress gateway, and the weights `east=95,west=5`. So both ztunnels
and Envoys need entries, which is the most. The reference is the same mesh without the annotation.

Set PEERD_TEST_ISTIO to a checkout of Istio that has `out/pilot-discovery`.
"""

import statistics
import tempfile
import time
from pathlib import Path
from typing import Any

from bench._kube_cluster import api_server
from bench._needs import need_program
from bench.figures import Figures
from bench.spreading import resident_mib
from tests.support.apiserver import ApiServer
from tests.support.builders import kube_objects
from tests.support.oracles.through_istiod import manifests
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH, Addon, routed
from tests.support.rigs.bare_istiod import Istiod, ServedMirrors, create, system, with_slice
from tests.support.rigs.clusters import Cluster, put, put_all
from tests.support.rigs.routing import notes
from tests.support.waiting import eventually

SERVICES, PODS, STARTS = 200, 3, 3
SETTLE_SECONDS = 5
HOSTS = [f"app{number}.shop.svc.cluster.local" for number in range(SERVICES)]


def application(number: int) -> list[dict[str, Any]]:
    """Return a Service, followed by its Pods."""
    name = f"app{number}"
    pods = (kube_objects.pod(f"{name}-{n}", name, f"10.{n + 1}.0.{number + 2}") for n in range(PODS))
    return [kube_objects.service(name, BY_RULE, ports=[HTTP], clusterIP=f"10.96.0.{number + 2}"), *pods]


def memory(server: ApiServer, east: Cluster) -> float:
    """Give the API server what *east* has derived, and return the median of istiod's resident MiB."""

    def after_start(folder: str) -> float:
        with Istiod(server, Path(folder), network="east") as istiod:
            eventually(lambda: len(istiod.ingress(HOSTS[-1]).weights) > PODS)
            istiod.ztunnel()
            time.sleep(SETTLE_SECONDS)
            return resident_mib(istiod.process.pid)

    for key, tree in manifests(east.generated).items():
        create(server, kube_objects.kube_object(key.partition("/")[0], "") | tree)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, ServedMirrors(east.mirrored) as mirrors:
        create(server, secret := mirrors.secret())
        samples = [after_start(folder) for _ in range(STARTS)]
        server.admin.delete(secret)
    return statistics.median(samples)


def main() -> int:
    need_program(
        "PEERD_TEST_ISTIO", "a checkout of Istio that has out/pilot-discovery", "out/pilot-discovery"
    )
    figures, applications = Figures("local_weights"), list(map(application, range(SERVICES)))
    objects = put_all(*(tree for trees in applications for tree in trees))
    east = Addon(*objects, *map(routed, HOSTS), objects=lambda _: objects, only_asked_names=True).east
    shop = kube_objects.namespace("shop", IN_MESH)
    with api_server() as server:
        create(
            server, *system("east"), shop, *(tree for trees in applications for tree in with_slice(*trees))
        )
        usual = memory(server, east)
        shop["metadata"]["annotations"] = notes(weights="east=95,west=5")
        east.apply([put("Namespace", shop)])
        weighted = memory(server, east)
    figures.figure("objects", len(east.generated), "written")
    figures.figure("istiod-memory", weighted / usual, f"x ({weighted:.0f} to {usual:.0f} MiB)")
    return figures.finish()
