"""How long `peerd status --services` takes with 2,000 shared Services, beside `peerd status` alone.

    python -m bench.service_list [SERVICES]

The benchmark needs root, for a network namespace of its own. East has the Services, and exports every tenth
to nobody. The list must name west as an importer of exactly the Services that west has imported.
"""

import asyncio
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench._kube_cluster import api_server, create, session
from bench._needs import enter_own_network
from bench.figures import Figures
from peerd.model.keys import EXPORT_TO
from tests.support.builders.kube_objects import HTTP, namespace, pod, service
from tests.support.rigs.checked_pair import GLOBAL, CheckedPair
from tests.support.waiting import until

SERVICES, NAMESPACES, RUNS = 2_000, 20, 3
PATIENCE = 900


async def _share(pair: CheckedPair, count: int) -> None:
    """Create the Services, each with one Pod, and wait until east's peerd has written their statuses."""
    spaces = [namespace(f"team-{number}") for number in range(NAMESPACES)]
    services, pods = [], []
    for number in range(count):
        name, space = f"app-{number}", f"team-{number % NAMESPACES}"
        host, notes = (
            f"{20 + number // 250}.{1 + number % 250}",
            {} if number % 10 else {EXPORT_TO.name: "none"},
        )
        services.append(
            service(
                name, GLOBAL, ports=(HTTP,), namespace=space, annotations=notes, clusterIP=f"10.96.{host}"
            )
        )
        pods.append(pod(f"{name}-1", name, f"10.244.{host}", namespace=space))
    async with session(pair.east.api) as east, session(pair.west.api) as west:
        await create(west, spaces)
        await create(east, spaces, pods, services)

    def are_written() -> bool:
        trees = pair.east.api.admin.items("v1", "Service")
        return sum(bool(tree["status"].get("conditions")) for tree in trees) >= count

    await until(lambda: asyncio.to_thread(are_written), what="statuses", seconds=PATIENCE, pause=10)


async def _status(pair: CheckedPair, *words: str) -> tuple[float, str]:
    """Run the command as a user does, in a new process. Return its seconds and its output."""
    command = [sys.executable, "-m", "peerd.cli.main", "status", f"--kubeconfig={pair.kubeconfig}"]
    began = time.monotonic()
    done = await asyncio.to_thread(
        subprocess.run, [*command, "--context=east", *words], capture_output=True, text=True, check=False
    )
    if done.returncode:
        sys.exit(f"peerd status {' '.join(words)} has failed:\n{done.stdout[-2000:]}{done.stderr}")
    return time.monotonic() - began, done.stdout


async def _measure(figures: Figures, pair: CheckedPair, count: int) -> None:
    await pair.begin()
    await pair.until_fine()
    await _share(pair, count)
    samples: dict[str, list[float]] = {"status": [], "list": []}
    for _ in range(RUNS):
        samples["status"].append((await _status(pair))[0])
        samples["list"].append((await _status(pair, "--services"))[0])
    for name, seconds in samples.items():
        figures.quantile(name, seconds, 0.5, "s")
    ratio = statistics.median(samples["list"]) / statistics.median(samples["status"])
    figures.figure("list-over-status", ratio, "x", at_most=2)

    rows = json.loads((await _status(pair, "--services", "-ojson"))[1])["clusters"][0]["services"]
    listed = {row["name"] for row in rows if "west" in row["importers"]}
    imported, after = set(), ""
    while True:
        page = await pair.west.replicas["west-0"].debug(f"names?after={after}")
        imported |= {
            row["name"] for row in page["names"] if "east" in [to["cluster"] for to in row["clusters"]]
        }
        if not (after := page["next"]):
            break
    figures.figure("listed", len(rows), "Services", at_least=count)
    figures.figure("imported", len(imported), "Services", at_least=count * 9 // 10)
    figures.figure("disagreements", len(listed ^ imported), "Services", at_most=0)


async def _run(figures: Figures, pair: CheckedPair, count: int) -> None:
    try:
        await _measure(figures, pair, count)
    finally:
        await pair.close()


def main(count: int = SERVICES) -> int:
    enter_own_network("bench.service_list", [count])
    figures = Figures("service-list")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, api_server() as east, api_server() as west:
        asyncio.run(_run(figures, CheckedPair((east, west), Path(folder)), count))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
