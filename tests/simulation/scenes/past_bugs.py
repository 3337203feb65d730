"""Bugs in peerd that the simulation found. Each scenario says what was wrong."""

from peerd.model.federation import PeerState
from peerd.model.resource import ADDRESS
from tests.simulation.faults import Chaos
from tests.simulation.process_faults import change_version
from tests.simulation.scenarios import (
    EXPIRY,
    cut,
    dialled,
    drop,
    has,
    imports,
    mend,
    restart_without_disk,
    scenario,
    until,
    until_heard,
    ztunnel,
)
from tests.simulation.truth import GLOBAL, LOCAL
from tests.simulation.user_actions import SHARED_NETWORK

_WEB = "shop/web.shop.mesh.internal"


def _share_network(world, *names):
    for name in names:
        world.relabel(name, SHARED_NETWORK)
        world.reroute(name)


@scenario("one of two peers has synced", "services were sent without the second peer's data", a=1, b=1, c=1)
async def _(world):
    a = world.replicas["a"]
    cut(world, "a", "c")
    await restart_without_disk(a)
    await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 60, "the first peer is live")
    await world.pass_time(20)
    assert a.peer_state("c") is not PeerState.LIVE, "the second peer must still be unreachable"
    snapshot = a.peerd.snapshot()
    assert snapshot.withheld > 0
    assert snapshot.withheld_for == ("istio-system/peer-c",), "log and metric must name c (decision D13)"
    mend(world, "a", "c")


@scenario(
    "local Service is deleted before a sync",
    "a global name was removed although a peer still exported it",
    a=1,
    b=1,
)
async def _(world):
    a = world.replicas["a"]
    cut(world, "a", "b")
    await restart_without_disk(a)
    await world.pass_time(15)
    assert a.peer_state("b") is not PeerState.LIVE
    world.put_service("a", "web", LOCAL)
    await world.pass_time(10)
    assert has(world, "zt-a", _WEB)
    mend(world, "a", "b")


@scenario("a first sync is cut short", "after a crash, a partial sync was treated as complete", a=1, b=1)
async def _(world):
    a = world.replicas["a"]
    await restart_without_disk(a)
    await until(world, lambda: imports(a, "b").info is not None, 20, "the PeerInfo arrives", step=0.001)
    cut(world, "b", "a")  # the PeerInfo has arrived, but the services have not
    await world.pass_time(10)  # long enough to save the PeerInfo
    assert a.peer_state("b") is PeerState.SYNCING
    await a.crash()
    await a.start()
    assert imports(a, "b").info is not None, "the PeerInfo must survive the crash"
    assert not imports(a, "b").services
    await world.pass_time(10)
    mend(world, "b", "a")


@scenario(
    "endpoints added while disconnected",
    "after a resume, an on-demand ztunnel did not get the new endpoints of its services",
    on_demand=("east",),
)
async def _(world):
    east = world.replicas["east"]
    cut(world, "east", "zo-east")
    for connection in world.fabric.of("zo-east"):
        connection.drop()
    before = set(east.versions()[ADDRESS])
    world.scale("west", "web", 0)
    world.scale("west", "web", 1)
    world.move("west")
    world.reroute("west")

    def members():
        return {name for name in east.versions()[ADDRESS] if name.startswith("autogen.west.shop.web")}

    await until(world, lambda: members() - before, 60, "the service has a new endpoint")
    assert not any(has(world, "zo-east", name) for name in members()), "the ztunnel is still disconnected"
    mend(world, "east", "zo-east")
    await until(world, lambda: all(has(world, "zo-east", name) for name in members()), 30, "zo-east has it")


@scenario("two replicas", "their streams counted as one and kept replacing each other", east=2, west=2)
async def _(world):
    world.scale("west", "web", 5)
    await world.pass_time(60)
    for replica in world.clusters["east"].replicas:
        assert replica.peer_state("west") is PeerState.LIVE


@scenario(
    "another cluster answers", "answers from another cluster at a peer's address kept its imports fresh"
)
async def _(world):
    east = world.replicas["east"]
    world.put_service("west", "cart", GLOBAL)
    await world.quiesce()
    world.mirror("east", "west", says_so=False)
    await until(world, lambda: east.peer_state("west") is PeerState.SELF, 60, "the link leads to east itself")
    await world.pass_time(100)  # the validators check that the imports from west do not stay fresh
    world.unmirror("east")


@scenario("an expiry in the middle of a sync", "imports expired during a resume and were never sent again")
async def expiry_in_a_sync(world):
    east = world.replicas["east"]
    alive_at = await until_heard(world, "east", "west")
    cut(world, "west", "east")
    await world.pass_time(EXPIRY - 20)  # too short for east to notice that heartbeats are missing
    drop(world, "east", "west")
    await world.pass_time(0.2)  # until then, old answers to heartbeats could still arrive
    mend(world, "west", "east")
    syncing = lambda: east.peer_state("west") is PeerState.SYNCING  # noqa: E731
    await until(world, syncing, 20, "east dials west again", step=0.001)
    cut(world, "west", "east")  # west has received the request, and its answer is delayed
    assert world.loop.time() < alive_at + EXPIRY, "the sync begins before the expiry"
    await world.pass_time(alive_at + EXPIRY + 5 - world.loop.time())
    assert syncing(), "the sync must still be running after the expiry"
    mend(world, "west", "east")


