"""Reserves are probed only while an address fails, and within the bound on probes."""

import asyncio
from collections import Counter

from msgspec.structs import replace

from peerd.limits import TOLD_GATEWAYS
from peerd.model.address import GatewayAddress
from peerd.status.gateway_conditions import path_problem
from tests.unit.probes.virtual import REFUSE, VANISH, A, path, with_rig

RESERVES = [f"198.51.100.{number}" for number in range(1, 121)]


def reserves(hosts=RESERVES):
    paths = (path(host, announced=True, spare=True) for host in hosts)
    return [(key, replace(gateway, reserve=number)) for number, (key, gateway) in enumerate(paths, 1)]


def awake(rig):
    return [each.gateway.value for each in rig.results.addresses.values() if each.gateway.reserve]


@with_rig
async def test_reserves_wake_in_their_order_while_an_address_fails(rig):
    await rig.watch(path(), *reserves())
    await asyncio.sleep(60)
    assert set(rig.asked) == {A}
    rig.answers[A] = VANISH
    await asyncio.sleep(20)
    assert awake(rig) == RESERVES[: TOLD_GATEWAYS.value]
    assert rig.results.answers().silent == ((A, 15008),)
    del rig.answers[A]
    assert await rig.seconds_until(lambda: not awake(rig)) < 60
    rig.asked.clear()
    await asyncio.sleep(60)
    assert set(rig.asked) == {A}


@with_rig
async def test_the_last_reserve_is_found_in_time_and_the_others_then_cost_little(rig):
    rig.answers = dict.fromkeys([A, *RESERVES[:-1]], VANISH)
    await rig.watch(path(), *reserves())
    assert await rig.seconds_until(rig.results.answers) < 45
    await asyncio.sleep(250)
    assert {Counter(rig.asked)[host] for host in RESERVES[:-1]} == {1}

    rig.answers[RESERVES[-1]] = REFUSE
    del rig.answers[RESERVES[50]]
    assert await rig.seconds_until(lambda: awake(rig) == [RESERVES[50]]) < 20


@with_rig
async def test_a_reserve_with_another_identity_is_no_answer_and_is_seldom_asked(rig):
    rig.answers = {A: REFUSE, RESERVES[0]: ("spiffe://cluster.local/ns/shop/sa/web",)}
    await rig.watch(path(), *reserves(RESERVES[:1]))
    await asyncio.sleep(100)
    assert rig.results.answers() is None
    assert 0 < rig.asked.count(RESERVES[0]) < 25


@with_rig
async def test_the_search_ends_with_its_link(rig):
    rig.answers = dict.fromkeys([A, *RESERVES[1:]], REFUSE)
    paths = path(), *reserves()
    await rig.watch(*paths)
    await asyncio.sleep(3)
    await rig.watch(*((key, None) for key, _ in paths))
    rig.asked.clear()
    await asyncio.sleep(60)
    assert (rig.asked, rig.results.is_empty) == ([], True)


@with_rig
async def test_the_advice_names_the_port_and_the_addresses(rig):
    rig.answers = dict.fromkeys([A, *RESERVES], REFUSE)
    await rig.watch(
        *(
            (
                (*key[:2], f"{to.value}:31008"),
                replace(to, address=GatewayAddress(to.address.destination, 31008)),
            )
            for key, to in (path(), *reserves())
        )
    )
    text = path_problem(rig.results.gateway_facts()).status_text
    assert all(part in text for part in (f"{A}:31008", "198.51.100.1:31008", "117 more", "for port 31008")), (
        text
    )
    assert "15008" not in text


@with_rig
async def test_a_host_name_that_was_never_resolved_is_replaced_too(rig):
    rig.names["gone.example"] = []
    await rig.watch(path("gone.example"), *reserves(RESERVES[:1]))
    assert rig.results.answers().answering == ((RESERVES[0], 15008),)
