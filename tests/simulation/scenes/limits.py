"""Reaching a limit must cause a refusal with the limit's message, and affect no other client or peer.

The scenarios use peerd's real limits, but lower their values so that two clusters can reach them.
"""

import asyncio
import sys
from contextlib import contextmanager
from random import Random
from unittest import mock

from peerd import limits
from peerd.app import federation
from peerd.model.federation import PeerState
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD, FEDERATED_SERVICE
from peerd.peering import dialer
from peerd.peering.persistence import LAG
from peerd.transport.base import StatusCode
from peerd.xds import window
from peerd.xds.core import collection
from peerd.xds.core.messages import parse_delta_request
from tests.simulation.guarantees import LIMITS, LIVENESS, REFUSAL, STATUS
from tests.simulation.lies import FLAT_LIES, LIES, TOGETHER, Lie
from tests.simulation.lying import Liar, start_lying, stop_lying
from tests.simulation.probe import Probe
from tests.simulation.replica import gateway_key
from tests.simulation.scenarios import (
    EXPIRY,
    cut,
    drop,
    imports,
    last_error,
    mend,
    must,
    restart_without_disk,
    scenario,
    until,
    ztunnel,
)
from tests.simulation.truth import GLOBAL
from tests.support.rigs import clusters as objects

_SOON = 3.0


@contextmanager
def smaller(limit, value):
    small = limit._replace(value=value)
    places = [
        (module, name)
        for key, module in list(sys.modules.items())
        if key.startswith("peerd.")
        for name, member in list(vars(module).items())
        if member is limit
    ]
    for module, name in places:
        setattr(module, name, small)
    try:
        yield
    finally:
        for module, name in places:
            setattr(module, name, limit)


def _is_live(world):
    return world.replicas["east"].peer_state("west") is PeerState.LIVE


async def _live(world):
    await until(world, lambda: _is_live(world), 100, "west is live")


# -- ztunnels --------------------------------------------------------------------------------------------


@scenario("too many names", "the limit on names ends an on-demand stream, but not a wildcard stream")
async def _(world):
    east = world.replicas["east"]
    names = [f"shop/{number}.shop.svc.cluster.local" for number in range(9)]
    with smaller(limits.NAMES_PER_STREAM, 8):
        single, wildcard = Probe(world, east, "single-names"), Probe(world, east, "wildcard")
        await single.ask(ADDRESS, subscribe=names)
        await wildcard.ask(ADDRESS, subscribe=("*",))
        # Subscribe in two parts, because the size of a single request is limited too.
        for part in (names[:5], names[5:]):
            await wildcard.ask(ADDRESS, subscribe=part)
        await world.pass_time(_SOON)
        refused = single.ended is not None and single.ended.code is StatusCode.RESOURCE_EXHAUSTED
        must(LIMITS, refused, f"expected RESOURCE_EXHAUSTED for too many names, got {single.ended!r}")
        must(LIMITS, wildcard.ended is None, f"the limit on names ended a wildcard stream: {wildcard.ended}")
    await single.close()
    await wildcard.close()


@scenario("too many refusals", "peerd keeps a client's first rejections and drops those over the limit")
async def _(world):
    probe = Probe(world, world.replicas["east"], "refuses-much", answers=False)
    with smaller(limits.REJECTIONS_PER_STREAM, 2):
        await probe.ask(AUTHORIZATION)
        await probe.ask(ADDRESS)
        await world.pass_time(_SOON)
        (first,) = probe.of(ADDRESS)
        names = [each.name for each in first.resources][:4]
        await probe.ask(ADDRESS, nonce=first.nonce, error="; ".join(f"{name}: no" for name in names))
        await world.pass_time(1)
        kept = [name for name, _ in probe.status(ADDRESS).rejected]
        must(LIMITS, kept == names[:2], f"expected the first two rejections of {names}, got {kept}")
    await probe.close()


@scenario("behind the change log", "a client that falls behind resumes with its versions and misses nothing")
async def _(world):
    east = world.replicas["east"]
    for name in ("web", "pay"):
        world.put_policy("east", name)
    await world.pass_time(_SOON)
    for type_url in (ADDRESS, AUTHORIZATION):
        east.peerd.store.collection(type_url).log._limit = 2

    async def services():
        for name in ("pay", "web", "pay", "pay"):  # afterwards, "web" is no longer in the change log
            world.next_generation("east", name)
            await world.pass_time(1)

    async def policies():
        for name in ("web", "pay"):
            world.delete_policy("east", name)
            world.put_policy("east", "cart")
            world.next_generation("east", "web")
            await world.pass_time(1)
        world.delete_policy("east", "cart")
        await world.pass_time(1)

    for change in (services, policies):
        cut(world, "zt-east", "east")  # its answers are lost
        behind = limits.hits(limits.CHANGE_LOG_NAMES)
        await change()
        mend(world, "zt-east", "east")
        await world.pass_time(20)
        must(LIMITS, limits.hits(limits.CHANGE_LOG_NAMES) > behind, "the log's limit was never reached")
        await world.quiesce()
    await world.restart_client(ztunnel(world, "zt-east"))
    await world.pass_time(10)  # a client without resources needs no change log
    answered = ztunnel(world, "zt-east").connected_since >= 0
    must(LIMITS, answered, "a new client without resources got no response")


