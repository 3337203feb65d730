"""The prober on paths that lose packets or forget connections, in virtual time."""

import asyncio
from collections import Counter, defaultdict
from functools import partial
from itertools import groupby
from types import SimpleNamespace

import pytest

from peerd.limits import GATEWAY_PROBES, MEASURED_PATHS
from peerd.model.routing import Health, ProbedLink
from peerd.probes.base import SynCount
from peerd.probes.checks import NO_ANSWER
from peerd.probes.gateway_checks import GatewayChecks
from peerd.status.gateway_conditions import Path
from tests.unit.probes.virtual import REFUSE, VANISH, WEST, A, B, Rig, path, with_rig

seeds = pytest.mark.parametrize("seed", range(2))


class BadNetwork(Rig):
    """The path to `A` loses the share `loss` of its packets in each direction, and of its whole `flows`."""

    def __init__(self):
        super().__init__(measures_loss=True, silenced=lambda *_: self.silences.append(self.now()))
        self.loss = self.flows = 0
        self.distance = 0.03
        self.forgot_at = self.reset_at = -1
        self.silences, self.paths = [], []
        self.measurements = 0
        self.opened = Counter()  # the connections to each address
        self.late = defaultdict(lambda: float)  # by address: returns the seconds that an answer is late
        self.ports = None  # with a NAT: when each of its 64 ports for `A` is free again

    def seed(self, number):
        self._random.seed(number)

    def _changed(self, key):
        super()._changed(key)
        self.paths.append(self.path)

    @property
    def moves(self):
        """How often an equal cluster would have lost or regained its calls."""
        return len(list(groupby(each in {Path.LOSSY, Path.UNREACHABLE} for each in self.paths))) - 1

    def _flight(self, timeout):
        """Return the seconds of one round trip, with TCP's doubling retransmissions."""
        seconds = self.distance
        while self._random.random() > (1 - self.loss) ** 2:
            seconds, timeout = seconds + timeout, 2 * timeout
        return seconds

    def _connect(self, ip):
        self.opened[ip] += 1
        if ip != A:
            return self.distance
        if self.answers.get(ip) == VANISH or self._random.random() < self.flows:
            return 1000
        return self._wait_for_port() + self._flight(1)

    def _wait_for_port(self):
        """A closed connection keeps its port for 30 s. Without a port, a connection is lost."""
        if self.ports is None:
            return 0
        if self.ports[0] > self.now():
            self.dropped += 1
            return 1000
        self.ports = [*self.ports[1:], self.now() + 31]
        return 0

    def add_nat(self):
        self.ports, self.dropped = [0] * 64, 0

    async def partial_handshake(self, host, port):
        await asyncio.sleep(self._connect(host) + (host == A) * (self._flight(0.25) + self._flight(0.25)))
        await asyncio.sleep(self.late[host]())
        return await super().partial_handshake(host, port)

    async def knock(self, host, _port):
        await asyncio.sleep(self._connect(host))

    async def count_syns(self, ip, _port, connections):
        self.measurements += 1
        lost = sum(self._connect(ip) > 1 for _ in range(connections))
        await asyncio.sleep(1)
        return SynCount(connections, lost, self.distance)

    async def enter(self, ip, port, _identity, *, new):
        if new:
            await self.partial_handshake(ip, port)
        opened_at = self.now()

        async def tunnel(authority):
            await asyncio.sleep(self._connect(ip) + self.late[ip]())  # it counts as a connection
            return await self._tunnel(authority)

        async def ping():
            is_dead = opened_at < self.forgot_at or self.answers.get(ip) == VANISH
            await asyncio.sleep(1000 if is_dead else self._flight(0.25) + self.delay() + self.late[ip]())
            return opened_at > self.reset_at

        return SimpleNamespace(is_new=new, handshake=tunnel, ping=ping, close=lambda: None)


on_bad_network = partial(with_rig, new_rig=BadNetwork)


@seeds
@pytest.mark.parametrize(("loss", "flows"), [(0.2, 0), (0.35, 0), (0, 0.5)])
@on_bad_network
async def test_calls_leave_a_lossy_path_once_and_return_after_a_clean_minute(rig, seed, loss, flows):
    rig.seed(seed)
    await rig.watch(path())
    rig.add_services("shop/reviews")
    await asyncio.sleep(20)
    rig.loss, rig.flows = loss, flows
    assert await rig.seconds_until(lambda: rig.path is Path.LOSSY) < 30
    await asyncio.sleep(300)
    assert rig.results.quality().loss == pytest.approx(flows or 1 - (1 - loss) ** 2, abs=0.15)
    rig.loss = rig.flows = 0
    assert 60 < await rig.seconds_until(lambda: rig.path is Path.REACHED) < 90
    assert rig.moves == 2
    assert set(rig.paths[rig.paths.index(Path.LOSSY) :]) == {Path.LOSSY, Path.REACHED}
    assert not rig.ever_faulty


