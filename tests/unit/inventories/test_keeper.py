"""A plug-in next to a cluster: what it may write, and what its failures leave alone. In virtual time."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from peerd.inventories import keeper
from peerd.inventories.choose import Inventory
from peerd.inventories.entries import manifest_of
from peerd.inventories.guard import Guard
from peerd.inventories.keeper import Inventories
from peerd.inventories.readers import SourceReader
from peerd.inventories.stores import WriteError
from peerd.limits import INVENTORY_ENTRIES, INVENTORY_PROBLEMS
from peerd.model.address import parse_ip
from peerd.model.changes import ObjectChange
from peerd.model.diagnostic import Level
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.observe.problems import Problems
from peerd.sources.decode import decode_tree
from peerd.sources.feed import FeedSource
from tests.support.builders import checked_facts
from tests.support.builders.inventory_entries import machine, named
from tests.support.builders.kube_objects import kube_object, namespace, service
from tests.support.reported import Reported
from tests.support.rigs.virtual import virtual
from tests.support.waiting import cancel

POD_ADDRESS = "10.244.0.1"


class Cluster:
    """The cluster's objects, and the `Store` of a peerd that reads the inventory `vms`."""

    def __init__(self, *trees):
        self.objects, self.writes = {}, []
        self.leads, self.refuses = True, ""
        self.inventories = None
        for tree in (namespace("shop"), service("reviews", selector={"app": "reviews"}), *trees):
            self.create(tree)

    def create(self, tree):
        value = decode_tree(KINDS_BY_NAME[tree["kind"]], tree)
        self._set((tree["kind"], value.key), value)

    def _set(self, key, value):
        self.objects[key] = value
        if self.inventories is not None:
            self.inventories.apply([ObjectChange(*key, value)])

    def is_writer(self):
        return self.leads

    async def put(self, _inventory, key, entry):
        self.writes.append(key[1].name)
        if key[1].name == self.refuses:
            raise WriteError("a webhook refuses it")
        self._set(key, entry and decode_tree(KINDS_BY_NAME[key[0]], manifest_of(entry)))

    def entries(self):
        stored = (
            each for each in self.objects.values() if each and "peerd.io/inventory" in each.metadata.labels
        )
        return {each.metadata.name: each for each in stored}

    async def answer(self, answer):
        self._answers.put_nowait(answer)
        await asyncio.sleep(12)

    async def _feed(self):
        while True:
            answer = await self._answers.get()
            if isinstance(answer, Exception):
                raise answer
            yield answer

    def is_current(self):
        return self.inventories.views()[0].current

    def errors(self):
        return [str(each) for each in self.problems.present() if each.severity is Level.ERROR]

    def checked(self):
        (line,) = checked_facts.checked("inventories", *self.problems.present())
        return line

    @asynccontextmanager
    async def peerd(self, namespaces=None):
        now = asyncio.get_running_loop().time
        clock = SimpleNamespace(time=now, monotonic=now)
        self._answers, self.problems = asyncio.Queue(), Problems()
        reader = SourceReader(FeedSource("plugin:test", self._feed, clock=clock))
        self.inventories = Inventories(
            [Inventory("vms", namespaces or {"shop": ("legacy",)}, reader)],
            store=self,
            guard=Guard("cluster.local", lambda address: "a Pod" if address == parse_ip(POD_ADDRESS) else ""),
            clock=clock,
            system_namespace="istio-system",
            report=self.problems.replace,
        )
        self.inventories.apply([ObjectChange(*key, value) for key, value in self.objects.items()])
        task = asyncio.ensure_future(self.inventories.run())
        yield
        assert not task.done()
        await cancel(task)


@pytest.mark.provokes("NamespaceLeftOut")
@virtual
async def test_entries_follow_the_inventory_and_are_written_once():
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([named(), machine("a"), machine("b"), namespace("shop")])
        await cluster.answer([named(), machine("a", address="10.0.0.2")])
        assert cluster.entries().keys() == {"legacy", "a"}
        assert cluster.entries()["a"].spec.address == "10.0.0.2"
        assert cluster.entries()["legacy"].spec.workload_selector.labels["peerd.io/inventory"] == "vms"
        assert sorted(cluster.writes) == ["a", "a", "b", "b", "legacy"]
        assert cluster.is_current()
        assert cluster.checked().level is Level.OK


