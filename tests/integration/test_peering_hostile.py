"""peerd limits and reports each malformed or hostile peer that it dials. A healthy peer is not affected.

`make bench NAME=hostile` measures that the healthy peer is not slowed down either.
"""

import asyncio
import datetime as dt

import msgspec
import pytest
from hyperframe.frame import DataFrame

from peerd.limits import (
    PEER_CHANGES,
    PEER_NAME_CHARACTERS,
    PEER_REFUSED_BYTES,
    PEER_RESOURCES,
    PEER_WORKLOADS,
    hits,
)
from peerd.model.address import Service
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO, SEGMENT
from peerd.peering import link
from peerd.peering.core import imports, subscription
from peerd.peering.core.resources import encode_federated_service, encode_peer_info
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.core.address import encode_address
from peerd.xds.core.protobuf import numbered_field
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.hostile import (
    INFO,
    Hostile,
    complete,
    east_with_healthy_peer,
    exporting,
    healthy,
    hostile,
    summaries,
    with_version,
)
from tests.support.rigs.peering import renamed, service, workload

FLAT = renamed(INFO, network="flat")
MOST = 1_000


@pytest.fixture(autouse=True)
def _quick_retries(monkeypatch):
    monkeypatch.setattr(link, "RETRY_LONGEST", 0.2)
    monkeypatch.setattr(link, "RETRY_FIRST", 0.05)


@pytest.fixture
def small_limits(monkeypatch):
    """Lower a peer's limits to `MOST` resources per type and a few hundred refused resources."""
    monkeypatch.setattr(imports, "PEER_RESOURCES", PEER_RESOURCES._replace(value=MOST))
    monkeypatch.setitem(imports._LIMITS, ADDRESS, PEER_WORKLOADS._replace(value=MOST))
    monkeypatch.setattr(subscription, "PEER_REFUSED_BYTES", PEER_REFUSED_BYTES._replace(value=1 << 18))


def pod(number, **fields):
    return workload("hostile", number, network="flat", **fields)


async def west_has_its_pod(east, west):
    """Check that the healthy peer's endpoint is there, and that its changes arrive."""
    own = workload("west", 1, network="flat")
    west.export((own.uid, own))
    key = east.gateway(west).key
    await east.until(lambda: east.workloads.get(key) == {own.uid: own})
    await healthy(east, west)


async def rubbish(peer):
    await peer.stream.send(b"\xff" * 100)
    await peer.idle()


async def wrong_type(peer):
    await peer.say("type.googleapis.com/envoy.config.cluster.v3.Cluster")
    await peer.idle()


async def huge_message(peer):
    await peer.stream.send(b"\0" * (5 << 20))
    await peer.idle()


async def same_name_twice(peer):
    await peer.introduce()
    frame = encode_federated_service(service("twice")).frame
    await peer.say(FEDERATED_SERVICE, frame, frame)
    await peer.idle()


async def wrong_digest(peer):
    await peer.introduce()
    await peer.say(FEDERATED_SERVICE, complete({"never": "sent"}))
    await peer.idle()


async def becomes_another(peer):
    await peer.introduce()
    other = encode_peer_info(msgspec.structs.replace(INFO, trust_domain="elsewhere.local"))
    await peer.say(PEER_INFO, other.frame)
    await peer.idle()


async def closes_at_once(peer):
    raise StreamClosed(StatusCode.INTERNAL, "go away")


async def claims_to_be_us(peer):
    resource = encode_peer_info(msgspec.structs.replace(INFO, cluster="east"))
    await peer.asked.get()
    await peer.say(PEER_INFO, resource.frame, complete({"self": resource.version}))
    await peer.idle()


async def no_name(peer):
    await peer.introduce()
    await peer.say(FEDERATED_SERVICE, numbered_field(2, numbered_field(1, b"v1")))
    await peer.idle()


