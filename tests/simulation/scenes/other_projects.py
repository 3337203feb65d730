"""Bugs that were reported in other projects, and that peerd must not have."""

from peerd.model.federation import PeerState
from peerd.model.resource import DELTA_METHOD
from tests.simulation.scenarios import EXPIRY, cut, data_stream, dialled, has, mend, scenario, until
from tests.simulation.truth import GLOBAL, LOCAL


def _new_service(world):
    world.put_service("west", "cart", GLOBAL)
    world.scale("west", "cart", 1)


async def _arrives(world, within, what):
    await until(world, lambda: has(world, "zt-east", "autogen.west.shop.cart"), within, what)


@scenario("Consul #22868", "a peering stayed ACTIVE without heartbeats; its catalogue stayed stale for ever")
async def _(world):
    cut(world, "west", "east")
    east = world.replicas["east"]
    await until(world, lambda: east.peer_state("west") is not PeerState.LIVE, 50, "west is no longer live")
    _new_service(world)
    await world.pass_time(30)
    mend(world, "west", "east")
    await _arrives(world, 90, "the link recovers and the new service arrives")


@scenario("Consul #15052", "peering worked on the leader only; others answered with errors", east=2, west=1)
async def _(world):
    await world.replicas["east"].crash()
    _new_service(world)
    await _arrives(world, 60, "the other replica imports the new service")
    await world.replicas["east"].start()


@scenario(
    "Kuma #9455", "when one zone disconnected, others saw its resources deleted for seconds", a=1, b=1, c=1
)
async def _(world):
    await world.replicas["b"].crash()
    await world.pass_time(40)
    assert has(world, "zt-a", "autogen.b.shop.web")
    assert has(world, "zt-c", "autogen.b.shop.web")
    await world.replicas["b"].start()


@scenario("Kuma #10463", "one rejected resource blocked all resources of its type until a restart")
async def _(world):
    importer = world.replicas["east"].peerd.federation._importer
    real, refused = importer.put, []

    def picky(key, type_url, puts):
        wanted = [put for put in puts if put.name != "shop/web"]
        now_refused = {put.name: "the webhook says no" for put in puts if put.name == "shop/web"}
        refused.extend(now_refused)
        return real(key, type_url, wanted) | now_refused

    importer.put = picky
    world.next_generation("west", "web")
    _new_service(world)
    await _arrives(world, 60, "the other services are still imported")
    assert refused, "the test must refuse one resource"
    importer.put = real
    world.next_generation("west", "web")


@scenario("Kuma #3545", "sync stopped silently while health checks passed; a restart helped")
async def _(world):
    data_stream(world, "east", "west").lose()  # only on west's side: heartbeats continue
    await world.pass_time(5)
    assert world.replicas["east"].peer_state("west") is PeerState.LIVE, "east cannot notice the loss yet"
    _new_service(world)
    await _arrives(world, 120, "east notices the lost stream and imports the new service")


@scenario(
    "Kuma #13624", "a zone's stream hung after a network change, and the control plane called it online"
)
async def _(world):
    (connection,) = dialled(world, "east", "west")
    connection.vanish("west")  # east does not notice the loss
    await world.pass_time(5)
    assert world.replicas["east"].peer_state("west") is PeerState.LIVE, "east cannot notice the loss yet"
    _new_service(world)
    await _arrives(world, 120, "a new stream replaces the dead one and brings the new service")


@scenario("Cilium #23823", "a restarting agent dropped the backends of global services for a moment")
async def _(world):
    east = world.replicas["east"]
    cut(world, "east", "west")
    await east.stop()
    await east.start()
    await world.pass_time(20)
    assert east.peer_state("west") is not PeerState.LIVE, "east cannot reach west"
    assert has(world, "zt-east", "autogen.west.shop.web")
    mend(world, "east", "west")


@scenario("Cilium #45441", "backends deleted while an agent was down stayed for ever after its restart")
async def _(world):
    await world.replicas["east"].stop()
    world.delete_service("west", "web")
    world.scale("west", "pay", 0)
    await world.replicas["east"].start()
    await until(world, lambda: not has(world, "zt-east", "autogen.west"), 60, "the endpoints are removed")


