"""The data path with real ztunnels: within a cluster, through the gateway, and through the local hop too.

The reference is an Envoy that only copies the bytes between two ztunnels. Needs Linux, root, `iptables`, and
the path of a ztunnel in the variable ZTUNNEL.
"""

import http.client
import json
import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench._application import DOWNLOAD, PORT, UPLOAD, connect, request, transfer
from bench._data_path import PEERD, Site, inside, move_apart, until
from bench.figures import Figures
from tests.support.builders import manifests
from tests.support.rigs.installed.network import Internet, Place, missing

ROUND_TRIP = 0.1
NEEDED_TRIPS = 4  # the outer CONNECT, the inner TLS handshake, the inner CONNECT, and the request
WINDOW_MIB = 4  # of one stream in ztunnel
ROUNDS = 3
CONNECTIONS, REQUESTS = 100, 1000  # in each round
OPEN_CONNECTIONS = 300
_TRANSFERS = {"download": DOWNLOAD, "upload": UPLOAD}


class Route(NamedTuple):
    name: str
    address: tuple[str, int]
    processes: dict[str, list[int]]  # those whose CPU time is reported
    gateway: Site | None = None


class Bench:
    """A client in east, and a server in each cluster. `samples` are by the name and unit of a figure."""

    def __init__(self, stack: ExitStack, root: Path, ztunnel: str) -> None:
        for command in (["root"], ["cluster", "east", "west", f"--root={root}"]):
            subprocess.run([PEERD, "certs", *command, f"--dir={root}"], check=True, capture_output=True)
        internet = stack.enter_context(closing(Internet()))
        self.east = east = Site(stack, root, internet, "east", 1)
        self.west = west = Site(stack, root, internet, "west", 2)
        client, _, caller = east.pod("client", ztunnel)
        _, _, near = east.pod("near", ztunnel)
        _, address, far = west.pod("far", ztunnel)
        self.client = stack.enter_context(closing(Place(client)))
        east.write("link", manifests.remote_gateway("west", [west.gateway_ip], 15012))
        # For the reference, east takes west's Pod for one of its own.
        east.write("reference", manifests.pod("far", 1, address))
        proxy, ztunnels = west.tcp_proxy(address), [caller, far]
        self.routes = [
            Route("local", self._address("near"), {"ztunnels": [caller, near]}),
            Route("tcp_proxy", (address, PORT), {"ztunnels": ztunnels, "envoy": [proxy]}),
            Route("gateway", self._address("far"), {"ztunnels": ztunnels, "envoy": [west.envoy]}, west),
            Route("hop", self._address("far"), {"ztunnels": ztunnels, "envoy": [east.envoy]}, east),
        ]
        self.samples: dict[tuple[str, str], list[float]] = defaultdict(list)

    def run(self, route: Route, measure: Callable[[Route], None]) -> None:
        uses_hop = route.name == "hop"
        self.east.use_hop(on=uses_hop)
        until(lambda: ("east/_hop." in self._dump()) == uses_hop, "ztunnel has the setting")
        until(lambda: inside(self.client, partial(connect, route.address)), f"{route.name} works").close()
        inside(self.client, partial(measure, route))

    def near(self, route: Route) -> None:
        record = self._count_cpu(route)
        self._time(f"{route.name}_connection", lambda: connect(route.address).close(), CONNECTIONS)
        record("connection", "ms", 1000 / CONNECTIONS)
        with connect(route.address) as connection:
            record = self._count_cpu(route)
            self._time(f"{route.name}_request", partial(request, connection), REQUESTS)
            record("request", "ms", 1000 / REQUESTS)
        record = self._count_cpu(route)
        size = self._transfer(route, route.name, warm_up=0.2, seconds=1)
        record("gib", "s", 2**30 / size)

    def far(self, route: Route) -> None:
        name = f"far_{route.name}"
        self._time(f"{name}_connection", lambda: connect(route.address).close(), 7)
        with connect(route.address) as connection:
            self._time(f"{name}_request", partial(request, connection), 5)
        self._transfer(route, name, warm_up=3, seconds=5)

    def memory(self, route: Route) -> None:
        before = _heap(route)
        with ExitStack() as stack:
            for _ in range(OPEN_CONNECTIONS):
                stack.enter_context(connect(route.address))
            each = (_heap(route) - before) / OPEN_CONNECTIONS / 1024
        self.samples[f"{route.name}_memory_per_connection", "KiB"].append(each)

    def _time(self, name: str, work: Callable[[], None], count: int) -> None:
        for _ in range(count):
            began = time.perf_counter()
            work()
            self.samples[name, "ms"].append((time.perf_counter() - began) * 1000)

    def _transfer(self, route: Route, name: str, *, warm_up: float, seconds: float) -> int:
        """Measure one stream in each direction, and return the number of all bytes."""
        total = 0
        for direction, kind in _TRANSFERS.items():
            with connect(route.address) as connection:
                connection.sendall(kind)
                total += transfer(connection, kind, warm_up)
                began = time.monotonic()
                size = transfer(connection, kind, seconds)
                self.samples[f"{name}_{direction}", "MiB/s"].append(size / 2**20 / (time.monotonic() - began))
                total += size
        return total

    def _count_cpu(self, route: Route) -> Callable[[str, str, float], None]:
        """Return a function that records the CPU seconds from now on, multiplied by a factor."""
        before = {who: _cpu_seconds(pids) for who, pids in route.processes.items()}

        def record(per: str, unit: str, factor: float) -> None:
            for who, pids in route.processes.items():
                used = _cpu_seconds(pids) - before[who]
                self.samples[f"{route.name}_{who}_cpu_per_{per}", unit].append(used * factor)

        return record

    def _dump(self) -> str:
        return inside(self.client, partial(_get, "127.0.0.1", 15000, "/config_dump"))

    def _address(self, service: str) -> tuple[str, int]:
        def addresses() -> list[str]:
            services, host = json.loads(self._dump())["services"], f"{service}.shop.mesh.internal"
            return [
                vip for each in services if each["hostname"] == host for vip in each["vips"] if "." in vip
            ]

        return until(addresses, f"ztunnel knows {service}")[0].partition("/")[2], 80