@pytest.mark.parametrize(
    ("behave", "words"),
    [
        (rubbish, "not a DeltaDiscoveryResponse"),
        (wrong_type, "envoy.config.cluster.v3.Cluster', which was not requested"),
        (huge_message, "over the limit of 4194304"),
        (same_name_twice, "shop/twice twice in one response"),
        (wrong_digest, "not match the peer's digest"),
        (becomes_another, "elsewhere.local"),
        (closes_at_once, "go away"),
        (claims_to_be_us, "cluster ids must be unique"),
        (no_name, "a resource without a name"),
    ],
)
async def test_a_peer_that_breaks_the_protocol_is_cut_off_and_told_why(behave, words):
    async with east_with_healthy_peer() as (root, east, west), hostile(root, behave) as (address, _):
        key = east.link(address)
        await east.until(lambda: words in east.row(key).status.last_error, words)
        assert not east.imports.get(key)
        await healthy(east, west)


async def speaks_after_its_end(peer):
    await peer.introduce()
    wire = peer.stream._connection
    peer.stream.finish(StatusCode.OK, "")
    wire._transport.write(DataFrame(peer.stream.id, b"and another thing").serialize())
    await peer.idle()


async def test_what_a_peer_sends_after_its_end_is_dropped_and_the_end_is_no_error():
    """test_http2_strangers.py checks what the peer receives."""
    async with east_with_healthy_peer() as (root, east, west), hostile(root, speaks_after_its_end) as peer:
        key = east.link(peer[0])
        await east.until(lambda: east.row(key).attempts >= 3)
        assert east.row(key).status.last_error == ""
        assert not east.imports.get(key)
        await healthy(east, west)


async def test_a_service_with_a_huge_name_is_refused_and_the_rest_is_taken():
    """The peer gets the reason in a short text. test_validation.py tests all invalid messages of peers."""
    huge = service("x" * 100_000)
    behave = exporting(service("good"), huge)
    async with east_with_healthy_peer() as (root, east, west), hostile(root, behave) as (address, streams):
        key = east.link(address)
        await east.until(lambda: "shop/good" in east.imports.get(key, {}))
        await asyncio.wait_for(streams[-1].refused.wait(), 60)
        ((name, reason),) = east.row(key).counts.refused
        assert name == huge.resource_name[: PEER_NAME_CHARACTERS.value]
        assert "over quota: " in reason or "longer than" in reason
        assert len(streams[-1].refusals[0]) < 5_000
        assert set(east.imports[key]) == {"shop/good"}
        await healthy(east, west)


async def test_more_resources_than_the_quota_are_refused_and_what_was_there_stays(small_limits):
    behave = exporting(*(service(f"s{number}") for number in range(MOST + 500)))
    async with east_with_healthy_peer() as (root, east, west), hostile(root, behave) as (address, streams):
        key = east.link(address)
        await east.until(lambda: len(east.imports.get(key, {})) == MOST)
        await asyncio.wait_for(streams[-1].refused.wait(), 60)
        await healthy(east, west)
        assert len(east.row(key).counts.refused) == 500
        assert len(east.imports[key]) == MOST
        assert "over quota: more than" in east.row(key).counts.refused[0][1]


@pytest.mark.parametrize(
    ("bad", "words"),
    [
        (
            renamed(pod(9), uid="west//Pod/shop/pod-1", name="pod-1"),
            "not belong to the peer's cluster hostile",
        ),
        (renamed(pod(9), uid=f"hostile//Pod/shop/{'x' * 10_000}"), "the name is longer than"),
        (Service("reviews", "shop", "reviews.shop.svc.cluster.local"), "never a Service"),
    ],
    ids=["of-another-cluster", "huge-name", "service"],
)
async def test_a_pod_that_a_peer_may_not_claim_is_refused_by_name_and_the_rest_is_taken(bad, words):
    """The peer is on our own network (D31). test_validation.py tests all invalid Pods of peers."""

    async def behave(peer):
        await peer.introduce(FLAT)
        await peer.export(FEDERATED_SERVICE, *summaries(service("reviews", network="flat")))
        await peer.nothing_of(SEGMENT)
        await peer.export(ADDRESS, encode_address(pod(1)), encode_address(bad))
        await peer.idle()

    async with (
        east_with_healthy_peer("flat") as (root, east, west),
        hostile(root, behave) as (address, streams),
    ):
        await west_has_its_pod(east, west)
        key = east.link(address)
        await east.until(lambda: pod(1).uid in east.workloads.get(key, {}))
        await asyncio.wait_for(streams[-1].refused.wait(), 60)
        ((name, reason),) = east.row(key).counts.refused
        assert words in reason
        assert name.startswith(f"Address {encode_address(bad).name[:100]}")
        assert words in streams[-1].refusals[0]
        assert len(streams[-1].refusals[0]) < 5_000
        assert set(east.workloads[key]) == {pod(1).uid}
        await west_has_its_pod(east, west)


