"""Runs istiod, and asks it as a new proxy would."""

import json
import os
import queue
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self
from urllib.error import HTTPError
from urllib.request import urlopen

import grpc
import pytest
import yaml
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.service.discovery.v3.ads_pb2_grpc import AggregatedDiscoveryServiceStub
from envoy.service.discovery.v3.discovery_pb2 import DeltaDiscoveryRequest

from peerd.derive.istiod_flags import installed_flags
from peerd.model.address import Service, Workload
from peerd.model.resource import ADDRESS, CLUSTER, ENDPOINT
from peerd.model.versions import Version, numbers
from peerd.xds.core.address import decode_address
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import NODE, SYSTEM
from tests.support.rigs.bare_istiod.envoys import Upstream, upstream
from tests.support.rigs.bare_istiod.objects import WAYPOINT_IP, WAYPOINT_LABELS
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE, eventually

_CHECKOUT = os.environ.get("PEERD_TEST_ISTIO", "")
_PROGRAM = Path(_CHECKOUT).absolute() / "out/pilot-discovery"
needs_istiod = pytest.mark.skipif(not _CHECKOUT, reason="set PEERD_TEST_ISTIO=/path/to/checkout")

MESH = {
    "rootNamespace": SYSTEM,
    "trustDomain": "cluster.local",
    "serviceScopeConfigs": [
        {"scope": "GLOBAL", "servicesSelector": {"matchLabels": {"istio.io/global": "true"}}}
    ],
}
ENVIRONMENT = {
    "PILOT_ENABLE_AMBIENT": "true",
    "POD_NAMESPACE": SYSTEM,
    "POD_NAME": "istiod",
    "CLOUD_PLATFORM": "none",  # istiod must not look for a cloud's metadata server
}


def release() -> Version:
    """Return the release with which istiod was built. A plain `go build` gives it none."""
    return numbers(subprocess.check_output([_PROGRAM, "version", "--short"], text=True))


def arguments(kubeconfig: Path, cluster: str, mesh: Path, ports: Sequence[int]) -> list[str]:
    """Return the arguments of an istiod on loopback. *ports*: `/ready`, plain xDS, xDS with TLS, metrics."""
    listeners = zip(("http", "grpc", "secureGRPC", "monitoring"), ports, strict=True)
    return [
        "discovery", f"--kubeconfig={kubeconfig}", f"--clusterID={cluster}", f"--namespace={SYSTEM}",
        f"--meshConfig={mesh}", "--httpsAddr=", "--ctrlz_port=0",
        *(f"--{name}Addr=127.0.0.1:{port}" for name, port in listeners),
    ]  # fmt: skip


