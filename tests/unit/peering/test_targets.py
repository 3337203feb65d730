"""The link's own connection finds the one address that works, among many that hang."""

import asyncio

from peerd.limits import PEER_ADDRESSES, TOLD_GATEWAYS
from peerd.model.federation import RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.targets import Target, Targets, dial_until_open
from tests.simulation.loop import run
from tests.simulation.replica import resolve

WRITTEN = tuple(f"192.0.2.{number}" for number in range(PEER_ADDRESSES.value))
ANNOUNCED = tuple((f"198.51.100.{number}", 31012) for number in range(40))


async def test_each_round_has_the_best_announced_addresses_and_the_others_take_turns():
    remote = RemotePeer(
        ObjectKey("ns", "west"), "west", "net", WRITTEN, 15012, "td", "ns", "peerd", announced=ANNOUNCED
    )
    targets = Targets(remote, resolve, resolve)
    rounds = [[target.announced or target.host for target in await targets.find()] for _ in range(4)]
    first = [*WRITTEN, *ANNOUNCED[: TOLD_GATEWAYS.value]]
    assert all(each[: len(first)] == first and len(each) == 2 * PEER_ADDRESSES.value for each in rounds)
    assert {place for each in rounds for place in each} == {*WRITTEN, *ANNOUNCED}


def dials(seconds_to_open):
    """Dial two written addresses and an announced one. Return when each began, and which one is open."""
    began, opened = {}, []

    async def main():
        loop = asyncio.get_running_loop()
        start = loop.time()

        async def dial(target, overdue):
            began[target.host] = round(loop.time() - start)
            if (seconds := seconds_to_open.get(target.host, 10)) > 2:
                loop.call_later(2, overdue)
            await asyncio.sleep(seconds)
            opened.extend({target.host} & seconds_to_open.keys())
            return target.host in seconds_to_open

        await dial_until_open([Target("a", 1), Target("b", 1), Target("c", 1, ("c", 1))], dial)
        await asyncio.sleep(20)

    run(main())
    return began, opened


def test_an_address_that_answers_in_time_is_the_only_one_dialled():
    assert dials({"a": 1, "b": 0}) == ({"a": 0}, ["a"])


def test_the_next_address_is_dialled_beside_a_slow_one_and_only_one_opens():
    assert dials({"a": 5, "b": 1}) == ({"a": 0, "b": 2}, ["b"])


def test_an_announced_address_waits_until_all_written_ones_have_failed():
    assert dials({"a": 9, "c": 0}) == ({"a": 0, "b": 2}, ["a"])
    assert dials({"c": 0}) == ({"a": 0, "b": 2, "c": 12}, ["c"])
