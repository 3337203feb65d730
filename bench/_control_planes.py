"""Starts a peerd or a real istiod on an API server."""

import os
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import aiohttp
import yaml

from bench._peerd import PEERD, cpu_seconds, free_ports, wait_ready
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.bare_istiod import istiod

_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class Running:
    """One control plane. It serves `/ready` on port *http*, and xDS on the ports *plain* and *tls*."""

    def __init__(
        self,
        command: list[str],
        http: int,
        plain: int,
        tls: int,
        environment: Mapping[str, str] | None = None,
        *,
        monitoring: int = 0,
    ) -> None:
        self._monitoring = monitoring or http
        self.http, self.plain, self.tls = http, plain, tls
        self.started = time.monotonic()
        self.process = subprocess.Popen(command, env=environment)
        try:
            wait_ready(self.process, self.http, 300.0)
        except BaseException:
            self.stop()
            raise
        self.ready_seconds = time.monotonic() - self.started
        self.ready_cpu = cpu_seconds(self.process.pid)

    def mib(self, what: str) -> float:
        """Return `VmRSS` (current memory) or `VmHWM` (peak memory)."""
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return int(next(line.split()[1] for line in lines if line.startswith(f"{what}:"))) / 1024

    async def metric(self, name: str) -> float:
        """Return the sum over all labels."""
        lines = (await self._page("/metrics")).decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))

    async def live_heap(self) -> float:
        """Let istiod collect its garbage, and return the MiB that remain. They vary less than `VmRSS`."""
        await self._page("/debug/pprof/heap?gc=1")
        return await self.metric("go_memstats_heap_alloc_bytes") / (1 << 20)

    async def _page(self, path: str) -> bytes:
        url = f"http://127.0.0.1:{self._monitoring}{path}"
        async with aiohttp.request("GET", url, raise_for_status=True) as answer:
            return await answer.read()

    def stop(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(20)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


def run_peerd(
    root: Path,
    access: Path | ApiServer,
    cluster: str = "bench",
    peer: int = 0,
    flags: Sequence[str] = (),
    *,
    program: Sequence[str] = (),
) -> Running:
    """Start a peerd with an empty state directory, like a new Pod. It serves its peers on the port *peer*.

    *access* is a kubeconfig, or the API server of a peerd that runs as in a Pod. That needs root, but only
    then is the memory right: a kubeconfig costs 35 MiB. *program* replaces the command `peerd`.
    """
    source, prefix = (f"kube:{access}", []) if isinstance(access, Path) else ("kube", _as_in_a_pod(access))
    xds, any_port, web, plain = free_ports(4)
    usual = [
        f"--source={source}", f"--cluster-id={cluster}", f"--ca-dir={root / 'certs' / cluster}",
        f"--state-dir={tempfile.mkdtemp(dir=root)}", f"--xds-addr=127.0.0.1:{xds}",
        f"--peer-addr=127.0.0.1:{peer or any_port}", f"--http-addr=127.0.0.1:{web}",
        f"--insecure-plaintext-addr=127.0.0.1:{plain}", "--log-level=warning",
    ]  # fmt: skip
    by_name = {flag.partition("=")[0]: flag for flag in (*usual, *flags)}
    command = [*prefix, *(program or [str(PEERD)]), "serve", *by_name.values()]
    return Running(command, web, plain, xds)


def _as_in_a_pod(server: ApiServer) -> list[str]:
    """Return a command that gives its arguments a Pod's service account, and the variables of the image."""
    account = Path(tempfile.mkdtemp(dir=server.root))
    (account / "token").write_text(server.token(SYSTEM, "peerd", seconds=24 * 3600))
    (account / "ca.crt").write_bytes(server.ca.read_bytes())
    setup = f'mount -t tmpfs none /var/run && mkdir -p {_ACCOUNT} && cp "$0"/* {_ACCOUNT} && exec "$@"'
    return [
        "unshare", "--mount", "sh", "-c", setup, str(account), "env", "MALLOC_MMAP_THRESHOLD_=131072",
        "KUBERNETES_SERVICE_HOST=127.0.0.1", f"KUBERNETES_SERVICE_PORT={server.port}",
    ]  # fmt: skip


def run_istiod(root: Path, kubeconfig: Path, cluster: str = "bench", **flags: str) -> Running:
    """Start the istiod that ISTIOD names. It serves only ztunnels. *flags* are more of its variables."""
    web, plain, tls, monitoring = free_ports(4)
    mesh = root / "mesh.yaml"
    mesh.write_text(yaml.safe_dump(istiod.MESH))
    arguments = istiod.arguments(kubeconfig, cluster, mesh, (web, plain, tls, monitoring))
    command = [os.environ["ISTIOD"], *arguments, "--log_output_level=all:error"]
    environment = {**os.environ, **istiod.ENVIRONMENT, "ROOT_CA_DIR": str(root / "certs" / cluster), **flags}
    return Running(command, web, plain, tls, environment, monitoring=monitoring)
