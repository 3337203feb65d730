"""`peerd serve` with one fault, started by `peerd demo --serve-command "… broken_serve.py FAULT"`.

Each fault changes one function, flag or file.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

PATIENCE = 20  # seconds; enough to start several processes on a busy machine


def no_failover(cluster: str) -> None:
    """Calls stay with a dead peer until it is stale, which takes longer than the demo waits."""
    sys.argv.append("--probe-failover=off")


def nobody_answers(cluster: str) -> None:
    """West's gateway gets no endpoints."""
    if cluster != "west":
        return
    import msgspec

    from peerd.gateway import envoy_clusters

    real = envoy_clusters.encode_endpoints
    envoy_clusters.encode_endpoints = lambda endpoints: real(msgspec.structs.replace(endpoints, places=()))


def wrong_ca(cluster: str) -> None:
    """West signs with an intermediate CA that was issued by a different root."""
    if cluster != "west":
        return
    from peerd.identity import ca_create

    directory = _flag("--state-dir").with_name("other-ca")
    if not directory.exists():
        root = ca_create.make_root("somebody else", time.time())
        ca_create.write_new(directory, ca_create.make_cluster_ca(root, cluster, time.time()))
    _replace("--ca-dir", str(directory))


def wrong_network(cluster: str) -> None:
    """The network label of west's system namespace differs from the one on east's Gateway for west."""
    if cluster != "west":
        return
    path = Path(str(_flag("--source")).removeprefix("dir:")) / "cluster.yaml"
    label = "topology.istio.io/network: "
    path.write_text(path.read_text().replace(f"{label}west-net", f"{label}typo-net"))


def dead_peer(cluster: str) -> None:
    if cluster == "west":
        sys.exit(3)


FAULTS = (
    no_failover,
    nobody_answers,
    wrong_ca,
    wrong_network,
    dead_peer,
)


def _flag(name: str) -> Path:
    (value,) = [each.partition("=")[2] for each in sys.argv if each.startswith(f"{name}=")]
    return Path(value)


def _replace(name: str, value: str) -> None:
    sys.argv = [f"{name}={value}" if each.startswith(f"{name}=") else each for each in sys.argv]


def main() -> None:
    faults = {fault.__name__.replace("_", "-"): fault for fault in FAULTS}
    fault = faults[sys.argv.pop(1)]
    fault(str(_flag("--cluster-id")))
    from peerd.cli.main import main as peerd

    peerd(["serve", *sys.argv[1:]], prog_name="peerd")


def demo_with(fault: str, *options: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run `peerd demo` with one fault. Each step of the demo may take `PATIENCE` seconds."""
    command = [sys.executable, "-m", "peerd.cli.main", "demo", *options]
    if "--patience" not in options:
        command += ["--patience", str(PATIENCE)]
    if fault:
        command += ["--serve-command", f"{sys.executable} {Path(__file__)} {fault}"]
    environment = {**os.environ, "COLUMNS": "200", **environment}
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False, env=environment)


if __name__ == "__main__":
    main()
