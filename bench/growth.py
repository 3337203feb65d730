"""How time grows with input size: ten times the input may take ten times as long, but not 100 times as long.

Each row of ROWS describes an input that has become large in a real cluster. The benchmark times derivation
twice: with an input of a realistic size, and with one ten times as large. Each figure is the ratio of the two
durations. Quadratic growth gives a ratio of 100. Then a real `peerd serve` gets the large input. That process
must keep answering `/ready`, and must stay within the chart's memory limit. To run only some rows:
`python -m bench.growth "policies"`.
"""

import contextlib
import gc
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from http.client import HTTPConnection
from itertools import chain
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from bench.figures import Figures
from bench.startup import PEERD, free_ports
from peerd.app.pipeline import encode_commit
from peerd.derive.world import World
from peerd.gateway.envoy_xds import Gateways
from peerd.gateway.revocations import Revocations
from peerd.model.address import Locality, Port, ServicePorts, TunnelProtocol, Workload, WorkloadStatus
from peerd.model.changes import (
    AllocationChange,
    Change,
    ImportChange,
    ImportedWorkloadChange,
    ObjectChange,
    PeerChange,
)
from peerd.model.federation import (
    Allocation,
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    Freshness,
    PeerInfo,
    PeerView,
)
from peerd.model.kube.core import Namespace
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings

GROWTH = 10
SLOWER = 30  # linear growth gives 10, quadratic growth 100
LONGEST_STEP = 0.3  # seconds for which the event loop may be blocked
ANSWER = 1.0  # seconds: the timeout of a probe
MEMORY = 768  # MiB: the chart's memory limit for a small cluster
SHORTEST = 0.000_5  # shorter times are only noise

Seconds = Mapping[str, float]
Labels = Mapping[str, str]


class Row(NamedTuple):
    """One input.

    `measure` takes a size and returns the seconds of each timed step. `world` takes a size and returns the
    objects for a real peerd. `world` is None if the input does not consist of Kubernetes objects.
    """

    name: str
    users_bring: int
    measure: Callable[[int], Seconds]
    world: Callable[[int], Iterable[ObjectChange]] | None = None


def put(kind: str, name: str, namespace: str = "shop", **fields: Any) -> ObjectChange:
    """Build an object. *fields* such as labels go into its metadata. Others, such as spec, go beside it."""
    inner = {"labels", "annotations", "creationTimestamp"}
    metadata = {"name": name, "namespace": namespace} | {k: v for k, v in fields.items() if k in inner}
    tree = {"metadata": metadata} | {k: v for k, v in fields.items() if k not in inner}
    obj = msgspec.convert(tree, KINDS_BY_NAME[kind].type)
    return ObjectChange(kind, obj.key, obj)


def ip(number: int, net: int = 10) -> str:
    return f"{net}.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}"


def pod(
    number: int, labels: Mapping[str, str] | None = None, *, ready: bool = True, **spec: Any
) -> ObjectChange:
    return put(
        "Pod",
        f"web-{number}",
        labels={"app": "web"} | dict(labels or {}),
        annotations={"ambient.istio.io/redirection": "enabled"},
        spec={"serviceAccountName": "web", "nodeName": "node"} | spec,
        status={
            "phase": "Running",
            "podIPs": [{"ip": ip(number)}],
            "conditions": [{"type": "Ready", "status": str(ready)}],
        },
    )


def service(
    number: int, ports: int = 1, selector: Mapping[str, str] | None = None, **more: Any
) -> ObjectChange:
    listed = [{"name": f"p{n}", "port": 8000 + n, "protocol": "TCP"} for n in range(ports)]
    spec = {"clusterIPs": [ip(number, 11)], "selector": dict(selector or {"app": "web"}), "ports": listed}
    return put("Service", f"service-{number}", spec=spec, **more)