@scenario("published in slices", "a change during publishing goes into the next revision, and none is lost")
async def _(world):
    ads = world.replicas["east"].peerd.ads
    with mock.patch.object(window, "_AT_ONCE", 0), mock.patch.object(collection, "_SLICE", 1):
        for count in (9, 3, 7):
            world.scale("east", "web", count)
            world.scale("east", "pay", count + 1)
            for _ in range(60):
                await world.pass_time(0.002)
                await ads.window.published()
                ads.window.publish()
        await world.pass_time(2)


# -- peers -----------------------------------------------------------------------------------------------


@scenario("peer over its quota", "resources over a peer's quota are refused with a reason; the link stays")
async def _(world):
    east = world.replicas["east"]
    held = east.peerd.federation._importer._peers[gateway_key("west")].imports
    for limit, value in (
        (limits.PEER_BYTES, held.bytes + 40),
        (limits.PEER_RESOURCES, len(held.of_type(FEDERATED_SERVICE))),
    ):
        with smaller(limit, value):
            world.put_service("west", "cart", GLOBAL)
            await world.pass_time(_SOON)
            reason = dict(imports(east, "west").refused).get("shop/cart", "it is not refused")
            must(LIMITS, reason.startswith("over quota: more than"), f"{limit.name}: {reason}")
            must(LIMITS, _is_live(world), f"reaching {limit.name} ended the connection")
        world.delete_service("west", "cart")
        await world.pass_time(_SOON)


@scenario("too much refused", "too many refused bytes end the connection in a sync, but not once it is live")
async def _(world):
    east, west = world.replicas["east"], world.replicas["west"]
    with smaller(limits.PEER_REFUSED_BYTES, 300):
        liar = start_lying(world, TOGETHER[0], west, east, Random(1))
        await until(world, lambda: liar.arrived_once, 60, "the lie arrives")
        await world.pass_time(_SOON)
        must(LIMITS, _is_live(world), f"refusals ended a live stream: {last_error(east, 'west')}")
        stop_lying(world, liar, west, east)
        await _live(world)
        with smaller(limits.PEER_RESOURCES, 1), smaller(limits.PEER_REFUSED_BYTES, 100):
            await restart_without_disk(east)
            await world.pass_time(20)
            error = last_error(east, "west")
            must(LIMITS, "that is over the limit" in error, f"wrong error for a refused sync: {error}")
    await _live(world)


@scenario("too many changes", "a peer's changes are rate-limited, but all of them are imported in the end")
async def _(world):
    east = world.replicas["east"]
    with smaller(limits.PEER_CHANGES, 1):
        drop(world, "east", "west")
        await world.pass_time(2)
        await _live(world)
        before, names = imports(east, "west").services, ("cart", "web-2", "web-3", "web-4", "web-5", "web-6")
        for name in names:
            world.put_service("west", name, GLOBAL)
            await world.pass_time(0.2)
        early = imports(east, "west").services - before
        must(LIMITS, 0 < early < len(names), f"{early} of {len(names)} changes were imported at once")
        await world.pass_time(20)
        came = imports(east, "west").services - before
        must(LIMITS, came == len(names), f"only {came} of {len(names)} changes were imported")
        for name in names:
            world.delete_service("west", name)
        drop(world, "east", "west")
        await world.pass_time(2)
    world.validators.work.begin()


@scenario("too many versions", "if the list of versions is too large, peerd asks the peer for a full sync")
async def _(world):
    named, sent = [], world.fabric.sent

    def see(parcel):
        if (*parcel[:3], parcel.answer) == ("east", "west", DELTA_METHOD, False):
            named.append(len(parse_delta_request(parcel.message).versions))
        sent(parcel)

    with smaller(limits.PEER_VERSION_MAP_BYTES, 10):
        world.fabric.sent = see
        cut(world, "west", "east")
        drop(world, "east", "west")
        world.put_service("west", "cart", GLOBAL)
        await world.pass_time(1)
        mend(world, "west", "east")
        await _live(world)
        world.fabric.sent = sent
    must(LIMITS, named and max(named) <= 1, f"requests still listed versions; their counts: {named}")


