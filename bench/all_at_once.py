"""One peerd at its full design load: 50,000 Pods, 1,000 ztunnels, 1,999 peers with 100 services each.

Each peer has a link in both directions, and all peers export the same 100 names. Once per second, a peer
changes one of its services. The benchmark measures how long the change takes to reach the last ztunnel. It
also measures peerd's CPU use, and the longest time for which peerd's event loop is blocked. Two ztunnels use
plaintext, and all others use TLS. `python -m bench.all_at_once 1000 20 10` sets other numbers of Pods,
ztunnels and peers.
"""

import asyncio
import gc
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench import _kube_cluster as cluster
from bench._peerd import cpu_seconds, free_ports, make_cas, wait_ready
from bench._peers import PORT, address
from bench._processes import Helper
from bench.figures import Figures
from bench.peering import GATEWAY, SEED, SERVICES, Latencies, resident, serve
from peerd.identity.local_tokens import make_issuer, service_account_token

ZTUNNELS, PEERS = 1_000, 1_999
CHANGES = 120  # one a second
_FILE_OBJECTS = 10_000


def write_cluster(source: Path, pods: int) -> None:
    source.mkdir()
    few = min(1_000, pods)
    objects = [each for kind in cluster.manifests(few, few, pods) for each in kind]
    for start in range(0, len(objects), _FILE_OBJECTS):
        items = objects[start : start + _FILE_OBJECTS]
        path = source / f"cluster-{start}.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        os.utime(path, (0, 1))  # make the file look old, so that peerd does not wait for more writes


async def synced(port: int, workloads: int) -> tuple[Latencies, asyncio.Future[None]]:
    ztunnel = Latencies(port)
    following = asyncio.ensure_future(ztunnel.run())
    await ztunnel.until(workloads, 900, following)
    return ztunnel, following


async def measure(
    figures: Figures,
    pid: int,
    peers: Helper,
    pings: Helper,
    *,
    plain: int,
    workloads: int,
    connect_others: Callable[[dict[str, str]], None],
) -> None:
    """Connect the ztunnels, then change a service every second. *plain* is peerd's port without TLS."""
    pings.ask("start", port=plain)
    ztunnel, first = await synced(plain, workloads)
    figures.quantile("hold-p99-while-peers-connect", pings.ask("stop")["milliseconds"], 0.99, "ms")
    await asyncio.to_thread(connect_others, ztunnel.versions)
    pings.ask("start", port=plain)
    ztunnel, last = await synced(plain, workloads)  # this stream is the newest, so it is served last
    figures.quantile("hold-for-new-ztunnel", pings.ask("stop")["milliseconds"], 1.0, "ms")
    gc.freeze()  # otherwise garbage collection in this process adds to the latency
    await asyncio.sleep(10)
    figures.begin()
    before, began = cpu_seconds(pid), time.monotonic()
    pings.ask("start", port=plain)
    sent = (await asyncio.to_thread(peers.ask, "change", rate=1, seconds=CHANGES, seed=SEED))["sent"]
    await asyncio.sleep(2)
    holds = pings.ask("stop")["milliseconds"]
    used = (cpu_seconds(pid) - before) / (time.monotonic() - began)
    took = ztunnel.milliseconds(sent)
    figures.figure("changes-seen", len(took) / len(sent) * 100, "%", at_least=100.0)
    figures.quantile("change-p50", took, 0.5, "ms")
    figures.quantile("change-p99", took, 0.99, "ms", within=150.0)
    figures.figure("cpu", used * 100, "%core", within=40.0)
    figures.quantile("longest-hold", holds, 1.0, "ms", within=100.0)
    figures.figure("rss", resident(pid), "MiB")
    first.cancel()
    last.cancel()
    await asyncio.gather(first, last, return_exceptions=True)


def main(pods: int = cluster.PODS, ztunnels: int = ZTUNNELS, peers: int = PEERS) -> int:
    figures = Figures("all-at-once", SEED)
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        make_cas(root)
        write_cluster(root / "manifests-all", pods)
        issuer = make_issuer()
        (root / "jwks.json").write_bytes(issuer.jwks)
        os.environ["PEERD_JWKS_FILE"] = str(root / "jwks.json")
        helper = Helper("bench._peers")
        pings = Helper("bench._holds")
        others = Helper("bench._tls_ztunnels", str(root / "certs" / "bench" / "root-cert.pem"))

        def connect_others(versions: dict[str, str]) -> None:
            helper.ask("dial", root=str(root / "certs"), peers=peers, port=peer)
            token = service_account_token(issuer, "istio-system", "ztunnel", time.time())
            others.ask("connect", port=xds, count=ztunnels - 2, token=token, versions=versions)

        process = None
        try:
            helper.ask("serve", root=str(root / "certs"), peers=peers, names=SERVICES, distinct=False)
            links = "".join(GATEWAY % (n, n, n, address(n), PORT) for n in range(peers))
            xds, peer, web, plain = free_ports(4)
            process = serve(root, links, "all", (xds, peer, web, plain))
            wait_ready(process, web, 600.0)
            asyncio.run(
                measure(
                    figures,
                    process.pid,
                    helper,
                    pings,
                    plain=plain,
                    workloads=pods + peers * SERVICES,
                    connect_others=connect_others,
                )
            )
            arrivals = sum(map(len, others.ask("arrivals")["arrivals"].values()))
            figures.figure("messages", arrivals / (ztunnels - 2), "for each ztunnel", at_least=CHANGES)
        finally:
            others.stop()
            pings.stop()
            if process is not None:
                process.kill()
                process.wait()
            helper.stop()
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
