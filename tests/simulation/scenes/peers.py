"""Rare cases of links between clusters.

The scenarios combine every peer state with every event. They also cover addresses, certificates, clocks and
disks.
"""

import msgspec

from peerd.api.envoy.discovery_pb2 import DeltaDiscoveryResponse
from peerd.model.federation import Freshness, PeerState
from peerd.model.resource import ADDRESS, PEER_INFO, digest
from peerd.peering.core.messages import Sync, SyncState, encode_sync
from peerd.peering.core.resources import encode_peer_info
from tests.simulation.cluster import IDENTITY
from tests.simulation.guarantees import (
    BOUNDED_STALENESS,
    LIVENESS,
    NO_PHANTOM_DELETE,
    NO_WORK,
    REFUSAL,
    STATUS,
)
from tests.simulation.lies import LIES, Lie
from tests.simulation.lying import Liar
from tests.simulation.replica import PEER_PORT, gateway_key
from tests.simulation.scenarios import (
    EXPIRY,
    cut,
    dialled,
    drop,
    has,
    last_error,
    mend,
    must,
    restart_without_disk,
    scenario,
    until,
)
from tests.simulation.truth import LOCAL
from tests.support.rigs import clusters as objects

_STRANGER = "spiffe://cluster.local/ns/default/sa/nobody"
_NEVER = 86_400


# -- every state, every event ----------------------------------------------------------------------------

_SILENT = (PeerState.CONNECTING, PeerState.STALE, PeerState.EXPIRED)


async def _shows(world, state, within=100.0):
    east = world.replicas["east"]
    await until(world, lambda: east.peer_state("west") is state, within, f"west is shown as {state.value}")


def _cut_off(world):
    cut(world, "east", "west")
    cut(world, "west", "east")
    drop(world, "east", "west")


def _mend(world):
    mend(world, "east", "west")
    mend(world, "west", "east")


async def _silent(world, state):
    """Bring east's link to west into *state*, while no message gets through."""
    world.link("east", "west", _NEVER if state is PeerState.STALE else EXPIRY)
    _cut_off(world)
    await _shows(world, state, 150)


async def _again(world):
    _mend(world)
    await _shows(world, PeerState.LIVE)


def _edit(world):
    world.move("west")
    world.reroute("west")


@scenario("silent peer is edited", "editing the Gateway of a silent peer does not change the peer's state")
async def _(world):
    for state in _SILENT:
        await _silent(world, state)
        _edit(world)
        await world.pass_time(3)
        must(STATUS, world.replicas["east"].peer_state("west") is state, f"an edit changed the state {state}")
        await _again(world)


@scenario(
    "silent peer becomes a self-link",
    "if an edit points a Gateway at its own cluster, the state shows it at once",
)
async def _(world):
    for state in _SILENT:
        await _silent(world, state)
        world.mirror("east", "west", says_so=True)
        await _shows(world, PeerState.SELF, 3)
        world.unmirror("east")
        await _again(world)


@scenario(
    "silent peer changes its identity", "a silent peer that comes back with a wrong identity is refused"
)
async def _(world):
    for state in _SILENT:
        await _silent(world, state)
        world.clusters["west"].show(_STRANGER)
        _mend(world)
        await _shows(world, PeerState.REFUSED)
        world.clusters["west"].show(IDENTITY)
        await _shows(world, PeerState.LIVE)


@scenario("refused peer", "a peer stays refused after expiry or silence, until its Gateway is edited")
async def _(world):
    east, west = world.replicas["east"], world.clusters["west"]

    def refused():
        return east.peer_state("west") is PeerState.REFUSED

    west.show(_STRANGER)
    drop(world, "east", "west")
    await _shows(world, PeerState.REFUSED)
    await world.pass_time(EXPIRY + 30)
    must(STATUS, refused(), "the peer is no longer shown as refused after its imports expired")
    cut(world, "west", "east")
    await world.pass_time(80)
    must(STATUS, refused(), "the peer is no longer shown as refused after it became silent")
    _edit(world)
    await world.pass_time(3)
    must(STATUS, not refused(), "the peer is still shown as refused after its Gateway was edited")
    west.show(IDENTITY)
    mend(world, "west", "east")
    await _shows(world, PeerState.LIVE)


@scenario("interrupted sync", "a link recovers from a loss, refusal, edit or self-link during a sync")
async def _(world):
    for happens, mended in (
        (lambda: drop(world, "east", "west"), lambda: None),
        (lambda: _edit(world), lambda: None),
        (lambda: world.relabel("west"), lambda: world.reroute("west")),
        (lambda: world.mirror("east", "west", says_so=True), lambda: world.unmirror("east")),
    ):
        world.fabric.link("west", "east").bytes_per_second = 2.0
        drop(world, "east", "west")
        await world.pass_time(0.5)
        await _shows(world, PeerState.SYNCING)
        happens()
        await world.pass_time(5)
        world.fabric.link("west", "east").bytes_per_second = 0.0
        await world.pass_time(20)
        mended()
        await _shows(world, PeerState.LIVE)


