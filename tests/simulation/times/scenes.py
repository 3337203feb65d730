"""Draws a history from a seed: a mesh, the recent past of west, a fault of north, and a bystander's trouble.

East calls the Services s0, s1 and so on in the namespace `shop`. South has no Pod of these. It serves only
the bystanders: the Service `shop/other`, and those of the namespace `blog`.
"""

import asyncio
from itertools import cycle, islice
from random import Random
from typing import NamedTuple

from tests.simulation.addon.steady import steady_mesh
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH

FEW = 5
PEERS = "west", "north", "south"


class Scene(NamedTuple):
    seed: int
    is_standalone: bool
    waypoints: tuple[str, ...]  # the clusters in which all Services of `shop` share one
    shapes: tuple[tuple[int, int, int], ...]  # the Pods in east, west and north; the Services take turns
    past: str
    pause: int  # seconds from the end of that past to the fault
    fault: str
    trouble: str


# -- what west has been through --------------------------------------------------------------------------


async def _nothing(_mesh):
    pass


async def _away(mesh):
    await mesh.cut("west", 50)


async def _flapped(mesh):
    for pause in (20, 20, 0):
        await mesh.cut("west", 32)
        await mesh.wait(pause)


PASTS = {"steady": _nothing, "away": _away, "flapped": _flapped}


# -- faults; each is called again to end it --------------------------------------------------------------


def _block(how, *peers):
    def switch(mesh, *, on):
        for peer in peers:
            mesh.fabric.blocked[peer] = how if on else ""

    return switch


def _drain(mesh, *, on):
    mesh.world.drain("east", "north", "100" if on else "0")


def _stop_waypoint(mesh, *, on):
    mesh.world.set_waypoint("north", ready=0 if on else 2)


FAULTS = {
    "north vanishes": _block("vanish", "north"),
    "north refuses": _block("refuse", "north"),
    "north is drained": _drain,
    "both vanish": _block("vanish", "north", "west"),
    "north's waypoint stops": _stop_waypoint,
}


# -- the troubles of bystanders; each lasts until it is cancelled ----------------------------------------


async def _slow_peer(mesh):
    mesh.fabric.queued["south"] = 1.0


async def _flapping_peer(mesh):
    while True:
        await mesh.cut("south", 12)
        await asyncio.sleep(25)


def _crashing(*names):
    async def crash(mesh):
        """Their ready Pods take no connections for most of each minute."""
        broken = {(peer, name) for peer in PEERS for name in names}
        while True:
            mesh.fabric.unreached |= broken
            await asyncio.sleep(37)
            mesh.fabric.unreached -= broken
            await asyncio.sleep(23)

    return crash


TROUBLES = {
    "a slow peer": _slow_peer,
    "a flapping peer": _flapping_peer,
    "a crashing namespace": _crashing("b0", "b1", "b2"),
    "a crashing Service": _crashing("other"),
}


def scene_of(seed):
    """Every second seed is standalone."""
    random = Random(f"{seed}/times")
    waypoints = random.choice([(), (), ("west", "north"), ("east", "west", "north")])
    shapes = [
        (random.choice((0, 0, 0, 1, 2)), random.choice((0, 1, 2, 2, 2)), random.choice((1, 2, 2, 3)))
        for _ in range(random.choice((1, 1, 2, FEW)))
    ]
    faults = [name for name, switch in FAULTS.items() if waypoints or switch is not _stop_waypoint]
    return Scene(
        seed,
        bool(seed % 2),
        waypoints,
        tuple(shapes),
        random.choice(list(PASTS)),
        random.randint(3, 20),
        random.choice(faults),
        random.choice(list(TROUBLES)),
    )


def mesh_of(scene, count):
    """Return the context manager of a calm mesh with *count* Services in `shop`."""
    shapes = islice(cycle(scene.shapes), count)
    return steady_mesh(
        [dict(zip(("east", *PEERS), (*pods, 0), strict=True)) for pods in shapes],
        waypoints=scene.waypoints,
        is_standalone=scene.is_standalone,
        prepare=lambda world: _add_bystanders(world, max(3, count // 10)),
        seed=str(scene.seed),
        calm_seconds=35 + count // 4,  # until each Service has its status
    )


def _add_bystanders(world, count):
    services = [("shop", "other"), *(("blog", f"b{number}") for number in range(count))]
    for place, (name, cluster) in enumerate(world.clusters.items(), 1):
        cluster.apply(objects.namespace("blog", IN_MESH))
        for number, (namespace, app) in enumerate(services):
            host = f"{number // 250}.{number % 250 + 1}"
            cluster.apply(
                objects.service(app, BY_RULE, namespace=namespace, ports=(HTTP,), clusterIP=f"10.97.{host}")
            )
            if name in PEERS:
                options = {"namespace": namespace, "node": "node-1", "account": f"{app}-{name}"}
                cluster.apply(objects.pod(app, app, f"10.{100 + place}.{host}", **options))
