"""The prober in virtual time: what it asks, how often, and what it concludes."""

import asyncio

import pytest

from peerd.limits import PROBED_ADDRESSES, PROBES, hits
from peerd.model.federation import Answers
from peerd.model.routing import Health, ProbedAddress
from peerd.probes.base import ProbeError
from peerd.status.gateway_conditions import Path
from tests.unit.probes.virtual import IDENTITY, REFUSE, VANISH, WEST, A, B, path, with_rig


@with_rig
async def test_a_gateway_with_the_expected_identity_counts_as_reached(rig):
    assert rig.path is Path.UNKNOWN
    rig.prober.gateways([path()])
    assert rig.path is Path.PROBING
    await asyncio.sleep(1)
    assert rig.results.gateway_facts().message == f"{A}:15008 answers as {IDENTITY}"
    rig.changed.clear()
    await asyncio.sleep(100)
    assert len(rig.asked) == pytest.approx(101, abs=1)
    assert rig.changed == []
    await rig.watch((path()[0], None))
    rig.asked.clear()
    await asyncio.sleep(10)
    assert (rig.path, rig.asked) == (Path.UNKNOWN, [])


@with_rig
async def test_another_identity_is_not_reached(rig):
    """ztunnels would refuse the gateway, too."""
    await rig.watch(path(domain="west.local", account="gw"))
    expected = "spiffe://west.local/ns/istio-eastwest/sa/gw"
    assert (
        rig.results.gateway_facts().message == f"{A}:15008: its certificate names {IDENTITY}, not {expected}"
    )
    await rig.watch(path())
    assert rig.path is Path.REACHED


@with_rig
async def test_an_announced_address_must_show_the_pinned_ca_also_after_a_renewal(rig):
    """A load balancer in the link needs no such proof, so no renewal can move its calls."""
    await rig.watch(path(A), path(B, announced=True))
    for issuers in ("old",), ("new", "old"), ():
        rig.prober.pins([(str(WEST), issuers)])
        await asyncio.sleep(2)
        assert rig.issuers == {A: (), B: issuers}


@pytest.mark.parametrize(("fault", "seconds"), [(REFUSE, 0.3), (VANISH, 1.9)])
@with_rig
async def test_a_short_fault_does_not_count(rig, fault, seconds):
    await rig.watch(path())
    rig.changed.clear()
    for _ in range(20):
        rig.answers[A] = fault
        await asyncio.sleep(seconds)
        del rig.answers[A]
        await asyncio.sleep(3.07)
    assert rig.changed == []


@pytest.mark.parametrize("phase", [0.02, 0.5, 0.98])
@with_rig
async def test_a_gateway_that_is_cut_off_gets_less_time_than_a_busy_and_far_one(rig, phase):
    await rig.watch(path())
    await asyncio.sleep(phase)
    rig.answers[A] = VANISH
    assert await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE) < 3.3
    del rig.answers[A]
    await rig.seconds_until(lambda: rig.path is Path.REACHED)
    rig.changed.clear()
    rig.delay, rig.round_trip = lambda: 3.4, lambda: 1.7
    await asyncio.sleep(30)
    assert rig.changed == []


@with_rig
async def test_each_relapse_takes_longer_to_forgive_but_never_a_minute(rig):
    await rig.watch(path())
    waits = []
    for calm in (0, 0, 0, 0, 400):
        await asyncio.sleep(calm)
        rig.answers[A] = REFUSE
        await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE)
        del rig.answers[A]
        await rig.seconds_until(lambda: rig.path is Path.RECOVERING)
        waits.append(await rig.seconds_until(lambda: rig.path is Path.REACHED))
    assert waits == pytest.approx([15, 30, 45, 45, 15], abs=1.1)


