"""Ten minutes of churn, slow readers, reconnects and NACKs: memory and tasks must not leak.

Resources are constantly replaced by resources with new names. The change log is short, so slow clients fall
behind it. The baseline for memory is taken after a short first round, so that one-time allocations (pools,
caches, interned strings) do not count. Before each measurement, the server returns its free memory to the
system. SOAK_SECONDS shortens the run.
"""

import os
import tempfile
import time
from pathlib import Path

from bench._processes import Command, Helper
from bench.fanout import certificates, server
from bench.figures import Figures

SECONDS = float(os.environ.get("SOAK_SECONDS", "600"))
WARM = min(60.0, SECONDS / 4)
# The server frees its index of versions (two objects for each resource) 10 to 20 s after the last resume.
# Measuring sooner would sometimes count the index. That could look like a leak, or hide a real one.
SETTLE = 25.0
CLIENTS = 20  # clients of each kind; bench/_soak_clients.py has six kinds
RESOURCES = 5_000
CHANGES = 20  # per second
MIB = 1024 * 1024


def main() -> int:
    figures = Figures("soak", seed=20_261_121)
    with tempfile.TemporaryDirectory() as folder:
        certificates(Path(folder))
        with server("soak", folder) as (helper, address):
            helper.ask("fill", count=RESOURCES)
            idle = helper.ask("usage")
            before, _ = round_of(helper, address, folder, WARM)
            after, load = round_of(helper, address, folder, SECONDS)
    for name in ("streams", "responses", "nacks", "ended"):
        figures.figure(f"soak.{name}", load[name], name)
    figures.figure("soak.rss.before", before["rss"] / MIB, "MiB")
    figures.figure("soak.rss.growth", (after["rss"] - before["rss"]) / MIB, "MiB", at_most=16.0)
    # The run has nearly 3,000 streams, so one leaked object for each stream misses this bar.
    figures.figure("soak.blocks.growth", after["blocks"] - before["blocks"], "objects", at_most=2_500.0)
    figures.figure("soak.tasks.left", after["tasks"] - idle["tasks"], "tasks", at_most=0.0)
    figures.figure("soak.files.left", after["files"] - idle["files"], "files", at_most=0.0)
    figures.figure("soak.followed.left", after["followed"], "names", at_most=0.0)
    figures.figure("soak.streams.left", after["streams"], "streams", at_most=0.0)
    return figures.finish()


def round_of(helper: Helper, address: str, folder: str, seconds: float) -> tuple[Command, Command]:
    """Run the load for *seconds* and stop it. Return the figures of the server and of the clients."""
    load = Helper("bench._soak_clients", folder)
    try:
        load.ask("connect", address=address, count=CLIENTS)
        helper.ask("churn-on", rate=CHANGES, replace=True)
        time.sleep(seconds)
        helper.ask("churn-off")
        counts = load.ask("close")
    finally:
        load.stop()
    time.sleep(SETTLE)
    helper.ask("collect")
    return helper.ask("usage"), counts
