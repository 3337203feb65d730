"""A policy for the whole mesh reaches one cluster first. `-s` prints the writes, and the time until rest."""

import os

import pytest

from tests.simulation.addon.steady import steady_mesh
from tests.support.rigs.compared import policy
from tests.support.rigs.virtual import virtual

SERVICES = int(os.environ.get("PEERD_TEST_SERVICES", "60"))
DENY = policy(
    "no-lab", {"from": [{"source": {"namespaces": ["lab"]}}]}, action="DENY", namespace="istio-system"
)
QUIET_SECONDS = 120


async def until_rest(mesh, what):
    """Return the writes of east until it has made none for two minutes."""
    total, seconds, last = mesh.writes(), 0, 0
    while seconds - last < QUIET_SECONDS:
        await mesh.wait(5)
        seconds += 5
        if written := mesh.writes():
            total, last = total + written, seconds
        assert seconds < 900, "the mesh does not come to rest"
    print(f"{what}: {total.total()} writes, {dict(total)}, the last after {last} s")
    return total


@pytest.mark.timeout(900)
@pytest.mark.parametrize("first", ["east", "west"])
@virtual
async def test_calls_come_home_and_return_with_one_write_for_each_service(first):
    async with steady_mesh([{"east": 1, "west": 1}] * SERVICES) as mesh:
        for cluster, called in ((first, 0), ("west" if first == "east" else "east", SERVICES)):
            mesh.world.clusters[cluster].apply(DENY)
            await mesh.wait(5)
            assert len(mesh.called("west")) == called
            written = await until_rest(mesh, f"the policy reaches {cluster}")
            assert written["services"] == SERVICES
            assert written.total() <= 3 * SERVICES + 10, "one Event for the move, and one for the problem"
        assert mesh.routed() == {"AsUsual": SERVICES}


@virtual
async def test_with_equal_policies_calls_leave_a_cut_cluster_as_fast_as_without():
    async def seconds(*policies):
        def prepare(world):
            for cluster in world.clusters.values():
                cluster.apply(*policies)

        async with steady_mesh([{"east": 1, "west": 1}] * 5, prepare=prepare) as mesh:
            assert len(mesh.called("west")) == 5
            mesh.fabric.blocked["west"] = "vanish"
            for tenths in range(300):
                if not mesh.called("west"):
                    return tenths / 10
                await mesh.wait(0.1)
        raise AssertionError("calls still go to west")

    with_policy, without = await seconds(DENY), await seconds()
    print(f"calls leave after {with_policy} s with the policy, and after {without} s without")
    assert with_policy <= without + 1  # probes come once a second