@scenario("Cilium #37333", "the data of a removed cluster stayed for ever")
async def _(world):
    await world.replicas["west"].crash(silently=True)
    await world.pass_time(EXPIRY - 5)
    assert has(world, "zt-east", "autogen.west.shop.web"), "imports must stay until the peer expires"
    await until(world, lambda: not has(world, "zt-east", "autogen.west"), 60, "the imports expire")
    await world.replicas["west"].start()


@scenario("Linkerd #12608", "10,000 Pods in a remote cluster took the local control plane down")
async def _(world):
    deliver, sizes = world.fabric.delivered, []

    def count(parcel):
        deliver(parcel)
        if parcel[:3] == ("west", "east", DELTA_METHOD):
            sizes.append(len(parcel.message))

    world.fabric.delivered = count
    for number in (100, 400, 50, 500):
        world.scale("west", "web", number)
        await world.pass_time(3)
    await world.quiesce()
    assert 0 < sum(sizes) < 20_000, "a summary does not grow with the Pods"


@scenario("Linkerd #11480", "proxies kept using deleted endpoints")
async def _(world):
    east = world.replicas["east"]
    await east.crash(silently=True)  # the ztunnel does not notice that its stream is dead
    world.scale("west", "web", 0)
    await east.start()
    assert world.fabric.of("zt-east"), "the ztunnel's dead connection must still be open"
    await until(world, lambda: not has(world, "zt-east", "autogen.west.shop.web"), 120, "the removal arrives")


@scenario("Linkerd #10635", "the gateway's load balancer got another address; mirrors led to the old one")
async def _(world):
    east = world.replicas["east"]
    world.move("west")
    world.scale("west", "web", 5)
    await world.pass_time(20)
    assert east.peer_state("west") is not PeerState.LIVE, "the old address must be unreachable"
    world.reroute("west")
    await until(world, lambda: east.peer_state("west") is PeerState.LIVE, 90, "west is live again")


@scenario(
    "Skupper #2504",
    "a restarting controller pushed partial state: all but one listener vanished",
    a=1,
    b=1,
    c=1,
)
async def _(world):
    a = world.replicas["a"]
    await a.crash()
    a.lose_disk()
    cut(world, "c", "a")  # `a` still receives messages from `b`, but not from `c`
    await a.start()
    await world.pass_time(30)
    assert a.peer_state("b") is PeerState.LIVE
    assert a.peer_state("c") is not PeerState.LIVE
    assert has(world, "zt-a", "autogen.c.shop.web"), "the endpoint must stay until c has answered"
    mend(world, "c", "a")


# -- Submariner's Lighthouse: data became old while its agent was down -----------------------------------


def _while_down(name, what, change):
    @scenario(f"Lighthouse: {name}", what)
    async def _(world):
        await world.replicas["east"].stop()
        change(world)
        await world.pass_time(5)
        await world.replicas["east"].start()


def _renamed(world):
    world.delete_service("west", "web")
    world.put_service("west", "cart", GLOBAL)
    world.scale("west", "cart", 2)


def _replaced(world):
    world.scale("west", "web", 0)
    world.scale("west", "web", 2)


_STALE = "an object that was removed while the agent was down stayed after its restart"
_while_down("a service is deleted", _STALE, lambda world: world.delete_service("east", "web"))
_while_down("an export is deleted", _STALE, lambda world: world.delete_service("west", "web"))
_while_down("an export is taken back", _STALE, lambda world: world.put_service("west", "web", LOCAL))
_while_down("an export gets another name", _STALE, _renamed)
_while_down("ports change", "the old ports stayed", lambda world: world.next_generation("west", "web"))
_while_down("endpoints go", _STALE, lambda world: world.scale("west", "web", 0))
_while_down("endpoints are replaced", "old and new endpoints were both served", _replaced)
_while_down("a cluster leaves", _STALE, lambda world: world.unlink("east", "west"))
