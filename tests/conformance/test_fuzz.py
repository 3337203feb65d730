"""Damaged requests never break a decoder or the protocol's state machine.

Only inputs that decode as messages are counted. `pytest -s tests/conformance/test_fuzz.py` prints which
branches of `peerd/xds/core` these inputs reach.
"""

import asyncio
import random
import resource as process
import sys
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD
from peerd.transport.base import StreamClosed
from peerd.xds.admission import AdmissionLimits
from peerd.xds.core import server as protocol_server
from peerd.xds.core.messages import (
    MalformedMessageError,
    ProtocolError,
    parse_delta_request,
    parse_delta_response,
)
from peerd.xds.core.protobuf import map_entry, read_map_entry, with_fields
from peerd.xds.debug import parse_debug_request
from tests.conformance.recorded_requests import WORLD, recorded_requests
from tests.support.fakes.delta_client import DeltaClient
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.rigs.ads import running_ads
from tests.support.rigs.delta import NODE, Driver, drop, names, put, ztunnel_store
from tests.support.waiting import until

COUNTED = 20_000
PER_STREAM = 40  # a state machine is replaced after this many requests
TRACED = 50  # branches are traced in one out of every TRACED state machines
BOUND = 128 * 1024 * 1024  # bytes by which the process may grow during the whole run
SEED = 20_261_121

ROOM = str(Path(protocol_server.__file__).parent)
WORDS = (
    "*",
    "",
    "w0",
    "w1",
    "ns/svc",
    "n/1",
    "n/2",
    "gone",
    "x" * 300,
    "ü",
    "a/b/c",
    "service/ns/svc",
    "w0: bad; w1",
)
TYPES = (ADDRESS, AUTHORIZATION, "", "type.googleapis.com/new.Type", "istio.io/debug/syncz")


class Mutator:
    def __init__(self, seed):
        self._random = random.Random(seed)
        self._seeds = recorded_requests()

    def next(self, nonces):
        """*nonces* are the nonces of the responses that are not answered yet."""
        if self._random.random() < 0.5:
            return self._damaged()
        return self._random_request(nonces)

    def _damaged(self):
        rng = self._random
        data = bytearray(rng.choice(self._seeds))
        for _ in range(rng.randint(1, 4)):
            at = rng.randrange(len(data)) if data else 0
            match rng.randrange(5):
                case 0 if data:
                    data[at] ^= 1 << rng.randrange(8)
                case 1:
                    del data[at : at + rng.randint(1, 20)]
                case 2:
                    data[at:at] = rng.randbytes(rng.randint(1, 8))
                case 3:
                    data[at:at] = data[at : at + rng.randint(1, 60)]
                case _:
                    other = rng.choice(self._seeds)
                    data[at:] = other[rng.randrange(len(other)) :]
        return bytes(data)

    def _random_request(self, nonces):
        rng = self._random
        words = lambda most: [rng.choice(WORDS) for _ in range(rng.randrange(most))]  # noqa: E731
        request = discovery.DeltaDiscoveryRequest(
            type_url=rng.choice(TYPES if rng.random() < 0.2 else TYPES[:2]),
            resource_names_subscribe=words(4),
            resource_names_unsubscribe=words(3),
            initial_resource_versions=[
                rng.randbytes(rng.randrange(12))
                if rng.random() < 0.05
                else map_entry(word, rng.choice(WORDS))
                for word in words(4)
            ],
        )
        if rng.random() < 0.6:
            request.response_nonce = rng.choice([*nonces, "stale", "x" * 200])
        if rng.random() < 0.2:
            request.error_detail.message = "; ".join(f"{word}: bad" for word in words(5))
        return request.SerializeToString()


class Branches:
    """Records each jump from one line to another while the code in `peerd/xds/core` runs."""

    def __init__(self):
        self.taken = set()

    def __enter__(self):
        sys.settrace(self._enter)

    def __exit__(self, *_):
        sys.settrace(None)

    def _enter(self, frame, _event, _argument):
        if not frame.f_code.co_filename.startswith(ROOM):
            return None
        name, last = Path(frame.f_code.co_filename).name, frame.f_lineno

        def line(frame, event, _argument):
            nonlocal last
            if event == "line":
                self.taken.add((name, last, frame.f_lineno))
                last = frame.f_lineno
            return line

        return line