def _get(host: str, port: int, path: str) -> str:
    with closing(http.client.HTTPConnection(host, port, timeout=10)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


def _heap(route: Route) -> int:
    assert route.gateway is not None
    for _ in range(2):  # a request starts the update of the figure
        time.sleep(0.5)
        text = _get(route.gateway.gateway_ip, 15020, "/stats/prometheus")
    return int(re.findall(r"^envoy_server_memory_allocated\S* (\d+)", text, re.MULTILINE)[0])


def _cpu_seconds(pids: list[int]) -> float:
    threads = (path for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat"))
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def _report(samples: dict[tuple[str, str], list[float]]) -> int:
    figures = Figures("gateway")
    for (name, unit), values in samples.items():
        figures.quantile(name, values, 0.5, unit)
    median = {name: statistics.median(values) for (name, _), values in samples.items()}
    for route in ("gateway", "hop"):
        trips = median[f"far_{route}_connection"] / 1000 / ROUND_TRIP
        figures.figure(f"{route}_round_trips", trips, "trips", at_most=NEEDED_TRIPS + 0.5)
        for direction in _TRANSFERS:
            name = f"{route}_{direction}"
            figures.figure(f"{name}_to_local", median[name] / median[f"local_{direction}"], "ratio")
            filled = median[f"far_{name}"] * ROUND_TRIP / WINDOW_MIB
            figures.figure(f"far_{name}_to_window", filled, "ratio")
            # ztunnel renews its window in thirds, so it fills only two of them even without a gateway.
            possible = median[f"far_tcp_proxy_{direction}"]
            figures.figure(
                f"far_{name}_to_tcp_proxy", median[f"far_{name}"] / possible, "ratio", at_least=0.8
            )
    return figures.finish()


def main() -> int:
    ztunnel = os.environ.get("ZTUNNEL", "")
    if (
        problem := missing()
        if ztunnel
        else "name a ztunnel: make bench NAME=gateway ZTUNNEL=/path/to/ztunnel"
    ):
        print(problem, file=sys.stderr)
        return 2
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with ExitStack() as stack:
        bench = Bench(stack, Path(stack.enter_context(tempfile.TemporaryDirectory())), ztunnel)
        for route in bench.routes[2:]:
            bench.run(route, bench.memory)
        for route in bench.routes * ROUNDS:
            bench.run(route, bench.near)
        move_apart(bench.east, bench.west, ROUND_TRIP)
        for route in bench.routes[1:]:
            bench.run(route, bench.far)
    return _report(bench.samples)
