"""Plays a scene once, and records what leaves peerd: the endpoints for the proxies, and the statuses."""

import asyncio
from collections import Counter, defaultdict
from contextlib import AsyncExitStack
from dataclasses import dataclass, field

from peerd.model.address import Workload, WorkloadStatus
from peerd.transport.tasks import cancel_all
from tests.simulation.clients import SimZtunnel
from tests.simulation.network import Host, SimChannel
from tests.simulation.replica import XDS_PORT
from tests.simulation.times.scenes import FAULTS, PASTS, PEERS, TROUBLES, mesh_of

_FEW_SECONDS = 70  # for which a fault lasts in the first run; west is stable by then
_MOST_SECONDS = 240  # for which a later run waits for the same results
_STILL_SECONDS = 10  # for which it then goes on, in case they do not last
_LEAD_SECONDS = 10  # a trouble begins so long before the past of west
BEFORE, DURING, AFTER = "before the fault", "during the fault", "after the fault"


@dataclass
class Run:
    """Times are seconds since the fault began. Services are named by their numbers."""

    left: dict = field(default_factory=dict)  # by Service: when north last lost its endpoints
    red: dict = field(default_factory=dict)  # by Service and type: when a condition last became False
    ends: dict = field(default_factory=dict)  # by phase and Service: the endpoints in each cluster

    def spread(self, shapes, count):
        """Return a run in which each of *count* Services fares as the first one with its shape did."""
        twins = [(number, number % shapes) for number in range(count)]
        return Run(
            {number: self.left[twin] for number, twin in twins if twin in self.left},
            {
                (number, kind): at
                for number, twin in twins
                for (to, kind), at in self.red.items()
                if to == twin
            },
            {
                phase: {number: ends[twin] for number, twin in twins if twin in ends}
                for phase, ends in self.ends.items()
            },
        )


async def play(scene, count, *, is_troubled, like=None, only_leaves=False):
    """A phase ends once it has the results of the run *like*. *only_leaves* ends when calls have left."""

    async def follow_fault():
        had_north = _with_north(endpoints())
        for second in range(1, (_MOST_SECONDS if like else _FEW_SECONDS) + 1):
            await mesh.wait(1)
            run.left = {to: run.left.get(to, second) for to in had_north - _with_north(endpoints())}
            run.red = {to: run.red.get(to, second) for to in _false_conditions(mesh)}
            has_left = like and like.left.keys() & had_north <= run.left.keys()
            if has_left and (
                only_leaves or (like.red.keys() <= run.red.keys() and endpoints() == like.ends[DURING])
            ):
                return

    async def end(phase):
        await mesh.wait(_STILL_SECONDS)
        run.ends[phase] = endpoints()

    run = Run()
    async with mesh_of(scene, count) as mesh, AsyncExitStack() as stack:
        endpoints = _ForZtunnel(mesh).read if scene.is_standalone else _ForIstiod(mesh).read
        await end(BEFORE)
        if is_troubled:
            stack.push_async_callback(cancel_all, asyncio.create_task(TROUBLES[scene.trouble](mesh)))
        await mesh.wait(_LEAD_SECONDS)
        await PASTS[scene.past](mesh)
        await mesh.wait(scene.pause)
        FAULTS[scene.fault](mesh, on=True)
        await follow_fault()
        if only_leaves:  # if two peers die, others may have left for the moment between their verdicts
            run.left = {to: at for to, at in run.left.items() if to in like.left}
        else:
            await end(DURING)
            FAULTS[scene.fault](mesh, on=False)
            for _ in range(_MOST_SECONDS):
                await mesh.wait(1)
                # Until both are stable, calls may still leave one for the other.
                if endpoints() == run.ends[BEFORE] and mesh.link("west") == mesh.link("north") == "Reached":
                    break
            await end(AFTER)
    return run


def _with_north(endpoints):
    return {number for number, peers in endpoints.items() if peers["north"]}


def _number(name):
    """Return None for a bystander or a waypoint."""
    return int(name[1:]) if name[0] == "s" and name[1:].isdigit() else None


def _false_conditions(mesh):
    return [
        (number, condition["type"].rpartition("/")[2])
        for (_, name), tree in mesh.east.api.objects("Service").items()
        if (number := _number(name)) is not None
        for condition in tree.get("status", {}).get("conditions", ())
        if condition["status"] == "False" and condition["type"].endswith(("/Routed", "/Reachable"))
    ]


class _ForIstiod:
    def __init__(self, mesh):
        self._istiod, self._found = mesh.istiod, None

    def read(self):
        if self._istiod.has_news or self._found is None:
            self._istiod.has_news, self._found = False, defaultdict(Counter)
            for peer in PEERS:
                for name, _ in self._istiod.remotes[peer].endpoints():
                    if (number := _number(name)) is not None:
                        self._found[number][peer] += 1
        return dict(self._found)


class _ForZtunnel:
    """Runs a ztunnel in east."""

    def __init__(self, mesh):
        host, address = Host(mesh.fabric, "ztunnel"), f"{mesh.east.local}:{XDS_PORT}"
        self._ztunnel, self._found = (
            SimZtunnel("ztunnel", "east", lambda: SimChannel(host, address), self),
            None,
        )
        mesh.world.background(self._ztunnel.run())

    def before(self, _client, _response):
        self._found = None

    after = before

    def read(self):
        if self._found is None:
            self._found = defaultdict(Counter)
            for record in self._ztunnel.addresses.values():
                is_called = isinstance(record, Workload) and record.status is WorkloadStatus.HEALTHY
                for entry in record.services if is_called else ():
                    number = _number(entry.service.partition("/")[2].partition(".")[0])
                    if number is not None and entry.service.endswith(".svc.cluster.local"):
                        self._found[number][record.cluster_id] += record.capacity or 1
        return dict(self._found)
