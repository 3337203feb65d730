"""Simulates the kubelet of a node: it runs containers, and writes the results of probes as Pod conditions."""

import asyncio
import shutil
import signal
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from peerd.operate.trees import Tree
from tests.support.apiserver import ApiServer
from tests.support.rigs.installed import images
from tests.support.rigs.installed.container import Container, expand
from tests.support.rigs.installed.network import API, DNS, Network
from tests.support.rigs.installed.volumes import NotYetError, Volumes, field

_RESTART_SECONDS = 1.0  # a kubelet waits 10 s
_REFRESH_SECONDS = 5.0  # a kubelet updates mounted ConfigMaps and Secrets once a minute


class Pod:
    """*root* is the Pod's own directory. Containers get environment variables for the *services*."""

    def __init__(
        self,
        api: ApiServer,
        network: Network,
        manifest: Tree,
        root: Path,
        services: Callable[[], list[Tree]],
    ) -> None:
        self._api = api
        self._network = network
        self._root = root
        self._services = services
        self.namespace, self.address = network.join()
        status = {"hostIP": network.node_ip, "podIP": self.address, "podIPs": [{"ip": self.address}]}
        self.manifest = {**manifest, "status": {**manifest.get("status", {}), **status}}
        self._initial = list(manifest["spec"].get("initContainers", ()))
        self._volumes: Volumes | None = None
        self._refreshed = 0.0
        self._running: dict[str, Container] = {}
        self._ended: dict[str, float] = {}
        self._probes: dict[str, asyncio.Task[None]] = {}
        self._answers: dict[str, bool] = {}
        self._stopping: float | None = None
        self._signalled: set[str] = set()
        self._last_status: Tree = {}
        self.restarts: dict[str, int] = {}
        self.waiting = ""
        self.phase = "Pending"
        self.files: dict[str, Path] = {}
        root.mkdir(parents=True)
        self._write_files()

    @property
    def name(self) -> str:
        return str(self.manifest["metadata"]["name"])

    @property
    def ready(self) -> bool:
        """Whether all containers are running, and those with a readiness probe have passed it."""
        names = [each["name"] for each in self.manifest["spec"]["containers"]]
        return self._stopping is None and all(
            name in self._running and self._answers.get(name, False) for name in names
        )

    def port(self, target: int | str) -> int:
        return next(
            port_of(each, target) for each in self.manifest["spec"]["containers"] if _has(each, target)
        )

    def logs(self) -> str:
        paths = sorted(self._root.glob("*.log"), key=lambda path: path.stat().st_mtime)
        return "\n".join(
            f"{self.name} {each.stem}:\n{each.read_text('utf-8', 'replace')[-3000:]}" for each in paths
        )

    def log(self, container: str) -> str:
        return (self._root / f"{container}.log").read_text("utf-8", "replace")

    # -- life --------------------------------------------------------------------------------------------

    def turn(self) -> None:
        """Run the next step of the Pod's lifecycle, and report changes to the API server."""
        if self._stopping is not None:
            self._stop()
        elif self.phase in {"Pending", "Running"}:
            self._go()
        self._tell()

    def _go(self) -> None:
        spec = self.manifest["spec"]
        try:
            if self._volumes is None:
                self._volumes = Volumes(self._api, self.manifest, self._root)
                self._refreshed = time.monotonic()
            elif time.monotonic() - self._refreshed > _REFRESH_SECONDS:
                self._refreshed = time.monotonic()
                self._volumes.refresh()
            for name, container in list(self._running.items()):
                if container.code is not None:
                    self._end(name, container.code)
            if self._initial:
                if self._initial[0]["name"] not in self._running:
                    self._start(self._initial[0])
                return
            if self.phase == "Pending" or spec.get("restartPolicy", "Always") == "Always":
                for each in spec["containers"]:
                    if each["name"] not in self._running:
                        self._start(each)
            if all(each["name"] in self._running for each in spec["containers"]):
                self.phase = "Running"
            self.waiting = ""
        except (NotYetError, ValueError) as error:
            self.waiting = str(error)

    def _start(self, spec: Tree) -> None:
        name = spec["name"]
        if time.monotonic() - self._ended.get(name, 0) < _RESTART_SECONDS:
            return
        image = images.find(spec["image"])
        if image is None:
            raise NotYetError(f"ErrImagePull: no registry has {spec['image']}")
        assert self._volumes is not None
        scratch = self._root / f"{name}-root"
        scratch.mkdir(exist_ok=True)
        self._running[name] = Container(
            spec,
            pod=self.manifest["spec"],
            image=image,
            namespace=self.namespace,
            environment=self._environment(spec),
            mounts=self._volumes.mounts(spec),
            files=self.files,
            scratch=scratch,
            log=self._root / f"{name}.log",
        )
        self._answers[name] = "readinessProbe" not in spec
        for kind in ("readinessProbe", "livenessProbe"):
            if kind in spec:
                work = self._probe(self._running[name], kind)
                self._network.node.do(self._watch(f"{name} {kind}", work))

    def _end(self, name: str, code: int) -> None:
        del self._running[name]
        self._ended[name] = time.monotonic()
        if self._initial and not code:
            self._initial.pop(0)
        elif self.manifest["spec"].get("restartPolicy", "Always") == "Never":
            self.phase = "Failed" if code else "Succeeded"
        else:
            self.restarts[name] = self.restarts.get(name, 0) + 1

    def _stop(self) -> None:
        """Send SIGTERM after preStop, and SIGKILL at the end of the grace period."""
        assert self._stopping is not None
        waited = time.monotonic() - self._stopping
        for name, container in list(self._running.items()):
            if container.code is not None:
                del self._running[name]
                continue
            before = container.spec.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)
            if waited >= self.manifest["spec"].get("terminationGracePeriodSeconds", 30):
                container.kill()
            elif waited >= before and name not in self._signalled:
                self._signalled.add(name)
                container.signal(signal.SIGTERM)
        if not self._running:
            self._api.admin.delete(self.manifest)

    def stop(self) -> None:
        if self._stopping is None:
            self._stopping = time.monotonic()

    def close(self) -> None:
        for task in self._probes.values():
            self._network.node.loop.call_soon_threadsafe(task.cancel)
        for container in self._running.values():
            container.kill()
        self._network.leave(self.namespace)
        shutil.rmtree(self._root, ignore_errors=True)

    # -- what its containers are given -------------------------------------------------------------------

    def _write_files(self) -> None:
        namespace = self.manifest["metadata"]["namespace"]
        search = " ".join(f"{each}cluster.local" for each in (f"{namespace}.svc.", "svc.", ""))
        for path, text in {
            "/etc/resolv.conf": f"nameserver {DNS}\nsearch {search}\noptions ndots:5\n",
            "/etc/hosts": f"127.0.0.1 localhost\n::1 localhost\n{self.address} {self.name}\n",
            "/etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/sbin/nologin\n",
        }.items():
            self.files[path] = self._root / Path(path).name
            self.files[path].write_text(text)

    def _environment(self, spec: Tree) -> dict[str, str]:
        variables = {"HOSTNAME": self.name, "HOME": "/"}
        variables |= {"KUBERNETES_SERVICE_HOST": API, "KUBERNETES_SERVICE_PORT": "443"}
        if self.manifest["spec"].get("enableServiceLinks", True):
            for service in self._services():
                if service["metadata"]["namespace"] == self.manifest["metadata"]["namespace"]:
                    variables |= _links(service)
        for each in spec.get("env", ()):
            if "fieldRef" in each.get("valueFrom", {}):
                variables[each["name"]] = field(self.manifest, each["valueFrom"]["fieldRef"]["fieldPath"])
            elif "resourceFieldRef" in each.get("valueFrom", {}):
                resource = each["valueFrom"]["resourceFieldRef"]["resource"]
                variables[each["name"]] = "2" if resource == "limits.cpu" else str(1 << 30)
            elif "valueFrom" in each:
                raise ValueError(f"env {each['name']}: this valueFrom is not simulated")
            else:
                variables[each["name"]] = expand(each.get("value", ""), variables)
        return variables

    # -- probes and status -------------------------------------------------------------------------------

    async def _watch(self, name: str, work: Any) -> None:
        if name in self._probes:
            self._probes[name].cancel()
        self._probes[name] = asyncio.get_running_loop().create_task(work)

    async def _probe(self, container: Container, kind: str) -> None:
        probe, name = container.spec[kind], container.spec["name"]
        await asyncio.sleep(probe.get("initialDelaySeconds", 0))
        failed = 0
        while container.code is None:
            port = port_of(container.spec, probe["httpGet"]["port"])
            good = await answers(self.address, port, probe["httpGet"]["path"], probe.get("timeoutSeconds", 1))
            failed = 0 if good else failed + 1
            if kind == "readinessProbe":
                if good or failed >= probe.get("failureThreshold", 3):
                    self._answers[name] = good
            elif failed >= probe.get("failureThreshold", 3):
                container.signal(signal.SIGTERM)
            # Probe more often while the container is not ready, because a test cannot wait a whole period.
            starting = kind == "readinessProbe" and not good
            await asyncio.sleep(0.2 if starting else probe.get("periodSeconds", 10))

    def _tell(self) -> None:
        ready = "True" if self.ready else "False"
        names = ("PodScheduled", "Initialized", "ContainersReady", "Ready")
        conditions = [{"type": name, "status": ready if "Ready" in name else "True"} for name in names]
        started = self.manifest["metadata"]["creationTimestamp"]
        states = [
            {
                "name": each["name"],
                "image": each["image"],
                "imageID": each["image"],
                "ready": each["name"] in self._running and self._answers.get(each["name"], False),
                "restartCount": self.restarts.get(each["name"], 0),
                "state": {"running": {"startedAt": started}} if each["name"] in self._running else {},
            }
            for each in self.manifest["spec"]["containers"]
        ]
        status = {**self.manifest["status"], "phase": self.phase, "conditions": conditions}
        status["containerStatuses"] = states
        if status != self._last_status and self._api.admin.get(self.manifest) is not None:
            self._api.admin.set_status(self.manifest, status)
            self._last_status = status


