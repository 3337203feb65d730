"""Reasons why the writer must wait: no Lease, refusals, a slow server, or too many writes."""

import pytest

from peerd.kube.base import ApiUnreachableError, Response
from peerd.kube.notices import NoticeKind
from peerd.kube.objects import Ref, live_object
from peerd.limits import KUBE_WRITE_S, KUBE_WRITES, OBJECT_WRITES, hits
from tests.support.fakes.fake_apiserver.faults import refused
from tests.support.fakes.fake_objects import status
from tests.support.rigs.writer_rig import ENTRIES, REF, STATUS, WriterRig, condition, conditions, entry


@pytest.fixture
def rig():
    return WriterRig()


async def test_without_the_lease_nothing_is_written(rig):
    rig.permitted = 0.0
    rig.writer.ensure(REF, entry(hosts=("a",)))
    await rig.ensure(entry(hosts=("b",)), 600)
    assert rig.api.requests == []
    rig.permitted = 9.0
    await rig.work()
    assert rig.spec() == {"hosts": ["b"]}
    assert len(rig.api.writes) == 1


async def test_a_running_write_ends_with_the_lease(rig):
    import asyncio

    rig.permitted = 0.02

    async def hang():
        await asyncio.Event().wait()

    rig.api.before = hang
    before = hits(KUBE_WRITE_S)
    rig.writer.ensure(REF, entry())
    await rig.writer.work()
    assert rig.writer.pending == 1
    assert hits(KUBE_WRITE_S) == before + 1


@pytest.mark.parametrize(
    "failure",
    [
        ApiUnreachableError("reset"),
        status(429, "TooManyRequests"),
    ],
    ids=["unreachable", "429"],
)
async def test_an_api_server_with_errors_gets_fewer_requests(rig, failure):
    rig.api.fail = [failure] * 4
    for name in ("x", "y", "z"):
        rig.writer.ensure(Ref(ENTRIES, "shop", name), entry(name))
    await rig.work(1.0)
    assert len(rig.api.requests) <= 3
    await rig.work(120)
    assert [rig.spec(name) is not None for name in ("x", "y", "z")] == [True] * 3
    assert rig.notices == []


async def test_the_writer_waits_as_long_as_the_api_server_asks(rig):
    rig.api.fail = [status(429, "TooManyRequests", 40.0)]
    await rig.ensure(entry(), 39)
    assert len(rig.api.requests) == 1
    await rig.work(10)
    assert rig.spec() is not None


async def test_one_refused_object_does_not_delay_others(rig):
    bad = Ref(ENTRIES, "shop", "a-bad-one")
    rig.writer.ensure(bad, entry("a-bad-one"))
    rig.api.fail = [None, status(422, "Invalid")] + [status(422, "Invalid")] * 8
    await rig.work()
    rig.api.fail, refusals = [], rig.api.fail
    await rig.ensure(entry())
    assert rig.spec() is not None
    rig.api.fail = refusals
    before = len(rig.api.requests)
    await rig.work(100)
    assert 4 <= len(rig.api.requests) - before <= 8
    assert rig.reported == [(NoticeKind.REFUSED, "ServiceEntry/shop/a-bad-one")]
    await rig.work(400)
    assert rig.spec("a-bad-one") is not None
    assert rig.writer.problems() == {}


LACKING = Response(403, refused("patch", "serviceentries", "networking.istio.io", "shop"))


async def test_many_refused_objects_delay_no_others(rig):
    allowed = False

    async def refuse():
        if not allowed and rig.api.requests[-1][:2] == ("PATCH", "serviceentries"):
            rig.api.fail = [LACKING]

    rig.api.before = refuse
    names = [f"e{number}" for number in range(600)]
    for name in names:
        rig.writer.ensure(Ref(ENTRIES, "shop", name), entry(name))
    await rig.work(40)
    rig.api.put("gateways", {"metadata": {"namespace": "istio-eastwest", "name": "west"}})
    rig.writer.observe(STATUS, live_object(rig.api.get("gateways", "istio-eastwest", "west")))
    rig.writer.ensure(STATUS, conditions(condition("True")))
    await rig.work(2)
    assert rig.api.get("gateways", "istio-eastwest", "west")["status"]["conditions"]
    allowed = True
    await rig.work(200)
    assert all(rig.spec(name) for name in names)


async def test_a_missing_right_is_not_reported_for_each_object(rig):
    rig.writer.ensure(REF, entry())
    rig.api.fail = [None, LACKING]
    await rig.work()
    assert rig.spec() is None
    assert rig.notices == []
    assert rig.writer.problems() == {}
    await rig.work(2)
    assert rig.spec() is not None


async def test_an_object_that_changes_often_is_written_a_few_times(rig):
    """The first OBJECT_WRITES writes are immediate, then there is one every 10 s."""
    before = hits(OBJECT_WRITES)
    for flap in range(50):
        await rig.ensure(entry(hosts=(str(flap),)), 1)
    assert len(rig.api.writes) <= OBJECT_WRITES.value + 5
    assert hits(OBJECT_WRITES) > before
    await rig.work(60)
    assert rig.spec() == {"hosts": ["49"]}


async def test_an_object_that_is_often_created_and_deleted_is_written_a_few_times(rig):
    for flap in range(50):
        await rig.ensure(None if flap % 2 else entry(), 1)
    assert len(rig.api.writes) <= OBJECT_WRITES.value + 5
    await rig.ensure(None, 60)
    assert rig.spec() is None
    assert rig.writer.pending == 0


async def test_only_objects_that_were_written_lately_are_remembered(rig):
    for number in range(200):
        ref = Ref(ENTRIES, "shop", f"e{number}")
        rig.writer.ensure(ref, entry(ref.name))
        await rig.work(0.3)
        rig.writer.ensure(ref, None)
        await rig.work(0.3)
    assert len(rig.writer._object_limits._buckets) <= 60
    assert rig.api.objects == {}


async def test_writes_per_second_are_limited(rig):
    before = hits(KUBE_WRITES)
    for number in range(KUBE_WRITES.value * 4):
        rig.writer.ensure(Ref(ENTRIES, "shop", f"e{number}"), entry(f"e{number}"))
    await rig.work(0.5)
    assert len(rig.api.writes) <= KUBE_WRITES.value * 2.5 + 1
    await rig.work(2)
    assert len(rig.api.writes) == KUBE_WRITES.value * 4
    assert hits(KUBE_WRITES) > before
