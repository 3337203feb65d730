"""A real ztunnel on a node of an installed cluster, and Pods whose traffic goes through it.

    mesh = Ambient(Path("/usr/local/bin/ztunnel"), cluster, "east")
    mesh.serve("reviews")                                     # a Service with one Pod
    mesh.pod("web", "front").get("http://reviews.shop.mesh.internal/")

This module simulates istio-cni. It gives ztunnel the network namespace of each Pod over a Unix socket
(ztunnel's `proto/zds.proto`). It also redirects the Pod's connections and DNS requests to ztunnel's ports.
"""

import array
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from pathlib import Path

from tests.support.builders import kube_objects
from tests.support.builders.kube_objects import HTTP, kube_object
from tests.support.rigs.installed.cluster import InstalledCluster
from tests.support.rigs.installed.network import DNS
from tests.support.rigs.installed.pods import Pod
from tests.support.waiting import eventually_equal

NODE = "node-1"
_SYSTEM = "istio-system"
_PATIENCE = 60.0
_FROM_ZTUNNEL = "0x539/0xfff"

REDIRECT = f"""
redirect() {{ iptables -w -t nat -A "$@" -m mark ! --mark {_FROM_ZTUNNEL} -j REDIRECT --to-ports $port; }}
port=15053; redirect OUTPUT -p udp --dport 53; redirect OUTPUT -p tcp --dport 53
iptables -w -t nat -A OUTPUT -o lo -j ACCEPT
port=15001; redirect OUTPUT -p tcp
port=15006; redirect PREROUTING -p tcp ! --dport 15008
# ztunnel connects to the application with the caller's address; the answers must come back to ztunnel.
iptables -w -t mangle -A PREROUTING -m mark --mark {_FROM_ZTUNNEL} -j CONNMARK --set-xmark 0x111/0xfff
iptables -w -t mangle -A OUTPUT -m connmark --mark 0x111/0xfff -j CONNMARK --restore-mark
ip rule add fwmark 0x111/0xfff lookup 100
ip route add local 0.0.0.0/0 dev lo table 100
"""

APPLICATION = """
import http.server, sys
class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    status = 200
    def do_GET(self):
        if self.path.startswith("/status/"):
            Answer.status = int(self.path[-3:])
        text = sys.argv[1].encode()
        self.send_response(self.status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
http.server.ThreadingHTTPServer(("", 8080), Answer).serve_forever()
"""


# Mounts istio-cni's socket, the root certificates and the token at the same paths as Istio's chart.
_MOUNT = """
files=$1; shift; cd /
mount -t tmpfs none /run
mkdir -p /run/secrets/istio /run/secrets/tokens /run/ztunnel
for place in secrets/istio secrets/tokens ztunnel; do mount --bind "$files" /run/$place; done
exec "$@"
"""
ARGUMENTS = ("proxy", "ztunnel")


def environment(cluster: str, network: str, control_plane: str) -> dict[str, str]:
    """Return the environment variables that Istio's chart sets for ztunnel when `peerd install` runs.

    Variables that describe the Pod are left out. tests/integration/test_install.py compares the result with
    the chart.
    """
    return {
        "CA_ADDRESS": control_plane,
        "XDS_ADDRESS": control_plane,
        "NETWORK": network,
        "RUST_LOG": "info",
        "RUST_BACKTRACE": "1",
        "ISTIO_META_CLUSTER_ID": cluster,
        "INPOD_ENABLED": "true",
        "TERMINATION_GRACE_PERIOD_SECONDS": "30",
    }


class AmbientPod:
    """One Pod in the mesh: a network namespace, and an application that answers on port 8080."""

    def __init__(self, name: str, namespace: str, account: str, network: str, files: Path) -> None:
        self.uid = ""
        self.name = name
        self.namespace = namespace
        self.account = account
        self.network = network
        self._files = files

    def run(self, *command: str, seconds: float = 20.0) -> subprocess.CompletedProcess[str]:
        enter = f'mount --bind {self._files}/resolv.conf /etc/resolv.conf; exec "$@"'
        return subprocess.run(
            [
                "nsenter",
                f"--net=/run/netns/{self.network}",
                "unshare",
                "--mount",
                "sh",
                "-c",
                enter,
                "sh",
                *command,
            ],
            capture_output=True,
            text=True,
            timeout=seconds,
            check=False,
        )

    def get(self, url: str, *options: str) -> str:
        """Send a GET request with curl. Return the answer, or the reason for the failure."""
        done = self.run("curl", "--silent", "--show-error", "--max-time", "10", "--fail", *options, url)
        return done.stdout if done.returncode == 0 else f"failed: {done.stderr.strip()}"

    def answer_with(self, status: int) -> None:
        """Make the application answer with *status* from now on. The Pod stays ready."""
        curl = ("curl", "--silent", "--write-out", "%{http_code}", f"http://127.0.0.1:8080/status/{status}")
        eventually_equal(lambda: self.run(*curl).stdout[-3:], str(status), f"{self.name} listens")

    def expect_shares(self, url: str, expected: dict[str, int], *options: str) -> None:
        """Wait until new connections get the *expected* answers, each within 6 points of its percentage."""
        command = ("curl", "--silent", "--header", "Connection: close", "--write-out", "\\n", *options)
        end = time.monotonic() + 180
        while True:
            answers = Counter(self.run(*command, *[url] * 200, seconds=180).stdout.splitlines())
            seen = {answer: times / 2 for answer, times in answers.items()}
            if seen.keys() == expected.keys() and all(abs(seen[each] - expected[each]) <= 6 for each in seen):
                print(seen)
                return
            assert time.monotonic() < end, f"the shares are {seen}, not {expected}"


