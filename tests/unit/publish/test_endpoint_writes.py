"""When the writer adds, changes and removes WorkloadEntries, in virtual time."""

import asyncio
import functools
import random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.derive.names.generated_names import listed_host, private_selector
from peerd.kube.client import KubeClient
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.writer import Writer
from peerd.model.changes import GeneratedChange, RefusedWeightsChange
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry, GeneratedWorkloadEntry, WeightedPod
from peerd.model.kube.meta import ObjectKey
from peerd.publish.generated_entries import GeneratedEntries
from peerd.publish.generated_manifests import RESOURCES
from peerd.transport.tasks import cancel_all
from tests.simulation.loop import run
from tests.support.fakes.fake_objects import FakeObjects, status

KINDS = {resource.plural: kind for kind, resource in RESOURCES.items()}
HOST = "reviews.shop.mesh.internal"
SELECTOR = private_selector(HOST)
NAME = GeneratedServiceEntry(
    namespace="shop",
    name="autogen.shop.reviews",
    service="shop/reviews",
    hosts=(HOST,),
    ports=(GeneratedPort(80, "http"),),
    selector=SELECTOR,
)


def local(number, weight=9):
    pod = WeightedPod(f"pod-{number}", "1", "shop/reviews")
    return replace(remote(number, weight), name=f"autogenlocal.{number}", cluster="east", pod=pod)


def remote(number, weight=9):
    address = f"10.0.{number // 250}.{number % 250}"
    return GeneratedWorkloadEntry("shop", f"autogenflat.{number}", "west", "", "", SELECTOR, address, weight)


def spare(number):
    return replace(local(number, 0), labels=(), pod=WeightedPod(f"pod-{number}", "1", ""))


def key_of(record):
    return f"{type(record).__name__.removeprefix('Generated')}/shop/{record.name}"


class Replica:
    """`refused` and `slow` have the status and the seconds of requests, by method and plural."""

    def __init__(self):
        self.api, self.refused, self.slow, self.received = FakeObjects(), {}, {}, []

    async def run(self, test):
        now = asyncio.get_running_loop().time
        clock = SimpleNamespace(monotonic=now, time=now)
        writer = Writer(KubeClient(self.api), clock=clock, source=random.Random(2))
        self._entries = GeneratedEntries(writer, AlwaysAllowed(), self.received.extend, clock)
        self.api.before, self.api.changed = self._admit, self._watch
        tasks = asyncio.create_task(writer.run()), asyncio.create_task(self._tick())
        try:
            await test
        finally:
            await cancel_all(*tasks)

    async def _tick(self):
        while True:
            self._entries.delete_unused(frozenset())
            await asyncio.sleep(1)

    async def _admit(self):
        request = self.api.requests[-1][:2]
        await asyncio.sleep(self.slow.get(request, 0.01))
        self.api.fail = [status(self.refused[request], "No")] if request in self.refused else []

    def _watch(self, plural, namespace, name, tree):
        self._entries.apply_generated([GeneratedChange(KINDS[plural], ObjectKey(namespace, name), tree)])

    async def want(self, *records, wait):
        self._entries.committed(Commit(1, generated=tuple((key_of(to), to) for to in records)))
        await asyncio.sleep(wait)

    async def drop(self, *records, wait=1):
        self._entries.committed(Commit(1, generated=tuple((key_of(to), None) for to in records)))
        await asyncio.sleep(wait)

    def get(self, record):
        return self.api.objects.get(("workloadentries", "shop", record.name))

    def is_selected(self, record):
        return set(SELECTOR) <= self.get(record)["metadata"]["labels"].items()

    def refusals(self):
        return [
            (bool(to.reason), to.is_retrying) for to in self.received if isinstance(to, RefusedWeightsChange)
        ]


@pytest.fixture
def replica():
    return Replica()


def in_virtual_time(test):
    return functools.wraps(test)(lambda replica, **more: run(replica.run(test(replica, **more))))


