"""Under network, clock and process faults, a link enters and leaves each state without losing data."""

import time
from dataclasses import dataclass

import pytest

from peerd.app.parts import SystemClock
from peerd.model.changes import ImportChange
from peerd.model.federation import Freshness, PeerState
from peerd.model.kube.meta import ObjectKey
from peerd.peering import link as links
from peerd.peering.core.heartbeat import HeartbeatRules
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.fault_proxy import FaultProxy, Faults
from tests.support.rigs.peering import PeeringCluster, service

# The protocol's heartbeat interval (15 s) and stale time (45 s), divided by forty.
FAST = HeartbeatRules(interval=0.375, stale_after=1.125)


@pytest.fixture(autouse=True)
def _quick_retries(monkeypatch):
    monkeypatch.setattr(links, "RETRY_LONGEST", 0.2)
    monkeypatch.setattr(links, "RETRY_FIRST", 0.05)


class Shifted(SystemClock):
    offset = 0.0

    def time(self):
        return super().time() + self.offset


@dataclass
class Link:
    east: PeeringCluster
    west: PeeringCluster
    proxy: FaultProxy
    key: ObjectKey
    clock: Shifted

    @property
    def state(self):
        return self.east.row(self.key).status.state

    @property
    def error(self):
        return self.east.row(self.key).status.last_error

    @property
    def freshness(self):
        return self.east.row(self.key).counts.freshness

    async def until(self, *states, seconds=30.0):
        await self.east.until(lambda: self.state in states, f"{states}", seconds)

    def removals(self):
        return [c for c in self.east.changes if isinstance(c, ImportChange) and c.service is None]


@pytest.fixture
async def link(new_peer):
    clock = Shifted()
    east = new_peer("east", clock=clock, rules=FAST)
    west = new_peer("west", rules=FAST)
    await east.start()
    await west.start(*(service(f"s{number}", 3) for number in range(100)))
    proxy = FaultProxy(west.address)
    await proxy.start()
    key = east.link(proxy.address, cluster="west", network="west-net")
    linked = Link(east, west, proxy, key, clock)
    await linked.until(PeerState.LIVE)
    await east.until(lambda: linked.freshness is Freshness.FRESH)
    yield linked
    await east.stop()
    await proxy.stop()


async def healed(link):
    """End all faults. Check that the link is live again, has all its imports, and never lost an import."""
    link.proxy.faults = Faults()
    await link.until(PeerState.LIVE)
    await link.east.until(lambda: link.freshness is Freshness.FRESH)
    assert len(link.east.imports[link.key]) == 100
    assert link.removals() == []
    assert link.error == ""


@pytest.mark.parametrize("how", ["reset", "close_connections"])
async def test_a_broken_connection_is_reported_and_reopened(link, how):
    link.proxy.faults.refuse = True
    getattr(link.proxy, how)()
    await link.until(PeerState.CONNECTING)
    assert link.error
    assert link.freshness is Freshness.FRESH
    await healed(link)


async def test_a_black_hole_is_noticed_by_heartbeats_and_the_peer_grows_stale(link):
    """The connection stays open without data, so TCP reports no error."""
    link.proxy.faults.black_hole = True
    await link.east.until(lambda: "no heartbeat for" in link.error)
    await link.until(PeerState.STALE)
    assert link.freshness is Freshness.STALE
    assert len(link.east.imports[link.key]) == 100, "the imports of a stale peer stay"
    await healed(link)


async def test_a_half_open_connection_is_noticed_by_heartbeats(link):
    """The server is gone, but the client was never told that the connection is closed."""
    link.proxy.faults = Faults(black_hole=True, half_open=True)
    target = link.west.address
    await link.west.hang_up()
    await link.east.until(lambda: "no heartbeat for" in link.error)
    await link.west.listen(target)
    await healed(link)