@scenario("wrong first digest", "a wrong digest in the first full sync ends the connection at once")
async def _(world):
    east, info = world.replicas["east"], world.replicas["west"].peerd.federation.info
    (wrong,) = (each for each in LIES if each.title == "a sum that is wrong")

    def once(response, info):
        return None if wrong.change(response, info) is None else ""

    await east.crash()
    east.lose_disk()
    liar = world.fabric.tampered["west", "east"] = Liar((Lie("once", wrong.type_url, once),), info)
    await east.start()
    await until(world, lambda: liar.arrived_once, 60, "the lie arrives")
    await world.pass_time(1)
    ended = world.validators.peers.ended_at.get(("east", "west"), 0.0) >= liar.last_at
    must(REFUSAL, ended, "a wrong digest in a full sync did not end the connection")
    del world.fabric.tampered["west", "east"]


# -- unlinking in small steps ----------------------------------------------------------------------------


@contextmanager
def _one_by_one(replica):
    """Withdraw the imports of a peer one by one, with a pause of a second after each."""
    its_dialer = replica.peerd.federation._connections.dialer
    derived = its_dialer.parts.derived

    async def slowly():
        await derived()
        await asyncio.sleep(1.0)

    with (
        mock.patch.object(its_dialer.parts, "derived", slowly),
        mock.patch.object(dialer, "IMPORT_BATCH", 1),
        mock.patch.object(federation, "IMPORT_BATCH", 1),
    ):
        yield


async def _half_gone(world):
    east, west = world.replicas["east"], gateway_key("west")
    importer = east.peerd.federation._importer
    assert importer.resource_count(west) > 3
    world.unlink("east", "west")
    await until(world, lambda: importer.resource_count(west) == 3, 10, "some imports are withdrawn")
    must(STATUS, east.peer_state("west") is None, "an unlinked peer is still in the peer table")


@scenario("unlink in batches", "the imports are withdrawn in batches, and the Gateway is removed last")
async def _(world):
    with _one_by_one(world.replicas["east"]):
        await _half_gone(world)
        await world.pass_time(10)


@scenario("new link during an unlink", "the new link starts only after all old imports are withdrawn")
async def _(world):
    east = world.replicas["east"]
    with _one_by_one(east):
        await _half_gone(world)
        world.link("east", "west", EXPIRY)
        world.scale("west", "web", 3)
        await world.pass_time(1)
        must(STATUS, east.peer_state("west") is None, "the new link started before the old one was gone")
        await world.pass_time(10)
    await _live(world)


@scenario("crash during an unlink", "after a crash during an unlink, the remaining imports are never served")
async def _(world):
    east = world.replicas["east"]
    with _one_by_one(east):
        await _half_gone(world)
        await world.pass_time(LAG)
        await east.crash()
    await east.start()
    must(LIVENESS, not any("west" in each for each in east.versions()[ADDRESS]), "old imports are served")


# -- flat networks ---------------------------------------------------------------------------------------


def _set_networks(world, networks):
    for name, network in networks.items():
        world.clusters[name].network = network
        world.clusters[name].apply(objects.system(network))
    for name in networks:
        for viewer in networks:
            world.truth.rerouted(viewer, name, world.loop.time())
        world.reroute(name)


@scenario("lies on a flat network", "peerd checks each imported workload and refuses the invalid ones")
async def _(world):
    east, west = world.replicas["east"], world.replicas["west"]
    for name in world.clusters:
        for service in ("web", "pay"):
            world.scale(name, service, 0)
    await world.quiesce()
    networks = {name: each.network for name, each in world.clusters.items()}
    _set_networks(world, dict.fromkeys(networks, "flat"))
    await world.pass_time(10)
    await _live(world)
    liar = start_lying(world, FLAT_LIES, west, east, Random(1))
    await until(world, lambda: liar.arrived_once, 60, "the lie arrives")
    await world.pass_time(_SOON)
    refused = dict(imports(east, "west").refused)
    for name, lie in liar.names.items():
        reasons = [reason for each, reason in refused.items() if name[:80] in each]
        must(REFUSAL, any(lie.reason in each for each in reasons), f"not refused: {lie.title}; {reasons}")
    must(REFUSAL, _is_live(world), f"a lie ended the connection: {last_error(east, 'west')}")
    stop_lying(world, liar, west, east)
    _set_networks(world, networks)
    await world.pass_time(10)
