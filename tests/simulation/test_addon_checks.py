"""Each guarantee of mode addon fails if peerd is broken, and holds in the same history if it is not."""

import asyncio
import re
from contextlib import suppress
from dataclasses import replace

import pytest
from msgspec import structs

from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.reconciler import SecretReconciler
from peerd.addon.mirror_server.service import Mirrors
from peerd.addon.mirrors.services import MirrorTargets
from peerd.addon.routing import whole_weights
from peerd.app.federation import Federation
from peerd.kube.base import ApiUnreachableError
from peerd.model.routing import USUAL
from peerd.probes.agreement import ReplicaAgreement
from peerd.publish import status_publisher
from peerd.routing.decision import Routing
from tests.simulation.addon import checks
from tests.simulation.breaking import wrap
from tests.simulation.guarantees import (
    AGREEMENT,
    DEAD_PATHS,
    LIVENESS,
    NO_WRITE_NEEDED,
    NOT_ERASED,
    REST,
    RIGHT_SERVICE,
)
from tests.simulation.replica import Replica
from tests.simulation.seeds import SeedStep, addon_plan, make_ca, run_plan


def serves_whatever_it_knows(patch):
    patch.setattr(PeerSyncState, "is_behind", lambda *_: False)


def gives_the_first_sync_no_age(patch):
    wrap(patch, Federation, "knowledge", lambda real, *args: structs.replace(real(*args), partly_known_at=0))


def asks_the_api_server_first(patch):
    async def store_changes(real, self, commit):
        while True:
            with suppress(ApiUnreachableError):
                await self.secret._server.transport.request("GET", "/api/v1/nodes")
                return await real(self, commit)
            await asyncio.sleep(1)

    wrap(patch, Mirrors, "store_changes", store_changes)


def fills_the_twin(patch):
    def twin(real, *args):
        target = real(*args)
        return target and structs.replace(target, name=f"twin-{target.name}")

    wrap(patch, MirrorTargets, "_of_service", twin)


def gives_each_peer_one_pod(patch):
    for rounding in ("counts_with_local_pods", "counts_without_local_pods"):
        wrap(patch, whole_weights, rounding, lambda real, *args: dict.fromkeys(real(*args), 1))


def never_wakes_istiod(patch):
    patch.setattr(SecretReconciler, "wake", lambda _self: {})


@pytest.mark.parametrize(
    ("change", "event", "guarantee", "first_seed"),
    [
        (serves_whatever_it_knows, "new pods without peer", NOT_ERASED, 2),
        (gives_the_first_sync_no_age, "new pods without peer", NOT_ERASED, 2),
        (asks_the_api_server_first, "api outage and dead gateway", NO_WRITE_NEEDED, 1),
        (fills_the_twin, "scale", RIGHT_SERVICE, 1),
        (gives_each_peer_one_pod, "scale", LIVENESS, 1),
        (never_wakes_istiod, "istiod restart without mirrors", LIVENESS, 2),
    ],
)
def test_a_broken_peerd_breaks_the_expected_guarantee(change, event, guarantee, first_seed, tmp_path):
    ca, steps = make_ca(tmp_path), (SeedStep(0, 0, 1.0, event), SeedStep(1, 0, 40.0, "drop"))
    plans = (replace(addon_plan(seed), steps=steps) for seed in range(first_seed, first_seed + 20))
    with pytest.MonkeyPatch.context() as patch:
        change(patch)
        failed = next((result for plan in plans if (result := run_plan(plan, tmp_path, ca)).failure), None)
    assert failed is not None, "no check noticed the broken peerd"
    assert getattr(failed.failure, "guarantee", None) == guarantee, failed.failure
    assert run_plan(failed.plan, tmp_path, ca).failure is None


@pytest.mark.parametrize(
    ("broken", "fault", "guarantee"),
    [
        ((status_publisher, "without_noise", lambda _shown, name: name), "partition", REST),
        ((Mirrors, "_skip_pause", lambda *_: None), "slow peerd", REST),
        ((ReplicaAgreement, "_answer", lambda *_: None), "replica without probes", AGREEMENT),
    ],
)
def test_a_restless_peerd_is_noticed_after_a_single_fault(broken, fault, guarantee, tmp_path):
    ca, plans = make_ca(tmp_path), (replace(addon_plan(n), steps=(), lone_fault=fault) for n in range(1, 30))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*broken)
        failed = next(result for plan in plans if (result := run_plan(plan, tmp_path, ca)).failure)
    assert failed.failure.guarantee == guarantee
    assert run_plan(failed.plan, tmp_path, ca).failure is None


@pytest.mark.parametrize("has_imports", [False, True])
def test_a_dead_peer_may_stay_only_while_the_new_replicas_know_no_other(has_imports, tmp_path, monkeypatch):
    """Both replicas are replaced while north is away. Then west, which also serves cart, is cut off."""
    steps = (
        SeedStep(0, 0, 0.4, "new pods without peer"),
        SeedStep(3, 0, 7.0, "partition"),
        SeedStep(4, 0, 40.0, "drop"),
    )
    ca, plan = make_ca(tmp_path), replace(addon_plan(41000790), steps=steps)
    if has_imports:
        monkeypatch.setattr(Replica, "lose_disk", lambda _self: None)
    assert run_plan(plan, tmp_path, ca).failure is None

    monkeypatch.setattr(Routing, "_pooled_share", lambda *_: USUAL)
    broken = run_plan(plan, tmp_path, ca)
    assert broken.failure.guarantee == DEAD_PATHS
    seconds = int(re.search(r"cart.mesh of west, dead for (\d+) s", broken.failure.problem)[1])
    assert (seconds <= 6) is has_imports, "without imports, the check waits until north answers"


def test_istiod_has_time_to_notice_that_it_watches_a_dead_process(tmp_path, monkeypatch):
    """A replica loses power and is back in 3 s. West is cut off before istiod's next ping."""
    steps = (
        SeedStep(13, 0, 1.0, "power loss"),
        SeedStep(14, 0, 10.0, "partition"),
        SeedStep(15, 0, 25.0, "drop"),
    )
    ca, plan = make_ca(tmp_path), addon_plan(52000269)
    # istiod reaches either replica, by chance, and again after each drop.
    drops = [SeedStep(number, 0, 3.0, "istiod drop") for number in range(12)]
    plans = (
        replace(plan, steps=(*drops[:count], SeedStep(12, 0, 60.0, "drop"), *steps)) for count in range(12)
    )
    with monkeypatch.context() as patch:
        patch.setattr(checks, "_RECONNECTED", 0.0)
        failed = next(result for plan in plans if (result := run_plan(plan, tmp_path, ca)).failure)
    assert "of west, dead for" in failed.failure.problem
    assert run_plan(failed.plan, tmp_path, ca).failure is None