@scenario("clock jumps forward", "fresh imports expire when the clock is set far forward")
async def _(world):
    east = world.replicas["east"]
    world.link("east", "west", 3600)
    await world.pass_time(5)
    _cut_off(world)
    await world.pass_time(2)
    assert east.peer_state("west") is PeerState.CONNECTING
    east.set_clock(7200.0)
    await world.pass_time(3)
    must(STATUS, east.peer_state("west") is PeerState.EXPIRED, "the peer is not shown as expired")
    east.set_clock(0.0)
    await _again(world)


@scenario("clock jumps back", "after the clock is set back, imports have an unknown age and count as stale")
async def an_hour_too_early(world):
    east = world.replicas["east"]
    world.link("east", "west", _NEVER)
    await world.pass_time(5)
    _cut_off(world)
    await world.pass_time(2)
    east.set_clock(-3600.0)
    await world.pass_time(8)
    age = east.peerd.federation._importer.freshness(gateway_key("west"))
    must(BOUNDED_STALENESS, age is Freshness.STALE, f"a heartbeat from the future counts as {age.value}")
    east.set_clock(0.0)
    await _again(world)


# -- addresses, certificates, windows --------------------------------------------------------------------


@scenario("the first address is dead", "peerd dials the Gateway's next address in the same round")
async def _(world):
    gateway = objects.remote_gateway(
        gateway_key("west").name,
        world.clusters["west"].network,
        world.new_address("west"),  # nobody listens there
        world.clusters["west"].address,
        labels={"topology.istio.io/cluster": "west"},
        annotations={"peering.peerd.io/expire-after": str(EXPIRY)},
    )
    world.clusters["east"].apply(gateway)
    world.truth.rerouted("east", "west", world.loop.time())
    await world.pass_time(1)
    await _shows(world, PeerState.LIVE, 15)
    world.reroute("west")


@scenario("unknown host name", "the status shows a DNS failure, and the link recovers after a fix")
async def _(world):
    east = world.replicas["east"]
    dialer = east.peerd.federation._connections.dialer
    resolve = dialer.parts.resolve

    async def unknown(_host):
        raise OSError("no such name")

    dialer.parts.resolve = unknown
    _edit(world)
    await world.pass_time(5)
    error = last_error(east, "west")
    must(STATUS, "cannot be resolved" in error, f"unexpected error in the status: {error!r}")
    dialer.parts.resolve = resolve
    _edit(world)


@scenario("no certificate", "a peer without a certificate is refused, and the status gives the reason")
async def _(world):
    server = world.fabric.servers[f"west:{PEER_PORT}"]
    certificate, server.certificate = server.certificate, None
    drop(world, "east", "west")
    await _shows(world, PeerState.REFUSED)
    error = last_error(world.replicas["east"], "west")
    must(STATUS, "showed no certificate" in error, f"unexpected error in the status: {error!r}")
    server.certificate = certificate
    await _shows(world, PeerState.LIVE)


@scenario("a peer that does not read", "peerd drops a peer after 45 s of silence, even if sending is blocked")
async def _(world):
    west, link = world.replicas["west"], world.fabric.link("east", "west")
    window, link.window = link.window, 0
    world.loop.pause(west.process)
    await world.pass_time(70)  # the validators check that west does not stay live
    world.loop.resume(west.process)
    west.disturbed_at = world.loop.time()
    link.window = window


# -- processes and disks ---------------------------------------------------------------------------------


@scenario("cluster is recreated", "a new cluster with the old name is refused once, because of its lineage")
async def recreated_in_a_moment(world):
    west = world.replicas["west"]
    await west.crash()
    world.validators.ended(west)
    world.clusters["west"].new_lineage()
    await west.start()
    await _shows(world, PeerState.REFUSED, 60)


def _of_nothing(response, _info):
    _replace(response, encode_sync(Sync(SyncState.COMPLETE, digest(()))))
    return ""


def _of_the_same_name(response, info):
    _replace(response, encode_peer_info(msgspec.structs.replace(info, cluster="east")).frame)
    return "self"


def _replace(response, frame):
    del response.resources[:]
    response.resources.extend(DeltaDiscoveryResponse.FromString(frame).resources)


