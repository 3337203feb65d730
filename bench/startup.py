"""Start-up time of `peerd serve`, compared with the time of `import grpc`, and its CPU use when idle.

Three kinds of start are measured: without peers, with twenty peers that are not dialled, and with twenty
unreachable peers. The third kind must be as fast as the second. The state directory is always empty. Each
start is a separate process, and uses only public flags.
"""

import compileall
import contextlib
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import peerd
from bench.figures import Figures, quantile

ROUNDS = 7
IDLE_SECONDS = 10.0
PEERD = Path(sys.executable).parent / "peerd"

MANIFESTS = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: bench}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop, labels: {solo.io/service-scope: global}}
spec: {clusterIP: 10.1.0.1, selector: {app: web}, ports: [{port: 80}]}
"""
POD = """\
---
apiVersion: v1
kind: Pod
metadata:
  name: web-%d
  namespace: shop
  labels: {app: web}
  annotations: {ambient.istio.io/redirection: enabled}
spec: {nodeName: node}
status: {phase: Running, podIP: 10.0.0.%d, conditions: [{type: Ready, status: "True"}]}
"""
PEER = """\
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-%d
  namespace: istio-system
  labels: {topology.istio.io/network: network-%d, topology.istio.io/cluster: cluster-%d}
spec:
  gatewayClassName: istio-remote
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners: [{name: xds-tls, port: %d, protocol: TLS, tls: {mode: Passthrough}}]
"""


def main() -> int:
    figures = Figures("startup")
    with tempfile.TemporaryDirectory() as folder, unreachable() as port:
        root = Path(folder)
        make_cas(root)
        plain = MANIFESTS + "".join(POD % (n, n) for n in range(1, 21))
        peers = plain + "".join(PEER % (n, n, n, port) for n in range(20))
        imports, without, off, unreached = [], [], [], []
        # Alternate the measurements, so that other load on the machine affects all of them equally.
        for _ in range(ROUNDS):
            imports.append(import_grpc())
            without.append(start(root, plain)[0])
            off.append(start(root, peers, "--peering=off")[0])
            unreached.append(start(root, peers)[0])
        _, idle = start(root, plain, idle=IDLE_SECONDS)
    baseline = quantile(imports, 0.5)
    figures.quantile("import-grpc", imports, 0.5, "s")
    figures.quantile("ready", without, 0.5, "s")
    figures.figure("ready-over-import-grpc", quantile(without, 0.5) / baseline, "x", at_most=4.0)
    figures.quantile("ready-peers-off", off, 0.5, "s")
    figures.quantile("ready-peers-unreachable", unreached, 0.5, "s")
    # Both runs have the same objects. If peerd waited for even one dial, it would far exceed this limit.
    figures.figure(
        "ready-unreachable-over-off", quantile(unreached, 0.5) / quantile(off, 0.5), "x", at_most=1.2
    )
    figures.figure("idle", idle * 100, "%core", within=1.0)
    return figures.finish()


def make_cas(root: Path) -> None:
    """Create a root and one cluster's CA with `peerd certs`. Benchmarks call this first."""
    # Compile bytecode, as `pip install` of a wheel does. An editable install may have no bytecode.
    compileall.compile_dir(Path(peerd.__file__).parent, quiet=1)
    run = [str(PEERD), "certs"]
    subprocess.run([*run, "root", "--dir", str(root / "certs")], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(
        [*run, "cluster", "bench", "--root", str(root / "certs"), "--dir", str(root / "certs")],
        check=True,
        stdout=subprocess.DEVNULL,
    )


@contextlib.contextmanager
def unreachable() -> Iterator[int]:
    """Yield a port that refuses connections. The port stays bound, so that no other program takes it."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


def import_grpc() -> float:
    started = time.perf_counter()
    subprocess.run([sys.executable, "-c", "import grpc"], check=True)
    return time.perf_counter() - started


def free_ports(count: int) -> list[int]:
    """Ports that were free a moment ago."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]


def start(root: Path, manifests: str, *flags: str, idle: float = 0.0) -> tuple[float, float]:
    """Start peerd. Return the seconds until it is ready, and the share of a core that it uses when idle."""
    source, state = root / "manifests", root / "state"
    shutil.rmtree(state, ignore_errors=True)
    source.mkdir(exist_ok=True)
    (source / "all.yaml").write_text(manifests)
    # Make the file look old, so that peerd reads it without waiting for more writes.
    os.utime(source / "all.yaml", (0, 1))
    xds, peer, http = free_ports(3)
    command = [
        str(PEERD), "serve", "--source", f"dir:{source}", "--cluster-id", "bench",
        "--ca-dir", str(root / "certs" / "bench"), "--state-dir", str(state),
        "--xds-addr", f"127.0.0.1:{xds}", "--peer-addr", f"127.0.0.1:{peer}",
        "--http-addr", f"127.0.0.1:{http}", "--log-level", "error", *flags,
    ]  # fmt: skip
    started = time.perf_counter()
    process = subprocess.Popen(command)
    try:
        wait_ready(process, http)
        ready = time.perf_counter() - started
        share = 0.0
        if idle:
            time.sleep(2.0)  # let the remaining start-up work finish
            before = cpu_seconds(process.pid)
            time.sleep(idle)
            share = (cpu_seconds(process.pid) - before) / idle
        return ready, share
    finally:
        process.terminate()
        process.wait(15)


def wait_ready(process: subprocess.Popen[bytes], port: int, seconds: float = 30.0) -> None:
    began = time.monotonic()
    while (elapsed := time.monotonic() - began) < seconds:
        if process.poll() is not None:
            raise SystemExit(f"peerd serve ended with code {process.returncode}")
        with contextlib.suppress(OSError):  # not listening yet, or 503
            urlopen(f"http://127.0.0.1:{port}/ready", timeout=1).close()
            return
        time.sleep(max(0.005, elapsed / 100))  # pause, because each request slows peerd's start
    raise SystemExit(f"peerd serve was not ready within {seconds:.0f} s")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
