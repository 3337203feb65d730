"""The memory that spreading requests costs a real istiod and a real Envoy as ingress gateway.

Two peers have 500 routed Services of five Pods each, and get all requests, which needs the most endpoints.
The reference is one cluster with all these Pods. The Envoy gets all endpoints, but no request.

Set PEERD_TEST_ISTIO to a checkout of Istio that has `out/pilot-discovery`.
"""

import json
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import grpc
from envoy.extensions.transport_sockets.tls.v3.secret_pb2 import Secret
from envoy.service.discovery.v3.discovery_pb2 import DiscoveryRequest, DiscoveryResponse

from bench._kube_cluster import api_server
from bench._needs import need_envoy, need_program
from bench._peerd import make_cas
from bench.figures import Figures
from peerd.gateway.companion import find_envoy
from peerd.model.changes import PortOverrideChange
from peerd.model.mirror import Mirrored, MirrorKey, PortOverride
from tests.support.apiserver import ApiServer
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, to
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH, Addon
from tests.support.rigs.bare_istiod import Istiod, ServedMirrors, create, system, with_slice
from tests.support.rigs.clusters import put
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import eventually

SERVICES, PODS, STARTS = 500, 5, 3
SETTLE_SECONDS = 5
_HTTP2 = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"
_SDS = "envoy.service.secret.v3.SecretDiscoveryService"
_INTERNAL = "type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener"
_WITHOUT_ISTIOS_FILTERS = {"PILOT_ENABLE_METADATA_EXCHANGE": "false", "AMBIENT_ENABLE_BAGGAGE": "false"}


def applications(count: int) -> Iterator[list[dict[str, Any]]]:
    """Yield each Service, followed by *count* Pods."""
    for number in range(SERVICES):
        name, address = f"app{number}", f"{number // 250}.{number % 250 + 2}"
        pods = (kube_objects.pod(f"{name}-{n}", name, f"10.{n + 1}.{address}") for n in range(count))
        yield [kube_objects.service(name, BY_RULE, ports=[HTTP], clusterIP=f"10.96.{address}"), *pods]


def mirrors() -> dict[MirrorKey, Mirrored]:
    """Derive east's mirrors while it has each Service and a route to it, but no Pod."""
    objects = [put(tree["kind"], tree) for application in applications(PODS) for tree in application]
    services = (put("Service", service) for (service,) in applications(0))
    east = Addon(*services, objects=lambda _: objects, only_asked_names=True).east
    names = (f"app{number}" for number in range(SERVICES))
    trees = (
        attached("HTTPRoute", name, parentRefs=[{"name": "door"}], rules=[to(**{name: 1})]) for name in names
    )
    east.apply([PortOverrideChange(PortOverride()), *(put("HTTPRoute", tree) for tree in trees)])
    return dict(east.mirrored)


def _bootstrap(xds_port: int, sds_port: int, admin_port: int) -> str:
    def address(port: int) -> dict[str, Any]:
        return {"address": {"socket_address": {"address": "127.0.0.1", "port_value": port}}}

    http2 = {"@type": f"type.googleapis.com/{_HTTP2}", "explicit_http_config": {"http2_protocol_options": {}}}
    clusters = [
        {
            "name": name,
            "typed_extension_protocol_options": {_HTTP2: http2},
            "load_assignment": {
                "cluster_name": name,
                "endpoints": [{"lb_endpoints": [{"endpoint": address(port)}]}],
            },
        }
        for name, port in (("xds", xds_port), ("sds-grpc", sds_port))
    ]
    labels = {"gateway.istio.io/managed": "istio.io-gateway-controller"}
    metadata = {"NAMESPACE": "shop", "CLUSTER_ID": "east", "NETWORK": "east", "LABELS": labels}
    ads = {"api_type": "DELTA_GRPC", "grpc_services": [{"envoy_grpc": {"cluster_name": "xds"}}]}
    node = {
        "id": "router~192.0.2.1~door.shop~shop.svc.cluster.local",
        "cluster": "door",
        "metadata": metadata,
    }
    return json.dumps(
        {
            "node": node,
            "admin": address(admin_port),
            "stats_config": {"stats_matcher": {"reject_all": True}},  # Istio keeps none for each cluster
            "bootstrap_extensions": [{"name": "internal", "typed_config": {"@type": _INTERNAL}}],
            "static_resources": {"clusters": clusters},
            "dynamic_resources": {"ads_config": ads, "cds_config": {"ads": {}}},
        }
    )