@scenario("old heartbeat answers", "old answers in the socket of a paused process counted as new heartbeats")
async def answers_that_waited(world):
    east, peers = world.replicas["east"], world.validators.peers
    before = peers.asked("east", "west")
    await until(world, lambda: peers.asked("east", "west") != before, 20, "east asks", step=0.001)
    asked = world.loop.time()
    world.loop.pause(east.process)
    await world.pass_time(1)
    assert peers.answered("east", "west") > asked, "the answer must have reached east's host"
    assert peers.last_alive("east", "west") <= asked, "the paused process must not have read the answer"
    cut(world, "west", "east")
    cut(world, "east", "west")
    await world.pass_time(43)
    world.loop.resume(east.process)
    east.disturbed_at = world.loop.time()
    await world.pass_time(20)
    mend(world, "west", "east")
    mend(world, "east", "west")


@scenario("expired peer accepts a connection", "a new connection alone changed an expired peer back to stale")
async def somebody_listens_again(world):
    east = world.replicas["east"]
    cut(world, "west", "east")
    await world.pass_time(EXPIRY + 60)
    mend(world, "west", "east")
    assert east.peer_state("west") is PeerState.EXPIRED
    await until(world, lambda: dialled(world, "east", "west"), 90, "east connects to west", step=0.001)
    cut(world, "west", "east")
    await world.pass_time(40)
    assert east.peer_state("west") is PeerState.SYNCING, "west is connected but must not have answered"
    mend(world, "west", "east")


@scenario(
    "a replica that wakes up",
    "a validator's bug: a replica that lags behind may remove Pods that it has not seen yet (seed 654145)",
    east=1,
    west=2,
)
async def _(world):
    first, second = world.clusters["west"].replicas
    if ztunnel(world, "zt-west").at != first.name:
        first, second = second, first
    world.loop.pause(second.process)
    world.scale("west", "web", 6)
    await world.pass_time(5)
    pod = f"west//Pod/shop/{world.truth.services['west']['web'].pods[-1]}"
    assert has(world, "zt-west", pod)
    await first.stop()
    await world.pass_time(5)
    world.loop.resume(second.process)
    second.disturbed_at = world.loop.time()
    await until(world, lambda: not has(world, "zt-west", pod), 5, "the Pod is removed", step=0.001)
    await until(world, lambda: has(world, "zt-west", pod), 2, "the Pod is back", step=0.001)
    await first.start()


@scenario("names of other segments", "after a disk loss, other segments' global names were removed", a=1, b=1)
async def _(world):
    a = world.replicas["a"]
    world.join("a", "green")
    await world.quiesce()
    cut(world, "a", "b")
    await restart_without_disk(a)
    await world.pass_time(15)
    assert a.peer_state("b") is not PeerState.LIVE
    assert has(world, "zt-a", _WEB), "the name must not be removed"
    mend(world, "a", "b")


@scenario("imports change exports", "the ports that a peer exported depended on its imports", a=1, b=1, c=1)
async def ports_of_neighbours(world):
    world.unlink("c", "a")  # `c` imports `web` only from `b`, but `b` also imports it from `a`
    _share_network(world, "b", "c")
    await world.quiesce()
    assert has(world, "zt-c", "autogenflat.b.shop.web")


@scenario("older peer", "an older peer that does not know Workloads never finished its sync", a=1, b=1)
async def old_neighbour(world):
    chaos, a = Chaos(world), world.replicas["a"]
    _share_network(world, "a", "b")
    await world.quiesce()
    assert has(world, "zt-a", "autogenflat.b.shop.web")
    for old in (True, False):
        await change_version(chaos, world.clusters["b"], 0.5)
        await chaos.heal()
        await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 90, "b is live")
        await world.quiesce()
        assert has(world, "zt-a", "autogenflat.b.shop.web") is not old, "only a new peerd exports its Pods"


@scenario("peer without Pods", "an older peer on our network took all calls, but sent no Pod", a=1, b=1, c=1)
async def old_neighbour_outranks(world):
    chaos = Chaos(world)
    _share_network(world, "a", "b")
    await change_version(chaos, world.clusters["b"], 0.5)
    await chaos.heal()
    world.scale("a", "web", 0)
    await world.quiesce()
    world.drain("a", "c", "100")
    await world.pass_time(5)


@scenario(
    "peer leaves the network", "a peer that left the network got older revisions of the same epoch", a=1, b=1
)
async def another_view(world):
    _share_network(world, "a", "b")
    await world.quiesce()
    for count in (3, 4, 5):  # only peers on the same network receive each of these changes
        world.scale("a", "web", count)
        await world.pass_time(2)
    assert has(world, "zt-b", "autogenflat.a.shop.web")
    world.relabel("b")
    world.reroute("b")


@scenario(
    "a restart on a full disk",
    "after the disk was lost, a peer's name without a recorded address seemed to be gone (seed 300550)",
    a=1,
    b=1,
)
async def _(world):
    a = world.replicas["a"]
    world.put_service("b", "cart", GLOBAL)
    await world.quiesce()
    cut(world, "a", "b")
    await restart_without_disk(a)
    await world.pass_time(15)  # long enough for `a` to save the addresses of its own global names
    a.disk.trouble(full=True)
    await a.crash()
    mend(world, "a", "b")
    await a.start()
    await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 60, "b is live")
    await world.pass_time(20)
    assert has(world, "zt-a", "shop/cart.shop.mesh.internal"), "the name must not be removed"
    a.disk.mend()
