"""With `--global-names=off`, a cluster has only cluster-local names, and its peers call it only by these."""

from functools import partial

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.mode import RunMode
from peerd.publish.service_conditions import FEDERATED, REACHABLE, ROUTED, service_conditions
from tests.support.oracles.beside import SAFE
from tests.support.rigs.addon import BY_RULE, ORDINARY, Addon
from tests.support.rigs.clusters import Cluster, namespace, service, system
from tests.support.rigs.routing import HOST, SERVICE, Mesh, change, notes, percent, pods, reviews
from tests.unit.derive.builders import GLOBAL

SHARED = partial(reviews, labels=BY_RULE)
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def off(*east, **options):
    return Addon(*east, global_names=False, **{"objects": SHARED, **options})


def with_west_off(**options):
    mesh = Mesh([service("reviews", BY_RULE)], objects=SHARED, **options)
    objects = [system(mesh.network("west")), namespace("shop"), IstiodChange(SAFE), *SHARED("west")]
    mesh.peers["west"] = Cluster("west", objects, mode=RunMode.ADDON, global_names=False)
    change(mesh, "west")
    return mesh


@everywhere
def test_only_the_cluster_local_name_exists_and_it_reaches_peers(flat):
    mesh = off(*SHARED("east"), flat=flat, objects=partial(SHARED, annotations=notes(cluster_names="true")))
    change(mesh, "west", service("only-there", GLOBAL))
    assert mesh.percent() == {"east": 33, "west": 33, "north": 33}
    assert mesh.east.world.served_names.keys() == [f"shop/{ORDINARY}"]
    conditions = service_conditions("east", [*mesh.east.federation.values()], (), ())
    assert {FEDERATED, REACHABLE, ROUTED} <= {found.type for found in conditions if found.status == "True"}
    assert HOST not in str(conditions)
    assert mesh.east.codes(SERVICE) == []


@everywhere
def test_a_peer_calls_us_only_by_the_cluster_local_name(flat):
    mesh = with_west_off(flat=flat)
    assert percent(mesh, ORDINARY) == {"west": 50, "north": 50}
    assert percent(mesh, HOST) == {"north": 100}


@pytest.mark.provokes("GlobalNamesOff")
@pytest.mark.parametrize(
    "asking",
    [service("reviews", GLOBAL), service("reviews", BY_RULE, annotations=notes(cluster_names="true"))],
)
def test_a_service_that_asks_for_a_global_name_is_told(asking):
    assert off(asking, *pods("east")).east.codes(SERVICE) == ["GlobalNamesOff"]


def test_conflicts_between_clusters_are_still_reported():
    mesh = off(service("reviews", BY_RULE, ports=(81,)), *pods("east"))
    assert "DefinitionsDiffer" in mesh.east.codes(SERVICE)
