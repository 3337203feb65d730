"""One API server and its etcd, as child processes."""

import base64
import fcntl
import hashlib
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.support.apiserver import crds, etcd, keys, kubeconfig
from tests.support.apiserver.audit import POLICY, Audit
from tests.support.apiserver.binaries import Binaries
from tests.support.apiserver.client import ApiFailure, Client, Resource
from tests.support.builders.kube_objects import kube_object
from tests.support.installed_programs import NEWEST_KUBERNETES, minor_version
from tests.support.rigs.ports import unused_ports

ISSUER = "https://kubernetes.default.svc"
_PATIENCE = 500.0  # seconds; a busy machine can be a hundred times slower than an idle one
_ATTEMPTS = 3  # another process may take a free port before the server binds it
_NO_ADMISSION = (
    "ServiceAccount,"  # this plugin needs a ServiceAccount for every Pod, but no controller creates one
    # The following plugins use processor time, and tests create nothing that needs them.
    "CertificateApproval,CertificateSigning,CertificateSubjectRestriction,ClusterTrustBundleAttest,"
    "DefaultIngressClass,DefaultStorageClass,PersistentVolumeClaimResize,RuntimeClass,"
    "StorageObjectInUseProtection,MutatingAdmissionPolicy"
)
_OWN_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/apiserver-"
_PREPARED = Path(__file__).parents[3] / ".cache" / "etcd"


