"""A real istiod reads the mirrors of whole peerds, in any order of starts and deaths."""

import asyncio
import os
import signal
import time

import pytest

from peerd.model.address import Workload
from peerd.model.istio_faults import DEAF_AFTER_REMOVAL, IGNORES_LATE_CLUSTERS
from tests.support.builders.kube_objects import SYSTEM, kube_object, pod
from tests.support.rigs.bare_istiod import Istiod, create, needs_istiod, remote_secret
from tests.support.rigs.bare_istiod.istiod import release
from tests.support.rigs.mirroring import mirroring
from tests.support.waiting import background, until

pytestmark = [needs_istiod, pytest.mark.timeout(600)]
HOST = "web.shop.svc.cluster.local"
ISTIOD = pod("istiod-0", "istiod", "10.244.0.9", namespace=SYSTEM, ambient=False)


@pytest.fixture
async def rig(two_api_servers, tmp_path):
    async with mirroring(two_api_servers, tmp_path) as made:
        yield made


@pytest.fixture
def istiod(rig, tmp_path):
    made = Istiod(rig.east.api, tmp_path)
    yield made
    if hasattr(made, "process"):
        made.stop()


async def weight_of_west(istiod):
    """Count what ztunnels get of west, if they also get its gateway."""
    addresses = await asyncio.to_thread(istiod.ztunnel)
    remote = [
        found for found in addresses.values() if isinstance(found, Workload) and "peerd." in found.network
    ]
    has_gateway = any(found.uid.startswith("NetworkGateway/") and found.addresses for found in remote)
    return has_gateway * sum(
        found.weight for found in remote for ports in found.services if ports.service == f"shop/{HOST}"
    )


async def until_weight(istiod, weight, what, seconds=90):
    began = time.monotonic()
    await until(lambda: weight_of_west(istiod), weight.__eq__, what=what, seconds=seconds, pause=0.5)
    print(f"{what}: {time.monotonic() - began:.1f} s")


async def never_empty(istiod):
    while True:
        assert await weight_of_west(istiod), "ztunnels lost west"
        assert (await asyncio.to_thread(istiod.ingress, HOST)).weights, "Envoys lost west"
        await asyncio.sleep(0.5)


async def until_it_follows_entries(rig, istiod):
    """In some releases, the removal of a cluster that istiod has read ends that."""
    spec = {"hosts": ["new.example"], "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}]}
    create(rig.east.api, kube_object("ServiceEntry", "new", "shop", spec=spec))
    await until(lambda: asyncio.to_thread(istiod.ztunnel), lambda sent: "shop/new.example" in sent, pause=0.5)


def add_pod(rig, number):
    rig.west.api.admin.create(pod(f"web-{number}", "web", f"10.244.3.{number}"))


async def until_it_was_woken(rig, istiod):
    await until(lambda: len(rig.kubeconfigs()) == 3, what="the empty cluster comes", seconds=90, pause=0.5)
    await until(lambda: len(rig.kubeconfigs()) == 2, what="it goes", seconds=90, pause=0.5)
    await asyncio.sleep(3)
    _, removal, since_removal = istiod.log.read_text().rpartition("Deleting cluster_id=peerd-wake")
    assert removal, "istiod has not begun to remove the empty cluster"
    assert "Number of remote clusters: 2" in since_removal, "istiod would miss the Secret's next changes"


async def test_an_istiod_that_gave_up_waiting_gets_west_and_keeps_it_while_credentials_change(rig, istiod):
    first = await rig.start("east-0")
    await until(rig.kubeconfigs, pause=0.5)
    await first.stop()
    await rig.service.pause()
    await asyncio.to_thread(istiod.start)
    assert "remote cluster west failed to sync" in istiod.log.read_text()
    second = await rig.start("east-1")
    await rig.service.start()
    await until_weight(istiod, 2, "after peerd's start")
    if IGNORES_LATE_CLUSTERS.affects(release()):
        await until_it_was_woken(rig, istiod)
    else:
        await asyncio.sleep(5)
        assert "peerd-wake" not in istiod.log.read_text()
    await until_it_follows_entries(rig, istiod)
    create(rig.east.api, ISTIOD)
    assert "IstiodNeedsRestart" not in str(await second.debug("diagnostics"))
    async with background(never_empty(istiod)):
        rig.annotate("peerd.io/replace-credentials", "now")
        await rig.until_mirror(second, ids={"west": 1}, settled=True, replaced="now")
        add_pod(rig, 3)
        await until_weight(istiod, 3, "after the move")
    is_warned = "IstiodNeedsRestart" in str(await second.debug("diagnostics"))
    assert is_warned == DEAF_AFTER_REMOVAL.affects(release())


async def test_istiod_keeps_west_through_replicas_that_stop_go_silent_or_know_less(rig, istiod):
    first = await rig.start("east-0")
    await asyncio.to_thread(istiod.start)
    await until_weight(istiod, 2, "at first")
    async with background(never_empty(istiod)):
        second = await rig.start("east-1")
        await first.stop()
        add_pod(rig, 3)
        await until_weight(istiod, 3, "after a rollout", 30)

        third = await rig.start("east-2")
        os.kill(second.pid, signal.SIGSTOP)
        try:
            rig.service.ports = [rig.ports["east-2"]]
            add_pod(rig, 4)
            await until_weight(istiod, 4, "after a replica went silent")
        finally:
            await second.kill()
        await rig.until_mirror(third, istiods=1, settled=True)

        await third.stop()
        await rig.west.replicas["west-0"].stop()
        rig.east.api.admin.delete(kube_object("ConfigMap", "peerd-imports", SYSTEM))
        await rig.start("east-3")
        await asyncio.sleep(25)  # istiod is put off twice
        assert await weight_of_west(istiod) == 4
        add_pod(rig, 5)
        await rig.west.start("west-0")
        await until_weight(istiod, 5, "after the peer's return")


async def test_a_mirror_takes_the_place_of_a_remote_secret_that_is_deleted_by_hand(rig, istiod):
    real = remote_secret("west", rig.west.api)
    create(rig.east.api, real, ISTIOD)
    await asyncio.to_thread(istiod.start)
    replica = await rig.start("east-0")
    await rig.until_mirror(replica, taken=True, settled=False)
    async with background(never_empty(istiod)):
        rig.east.api.admin.delete(real)
        await rig.until_mirror(replica, ids={"west": 1}, settled=True)
        await until_weight(istiod, 2, "after the move")