@with_rig
async def test_a_gateway_that_fails_again_before_it_is_stable_counts_as_flapping(rig):
    await rig.watch(path())
    healths = []
    for calm in (3, 3, 400, 0):
        rig.answers[A] = REFUSE
        await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE)
        del rig.answers[A]
        await rig.seconds_until(lambda: rig.path is Path.RECOVERING)
        healths.append(rig.results.probed().addresses[0].health)
        await asyncio.sleep(calm)
    assert healths == [Health.RECOVERING, Health.FLAPPING, Health.FLAPPING, Health.RECOVERING]


@pytest.mark.parametrize(
    ("fault", "outage", "wait"),
    [(VANISH, 4, 0), (VANISH, 10, 10), (VANISH, 20, 10), (VANISH, 35, 0), (REFUSE, 20, 0)],
)
@with_rig
async def test_after_a_silence_calls_return_when_pooled_connections_no_longer_hang(rig, fault, outage, wait):
    """A real ztunnel reset new calls 1 s after a cut of 20 s, as the ping of an old connection timed out."""
    await rig.watch(path())
    rig.answers[A] = fault
    await asyncio.sleep(outage)
    del rig.answers[A]
    returned = await rig.seconds_until(lambda: rig.path is Path.RECOVERING)
    assert wait - 1 <= returned <= (15 if wait else 0) + 4  # a check that has begun takes up to 3.5 s
    assert returned + await rig.seconds_until(lambda: rig.path is Path.REACHED) <= 15 + 4


@with_rig
async def test_a_gateway_that_starts_late_counts_at_its_first_answer(rig):
    rig.answers[A] = REFUSE
    await rig.watch(path())
    assert rig.path is Path.UNREACHABLE
    del rig.answers[A]
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) < 1.1


@with_rig
async def test_each_address_of_a_host_name_is_probed(rig):
    rig.names["gw.example.org"] = [A, B]
    await rig.watch(path("gw.example.org"))
    whole, part = (ProbedAddress("gw.example.org:15008", Health.GOOD, ips, ("IPv4",)) for ips in ((), (A,)))
    assert rig.results.probed().addresses == (whole,)
    rig.answers[B] = VANISH
    assert await rig.seconds_until(lambda: rig.results.probed().addresses == (part,)) < 5
    assert rig.results.gateway_facts().message.endswith(f"gw.example.org:15008 ({B}): no answer in time")
    rig.names["gw.example.org"] = [A]
    await rig.seconds_until(lambda: rig.results.probed().addresses == (whole,))
    rig.names["gw.example.org"] = []
    await rig.seconds_until(lambda: rig.results.probed().addresses == (part,))
    assert rig.path is Path.REACHED


@with_rig
async def test_an_address_is_silent_if_another_one_answers_between_its_failures(rig):
    await rig.watch(path(), path(B, announced=True, spare=True))
    old, new = (A, 15008), (B, 15008)
    assert rig.results.answers() == Answers((old, new), ())
    rig.answers[A] = REFUSE
    assert await rig.seconds_until(lambda: rig.results.answers() == Answers((new,), (old,))) < 5
    assert rig.path is Path.UNREACHABLE, "a spare address does not count as a path"
    del rig.answers[A]
    assert await rig.seconds_until(lambda: rig.results.answers() == Answers((old, new), ())) > 15


@pytest.mark.parametrize("fault", [REFUSE, VANISH])
@with_rig
async def test_a_gateway_that_is_away_as_a_whole_makes_no_address_silent(rig, fault):
    """The addresses seem to fail and recover at different times, because they are probed one by one."""
    await rig.watch(path())
    await asyncio.sleep(0.4)
    await rig.watch(path(B, announced=True, spare=True))
    before = rig.results.answers()
    for away in (7, 12, 19, 26, 33):
        for answers, steps in ((dict.fromkeys((A, B), fault), away), ({}, 110)):
            rig.answers = answers
            for _ in range(steps):
                await asyncio.sleep(0.47)
                assert rig.results.answers() in {before, None}


