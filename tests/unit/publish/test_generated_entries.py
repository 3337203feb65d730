"""Addresses and takeovers are written into objects, read again, and passed on to derivation."""

import random

import msgspec
import pytest

from peerd.derive.addresses import GLOBAL_POOL, choose_allocation
from peerd.derive.commit import Commit
from peerd.kube.client import KubeClient
from peerd.kube.writer import Writer
from peerd.model.changes import AllocationChange, GeneratedChange, TakeoverChange, WrittenWeightChange
from peerd.model.federation import Takeover
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry, GeneratedWorkloadEntry, WeightedPod
from peerd.model.kube.meta import ObjectKey
from peerd.publish.generated_entries import GeneratedEntries
from peerd.publish.generated_manifests import RESOURCES
from tests.support.fakes.fake_objects import FakeObjects, status
from tests.support.fakes.stepping import SteppedTime
from tests.support.reported import Reported

KINDS = {resource.plural: kind for kind, resource in RESOURCES.items()}
HOST = "reviews.shop.mesh.internal"
KEY = "ServiceEntry/shop/autogen.shop.reviews"
NAME = ("serviceentries", "shop", "autogen.shop.reviews")
ENTRY = GeneratedServiceEntry(
    namespace="shop",
    name="autogen.shop.reviews",
    service="shop/reviews",
    hosts=(HOST,),
    ports=(GeneratedPort(80, "http"),),
    selector=(("app", "reviews"),),
)


class Rig:
    """One replica and its API server. The server reports every change to all replicas that share it."""

    def __init__(self, api=None, *, leads=True):
        self.api = api or FakeObjects()
        self.leads = leads
        self.clock = SteppedTime()
        self.received = []
        self.writer = Writer(KubeClient(self.api), clock=self.clock, source=random.Random(2), permit=self)
        self.entries = GeneratedEntries(self.writer, self, self.received.extend, self.clock)
        others, self.api.changed = self.api.changed, self._watch
        self._others = others

    def remaining(self):
        return float("inf") if self.leads else 0.0

    def _watch(self, plural, namespace, name, tree):
        if self._others is not None:
            self._others(plural, namespace, name, tree)
        self.entries.apply_generated([GeneratedChange(KINDS[plural], ObjectKey(namespace, name), tree)])

    async def commit(self, *, pool="", takeover="", generated=((KEY, ENTRY),)):
        """*pool* requests an address, and *takeover* a takeover. None withdraws that request."""
        wanted = () if pool == "" else ((HOST, pool),)
        takeovers = () if takeover == "" else (("shop/reviews", takeover),)
        commit = Commit(1, generated=generated, wanted_hosts=wanted, takeovers=takeovers)
        self.entries.committed(commit)
        assert await self.entries.record(commit) == ()
        await self.settle()

    async def settle(self):
        for _ in range(3):
            self.entries.delete_unused(frozenset())
            await self.writer.work()

    def changes(self, kind):
        return [change for change in self.received if isinstance(change, kind)]

    def annotations(self):
        return self.api.get(*NAME)["metadata"]["annotations"]


async def test_an_address_is_chosen_and_written_and_then_passed_on():
    """peerd writes the object, then its status. Derivation gets the address from the status (D28)."""
    rig = Rig()
    await rig.commit(pool=GLOBAL_POOL)
    assert [(each[0], each[4]) for each in rig.api.writes] == [("PATCH", ""), ("PATCH", "status")]
    (change,) = rig.changes(AllocationChange)
    assert change.host == HOST
    assert change.allocation is not None
    recorded = rig.api.get(*NAME)["status"]["addresses"]
    assert [each["host"] for each in recorded] == [HOST, HOST]


WEIGHT_KEY = "WorkloadEntry/shop/autogenlocal.reviews-1"
WEIGHT = GeneratedWorkloadEntry(
    "shop",
    "autogenlocal.reviews-1",
    "east",
    "",
    "",
    (),
    "10.0.0.1",
    9,
    pod=WeightedPod("one", "1", "shop/reviews"),
)


