"""Scenarios with faulty disks. Random seeds cause the same faults, but seldom at such critical moments."""

from tests.simulation.disk_checks import EVENTS
from tests.simulation.scenarios import has, scenario, until
from tests.simulation.truth import GLOBAL

_CART = "shop/cart.shop.mesh.internal"


@scenario("slow disk", "all changes waited until the address of a new name was on disk")
async def slow_disk(world):
    east = world.replicas["east"]
    east.disk.slow = 30.0
    world.put_service("east", "cart", GLOBAL)
    await world.pass_time(2)
    world.scale("east", "web", 4)  # east's ztunnel must receive this change within 2 s
    await world.pass_time(10)
    assert not has(world, "zt-east", _CART), "an address must not be sent before it is on disk"
    await until(world, lambda: has(world, "zt-east", _CART), 60, "the ztunnel gets the new name")
    east.disk.mend()


@scenario("a full disk", "the error about unsaved addresses was logged again at every change")
async def full_disk(world):
    east = world.replicas["east"]
    east.disk.trouble(full=True)
    world.put_service("east", "cart", GLOBAL)
    for count in range(3, 9):
        world.scale("east", "web", count)
        world.scale("west", "web", count)
        await world.pass_time(5)
    logged = [line for line in world.history.lines if any(event in line for event in EVENTS.values())]
    assert len(logged) == 2, "one error is logged for imports and one for addresses"
    assert not has(world, "zt-east", _CART)
    await _restart(world, east)
    await world.pass_time(5)
    east.disk.mend()
    await until(world, lambda: has(world, "zt-east", _CART), 20, "the ztunnel gets the new name")


@scenario("power is lost", "clients received an address that was not yet on disk")
async def power_is_lost(world):
    for number in range(8):
        await _new_name(world, number)
        await _restart(world, world.replicas["east"], silently=True)
        await world.pass_time(45)  # long enough for east's ztunnel to notice the power loss


@scenario("half of the writes fail", "a failed flush was not retried")
async def failing_disk(world):
    east = world.replicas["east"]
    for number in range(6):
        east.disk.trouble(failing=True)
        await _new_name(world, number)
        east.disk.mend()
        await _restart(world, east, silently=True)
        await world.pass_time(45)  # long enough for east's ztunnel to notice the power loss


async def _new_name(world, number):
    world.put_service("east", f"new{number}", GLOBAL)
    name = f"shop/new{number}.shop.mesh.internal"
    await until(world, lambda: has(world, "zt-east", name), 120, "the ztunnel gets the new name")


async def _restart(world, replica, *, silently=False):
    await replica.crash(silently=silently)
    world.validators.ended(replica)
    await replica.start()