class ApiServer:
    """A cluster's API with RBAC, an audit log and the CRDs that peerd reads, but no controllers or kubelets.

    *root* is a directory that only this server uses. *flags* are further flags of kube-apiserver.
    """

    def __init__(
        self,
        root: Path,
        binaries: Binaries,
        *,
        flags: Sequence[str] = (),
        with_crds: bool = True,
        with_policies: bool = False,
    ) -> None:
        self.root = root
        self.port = 0
        self.audit = Audit(root / "audit.log")
        self.admin: Client
        self.binaries = binaries
        self._flags = tuple(flags)
        self._with_policies = with_policies
        self._with_crds = with_crds
        self._etcd: subprocess.Popen[bytes] | None = None
        self._api: subprocess.Popen[bytes] | None = None
        self._baseline: frozenset[str] = frozenset()
        self._revision = 0  # etcd's revision at the start
        self._resources: list[Resource] = []
        self._users = 0
        self._etcd_socket = root / "etcd:0"  # etcd demands a port
        keys.write(root)
        (root / "audit.yaml").write_text(POLICY)

    # -- life --------------------------------------------------------------------------------------------

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    @property
    def ca(self) -> Path:
        return self.root / "ca.pem"

    def start(self) -> None:
        """Start etcd and the API server, and wait until the API answers. A restart uses the same port."""
        if self._with_crds and not (self.root / "etcd").exists():
            _copy(_prepared(self.binaries), self.root / "etcd")
        self._start_etcd()
        for attempt in range(_ATTEMPTS):
            try:
                self._start_api()
                break
            except ChildProcessError:
                if attempt == _ATTEMPTS - 1:
                    raise
                self.port = 0
        crds.until_served(self.admin)
        if not self._baseline:
            self._remember()
            self._resources = self.admin.resources()

    def stop(self) -> None:
        """Kill the API server and etcd with SIGKILL, because tests need no clean shutdown."""
        self.kill()
        _end(self._etcd)
        self._etcd = None
        self._etcd_socket.unlink(missing_ok=True)  # etcd 3.4 would refuse to bind it again

    def kill(self) -> None:
        """Send SIGKILL to the API server, but not to etcd. `start` restarts the server on the same port."""
        if self._api is not None:
            self.admin.close()
        _end(self._api)
        self._api = None

    @contextmanager
    def used(self) -> Iterator[None]:
        """After the `with` block, delete the objects created in it, and pause the server until its next use.

        The server is paused because even an idle server uses 5 % of a core.
        """
        self._users += 1
        self._signal(signal.SIGCONT)
        try:
            yield
            self.reset()
        finally:
            self._users -= 1
            if not self._users:
                self._signal(signal.SIGSTOP)

    def is_newest(self) -> bool:
        """Return whether this has the minor version that `make apiserver` builds."""
        return minor_version(self.admin.request("GET", "/version")["gitVersion"]) == NEWEST_KUBERNETES

    def revision(self) -> int:
        """Return a number that grows with every write. Reading it is far cheaper than listing objects."""
        return etcd.revision(self._etcd_socket)

    def _signal(self, number: signal.Signals) -> None:
        for process in (self._etcd, self._api):
            if process is not None:
                process.send_signal(number)

    def forget_everything(self) -> None:
        """Empty the etcd of a stopped server. Resource versions restart from the beginning; uids change."""
        assert self._etcd is None
        shutil.rmtree(self.root / "etcd")
        self._baseline = frozenset()

    def reset(self) -> None:
        """Delete all objects created since the start, even those that appear during the reset."""
        for _ in range(3):
            if not (created := self._created()):
                return
            created.sort(key=lambda each: _is_namespace(each[0]))  # namespaces last, once they are empty
            for path, tree in created:
                self.admin.delete_path(path)
                if _is_namespace(path):
                    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": tree["metadata"]}
                    self.admin.finalize(space)

    @contextmanager
    def kept(self) -> Iterator[None]:
        """Inside the `with` block, `reset` keeps the objects that existed when the block began."""
        before = self._baseline, self._revision
        self._remember()
        try:
            yield
        finally:
            self._baseline, self._revision = before

    def _remember(self) -> None:
        self._revision, _ = etcd.created(self._etcd_socket)
        self._baseline = frozenset(path for path, _ in self.admin.everything())

    def _created(self) -> list[tuple[str, dict[str, Any]]]:
        _, plurals = etcd.created(self._etcd_socket, self._revision)
        known = self.admin.resources() if "customresourcedefinitions" in plurals else self._resources
        if not (resources := [each for each in known if each[1] in plurals]):
            return []
        return [
            (path, tree)
            for path, tree in self.admin.everything(resources)
            if path not in self._baseline and not path.startswith(_OWN_LEASES)
        ]

    def _start_etcd(self) -> None:
        if self._etcd is not None and self._etcd.poll() is None:
            return
        nobody = "http://127.0.0.1:0"  # etcd has no other members, so this URL is unused
        flags = {
            "data-dir": f"{self.root}/etcd",
            "listen-client-urls": f"unix://{self._etcd_socket.name}",  # etcd 3.4 takes no absolute path
            "advertise-client-urls": nobody,
            "listen-peer-urls": nobody,
            "log-level": "error",
            "quota-backend-bytes": str(4 << 30),
        }
        self._etcd = self._run(self.binaries.etcd, flags, "etcd.log", "--unsafe-no-fsync")

    def _start_api(self) -> None:
        self.port = self.port or unused_ports(1)[0]
        flags = {
            "etcd-servers": f"unix://{self._etcd_socket}",
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",  # in a network namespace, the server cannot detect its address
            "secure-port": str(self.port),
            "tls-cert-file": f"{self.root}/server.pem",
            "tls-private-key-file": f"{self.root}/server.key",
            "client-ca-file": f"{self.root}/ca.pem",
            "authorization-mode": "RBAC",
            "service-account-issuer": ISSUER,
            "service-account-key-file": f"{self.root}/accounts.key",
            "service-account-signing-key-file": f"{self.root}/accounts.key",
            "service-cluster-ip-range": "10.96.0.0/12,fd00:96::/108",
            "disable-admission-plugins": _NO_ADMISSION
            + ("" if self._with_policies else ",ValidatingAdmissionPolicy"),
            "enable-priority-and-fairness": "false",
            "endpoint-reconciler-type": "none",
            "allow-privileged": "true",
            "audit-policy-file": f"{self.root}/audit.yaml",
            "audit-log-path": f"{self.root}/audit.log",
            "audit-log-format": "json",
        }
        self._api = self._run(self.binaries.kube_apiserver, flags, "kube-apiserver.log", *self._flags)
        self.admin = self.new_admin()
        end = time.monotonic() + _PATIENCE
        while not self._is_ready():
            if self._api.poll() is not None:
                raise ChildProcessError(f"kube-apiserver ended: {self._log_end('kube-apiserver.log')}")
            if self._etcd is None or self._etcd.poll() is not None:
                raise RuntimeError(f"etcd ended: {self._log_end('etcd.log')}")
            if time.monotonic() > end:
                raise TimeoutError(f"kube-apiserver is not ready: {self._log_end('kube-apiserver.log')}")
            time.sleep(0.05)

    def _is_ready(self) -> bool:
        try:
            self.admin.request("GET", "/readyz")
        except OSError, ApiFailure:
            return False
        return True

    def _run(
        self, command: Sequence[str], flags: Mapping[str, str], log: str, *more: str
    ) -> subprocess.Popen[bytes]:
        with (self.root / log).open("ab") as output:
            return subprocess.Popen(
                # The child must end when this process ends. A paused child cannot notice that its stdin has
                # closed, so the kernel must kill it.
                ["setpriv", "--pdeathsig=KILL", *command, *(f"--{k}={v}" for k, v in flags.items()), *more],
                cwd=self.root,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                # Let Go collect garbage less often. That saves much of the API server's processor time.
                env={"GOGC": "400", **os.environ, "EXIT_WITH_STDIN": "1"},
                start_new_session=True,  # Ctrl-C must not end the child before tests have cleaned up
            )

    def _log_end(self, log: str) -> str:
        return (self.root / log).read_text(errors="replace")[-3000:]

    # -- users -------------------------------------------------------------------------------------------

    def token(
        self,
        namespace: str,
        account: str,
        *,
        audiences: Sequence[str] = (),
        pod: Mapping[str, Any] | None = None,
        seconds: int = 3600,
    ) -> str:
        """Return a real token. A missing ServiceAccount is created, but its namespace must exist.

        The default audience is the API server itself. *pod* binds the token to a Pod that already exists.
        *seconds* is the token's lifetime; the API server requires at least 600.
        """
        manifest = kube_object("ServiceAccount", account, namespace)
        if self.admin.get(manifest) is None:
            self.admin.create(manifest)
        spec: dict[str, Any] = {"expirationSeconds": seconds, "audiences": list(audiences) or [ISSUER]}
        if pod is not None:
            metadata = pod["metadata"]
            spec["boundObjectRef"] = {
                "apiVersion": "v1",
                "kind": "Pod",
                "name": metadata["name"],
                "uid": metadata["uid"],
            }
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec}
        answer = self.admin.request("POST", self.admin.path(manifest, subresource="token"), request)
        return str(answer["status"]["token"])

    def new_admin(self) -> Client:
        """Return another client for the administrator. Each client makes one request at a time."""
        return Client(self.port, self.ca, certificate=self.root / "admin.pem", key=self.root / "admin.key")

    def client(self, token: str = "") -> Client:
        return Client(self.port, self.ca, token=token)

    def access(self, token: str = "") -> tuple[dict[str, str], dict[str, str]]:
        """Return the cluster and user entries of a kubeconfig. Without *token*, the user is the admin."""
        cluster = {"server": self.url, "certificate-authority-data": _data(self.ca)}
        if token:
            return cluster, {"token": token}
        files = {"client-certificate-data": "admin.pem", "client-key-data": "admin.key"}
        return cluster, {field: _data(self.root / file) for field, file in files.items()}

    def kubeconfig(self, token: str = "", *, name: str = "") -> Path:
        """Without *token*, the kubeconfig has the admin's certificate."""
        path = self.root / f"{name or ('token' if token else 'admin')}.kubeconfig"
        return kubeconfig.write(path, {"test": self.access(token)})