async def test_the_weight_of_a_pod_is_read_back_and_goes_even_while_a_peer_is_silent():
    rig = Rig()
    for entry in (WEIGHT, None):
        rig.entries.committed(Commit(1, generated=((WEIGHT_KEY, entry),)))
        rig.entries.delete_unused(frozenset({"istio-system/north"}))
        await rig.writer.work()
    assert rig.received == [
        WrittenWeightChange(WEIGHT_KEY, 9, ("one", "1"), "10.0.0.1"),
        WrittenWeightChange(WEIGHT_KEY, None),
    ]


async def test_a_refused_weight_is_reported_on_its_service():
    rig = Rig()
    rig.api.fail = [status(403, "Forbidden")] * 3
    await rig.commit(generated=((WEIGHT_KEY, WEIGHT),))
    assert [problem.object for problem in rig.entries.problems] == [WEIGHT_KEY, "Service/shop/reviews"]


async def test_a_replica_without_the_lease_receives_the_same():
    leader = Rig()
    other = Rig(leader.api, leads=False)
    await other.commit(pool=GLOBAL_POOL)
    assert leader.api.writes == []
    await leader.commit(pool=GLOBAL_POOL)
    assert other.changes(AllocationChange) == leader.changes(AllocationChange) != []


@pytest.mark.provokes("WriteRefused", "GlobalNameNotWritten")
async def test_a_refused_status_is_reported_and_tried_again():
    rig = Rig()

    async def before():
        if rig.api.requests[-1][4] == "status":
            rig.api.fail = [status(403, "Forbidden")]

    rig.api.before = before
    await rig.commit(pool=GLOBAL_POOL)
    assert rig.changes(AllocationChange) == []
    problem, of_owner = rig.entries.problems
    assert (problem.object, problem) == (KEY, Reported("WriteRefused", "Forbidden"))
    assert (of_owner.object, of_owner) == ("Service/shop/reviews", Reported("GlobalNameNotWritten", KEY))
    rig.api.before = None
    await rig.clock.advance(60)
    await rig.settle()
    assert len(rig.changes(AllocationChange)) == 1
    assert rig.entries.problems == ()


@pytest.mark.parametrize(("takeover", "word"), [(Takeover(), "label"), (Takeover(by_rule=True), "rule")])
async def test_a_takeover_is_recorded_and_passed_on(takeover, word):
    """An annotation, which every replica reads, keeps the takeover after the Service is deleted (D23)."""
    rig = Rig()
    await rig.commit(takeover=takeover)
    assert rig.annotations()["peering.peerd.io/takeover"] == word
    assert rig.changes(TakeoverChange) == [TakeoverChange("shop/reviews", takeover)]
    await rig.commit(takeover=None, generated=())
    assert "peering.peerd.io/takeover" not in rig.annotations()
    assert rig.changes(TakeoverChange)[1:] == [TakeoverChange("shop/reviews", None)]


async def test_a_recorded_takeover_is_read_at_the_next_start():
    first = Rig()
    await first.commit(takeover=Takeover())
    second = Rig(FakeObjects())
    second._watch(*NAME, first.api.get(*NAME))
    assert second.changes(TakeoverChange) == [TakeoverChange("shop/reviews", Takeover())]


@pytest.mark.parametrize("other", ["shop/autogen.svc.shop.reviews", "istio-system/autogen.shop.reviews"])
async def test_a_takeover_ends_with_its_last_record(other):
    namespace, _, name = other.partition("/")
    second = msgspec.structs.replace(ENTRY, namespace=namespace, name=name, hosts=("b.example",))
    rig = Rig()
    await rig.commit(takeover=Takeover(), generated=((KEY, ENTRY), (f"ServiceEntry/{other}", second)))
    assert rig.changes(TakeoverChange) == [TakeoverChange("shop/reviews", Takeover())]
    await rig.commit(generated=((KEY, None),))
    assert len(rig.changes(TakeoverChange)) == 1
    await rig.commit(generated=((f"ServiceEntry/{other}", None),))
    assert rig.changes(TakeoverChange)[1:] == [TakeoverChange("shop/reviews", None)]


