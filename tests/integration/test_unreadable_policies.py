"""peerd does not serve ztunnels while it cannot read input that may hold a policy."""

import asyncio
import socket
from contextlib import asynccontextmanager

import aiohttp
import msgspec
import pytest

from peerd.app.parts import Parts
from peerd.app.peerd import Peerd
from peerd.model.resource import AUTHORIZATION
from peerd.sources.directory import DirectorySource
from tests.support.builders.malformed import MALFORMED, POLICY
from tests.support.reported import Reported
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

MESH = """\
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data: {mesh: "rootNamespace: %s"}
"""


@pytest.fixture
def east(tmp_path, certificates):
    return Cluster("east", tmp_path / "east", certificates, *unused_ports(1))


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@asynccontextmanager
async def started(cluster, **settings):
    peerd = Peerd(
        msgspec.structs.replace(cluster.config(), **settings), Parts(DirectorySource(cluster.manifests))
    )
    try:
        yield peerd, (await peerd.start())["--http-addr"]
        await until(lambda: listens(cluster.peer_port))
    finally:
        await peerd.stop(0)


@pytest.mark.provokes("WaitingForPolicies")
@pytest.mark.parametrize(
    "broken",
    [MALFORMED["a tab"], f"{POLICY}---\n{MESH % '[shop'}"],
    ids=["a policy", "the mesh configuration"],
)
async def test_peerd_is_ready_only_when_the_input_is_corrected(east, broken):
    east.write("policy", broken)
    async with started(east) as (peerd, address), aiohttp.ClientSession() as session, asyncio.timeout(60):
        while True:
            async with session.get(f"http://{address}/ready") as answer:
                assert answer.status == 503
                if "--wait-for-policies=off" in await answer.text():
                    break
            await asyncio.sleep(0.05)
        assert Reported("WaitingForPolicies") in peerd.problems.present()
        east.write("policy", f"{POLICY}---\n{MESH % 'shop'}")
        await peerd.ready()
        assert peerd.store.collection(AUTHORIZATION).get("shop/only-front") is not None
        assert peerd.problems.present() == ()


async def test_the_setting_starts_peerd_without_the_policy(east):
    east.write("policy", MALFORMED["a tab"])
    async with started(east, wait_for_policies=False) as (peerd, _), asyncio.timeout(60):
        await peerd.ready()
