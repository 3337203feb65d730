"""Addresses that are recorded in the status of ServiceEntries.

A recorded address wins over a new one. One replica writes each address, and every replica reads it from the
status before using it.
"""

import msgspec
import pytest

from peerd.derive.addresses import GLOBAL_POOL, SERVICE_ENTRY_POOL, choose_allocation
from peerd.model.address import ip_text
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.federation import Allocation
from peerd.model.kube.istio import ServiceEntry
from peerd.model.kube.meta import ObjectKey
from peerd.publish.cluster_allocations import ClusterAllocations
from peerd.publish.disk_allocations import REST_SECONDS
from tests.support.fakes.stepping import SteppedTime

REVIEWS, RATINGS = "reviews.shop.mesh.internal", "ratings.shop.mesh.internal"
FIRST, SECOND = Allocation(b"\xf0\x40\0\x05", b""), Allocation(b"\xf0\x40\0\x06", b"")
OF_RATINGS = choose_allocation(RATINGS, GLOBAL_POOL, set())


class Cluster:
    """The replicas of peerd in one cluster, and the statuses of that cluster's ServiceEntries."""

    def __init__(self, replicas=3):
        self.trees = {}
        self.writes = []
        self.clock = SteppedTime()
        self.leader = 0
        self.received = [{} for _ in range(replicas)]
        self.replicas = [self._replica(number) for number in range(replicas)]

    def _replica(self, number):
        def emit(changes):
            self.received[number] |= {change.host: change.allocation for change in changes}

        return ClusterAllocations(
            may_record=lambda _namespace, _host: True,
            record=self._record,
            emit=emit,
            choose=choose_allocation,
            may_choose=lambda: self.leader == number,
            clock=self.clock,
        )

    def _record(self, key, addresses):
        if addresses is not None:
            self.writes.append((key, addresses))
            name = key.rpartition("/")[2]
            listed = [{"host": host, "value": each} for host, ips in addresses.items() for each in ips]
            self._report(name, {**self.trees[name], "status": {"addresses": listed}})

    def _report(self, name, tree):
        self.trees[name] = tree
        for replica in self.replicas:
            replica.apply_generated([GeneratedChange("ServiceEntry", ObjectKey("shop", name), tree)])

    def put(self, name, *hosts, recorded=None):
        """Write a ServiceEntry; *recorded* is the address of its first host."""
        addresses = [each for each in (recorded.ipv4, recorded.ipv6) if each] if recorded else []
        listed = [{"host": hosts[0], "value": ip_text(each)} for each in addresses]
        metadata = {"namespace": "shop", "name": name}
        self._report(
            name, {"metadata": metadata, "spec": {"hosts": list(hosts)}, "status": {"addresses": listed}}
        )

    def drop(self, name):
        self._report(name, None)

    def want(self, *hosts, pool=GLOBAL_POOL):
        for replica in self.replicas:
            replica.want([(host, pool) for host in hosts])
        self.allocate()

    def allocate(self):
        for replica in self.replicas:
            replica.allocate()

    def allocation(self, host):
        first, *others = [received.get(host) for received in self.received]
        assert all(each == first for each in others), "replicas serve different addresses"
        return first


@pytest.fixture
def cluster():
    return Cluster()


def test_an_address_is_served_only_after_it_was_written_and_read(cluster):
    """Until the host has a ServiceEntry, no address is chosen or served (D28)."""
    cluster.want(REVIEWS)
    assert cluster.writes == []
    cluster.put("reviews", REVIEWS)
    assert cluster.allocation(REVIEWS) is None
    cluster.allocate()
    assert cluster.allocation(REVIEWS) == choose_allocation(REVIEWS, GLOBAL_POOL, set())
    assert len(cluster.writes) == 1


def test_a_recorded_address_wins(cluster):
    """Another program, such as istiod, may have recorded it."""
    cluster.put("reviews", REVIEWS, recorded=FIRST)
    cluster.want(REVIEWS)
    assert cluster.allocation(REVIEWS) == FIRST
    assert cluster.writes == []


def test_only_the_lease_holder_chooses(cluster):
    cluster.leader = None
    cluster.put("reviews", REVIEWS)
    cluster.want(REVIEWS)
    assert cluster.writes == []
    cluster.leader = 2
    cluster.allocate()
    assert cluster.allocation(REVIEWS) is not None


