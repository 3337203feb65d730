"""The data path with real ztunnels: within a cluster, through the gateway, and through the local hop too.

The references are two ztunnels alone, an Envoy that only copies their bytes, and Istio's east-west gateway.
Needs Linux, root, `iptables`, and the path of a ztunnel in ZTUNNEL. ISTIOD adds Istio's gateway, and the
bars that ours is at least as fast.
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
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench._application import DOWNLOAD, PORT, UPLOAD, connect, connect_many, request, transfer
from bench._data_path import PEERD, Envoy, Pod, Site, inside, move_apart, tcp_proxy, until, widen_send_buffers
from bench._istio_gateway import istio_gateway
from bench._needs import need_envoy, need_program, prepare_for_istiod
from bench._peerd import exact_cpu_seconds
from bench.figures import Figures
from tests.support.builders import manifests
from tests.support.rigs.installed.network import Internet, missing

ROUND_TRIP = 0.1
NEEDED_TRIPS = 4  # the outer CONNECT, the inner TLS handshake, the inner CONNECT, and the request
WINDOW_MIB = 4  # of one stream in ztunnel
ROUNDS = 3
CONNECTIONS, REQUESTS = 100, 1000  # in each round
PAIRS = 11  # short turns of our gateway and Istio's, so that both meet the same noise
OPEN_CONNECTIONS = 300
QUIET_CONNECTIONS = 60  # they fit into one connection from ztunnel to a gateway
_TRANSFERS = {"download": DOWNLOAD, "upload": UPLOAD}
# A route, its reference, and the bar.
_SPEED_RATIOS = (
    ("gateway", "local", None),
    ("far_gateway", "window", None),
    ("far_direct", "window", None),
    ("far_gateway", "far_direct", 0.9),
    ("far_hop", "far_direct", 0.9),
    ("hop", "local", None),
)
# What is measured in pairs, its unit, and the bar for our gateway's figure divided by that of Istio's.
_PAIRED_RATIOS = (
    ("download", "MiB/s", 1.0),
    ("upload", "MiB/s", 1.0),
    ("connections", "1/s", 1.0),
    ("crowded_download", "MiB/s", None),
)


class Route(NamedTuple):
    name: str
    client: Pod
    server: Pod
    address: tuple[str, int]
    envoy: Envoy | None = None


class Bench:
    """Clients in east, and servers in each cluster. `samples` are by the name and unit of a figure."""

    def __init__(self, stack: ExitStack, root: Path) -> None:
        for command in (["root"], ["cluster", "east", "west", f"--root={root}"]):
            subprocess.run([PEERD, "certs", *command, f"--dir={root}"], check=True, capture_output=True)
        internet = stack.enter_context(closing(Internet()))
        self.east = east = Site(stack, root, internet, "east", 1)
        self.west = west = Site(stack, root, internet, "west", 2)
        client, near, far = east.pod("client"), east.pod("near"), west.pod("far")
        window = {"HTTP2_STREAM_WINDOW_SIZE": str(2 * WINDOW_MIB << 20)}
        wide_client, wide = east.pod("wide-client", **window), west.pod("wide", **window)
        proxied = east.pod("tcp-proxy")
        east.write("link", manifests.remote_gateway("west", [west.gateway_ip], 15012))
        # For the routes without a gateway, east takes west's Pod for one of its own.
        east.write("reference", manifests.pod("far", 1, far.address))
        service, pod = _address(client, "far"), (far.address, PORT)
        self.local = Route("local", client, near, _address(client, "near"))
        gateway = Route("gateway", client, far, service, west.envoy)
        self.pair: list[Route] = []
        self.proxied = [
            Route("tcp_proxy", proxied, far, pod, west.divert(proxied, tcp_proxy(far))),
            gateway,
            Route("hop", client, far, service, east.envoy),
        ]
        if os.environ.get("ISTIOD"):
            caller = east.pod("istio")
            envoy = west.divert(caller, istio_gateway(root, far.address))
            istio = Route("istio", caller, far, service, envoy)
            self.proxied.append(istio)
            self.pair = [gateway, istio]
        # These show what limits a stream over a distance.
        self.direct = Route("direct", client, far, pod)
        self.wide = Route("double_window", wide_client, wide, _address(client, "wide"))
        self.samples: dict[tuple[str, str], list[float]] = defaultdict(list)

    def run(self, route: Route, measure: Callable[[Route], None]) -> None:
        uses_hop = route.name == "hop"
        self.east.use_hop(on=uses_hop)
        until(lambda: ("east/_hop." in _dump(route.client)) == uses_hop, "ztunnel has the setting")
        place = route.client.place
        until(lambda: inside(place, partial(connect, route.address)), f"{route.name} works").close()
        inside(place, partial(measure, route))

    def near(self, route: Route) -> None:
        record = self._count_cpu(route, route.name)
        self._time(f"{route.name}_connection", lambda: connect(route.address).close(), CONNECTIONS)
        record("connection", "ms", 1000 / CONNECTIONS)
        with connect(route.address) as connection:
            record = self._count_cpu(route, route.name)
            self._time(f"{route.name}_request", partial(request, connection), REQUESTS)
            record("request", "ms", 1000 / REQUESTS)
        for direction in _TRANSFERS:
            self._transfer(route, route.name, direction, warm_up=0.2, seconds=0.8)

    def paired(self, route: Route) -> None:
        name = f"paired_{route.name}"
        record, began = self._count_cpu(route, name), time.monotonic()
        connect_many(route.address, CONNECTIONS)
        self.samples[f"{name}_connections", "1/s"].append(CONNECTIONS / (time.monotonic() - began))
        record("connection", "ms", 1000 / CONNECTIONS)
        for direction in _TRANSFERS:
            self._transfer(route, name, direction, warm_up=0.1, seconds=0.3)

    def crowded(self, route: Route) -> None:
        """Measure a download beside quiet connections. Envoy pauses all tunnels of a caller together."""
        with _open_connections(route, QUIET_CONNECTIONS):
            self._transfer(route, f"paired_{route.name}_crowded", "download", warm_up=0.1, seconds=0.3)

    def far(self, route: Route) -> None:
        name = f"far_{route.name}"
        self._time(f"{name}_connection", lambda: connect(route.address).close(), 5)
        with connect(route.address) as connection:
            self._time(f"{name}_request", partial(request, connection), 5)
        for direction in _TRANSFERS:
            self._transfer(route, name, direction, warm_up=2, seconds=3)

    def memory(self, route: Route) -> None:
        before = _heap(route)
        with _open_connections(route, OPEN_CONNECTIONS):
            size = (_heap(route) - before) / OPEN_CONNECTIONS / 1024
        self.samples[f"{route.name}_memory_per_connection", "KiB"].append(size)

    def _time(self, name: str, work: Callable[[], None], count: int) -> None:
        for _ in range(count):
            began = time.perf_counter()
            work()
            self.samples[name, "ms"].append((time.perf_counter() - began) * 1000)

    def _transfer(self, route: Route, name: str, direction: str, *, warm_up: float, seconds: float) -> None:
        """Measure the speed of one stream, and the CPU time for its bytes."""
        kind, record = _TRANSFERS[direction], self._count_cpu(route, name)
        with connect(route.address) as connection:
            connection.sendall(kind)
            early = transfer(connection, kind, warm_up)
            began = time.monotonic()
            size = transfer(connection, kind, seconds)
            self.samples[f"{name}_{direction}", "MiB/s"].append(size / 2**20 / (time.monotonic() - began))
        record(f"gib_{direction}", "s", 2**30 / (early + size))

    def _count_cpu(self, route: Route, name: str) -> Callable[[str, str, float], None]:
        """Return a function that records the CPU seconds from now on, multiplied by a factor."""
        processes = {"client_ztunnel": route.client.ztunnel, "server_ztunnel": route.server.ztunnel}
        if route.envoy:
            processes["envoy"] = route.envoy.pid
        before = {who: exact_cpu_seconds(pid) for who, pid in processes.items()}

        def record(per: str, unit: str, factor: float) -> None:
            for who, pid in processes.items():
                used = exact_cpu_seconds(pid) - before[who]
                self.samples[f"{name}_{who}_cpu_per_{per}", unit].append(used * factor)

        return record


@contextmanager
def _open_connections(route: Route, count: int) -> Iterator[None]:
    with ExitStack() as stack:
        for _ in range(count):
            stack.enter_context(connect(route.address))
        yield


def _dump(pod: Pod) -> str:
    return inside(pod.place, partial(_get, "127.0.0.1", 15000, "/config_dump"))


def _address(client: Pod, service: str) -> tuple[str, int]:
    def addresses() -> list[str]:
        services, host = json.loads(_dump(client))["services"], f"{service}.shop.mesh.internal"
        return [vip for each in services if each["hostname"] == host for vip in each["vips"] if "." in vip]

    return until(addresses, f"ztunnel knows {service}")[0].partition("/")[2], 80


def _get(host: str, port: int, path: str) -> str:
    with closing(http.client.HTTPConnection(host, port, timeout=10)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


def _heap(route: Route) -> int:
    assert route.envoy is not None
    for _ in range(2):  # a request starts the update of the figure
        time.sleep(0.5)
        text = _get(route.envoy.address, 15020, "/stats/prometheus")
    return int(re.findall(r"^envoy_server_memory_allocated\S* (\d+)", text, re.MULTILINE)[0])


def _report(samples: dict[tuple[str, str], list[float]]) -> int:
    figures = Figures("gateway")
    for (name, unit), values in samples.items():
        figures.quantile(name, values, 0.5, unit)
    median = {name: statistics.median(values) for (name, _), values in samples.items()}
    for route in ("gateway", "hop"):
        trips = median[f"far_{route}_connection"] / 1000 / ROUND_TRIP
        figures.figure(f"{route}_round_trips", trips, "trips", at_most=NEEDED_TRIPS + 0.5)
    for direction in _TRANSFERS:
        speed = {name.removesuffix(f"_{direction}"): value for name, value in median.items()}
        speed["window"] = WINDOW_MIB / ROUND_TRIP
        for route, reference, bar in _SPEED_RATIOS:
            ratio = speed[route] / speed[reference]
            figures.figure(f"{route}_{direction}_to_{reference}", ratio, "ratio", at_least=bar)
    for what, unit, bar in _PAIRED_RATIOS:
        turns = (samples.get((f"paired_{route}_{what}", unit), []) for route in ("gateway", "istio"))
        if ratios := [ours / theirs for ours, theirs in zip(*turns, strict=True)]:
            figures.quantile(f"gateway_{what}_to_istio", ratios, 0.5, "ratio", at_least=bar)
    return figures.finish()


def main() -> int:
    need_program("ZTUNNEL", "the path of a ztunnel")
    need_envoy()
    if problem := missing():
        sys.exit(f"this benchmark needs Linux, root and network namespaces, but {problem}")
    if os.environ.get("ISTIOD"):
        prepare_for_istiod("bench.gateway", ())
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with ExitStack() as stack:
        bench = Bench(stack, Path(stack.enter_context(tempfile.TemporaryDirectory())))
        for route in bench.proxied[1:]:
            bench.run(route, bench.memory)
        for route in [bench.local, *bench.proxied] * ROUNDS:
            bench.run(route, bench.near)
        for route in bench.pair * PAIRS:
            bench.run(route, bench.paired)
        for route in bench.pair * ROUNDS:
            bench.run(route, bench.crowded)
        move_apart(bench.east, bench.west, ROUND_TRIP)
        for route in [bench.direct, *bench.proxied]:
            bench.run(route, bench.far)
        for sender in (bench.wide.client.ztunnel, bench.west.envoy.pid):
            widen_send_buffers(sender)
        bench.run(bench.wide, bench.far)
    return _report(bench.samples)


if __name__ == "__main__":
    sys.exit(main())
