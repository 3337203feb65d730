"""An istiod of 1.30 that follows the Secret of the mirrors, and reads each key as a remote cluster."""

import asyncio
from base64 import b64decode
from contextlib import aclosing, suppress
from urllib.parse import urlsplit

from msgspec.json import decode

from peerd.kube.base import ApiUnreachableError
from peerd.model.mirror import NO_PORT
from tests.simulation.addon.http import HttpClient
from tests.simulation.addon.reflector import Backoff, Reflector
from tests.simulation.loop import Process
from tests.simulation.network import Host
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.mirror_reader import PATHS

_SYNC_SECONDS = 30.0
_SECRETS, _SELECTOR = "/api/v1/namespaces/istio-system/secrets", {"labelSelector": "istio/multiCluster=true"}


class Remote:
    """One remote cluster. `kinds` has a Reflector for each plural."""

    def __init__(self, istiod, kubeconfig):
        tree = decode(b64decode(kubeconfig))
        url = urlsplit(tree["clusters"][0]["cluster"]["server"])
        self.kubeconfig, self.peer = kubeconfig, url.path.split("/")[1]
        self.is_late = False  # ztunnels get it only after another cluster has come or gone
        self._client = HttpClient(istiod.host, url.netloc, tree["users"][0]["user"]["token"])
        self.kinds = {
            plural: Reflector(
                self._client,
                url.path + path,
                istiod.random,
                istiod.changed,
                streams_lists=istiod.streams_lists,
            )
            for plural, path in PATHS.items()
        }

    @property
    def is_synced(self):
        return all(kind.version for kind in self.kinds.values())

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._client.ping())
            for kind in self.kinds.values():
                tasks.create_task(kind.run())
            await asyncio.sleep(_SYNC_SECONDS)
            self.is_late = not self.is_synced

    def endpoints(self):
        """Yield the Service's name and the Pod of each endpoint that has both, and that can get calls."""
        for (namespace, _), part in self.kinds["endpointslices"].objects.items():
            name = part["metadata"]["labels"]["kubernetes.io/service-name"]
            targets = filter(None, (endpoint.get("targetRef") for endpoint in part["endpoints"]))
            keys = dict.fromkeys((target["namespace"], target["name"]) for target in targets)
            for key in keys if (namespace, name) in self.kinds["services"].objects else ():
                if pod := self.kinds["pods"].objects.get(key):
                    selector = self.kinds["services"].objects[namespace, name]["spec"]["selector"]
                    is_selected = selector.items() <= pod["metadata"]["labels"].items()
                    if is_selected or any(port["name"] not in dict(NO_PORT) for port in part["ports"]):
                        yield name, pod


class SimIstiod:
    """One process. `remotes` has its clusters by id."""

    def __init__(self, name, cluster, fabric, random):
        self.name, self.cluster, self.random = name, cluster, random
        self.process = Process(name)
        self.host = Host(fabric, name)
        self.streams_lists = random.random() < 0.7
        self.started = asyncio.get_running_loop().time()
        self.remotes = {}
        self.has_news = self.is_ready = False
        self._tasks = {}

    def changed(self):
        self.has_news = True

    def served(self):
        return {
            key: remote for key, remote in self.remotes.items() if remote.is_synced and not remote.is_late
        }

    async def run(self):
        api, backoff, has_read = self.cluster.api, Backoff(self.random), asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._become_ready(has_read))
            while True:
                with suppress(ApiUnreachableError):
                    listed = decode(api.answer("GET", _SECRETS, _SELECTOR, b"", "").body)
                    self._follow(next(iter(listed["items"]), {}), tasks)
                    has_read.set()
                    async with aclosing(api.watch(_SECRETS, _SELECTOR | listed["metadata"])) as lines:
                        async for line in lines:
                            if (event := decode(line))["type"] != "ERROR":
                                self._follow({} if event["type"] == "DELETED" else event["object"], tasks)
                await backoff.wait()

    async def _become_ready(self, has_read):
        await has_read.wait()
        while not all(remote.is_synced or remote.is_late for remote in self.remotes.values()):  # noqa: ASYNC110
            await asyncio.sleep(1.0)
        pod = kinds.pod(self.name, f"10.200.0.{self.name[-1]}", "istio-system")
        pod["metadata"]["labels"] = {"app": "istiod"}
        self.cluster.api.put(pod)
        self.is_ready = True

    def _follow(self, secret, tasks):
        """A key with another value loses all that was read."""
        data = secret.get("data", {})
        gone = [key for key, remote in self.remotes.items() if data.get(key) != remote.kubeconfig]
        for key in gone:
            del self.remotes[key]
            self._tasks.pop(key).cancel()
        for key in (new := sorted(data.keys() - self.remotes.keys())):
            self.remotes[key] = Remote(self, data[key])
            self._tasks[key] = tasks.create_task(self.remotes[key].run())
        if gone or new:
            self.changed()
            for remote in self.remotes.values():
                remote.is_late &= not remote.is_synced