def test_each_host_of_an_entry_has_its_own_address(cluster):
    local = "reviews.shop.svc.cluster.local"
    cluster.put("reviews", REVIEWS, recorded=FIRST)
    cluster.want(REVIEWS, local)
    cluster.put("reviews", REVIEWS, local, recorded=FIRST)
    cluster.allocate()
    assert cluster.allocation(REVIEWS) == FIRST
    assert cluster.allocation(local) not in {None, FIRST}


def test_a_host_that_moves_to_another_entry_keeps_its_address(cluster):
    cluster.put("old", REVIEWS, recorded=FIRST)
    cluster.want(REVIEWS)
    cluster.put("new", REVIEWS)
    cluster.drop("old")
    assert cluster.allocation(REVIEWS) == FIRST
    cluster.allocate()
    assert cluster.writes == [("ServiceEntry/shop/new", {REVIEWS: ("240.64.0.5",)})]


async def test_a_freed_address_is_not_given_to_another_host_for_an_hour(cluster):
    """The previous host can get the address back at once (D28)."""
    cluster.put("reviews", REVIEWS, recorded=OF_RATINGS)
    cluster.want(REVIEWS)
    cluster.want(REVIEWS, pool=None)
    cluster.drop("reviews")
    assert cluster.allocation(REVIEWS) is None
    cluster.put("ratings", RATINGS)
    cluster.want(RATINGS)
    assert cluster.allocation(RATINGS) != OF_RATINGS, "the host's hash points to the freed address"
    cluster.put("reviews", REVIEWS)
    cluster.want(REVIEWS)
    assert cluster.allocation(REVIEWS) == OF_RATINGS


async def test_after_an_hour_a_freed_address_can_be_used_again(cluster):
    cluster.put("reviews", REVIEWS, recorded=OF_RATINGS)
    cluster.want(REVIEWS)
    cluster.want(REVIEWS, pool=None)
    cluster.drop("reviews")
    await cluster.clock.advance(REST_SECONDS)
    cluster.put("ratings", RATINGS)
    cluster.want(RATINGS)
    assert cluster.allocation(RATINGS) == OF_RATINGS


@pytest.mark.parametrize("copy", ["aa.shop.mesh.internal", "zz.shop.mesh.internal"])
def test_if_two_hosts_have_one_address_the_second_gets_another(cluster, copy):
    cluster.put("reviews", REVIEWS, recorded=FIRST)
    cluster.want(REVIEWS, RATINGS)
    cluster.put("ratings", RATINGS, recorded=SECOND)
    cluster.put("copy", copy, recorded=FIRST)
    cluster.want(copy)
    assert cluster.allocation(REVIEWS) == FIRST
    assert cluster.allocation(copy) not in {None, FIRST, SECOND}


def test_entries_of_users_get_addresses_of_istiods_pool(cluster):
    """As with istiod, the addresses are in the entry's own status. Derivation reads them from there."""
    spec = {"hosts": ["db.example.org", "*.example.org"], "resolution": "STATIC"}
    tree = {"metadata": {"namespace": "shop", "name": "mine"}, "spec": spec}
    entry = msgspec.convert(tree, ServiceEntry)
    for replica in cluster.replicas:
        replica.apply_users([ObjectChange("ServiceEntry", entry.key, entry)])
    cluster.trees["mine"] = tree
    cluster.want("db.example.org", pool=SERVICE_ENTRY_POOL)
    ((key, addresses),) = cluster.writes[:1]
    assert (key, list(addresses)) == ("ServiceEntry/shop/mine", ["db.example.org"])
    assert addresses["db.example.org"][0].startswith("240.240.")


@pytest.mark.provokes("NoFreeAddress")
def test_an_exhausted_pool_is_reported():
    cluster = Cluster(replicas=1)
    (replica,) = cluster.replicas
    replica._choose = lambda *_: None
    cluster.put("reviews", REVIEWS)
    cluster.want(REVIEWS)
    assert [problem.object for problem in replica.diagnostics] == [f"Host/{REVIEWS}"]
    replica._choose = choose_allocation
    cluster.allocate()
    assert replica.diagnostics == ()
    assert cluster.allocation(REVIEWS) is not None
