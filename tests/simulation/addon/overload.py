"""Gateways that answer late once they get more than their usual calls and some reserve."""

import asyncio
from collections import Counter

from tests.simulation.addon.oracle import exported_pods

_STEP = 0.5  # seconds
_LONGEST_QUEUE = 5.0  # seconds; no probe waits that long


async def limit_gateways(world, cluster, reserve):
    """Until cancelled, queue the calls of *cluster* above *reserve* times a gateway's present load."""
    usual, queued = _loads(world, cluster), world.fabric.queued
    try:
        while True:
            await asyncio.sleep(_STEP)
            loads = _loads(world, cluster)
            for peer, load in usual.items():
                excess = loads[peer] / (reserve * load) - 1
                queued[peer] = min(_LONGEST_QUEUE, max(0.0, queued[peer] + _STEP * excess))
    finally:
        queued.clear()


def _loads(world, cluster):
    """Return each peer's calls, if each ordinary name gets one, and all Pods that istiod has share it."""
    names, loads = {}, Counter()
    for route in world.validators.routes(cluster):
        if not route.is_synthetic and (pods := exported_pods(world.truth, route.peer, route.name)):
            names.setdefault(route.name, Counter())[route.peer] = pods
    for name, peers in names.items():
        total = peers.total() + exported_pods(world.truth, cluster.name, name)
        loads.update({peer: pods / total for peer, pods in peers.items()})
    return loads