@scenario("wrong first PeerInfo", "peerd checks the first PeerInfo of a peer against the peer's Gateway")
async def _(world):
    east, west = world.replicas["east"], world.clusters["west"]
    info = world.replicas["west"].peerd.federation.info
    unnamed = objects.remote_gateway(gateway_key("west").name, west.network, west.address)
    lies = [each for each in LIES if each.type_url == PEER_INFO and not each.reason]
    # Leave out lies about the sync. The sync protocol must notice those, not the check of the PeerInfo.
    lies = [each for each in lies if "sync" not in each.title]
    same = Lie("the viewer's own name", PEER_INFO, _of_the_same_name)
    for lie in (*lies, Lie("no PeerInfo", PEER_INFO, _of_nothing), same):
        await east.crash()
        east.lose_disk()
        if lie is same:
            world.clusters["east"].apply(unnamed)
            world.truth.rerouted("east", "west", world.loop.time())
        liar = world.fabric.tampered["west", "east"] = Liar((lie,), info)
        begun = len(world.history.lines)
        await east.start()
        await until(world, lambda liar=liar: liar.arrived_once, 60, "the lie arrives")
        await world.pass_time(1)
        refused = any("peer-west is refused" in line for line in world.history.lines[begun:])
        must(REFUSAL, refused, f"a lie on the first connection was not refused: {lie.title}")
        del world.fabric.tampered["west", "east"]
        world.reroute("west")
        await _shows(world, PeerState.LIVE)


@scenario("unlinked, and linked again", "unlinking removes all imports at once; a new link brings them back")
async def _(world):
    world.unlink("east", "west")
    await world.pass_time(3)
    must(STATUS, world.replicas["east"].peer_state("west") is None, "an unlinked peer is still shown")
    must(LIVENESS, not has(world, "zt-east", "autogen.west"), "imports remain after the unlink")
    world.link("east", "west", EXPIRY)


@scenario("edited while it was down", "saved imports are dropped if the Gateway now names another network")
async def _(world):
    await world.replicas["east"].stop()
    world.relabel("west")
    world.reroute("west")
    await world.replicas["east"].start()


@scenario("expiry is changed", "changing the expiry of a link does not end its connection")
async def _(world):
    before = dialled(world, "east", "west")
    for expiry in (_NEVER, EXPIRY):
        world.link("east", "west", expiry)
        await world.pass_time(5)
    same = before == dialled(world, "east", "west")
    must(NO_WORK, same, "changing the expiry ended a stream to the peer")


@scenario("withheld on demand", "removals are also withheld in on-demand mode", a=1, b=1, on_demand=("a",))
async def _(world):
    cut(world, "a", "b")
    await restart_without_disk(world.replicas["a"])
    await world.pass_time(15)
    world.put_service("a", "web", LOCAL)
    await world.pass_time(10)  # the validators also check that no empty response is sent
    must(NO_PHANTOM_DELETE, has(world, "zo-a", "shop/web.shop.mesh.internal"), "a name was removed early")
    mend(world, "a", "b")


# -- the cluster's own gateway ---------------------------------------------------------------------------


@scenario("gateway is added", "adding an east-west gateway to a cluster ends no stream to its peers")
async def _(world):
    before = dialled(world, "east", "west")
    world.clusters["east"].apply(objects.eastwest_gateway("192.0.2.250"))
    await world.pass_time(10)
    same = before == dialled(world, "east", "west")
    must(LIVENESS, same, "adding a gateway ended streams to peers")
    world.clusters["east"].apply(objects.gone("Gateway", "istio-system", "eastwest"))


@scenario("a gateway that moved", "peers find a moved gateway at its new address, also after a restart")
async def _(world):
    """Recreate the Service of west's gateway. Connections stay open, and nobody edits the links."""
    west, viewer = world.clusters["west"], world.replicas["east"]

    def gateway():
        return objects.eastwest_gateway(west.address, labels={"istio.io/expose-istiod": str(PEER_PORT)})

    def entered(address):
        return f"NetworkGateway/{west.network}/{address}/15008" in viewer.versions()[ADDRESS]

    def outdated():
        return viewer.peerd.federation.table.row(gateway_key("west")).remote.outdated

    old = west.address
    west.apply(gateway())
    await world.pass_time(20)
    must(NO_WORK, not outdated(), "a correct link is reported as outdated")
    west.move(world.new_address("west"))
    west.apply(gateway())
    world.truth.rerouted("east", "west", world.loop.time())
    await until(world, lambda: entered(west.address) and not entered(old), 10, "the new address is used")
    must(STATUS, old in outdated() and west.address in outdated(), "the link is not reported as outdated")
    await world.pass_time(10)  # long enough for the state to reach the disk
    await viewer.crash()
    await viewer.start()
    must(LIVENESS, entered(west.address), "after a restart, requests go to the old address")
    await _shows(world, PeerState.LIVE)
    world.reroute("west")
    await until(world, lambda: not outdated(), 5, "a corrected link is no longer outdated")
    must(LIVENESS, entered(west.address), "after the link was corrected, the new address is not used")
    west.apply(objects.gone("Gateway", "istio-system", "eastwest"))