def port_of(container: Mapping[str, Any], port: int | str) -> int:
    if isinstance(port, int):
        return port
    return int(next(each["containerPort"] for each in container["ports"] if each.get("name") == port))


def _has(container: Mapping[str, Any], port: int | str) -> bool:
    return isinstance(port, int) or any(each.get("name") == port for each in container.get("ports", ()))


async def answers(host: str, port: int, path: str, seconds: float) -> bool:
    """Whether a GET is answered with 2xx or 3xx."""
    writer = None
    try:
        async with asyncio.timeout(seconds):
            reader, writer = await asyncio.open_connection(host, port)
            writer.write(f"GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nConnection: close\r\n\r\n".encode())
            line = (await reader.readline()).split()
            return len(line) > 1 and line[1][:1] in {b"2", b"3"}
    except OSError, TimeoutError:
        return False
    finally:
        if writer is not None:
            writer.transport.abort()


def _links(service: Tree) -> dict[str, str]:
    """Return the variables that describe a Service to containers."""
    host = service["spec"].get("clusterIP")
    if not host or host == "None":
        return {}
    name = service["metadata"]["name"].upper().replace("-", "_")
    first = service["spec"]["ports"][0]["port"]
    variables = {f"{name}_SERVICE_HOST": host, f"{name}_SERVICE_PORT": str(first)}
    variables[f"{name}_PORT"] = f"tcp://{host}:{first}"
    for each in service["spec"]["ports"]:
        if each.get("name"):
            variables[f"{name}_SERVICE_PORT_{each['name'].upper().replace('-', '_')}"] = str(each["port"])
        variables[f"{name}_PORT_{each['port']}_TCP"] = f"tcp://{host}:{each['port']}"
        variables[f"{name}_PORT_{each['port']}_TCP_ADDR"] = host
    return variables
