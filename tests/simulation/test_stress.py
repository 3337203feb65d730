"""Under stress, peerd does less: a judge that counts its work in a mesh with hundreds of Services.

Work is compared with that of one move, in which all calls leave a dead peer. `-s` prints it.
"""

import asyncio
import os

import pytest

from tests.simulation.addon.steady import steady_mesh
from tests.simulation.addon.stress import BusyNode
from tests.simulation.replica import gateway_key
from tests.support.rigs.virtual import virtual

SERVICES = int(os.environ.get("PEERD_TEST_SERVICES", "160"))
IN_PEERS = {"east": 0, "west": 2, "north": 2}
pytestmark = pytest.mark.timeout(1800)


class Verdicts(list):
    """Collects all broken bounds, because starting the mesh costs more than any history."""

    def bound(self, history, work, **most):
        print(f"{history}: {work}")
        self.extend(
            f"{history}: {getattr(work, what):.0f} {what}, not at most {limit:.0f}"
            for what, limit in most.items()
            if getattr(work, what) > limit
        )


@virtual
async def test_slow_gateways_and_a_returning_peer_cause_little_work():
    async def slow(seconds, *peers, **options):
        async with node.starving(*peers, **options):
            await mesh.wait(seconds)
        await mesh.wait(150)
        assert len(mesh.called("west")) == len(mesh.called("north")) == SERVICES

    async def forget():
        mesh.fabric.forgotten["west"] += 1
        await mesh.wait(120)

    async def replace_replicas():
        for replica in mesh.east.replicas:
            await replica.stop()
            replica.lose_disk()
            await replica.start()
            await mesh.wait(40)

    async with steady_mesh([IN_PEERS] * SERVICES, envoys_call=True) as mesh:
        node, verdicts = BusyNode(mesh), Verdicts()
        mesh.fabric.blocked["west"] = "vanish"
        move = await node.work_during(mesh.wait(30))
        assert not mesh.called("west")
        del mesh.fabric.blocked["west"]
        work = await node.work_during(slow(0))
        verdicts.bound(
            "west returns",
            work,
            runs=1.8 * move.runs,
            busiest_events=move.events * 50 / SERVICES,
            reconnects=0,
        )

        await mesh.wait(180)  # until that failure is forgiven
        work = await node.work_during(slow(25, "west", "north", delays=[8]))
        verdicts.bound("both hang", work, runs=move.runs / 10, events=0, reconnects=0, writes=40)

        work = await node.work_during(slow(60, "west", "north"))
        most = {"runs": 4 * move.runs, "events": 3 * move.events, "reconnects": 0, "writes": 80}
        also_status = most | {"runs": 5 * move.runs}  # that calls fail, and work again, is derived too
        verdicts.bound("both are slow", work, late_until=60 + 20, **also_status)

        work = await node.work_during(forget())
        verdicts.bound("a firewall forgets", work, reconnects=node.connections / 2, writes=30)
        assert work.reconnects >= node.connections / 2
        verdicts.bound("peerd rolls", await node.work_during(replace_replicas()), reconnects=0)

        work = await node.work_during(slow(200, "west"))
        most |= {"writes": 2 * SERVICES + 80}  # this fault lasts, so the Services show it
        verdicts.bound("west is slow for minutes", work, late_until=200 + 20, **most)
        assert work.probes["west"] <= 2 * work.probes["north"]
    assert not verdicts


@virtual
async def test_a_waypoint_that_is_briefly_unready_causes_little_work():
    """All Services of a cluster share one waypoint with two Pods."""

    async def set_ready(cluster, pods):
        mesh.world.set_waypoint(cluster, ready=pods)
        await mesh.wait(30)

    count = SERVICES * 2 // 3
    shapes, clusters = [IN_PEERS] * count, tuple(IN_PEERS)
    async with steady_mesh(shapes, waypoints=clusters, envoys_call=True, calm_seconds=count // 2) as mesh:
        node, verdicts = BusyNode(mesh), Verdicts()
        for cluster, pods in (("west", 1), ("east", 1), ("east", 0)):
            for ready in (pods, 2):
                work = await node.work_during(set_ready(cluster, ready))
                verdicts.bound(f"{ready} ready in {cluster}", work, events=0, reconnects=0, writes=5)

        leave = await node.work_during(set_ready("west", 0))
        assert not mesh.called("west")
        back = await node.work_during(set_ready("west", 2))
        assert len(mesh.called("west")) == count

        mesh.fabric.blocked["west"] = "vanish"
        move = await node.work_during(mesh.wait(30))
        most = {"events": 1.1 * move.events, "reconnects": 0, "writes": 5}
        verdicts.bound("0 ready in west", leave, **most)
        most["busiest_events"] = move.events * 102 / count  # they arrive in parts; about 100 never wait
        verdicts.bound("west's waypoint returns", back, **most)
    assert not verdicts


@virtual
async def test_only_what_ends_failing_calls_is_urgent():
    """The first Services need west's Pods, and the others merely have room for them."""
    shapes = [IN_PEERS | {"west": 5}] * 10 + [IN_PEERS] * 110
    async with steady_mesh(shapes) as mesh:
        mesh.fabric.blocked["west"] = "refuse"
        await mesh.wait(2.5)
        assert not mesh.called("west")
        await mesh.wait(10)
        del mesh.fabric.blocked["west"]
        await mesh.wait(2.5)
        assert mesh.called("west") == {f"s{number}" for number in range(10)}
        mesh.fabric.blocked["north"] = "refuse"
        await mesh.wait(2.5)
        assert (len(mesh.called("west")), mesh.called("north")) == (120, set())

        mesh.fabric.blocked["west"] = "refuse"
        await mesh.wait(10)
        mesh.world.scale("east", "s100", 1)
        await mesh.wait(2.5)
        assert "s100" not in mesh.called("west") | mesh.called("north"), (
            "a new Pod does not wait for its turn"
        )


@virtual
async def test_a_standalone_peerd_follows_the_same_rule(monkeypatch):
    """South is such a peerd. It imports from west and north, as east does."""

    def counting_commit():
        sent.extend((result := commit()).addresses)
        return result

    def moved():
        imports = south.peerd.world.global_services.imports.values
        return sum(to.health > 0 for (link, _), to in imports.items() if link == str(gateway_key("west")))

    async with steady_mesh(
        [{"west": 2, "north": 2}] * 120 + [{"south": 1}], links={"south": ("west", "north")}
    ) as mesh:
        south = mesh.world.replicas["south"]
        commit, sent = south.peerd.world.commit, []
        monkeypatch.setattr(south.peerd.world, "commit", counting_commit)
        mesh.fabric.blocked |= {"west": "vanish", "north": "vanish"}
        await mesh.wait(7)
        assert moved() == 120, "that all calls fail is known at once"
        await mesh.wait(13)
        mesh.fabric.blocked.clear()
        await mesh.wait(400)
        idle = len(sent)
        mesh.fabric.blocked["west"] = "refuse"
        await asyncio.sleep(2.5)
        assert moved() == 120
        assert idle < (len(sent) - idle) / 2
