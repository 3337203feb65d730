"""A fixture that provides each kind of cluster, with the two Namespaces that the tests use."""

import pytest

from peerd.kube.http import HttpTransport
from tests.conformance.sources.rigs import (
    DirectoryRig,
    FakeRig,
    HttpRig,
    JoinedRig,
    PagingTransport,
    RealRig,
    Rig,
)
from tests.support.fakes.fake_apiserver import kinds


@pytest.fixture(params=["directory", "http", "joined", "fake", "fake-paged", "real", "real-paged"])
async def rig(request, tmp_path, monkeypatch):
    source_rig: Rig
    match request.param:
        case "directory":
            source_rig = DirectoryRig(tmp_path)
        case "http":
            source_rig = HttpRig(monkeypatch)
        case "joined":
            source_rig = JoinedRig(tmp_path, monkeypatch)
        case "fake" | "fake-paged":
            server = kinds.cluster(streams_lists=request.param == "fake")
            source_rig = FakeRig(server)
        case _:
            transport = HttpTransport if request.param == "real" else PagingTransport
            source_rig = RealRig(request.getfixturevalue("api_server"), transport)
    await source_rig.put(kinds.namespace("istio-system"), kinds.namespace("shop"))
    yield source_rig
    await source_rig.close()
