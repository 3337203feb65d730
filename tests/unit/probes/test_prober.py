"""The prober in virtual time: what it asks, how often, and what it concludes."""

import asyncio
import functools
from collections import defaultdict

import pytest

from peerd.limits import PROBED_ADDRESSES, PROBES, hits
from peerd.model.address import GatewayAddress, NetworkAddress, Workload, WorkloadStatus, parse_ip
from peerd.model.federation import Answers, NetworkGateway
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Health, ProbedAddress
from peerd.peering.targets import resolver_of_announced
from peerd.probes.handshakes import ProbeError
from peerd.probes.prober import Prober
from peerd.publish.gateway_conditions import Path
from tests.simulation.loop import SimClock, run

WEST = ObjectKey("istio-eastwest", "west")
OWN = defaultdict(str, {b"\x0a\x00\x00\x01": "a Pod", parse_ip("::ffff:127.0.0.1"): "a Pod"})
IDENTITY = "spiffe://cluster.local/ns/istio-eastwest/sa/eastwest"
A, B = "192.0.2.1", "192.0.2.2"
VANISH, REFUSE = "vanish", "connection refused"


def path(value=A, *, account="eastwest", name="west", domain="", announced=False, spare=False):
    gateway = NetworkGateway(
        network="west-net",
        address=GatewayAddress(NetworkAddress("west-net", b"\xc0\x00\x02\x01"), 15008),
        namespace="istio-eastwest",
        service_account=account,
        trust_domain=domain,
        gateway=ObjectKey("istio-eastwest", name),
        value=value,
        address_from_peer=announced,
        spare=spare,
    )
    return ("istio-eastwest", name, f"{value}:15008"), gateway


class Rig:
    def __init__(self):
        self.asked = []
        self.handshakes = 0
        self.changed = []
        self.answers = {}  # for each IP address: the URIs in its certificate, or how it fails
        self.names = {}
        self.now = asyncio.get_running_loop().time
        self.prober = Prober(
            clock=SimClock(asyncio.get_running_loop()),
            resolve=self._resolve,
            resolve_announced=resolver_of_announced(self._resolve, OWN.__getitem__),
            changed=self.changed.append,
        )

    async def _resolve(self, host):
        if self.names.get(host) == []:
            raise OSError("no such name")
        return self.names.get(host, [host])

    async def handshake(self, host, port):
        self.handshakes += 1
        return await self.partial_handshake(host, port)

    async def partial_handshake(self, host, _port):
        self.asked.append(host)
        answer = self.answers.get(host, (IDENTITY,))
        await asyncio.sleep(100 if answer == VANISH else 0.01)
        if isinstance(answer, str):
            raise ProbeError(answer)
        return answer

    async def watch(self, *paths):
        self.prober.gateways(paths)
        await asyncio.sleep(1)

    async def seconds_until(self, holds):
        began = self.now()
        while not holds():
            assert self.now() - began < 300
            await asyncio.sleep(0.05)
        return self.now() - began

    def add_pod(self, number, namespace, answer=None, status=WorkloadStatus.HEALTHY):
        ip = f"10.5.0.{number}"
        self.answers[ip] = answer or (f"spiffe://cluster.local/ns/{namespace}/sa/default",)
        self.prober.pods(
            [
                (
                    WEST,
                    ip,
                    Workload(uid=ip, name=ip, namespace=namespace, addresses=(parse_ip(ip),), status=status),
                )
            ]
        )

    @property
    def results(self):
        return self.prober.results(WEST)

    @property
    def path(self):
        return self.results.gateway_facts().path


def with_rig(test):
    """Run a test in virtual time, with a running prober."""

    @functools.wraps(test)
    def virtual(**arguments):
        async def main():
            rig = Rig()
            running = asyncio.ensure_future(rig.prober.run(rig))
            try:
                await test(**{**arguments, "rig": rig})
                assert not running.done()
            finally:
                running.cancel()
                await asyncio.wait([running])

        run(main())

    return virtual


@pytest.fixture
def rig():
    """`with_rig` puts the real one in its place."""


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
    whole, part = (ProbedAddress("gw.example.org:15008", Health.GOOD, ips) for ips in ((), (A,)))
    assert rig.results.probed().addresses == (whole,)
    rig.answers[B] = VANISH
    assert await rig.seconds_until(lambda: rig.results.probed().addresses == (part,)) < 5
    assert rig.results.gateway_facts().message.endswith(f"gw.example.org:15008 ({B}): no answer within 3.5 s")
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
    rig.prober.pods(
        [(WEST, "p", Workload(uid="p", name="p", namespace="shop", addresses=(parse_ip(resolved),)))]
    )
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
async def test_on_our_network_one_answering_pod_is_enough_and_probes_stay_with_it(rig):
    """A NetworkPolicy closes the namespace with the most Pods. A Pod that is not ready is never asked."""
    for number in range(1, 20):
        rig.add_pod(number, "closed", VANISH)
    rig.add_pod(20, "open", status=WorkloadStatus.UNHEALTHY)
    rig.add_pod(21, "open")
    await asyncio.sleep(30)
    assert rig.results.pod_facts("flat").path is Path.SAME_NETWORK
    assert set(rig.asked) == {"10.5.0.1", "10.5.0.21"}
    assert rig.asked.count("10.5.0.1") == 1
    rig.answers["10.5.0.21"] = VANISH
    assert await rig.seconds_until(lambda: rig.results.probed().pods is Health.FAILING) < 7
    assert rig.results.pod_facts("flat").path is Path.UNREACHABLE
    rig.prober.pods([(WEST, ip, None) for ip in rig.answers])
    assert rig.results.probed() is None