@pytest.mark.parametrize(
    ("value", "resolved"),
    [("10.0.0.1", "10.0.0.1"), ("gw.example.org", "10.0.0.1"), ("gw.example.org", "::ffff:127.0.0.1")],
)
@with_rig
async def test_a_peer_cannot_make_us_probe_our_own_addresses(rig, value, resolved):
    rig.names["gw.example.org"] = [resolved]
    await rig.watch(path(value, announced=True))
    rig.add_pod(1, "shop/web", ip=resolved)
    await asyncio.sleep(10)
    assert rig.asked == []
    assert rig.path is Path.UNREACHABLE
    assert "belongs to a Pod here" in rig.results.gateway_facts().message
    await rig.watch(path("10.0.0.1"))
    assert set(rig.asked) == {"10.0.0.1"}


@with_rig
async def test_of_two_thousand_peers_a_dead_one_is_found_within_thirty_seconds(rig):
    before = hits(PROBES), hits(PROBED_ADDRESSES)
    await rig.watch(path(), *(path(B, name=f"g{number}") for number in range(1999)))
    assert rig.path is Path.REACHED
    rig.answers[A] = VANISH  # just after its turn
    assert await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE) < 29
    assert rig.handshakes <= PROBES.value * (rig.now() + 1)
    assert len(rig.asked) - rig.handshakes <= PROBED_ADDRESSES.value * (rig.now() + 1)
    assert hits(PROBES) > before[0]
    assert hits(PROBED_ADDRESSES) > before[1]


@with_rig
async def test_a_gateway_that_comes_back_does_not_wait_behind_two_thousand_new_ones(rig):
    others = [path(B, name=f"g{number}") for number in range(1999)]
    rig.answers[A] = REFUSE
    await rig.watch(*others[:1005], path(), *others[1005:])
    await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE)
    del rig.answers[A]
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) < 26


@with_rig
async def test_a_busy_peerd_probes_less_and_does_not_blame_gateways_for_its_own_delay(rig):
    """Each turn of the event loop takes two seconds, and a handshake needs twelve turns."""
    await rig.watch(*(path(name=f"g{number}") for number in range(80)))
    await asyncio.sleep(20)

    async def handshake(host, _port, **_):
        rig.asked.append(host)
        for _ in range(12):
            await asyncio.sleep(0)
        return (IDENTITY,)

    rig.handshake = rig.partial_handshake = handshake
    rig.asked.clear()
    rig.changed.clear()
    for _ in range(100):
        asyncio.get_running_loop()._now += 2
        await asyncio.sleep(0)
    assert rig.changed == []
    assert 0 < len(rig.asked) < 400


@with_rig
async def test_among_many_peers_a_partial_handshake_does_not_hide_a_wrong_identity(rig):
    await rig.watch(path(), *(path(B, name=f"g{number}") for number in range(39)))
    await asyncio.sleep(10)
    rig.answers[A] = ("spiffe://cluster.local/ns/x/sa/y",)
    assert await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE) < 20
    rig.changed.clear()
    await asyncio.sleep(30)
    assert rig.changed == []
    del rig.answers[A]
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) < 20


@with_rig
async def test_a_gateway_that_hangs_up_on_a_stopped_peerd_has_no_relapse(rig):
    await rig.watch(path())
    rig.answers[A] = REFUSE
    await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE)
    del rig.answers[A]
    await rig.seconds_until(lambda: rig.path is Path.RECOVERING)

    async def stopped_once(_host, _port, **_):
        del rig.handshake
        asyncio.get_running_loop()._now += 6
        raise ProbeError("connection reset")

    rig.handshake = stopped_once
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) < 17


@with_rig
async def test_a_gateway_that_gets_slow_while_another_waits_skips_its_own_wait_only_once(rig):
    await rig.watch(path(), path(B, name="north"))
    waits = []
    for _ in range(2):
        rig.answers[B] = REFUSE
        await asyncio.sleep(3)
        del rig.answers[B]
        rig.delay = lambda: 4 if rig.asked[-1] == A else 0.01
        await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE)
        rig.delay = lambda: 0.01
        waits.append(await rig.seconds_until(lambda: rig.path is Path.REACHED))
    assert waits[0] < 5
    assert waits[1] > 15
