"""Calls survive a bad network while replicas restart, and each check of that notices a broken peerd."""

import asyncio
from functools import partial

import pytest

from peerd.addon.mirror_server.stored_reconnects import StoredReconnects
from peerd.app.federation import Federation
from peerd.model.routing import CallShare, Reason
from peerd.peering.core.dead_connections import DeadConnections
from peerd.probes import loss
from peerd.probes.gateway_checks import GatewayChecks
from peerd.routing.decision import Routing
from tests.simulation import seeds
from tests.simulation.addon import events, rest
from tests.simulation.addon.checks import LONG_EXPIRY
from tests.simulation.guarantees import DEAD_CONNECTIONS, LOSSY_PATHS, REST
from tests.simulation.simulate import scratch
from tests.simulation.truth import TAKEOVER
from tests.simulation.user_actions import NAMES

PODS = (0, 2), (1, 2), (1, 3)
"""In east and west: west is the only path, east has just enough Pods to replace it, and east has too few."""


def populate(world, _random):
    for name, pods in zip(NAMES, PODS, strict=False):
        for cluster, count in zip(world.clusters, pods, strict=True):
            world.put_service(cluster, name, TAKEOVER)
            world.scale(cluster, name, count)
    events.add_twins(world.clusters["east"])
    world.link("east", "west", LONG_EXPIRY)


async def lose(share, chaos, _random):
    events.lose_packets(chaos, "west", share, 60.0)


async def fall_silent(chaos, _random):
    chaos.world.fabric.blocked["west"] = "vanish"
    chaos.later(25.0, chaos.world.fabric.blocked.clear)


FAULTS = {
    "20 %": ("packet loss", partial(lose, 0.2)),
    "35 %": ("packet loss", partial(lose, 0.35)),
    "half": ("packet loss", partial(lose, "half")),
    "2 %": ("little loss", events.little_loss),
    "slow": ("slow gateways", events.slow_gateways),
    "silence": ("dead gateway", fall_silent),
    "firewall": ("forgetful firewall", events.forgetful_firewall),
    "replica": ("unready gateway replica", events.unready_gateway_replica),
}


def play(fault, restarts=(), seed=1):
    """Run one fault alone. *restarts* has pairs of a second, and the replica that is then replaced."""
    name, begin = FAULTS[fault]

    async def replace(world, second, replica):
        await asyncio.sleep(second)
        world.note(replica.name, "is replaced by a new Pod")
        await replica.stop()
        replica.lose_disk()
        await asyncio.sleep(5.0)
        await replica.start()

    async def with_restarts(chaos, random):
        await begin(chaos, random)
        for second, replica in restarts:
            chaos.world.background(replace(chaos.world, second, chaos.world.replicas[replica]))

    plan = seeds.Plan(seed, {"east": 2, "west": 1}, (), (), {}, (), {"east": 1}, lone_fault=name)
    with pytest.MonkeyPatch.context() as patch, scratch() as place:
        patch.setattr(events, "populate", populate)
        patch.setitem(seeds.EVENTS, name, (1, with_restarts))
        patch.setattr(rest, "OTHER_WRITES", rest.OTHER_WRITES * (1 + len(restarts)))  # each is a fault
        if restarts and (bound := rest.BOUNDS[name]).writes:  # a new writer may word the fault differently
            patch.setitem(rest.BOUNDS, name, bound._replace(writes=bound.writes + 1))
        return seeds.run_plan(seeds.with_gateway_in_west(plan) if fault == "replica" else plan, *place)


@pytest.mark.parametrize(
    ("fault", "restarts", "guarantee"),
    [
        ("20 %", [(30, "east"), (45, "east-2")], LOSSY_PATHS),
        ("silence", [(4, "east"), (14, "east-2")], DEAD_CONNECTIONS),
        ("firewall", [(3, "east")], DEAD_CONNECTIONS),
        ("replica", [(3, "west"), (6, "east")], DEAD_CONNECTIONS),
    ],
)
def test_the_guarantees_hold_while_replicas_are_replaced(fault, restarts, guarantee):
    result = play(fault, restarts)
    assert result.failure is None, result.history.text(result.plan)
    assert result.history.checks[guarantee]


def _takes_delay_for_death(_checks):
    return 25 < asyncio.get_running_loop().time() < 35


@pytest.mark.parametrize(
    ("broken", "fault", "guarantee", "text"),
    [
        (
            (Routing, "_share_among_pools", lambda *_: CallShare(Reason.LOSSY)),
            "half",
            LOSSY_PATHS,
            "has calls",
        ),
        (
            (Routing, "_share_among_pools", lambda *_: CallShare(Reason.LOSSY, 0)),
            "35 %",
            LOSSY_PATHS,
            "has no calls",
        ),
        ((loss, "CLEAN_SECONDS", 10.0), "half", LOSSY_PATHS, "has calls"),
        ((loss, "CLEAN_SECONDS", 150.0), "half", LOSSY_PATHS, "has no calls"),
        ((DeadConnections, "note_silence", lambda *_: None), "firewall", DEAD_CONNECTIONS, ""),
        ((DeadConnections, "note_silence", lambda *_: None), "silence", DEAD_CONNECTIONS, ""),
        ((Federation, "replace_connections", lambda *_, **__: 0), "replica", DEAD_CONNECTIONS, ""),
        ((GatewayChecks, "is_cut", property(_takes_delay_for_death)), "slow", REST, "for 0 causes"),
        ((StoredReconnects, "annotations", lambda *_: {}), "firewall", REST, "2 times for 1 causes"),
    ],
)
def test_a_broken_peerd_is_noticed(broken, fault, guarantee, text, monkeypatch):
    monkeypatch.setattr(*broken)
    failure = play(fault).failure
    assert getattr(failure, "guarantee", None) == guarantee, failure
    assert text in failure.problem