def timed(
    world: Callable[[int], Iterable[Change]], change: Callable[[int], Iterable[Change]]
) -> Callable[[int], Seconds]:
    """Return a function that measures the time to derive and encode a whole *world*, and then a *change*."""

    def measure(size: int) -> Seconds:
        derivation = _Derivation()
        whole, longest = derivation.seconds(world(size))
        changes = [derivation.seconds(change(turn)) for turn in range(4)]
        return {
            "all": whole,
            "one change": min(seconds for seconds, _ in changes),
            "longest step": max(longest, *(step for _, step in changes)),
        }

    return measure


def derived(
    name: str,
    users_bring: int,
    world: Callable[[int], Iterable[ObjectChange]],
    change: Callable[[int], ObjectChange],
) -> Row:
    return Row(name, users_bring, timed(world, lambda turn: [change(turn)]), world)


class _Derivation:
    """Derives and encodes a world, as the application does."""

    def __init__(self) -> None:
        self._world = World(Settings())
        self._gateways = Gateways(lambda: "cluster.local", Revocations("istio-system"), active=True)
        self._allocated = 0

    def seconds(self, changes: Iterable[Change]) -> tuple[float, float]:
        """Process *changes*. Return the total time and the time of the longest blocking step, in seconds."""
        given = list(changes)
        gc.collect()
        steps = [0.0]
        last = started = time.process_time()

        def step() -> bool:
            nonlocal last
            now = time.process_time()
            steps.append(now - last)
            last = now
            return False

        while given:
            self._world.apply(given)
            self._world.work(step)
            commit = self._world.commit()
            step()
            for _ in chain(encode_commit(commit), self._gateways.resources(commit)):
                step()
            given = [self._allocation(host) for host, pool in commit.wanted_hosts if pool is not None]
        return last - started, max(steps)

    def _allocation(self, host: str) -> Change:
        self._allocated += 1
        address = (240 << 24 | self._allocated).to_bytes(4)
        return AllocationChange(host, Allocation(address, b""))


GLOBAL = {"solo.io/service-scope": "global"}
WEST = ObjectKey("istio-system", "west")


def peer(network: str, nodes: int = 1) -> list[Change]:
    """A linked cluster on *network*, with a NodePort gateway. Our own cluster is on network `flat`."""
    gateway = put(
        "Gateway",
        WEST.name,
        WEST.namespace,
        labels={"topology.istio.io/network": network},
        annotations={"peering.solo.io/preferred-data-plane-service-type": "NodePort"},
        spec={"gatewayClassName": "istio-remote", "addresses": [{"value": "192.0.2.1"}]},
    )
    addresses = tuple(DataPlaneAddress("IPAddress", ip(number, 172), 31008) for number in range(nodes))
    info = PeerInfo("west", network, "cluster.local", "lineage", addresses=addresses)
    system = ObjectChange("Namespace", ObjectKey("", "istio-system"), _system())
    return [system, gateway, PeerChange(WEST, PeerView(WEST, info, Freshness.FRESH))]


def _system() -> Namespace:
    labels = {"topology.istio.io/network": "flat"}
    return msgspec.convert({"metadata": {"name": "istio-system", "labels": labels}}, Namespace)


def imported(number: int, places: int = 3, healthy: int = 2) -> Change:
    """A service of the linked cluster, with endpoints in several racks. *places* is the number of racks."""
    name = f"imported-{number}"
    service = FederatedService(
        name=name,
        namespace="shop",
        global_host=f"{name}.shop.mesh.internal",
        local_host=f"{name}.shop.svc.cluster.local",
        ports=(FederatedPort(80),),
        identities=("spiffe://cluster.local/ns/shop/sa/web",),
        capacity=tuple(Capacity("west", Locality("r", f"z{n % 3}", str(n)), healthy) for n in range(places)),
    )
    return ImportChange(WEST, service.resource_name, service)


