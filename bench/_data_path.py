"""Two clusters in network namespaces, with peerd, its gateway and real ztunnels. Objects come from files.

Each Pod has a ztunnel of its own, as if each ran on another node.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

from envoy.config.bootstrap.v3.bootstrap_pb2 import Bootstrap
from envoy.extensions.filters.network.tcp_proxy.v3.tcp_proxy_pb2 import TcpProxy

from bench import _distance
from peerd.gateway.companion import find_envoy
from peerd.identity import local_tokens
from peerd.identity.ca_create import write_new
from peerd.model.gateway_config import STATS_PORT
from peerd.model.keys import LOCAL_HOP
from tests.support.builders import manifests
from tests.support.rigs.installed.ambient import REDIRECT
from tests.support.rigs.installed.network import Internet, Network, Place, ip
from tests.support.waiting import eventually

PEERD = str(Path(sys.executable).with_name("peerd"))
_PODS = ("client", "near", "far", "wide-client", "wide", "tcp-proxy", "istio")
_NAMESPACE = """\
apiVersion: v1
kind: Namespace
metadata: {{name: istio-system, labels: {{topology.istio.io/network: {name}-net}}}}
"""


class Pod(NamedTuple):
    place: Place
    address: str
    ztunnel: int  # the id of the process


class Envoy(NamedTuple):
    address: str
    pid: int


def until[T](look: Callable[[], T], what: str) -> T:
    def try_once() -> T | None:
        with suppress(OSError):
            return look()
        return None

    found: T = eventually(try_once, what, seconds=60)
    return found


class Site:
    """One cluster, with its peerd and one replica of its gateway. *root* has the CAs, and gets the logs."""

    def __init__(self, stack: ExitStack, root: Path, internet: Internet, name: str, number: int) -> None:
        self.name, self._stack, self._root = name, stack, root
        self._files = root / name
        self.network = Network(internet, number)
        stack.callback(self.network.close)
        self._issuer = local_tokens.make_issuer()
        write_new(self._files, local_tokens.issuer_files(self._issuer))
        (self._files / "objects").mkdir()
        pod, self.gateway_ip = self.network.join()
        self.write("system", _NAMESPACE.format(name=name))
        self.use_hop(on=False)
        node = self.network.node_ip
        serve = {
            "source": f"dir:{self._files}/objects",
            "ca-dir": self._files,
            "state-dir": self._files / "state",
            "jwks-file": self._files / "jwks.json",
            "trusted-ztunnel-accounts": ",".join(f"shop/{each}" for each in _PODS),  # each Pod runs its own
            "xds-addr": f"{node}:15012",
            "peer-addr": f"{node}:15013",
            "gateway-addr": f"{node}:15016",
        }
        self._peerd(self.network.node.namespace, "serve", serve)
        gateway = {
            "gateway": "istio-system/istio-eastwest",
            "dir": self._files / "gateway",
            "envoy": "auto",
            "concurrency": 2,
            "xds": serve["gateway-addr"],
            "ca": serve["xds-addr"],
            "ca-server-name": "istiod.istio-system.svc",
            "peers": serve["peer-addr"],
            "roots": root / "root-cert.pem",
            "token": self._token("istio-system", "istio-eastwest"),
        }
        self._companion = self._peerd(pod, "gateway", gateway)

    @property
    def envoy(self) -> Envoy:
        children = Path(f"/proc/{self._companion}/task/{self._companion}/children")
        return Envoy(self.gateway_ip, int(until(children.read_text, "Envoy runs")))

    def write(self, name: str, *objects: str) -> None:
        draft = self._files / "draft"
        draft.write_text("---\n".join(objects))
        draft.rename(self._files / "objects" / f"{name}.yaml")

    def use_hop(self, *, on: bool) -> None:
        gateway = manifests.own_gateway(self.name, [self.gateway_ip], {LOCAL_HOP.name: str(on)})
        self.write("gateway", gateway, manifests.hop_pod(self.gateway_ip))

    def pod(self, name: str, **settings: str) -> Pod:
        """Start a Pod with a global Service. *settings* are more variables of its ztunnel."""
        namespace, address = self.network.join()
        service = manifests.service(name, int(address.rpartition(".")[2]), everywhere=True)
        self.write(name, service, manifests.pod(name, 1, address))
        ip("netns", "exec", namespace, "sh", "-ec", REDIRECT)
        variables = {
            "PROXY_MODE": "dedicated",
            "PROXY_WORKLOAD_INFO": f"shop/{name}-1/{name}",
            "PACKET_MARK": "1337",
            "AUTH_TOKEN": self._token("shop", name),
            "ISTIO_META_CLUSTER_ID": self.name,
            "NETWORK": f"{self.name}-net",
            "NODE_NAME": "node-1",
            "POD_NAME": f"{name}-1",
            "POD_NAMESPACE": "shop",
            "ZTUNNEL_WORKER_THREADS": "2",
        }
        for server in ("XDS", "CA"):
            variables[f"{server}_ADDRESS"] = f"https://{self.network.node_ip}:15012"
            variables[f"{server}_ROOT_CA"] = str(self._root / "root-cert.pem")
            variables[f"ALT_{server}_HOSTNAME"] = "istiod.istio-system.svc"
        for rule in (f"OUTPUT -d {self.network.node_ip}", f"PREROUTING -s {self.network.node_ip}"):
            ip("netns", "exec", namespace, *f"iptables -w -t nat -I {rule} -j ACCEPT".split())
        self.start(namespace, sys.executable, "-m", "bench._application")
        ztunnel = self.start(namespace, os.environ["ZTUNNEL"], env=os.environ | variables | settings)
        return Pod(self._stack.enter_context(closing(Place(namespace))), address, ztunnel)

    def divert(self, caller: Pod, bootstrap: Bootstrap) -> Envoy:
        """Start another Envoy, which gets all that a *caller* of another cluster sends to this one."""
        namespace, address = self.network.join()
        rule = f"iptables -w -t nat -A PREROUTING -s {caller.address} -j DNAT --to-destination {address}"
        ip("netns", "exec", self.network.node.namespace, *rule.split())
        admin = {"address": _socket(address, STATS_PORT)}
        own = Bootstrap(node={"id": address, "cluster": self.name}, admin=admin, stats_flush_on_admin=True)
        own.MergeFrom(bootstrap)
        path = self._files / f"{address}.pb"
        path.write_bytes(own.SerializeToString())
        command = (find_envoy(), "--disable-hot-restart", "--concurrency", "2", "--config-path", str(path))
        return Envoy(address, self.start(namespace, *command, cwd=self._files / "gateway"))

    def start(self, namespace: str, *command: str, **options: Any) -> int:
        enter = ("setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/run/netns/{namespace}")
        with (self._root / f"{self.name}.log").open("ab") as log:
            # Linux may share the CPU by session. Our gateway's Envoy has its own, so all programs need one.
            process = subprocess.Popen(
                [*enter, *command], stdout=log, stderr=log, start_new_session=True, **options
            )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process.pid

    def _peerd(self, namespace: str, command: str, flags: dict[str, Any]) -> int:
        written = (f"--{name}={value}" for name, value in flags.items())
        return self.start(namespace, PEERD, command, f"--cluster-id={self.name}", *written)

    def _token(self, namespace: str, account: str) -> str:
        path = self._files / f"{account}.token"
        path.write_text(local_tokens.service_account_token(self._issuer, namespace, account, time.time()))
        return str(path)


def tcp_proxy(pod: Pod) -> Bootstrap:
    """Return the configuration of an Envoy that only copies bytes to and from the ztunnel of *pod*."""
    endpoint = {"endpoint": {"address": _socket(pod.address, 15008)}}
    load = {"cluster_name": "pod", "endpoints": [{"lb_endpoints": [endpoint]}]}
    bootstrap = Bootstrap(static_resources={"clusters": [{"name": "pod", "load_assignment": load}]})
    chain = bootstrap.static_resources.listeners.add(address=_socket("0.0.0.0", 15008)).filter_chains.add()
    chain.filters.add(name="tcp").typed_config.Pack(TcpProxy(stat_prefix="tcp", cluster="pod"))
    return bootstrap


def _socket(address: str, port: int) -> dict[str, Any]:
    return {"socket_address": {"address": address, "port_value": port}}


def move_apart(one: Site, other: Site, round_trip: float) -> None:
    devices = [site.network.node.do(_distance.open_device()) for site in (one, other)]
    for site, far in ((one, other), (other, one)):
        pods = far.network.node_ip.rpartition(".")[0]
        lines = [
            f"link set {_distance.DEVICE} txqueuelen 10000 up",
            f"route replace {pods}.0/24 dev {_distance.DEVICE} src {site.network.node_ip}",
        ]
        ip("-n", site.network.node.namespace, "-batch", "-", lines=lines)
    command = (sys.executable, "-m", "bench._distance", *map(str, devices), str(round_trip / 2))
    one.start(one.network.node.namespace, *command, pass_fds=devices)


def widen_send_buffers(pid: int) -> None:
    """Let each socket in the network namespace of a process hold 16 MiB. Linux allows 4 MiB by default."""
    script = f"echo 4096 16384 {16 << 20} > /proc/sys/net/ipv4/tcp_wmem"
    subprocess.run(["nsenter", f"--target={pid}", "--net", "sh", "-c", script], check=True)


def inside[T](place: Place, work: Callable[[], T]) -> T:
    async def call() -> T:
        return work()

    result: T = place.do(call())
    return result
