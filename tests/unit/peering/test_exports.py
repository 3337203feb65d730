"""Our exports to peers: when they are sent (D20), and which of the four views contain them (D24)."""

from itertools import product

import pytest

from peerd.model.address import Locality, Workload
from peerd.model.audience import Audience, KnownCluster
from peerd.model.federation import Capacity, FederatedPort, FederationScope, NamedPod
from peerd.model.pod_groups import PodGroup, PodGroups
from peerd.model.protection import Protection
from peerd.model.work_budget import WorkBudget
from peerd.peering.core.new_offers import NewOffers
from peerd.peering.core.reconnects import ReconnectCounts
from peerd.peering.exports import ExportAnnouncer, PeerExports
from tests.support.fakes.timers import Timers
from tests.support.rigs.peering import service

NAME = "shop/reviews"


class Exporter:
    """`sent` lists (time, number of endpoints); None means a removal."""

    def __init__(self, patch):
        self.timers = Timers(patch, 0.0)
        self.sent = []
        self.has_gateway = self.gateway_lags = self.entry_lags = False
        offers = NewOffers(lambda: self.has_gateway, lambda: self.gateway_lags, lambda _: self.entry_lags)
        self.exports = ExportAnnouncer(self._announce, self.timers, ReconnectCounts(WorkBudget()), offers)

    def put(self, healthy, name=NAME, **fields):
        self.exports.put([(name, None if healthy is None else service("reviews", healthy, **fields))])

    def _announce(self, changes):
        for _, summary in changes:
            total = None if summary is None else sum(each.healthy for each in summary.capacity)
            self.sent.append((self.timers.now, total))


@pytest.fixture
async def exporter(monkeypatch):
    return Exporter(monkeypatch)


@pytest.mark.parametrize(
    ("before", "changes", "sent"),
    [
        # A loss of a quarter or more is sent at once, even if it comes in steps. A smaller loss waits.
        (4, [(10, 3)], [(10, 3)]),
        (5, [(10, 4)], [(15, 4)]),
        (8, [(10, 7), (11, 6)], [(11, 6)]),
        (8, [(10, 0)], [(10, 0)]),
        (0, [(10, 3)], [(10, 3)]),
        # One Pod is replaced, and the new Pod is ready before the old Pod stops.
        (3, [(10, 4), (14.9, 3)], []),
        (3, [(10, 4), (15.1, 3)], [(15, 4), (15.1, 3)]),
        (50, [(10, 51), (20, 50)], [(15, 51), (25, 50)]),
        # One Pod is replaced, and the old Pod stops first.
        (1, [(10, 0), (12, 1)], [(10, 0), (12, 1)]),
        (4, [(10, 3), (12, 4)], [(10, 3), (17, 4)]),
        (5, [(10, 4), (14.9, 5)], []),
        # if changes come every 2 s, they are sent after 30 s at the latest
        (50, [(10 + 2 * number, 51 + number % 2) for number in range(18)], [(40, 51), (49, 52)]),
        (8, [(10, 9), (11, None), (12, None)], [(11, None)]),
    ],
)
async def test_changes_that_callers_need_are_sent_at_once_and_others_when_they_last(
    exporter, before, changes, sent
):
    exporter.put(before)
    assert exporter.sent == [(0, before)]
    assert exporter.timers.armed == []
    for second, healthy in changes:
        exporter.timers.advance(second - exporter.timers.now)
        exporter.put(healthy)
    exporter.timers.advance(200)
    assert exporter.sent[1:] == sent
    assert exporter.timers.armed == []


async def test_a_changed_identity_is_sent_at_once_with_the_present_endpoints(exporter):
    exporter.put(10)
    exporter.put(11)
    exporter.timers.advance(1)
    exporter.put(11, identities=("spiffe://td/ns/shop/sa/new",))
    exporter.timers.advance(60)
    assert exporter.sent == [(0, 10), (1, 11)]


async def test_endpoints_with_a_sidecar_follow_the_same_rule(exporter):
    for sidecars in (10, 9, 7):
        exporter.put(2, sidecars=(Capacity("west-net", Locality(), sidecars),))
        exporter.timers.advance(1)
    assert exporter.sent == [(0, 2), (2, 2)]


async def test_services_are_announced_independently(exporter):
    exporter.put(8)
    exporter.put(80, "shop/ratings")
    exporter.put(9)
    exporter.timers.advance(2)
    exporter.put(81, "shop/ratings")
    exporter.timers.advance(10)
    assert exporter.sent[2:] == [(5, 9), (7, 81)]


async def test_a_closed_exporter_and_an_unchanged_service_announce_nothing(exporter):
    exporter.put(None, "shop/unknown")
    exporter.put(8)
    exporter.put(8)
    exporter.put(9)
    exporter.exports.close()
    exporter.put(0)
    exporter.timers.advance(60)
    assert exporter.sent == [(0, 8)]
    assert exporter.timers.armed == []


