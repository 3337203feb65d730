"""Simulates the cluster around peerd: controllers, addresses of Services, a load balancer, DNS."""

import itertools
import shutil
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from peerd.operate.trees import Tree
from tests.support.apiserver import ApiFailure, ApiServer
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.installed import controllers
from tests.support.rigs.installed.controllers import NODE
from tests.support.rigs.installed.network import API, DNS, Address, Internet, Names, Network, Place, Relay
from tests.support.rigs.installed.pods import Pod

ROOTS = "kube-root-ca.crt"
_TURN_SECONDS = 0.2
_SELDOM = 5  # number of loop iterations between two checks of the objects that rarely change


class InstalledCluster:
    """A real API server, and a thread that simulates the rest of a single-node cluster.

    Args:
        api: must be running and empty.
        number: 1 to 9, different for each cluster.
        balancer: the address that the cluster's load balancer gives to Services.
        names: the external DNS records, as a map from name to address.
    """

    def __init__(
        self, api: ApiServer, internet: Internet, number: int, balancer: str, names: dict[str, str]
    ) -> None:
        self.api = api
        self.network = Network(internet, number)
        self.pods: dict[str, Pod] = {}
        self._root = Path(tempfile.mkdtemp(prefix="node-"))
        self._root.chmod(0o755)
        self._balancer = balancer
        self._outside = names
        self._relays: dict[Address, Relay] = {}
        self._inside: list[Place] = []
        self._names: dict[str, str] = {}
        self._furnished: set[str] = set()
        self.services: list[Tree] = []
        self._manifests: list[Tree] = []  # of all Pods
        self._ended = threading.Event()
        self.failure = ""
        self._prepare()
        self._thread = threading.Thread(target=self._run, name=f"cluster {number}", daemon=True)
        self._thread.start()

    def _prepare(self) -> None:
        addresses = [{"type": "InternalIP", "address": self.network.outside}]
        node = kube_object("Node", NODE)
        self.api.admin.create({**node, "status": {"addresses": addresses}})
        self.network.own(self._balancer)
        self._dns = Names(self.network.node, (DNS, 53), self._look)
        # The only route out of the cluster's networks leads to the API server on our loopback.
        listener = self.network.node.bind((API, 443))
        self._relays[API, 443] = Relay(listener, self.network.host, lambda: [("127.0.0.1", self.api.port)])

    def close(self) -> None:
        self._ended.set()
        self._thread.join()
        for pod in self.pods.values():
            pod.close()
        for each in (self._dns, *self._relays.values(), *self._inside):
            each.close()
        self.network.close()
        shutil.rmtree(self._root, ignore_errors=True)

    def rebalance(self, address: str) -> None:
        """Give *address* to new Services. The old address stops listening; open connections continue."""
        self.network.own(address)
        old, self._balancer = self._balancer, address
        for place in [place for place in self._relays if place[0] == old]:
            self._relays.pop(place).close()

    # -- for tests ---------------------------------------------------------------------------------------

    def until(self, look: Callable[[], Any], what: str, seconds: float = 180.0) -> Any:
        """Call *look* until its result is true, and return that result. Fail early if a container fails."""
        end = time.monotonic() + seconds
        revision = self.api.revision()
        while not (seen := look()):
            if self.failure or self._failed() or time.monotonic() > end:
                raise AssertionError(f"condition not met: {what}\n{self.trouble()}")
            revision = self._until_written(revision)
        return seen

    def _until_written(self, revision: int) -> int:
        """Wait up to 2 s for the next write, because most conditions depend only on objects."""
        for _ in range(10):
            time.sleep(0.2)
            if (now := self.api.revision()) != revision:
                break
        return now

    def trouble(self) -> str:
        """Return the reasons why Pods wait, and the logs of failed Pods. If none failed, return all logs."""
        pods = self._failed() or list(self.pods.values())
        waits = [f"{pod.name} waits: {pod.waiting}" for pod in pods if pod.waiting]
        return "\n".join([self.failure, *waits, *(pod.logs() for pod in pods)])

    def _failed(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if pod.restarts or pod.phase == "Failed"]

    def ready(self, deployment: str, namespace: str = "istio-system") -> bool:
        """Whether a Deployment exists, and all its Pods are ready and use its current template."""
        tree = self.api.admin.get(kube_object("Deployment", deployment, namespace))
        status, wanted = (tree or {}).get("status", {}), (tree or {}).get("spec", {}).get("replicas", 1)
        return (
            tree is not None
            and status.get("observedGeneration") == tree["metadata"]["generation"]
            and wanted
            == status.get("readyReplicas", 0)
            == status.get("updatedReplicas", 0)
            == status["replicas"]
        )

    def forward(self, host: str, port: int) -> int:
        """Return a loopback port that leads to an address in the cluster, like `kubectl port-forward`."""
        listener = self.network.host.bind(("127.0.0.1", 0))
        self._relays["127.0.0.1", listener.getsockname()[1]] = Relay(
            listener, self.network.node, lambda: [(host, port)]
        )
        return int(listener.getsockname()[1])

    def pod_port(self, key: str, port: int) -> int:
        """Forward a loopback port to *port* of the Pod *key* (`<namespace>/<name>`).

        The connection is opened from inside the Pod, as a kubelet does it.
        """
        pods = {(each.manifest["metadata"]["namespace"], each.name): each for each in self.pods.values()}
        namespace, _, name = key.partition("/")
        place = Place(pods[namespace, name].namespace)
        self._inside.append(place)
        listener = self.network.host.bind(("127.0.0.1", 0))
        address = listener.getsockname()
        self._relays[address] = Relay(listener, place, lambda: [("127.0.0.1", port)])
        return int(address[1])

    # -- controllers -------------------------------------------------------------------------------------

    def _run(self) -> None:
        """Read objects only after a write, because constant polling would cost more than all other work."""
        looked = looked_after = 0  # revisions
        for turn in itertools.count():
            if self._ended.wait(_TURN_SECONDS):
                return
            try:
                revision = self.api.revision()
                if turn % _SELDOM == 0 and looked_after != revision:
                    self._look_after()
                    looked_after = revision
                if looked != revision:
                    self._turn()
                    looked = revision
                self._run_pods()
            except ApiFailure as failure:
                if failure.status not in {404, 409}:  # another client was faster
                    self.failure = str(failure)
            except Exception:  # noqa: BLE001 (otherwise this thread's error would be lost)
                self.failure = traceback.format_exc()

    def _look_after(self) -> None:
        """Do the less urgent work of the controllers. This method runs at most once a second."""
        admin = self.api.admin
        for space in admin.items("v1", "Namespace"):
            self._furnish(space["metadata"]["name"])
        for quota in admin.items("v1", "ResourceQuota"):
            hard = quota["spec"]["hard"]
            if quota.get("status", {}).get("hard") != hard:
                named = {"apiVersion": "v1", "kind": "ResourceQuota", **quota}
                admin.set_status(named, {"hard": hard, "used": dict.fromkeys(hard, "0")})
        controllers.collect(admin)
        pods = admin.items("v1", "Pod")
        for service in self.services:
            controllers.publish(admin, service, pods)

    def _turn(self) -> None:
        admin = self.api.admin
        self.services = admin.items("v1", "Service")
        self._manifests = admin.items("v1", "Pod")
        for deployment in admin.items("apps/v1", "Deployment"):
            controllers.deploy(admin, deployment, self._manifests)
        for job in admin.items("batch/v1", "Job"):
            controllers.work(admin, job, self._manifests)
        for service in self.services:
            self._serve(service)
        ports = {port.get("nodePort") for service in self.services for port in service["spec"]["ports"]}
        for place in [place for place in self._relays if place[0] == self.network.outside]:
            if place[1] not in ports:  # the Service of this node port is gone; open connections continue
                self._relays.pop(place).close()

    def _furnish(self, namespace: str) -> None:
        """Create a namespace's default ServiceAccount and its root CA ConfigMap, as Kubernetes would."""
        if namespace in self._furnished:
            return
        for each in (
            {"kind": "ConfigMap", "metadata": {"name": ROOTS}, "data": {"ca.crt": self.api.ca.read_text()}},
            {"kind": "ServiceAccount", "metadata": {"name": "default"}},
        ):
            wanted = {"apiVersion": "v1", **each, "metadata": {**each["metadata"], "namespace": namespace}}
            if self.api.admin.get(wanted) is None:
                self.api.admin.create(wanted)
        self._furnished.add(namespace)

    def _run_pods(self) -> None:
        pods = {
            each["metadata"]["uid"]: {"apiVersion": "v1", "kind": "Pod", **each} for each in self._manifests
        }
        for uid, manifest in pods.items():
            is_played = (
                manifest["spec"].get("nodeName") != NODE and "ownerReferences" not in manifest["metadata"]
            )
            if uid not in self.pods and not is_played:
                place = self._root / manifest["metadata"]["name"]
                self.pods[uid] = Pod(self.api, self.network, manifest, place, lambda: self.services)
        for uid, pod in list(self.pods.items()):
            if uid not in pods:
                self.pods.pop(uid).close()
                continue
            if "deletionTimestamp" in pods[uid]["metadata"]:
                pod.stop()
            pod.turn()

    # -- addresses ---------------------------------------------------------------------------------------

    def _serve(self, service: Tree) -> None:
        """Forward a Service's address to its ready Pods, and add a load balancer if the Service needs one."""
        spec, metadata = service["spec"], service["metadata"]
        host = spec.get("clusterIP", "None")
        if host == "None" or not spec.get("selector"):
            return
        self._names[f"{metadata['name']}.{metadata['namespace']}.svc.cluster.local"] = host
        hosts = [host]
        if spec["type"] == "LoadBalancer":
            hosts.append(self._balancer)
            if not service.get("status", {}).get("loadBalancer"):
                status = {"loadBalancer": {"ingress": [{"ip": self._balancer}]}}
                self.api.admin.set_status({"apiVersion": "v1", "kind": "Service", **service}, status)
        for port in spec["ports"]:
            by_node = [(self.network.outside, port["nodePort"])] if spec["type"] == "NodePort" else []
            for address in [*((each, port["port"]) for each in hosts), *by_node]:
                if address not in self._relays:
                    listener = self.network.node.bind(address)
                    targets = partial(self._targets, metadata["namespace"], metadata["name"], port["port"])
                    self._relays[address] = Relay(listener, self.network.node, targets)

    def _targets(self, namespace: str, name: str, port: int) -> list[Address]:
        targets = []
        for service in self.services:
            if (service["metadata"]["namespace"], service["metadata"]["name"]) != (namespace, name):
                continue
            target = next(each["targetPort"] for each in service["spec"]["ports"] if each["port"] == port)
            for pod in list(self.pods.values()):
                metadata = pod.manifest["metadata"]
                chosen = service["spec"]["selector"].items() <= metadata.get("labels", {}).items()
                if chosen and metadata["namespace"] == namespace and pod.ready:
                    targets.append((pod.address, pod.port(target)))
        return targets

    def _look(self, name: str) -> str:
        return self._names.get(name) or self._outside.get(name, "")
