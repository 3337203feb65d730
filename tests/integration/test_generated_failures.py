"""After any failed write and any crash, exactly the right generated objects remain.

The tests use an API server in memory, and a real one with all rules of the CustomResourceDefinitions.
"""

import contextlib

import pytest

from peerd.kube.base import ApiUnreachableError
from tests.support.builders.generated_objects import NOBODY, NORTH, Process, endpoints, entry, key_of, puts
from tests.support.fakes.fake_objects import status

HISTORY = [
    puts(entry(), endpoints()),
    puts(entry("ratings"), endpoints(NORTH), endpoints(weight=5)),
    puts(entry(sans=())),
    [(key_of(endpoints(NORTH)), None), *puts(endpoints(name="ratings"))],
    [(key_of(entry("ratings")), None), (key_of(endpoints(name="ratings")), None)],
]
FINAL = {
    ("serviceentries", "shop", "autogen.shop.reviews"),
    ("workloadentries", "shop", endpoints().name),
}
REQUESTS = 15  # without failures, the history needs one read for each of five new objects, plus the writes
WRITES = 10
LOST = "its answer is lost"
FAILURES = {
    "500": status(500, "InternalError"),
    "429": status(429, "TooManyRequests", 1.0),
    "409": status(409, "Conflict"),
    "403": status(403, "Forbidden"),
    "no answer": ApiUnreachableError("connection reset"),
    LOST: None,
}


class KilledError(Exception):
    """Raised to simulate that the process is killed at this point."""


def interrupt(api, *, before=lambda _number, _method: None, after=lambda _number, _method: None):
    """Wrap each request of *api* in two hooks: *before* runs first, and *after* runs last.

    Both get the request's number, counted from 0, and its method. Either function can raise an error.
    """
    original, numbers = api.request, iter(range(10_000))

    async def request(method, *args, **named):
        number = next(numbers)
        before(number, method)
        answer = await original(method, *args, **named)
        after(number, method)
        return answer

    api.request = request
    return original


async def start(api, *generated):
    process = Process(api)
    process.kept.update(puts(*generated))
    process.kept.start(NOBODY)
    await process.settle()
    return process


def check(api):
    there = api.objects
    assert set(there) == FINAL, "exactly the wanted objects must exist"
    assert there["workloadentries", "shop", endpoints().name]["spec"]["weight"] == 5
    assert "subjectAltNames" not in there["serviceentries", "shop", "autogen.shop.reviews"]["spec"]


async def test_history_without_failures(either_api):
    """This test also checks the constants REQUESTS and WRITES, which the tests below use."""
    process = await start(either_api)
    for step in HISTORY:
        process.kept.update(step)
        await process.settle()
    check(either_api)
    assert (len(either_api.requests), len(either_api.writes)) == (REQUESTS, WRITES)


# Only LOST is also tested on the real API server. With the other failures, the request never reaches it.
@pytest.mark.parametrize(
    ("either_api", "failure"),
    [*(("in memory", each) for each in FAILURES), ("real", LOST)],
    indirect=["either_api"],
)
@pytest.mark.parametrize("at", range(REQUESTS))
async def test_each_request_fails_once(either_api, at, failure):
    process = await start(either_api)
    failed = False

    def refuse(number, _method):
        nonlocal failed
        failed = failed or number == at
        if number == at and failure != LOST:
            either_api.fail = [FAILURES[failure]]

    def lose(number, _method):
        if number == at and failure == LOST:
            raise ApiUnreachableError("connection reset")

    interrupt(either_api, before=refuse, after=lose)
    for step in HISTORY:
        process.kept.update(step)
        await process.settle(5)
    await process.settle(120)
    assert failed
    check(either_api)


@pytest.mark.parametrize(
    ("either_api", "lost"),
    [("in memory", False), ("in memory", True), ("real", True)],
    ids=["after the write", "before its answer is heard", "before its answer is heard, real"],
    indirect=["either_api"],
)
@pytest.mark.parametrize("at", range(WRITES))
async def test_process_dies_after_each_write(either_api, at, lost):
    """With *lost*, the process dies before it gets the answer to its write."""
    process = await start(either_api)
    written = 0

    def alive(_number=0, _method=""):
        if written > at:
            raise KilledError

    def count(_number, method):
        nonlocal written
        written += method != "GET"
        if lost:
            alive()

    original = interrupt(either_api, before=alive, after=count)
    with contextlib.suppress(KilledError):
        for step in HISTORY:
            process.kept.update(step)
            await process.settle()
            alive()
    assert written > at  # writes run in parallel, so a further write may have started
    either_api.request = original
    wanted = dict(pair for step in HISTORY for pair in step)  # the final state, all at once
    again = await start(either_api, *(obj for obj in wanted.values() if obj is not None))
    await again.settle(5)
    check(either_api)
