"""Pushes to 1,000 ztunnels: CPU, memory and latency beside a bare grpc.aio server, and reconnecting.

The servers and the clients run in separate processes. Each client has its own TLS connection. The bare server
only sends a response and waits for the ACK. In one run, peerd and the bare server are measured in turn.
"""

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench._processes import Helper
from bench.figures import Figures
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.ca_create import ensure_self_signed
from peerd.identity.own_certificate import server_certificate, server_names

ROUNDS = 5
SECONDS = 6
STREAMS = 1_000


@contextmanager
def server(kind: str, folder: str) -> Iterator[tuple[Helper, str]]:
    helper = Helper("bench._fanout_server", kind, folder)
    try:
        yield helper, str(helper.ask("start")["address"])
    finally:
        helper.stop()


@contextmanager
def load(folder: str, module: str = "bench._fanout_clients") -> Iterator[Helper]:
    helper = Helper(module, folder)
    try:
        yield helper
    finally:
        helper.stop()


def cpu(figures: Figures, folder: str) -> None:
    per_message: dict[str, list[float]] = {"peerd": [], "bare": []}
    ages: dict[str, list[float]] = {"peerd": [], "bare": []}
    memory: dict[str, float] = {}
    with (
        server("peerd", folder) as peerd,
        server("bare", folder) as bare,
        load(f"{folder}/roots.pem", "bench._tls_ztunnels") as to_peerd,
        load(f"{folder}/roots.pem", "bench._tls_ztunnels") as to_bare,
    ):
        ends = {"peerd": (peerd, to_peerd), "bare": (bare, to_bare)}
        for name, ((helper, address), clients) in ends.items():
            before = helper.ask("usage")["rss"]
            clients.ask("connect", port=int(address.rpartition(":")[2]), count=STREAMS, token="")
            helper.ask("churn", rate=1, seconds=2)  # warm up
            clients.ask("ages")
            memory[name] = (helper.ask("usage")["rss"] - before) / STREAMS / 1024
        for _ in range(ROUNDS):
            for name, ((helper, _address), clients) in ends.items():
                spent = helper.ask("churn", rate=1, seconds=SECONDS)
                per_message[name].append(spent["cpu"] / spent["pushes"] * 1e6)
                ages[name] += clients.ask("ages")["ages"]
                size = spent["bytes"] / spent["pushes"]
                print(f"  {name}: {per_message[name][-1]:.0f} us a message of {size:.0f} bytes")
    for name, samples in per_message.items():
        figures.quantile(f"fanout.cpu.{name}", samples, 0.5, "us/message")
    figures.figure("fanout.rss.bare", memory["bare"], "KiB/stream")
    figures.figure("fanout.rss.peerd", memory["peerd"], "KiB/stream", at_most=60.0)
    for share, name in ((0.5, "p50"), (0.99, "p99")):
        figures.quantile(f"fanout.latency.bare.{name}", ages["bare"], share, "ms")
        figures.quantile(f"fanout.latency.peerd.{name}", ages["peerd"], share, "ms", within=150.0)


def reconnect(figures: Figures, folder: str) -> None:
    """Measure what is sent when 1,000 up-to-date clients reconnect at once. Each has 5,000 resources."""
    with server("peerd", folder) as (helper, address), load(folder) as clients:
        helper.ask("fill", count=5_000)
        first = clients.ask("connect", address=address, count=1)["first_bytes"]
        clients.ask("close")
        before = helper.ask("usage")
        answer = clients.ask("connect", address=address, count=STREAMS, resume=True)
        after = helper.ask("usage")
        figures.figure("fanout.reconnect.seconds", answer["seconds"], "s", within=12.0)
        figures.figure("fanout.reconnect.cpu", (after["cpu"] - before["cpu"]) / STREAMS * 1e3, "ms/client")
        share = answer["first_bytes"] / (first * STREAMS) * 100
        figures.figure("fanout.reconnect.bytes", share, "%", at_most=1.0)


def main() -> int:
    # Use the grpcio settings that need the least CPU. Without them, a message needs a third more CPU time.
    os.environ["GRPC_EXPERIMENTS"] = "-event_engine_listener,-event_engine_client"
    figures = Figures("fanout")
    with tempfile.TemporaryDirectory() as folder:
        certificates(Path(folder))
        cpu(figures, folder)
        reconnect(figures, folder)
    return figures.finish()


def certificates(folder: Path) -> None:
    bundle = load_bundle(ensure_self_signed(folder / "ca", "bench", time.time()), time.time())
    own = server_certificate(bundle, server_names("istio-system"), time.time())
    (folder / "roots.pem").write_bytes(bundle.roots_pem)
    (folder / "chain.pem").write_bytes(own.certificate_chain)
    (folder / "key.pem").write_bytes(own.private_key)