@pytest.mark.parametrize(
    ("changes", "sent"),
    [
        ([(0, 2)], [(0.5, 2)]),
        ([(0, 2), (0.25, 3)], [(0.5, 3)]),
        ([(0, 0), (0.25, 2)], [(0.75, 2)]),
        ([(0, 2), (0.25, None)], []),
        ([(0, 1), (10, 0), (12, 1), (14, None)], [(0.5, 1), (10, 0), (12.5, 1), (14, None)]),
        ([(0, 0), (10, 1), (10.25, 0)], [(0.5, 0)]),
    ],
    ids=["a label", "more Pods", "then its Pods", "withdrawn", "the only Pod is replaced", "briefly ready"],
)
async def test_the_gateways_get_a_head_start_for_new_calls_but_no_loss_waits(exporter, changes, sent):
    exporter.has_gateway = True
    for second, healthy in changes:
        exporter.timers.advance(second - exporter.timers.now)
        exporter.put(healthy)
    exporter.timers.advance(200)
    assert (exporter.sent, exporter.timers.armed) == (sent, [])


@pytest.mark.parametrize(
    ("before", "slow", "lags_for", "sent_after"),
    [
        (None, "gateway_lags", 2, 2),
        (None, "entry_lags", 10, 10),
        (None, "gateway_lags", 600, 15),
        (None, "entry_lags", 600, 15),
        (0, "gateway_lags", 600, 5),
        (0, "entry_lags", 600, 0.5),
    ],
)
async def test_an_offer_waits_for_what_is_slow_but_not_for_ever(exporter, before, slow, lags_for, sent_after):
    """A cluster that has Pods again may be the only one, so it waits less than a new name."""
    exporter.put(before)
    exporter.has_gateway = True
    setattr(exporter, slow, True)
    exporter.put(2)
    exporter.timers.advance(lags_for)
    setattr(exporter, slow, False)
    exporter.timers.advance(1)
    assert exporter.sent[-1] == (pytest.approx(sent_after, abs=0.11), 2)


TWO_PORTS = {"ports": (FederatedPort(80, "http"), FederatedPort(81, "admin"))}
EAST, NORTH = KnownCluster("east", "ca-1"), KnownCluster("north", "ca-2")
MORE = {
    "a port": ({}, TWO_PORTS),
    "an alias": ({}, {"aliases": ("reviews.example.com",)}),
    "a name opens": ({"protection": Protection(closed=("reviews.shop.mesh.internal",))}, {}),
    "a version": ({}, {"groups": PodGroups(("version",), (PodGroup((("version", "v2"),), 1),))}),
    "a Pod's name": ({"pods": (NamedPod("db-0"),)}, {"pods": (NamedPod("db-0", ready=True),)}),
    "a further cluster": ({"audience": Audience((EAST,))}, {"audience": Audience((EAST, NORTH))}),
    "all clusters": ({"audience": Audience((EAST,))}, {}),
}


@pytest.mark.parametrize(("less", "more"), MORE.values(), ids=MORE)
async def test_each_further_offer_waits_and_its_end_does_not(exporter, less, more):
    exporter.put(2, **less)
    exporter.has_gateway = True
    exporter.put(2, **more)
    exporter.timers.advance(10)
    exporter.put(2, **less)
    assert exporter.sent == [(0, 2), (0.5, 2), (10, 2)]


async def test_the_loss_of_pods_does_not_wait_for_a_new_port(exporter):
    exporter.put(8)
    exporter.has_gateway = True
    exporter.put(8, **TWO_PORTS)
    exporter.put(2, **TWO_PORTS)
    assert exporter.sent == [(0, 8), (0, 2)]


async def test_a_new_identity_never_waits_because_the_gateway_already_calls_its_pod(exporter):
    exporter.put(2)
    exporter.has_gateway = True
    exporter.put(3, identities=("spiffe://td/ns/shop/sa/new",), **TWO_PORTS)
    assert exporter.sent == [(0, 2), (0, 3)]


async def test_revisions_only_grow_for_a_peer_that_gets_another_view():
    """The peer's segment or network can change while this process runs (decision D24)."""
    exports = PeerExports("epoch", "lineage")
    views = [exports.view(same_segment=s, same_network=n) for s, n in product((False, True), repeat=2)]
    await exports.encode_workloads()

    def revisions():
        return {view.store.revision for view in views}

    exports.commit([("shop/web", service("web"))])
    assert revisions() == {1}
    exports.commit([("shop/pay", service("pay", scope=FederationScope.SEGMENT))])  # in two views only
    assert revisions() == {2}
    pod = Workload(uid="west//Pod/shop/web-1", name="web-1", namespace="shop", addresses=(b"\x0a\0\0\1",))
    exports.commit_workloads([(pod.uid, pod)], same_segment=True)  # in one view only
    assert revisions() == {3}
    exports.commit([("shop/web", None)])
    assert revisions() == {4}
    exports.close()
