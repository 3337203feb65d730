"""Bugs in peerd that the simulation found. Each scenario says what was wrong."""

from peerd.model.resource import ADDRESS
from peerd.peering.core.session import PeerState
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


@scenario("the first of two speaks", "what lacked the second was sent as any other change", a=1, b=1, c=1)
async def _(world):
    a = world.replicas["a"]
    cut(world, "a", "c")
    await restart_without_disk(a)
    await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 60, "the first has spoken")
    await world.pass_time(20)
    assert a.peer_state("c") is not PeerState.LIVE, "and the second has not"
    snapshot = a.peerd.snapshot()
    assert snapshot.withheld > 0
    assert snapshot.withheld_for == ("istio-system/peer-c",), "log and metric name it (decision D13)"
    mend(world, "a", "c")


@scenario("ours goes, theirs may be", "a global name went with our Service, though a peer had one", a=1, b=1)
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


@scenario("a first sync is cut short", "what a crash left of it was taken for all there was", a=1, b=1)
async def _(world):
    a = world.replicas["a"]
    await restart_without_disk(a)
    await until(world, lambda: imports(a, "b").info is not None, 20, "PeerInfo comes", step=0.001)
    cut(world, "b", "a")  # the PeerInfo has arrived, but the services have not
    await world.pass_time(10)  # long enough to save the PeerInfo
    assert a.peer_state("b") is PeerState.SYNCING
    await a.crash()
    await a.start()
    assert imports(a, "b").info is not None, "the crash left something of it"
    assert not imports(a, "b").services
    await world.pass_time(10)
    mend(world, "b", "a")


@scenario(
    "members that came meanwhile",
    "a ztunnel on demand that resumed was not sent what its services had got",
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

    await until(world, lambda: members() - before, 60, "the service has got another member")
    assert not any(has(world, "zo-east", name) for name in members()), "while nobody asked"
    mend(world, "east", "zo-east")
    await until(world, lambda: all(has(world, "zo-east", name) for name in members()), 30, "it is sent")


@scenario("two replicas", "they opened streams as one, and displaced each other for ever", east=2, west=2)
async def _(world):
    world.scale("west", "web", 5)
    await world.pass_time(60)
    for replica in world.clusters["east"].replicas:
        assert replica.peer_state("west") is PeerState.LIVE


@scenario("somebody else answers", "at a peer's address, and that kept the peer's imports fresh")
async def _(world):
    east = world.replicas["east"]
    world.put_service("west", "cart", GLOBAL)
    await world.quiesce()
    world.mirror("east", "west", says_so=False)
    await until(world, lambda: east.peer_state("west") is PeerState.SELF, 60, "it is itself")
    await world.pass_time(100)  # the validators check that nothing stays fresh
    world.unmirror("east")


@scenario(
    "an expiry in the middle of a sync", "what was offered was gone, and the peer stayed empty for good"
)
async def expiry_in_a_sync(world):
    east = world.replicas["east"]
    alive_at = await until_heard(world, "east", "west")
    cut(world, "west", "east")
    await world.pass_time(EXPIRY - 20)  # before the missing heartbeats are noticed
    drop(world, "east", "west")
    mend(world, "west", "east")
    syncing = lambda: east.peer_state("west") is PeerState.SYNCING  # noqa: E731
    await until(world, syncing, 20, "it is dialled again", step=0.001)
    cut(world, "west", "east")  # west has received the request, and its answer is delayed
    assert world.loop.time() < alive_at + EXPIRY, "the sync begins before the expiry"
    await world.pass_time(alive_at + EXPIRY + 5 - world.loop.time())
    assert syncing(), "and is not over after it"
    mend(world, "west", "east")


@scenario("answers that waited", "in the socket of a paused process counted as fresh signs of life")
async def answers_that_waited(world):
    east, peers = world.replicas["east"], world.validators.peers
    before = peers.asked("east", "west")
    await until(world, lambda: peers.asked("east", "west") != before, 20, "east asks", step=0.001)
    asked = world.loop.time()
    world.loop.pause(east.process)
    await world.pass_time(1)
    assert peers.answered("east", "west") > asked, "the answer is there"
    assert peers.last_alive("east", "west") <= asked, "and nobody reads it"
    cut(world, "west", "east")
    cut(world, "east", "west")
    await world.pass_time(43)
    world.loop.resume(east.process)
    east.disturbed_at = world.loop.time()
    await world.pass_time(20)
    mend(world, "west", "east")
    mend(world, "east", "west")


@scenario("somebody listens again", "and a peer that had expired became merely stale")
async def somebody_listens_again(world):
    east = world.replicas["east"]
    cut(world, "west", "east")
    await world.pass_time(EXPIRY + 60)
    mend(world, "west", "east")
    assert east.peer_state("west") is PeerState.EXPIRED
    await until(world, lambda: dialled(world, "east", "west"), 90, "it is reached", step=0.001)
    cut(world, "west", "east")
    await world.pass_time(40)
    assert east.peer_state("west") is PeerState.SYNCING, "and answers nothing"
    mend(world, "west", "east")


@scenario(
    "a replica that wakes up",
    "the validator's mistake: a ztunnel that moves to it is told of nothing that it has not seen yet (seed"
    " 654145)",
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
    await until(world, lambda: not has(world, "zt-west", pod), 5, "it has what the other knows", step=0.001)
    await until(world, lambda: has(world, "zt-west", pod), 2, "and soon the rest", step=0.001)
    await first.start()


@scenario("domains of others", "their global names were taken for nobody's once the disk was lost", a=1, b=1)
async def _(world):
    a = world.replicas["a"]
    world.join("a", "green")
    await world.quiesce()
    cut(world, "a", "b")
    await restart_without_disk(a)
    await world.pass_time(15)
    assert a.peer_state("b") is not PeerState.LIVE
    assert has(world, "zt-a", _WEB), "nobody said that it is gone"
    mend(world, "a", "b")


@scenario(
    "what a neighbour tells", "the ports of its endpoints followed what others had told it", a=1, b=1, c=1
)
async def ports_of_neighbours(world):
    world.unlink("c", "a")  # c imports `web` only from b, but b also imports it from a
    _share_network(world, "b", "c")
    await world.quiesce()
    assert has(world, "zt-c", "autogenflat.b.shop.web")


@scenario("an old neighbour", "who did not know Workloads was never in sync", a=1, b=1)
async def old_neighbour(world):
    chaos, a = Chaos(world), world.replicas["a"]
    _share_network(world, "a", "b")
    await world.quiesce()
    assert has(world, "zt-a", "autogenflat.b.shop.web")
    for old in (True, False):
        await change_version(chaos, world.clusters["b"], 0.5)
        await chaos.heal()
        await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 90, "it has spoken")
        await world.quiesce()
        assert has(world, "zt-a", "autogenflat.b.shop.web") is not old, "what it does not know is gone"


@scenario("another view", "a peer that left the network was told revisions of this epoch again", a=1, b=1)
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
    await world.pass_time(15)  # its own names are saved
    a.disk.trouble(full=True)
    await a.crash()
    mend(world, "a", "b")
    await a.start()
    await until(world, lambda: a.peer_state("b") is PeerState.LIVE, 60, "the peer has spoken")
    await world.pass_time(20)
    assert has(world, "zt-a", "shop/cart.shop.mesh.internal"), "nobody said that it is gone"
    a.disk.mend()
