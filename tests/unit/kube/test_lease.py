"""Exactly one of several replicas writes. If it stops, another one soon takes over."""

import asyncio
import random

import pytest

from peerd.app.parts import SystemClock
from peerd.kube.base import ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import DURATION, MARGIN, Lease
from tests.support.fakes.fake_objects import FakeObjects, status
from tests.support.fakes.stepping import SteppedTime


def a_lease(api, name, clock, changed):
    return Lease(
        KubeClient(api),
        namespace="istio-system",
        name="peerd",
        identity=name,
        clock=clock,
        source=random.Random(name),
        changed=changed,
    )


class Replicas:
    def __init__(self, *names):
        self.api = FakeObjects()
        self.clock = SteppedTime()
        self.changes = []  # (name, whether it holds the Lease now)
        self.next = dict.fromkeys(names, 0.0)
        self.leases = {
            name: a_lease(
                self.api, name, self.clock, lambda held, name=name: self.changes.append((name, held))
            )
            for name in names
        }
        self.dead = set()

    async def run(self, seconds, check=lambda: None):
        """Let time pass in steps of 0.1 s, and check at each step that at most one replica writes."""
        for _ in range(round(seconds * 10)):
            for name, lease in self.leases.items():
                if name not in self.dead and self.next[name] <= self.clock.monotonic():
                    self.next[name] = self.clock.monotonic() + await lease.attempt()
            assert len(self.writing) <= 1
            check()
            await self.clock.advance(0.1)

    @property
    def writing(self):
        return [name for name, lease in self.leases.items() if lease.remaining() > 0]

    @property
    def spec(self):
        return self.api.get("leases", "istio-system", "peerd")["spec"]

    def write(self, **spec):
        self.api.put("leases", {"metadata": {"namespace": "istio-system", "name": "peerd"}, "spec": spec})


async def test_one_replica_gets_the_lease_and_keeps_it():
    replicas = Replicas("a", "b", "c")
    holders = set()
    await replicas.run(60, lambda: holders.add(tuple(replicas.writing)))
    assert holders == {("a",)}
    assert replicas.spec["holderIdentity"] == "a"
    assert (replicas.spec["leaseDurationSeconds"], replicas.spec["leaseTransitions"]) == (9, 0)
    assert replicas.leases["b"].holder == "a"
    assert replicas.changes == [("a", True)]


async def test_a_killed_holder_is_replaced_within_20_seconds():
    replicas = Replicas("a", "b", "c")
    await replicas.run(30)
    replicas.dead.add("a")
    died, replaced = replicas.clock.monotonic(), []

    def check():
        if replicas.writing and replicas.writing != ["a"]:
            replaced.append(replicas.clock.monotonic() - died)

    await replicas.run(30, check)
    assert 6 <= replaced[0] <= 13
    assert replicas.spec["leaseTransitions"] == 1


@pytest.mark.parametrize("seed", range(6))
async def test_two_replicas_never_write_at_once(seed):
    """A replica that has lost its connection stops writing before another replica can start."""
    replicas = Replicas("a", "b", "c")
    chance = random.Random(seed)
    cut_off = {}

    for name, lease in replicas.leases.items():

        async def attempt(attempt=lease.attempt, name=name):
            if cut_off.get(name, 0) > replicas.clock.monotonic():
                replicas.api.fail = [ApiUnreachableError("cut off")]
            pause = await attempt()
            replicas.api.fail = []
            return pause

        lease.attempt = attempt

    def check():
        if chance.random() < 0.02:
            cut_off[chance.choice("abc")] = replicas.clock.monotonic() + chance.uniform(1, 30)

    await replicas.run(300, check)
    assert len({name for name, held in replicas.changes if held}) >= 2


async def test_a_holder_that_is_cut_off_stops_before_its_lease_expires():
    alone = Replicas("a")
    await alone.run(1)
    alone.api.fail = [ApiUnreachableError("cut off")] * 100
    held = []
    await alone.run(20, lambda: held.append(alone.clock.monotonic()) if alone.writing else None)
    assert held[-1] < DURATION - MARGIN + 0.2
    assert alone.changes == [("a", True), ("a", False)]
    assert alone.leases["a"].remaining() == 0


async def test_a_stopped_holder_releases_the_lease_at_once():
    replicas = Replicas("a", "b")
    await replicas.run(30)
    replicas.dead.add("a")
    await replicas.leases["a"].release()
    assert replicas.writing == []
    await replicas.run(3.2)
    assert replicas.writing == ["b"]
    assert replicas.changes[-2:] == [("a", False), ("b", True)]


async def test_a_holder_whose_renewal_conflicts_keeps_the_lease():
    replicas = Replicas("b")
    await replicas.run(1)
    replicas.api.fail = [None, status(409, "Conflict")]
    assert await replicas.leases["b"].attempt() > 0
    assert replicas.writing == ["b"]


async def test_a_deleted_lease_goes_back_to_its_holder():
    replicas = Replicas("a", "b", "c", "d", "e")
    await replicas.run(30)
    assert replicas.writing == ["a"]
    for _ in range(20):
        replicas.api.drop("leases", "istio-system", "peerd")
        await replicas.run(10.3)
    assert replicas.writing == ["a"]
    assert replicas.changes == [("a", True)]
    replicas.dead.add("a")
    replicas.api.drop("leases", "istio-system", "peerd")
    await replicas.run(20)
    assert len(replicas.writing) == 1
    assert replicas.spec["holderIdentity"] in {"b", "c", "d", "e"}


async def test_a_replica_that_sees_another_holder_stops_at_once():
    alone = Replicas("a")
    await alone.run(10)
    alone.write(**{**alone.spec, "holderIdentity": "b"})
    await alone.run(3.1)
    assert alone.writing == []
    await alone.run(15)
    assert alone.writing == ["a"], "a takes the lease back because b never renewed it"


@pytest.mark.parametrize("renewed", ["1970-01-01T00:00:00.000000Z", "2999-01-01T00:00:00.000000Z", "", None])
async def test_the_time_that_another_replica_wrote_does_not_matter(renewed):
    replicas = Replicas("b")
    for _ in range(10):
        replicas.write(holderIdentity="a", leaseDurationSeconds=9, renewTime=renewed)
        await replicas.run(3)
        assert replicas.writing == []
    await replicas.run(9)
    assert replicas.writing == ["b"]


async def test_the_duration_that_another_replica_wrote_is_respected():
    replicas = Replicas("b")
    replicas.write(holderIdentity="old", leaseDurationSeconds=15)
    await replicas.run(14)
    assert replicas.writing == []
    await replicas.run(6)
    assert replicas.writing == ["b"]


async def test_run_keeps_the_lease_until_cancelled():
    api = FakeObjects()
    got = asyncio.Event()
    lease = a_lease(api, "a", SystemClock(), lambda held: got.set() if held else None)
    running = asyncio.ensure_future(lease.run())
    await asyncio.wait_for(got.wait(), 30)
    running.cancel()
    await lease.release()
    assert api.get("leases", "istio-system", "peerd")["spec"]["holderIdentity"] == ""
