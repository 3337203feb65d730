"""Fixtures for these tests."""

import contextlib
import time

import pytest

from peerd.identity import ca_create
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.kube_cluster import KubeCluster
from tests.support.rigs.real_objects import RealObjects


@pytest.fixture(params=["in memory", "real"])
async def either_api(request):
    """An API server for generated objects: first in memory, then a real one."""
    if request.param == "in memory":
        yield FakeObjects()
        return
    server = RealObjects(request.getfixturevalue("api_server"))
    await server.open("istio-system", "shop")
    yield server
    await server.close()


class Mesh:
    """Clusters that share one root CA and use real API servers."""

    def __init__(self, directory):
        self.issuer = ca_create.make_root("test", time.time())
        self._directory = directory
        self._clusters = []

    async def add(self, name, api, **options):
        options.setdefault("issuer", self.issuer)
        self._clusters.append(KubeCluster(name, api, self._directory / name, **options))
        await self._clusters[-1].prepare()
        return self._clusters[-1]

    async def pair(self, apis, **options):
        return [
            await self.add(name, api, **options) for name, api in zip(("east", "west"), apis, strict=True)
        ]

    async def close(self):
        """Stop everything except the API servers."""
        async with contextlib.AsyncExitStack() as stack:
            while self._clusters:
                stack.push_async_callback(self._clusters.pop(0).close)


@pytest.fixture
async def mesh(tmp_path):
    clusters = Mesh(tmp_path)
    yield clusters
    await clusters.close()


@pytest.fixture(scope="module")
def charts_cluster(_first):
    """An API server with the namespaces of the charts."""
    with _first.used():
        for name in ("istio-system", "istio-eastwest"):
            _first.admin.create(kube_object("Namespace", name))
        with _first.kept():
            yield _first.admin
