"""The checks of seeds with rollouts fail if peerd is broken, and hold in the same history if it is not."""

from dataclasses import replace

import pytest
from msgspec import structs

from peerd.addon.local_weights import demands
from peerd.addon.subsets import gateway_routes
from peerd.kube.managed_object import ManagedObject
from peerd.kube.writer import Writer
from tests.simulation.base_world import BaseWorld
from tests.simulation.breaking import wrap
from tests.simulation.guarantees import LIVENESS, LOCAL_PODS_LEAVE
from tests.simulation.seeds import SeedStep, make_ca, rollout_plan, run_plan


def limits_the_rate_of_deletions(patch):
    patch.setattr(ManagedObject, "is_rate_limited", True)


def gives_local_pods_no_weight(patch):
    patch.setattr(demands, "pod_weight", lambda *_: 1)


def asks_peers_for_any_version(patch):
    wrap(
        patch,
        gateway_routes,
        "SubsetRoute",
        lambda real, *args, **more: structs.replace(real(*args, **more), selector=""),
    )


def ignores_refusals(patch):
    patch.setattr(Writer, "refusals", lambda _self: {})


@pytest.mark.parametrize(
    ("change", "event", "guarantee", "text"),
    [
        (limits_the_rate_of_deletions, "unready pod", LOCAL_PODS_LEAVE, "after it stopped being ready"),
        (gives_local_pods_no_weight, "autoscale", LIVENESS, "at {'east': 100.0}, not"),
        (asks_peers_for_any_version, "autoscale", LIVENESS, "reaches"),
        (ignores_refusals, "lasting refusal", LIVENESS, "unevenly"),
    ],
)
def test_a_broken_peerd_breaks_the_expected_guarantee(change, event, guarantee, text, tmp_path):
    ca, steps = make_ca(tmp_path), (SeedStep(0, 0, 1.0, event), SeedStep(1, 0, 25.0, "drop"))
    plans = (replace(rollout_plan(seed), steps=steps, lone_fault="") for seed in range(20, 40))
    with pytest.MonkeyPatch.context() as short_waits:
        wrap(short_waits, BaseWorld, "quiesce", lambda real, world: real(world, 40.0))
        with pytest.MonkeyPatch.context() as patch:
            change(patch)
            failed = next(
                (result for plan in plans if (result := run_plan(plan, tmp_path, ca)).failure), None
            )
        assert failed is not None, "no check noticed the broken peerd"
        assert getattr(failed.failure, "guarantee", None) == guarantee, failed.failure
        assert text in failed.failure.problem
        assert run_plan(failed.plan, tmp_path, ca).failure is None
