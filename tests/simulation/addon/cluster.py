"""A cluster in mode addon: its API server, and the replicas that read and write there."""

import asyncio
from contextlib import aclosing
from functools import partial
from random import Random
from unittest import mock

from msgspec.structs import replace

from peerd.addon.mirror_server import api
from peerd.app.kube import join
from peerd.app.parts import Parts
from peerd.app.peerd import Peerd
from peerd.kube.base import ApiUnreachableError
from peerd.model.mode import RunMode
from tests.simulation.addon.http import HttpServer
from tests.simulation.cluster import SimCluster
from tests.simulation.publishing import EVENT, WriteChaos
from tests.simulation.replica import Replica, resolve
from tests.support.fakes.fake_apiserver import kinds

_MIRROR_PORT = 15019


class ApiPath(WriteChaos):
    """The way from one replica to the API server. Nothing passes while it `is_cut`."""

    def __init__(self, random):
        super().__init__(random, lambda *_write: None)
        self.calm, self.is_cut = True, False
        self.write_seconds = None  # the shortest and the longest time that a write takes, if any

    async def before(self, method, path):
        await self._pass()
        if self.write_seconds and method not in {"GET", "WATCH"}:
            await asyncio.sleep(self._random.uniform(*self.write_seconds))
        return await super().before(method, path)

    async def mangle(self, path, lines):
        async with aclosing(super().mangle(path, lines)) as mangled:
            async for line in mangled:
                await self._pass()
                yield line

    async def _pass(self):
        if self.is_cut:
            await asyncio.sleep(10.0)
            raise ApiUnreachableError("time-out")


class AddonReplica(Replica):
    def __init__(self, name, cluster, **options):
        super().__init__(name, cluster, **options)
        self.api_path = ApiPath(Random(f"{self._seed}/{name}/api"))

    async def _run(self, random):
        config = self.config()
        kube = await join(self.cluster.api.transport(self.api_path), config, self.clock, random)
        source = kube.source(config, random)
        await self._boot(Parts(source, self.clock, random, self.host, resolve, kube, self.disk))

    def _build(self, parts):
        with mock.patch.object(api, "Http2Server", partial(HttpServer, self.host)):
            return Peerd(self.config(), parts)

    def config(self):
        return replace(
            super().config(),
            source="kube",
            ca_dir="",
            istiod_root_file=str(self._ca / "root-cert.pem"),
            mode=RunMode.ADDON,
            global_names=self.cluster.global_names,
            istiod_flags="right",
            insecure_plaintext_addr="",
            mirror_addr=f"{self.name}:{_MIRROR_PORT}",
            mirror_url=f"https://{self.cluster.local}:{_MIRROR_PORT}",
        )


class AddonCluster(SimCluster):
    new_replica = AddonReplica
    refusal = None  # of writes (../rollouts/cluster.py)

    def __init__(self, name, address, **options):
        super().__init__(name, address, **options)
        random = Random(f"{self._seed}/{name}/api")
        self.api = kinds.cluster(random, streams_lists=random.random() < 0.5)
        self.api.define(EVENT)

    def apply(self, *changes):
        super().apply(*changes)
        for change in changes:
            if change.object is None:
                self.api.delete(change.kind, change.key.namespace, change.key.name)
            else:
                self.api.put(kinds.manifest(change.kind, change.object))

    def secret(self):
        return self.api.storage.get("secrets.", ("istio-system", "peerd-mirrors"))
