"""An edit costs what it changes, however many Pods and Services its namespace has. No clock is read."""

import pytest

from peerd.derive.incremental.tables import Tracked
from peerd.model.mode import RunMode
from tests.support.builders.network_policies import IN_CLUSTER, network_policy, to_ranges
from tests.support.rigs.addon import BY_RULE, IN_MESH, Addon
from tests.support.rigs.clusters import namespace, pod, put, service
from tests.support.rigs.routing import Mesh

OPEN = {"egress": [IN_CLUSTER, to_ranges("0.0.0.0/0")]}
EDITS = {
    "an ingress policy": put("NetworkPolicy", network_policy("s1", ingress=[{}])),
    "an egress policy": put("NetworkPolicy", network_policy("s1", **OPEN)),
    "a Job's Pod": pod("job", "zz-job", "10.3.0.1"),
}


def _work(mode, size, walls, edit):
    """Return how many functions the *edit* runs, and how many records they read."""

    def objects(_cluster):
        for number in range(size):
            yield service(f"s{number}", BY_RULE, clusterIP=f"10.97.0.{number + 1}")
            yield pod(f"s{number}", f"s{number}", f"10.2.0.{number + 1}")

    own = [namespace("shop", IN_MESH), *objects("east"), *(put("NetworkPolicy", each) for each in walls)]
    mesh = Addon(*own, objects=objects) if mode is RunMode.ADDON else Mesh(own, mode=mode, objects=objects)
    assert mesh.east.world.served_names.get("shop/s1.shop.svc.cluster.local")
    reads = []
    with pytest.MonkeyPatch.context() as patch:
        remember = Tracked._remember
        patch.setattr(
            Tracked, "_remember", lambda to, key: (reads.append(len(to._context._lookups)), remember(to, key))
        )
        mesh.east.apply([edit])
    return len(reads), sum(reads)


@pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])
@pytest.mark.parametrize("app", ["s0", ""], ids=["beside one Pod's policy", "under the namespace's policy"])
@pytest.mark.parametrize("edit", EDITS.values(), ids=EDITS)
def test_with_network_policies_an_edit_costs_the_same_in_a_large_namespace(mode, app, edit):
    walls = [network_policy("s2", ingress=[{}]), network_policy(app, **OPEN)]
    assert _work(mode, 4, walls, edit) == _work(mode, 12, walls, edit)