def one_stream(mutator, outcomes):
    """Send up to PER_STREAM requests to one state machine. Return how many could be decoded."""
    driver = Driver(ztunnel_store(log_names=6))
    driver.publish(*WORLD)
    counted = 0
    for turn in range(PER_STREAM):
        nonces = [nonce for each in driver.server._ordered for nonce in each.replies.outstanding]
        message = mutator.next(nonces)
        try:
            request = parse_delta_request(message)
        except MalformedMessageError:
            continue
        counted += 1
        try:
            driver.server.receive(request, driver.clock.now)
            for _ in driver.server.compare():
                pass
            if turn % 5 == 0:
                driver.publish(put("w0", b"%d" % turn, aliases=("n/1",)), drop("w1"), put("n/2"))
            for _ in range(4):
                if driver.outgoing() is None:
                    break
            driver.clock.now += 0.5
            driver.server.check(driver.clock.now)
            outcomes["ok"] += 1
        except ProtocolError as error:
            outcomes[type(error).__name__] += 1
            break
    driver.server.close()
    assert len(driver.interest) == 0, "a stream that ended is still followed"
    return counted


def test_damaged_requests_cause_no_unexpected_exception():
    """Each of 20,000 messages is answered, or ends its own stream with a status. Memory does not grow."""
    mutator, branches = Mutator(SEED), Branches()
    outcomes = Counter()
    before = process.getrusage(process.RUSAGE_SELF).ru_maxrss * 1024
    counted = machines = 0
    while counted < COUNTED:
        machines += 1
        if machines % TRACED == 1:
            with branches:
                counted += one_stream(mutator, outcomes)
        else:
            counted += one_stream(mutator, outcomes)
    grown = process.getrusage(process.RUSAGE_SELF).ru_maxrss * 1024 - before
    files = Counter(name for name, _, _ in branches.taken)
    print(f"\n{counted} messages past framing on {machines} streams, {dict(outcomes)}")
    print(f"{len(branches.taken)} branches of peerd/xds/core: {dict(sorted(files.items()))}")
    assert grown < BOUND
    assert outcomes["ok"] > COUNTED / 4, "over a quarter of the requests must be accepted"
    assert {"MalformedMessageError", "BehindError", "LimitExceededError"} & outcomes.keys()
    # The requests reached the code for resumes, for NACKs, and for both kinds of subscription.
    assert {
        "server.py",
        "subscription.py",
        "wildcard.py",
        "names.py",
        "messages.py",
        "resume.py",
    } <= files.keys()
    assert len(branches.taken) > 300


DECODERS = {
    "request": parse_delta_request,
    "response": parse_delta_response,
    "debug": parse_debug_request,
    "client": DeltaClient((ADDRESS,), NODE).receive,
}


@pytest.mark.parametrize("decoder", DECODERS)
@settings(max_examples=500)
@given(data=st.one_of(st.binary(max_size=200), st.sampled_from(recorded_requests()).map(lambda m: m[1:])))
def test_decoders_give_a_record_or_a_protocol_error(decoder, data):
    try:
        DECODERS[decoder](data)
    except MalformedMessageError:
        return


@settings(max_examples=1000)
@given(st.binary(max_size=64))
def test_hand_written_wire_code_gives_a_value_or_a_value_error(data):
    for decode in (read_map_entry, lambda frame: with_fields(frame, b"")):
        try:
            decode(data)
        except ValueError:
            continue


@given(st.text("a/é本😀\0", max_size=300), st.text("1é", max_size=300))
def test_map_entries_survive_encoding(key, value):
    assert read_map_entry(map_entry(key, value)) == (key, value)


async def test_damaged_streams_do_not_affect_a_valid_one():
    """A ztunnel is served while 500 streams send damaged requests."""
    mutator = Mutator(SEED + 1)
    async with running_ads(WORLD, limits=AdmissionLimits(streams_per_second=100_000)) as ads:
        network = MemoryNetwork()
        server = MemoryServer(network, "ads", ads.service.handlers)
        await server.start()
        client = DeltaClient((ADDRESS, AUTHORIZATION), NODE)
        good = await network.channel("ads").open(DELTA_METHOD)
        for message in client.start():
            await good.send(message)

        async def take():
            response = client.receive(await asyncio.wait_for(good.receive(), 30) or b"")
            await good.send(client.accept(response))
            return names(response)

        assert await take() == ["ns/p"]
        assert sorted(await take()) == ["ns/svc", "w0", "w1"]
        statuses = Counter()
        for turn in range(500):
            bad = await network.channel("ads").open(DELTA_METHOD)
            try:
                for _ in range(3):
                    await bad.send(mutator.next([]))
                    await asyncio.sleep(0)
            except StreamClosed as closed:
                statuses[closed.code.name] += 1
            await bad.cancel()
            if turn % 100 == 0:
                ads.commit([put(f"new-{turn}")])
                assert await take() == [f"new-{turn}"]
        await until(lambda: len(ads.registry) <= 1)
        assert len(ads.registry) == 1
        assert set(statuses) <= {"INVALID_ARGUMENT", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION"}
        await good.cancel()
        await server.close(1)
