"""The highest rate of gRPC requests that six Pods carry: in their cluster, by remote secrets, and by peerd.

All requests pass the caller's waypoint, and a rate counts if 99.5 % succeed. The benchmark installs Istio
into two empty clusters, and removes it again. It takes the variables of tests/real/README.md with a prefix:
`PEERD_TEST_EMPTY=a,b PEERD_TEST_NEW_IMAGE=… python -m bench failover-load`.
"""

import sys
import tempfile
import time
from pathlib import Path

from bench._needs import need_commands
from bench.figures import Figures
from tests.real import istio, load, sample
from tests.real.clusters import SYSTEM, Cluster, at_once
from tests.real.empty import EMPTY, empty_clusters
from tests.real.joined.waypoints import waypoints
from tests.real.operators import NAMES, NEW_IMAGE, Operator
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ordinary

PODS = 6
POD_RATE = 20  # requests a second
STEP = 4  # requests a second
SECONDS = 20  # for each rate
_JOIN = f"peerd join --contexts east,west --image {NEW_IMAGE} --yes"


def highest_rate(cluster: Cluster) -> int:
    """Find by bisection the highest rate that a caller in *cluster* gets, up to the Pods' capacity."""
    ways = [load.way("grpc", ordinary(load.LIMITED))]
    carried, failed = 0, PODS * POD_RATE // STEP + 1
    with load.loading(cluster) as caller:
        while failed - carried > 1:
            steps = (carried + failed) // 2
            caller.begin(ways, steps * STEP)
            calls = caller.watch(SECONDS)
            print(f"{cluster}, {steps * STEP} a second: {load.summary(calls)}", flush=True)
            is_carried = len(calls.failed()) <= 0.005 * len(calls)
            carried, failed = (steps, failed) if is_carried else (carried, steps)
    return carried * STEP


def _install(operator: Operator, cluster: Cluster, name: str) -> None:
    operator.run(f"peerd certs cluster {name} --root certs --dir certs")
    istio.install(cluster, name, f"{name}-net", ca=operator.folder / "certs" / name, env=istio.MULTI_NETWORK)
    sample.install(cluster, 0, [])
    cluster.apply(load.service(load.LIMITED, EVERYWHERE | BEHIND_WAYPOINT))


def _with_remote_secret(east: Cluster, west: Cluster) -> int:
    istio.add_gateway(west, "west-net")
    istio.add_remote_secret(east, west, "west")
    rate = highest_rate(east)
    east.kubectl("delete", "secret", "--selector=istio/multiCluster", namespace=SYSTEM)
    istio.remove_gateway(west)
    return rate


def main() -> int:
    if len(set(EMPTY)) != 2 or not NEW_IMAGE:
        sys.exit("set PEERD_TEST_EMPTY to two contexts of empty clusters, and PEERD_TEST_NEW_IMAGE")
    need_commands("kubectl", istio.HELMS[0])
    figures = Figures("failover-load")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, empty_clusters() as clusters:
        east, west = clusters
        operator = Operator(Path(folder, "operator"), clusters, istio.HELMS[0])
        operator.use_checkout()
        operator.run("peerd certs root --dir certs")
        at_once(lambda pair: _install(operator, *pair), zip(clusters, NAMES, strict=True))
        load.scale(west, PODS, POD_RATE)
        with waypoints(clusters):
            figures.figure("inside-one-cluster", inside := highest_rate(west), "requests/s")
            figures.figure("with-remote-secrets", _with_remote_secret(east, west), "requests/s")
            operator.run(_JOIN)
            time.sleep(SECONDS)  # until west lets east's waypoint pass its own, which would spread requests
            figures.figure("through-peerd", through := highest_rate(east), "requests/s")
        figures.figure("peerd-over-one-cluster", through / inside, "x", at_least=0.8)
    return figures.finish()
