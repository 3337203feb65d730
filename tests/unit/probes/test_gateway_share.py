"""Probes of single services are shared fairly among namespaces, and among the callers of a gateway."""

import asyncio

import pytest

from peerd.limits import GATEWAY_PROBES
from peerd.model.routing import Health, ProbedLink
from tests.unit.probes.virtual import REFUSE, WEST, path, with_rig


async def link(rig, **known):
    await rig.watch(path())
    rig.prober.links([(str(WEST), ProbedLink(**known))])


async def tunnels_in(rig, seconds):
    rig.tunnels.clear()
    await asyncio.sleep(seconds)
    return len(rig.tunnels)


@pytest.mark.parametrize(("tenants", "each"), [(0, 0), (1, 3), (1, 200), (8, 3)])
@with_rig
async def test_crashing_pods_of_other_namespaces_do_not_keep_calls_on_a_broken_service(rig, tenants, each):
    theirs = [f"tenant-{tenant}/s{number}" for tenant in range(tenants) for number in range(each)]
    await link(rig, names_suspects=True, callers=100)
    rig.add_services("shop/web", "well/well", *theirs)
    await asyncio.sleep(40)
    rig.add_services(*theirs, is_suspect=True)
    for _ in range(5):
        for seconds, answer in ((23, None), (37, REFUSE)):
            rig.workloads.update(dict.fromkeys(theirs, (answer,)))
            await asyncio.sleep(seconds)
    rig.workloads["shop/web"] = [REFUSE]
    rig.add_services("shop/web", is_suspect=True)
    assert await rig.seconds_until(lambda: rig.faults.get("shop/web") is Health.FAILING) < 5


@with_rig
async def test_twenty_services_that_break_together_in_a_small_mesh_lose_their_calls_within_seconds(rig):
    broken = [f"shop/s{number}" for number in range(20)]
    await link(rig, names_suspects=True, callers=2)
    rig.add_services("well/well", *broken)
    await asyncio.sleep(40)
    rig.workloads.update(dict.fromkeys(broken, (REFUSE,)))
    rig.add_services(*broken, is_suspect=True)
    assert await rig.seconds_until(lambda: len(rig.faults) == 20) < 10


@pytest.mark.parametrize("namespaces", [1, 50])
@with_rig
async def test_a_spoke_takes_only_its_share_of_the_probes_of_a_hub(rig, namespaces):
    await link(rig, names_suspects=True, callers=30)
    rig.add_services("well/well")
    await asyncio.sleep(10)
    of_the_whole_peer = await tunnels_in(rig, 120)
    rig.add_services(*(f"n{number % namespaces}/s{number}" for number in range(50)), is_suspect=True)
    await asyncio.sleep(60)  # the burst is over
    rate = 30 * (await tunnels_in(rig, 120) - of_the_whole_peer) / 120
    assert GATEWAY_PROBES.value / 2 < rate < 1.2 * GATEWAY_PROBES.value


@with_rig
async def test_a_peer_that_cannot_read_its_gateway_is_probed_slowly_but_its_suspects_at_once(rig):
    names = [f"shop/s{number}" for number in range(100)]
    await link(rig, is_unread=True)
    rig.add_services(*names)
    assert 40 < await tunnels_in(rig, 60) < 80
    rig.workloads["shop/s0"] = [REFUSE]
    rig.add_services("shop/s0", is_suspect=True)
    assert await rig.seconds_until(lambda: "shop/s0" in rig.faults) < 5


@with_rig
async def test_repaired_services_do_not_wait_for_the_debts_of_their_failed_checks(rig):
    broken = [f"team{number}/web" for number in range(15)]
    await link(rig, names_suspects=True, callers=100)
    rig.add_services("well/well", *broken)
    await asyncio.sleep(40)
    of_the_whole_peer = await tunnels_in(rig, 60)
    rig.workloads.update(dict.fromkeys(broken, (REFUSE,)))
    rig.add_services(*broken, is_suspect=True)
    await asyncio.sleep(30)
    assert await tunnels_in(rig, 60) - of_the_whole_peer <= 60 * GATEWAY_PROBES.value / 100
    failing = len(rig.faults)
    rig.workloads.clear()
    rig.add_services(*broken)
    assert await rig.seconds_until(lambda: [*rig.faults.values()].count(Health.FAILING) < failing) < 15
    assert await rig.seconds_until(lambda: not rig.faults) < 150
