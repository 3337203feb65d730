"""Pushes to many ztunnels: CPU, memory, latency, reconnects, cold starts; compared with bare grpc.aio.

The servers and the clients run in separate processes. Each client has its own TLS connection. The bare server
only sends a response and waits for the ACK. In one run, peerd and the bare server are measured in turn.
`python -m bench.fanout PART...` runs only some parts.
"""

import os
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

from bench._fanout_server import resource
from bench._processes import Command, Helper
from bench.figures import Figures, quantile
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.ca_create import ensure_self_signed
from peerd.identity.own_certificate import server_certificate, server_names
from peerd.limits import ACK_OVERDUE_S
from peerd.model.resource import ADDRESS
from peerd.xds.core.messages import delta_request, parse_delta_request
from peerd.xds.core.names import Interest
from peerd.xds.core.rules import TypeRules
from peerd.xds.core.server import DeltaServer
from peerd.xds.core.store import ResourceStore
from tests.support.rigs.delta import Missing

ROUNDS = 5
SECONDS = 6
STREAMS = 1_000
WINDOW_MS = 10.0
MIB = 1024 * 1024

PARTS = ("cpu", "latency", "reconnect", "versions", "differing", "withheld", "cold")


@contextmanager
def server(kind: str, folder: str) -> Iterator[tuple[Helper, str]]:
    helper = Helper("bench._fanout_server", kind, folder)
    try:
        yield helper, str(helper.ask("start")["address"])
    finally:
        helper.stop()


@contextmanager
def load(folder: str, module: str = "bench._fanout_clients", *, nice: int = 0) -> Iterator[Helper]:
    helper = Helper(module, folder, nice=nice)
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
    ratios = [p / b for p, b in zip(per_message["peerd"], per_message["bare"], strict=True)]
    figures.figure(
        "fanout.cpu.bare", statistics.median(per_message["bare"]), "us/message", samples=per_message["bare"]
    )
    figures.figure(
        "fanout.cpu.peerd",
        statistics.median(per_message["peerd"]),
        "us/message",
        samples=per_message["peerd"],
    )
    figures.figure(
        "fanout.cpu.ratio",
        statistics.median(per_message["peerd"]) / statistics.median(per_message["bare"]),
        "x",
        at_most=0.8,
        samples=ratios,
    )
    figures.figure("fanout.rss.bare", memory["bare"], "KiB/stream")
    figures.figure("fanout.rss.peerd", memory["peerd"], "KiB/stream")
    figures.figure("fanout.rss.ratio", memory["peerd"] / memory["bare"], "x", at_most=1.2)
    for share, name in ((0.5, "p50"), (0.99, "p99")):
        base = quantile(ages["bare"], share)
        figures.figure(f"fanout.latency.1000x1.bare.{name}", base, "ms", samples=ages["bare"])
        figures.quantile(
            f"fanout.latency.1000x1.{name}", ages["peerd"], share, "ms", at_most=1.3 * base + WINDOW_MS
        )


