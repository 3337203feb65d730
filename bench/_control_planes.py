"""Starts a peerd or a real istiod on an API server."""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench._peerd import PEERD, cpu_seconds, free_ports, wait_ready

_MESH = """\
rootNamespace: istio-system
trustDomain: cluster.local
serviceScopeConfigs:
  - {scope: GLOBAL, servicesSelector: {matchLabels: {istio.io/global: "true"}}}
"""
_ALONE = "PEERD_BENCH_ALONE"


class Running:
    """One control plane. It serves `/ready` on port *http*, and xDS on the ports *plain* and *tls*."""

    def __init__(
        self,
        command: list[str],
        http: int,
        plain: int,
        tls: int,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self.http, self.plain, self.tls = http, plain, tls
        self.started = time.monotonic()
        self.process = subprocess.Popen(command, env=environment)
        try:
            wait_ready(self.process, self.http, 120.0)
        except BaseException:
            self.stop()
            raise
        self.ready_seconds = time.monotonic() - self.started
        self.ready_cpu = cpu_seconds(self.process.pid)

    def mib(self, what: str) -> float:
        """Return `VmRSS` (current memory) or `VmHWM` (peak memory)."""
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return int(next(line.split()[1] for line in lines if line.startswith(f"{what}:"))) / 1024

    def stop(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(20)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


def run_peerd(root: Path, kubeconfig: Path, cluster: str = "bench", peer: int = 0) -> Running:
    """Start a peerd with an empty state directory, like a new Pod. It serves its peers on the port *peer*."""
    xds, any_port, web, plain = free_ports(4)
    command = [
        str(PEERD), "serve", "--source", f"kube:{kubeconfig}", "--cluster-id", cluster,
        "--ca-dir", str(root / "certs" / cluster), "--state-dir", tempfile.mkdtemp(dir=root),
        "--xds-addr", f"127.0.0.1:{xds}", "--peer-addr", f"127.0.0.1:{peer or any_port}",
        "--http-addr", f"127.0.0.1:{web}", "--insecure-plaintext-addr", f"127.0.0.1:{plain}",
        "--log-level", "warning",
    ]  # fmt: skip
    return Running(command, web, plain, xds)


def run_istiod(root: Path, kubeconfig: Path, cluster: str = "bench", **flags: str) -> Running:
    """Start the istiod that ISTIOD names. It serves only ztunnels. *flags* are more of its variables."""
    web, plain, tls, monitoring = free_ports(4)
    (root / "mesh.yaml").write_text(_MESH)
    command = [
        os.environ["ISTIOD"], "discovery", f"--kubeconfig={kubeconfig}", f"--clusterID={cluster}",
        "--namespace=istio-system", f"--meshConfig={root / 'mesh.yaml'}", f"--httpAddr=127.0.0.1:{web}",
        "--httpsAddr=", f"--grpcAddr=127.0.0.1:{plain}", f"--secureGRPCAddr=127.0.0.1:{tls}",
        f"--monitoringAddr=127.0.0.1:{monitoring}", "--ctrlz_port=0", "--log_output_level=all:error",
    ]  # fmt: skip
    environment = {
        "PILOT_ENABLE_AMBIENT": "true",
        "POD_NAMESPACE": "istio-system",
        "POD_NAME": "istiod",
        "ROOT_CA_DIR": str(root / "certs" / cluster),
        "CLOUD_PLATFORM": "none",  # istiod must not look for a cloud's metadata server
    }
    return Running(command, web, plain, tls, {**os.environ, **environment, **flags})


def prepare_for_istiod(module: str, arguments: Sequence[int]) -> None:
    """Exit unless ISTIOD is set. Then run the benchmark *module* again, in a network namespace of its own.

    So istiod cannot reach a cloud's metadata server. Making the namespace needs root.
    """
    if not os.access(os.environ.get("ISTIOD", ""), os.X_OK):
        sys.exit("set ISTIOD to the path of Istio's program pilot-discovery")
    if _ALONE not in os.environ:
        command = [sys.executable, "-m", module, *map(str, arguments)]
        setup = 'ip link set lo up && exec "$@"'
        os.environ[_ALONE] = "1"
        os.execvp("unshare", ["unshare", "--net", "sh", "-c", setup, "sh", *command])