async def test_latency_and_low_bandwidth_slow_a_sync_but_do_not_break_it(link):
    link.proxy.faults = Faults(latency=0.05, bandwidth=200_000)
    link.proxy.reset()
    link.west.service.commit([(f"shop/s{n}", service(f"s{n}", 4)) for n in range(100)])
    await link.until(PeerState.CONNECTING)
    await link.until(PeerState.LIVE)
    assert {s.capacity[0].healthy for s in link.east.imports[link.key].values()} == {4}
    await healed(link)


@pytest.mark.parametrize("after", [0, 1, 500, 2_000, 5_000, 9_000])
async def test_a_connection_cut_at_any_point_of_the_sync_removes_nothing(link, after):
    link.west.service.commit([(f"shop/s{n}", service(f"s{n}", 5)) for n in range(0, 100, 2)])
    link.proxy.faults.truncate = after
    link.proxy.reset()
    accepted = link.proxy.accepted
    await link.until(PeerState.CONNECTING, PeerState.STALE)
    await link.proxy.until_accepted(accepted + 3)
    assert len(link.east.imports[link.key]) == 100
    await healed(link)


async def test_a_peer_that_stays_away_expires_and_comes_back(link):
    """A peer expires after 24 h by the wall clock, so the test sets that clock forward."""
    link.proxy.faults.refuse = True
    link.proxy.reset()
    await link.until(PeerState.STALE)
    assert link.removals() == []
    link.clock.offset = 86_400.0
    await link.until(PeerState.EXPIRED)
    assert link.freshness is Freshness.EXPIRED
    await link.east.until(lambda: link.east.imports[link.key] == {})
    link.proxy.faults = Faults()
    await link.until(PeerState.LIVE)
    assert len(link.east.imports[link.key]) == 100


async def test_a_clock_set_back_makes_a_lost_peer_stale_and_never_expired(link):
    link.proxy.faults.refuse = True
    link.proxy.reset()
    link.clock.offset = -1_000_000.0
    await link.until(PeerState.STALE)
    assert link.removals() == []
    await healed(link)


async def test_a_link_recovers_after_our_own_pause(link):
    """The process stops for longer than `stale_after`. The link may keep its connection or reconnect."""
    time.sleep(FAST.stale_after * 1.3)  # noqa: ASYNC251 (the pause is what is tested)
    await healed(link)


async def test_rotated_certificates_of_both_sides_are_taken_up_by_the_next_dial(link):
    root = link.east.authority.root
    link.east.tls.material = Authority("east-2", root).leaf()
    link.west.tls.material = Authority("west-2", root).leaf()
    link.proxy.reset()
    await link.until(PeerState.CONNECTING)
    await healed(link)


async def test_a_rebuilt_peer_replaces_its_old_services(link, new_peer):
    """The rebuilt peer has the same address and identity, but a new lineage."""
    other = new_peer("west", link.west.authority, lineage="built anew", rules=FAST)
    await other.start(service("s1", 3), service("fresh"))
    link.proxy.target = other.address
    link.proxy.reset()
    await link.until(PeerState.CONNECTING)
    await link.until(PeerState.LIVE)
    assert set(link.east.imports[link.key]) == {"shop/s1", "shop/fresh"}
    assert link.east.row(link.key).counts.info.lineage == "built anew"


async def test_another_cluster_behind_the_gateways_address_is_refused_and_removes_nothing(link, new_peer):
    north = new_peer("north", rules=FAST)
    await north.start(service("other"))
    link.proxy.target = north.address
    link.proxy.reset()
    await link.until(PeerState.REFUSED)
    assert "is cluster 'north'" in link.error
    assert len(link.east.imports[link.key]) == 100
    link.proxy.target = link.west.address
    await healed(link)


async def test_one_dead_peer_does_not_slow_a_healthy_one(link, new_peer):
    north = new_peer("north", rules=FAST)
    await north.start(service("n"))
    link.proxy.faults.black_hole = True
    key = await link.east.sync_with(north)
    await link.until(PeerState.STALE)
    await link.east.until_state(key, PeerState.LIVE)
    await healed(link)