class Istiod:
    """An istiod with the flags of mode addon. The system namespace must exist.

    Args:
        root: a directory for its files.
        network: of its proxies; by default `<cluster>-net`.
        mesh: further fields of the mesh configuration.
        flags: further variables.
    """

    def __init__(
        self,
        api: ApiServer,
        root: Path,
        cluster: str = "east",
        *,
        network: str | None = None,
        mesh: Mapping[str, object] | None = None,
        flags: Mapping[str, str] | None = None,
    ) -> None:
        self.log = root / f"istiod-{cluster}.log"
        self.http, self.plain, _, self._monitoring = ports = unused_ports(4)
        config = root / f"mesh-{cluster}.yaml"
        config.write_text(yaml.safe_dump({**MESH, **(mesh or {})}))
        self._command = [_PROGRAM, *arguments(api.kubeconfig(), cluster, config, ports)]
        self._flags = {**ENVIRONMENT, **installed_flags(), **(flags or {})}
        self._metadata = {
            "CLUSTER_ID": cluster,
            "NETWORK": f"{cluster}-net" if network is None else network,
            "NODE_NAME": NODE,
        }

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Start istiod, also after `stop`, and wait until it is ready."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self._command, env=self._flags, cwd=self.log.parent, stdout=log, stderr=log
            )
        try:
            eventually(self._is_ready, self._last_words)
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def debug(self, page: str) -> Any:
        """Return a page such as `clusterz`, `networkz` or `endpointShardz`."""
        with urlopen(f"http://127.0.0.1:{self._monitoring}/debug/{page}", timeout=PATIENCE) as answer:
            return json.load(answer)

    def ztunnel(self) -> dict[str, Workload | Service]:
        """Return all of WDS by name. `oracles.ztunnel_choice.Ztunnel` tells where calls then go."""
        found = self._ask(self._node("ztunnel", "ztunnel", SYSTEM), ADDRESS)
        return {name: decode_address(payload) for name, payload in found.items()}

    def waypoint(
        self, host: str, port: int = 80, subset: str = "", *, name: str = "waypoint", ip: str = WAYPOINT_IP
    ) -> Upstream:
        """Ask as the Pod of `objects.waypoint` in the host's namespace."""
        labels = WAYPOINT_LABELS | {"gateway.networking.k8s.io/gateway-name": name}
        node = self._node("waypoint", name, host.split(".")[1], ip, labels)
        kinds = (f"{protocol}/{subset}".rstrip("/") for protocol in ("http", "tcp"))
        return self._upstream(node, *(f"inbound-vip|{port}|{kind}|{host}" for kind in kinds))

    def ingress(self, host: str, port: int = 80, subset: str = "", *, namespace: str = "shop") -> Upstream:
        labels = {"gateway.istio.io/managed": "istio.io-gateway-controller"}
        node = self._node("router", "ingress", namespace, labels=labels)
        return self._upstream(node, f"outbound|{port}|{subset}|{host}")

    def sidecar(self, host: str, port: int = 80, subset: str = "", *, namespace: str = "shop") -> Upstream:
        return self._upstream(self._node("sidecar", "caller", namespace), f"outbound|{port}|{subset}|{host}")

    def _node(self, kind, name, namespace, ip="10.244.250.250", labels=None) -> dict[str, Any]:
        metadata = self._metadata | {"NAMESPACE": namespace, "LABELS": labels or {}, "ENABLE_HBONE": "true"}
        return {"id": f"{kind}~{ip}~{name}.{namespace}~{namespace}.svc.cluster.local", "metadata": metadata}

    def _upstream(self, node: dict[str, Any], *names: str) -> Upstream:
        clusters = {name: Cluster.FromString(payload) for name, payload in self._ask(node, CLUSTER).items()}
        config = next((clusters[name] for name in names if name in clusters), None)
        if config is None:
            return Upstream()
        assignment = config.load_assignment
        if config.type == Cluster.EDS:
            payload = self._ask(node, ENDPOINT, config.name).get(config.name, b"")
            assignment = ClusterLoadAssignment.FromString(payload)
        return upstream(config, assignment, clusters)

    def _ask(self, node: dict[str, Any], type_url: str, *names: str) -> dict[str, bytes]:
        requests = queue.SimpleQueue()  # istiod may not answer once the requests have ended
        requests.put(DeltaDiscoveryRequest(node=node, type_url=type_url, resource_names_subscribe=names))
        options = [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)]
        with grpc.insecure_channel(f"127.0.0.1:{self.plain}", options) as channel:
            stream = AggregatedDiscoveryServiceStub(channel).DeltaAggregatedResources
            try:
                response = next(stream(iter(requests.get, None), timeout=PATIENCE, wait_for_ready=True))
            finally:
                requests.put(None)
        return {resource.name: resource.resource.value for resource in response.resources}

    def _is_ready(self) -> bool:
        assert self.process.poll() is None, self._last_words()
        try:
            urlopen(f"http://127.0.0.1:{self.http}/ready", timeout=PATIENCE).close()
        except HTTPError as refusal:
            refusal.close()
            return False
        except OSError:
            return False
        return True

    def _last_words(self) -> str:
        return f"istiod is not ready:\n{self.log.read_text(errors='replace')[-3000:]}"