@seeds
@pytest.mark.parametrize(("loss", "distance", "busy"), [(0.02, 0.03, 0), (0, 0.4, 0), (0, 0.03, 2.5)])
@on_bad_network
async def test_a_little_loss_distance_and_full_cores_change_nothing(rig, seed, loss, distance, busy):
    rig.seed(seed)
    await rig.watch(path())
    rig.loss, rig.distance, rig.delay = loss, distance, lambda: busy
    reports = len(rig.changed)
    await asyncio.sleep(600)
    assert (len(rig.changed), rig.silences) == (reports, [])
    assert rig.results.quality().round_trip == distance


@seeds
@on_bad_network
async def test_measuring_a_little_loss_fits_into_the_ports_of_a_nat(rig, seed):
    rig.seed(seed)
    rig.add_nat()
    await rig.watch(path())
    rig.loss = 0.02
    await asyncio.sleep(600)
    assert (rig.moves, rig.dropped) == (0, 0)


@seeds
@pytest.mark.parametrize(("loss", "flows"), [(0.2, 0), (0.35, 0), (0, 0.5), (0, 1)])
@on_bad_network
async def test_a_nat_that_has_run_out_of_ports_keeps_no_path_lossy(rig, seed, loss, flows):
    rig.seed(seed)
    rig.add_nat()
    await rig.watch(path())
    rig.loss, rig.flows = loss, flows
    await asyncio.sleep(120)
    rig.loss = rig.flows = 0
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) < 120
    rig.dropped = 0
    await asyncio.sleep(300)
    assert (rig.path, rig.dropped) == (Path.REACHED, 0)


@pytest.mark.parametrize("late", [(1.2,), (3,), (8,), (0.3, 2, 5, 8)], ids=str)
@on_bad_network
async def test_one_slow_gateway_among_fifty_clusters_gets_at_most_twice_the_probes_of_a_well_one(rig, late):
    """Each cluster probes as we do. The slow one names all its services as suspect."""
    addresses = {"west": A, "north": B} | {f"peer-{n}": f"198.51.100.{n}" for n in range(47)}
    names = [f"team-{n % 10}/s{n}" for n in range(100)]
    await rig.watch(*(path(ip, name=peer) for peer, ip in addresses.items()))
    rig.prober.links([(f"istio-eastwest/{peer}", ProbedLink(names_suspects=True)) for peer in addresses])
    for peer in addresses:
        rig.add_services(*names, link=f"istio-eastwest/{peer}")
    await asyncio.sleep(30)
    rig.late[A] = partial(rig._random.choice, late)
    rig.add_services(*names, is_suspect=True)
    rig.opened.clear()
    await asyncio.sleep(180)
    assert 0 < rig.opened[A] <= 2 * rig.opened[B]


@on_bad_network
async def test_a_gateway_with_many_suspects_gets_only_our_share_of_the_probes(rig):
    addresses = {"west": A, "north": B} | {f"peer-{n}": f"198.51.100.{n}" for n in range(38)}
    await rig.watch(*(path(ip, name=peer) for peer, ip in addresses.items()))
    rig.prober.links([(f"istio-eastwest/{peer}", ProbedLink(names_suspects=True)) for peer in addresses])
    rig.add_services(*(f"shop/s{n}" for n in range(500)), is_suspect=True)
    rig.add_services("shop/well", link="istio-eastwest/north")
    await asyncio.sleep(60)  # the burst is over
    rig.opened.clear()
    await asyncio.sleep(100)
    share = 100 * GATEWAY_PROBES.value / len(addresses)
    assert share / 2 < rig.opened[A] - rig.opened[B] < 1.5 * share


@pytest.mark.parametrize("seconds", [1, 4, 12, 100])
@on_bad_network
async def test_cuts_are_no_loss(rig, seconds):
    await rig.watch(path())
    for _ in range(5):
        rig.answers[A] = VANISH
        await asyncio.sleep(seconds)
        del rig.answers[A]
        await asyncio.sleep(5)
    assert Path.LOSSY not in rig.paths
    assert rig.results.quality().loss == 0


@on_bad_network
async def test_a_load_balancer_that_is_a_few_seconds_late_at_each_step_of_a_rollout_is_no_loss(rig):
    """With a third of all seeds, some check loses all its three handshakes, and that moves calls."""
    rig.seed(0)
    await rig.watch(path())
    for _ in range(10):
        rig.flows = 0.25
        await asyncio.sleep(5)
        rig.flows = 0
        await asyncio.sleep(30)
    assert not rig.moves


