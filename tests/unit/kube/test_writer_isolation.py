"""A failed write of one object delays no other objects, and is reported to the object's owner."""

import asyncio
from random import Random

import pytest

from peerd.kube.base import ApiUnreachableError, Response
from peerd.kube.client import KubeClient
from peerd.kube.notices import NoticeKind
from peerd.kube.objects import Ref
from peerd.kube.resources import Resource
from peerd.kube.writer import Writer
from tests.simulation.loop import SimClock
from tests.support.fakes.fake_objects import FakeObjects, status
from tests.support.rigs.virtual import virtual
from tests.support.rigs.writer_rig import ENTRIES, entry
from tests.support.waiting import cancel, until

OTHERS = Resource("apps", "v1", "deployments", "Deployment")
WEBHOOK = Response(500, b'{"message":"Internal error occurred: failed calling webhook \\"v.example.com\\""}')


class Api(FakeObjects):
    """An API server: writes of objects named `bad…` fail with *failure*, after *seconds*."""

    def __init__(self, failure=None, seconds=0.0):
        super().__init__()
        self.failure, self.seconds = failure, seconds
        self.cut = 0

    async def request(self, method, path, **options):
        if method == "PATCH" and "/bad" in path:
            try:
                await asyncio.sleep(self.seconds)
            except asyncio.CancelledError:
                self.cut += 1
                raise
            if isinstance(self.failure, Exception):
                raise self.failure
            if self.failure is not None:
                return self.failure
        return await super().request(method, path, **options)


class Running:
    """A writer in virtual time. Its permit to write always has `held` seconds left."""

    def __init__(self, api):
        self.api, self.held, self.notices = api, 7.0, []
        clock = SimClock(asyncio.get_running_loop())
        self.writer = Writer(
            KubeClient(api), clock=clock, source=Random(3), permit=self, notify=self.notices.append
        )

    def remaining(self):
        return self.held

    async def __aenter__(self):
        self._task = asyncio.ensure_future(self.writer.run())
        return self

    async def __aexit__(self, *_):
        assert not self._task.done()
        await cancel(self._task)

    def want(self, name, resource=ENTRIES, order=0):
        self.writer.ensure(Ref(resource, "shop", name), entry(name), order=order, exact=False)

    async def written_after(self, name, resource=ENTRIES, order=0):
        began = asyncio.get_running_loop().time()
        self.want(name, resource, order)
        await until(lambda: self.api.get(resource.plural, "shop", name), seconds=600, pause=0.1)
        return asyncio.get_running_loop().time() - began


FAILURES = {
    "webhook": (WEBHOOK, 0.0),
    "webhook-that-hangs": (WEBHOOK, 30.0),
    "no-answer": (None, 10_000.0),
    "unavailable": (status(503, "ServiceUnavailable"), 0.0),
    "conflict": (status(409, "Conflict"), 0.0),
    "invalid": (status(422, "Invalid"), 0.0),
    "quota": (Response(403, b'{"message":"exceeded quota: few"}'), 0.0),
    "too-large": (Response(413, b""), 0.0),
    "webhook-says-429": (status(429, "TooManyRequests", 3600.0), 0.0),
}


CASES = [(name, count) for name in FAILURES for count in (1, 60)]
CASES.remove(("webhook-says-429", 60))  # so many 429s mean that the API server wants all requests to wait


@pytest.mark.parametrize(("name", "count"), CASES)
@virtual
async def test_objects_that_are_refused_delay_no_other(name, count):
    api = Api(*FAILURES[name])
    async with Running(api) as rig:
        await rig.written_after("old")
        for number in range(count):
            rig.want(f"bad{number:02}")
        assert await rig.written_after("other", OTHERS, order=2) < 3
        await asyncio.sleep(300)
        for number in range(2):
            assert await rig.written_after(f"new{number}") < 1
            await asyncio.sleep(700)
        rig.writer.ensure(Ref(ENTRIES, "shop", "old"), None)
        await asyncio.sleep(1)
        assert api.get("serviceentries", "shop", "old") is None
        assert {(each.kind, each.ref.name) for each in rig.notices} == {
            (NoticeKind.REFUSED, f"bad{number:02}") for number in range(count)
        }
        assert len(rig.writer.problems()) == count
        api.failure, api.seconds = None, 0.0
        await asyncio.sleep(200)
        assert all(api.get("serviceentries", "shop", f"bad{number:02}") for number in range(count))
        assert rig.writer.problems() == {}


@virtual
async def test_a_short_failure_is_not_reported():
    """An API server answers 500 and 503 for a moment when it restarts."""
    api = Api(status(503, "ServiceUnavailable"))
    async with Running(api) as rig:
        for number in range(10):
            rig.want(f"bad{number}")
        await asyncio.sleep(3)
        api.failure = None
        await asyncio.sleep(10)
        assert len(api.objects) == 10
        assert rig.notices == []


@virtual
async def test_a_write_takes_as_long_as_a_webhook_may():
    api = Api(seconds=30.0)
    async with Running(api) as rig:
        assert 29 < await rig.written_after("bad") < 31


@virtual
async def test_a_write_ends_when_the_lease_is_lost():
    api = Api(seconds=30.0)
    async with Running(api) as rig:
        rig.want("bad")
        await asyncio.sleep(10)
        rig.held = 0.0
        await asyncio.sleep(1)
        assert api.cut == 1
        await asyncio.sleep(100)
        assert api.objects == {}
        api.seconds, rig.held = 0.0, 7.0
        rig.writer.wake()
        await asyncio.sleep(1)
        assert len(api.objects) == 1
        assert rig.notices == []


@virtual
async def test_an_object_is_written_once_at_a_time():
    api = Api(seconds=5.0)
    async with Running(api) as rig:
        rig.want("bad")
        await asyncio.sleep(1)
        rig.writer.ensure(Ref(ENTRIES, "shop", "bad"), entry("bad", hosts=("newer",)), exact=False)
        await asyncio.sleep(5)
        assert api.get("serviceentries", "shop", "bad")["spec"]["hosts"] == ["web.shop.mesh.internal"]
        await asyncio.sleep(5)
        assert api.get("serviceentries", "shop", "bad")["spec"]["hosts"] == ["newer"]


@virtual
async def test_an_api_server_that_cannot_be_reached_is_not_asked_for_each_object():
    api = Api(ApiUnreachableError("connection refused"))
    tries = 0

    async def count():
        nonlocal tries
        tries += 1

    async with Running(api) as rig:
        api.before = count
        for number in range(500):
            rig.want(f"bad{number}")
        await asyncio.sleep(120)
        assert tries < 120
        api.failure = None
        await asyncio.sleep(150)
        assert len(api.objects) == 500


@virtual
async def test_a_write_that_was_given_up_midway_leaves_a_later_request_alone():
    """The entries of a peer that flaps are wanted, unwanted and wanted again within one write."""
    api = Api(seconds=2)
    async with Running(api) as rig:
        rig.want("bad-link")
        await asyncio.sleep(1)
        rig.writer.ensure(Ref(ENTRIES, "shop", "bad-link"), None)
        rig.want("bad-link")
        await asyncio.sleep(60)
    assert api.get("serviceentries", "shop", "bad-link") is not None