def latency(figures: Figures, folder: str) -> None:
    with (
        server("peerd", folder) as (peerd, peerd_address),
        server("bare", folder) as (bare, bare_address),
        load(folder) as to_peerd,
        load(folder) as to_bare,
    ):
        to_peerd.ask("connect", address=peerd_address, count=20)
        to_bare.ask("connect", address=bare_address, count=20)
        for rate in (1, 10, 100, 1000):
            seconds = 20 if rate == 1 else 8
            peerd.ask("churn", rate=rate, seconds=seconds)
            ages = to_peerd.ask("ages")["ages"]
            # Above 100 changes per second peerd merges changes, so the bare server must merge them too.
            messages = min(rate, 90)
            bare.ask("churn", rate=messages, seconds=seconds, merge=max(1, rate // messages))
            base = quantile(to_bare.ask("ages")["ages"], 0.99)
            figures.quantile(f"fanout.latency.20x{rate}.p50", ages, 0.5, "ms", within=15.0)
            figures.quantile(f"fanout.latency.20x{rate}.p99", ages, 0.99, "ms", at_most=max(60.0, 4 * base))


def reconnect(figures: Figures, folder: str) -> None:
    """Measure what is sent when 1,000 up-to-date clients reconnect at once. Each has 5,000 resources."""
    with server("peerd", folder) as (helper, address), load(folder) as clients:
        helper.ask("fill", count=5_000)
        first = clients.ask("connect", address=address, count=1)["first_bytes"]
        clients.ask("close")
        before = helper.ask("usage")
        answer = clients.ask("connect", address=address, count=STREAMS, resume=True)
        after = helper.ask("usage")
        figures.figure("fanout.reconnect.seconds", answer["seconds"], "s")
        figures.figure("fanout.reconnect.cpu", (after["cpu"] - before["cpu"]) / STREAMS * 1e3, "ms/client")
        share = answer["first_bytes"] / (first * STREAMS) * 100
        figures.figure("fanout.reconnect.bytes", share, "%", at_most=1.0)


def versions(figures: Figures, folder: str) -> None:
    """Reconnect 50 up-to-date clients with 50,000 resources each, while one more client receives pushes."""
    costs: dict[str, list[float]] = {"peerd": [], "parsing": []}
    ages: list[float] = []
    with (
        server("peerd", folder) as peerd,
        server("parsing", folder) as parsing,
        load(folder, nice=10) as clients,
        load(folder) as other,
    ):
        peerd[0].ask("fill", count=50_000)
        clients.ask("connect", address=peerd[1], count=1)  # learns the versions
        clients.ask("close")
        other.ask("connect", address=peerd[1], count=1)
        for _ in range(3):
            for name, (helper, address) in (("peerd", peerd), ("parsing", parsing)):
                if name == "peerd":
                    helper.ask("churn-on", rate=20)
                    time.sleep(0.5)
                    other.ask("ages")
                before = helper.ask("usage")["cpu"]
                clients.ask("connect", address=address, count=50, resume=True)
                costs[name].append((helper.ask("usage")["cpu"] - before) / 50 * 1e3)
                if name == "peerd":
                    ages += other.ask("ages")["ages"]
                    helper.ask("churn-off")
                clients.ask("close")
                time.sleep(1)
    for name, samples in costs.items():
        figures.figure(f"fanout.versions.{name}", statistics.median(samples), "ms/client", samples=samples)
    ratio = statistics.median(costs["peerd"]) / statistics.median(costs["parsing"])
    figures.figure("fanout.versions.ratio", ratio, "x", at_most=2.0)
    figures.quantile("fanout.versions.other.p99", ages, 0.99, "ms", within=60.0)


def differing(figures: Figures, _folder: str) -> None:
    """Measure the longest step when a client reconnects, and half of its 50,000 resources are outdated."""
    store = ResourceStore((ADDRESS,), "bench")
    store.commit(resource(f"pod-{number}", number.to_bytes(200)) for number in range(50_000))
    store.close_window()
    held = {
        name: each.version
        for name in store.collection(ADDRESS).names()
        if (each := store.collection(ADDRESS).get(name))
    }
    request = delta_request(ADDRESS, versions=held | dict.fromkeys([*held][::2], "other"))
    longest = []
    for _ in range(ROUNDS):
        machine = DeltaServer(
            store, {ADDRESS: TypeRules()}, Interest(), ack_overdue=ACK_OVERDUE_S, write_deadline=ACK_OVERDUE_S
        )
        moments = [time.process_time()]
        machine.receive(parse_delta_request(request), 0)
        moments += (time.process_time() for _ in machine.compare())
        answer = machine.next(0)
        longest.append(max(b - a for a, b in pairwise([*moments, time.process_time()])) * 1000)
        assert answer is not None and answer.frame.resources == 25_000  # noqa: PT018
    figures.quantile("fanout.differing.hold", longest, 0.5, "ms", within=20.0)


def withheld(figures: Figures, _folder: str) -> None:
    """Measure the time to release names that were withheld from a client. It must grow linearly."""
    seconds = []
    for count in (5_000, 50_000):
        missing = Missing(*(f"remote-{number}" for number in range(count)))
        store, rules = ResourceStore((ADDRESS,), "bench"), {ADDRESS: TypeRules(withheld=missing)}
        machine = DeltaServer(
            store, rules, Interest(), ack_overdue=ACK_OVERDUE_S, write_deadline=ACK_OVERDUE_S
        )
        machine.receive(
            parse_delta_request(delta_request(ADDRESS, versions=dict.fromkeys(missing.names, "1"))), 0
        )
        list(machine.compare())
        assert machine.withholding == count
        missing.names.clear()
        before = time.process_time()
        machine.review()
        seconds.append(time.process_time() - before)
    figures.figure("fanout.withheld.growth", seconds[1] / seconds[0], "x", at_most=30.0)


def cold(figures: Figures, folder: str) -> None:
    """Measure the memory needed to send 50,000 resources to 200 new clients."""
    with server("peerd", folder) as (helper, address), load(folder) as clients:
        helper.ask("fill", count=50_000)
        time.sleep(1)
        before: Command = helper.ask("forget-peak")
        answer = clients.ask("connect", address=address, count=200)
        after = helper.ask("usage")
        figures.figure("fanout.cold.seconds", answer["seconds"], "s")
        figures.figure("fanout.cold.answer", answer["first_bytes"] / 200 / MIB, "MiB/client")
        figures.figure("fanout.cold.rss", (after["peak"] - before["rss"]) / MIB, "MiB", at_most=300.0)


def main(parts: tuple[str, ...] = PARTS) -> int:
    # Use the grpcio settings that need the least CPU. Without them, a message needs a third more CPU time.
    os.environ["GRPC_EXPERIMENTS"] = "-event_engine_listener,-event_engine_client"
    figures = Figures("fanout")
    with tempfile.TemporaryDirectory() as folder:
        certificates(Path(folder))
        for part in parts:
            globals()[part](figures, folder)
    return figures.finish()


def certificates(folder: Path) -> None:
    bundle = load_bundle(ensure_self_signed(folder / "ca", "bench", time.time()), time.time())
    own = server_certificate(bundle, server_names("istio-system"), time.time())
    (folder / "roots.pem").write_bytes(bundle.roots_pem)
    (folder / "chain.pem").write_bytes(own.certificate_chain)
    (folder / "key.pem").write_bytes(own.private_key)


if __name__ == "__main__":
    sys.exit(main(tuple(sys.argv[1:]) or PARTS))
