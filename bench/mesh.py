"""Twenty clusters link automatically: the time until all are linked, and until later changes are visible.

Each cluster is a real `peerd serve` on the loopback address. At the start, the first cluster has no links,
and each of the others has one link to the first cluster. Later one cluster leaves, one is renamed and one is
paused. All results are read from the page `/debug/mesh` of the seventh cluster. For another number of
clusters: `python -m bench.mesh 5`.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from bench.figures import Figures
from bench.startup import PEERD, cpu_seconds, free_ports, wait_ready

CLUSTERS = 20
_WATCHED = 7
_PATIENCE = 300.0

OWN = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: %(name)s-net}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-eastwest
  namespace: istio-eastwest
  labels: {istio.io/expose-istiod: "%(peer)d"}
spec:
  gatewayClassName: istio-eastwest
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners: [{name: mesh, port: 15008, protocol: HBONE, tls: {mode: Terminate}}]
"""
LINK = """\
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: first, namespace: istio-eastwest, labels: {topology.istio.io/cluster: c1}}
spec:
  gatewayClassName: istio-remote
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners:
  - {name: cross-network, port: 15008, protocol: HBONE, tls: {mode: Passthrough}}
  - {name: xds-tls, port: %d, protocol: TLS, tls: {mode: Passthrough}}
"""


class Cluster:
    def __init__(self, root: Path, number: int, first: "Cluster | None") -> None:
        self.name = self.id = f"c{number}"
        self._root = root
        self.xds, self.peer, self.http = free_ports(3)
        source = root / self.name / "manifests"
        source.mkdir(parents=True)
        text = OWN % {"name": self.name, "peer": self.peer}
        (source / "all.yaml").write_text(text + (LINK % first.peer if first else ""))

    def start(self, *flags: str) -> None:
        home = self._root / self.name
        self.process = subprocess.Popen(
            [
                str(PEERD), "serve", f"--source=dir:{home / 'manifests'}", f"--state-dir={home / 'state'}",
                f"--cluster-id={self.id}", f"--ca-dir={self._root / 'certs' / self.name}",
                f"--xds-addr=127.0.0.1:{self.xds}", f"--peer-addr=127.0.0.1:{self.peer}",
                f"--http-addr=127.0.0.1:{self.http}", "--linking=automatic", "--heartbeat-seconds=5",
                "--linking-expire-after=20s", "--log-level=error", *flags,
            ]
        )  # fmt: skip

    def stop(self) -> None:
        self.process.send_signal(signal.SIGCONT)
        self.process.terminate()
        self.process.wait()

    def mesh(self) -> dict[str, Any]:
        with urlopen(f"http://127.0.0.1:{self.http}/debug/mesh", timeout=30) as answer:
            return {row["cluster"]: row for row in json.load(answer)}


def seconds_until(happened: Callable[[], bool]) -> float:
    began = time.monotonic()
    while not happened():
        if time.monotonic() - began > _PATIENCE:
            return float("nan")
        time.sleep(0.5)
    return time.monotonic() - began


def main(count: int = CLUSTERS) -> int:
    figures = Figures("mesh")
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        names = [f"c{number}" for number in range(1, count + 1)]
        certs = [str(PEERD), "certs"]
        for command in (["root"], ["cluster", *names, "--root", str(root / "certs")]):
            subprocess.run(
                [*certs, *command, "--dir", str(root / "certs")], check=True, stdout=subprocess.DEVNULL
            )
        first = Cluster(root, 1, None)
        clusters = [first, *(Cluster(root, number, first) for number in range(2, count + 1))]
        # Do not watch any of the last three clusters, because `story` changes them.
        watched = clusters[min(_WATCHED, count - 3) - 1]
        try:
            for cluster in clusters:
                cluster.start()
            for cluster in clusters:
                wait_ready(cluster.process, cluster.http, _PATIENCE)
            story(figures, clusters, watched)
        finally:
            for cluster in clusters:
                cluster.stop()
    return figures.finish()


def story(figures: Figures, clusters: list[Cluster], watched: Cluster) -> None:

    def all_linked(*, but: str = "") -> bool:
        names = {each.id for each in clusters} - {but}
        shown = watched.mesh()
        return shown.keys() == names and all(
            row["heard"] and names - {name} == set(row["live"]) and not row["broken"]
            for name, row in shown.items()
        )

    before = sum(cpu_seconds(each.process.pid) for each in clusters)
    figures.figure("full-mesh", seconds_until(all_linked), "s", at_most=60.0)
    # On a busy machine, CPU time is more reliable than wall time.
    used = sum(cpu_seconds(each.process.pid) for each in clusters) - before
    figures.figure("cpu-full-mesh", used, "core-s")
    left, renamed, cut = clusters[-1], clusters[-2], clusters[-3]
    left.stop()
    left.start("--linking=manual")
    figures.figure("left", seconds_until(lambda: all_linked(but=left.id)), "s", at_most=60.0)
    renamed.stop()
    renamed.id = "renamed"
    renamed.start()
    figures.figure("renamed", seconds_until(lambda: all_linked(but=left.id)), "s", at_most=60.0)
    cut.process.send_signal(signal.SIGSTOP)
    figures.figure("unknown", seconds_until(lambda: not watched.mesh()[cut.id]["heard"]), "s", at_most=60.0)
    cut.process.send_signal(signal.SIGCONT)
    figures.figure("returned", seconds_until(lambda: all_linked(but=left.id)), "s", at_most=60.0)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