def endpoint(number: int, *, healthy: bool = True) -> Change:
    """An endpoint of the linked cluster on our own network. All these endpoints have the same address."""
    uid = f"west//Pod/shop/web-{number}"
    workload = Workload(
        uid=uid,
        name=f"web-{number}",
        namespace="shop",
        addresses=(b"\x0a\x00\x00\x01",),
        network="flat",
        tunnel_protocol=TunnelProtocol.HBONE,
        status=WorkloadStatus.HEALTHY if healthy else WorkloadStatus.UNHEALTHY,
        cluster_id="west",
        services=(ServicePorts("shop/imported-0.shop.mesh.internal", (Port(80, 8080),)),),
    )
    return ImportedWorkloadChange(WEST, uid, workload)


def application(number: int) -> dict[str, str]:
    return {"app": f"app-{number}", "tier": "backend"}


def policy(number: int, kind: str = "AuthorizationPolicy", selects: int | None = None) -> ObjectChange:
    selector = {"matchLabels": application(number if selects is None else selects)}
    spec: dict[str, Any] = {"rules": [{}]} if kind == "AuthorizationPolicy" else {"mtls": {"mode": "STRICT"}}
    return put(kind, f"policy-{number}", spec={"selector": selector, **spec})


def entry(hosts: int, endpoints: int) -> ObjectChange:
    spec = {
        "hosts": [f"host-{number}.example" for number in range(hosts)],
        "resolution": "STATIC",
        "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
        "endpoints": [{"address": ip(number, 12)} for number in range(endpoints)],
    }
    return put("ServiceEntry", "entry", spec=spec)


def aliased(size: int) -> Iterable[ObjectChange]:
    """Yield Services that all claim the same alias."""
    yield put("Namespace", "istio-system", "", labels={"admin.solo.io/segment": "acme"})
    segment = {"domain": "mesh.acme", "aliases": [{"pattern": "all.example"}]}
    yield put("Segment", "acme", "istio-system", spec=segment)
    yield from (service(number, labels=GLOBAL) for number in range(size))


ROWS: tuple[Row, ...] = (
    derived(
        "ports of a global Service",
        200,
        lambda size: [service(0, size, labels=GLOBAL), *(pod(n) for n in range(500))],
        lambda turn: pod(7, ready=turn % 2 == 1),
    ),
    derived(
        "Pods of a global Service with 200 ports",
        500,
        lambda size: [service(0, 200, labels=GLOBAL), *(pod(n) for n in range(size))],
        lambda turn: pod(7, ready=turn % 2 == 1),
    ),
    derived(
        "applications of a namespace",
        200,
        lambda size: [
            *(service(n, selector=application(n)) for n in range(size)),
            *(pod(n, application(n)) for n in range(size)),
        ],
        lambda turn: service(0, 2 + turn % 2, application(0)),
    ),
    derived(
        "policies",
        200,
        lambda size: [
            *(policy(n) for n in range(size)),
            *(policy(n, "PeerAuthentication") for n in range(size)),
            *(pod(n, application(n)) for n in range(size)),
        ],
        lambda turn: policy(0, selects=1 + turn % 2),
    ),
    derived(
        "hosts of a ServiceEntry", 10, lambda size: [entry(size, 400)], lambda turn: entry(8 + turn % 2, 400)
    ),
    derived(
        "endpoints of a ServiceEntry",
        100,
        lambda size: [entry(20, size)],
        lambda turn: entry(20, 98 + turn % 2),
    ),
    derived(
        "Services that want one alias", 200, aliased, lambda turn: service(0, 2 + turn % 2, labels=GLOBAL)
    ),
    Row(
        "nodes of a peer entered by NodePort",
        100,
        timed(
            lambda size: [*peer("west", size), *(imported(n) for n in range(size * 2))],
            lambda turn: [imported(7, healthy=turn + 3)],
        ),
    ),
    Row(
        "racks of a peer's service",
        100,
        timed(
            lambda size: [*peer("west", 100), *(imported(n, size) for n in range(20))],
            lambda turn: [imported(7, healthy=turn + 3)],
        ),
    ),
    Row(
        "endpoints of a peer at one address",
        500,
        timed(
            lambda size: [*peer("flat"), imported(0), *(endpoint(n) for n in range(size))],
            lambda turn: [endpoint(7, healthy=turn % 2 == 1)],
        ),
    ),
)