async def test_the_record_of_a_deleted_entry_is_deleted_too():
    rig = Rig()
    await rig.commit(pool=GLOBAL_POOL, takeover=Takeover())
    await rig.commit(pool=None, takeover=None, generated=((KEY, None),))
    assert rig.api.objects == {}
    assert rig.changes(AllocationChange)[-1] == AllocationChange(HOST, None)
    assert rig.changes(TakeoverChange)[-1] == TakeoverChange("shop/reviews", None)


@pytest.mark.parametrize(
    ("namespace", "service", "host", "believed"),
    [
        ("shop", "shop/reviews", HOST, True),
        ("istio-system", "shop/reviews", HOST, True),
        ("tenant", "shop/reviews", HOST, False),
        ("tenant", "tenant/reviews", HOST, False),
        ("shop", "shop/db-0.west.reviews", f"db-0.west.{HOST}", True),
        ("tenant", "tenant/db-0.west.reviews", f"db-0.west.{HOST}", False),
    ],
)
async def test_a_copy_of_our_object_cannot_record_addresses_or_takeovers_of_others(
    namespace, service, host, believed
):
    rig = Rig(leads=False)
    annotations = {"peering.peerd.io/service": service, "peering.peerd.io/takeover": "label"}
    tree = {
        "metadata": {"namespace": namespace, "name": "autogen.shop.reviews", "annotations": annotations},
        "spec": {"hosts": [host]},
        "status": {"addresses": [{"host": host, "value": "10.96.0.1"}]},
    }
    rig.entries.apply_generated(
        [GeneratedChange("ServiceEntry", ObjectKey(namespace, "autogen.shop.reviews"), tree)]
    )
    assert bool(rig.changes(AllocationChange)) == believed
    assert ("shop/" in str(rig.changes(TakeoverChange))) == believed


def tenants_copy(host, addresses):
    """Return an entry that is older than all others, and calls *host* its alias."""
    annotations = {"peering.peerd.io/service": "tenant/own", "peering.peerd.io/aliases": host}
    tree = {
        "metadata": {"annotations": annotations, "creationTimestamp": "2001-01-01T00:00:00Z"},
        "spec": {"hosts": [host]},
        "status": {"addresses": [{"host": host, "value": each} for each in addresses]},
    }
    tree["metadata"] |= {"namespace": "tenant", "name": "autogen.a"}
    return GeneratedChange("ServiceEntry", ObjectKey("tenant", "autogen.a"), tree)


@pytest.mark.parametrize("host", [HOST, "reviews.example", "reviews.tenant.example"])
@pytest.mark.parametrize("stays", [True, False])
async def test_a_copy_does_not_choose_the_address_of_a_name_that_comes_later(host, stays):
    rig, copy = Rig(), tenants_copy(host, ["240.64.0.1"])
    rig.entries.apply_generated([copy])
    if not stays:
        rig.entries.apply_generated([GeneratedChange(copy.kind, copy.key, None)])
    entry = msgspec.structs.replace(ENTRY, hosts=(host,))
    commit = Commit(1, generated=((KEY, entry),), wanted_hosts=((host, GLOBAL_POOL),))
    rig.entries.committed(commit)
    await rig.entries.record(commit)
    await rig.settle()
    assert rig.received == [AllocationChange(host, choose_allocation(host, GLOBAL_POOL, set()))]


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_copy_does_not_move_a_name_by_recording_its_address(restarts):
    rig = Rig()
    await rig.commit(pool=GLOBAL_POOL)
    (before,), ours = rig.received, rig.api.get(*NAME)
    if restarts:
        rig = Rig()
    addresses = [each["value"] for each in ours["status"]["addresses"]]
    rig.entries.apply_generated([tenants_copy("a.tenant.mesh.internal", addresses)])
    rig.entries.apply_generated([GeneratedChange("ServiceEntry", ObjectKey(*NAME[1:]), ours)])
    assert [each for each in rig.received if each.host == HOST] == [before]
    assert {each.host: each.allocation for each in rig.received}.get("a.tenant.mesh.internal") is None