@pytest.mark.parametrize(("fault", "within"), [(VANISH, 8), (REFUSE, 40), ("hangs", 70)])
@on_bad_network
async def test_a_lossy_path_can_still_die(rig, fault, within):
    await rig.watch(path())
    rig.loss = 0.2
    await rig.seconds_until(lambda: rig.path is Path.LOSSY)
    if fault == "hangs":
        rig.delay = lambda: 100
    else:
        rig.answers[A] = fault
    assert await rig.seconds_until(lambda: rig.path is Path.UNREACHABLE) < within


@on_bad_network
async def test_a_gateway_that_hangs_up_on_delayed_handshakes_stays_lossy(rig):
    await rig.watch(path())
    rig.add_services("shop/reviews")
    rig.loss = 0.2
    await rig.seconds_until(lambda: rig.path is Path.LOSSY)
    rig.answers[A] = "Connection reset by peer"
    await asyncio.sleep(20)
    assert rig.path is Path.LOSSY


@on_bad_network
async def test_a_lossy_address_does_not_speak_for_a_clean_one(rig):
    await rig.watch(path(A), path(B))
    rig.loss = 0.2
    await asyncio.sleep(40)
    assert [each.health for each in rig.results.probed().addresses] == [Health.LOSSY, Health.GOOD]
    assert (rig.path, rig.results.quality().loss) == (Path.REACHED, 0)


@on_bad_network
async def test_a_new_peerd_brings_no_calls_back_before_its_own_clean_minute(rig):
    rig.prober.links([(str(WEST), ProbedLink(was_lossy=True))])
    await rig.watch(path())
    assert rig.path is Path.LOSSY
    assert 55 < await rig.seconds_until(lambda: rig.path is Path.REACHED) < 65


@on_bad_network
async def test_a_replica_that_begins_to_see_loss_confirms_the_path_to_no_other(rig):
    await rig.watch(path())
    rig.loss = 0.2
    await rig.seconds_until(lambda: rig.results.checks_of(f"{A}:15008") is None)
    assert rig.path is Path.REACHED


def test_three_lucky_measurements_bring_no_calls_back():
    checks = GatewayChecks()
    checks.note_check("", 0)
    checks.note_check(NO_ANSWER, 1)
    for lost in (0, 0, 4, 3, 4, 1, 2, 1):
        checks.loss.note(SynCount(8, lost, 0.03), 2)
    checks.note_check("", 3)
    assert checks.health is Health.LOSSY


@on_bad_network
async def test_measurements_are_rare_at_rest_and_have_a_limit(rig):
    await rig.watch(path())
    await asyncio.sleep(120)
    assert rig.measurements == 4
    await rig.watch(*(path(f"198.51.100.{n}", name=f"peer-{n}") for n in range(100)))
    rig.loss = 0.3
    await asyncio.sleep(10)
    assert 5 * MEASURED_PATHS.value < rig.measurements < 2 * 12 * MEASURED_PATHS.value


@on_bad_network
async def test_forgotten_connections_are_reported_once_and_move_no_call(rig):
    await rig.watch(path())
    await asyncio.sleep(10)
    rig.forgot_at = rig.now()
    assert await rig.seconds_until(lambda: rig.silences) < 9
    await asyncio.sleep(100)
    assert (len(rig.silences), rig.moves) == (1, 0)


@pytest.mark.parametrize("seconds", [6, 20, 200])
@on_bad_network
async def test_a_gateway_that_answers_late_has_no_dead_connections(rig, seconds):
    await rig.watch(path())
    end = rig.now() + 5 + seconds
    await asyncio.sleep(5)
    rig.late[A] = lambda: max(0, end - rig.now())
    await asyncio.sleep(seconds + 30)
    rig.late[A] = partial(rig._random.choice, (0.3, 2, 5, 8))
    await asyncio.sleep(300)
    assert not rig.silences


@on_bad_network
async def test_a_slow_gateway_can_still_lose_its_connections(rig):
    await rig.watch(path())
    rig.late[A] = lambda: 1.5
    await asyncio.sleep(10)
    rig.forgot_at = rig.now()
    assert await rig.seconds_until(lambda: rig.silences) < 75


@on_bad_network
async def test_a_cut_is_reported_only_when_new_connections_work_again(rig):
    await rig.watch(path())
    rig.answers[A] = VANISH
    await asyncio.sleep(20)
    assert not rig.silences
    del rig.answers[A]
    assert await rig.seconds_until(lambda: rig.silences) < 6


@on_bad_network
async def test_a_connection_that_the_gateway_ends_is_no_silence(rig):
    await rig.watch(path())
    rig.reset_at = rig.now()
    await asyncio.sleep(30)
    assert not rig.silences
    rig.forgot_at = rig.now()
    assert await rig.seconds_until(lambda: rig.silences) < 9
