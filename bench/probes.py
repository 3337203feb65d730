"""What probes cost at rest with 10 peers that all serve 500 names, and how soon they find dead workloads.

The reference is the same peerd with `--probe-failover=off`, which probes only gateways. The CPU time is that
of the whole process. The bytes are those of TLS in both directions, without the headers of TCP and IP.
"""

import os
import sys
import tempfile
import time
from pathlib import Path
from urllib.request import urlopen

from bench._peerd import cpu_seconds, free_ports, make_cas, wait_ready
from bench._peers import PORT, address
from bench._processes import Helper
from bench.figures import Figures
from bench.peering import GATEWAY, HEAD, serve

PEERS = 10
NAMES = 500
SECONDS = 30
_SETTLE_SECONDS = 15


def measure(root: Path, figures: Figures, helper: Helper, manifests: str, *, workloads: bool) -> None:
    kind = "workloads" if workloads else "gateways-only"
    os.environ["PEERD_PROBE_FAILOVER"] = "on" if workloads else "off"
    xds, peer, http, plain = free_ports(4)
    process = serve(root, manifests, kind, (xds, peer, http, plain))
    try:
        wait_ready(process, http)
        time.sleep(_SETTLE_SECONDS)
        figures.begin()
        before, cpu = helper.ask("count"), cpu_seconds(process.pid)
        time.sleep(SECONDS)
        after, cpu = helper.ask("count"), cpu_seconds(process.pid) - cpu
        figures.figure(f"cpu-{kind}", 100 * cpu / SECONDS, "%core", within=4.0)
        figures.figure(f"bytes-{kind}", (after["bytes"] - before["bytes"]) / SECONDS / 1024, "KiB/s")
        if workloads:
            figures.figure("tunnels", (after["probes"] - before["probes"]) / SECONDS, "/s", at_most=3.0)
            figures.figure("names-moved-at-rest", moved(http), "names", at_most=0)
            helper.ask("stop workloads", peer=0)
            began = time.monotonic()
            while moved(http) < NAMES and time.monotonic() - began < SECONDS:
                time.sleep(0.25)
            figures.figure("all-names-moved", time.monotonic() - began, "s", at_most=10.0)
    finally:
        process.kill()
        process.wait()


def moved(port: int) -> float:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as page:
        return sum(float(line.split()[-1]) for line in page if line.startswith(b"peerd_peer_moved_names{"))


def main() -> int:
    figures, helper = Figures("probes"), Helper("bench._probed_peers")
    with tempfile.TemporaryDirectory() as folder:
        root, certs, manifests = Path(folder), f"{folder}/certs", HEAD
        try:
            make_cas(root)
            helper.ask("serve", root=certs, peers=PEERS, names=NAMES, distinct=False)
            for n in range(PEERS):
                port = helper.ask("gateway", root=certs, peer=n)["address"].rpartition(":")[2]
                manifests += (GATEWAY % (n, n, n, address(n), PORT)).replace("15008", port)
            for workloads in (False, True):
                measure(root, figures, helper, manifests, workloads=workloads)
        finally:
            helper.stop()
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main())
