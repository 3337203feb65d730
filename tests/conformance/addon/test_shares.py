"""By the models of istiod and ztunnel, calls go where the user wants them, and the status tells the shares.

A real istiod confirms the model. `PEERD_TEST_SITUATIONS=2000` draws more situations than `make test` does.
"""

import pytest
from msgspec.structs import replace

from peerd.derive.exports.summaries import Summaries
from peerd.model.routing import Health
from peerd.model.steering import read_steering
from peerd.routing import steering_policies
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.conformance.addon.ports import PortWishes
from tests.conformance.addon.proxies import Callers, RealCallers
from tests.conformance.addon.situations import CLUSTER, SEEDS, SERVICES, RandomMesh
from tests.conformance.addon.wanted import Wish
from tests.support.builders.drafts import EAST
from tests.support.rigs.bare_istiod import needs_istiod

CONFIRMED = range(200 // SERVICES)


def hosts(draft):
    return draft.host("app"), f"app.{draft.name}.mesh.internal"


def differ(one, other, points):
    return any(abs(one.get(cluster, 0) - other.get(cluster, 0)) > points for cluster in {*one, *other})


def wrong_shares(mesh, key, real):
    """`/debug/names` has all shares. `Routed` names the clusters, and the shares that annotations set."""
    shown = {row.cluster: row.percent or 0 for row in mesh.east.world.served_names.get(key).clusters}
    status = mesh.east.federation[key]
    called = {*status.called, *([EAST.name] if status.here else [])}
    told = {to.cluster: to.call_share.percent for to in status.unusual if to.call_share.part}
    if differ(shown, real, 2) or differ(real | told, real, 2):
        yield f"{key}: the status has {shown} and {told}, but calls go to {real}"
    if not {cluster for cluster in real if real[cluster] > 2} <= called <= real.keys():
        yield f"{key}: Routed names {called}, but calls go to {real}"


def unwanted_shares(mesh, draft, host, real, standbys):
    wish = Wish(mesh, draft, is_ordinary=host == draft.host("app"), standbys=standbys)
    wanted = wish.shares()
    if all(abs(real.get(to, 0) - wanted.get(to, 0)) <= wish.tolerance(to) for to in {*real, *wanted}):
        return
    excuse, problems = wish.exception(), mesh.east.codes(f"Service/{draft.name}/app")
    if excuse is None or (excuse.problems and set(excuse.problems).isdisjoint(problems)):
        yield f"{host}: the user wants {wanted}, but calls go to {real}; {excuse=}, {problems=}"


def faults(mesh, callers, situation):
    draft = situation.draft
    for host in hosts(draft):
        real = callers.of_pods(draft, host)
        ports = PortWishes(mesh, draft, host)
        yield from ports.faults(callers)
        if ports.status_is_of_port_80:
            yield from wrong_shares(mesh, f"{draft.name}/{host}", real)
        if not ports.may_move_port_80:
            yield from unwanted_shares(mesh, draft, host, real, ports.standbys)
    if situation.subset:
        dead = {site.name for site, health in mesh.health.items() if health is Health.FAILING}
        conditions = service_conditions(
            EAST.name, [mesh.east.federation[f"{draft.name}/{draft.host('app')}"]], ()
        )
        routed, real = (
            next(found for found in conditions if found.type == ROUTED),
            callers.of_subset(situation),
        )
        if (routed.status == "True" or routed.reason == "Lossy") != bool(real.keys() - dead):
            yield f"{draft.name}: the subset {situation.subset} has {real}, but {routed}"
        if CLUSTER in situation.subset and real.keys() - {situation.subset[CLUSTER]}:
            yield f"{draft.name}: the subset {situation.subset} has other clusters: {real}"


def faults_of(seed):
    mesh = RandomMesh(seed)
    callers = Callers(mesh)
    return [fault for situation in mesh.situations for fault in faults(mesh, callers, situation)]


@pytest.mark.parametrize("seed", SEEDS)
def test_calls_go_where_the_user_wants_and_the_status_tells_so(seed):
    assert faults_of(seed) == []


def _reversed_weights(steering):
    weights = dict(steering.weights)
    return replace(steering, weights=tuple(zip(weights, reversed(weights.values()), strict=True)))


MISREADINGS = {
    "reversed weights": _reversed_weights,
    "reversed failover": lambda steering: replace(steering, failover=steering.failover[::-1]),
    "no min-ready": lambda steering: replace(steering, min_ready=0),
}


@pytest.mark.parametrize("misreading", MISREADINGS)
def test_the_judge_notices_a_peerd_that_misreads_an_annotation(misreading, monkeypatch):
    def misread(*objects):
        return (steering := read_steering(*objects)) and MISREADINGS[misreading](steering)

    monkeypatch.setattr(steering_policies, "read_steering", misread)
    assert any("the user wants" in fault for seed in CONFIRMED for fault in faults_of(seed))


def test_the_judge_notices_a_peerd_that_counts_each_pod_for_each_port(monkeypatch):
    monkeypatch.setattr(Summaries, "_port_sets", lambda *_: ())
    assert any(":80 fails at" in fault for seed in CONFIRMED for fault in faults_of(seed))


@needs_istiod
@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", CONFIRMED)
def test_a_real_istiod_confirms_the_model(seed, new_api_server, tmp_path):
    mesh = RandomMesh(seed)
    real = RealCallers(mesh, new_api_server(), tmp_path)

    def answers(callers):
        whole = {host: callers.of_pods(draft, host) for draft in mesh.drafts for host in hosts(draft)}
        return whole | {case.draft.name: callers.of_subset(case) for case in mesh.situations if case.subset}

    modelled = answers(Callers(mesh))
    assert [
        (name, shares, modelled[name])
        for name, shares in answers(real).items()
        if differ(shares, modelled[name], 0.01)
    ] == []