OWN = (machine("own", address="10.0.0.9"), named("db.example.com", "db", "bank"))
IN_MESH = {"ambient.istio.io/redirection": "enabled"}


@pytest.mark.provokes("EntryRefused", "KindLeftOut")
@pytest.mark.parametrize(
    ("tree", "message"),
    [
        (machine(place="bank"), "metadata.namespace: is not given"),
        (machine(serviceAccount="reviews"), "spec.serviceAccount: 'reviews' is not listed"),
        (machine(serviceAccount="", annotations=IN_MESH), "'default' is not listed"),
        (named(endpoints=[{"address": "10.0.0.2", "serviceAccount": "x"}]), "endpoints[0].serviceAccount"),
        (machine("own"), "is the name of an object of the cluster"),
        *((machine(name), "is not the name of a Kubernetes object") for name in ("own/status", "..", "a?b")),
        (machine(locality="\ud800"), "not valid Unicode"),
        (machine(labels={"peering.peerd.io/entry": "reviews"}), "that peerd generates"),
        (machine("autogen.west"), "that peerd generates"),
        (machine(address=POD_ADDRESS), "is the address of a Pod"),
        (machine(address="10.0.0.9"), "is the address of a WorkloadEntry"),
        (machine(labels={"app": "reviews"}), "calls to Service shop/reviews"),
        (named(name="reviews"), "is the name of a Service"),
        (named("Reviews.shop.svc.cluster.local."), "belongs to a Service"),
        (named("pod-0.reviews.shop.svc.cluster.local"), "belongs to a Service"),
        (named("ledger.bank.svc.cluster.local"), "belongs to namespace bank"),
        *((named(host), "short name") for host in ("reviews", "reviews.shop", "reviews.shop.svc")),
        (named("reviews.shop.mesh.internal"), "is a global name"),
        (named("*.example.com"), "is a wildcard"),
        (named("db.example.com"), "is a host of one of the cluster's"),
        (named(addresses=["10.96.0.0/16"]), "spec.addresses"),
        (named(workloadSelector=None, resolution="DNS"), "has no workloads"),
        (kube_object("AuthorizationPolicy", "all", "shop", spec={"rules": [{}]}), "kind: is left out"),
        (service("reviews", clusterIP="10.96.0.9"), "kind: is left out"),
    ],
)
@virtual
async def test_an_entry_that_would_take_something_is_refused_and_the_others_work(tree, message):
    cluster = Cluster(*OWN)
    async with cluster.peerd():
        await cluster.answer([tree, machine("good")])
        (error,) = cluster.errors()
        assert message in error
        assert cluster.writes == ["good"]
        assert cluster.checked().level is Level.ERROR


@virtual
async def test_an_entry_gives_way_to_a_later_object_of_its_namespace_but_not_of_another():
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([named(), machine(labels={"app": "legacy"})])
        await cluster.answer(OSError("away"))
        for tree in (named(place="bank"), machine(place="bank")):
            cluster.create(tree)
        cluster.create(service("meant", selector={"app": "legacy", "peerd.io/inventory": "vms"}))
        await asyncio.sleep(12)
        assert cluster.entries().keys() == {"legacy", "vm"}
        cluster.create(service("legacy", selector={"app": "legacy"}))
        await asyncio.sleep(12)
        assert not cluster.entries()


@virtual
async def test_a_refused_change_keeps_the_entry_but_an_account_that_is_no_longer_listed_does_not():
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([machine()])
        await cluster.answer([machine(serviceAccount="reviews")])
        assert cluster.entries()["vm"].spec.service_account == "legacy"
    async with cluster.peerd({"shop": ("billing",)}):
        await asyncio.sleep(12)
        assert not cluster.entries()


PAGE_ONE = {"apiVersion": "v1", "kind": "List", "metadata": {"continue": "2"}, "items": [machine("a")]}