def _prepared(binaries: Binaries) -> Path:
    """Return an etcd directory with the CustomResourceDefinitions, built once for each version of the CRDs.

    With a copy of this directory, a server needs only half the processor time to start.
    """
    digest = hashlib.sha256(repr((binaries, sorted(crds.WANTED))).encode())
    for path in crds.files(binaries.crds):
        digest.update(path.read_bytes())
    cached = _PREPARED / digest.hexdigest()[:16]
    _PREPARED.mkdir(parents=True, exist_ok=True)
    with (_PREPARED / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not cached.exists():
            with tempfile.TemporaryDirectory(prefix="apiserver-") as root:
                server = ApiServer(Path(root), binaries, with_crds=False)
                try:
                    server.start()
                    crds.install(server.admin, crds.wanted(binaries.crds))
                finally:
                    server.stop()
                _copy(server.root / "etcd", cached.with_suffix(".new"))
                cached.with_suffix(".new").rename(cached)
    return cached


def _copy(source: Path, target: Path) -> None:
    """Copy etcd's files as sparse files, because they consist mostly of zeros."""
    subprocess.run(["cp", "--recursive", "--sparse=always", source, target], check=True)


def _is_namespace(path: str) -> bool:
    return path.startswith("/api/v1/namespaces/") and path.count("/") == 4


def _data(path: Path) -> str:
    return base64.b64encode(path.read_bytes()).decode()


def _end(process: subprocess.Popen[bytes] | None) -> None:
    if process is None:
        return
    process.kill()
    process.wait()
    if process.stdin is not None:
        process.stdin.close()