class Watched:
    """Runs a real `peerd serve` on a directory, and records the response times of its `/ready`."""

    def __init__(self, root: Path, objects: Iterable[ObjectChange]) -> None:
        source = root / "manifests"
        source.mkdir()
        self._file = source / "all.yaml"
        self._file.write_bytes(b"\n---\n".join(map(_manifest, objects)))
        xds, peer, self._http = free_ports(3)
        addresses = (f"--xds-addr=127.0.0.1:{xds}", f"--peer-addr=127.0.0.1:{peer}")
        self._process = subprocess.Popen(
            [
                str(PEERD),
                "serve",
                f"--source=dir:{source}",
                f"--state-dir={root / 'state'}",
                f"--http-addr=127.0.0.1:{self._http}",
                *addresses,
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.answers: list[float] = []

    def until_ready(self, seconds: float) -> float:
        """Poll `/ready` ten times a second until it succeeds. Return the peak memory in MiB."""
        end = time.monotonic() + seconds
        try:
            while time.monotonic() < end:
                started = time.monotonic()
                with contextlib.suppress(ConnectionError):  # not listening yet
                    status = _status(self._http)
                    self.answers.append(time.monotonic() - started)
                    if status == 200:
                        return self._peak()
                time.sleep(0.1)
            return float("nan")
        finally:
            self._process.terminate()
            self._process.wait()

    def _peak(self) -> float:
        fields = Path(f"/proc/{self._process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) / 1024 for line in fields if line.startswith("VmHWM"))


def _manifest(change: ObjectChange) -> bytes:
    kind = KINDS_BY_NAME[change.kind]
    version = f"{kind.group}/{kind.versions[0]}" if kind.group else kind.versions[0]
    tree = _written(msgspec.json.decode(msgspec.json.encode(change.object)))
    return msgspec.json.encode({"apiVersion": version, "kind": change.kind, **tree})


def _written(value: Any) -> Any:
    if isinstance(value, dict):
        fields = {key: _written(each) for key, each in value.items()}
        return {key: each for key, each in fields.items() if each not in ("", 0, None, [], {})}
    return [_written(each) for each in value] if isinstance(value, list) else value


def _status(port: int) -> int:
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", "/ready")
    return connection.getresponse().status


def main(names: Iterable[str] = ()) -> int:
    figures = Figures("growth")
    wanted = set(names)
    for row in ROWS:
        if wanted and row.name not in wanted:
            continue
        small, large = row.measure(row.users_bring), row.measure(row.users_bring * GROWTH)
        for timed, seconds in large.items():
            if timed == "longest step":
                figures.figure(f"{row.name}: {timed}", seconds, "s", within=LONGEST_STEP)
                continue
            ratio = max(seconds, SHORTEST) / max(small[timed], SHORTEST)
            samples = [small[timed], seconds]
            figures.figure(f"{row.name}: {timed}", ratio, "times", at_most=SLOWER, samples=samples)
        if row.world is not None:
            _serve(figures, row.name, row.world(row.users_bring * GROWTH))
    return figures.finish()


def _serve(figures: Figures, name: str, objects: Iterable[ObjectChange]) -> None:
    with tempfile.TemporaryDirectory() as root:
        peerd = Watched(Path(root), objects)
        memory = peerd.until_ready(300)
    longest = max(peerd.answers, default=float("nan"))
    figures.figure(f"{name}: /ready answers", longest, "s", within=ANSWER, samples=peerd.answers)
    figures.figure(f"{name}: memory until ready", memory, "MiB", at_most=MEMORY)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
