"""A World: batches, unknown kinds, and the memory that Pods use."""

import pytest

from peerd.limits import POD_SHAPES
from peerd.model.changes import ObjectChange
from peerd.model.kube.core import Pod, PodStatus
from peerd.model.kube.meta import KubeObject, ObjectKey, ObjectMeta
from peerd.model.mesh import Settings
from peerd.modes import new_world
from tests.support.oracles.golden import cases, derive, input_of
from tests.support.rigs.worlds import Seen, finish


def pod(name, app, ip="10.0.0.1"):
    obj = Pod(ObjectMeta(name, "shop", labels={"app": app}), status=PodStatus("Running", ip))
    return ObjectChange("Pod", obj.key, obj)


def test_the_first_commit_has_this_clusters_own_peer_info():
    world = new_world(Settings(cluster_id="c", network="n"))
    first = finish(world)
    assert (first.info.cluster, first.info.network, first.network) == ("c", "n", "n")
    world.apply([pod("p", "a")])
    second = finish(world)
    assert (second.info, second.network, second.revision) == (None, "n", 2)


def test_unknown_kinds_are_ignored():
    world = new_world(Settings())
    finish(world)
    world.apply([ObjectChange("Secret", ObjectKey("a", "b"), KubeObject(ObjectMeta("b", "a")))])
    assert finish(world).addresses == ()


def test_pods_with_equal_labels_share_memory():
    world = new_world(Settings())
    world.apply([pod("p1", "a"), pod("p2", "a"), pod("p3", "b")])
    finish(world)
    first, second, third = (facts.shape for facts in world.inputs.pods.values.values())
    assert first is second
    assert first is not third


def test_the_shared_memory_of_pods_is_limited(monkeypatch):
    monkeypatch.setattr("peerd.derive.inputs.POD_SHAPES", POD_SHAPES._replace(value=3))
    world = new_world(Settings())
    world.apply([pod(f"p{i}", f"a{i}") for i in range(10)])
    assert len(finish(world).addresses) == 10
    assert len(world.inputs._shapes) <= 3


@pytest.mark.provokes("DerivationFailed")
def test_a_problem_is_reported_and_withdrawn(monkeypatch):
    world, problems = new_world(Settings()), {}
    real = world.pods.wire._function

    def failing(ctx, key, facts):
        if key.endswith("/bad"):
            raise KeyError("boom")
        return real(ctx, key, facts)

    monkeypatch.setattr(world.pods.wire, "_function", failing)
    world.apply([pod("good", "a"), pod("bad", "a")])
    while not world.work():
        pass
    commit = world.commit()
    assert [name for name, _ in commit.addresses] == ["Kubernetes//Pod/shop/good"]
    problems.update(commit.diagnostics)
    assert [d.object for d in problems.values() if d] == ["pod workloads/Kubernetes//Pod/shop/bad"]
    monkeypatch.setattr(world.pods.wire, "_function", real)
    world.apply([pod("bad", "b")])
    commit = finish(world)
    assert [record for _, record in commit.diagnostics] == [None]
    assert [name for name, _ in commit.addresses] == ["Kubernetes//Pod/shop/bad"]


def test_recorded_cases_in_one_world_come_and_go_without_a_trace():
    world, seen = new_world(Settings()), Seen()
    everything = [change for case in cases() for change in input_of(case)]
    world.apply(everything)
    seen.take(finish(world))
    assert len(seen.parts["addresses"]) > len(derive("service-kinds").addresses)
    world.apply([ObjectChange(change.kind, change.key, None) for change in everything])
    seen.take(finish(world))
    assert all(held == {} for held in seen.parts.values())
