"""The guides for sharing and steering, with both clusters in mode addon. Stand-ins replace the istiods."""

import asyncio
import os
import re
import time
from contextlib import AsyncExitStack

import pytest

from peerd.derive.istiod_flags import installed_flags
from peerd.identity import ca_create
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace
from tests.support.fakes.istiod_stand_in import Istiod
from tests.support.fakes.mirror_reader import MirrorReader
from tests.support.rigs.addon import IN_MESH, PROFILE
from tests.support.rigs.documented import commands, run_in_bash
from tests.support.rigs.istiod_cluster import IstiodCluster
from tests.support.rigs.mirroring import Mirroring, grant
from tests.support.rigs.operated import write_kubeconfig
from tests.support.waiting import background, until

pytestmark = pytest.mark.timeout(900)
SHARING, STEERING = "docs/apps/share-a-service.md", "docs/apps/steering.md"


async def _prepared(stack, name, api, root, issuer):
    api.admin.create(namespace(SYSTEM))
    api.admin.create(namespace("shop", IN_MESH))
    api.admin.create(kube_object("ConfigMap", "istio", SYSTEM, data={"mesh": PROFILE}))
    cluster = IstiodCluster(name, api, root / name, issuer)
    cluster.istiod = Istiod(api, root / f"istiod-{name}", issuer, name)
    await cluster.istiod.start(dict(installed_flags()))
    stack.push_async_callback(cluster.istiod.stop)
    stack.push_async_callback(cluster.close)
    await cluster.prepare()
    await cluster.start_gateway()
    grant(api)
    return cluster


async def _start(stack, cluster, peer):
    """Link to *peer*, start peerd, and read its mirrors as istiod does."""
    cluster.istiod.accept(cluster.link(peer))
    rig = Mirroring(cluster, peer)
    await rig.service.start()
    stack.push_async_callback(rig.service.close)
    await rig.start(f"{cluster.name}-0")
    await stack.enter_async_context(background(_read_mirrors(rig)))


async def _read_mirrors(rig):
    """Weights can add a mirror later."""
    known = set()
    async with AsyncExitStack() as readers:
        while True:
            for new in set(rig.kubeconfigs().values()) - known:
                known.add(new)
                await readers.enter_async_context(MirrorReader(new))
            await asyncio.sleep(1)


@pytest.fixture
async def kubeconfig(two_api_servers, tmp_path):
    """Two linked clusters. `reviews` has one Pod in east and four in west, and no label yet."""
    apis = dict(zip(("east", "west"), two_api_servers, strict=True))
    issuer = ca_create.make_root("test", time.time())
    async with AsyncExitStack() as stack:
        east, west = [await _prepared(stack, name, api, tmp_path, issuer) for name, api in apis.items()]
        east.service("reviews", "10.1", 1)
        west.service("reviews", "10.2", 4)
        await _start(stack, east, west)
        await _start(stack, west, east)
        yield write_kubeconfig(tmp_path / "config", apis)


async def test_the_status_shows_the_shares_that_the_guides_promise(kubeconfig, tmp_path):
    environment = os.environ | {"KUBECONFIG": str(kubeconfig), "HOME": str(tmp_path)}

    async def follow(page, heading):
        (text,) = commands(page, heading)
        done = await asyncio.to_thread(run_in_bash, text, tmp_path, environment)
        assert done.returncode == 0, done.stdout
        return done.stdout

    async def expect(*patterns):
        def fits(status):
            return all(re.search(pattern, status) for pattern in patterns) and "Problem" not in status

        await until(lambda: follow(SHARING, "See the result"), fits, seconds=120, pause=2)

    await follow(SHARING, "Make a service global")
    await expect("Federated=True.*west", "Reachable=True", "Routed=True.*go to this cluster, west")
    await follow(STEERING, "Move a share of the calls")
    await expect("Routed=True.*west gets 10 %")
    await follow(STEERING, "Set an order of fail-over")
    await expect("Routed=True.*west gets 75 %")