@pytest.mark.provokes("ObjectHidden", "ListIncomplete", "InventoryFails", "InventorySilent")
@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.parametrize("answer", [OSError("away"), [], [PAGE_ONE], [machine("a"), {"error": "timeout"}]])
@virtual
async def test_a_failed_or_partial_answer_removes_nothing_and_shows(answer, restart):
    async def fail_and_recover(cluster):
        await cluster.answer(answer)
        assert cluster.entries().keys() == {"a", "b"}
        assert not cluster.is_current()
        assert cluster.checked().level is Level.ERROR
        assert cluster.problems.blocking() is None
        await cluster.answer([machine("a")])
        assert cluster.entries().keys() == {"a"}
        assert cluster.is_current()
        assert not cluster.errors()

    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([machine("a"), machine("b")])
        if not restart:
            return await fail_and_recover(cluster)
    async with cluster.peerd():
        return await fail_and_recover(cluster)


@virtual
async def test_after_a_restart_a_broken_object_keeps_its_entry_and_does_not_stop_other_changes():
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([machine("a"), machine("b"), machine("c")])
    async with cluster.peerd():
        await cluster.answer([machine("a", ports="http"), machine("b"), machine("c")])
        await cluster.answer([machine("a", ports="http"), machine("b")])
        assert cluster.entries().keys() == {"a", "b"}


@virtual
async def test_an_inventory_that_never_answers_is_not_current():
    cluster = Cluster()
    async with cluster.peerd():
        await asyncio.sleep(1)
        assert (cluster.is_current(), cluster.checked().level) == (False, Level.WARNING)
        await asyncio.sleep(70)
        assert cluster.checked().level is Level.ERROR


@pytest.mark.provokes("EntryNotWritten")
@virtual
async def test_only_the_writer_writes_and_a_refused_write_shows_until_it_works():
    cluster = Cluster()
    cluster.leads, cluster.refuses = False, "a"
    async with cluster.peerd():
        await cluster.answer([machine("a"), machine("b")])
        assert not cluster.writes
        cluster.leads = True
        await asyncio.sleep(30)
        assert (cluster.entries().keys(), cluster.is_current()) == ({"b"}, False)
        assert "cannot be written: a webhook refuses it" in cluster.errors()[0]
        assert cluster.writes.count("a") <= 3
        cluster.refuses = ""
        await asyncio.sleep(20)
        assert (cluster.entries().keys(), cluster.is_current()) == ({"a", "b"}, True)


@pytest.mark.provokes("EntriesLeftOver")
@virtual
async def test_a_copy_of_an_entry_is_the_users_and_a_namespace_that_is_taken_away_is_left_alone():
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([machine("a")])
        cluster.create(machine("copy", labels=cluster.entries()["a"].metadata.labels, address="10.0.0.2"))
        await cluster.answer([machine("b")])
        assert cluster.entries().keys() == {"b", "copy"}
    async with cluster.peerd({"bank": ()}):
        await cluster.answer([machine("c", "bank", serviceAccount="")])
        assert cluster.entries().keys() == {"b", "c", "copy"}
        (finding,) = cluster.checked().findings
        assert "--namespace shop --selector peerd.io/inventory=vms" in finding.fix


@pytest.mark.provokes("MoreInventoryProblems")
@virtual
async def test_entries_and_problems_have_limits(monkeypatch):
    monkeypatch.setattr(keeper, "INVENTORY_ENTRIES", INVENTORY_ENTRIES._replace(value=5))
    monkeypatch.setattr(keeper, "INVENTORY_PROBLEMS", INVENTORY_PROBLEMS._replace(value=2))
    cluster = Cluster()
    async with cluster.peerd():
        await cluster.answer([machine(), *(machine(name, "bank") for name in "abcd")])
        assert len(cluster.errors()) == 2
        assert Reported("MoreInventoryProblems", " 2 ") in cluster.problems.present()
        await cluster.answer([machine(name) for name in "abcdef"])
        assert (cluster.entries().keys(), cluster.is_current()) == ({"vm"}, False)