class Ambient:
    """One node with ztunnel.

    *name* is the cluster's id; its *network* is `<name>-net` by default. ztunnel gets its configuration and
    certificates from the Service istiod, or the certificates from the address *ca*. It reports
    *version*, as Istio's image would make it do.
    """

    def __init__(
        self,
        ztunnel: Path,
        cluster: InstalledCluster,
        name: str,
        *,
        version: str = "",
        network: str = "",
        ca: str = "",
    ) -> None:
        self.cluster = cluster
        self.name = name
        self._files = Path(tempfile.mkdtemp(prefix="ztunnel-"))
        self._pods: list[AmbientPod] = []
        self._processes: list[subprocess.Popen[bytes]] = []
        self._lock = threading.Condition()
        self._sent: set[str] = set()
        self.failure = ""
        (self._files / "resolv.conf").write_text(
            f"nameserver {DNS}\nsearch svc.cluster.local cluster.local\noptions ndots:5\n"
        )
        admin = cluster.api.admin
        admin.create(kube_object("Node", NODE))
        self._network, self._address = cluster.network.join()
        self._pod = admin.create(kube_objects.pod("ztunnel-1", "ztunnel", self._address, namespace=_SYSTEM))
        self._write_token()
        config_map = admin.get(kube_object("ConfigMap", "istio-ca-root-cert", _SYSTEM))
        assert config_map is not None, "there is no ConfigMap istio-ca-root-cert"
        (self._files / "root-cert.pem").write_text(config_map["data"]["root-cert.pem"])
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._socket.bind(str(self._files / "ztunnel.sock"))
        self._socket.listen()
        threading.Thread(target=self._serve_ztunnel, daemon=True).start()
        self.log = self._files / "ztunnel.log"
        mount = ("sh", "-ec", _MOUNT, "sh", str(self._files), str(ztunnel), *ARGUMENTS)
        variables = environment(self.name, network or f"{self.name}-net", f"istiod.{_SYSTEM}.svc:15012")
        of_pod = {
            "NODE_NAME": NODE,
            "POD_NAME": "ztunnel-1",
            "POD_NAMESPACE": _SYSTEM,
            "INSTANCE_IP": self._address,
            "SERVICE_ACCOUNT": "ztunnel",
            "ZTUNNEL_CPU_LIMIT": "2",
            "ZTUNNEL_RESOURCE_CPU_REQUEST": "1",
        }
        if ca:
            variables["CA_ADDRESS"] = ca
        if version:
            of_pod["ISTIO_META_ISTIO_VERSION"] = version
        self._start(self._network, list(mount), variables | of_pod, self.log)

    def _write_token(self) -> None:
        token = self.cluster.api.token(_SYSTEM, "ztunnel", audiences=["istio-ca"], pod=self._pod)
        (self._files / "istio-token").write_text(token)

    def _start(self, network: str, command: list[str], environment: dict[str, str], log: Path) -> None:
        enter = f'mount --bind {self._files}/resolv.conf /etc/resolv.conf; exec "$@"'
        with log.open("ab") as output:
            self._processes.append(
                subprocess.Popen(
                    [
                        *("setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/run/netns/{network}"),
                        *("unshare", "--mount", "sh", "-c", enter, "sh", *command),
                    ],
                    env={"PATH": os.environ["PATH"], **environment},
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                )
            )

    # -- Pods --------------------------------------------------------------------------------------------

    def pod(
        self, namespace: str, account: str, *, says: str = "", subdomain: str = "", **labels: str
    ) -> AmbientPod:
        """Start a ready Pod with the ServiceAccount *account*, and wait until ztunnel has added the Pod.

        With a *subdomain*, the Pod is named like one of a StatefulSet.
        """
        admin = self.cluster.api.admin
        space = kube_object("Namespace", namespace)
        if admin.get(space) is None:
            admin.create(space)
        network, address = self.cluster.network.join()
        pod = AmbientPod(f"{account}-{len(self._pods)}", namespace, account, network, self._files)
        text = says or f"{account} in {self.name}"
        self._start(network, [sys.executable, "-c", APPLICATION, text], {}, self._files / f"{pod.name}.log")
        tree = kube_objects.pod(pod.name, account, address, namespace=namespace)
        tree["metadata"]["labels"] |= labels
        if subdomain:
            tree["spec"] |= {"hostname": pod.name, "subdomain": subdomain}
            tree["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = pod.name
        pod.uid = admin.create(tree)["metadata"]["uid"]
        self._redirect(pod)
        return pod

    def _redirect(self, pod: AmbientPod) -> None:
        subprocess.run(
            ["nsenter", f"--net=/run/netns/{pod.network}", "sh", "-ec", REDIRECT],
            check=True,
            capture_output=True,
        )
        with self._lock:
            self._pods.append(pod)
            self._lock.notify_all()
            if not self._lock.wait_for(lambda: pod.uid in self._sent or bool(self.failure), _PATIENCE):
                raise AssertionError(f"ztunnel did not take Pod {pod.name}: {self.words()}")
        assert not self.failure, self.failure

    def adopt(self, pod: Pod) -> None:
        """Add a running Pod to the mesh, as istio-cni does. The Pod must be on ztunnel's node."""
        meta = pod.manifest["metadata"]
        adopted = self.enter(pod)
        adopted.uid = meta["uid"]
        self._redirect(adopted)
        annotations = {"ambient.istio.io/redirection": "enabled"}
        changed = kube_object("Pod", pod.name, meta["namespace"], annotations=annotations)
        self.cluster.api.admin.apply(changed, "istio-cni")

    def serve(self, service: str, namespace: str = "shop", **labels: str) -> AmbientPod:
        """Make a Service with one Pod, which answers `<service> in <cluster>`."""
        pod = self.pod(namespace, service)
        self.share(service, namespace, **labels)
        return pod

    def share(self, service: str, namespace: str, **labels: str) -> None:
        """Create a Service that selects the Pods with the label `app: <service>`."""
        tree = kube_objects.service(service, labels, namespace=namespace, ports=(HTTP,), clusterIP="")
        self.cluster.api.admin.create(tree)

    def enter(self, pod: Pod) -> AmbientPod:
        """Wrap a running Pod of the cluster, so that a test can run commands in it."""
        meta = pod.manifest["metadata"]
        account = pod.manifest["spec"]["serviceAccountName"]
        return AmbientPod(pod.name, meta["namespace"], account, pod.namespace, self._files)

    def metrics(self) -> str:
        return self._ask("15020/metrics")

    def configuration(self) -> str:
        """Return the configuration that ztunnel has received, as istioctl reads it."""
        return self._ask("15000/config_dump")

    def _ask(self, path: str) -> str:
        enter = ["nsenter", f"--net=/run/netns/{self._network}"]
        command = [*enter, "curl", "--silent", "--fail", f"http://127.0.0.1:{path}"]
        return subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout

    def words(self) -> str:
        return self.log.read_text("utf-8", "replace")[-4000:]

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()
        self._socket.close()
        shutil.rmtree(self._files, ignore_errors=True)

    # -- istio-cni ---------------------------------------------------------------------------------------

    def _serve_ztunnel(self) -> None:
        try:
            connection, _ = self._socket.accept()
            assert connection.recv(4096), "ztunnel closed the connection before its hello"
            sent = 0
            _exchange(connection, _field(3, b""))  # the snapshot is complete: there is no Pod yet
            while True:
                with self._lock:
                    self._lock.wait_for(lambda at=sent: len(self._pods) > at)
                    pod = self._pods[sent]
                workload = _field(1, pod.name) + _field(2, pod.namespace) + _field(3, pod.account)
                with Path("/run/netns", pod.network).open() as network:
                    _exchange(
                        connection, _field(1, _field(1, pod.uid) + _field(2, workload)), network.fileno()
                    )
                sent += 1
                with self._lock:
                    self._sent.add(pod.uid)
                    self._lock.notify_all()
        except OSError, AssertionError:
            with self._lock:
                self.failure = traceback.format_exc()
                self._lock.notify_all()


def _field(number: int, value: str | bytes) -> bytes:
    """A length-delimited field of a protobuf message."""
    content = value.encode() if isinstance(value, str) else value
    assert len(content) < 128 * 128
    size = (
        bytes((len(content),)) if len(content) < 128 else bytes((len(content) & 127 | 128, len(content) >> 7))
    )
    return bytes((number << 3 | 2,)) + size + content


def _exchange(connection: socket.socket, message: bytes, *descriptors: int) -> None:
    """Send a message, and wait for ztunnel's answer. The answer contains text only after an error."""
    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", descriptors))] if descriptors else []
    connection.sendmsg([message], rights)
    answer = connection.recv(4096)
    assert len(answer) <= 2, f"ztunnel answers {answer!r}"