APPLY, DELETE = ("PATCH", "workloadentries"), ("DELETE", "workloadentries")


@pytest.mark.parametrize("entry", [local, remote])
@in_virtual_time
async def test_a_deletion_passes_the_limit_of_its_object(replica, entry):
    for weight in range(2, 12):
        await replica.want(entry(0, weight), wait=0.1)
    assert replica.get(entry(0))["spec"]["weight"] < 11
    await replica.drop(entry(0))
    assert replica.get(entry(0)) is None


@pytest.mark.parametrize(("entry", "stopped"), [(local, 300), (remote, 10)])
@in_virtual_time
async def test_deletions_pass_the_new_weights_of_other_pods(replica, entry, stopped):
    await replica.want(*map(entry, range(600)), wait=15)
    await replica.want(*(entry(number, 5) for number in range(600)), wait=0.5)
    await replica.drop(*map(entry, range(stopped)))
    assert len(replica.api.objects) == 600 - stopped


@pytest.mark.parametrize(("fault", "value"), [("slow", 30), ("refused", 429)])
@in_virtual_time
async def test_a_stopped_pod_waits_for_no_slow_or_rejected_write(replica, fault, value):
    await replica.want(*map(local, range(40)), wait=5)
    getattr(replica, fault)[APPLY] = value
    await replica.want(*(local(number, 5) for number in range(40)), wait=1)
    await replica.drop(local(0), local(39))
    assert len(replica.api.objects) == 38


@in_virtual_time
async def test_its_entry_goes_as_soon_as_a_long_refusal_ends(replica):
    await replica.want(local(0), wait=1)
    replica.refused[DELETE] = 500
    await replica.drop(local(0), wait=100)
    replica.refused.clear()
    await asyncio.sleep(1.1)
    assert replica.get(local(0)) is None


@in_virtual_time
async def test_a_flapping_pod_causes_few_writes(replica):
    for _ in range(100):
        await replica.want(local(0), wait=0.3)
        await replica.drop(local(0), wait=0.3)
    assert len(replica.api.writes) <= 5 + 6 + 1


@in_virtual_time
async def test_an_entry_stays_in_a_global_name_until_that_selects_the_pods_again(replica):
    await replica.want(NAME, local(0), wait=1)
    replica.refused["PATCH", "serviceentries"] = 500
    await replica.want(spare(0), replace(NAME, selector=(("app", "reviews"),)), wait=10)
    assert replica.is_selected(local(0))
    replica.refused.clear()
    await asyncio.sleep(30)
    assert not replica.is_selected(local(0))


@in_virtual_time
async def test_so_does_the_entry_of_a_listed_pod(replica):
    listed = private_selector(listed_host(NAME.service))
    await replica.want(replace(NAME, selector=listed), replace(local(0, 1), labels=listed), wait=1)
    replica.refused["PATCH", "serviceentries"] = 500
    await replica.want(spare(0), replace(NAME, selector=(("app", "reviews"),)), wait=10)
    assert dict(listed).items() <= replica.get(local(0))["metadata"]["labels"].items()


@in_virtual_time
async def test_an_entry_that_cannot_lose_its_labels_is_deleted(replica):
    await replica.want(local(0), wait=1)
    replica.refused[APPLY] = 500
    await replica.want(spare(0), wait=4)
    assert replica.get(local(0)) is None


@pytest.mark.parametrize(
    ("code", "seconds", "expected"),
    [
        (500, 1, []),
        (429, 10, []),
        *((code, 10, [(True, False), (True, True), (False, False)]) for code in (403, 500)),
    ],
)
@in_virtual_time
async def test_only_a_lasting_refusal_ends_the_entries_for_a_while(replica, code, seconds, expected):
    replica.refused[APPLY] = code
    await replica.want(local(0), wait=seconds)
    replica.refused.clear()
    await asyncio.sleep(100)
    assert replica.refusals() == expected