@contextmanager
def _secrets(root: Path) -> Iterator[int]:
    """Serve a certificate in place of Istio's agent, and yield the port. Envoy waits for one."""
    certificate, key = ({"filename": str(root / f"certs/east/ca-{kind}.pem")} for kind in ("cert", "key"))
    secrets = {
        "default": {"tls_certificate": {"certificate_chain": certificate, "private_key": key}},
        "ROOTCA": {"validation_context": {"trusted_ca": certificate}},
    }

    def serve(requests: Iterator[bytes], _context: object) -> Iterator[bytes]:
        for request in map(DiscoveryRequest.FromString, requests):
            if not request.response_nonce:
                response = DiscoveryResponse(type_url=request.type_url, nonce="1")
                for name in request.resource_names:
                    response.resources.add().Pack(Secret(name=name, **secrets[name]))
                yield response.SerializeToString()

    methods = {"StreamSecrets": grpc.stream_stream_rpc_method_handler(serve)}
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(_SDS, methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield port
    finally:
        server.stop(0)


def resident_mib(pid: int) -> float:
    return int(re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024


def _page(port: int, path: str) -> bytes:
    """Return a page of Envoy's admin port, or nothing if it fails."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/{path}", timeout=60) as page:
            return bytes(page.read())
    except OSError:
        return b""


def memory(server: ApiServer, root: Path) -> tuple[float, float]:
    """Start istiod and an Envoy, and return the resident MiB of each."""
    (admin,) = unused_ports(1)
    with Istiod(server, root, network="east", flags=_WITHOUT_ISTIOS_FILTERS) as istiod, _secrets(root) as sds:
        last = f"app{SERVICES - 1}.shop.svc.cluster.local"
        eventually(lambda: len(istiod.ingress(last).weights) >= 2 * PODS)
        command = [find_envoy(), "--concurrency", "2", "--disable-hot-restart", "--log-level", "error"]
        with subprocess.Popen([*command, "--config-yaml", _bootstrap(istiod.plain, sds, admin)]) as envoy:
            try:
                eventually(lambda: _page(admin, "ready"), "Envoy is not ready", pause=1)
                time.sleep(SETTLE_SECONDS)
                sizes = resident_mib(istiod.process.pid), resident_mib(envoy.pid)
                endpoints = _page(admin, "clusters").count(b"::health_flags::")
            finally:
                envoy.kill()
    assert endpoints >= SERVICES * 2 * PODS, f"Envoy has only {endpoints} endpoints"
    print(f"{endpoints} endpoints: istiod {sizes[0]:.0f} MiB, Envoy {sizes[1]:.0f} MiB", flush=True)
    return sizes


def median_memory(*, in_peers: bool) -> list[float]:
    """Return the MiB of istiod and of Envoy, while the Pods are in the peers or in their own cluster."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, api_server() as server, ExitStack() as stack:
        make_cas(Path(folder), ["east"])
        create(server, *system("east"), kube_objects.namespace("shop", IN_MESH))
        for application in applications(0 if in_peers else 2 * PODS):
            create(server, *with_slice(*application))
        if in_peers:
            create(server, stack.enter_context(ServedMirrors(mirrors())).secret())
        samples = [memory(server, Path(folder)) for _ in range(STARTS)]
    return list(map(statistics.median, zip(*samples, strict=True)))


def main() -> int:
    need_program(
        "PEERD_TEST_ISTIO", "a checkout of Istio that has out/pilot-discovery", "out/pilot-discovery"
    )
    need_envoy()
    figures = Figures("spreading")
    (istiod, envoy), (usual_istiod, usual_envoy) = median_memory(in_peers=True), median_memory(in_peers=False)
    figures.figure("istiod-memory", istiod / usual_istiod, f"x ({istiod:.0f} to {usual_istiod:.0f} MiB)")
    figures.figure(
        "ingress-memory", envoy / usual_envoy, f"x ({envoy:.0f} to {usual_envoy:.0f} MiB)", at_most=1.5
    )
    return figures.finish()
