"""Scenarios about calls: clusters die, ports are blocked, and links flap or lose packets."""

from peerd.derive.workloads.endpoints import ports_in
from peerd.model.address import Workload
from tests.simulation.call_checks import BACK_WITHIN, LEFT_WITHIN, PODS_LEFT_WITHIN
from tests.simulation.guarantees import DEAD_PATHS, HEALTHY_PATHS, LAST_PATH, SHARES
from tests.simulation.scenarios import cut, mend, must, restart_without_disk, scenario, until, ztunnel
from tests.simulation.share_checks import are_near, shares
from tests.simulation.truth import GLOBAL, Steering

THREE = {"east": 1, "west": 1, "north": 1}
NAME = "shop/cart.shop.mesh.internal"
BOTH = {"west", "north"}


def called(world):
    """Return the clusters to which east's ztunnel sends calls for the port that all of them have."""
    return {
        each.cluster_id
        for each in ztunnel(world, "zt-east").addresses.values()
        if isinstance(each, Workload) and 80 in ports_in(each, NAME)
    }


async def serve_elsewhere(world):
    """Only west and north serve the name. They have worked for so long that every check applies."""
    for name in sorted(BOTH):
        world.put_service(name, "cart", GLOBAL)
        world.scale(name, "cart", 2)
        world.link("east", name, 86_400)
    await world.quiesce()
    await world.pass_time(BACK_WITHIN + 2)


async def stays(world, clusters, seconds, guarantee):
    for _ in range(int(seconds * 4)):
        await world.pass_time(0.25)
        must(guarantee, called(world) == clusters, f"calls go to {called(world)}, not to {clusters}")


@scenario("port 15008 is blocked", "calls leave in time, and are back within a minute", **THREE)
async def blocked_port(world):
    await serve_elsewhere(world)
    for fault in ("vanish", "refuse", "vanish", "refuse"):
        world.fabric.blocked["north"] = fault
        await world.pass_time(LEFT_WITHIN[fault])
        await stays(world, {"west"}, 10.3, DEAD_PATHS)
        del world.fabric.blocked["north"]
        await until(world, lambda: called(world) == BOTH, BACK_WITHIN, "north gets calls again")


@scenario("a gateway cannot reach its Pods", "calls leave in time, and are back within a minute", **THREE)
async def unreached_pods(world):
    await serve_elsewhere(world)
    for _ in range(3):
        world.fabric.unreached.add(("north", "cart"))
        await world.pass_time(10)
        await stays(world, {"west"}, 10.3, DEAD_PATHS)
        world.fabric.unreached.clear()
        await until(world, lambda: called(world) == BOTH, BACK_WITHIN, "north gets calls again")


@scenario("every gateway is dead", "the name keeps its paths, because the probes may be blocked", **THREE)
async def all_blocked(world):
    await serve_elsewhere(world)
    world.fabric.blocked |= {"west": "refuse", "north": "vanish"}
    await world.pass_time(6)
    await stays(world, BOTH, 20, LAST_PATH)
    world.fabric.blocked.clear()


@scenario("only a peer's peerd is away", "the peer keeps its calls, also when it is stale", **THREE)
async def control_plane_away(world):
    await serve_elsewhere(world)
    await world.replicas["north"].stop()
    await stays(world, BOTH, 120, HEALTHY_PATHS)
    await world.replicas["north"].start()


@scenario("a link flaps", "calls stay away until it is stable, if another peer can carry them", **THREE)
async def flapping(world):
    await serve_elsewhere(world)
    world.scale("west", "cart", 4)
    await world.quiesce()
    for _ in range(8):
        world.fabric.blocked["north"] = "refuse"
        await world.pass_time(2)
        await stays(world, {"west"}, 2, DEAD_PATHS)
        del world.fabric.blocked["north"]
        await stays(world, {"west"}, 12, DEAD_PATHS)


@scenario("1 % loss and 200 ms delay", "no cluster is dropped in ten minutes", **THREE)
async def lossy(world):
    await serve_elsewhere(world)
    world.fabric.lossy["north"] = 0.2, 0.01
    await stays(world, BOTH, 600, HEALTHY_PATHS)


@scenario("peerd restarts as a cluster dies", "a ztunnel that resumes does not keep the dead ways", **THREE)
async def restart_at_the_fault(world):
    await serve_elsewhere(world)
    client = ztunnel(world, "zt-east")
    world.loop.pause(client.process)
    await world.replicas["east"].stop()
    cut(world, "east", "north")
    await world.replicas["east"].start()
    await world.pass_time(6)
    world.loop.resume(client.process)
    await world.pass_time(5)
    await stays(world, {"west"}, 10, DEAD_PATHS)
    mend(world, "east", "north")


@scenario("peerd loses its Pod and its imports", "ztunnels keep calling a peer whose peerd is away", **THREE)
async def lost_pod(world):
    await serve_elsewhere(world)
    await world.replicas["north"].stop()
    await restart_without_disk(world.replicas["east"])
    await stays(world, BOTH, 60, HEALTHY_PATHS)
    await world.replicas["north"].start()


@scenario("a cluster on our network dies", "its Pods decide, not its control plane", **THREE)
async def flat(world):
    for name in THREE:
        world.relabel(name, "shared")
    for name in THREE:
        world.reroute(name)
    await serve_elsewhere(world)
    await world.replicas["north"].stop()
    await stays(world, BOTH, 60, HEALTHY_PATHS)
    world.fabric.blocked["north"] = "vanish"
    await world.pass_time(PODS_LEFT_WITHIN / 2)
    await stays(world, {"west"}, 20, DEAD_PATHS)
    del world.fabric.blocked["north"]
    await until(world, lambda: called(world) == BOTH, BACK_WITHIN, "north gets calls again")
    await world.replicas["north"].start()


@scenario("a service has weights", "its shares follow a fault and too few Pods, and outlive peerd", **THREE)
async def weights(world):
    async def expect(seconds, **expected):
        await world.pass_time(seconds)
        seen = shares(ztunnel(world, "zt-east"), "east-net", "web.shop.mesh.internal")
        must(SHARES, are_near(seen, expected), f"the shares are {seen}, not {expected}")

    world.steer("east", "web", Steering({"east": 20, "west": 30, "north": 50}, min_ready=2))
    await expect(1, east=0.2, west=0.3, north=0.5)
    world.fabric.blocked["north"] = "vanish"
    await expect(LEFT_WITHIN["vanish"], east=0.4, west=0.6)
    world.scale("west", "web", 1)
    await expect(2, east=0.7, west=0.3)
    del world.fabric.blocked["north"]
    world.scale("west", "web", 6)
    await expect(30, east=0.2, west=0.3, north=0.5)
    await world.replicas["east"].stop()
    await world.replicas["east"].start()
    for _ in range(20):
        await expect(0.5, east=0.2, west=0.3, north=0.5)