@pytest.mark.parametrize("kind", [FEDERATED_SERVICE, ADDRESS])
async def test_a_million_resources_end_the_stream_long_before_they_have_come(kind, small_limits):
    """peerd limits how many imports and refused resources it remembers."""
    like = {
        FEDERATED_SERVICE: encode_federated_service(service("p0000000")),
        ADDRESS: encode_address(renamed(pod(1), uid="hostile//Pod/shop/p0000000", name="p0000000")),
    }
    frame = with_version(like[kind], "v" * 500)  # refusals are remembered, too
    sent = 0

    async def behave(peer):
        nonlocal sent
        await peer.introduce(FLAT)
        for start in range(0, 1_000_000, 100):
            names = (b"p%07d" % number for number in range(start, start + 100))
            await peer.say(kind, *(frame.replace(b"p0000000", name) for name in names))
            sent = start + 100

    before = hits(PEER_REFUSED_BYTES)
    async with east_with_healthy_peer("flat") as (root, east, west), hostile(root, behave) as (address, _):
        key = east.link(address)
        await east.until(lambda: "that is over the limit" in east.row(key).status.last_error, "cut off")
        held = east.workloads if kind == ADDRESS else east.imports
        assert len(held[key]) == MOST
        east.dialer.configure([(key, None)])
        assert hits(PEER_REFUSED_BYTES) > before
        assert sent < 20_000
        await west_has_its_pod(east, west)


async def test_a_peer_with_a_clock_of_1970_is_refused_with_the_reason():
    start = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
    async with east_with_healthy_peer() as (root, east, west):
        material = Authority("hostile", root).leaf(valid=(start, start + dt.timedelta(days=30)))
        async with hostile(root, Hostile.idle, material=material) as (address, streams):
            key = east.link(address)
            await east.until(lambda: "certificate has expired" in east.row(key).status.last_error)
            assert streams == []
            await healthy(east, west)


async def test_a_peer_that_flaps_a_hundred_times_a_second_is_dialled_with_growing_waits(monkeypatch):
    """Only a stream that stays open for a while resets the delay between dials."""
    monkeypatch.setattr(link, "RETRY_LONGEST", 60.0)
    opened = 0

    async def behave(peer):
        nonlocal opened
        opened += 1
        await peer.introduce()

    async with east_with_healthy_peer() as (root, east, west), hostile(root, behave) as (address, _):
        key = east.link(address)
        await east.until(lambda: east.row(key).attempts >= 4, seconds=30)
        # The delay doubles from 0.05 s, so there are far fewer than a hundred attempts.
        assert opened < 30
        await healthy(east, west)


async def test_a_flood_of_changes_waits_in_its_own_stream():
    """A synced peer sends as fast as it can. peerd reads its changes at the rate allowed for one peer."""
    sent = 0

    async def behave(peer):
        nonlocal sent
        await peer.introduce()
        await peer.nothing_of(SEGMENT, ADDRESS, FEDERATED_SERVICE)
        versions = [
            [each.frame for each in summaries(*(service(f"s{n}", healthy) for n in range(100)))]
            for healthy in (1, 2)
        ]
        while True:
            await peer.say(FEDERATED_SERVICE, *versions[sent % 2])
            sent += 1

    before = hits(PEER_CHANGES)
    async with east_with_healthy_peer() as (root, east, west), hostile(root, behave) as (address, _):
        key = east.link(address)
        await east.until(lambda: len(east.imports.get(key, {})) == 100)
        await east.until(lambda: hits(PEER_CHANGES) > before, "slowed down")
        loop = asyncio.get_running_loop()
        start, first = loop.time(), sent
        for _ in range(5):
            await healthy(east, west)
        # The limit of 2,000 changes per second equals 20 messages per second. The extra 100 messages allow
        # for the initial burst and for flow-control windows.
        assert sent - first <= 20 * (loop.time() - start) + 100
        east.dialer.configure([(key, None)])
