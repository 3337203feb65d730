"""`drain` says what the names would lose if a cluster died now."""

import msgspec
import pytest

from peerd.model.mode import RunMode
from peerd.observe.names import names_page
from peerd.operate.cluster_loss import describe_loss
from peerd.operate.pages import NAMES
from tests.support.builders.attached import attached, labelled
from tests.support.builders.kube_objects import pod
from tests.support.rigs.addon import ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import put_all
from tests.support.rigs.routing import ADDRESSES, FAILING, scale
from tests.support.rigs.subsets import SubsetGateway


def with_pods(*counts):
    mesh = mesh_of(ours(), only_asked_names=True)
    for cluster, count in zip(("east", "west", "north"), counts, strict=True):
        scale(mesh, cluster, count)
    return mesh


def listed(mesh, cluster="west"):
    names = NAMES.decode(msgspec.to_builtins(names_page(mesh.east.world.served_names, {}))).names
    return [line.strip() for line in describe_loss(names, "east", cluster) if line.startswith(" ")]


@pytest.mark.parametrize(
    ("counts", "cluster", "lines"),
    [
        ((0, 1, 0), "west", [ORDINARY]),
        ((1, 9, 0), "west", [f"{ORDINARY}: 1 of 10 would remain"]),
        ((3, 1, 1), "east", [f"{ORDINARY}: 2 of 5 would remain"]),
        ((1, 2, 1), "west", []),
        ((0, 0, 0), "west", []),
    ],
)
def test_a_name_is_listed_if_it_would_lose_over_half_of_its_pods(counts, cluster, lines):
    assert listed(with_pods(*counts), cluster) == lines


def test_a_drained_cluster_could_take_over_but_a_dead_one_could_not():
    mesh = with_pods(0, 2, 2)
    mesh.link("north", ADDRESSES["north"], annotations={"solo.io/draining-weight": "100"})
    assert listed(mesh) == []
    mesh.probed("north", FAILING)
    assert listed(mesh) == [ORDINARY]


def test_a_subset_counts_only_if_a_route_leads_to_it():
    mesh, subsets = with_pods(2, 2, 2), [{"name": "far", "labels": {"topology.istio.io/cluster": "west"}}]
    mesh.east.apply(put_all(attached("DestinationRule", host=ORDINARY, subsets=subsets)))
    assert listed(mesh) == []
    http = [{"route": [{"destination": {"host": ORDINARY, "subset": "far"}}]}]
    mesh.east.apply(put_all(attached("VirtualService", hosts=["*"], gateways=["public"], http=http)))
    assert (listed(mesh), listed(mesh, "north")) == ([f"subset far of {ORDINARY}"], [])


@pytest.mark.parametrize("gateway", ["public", "mesh"])
def test_a_version_that_only_one_cluster_runs_is_listed(gateway):
    def application(name):
        version = {"version": "v2" if name == "west" else "v1"}
        return [ours(), *put_all(labelled(pod("one", "reviews", f"10.1.{ord(name[0])}.1", node=""), version))]

    subsets = [{"name": name, "labels": {"version": name}} for name in ("v1", "v2")]
    route = [{"destination": {"host": ORDINARY, "subset": name}, "weight": 50} for name in ("v1", "v2")]
    rules = put_all(
        attached("DestinationRule", host=ORDINARY, subsets=subsets),
        attached("VirtualService", hosts=[ORDINARY], gateways=[gateway], http=[{"route": route}]),
    )
    mesh = mesh_of(
        *application("east"),
        *rules,
        objects=application,
        of_peers={"mode": RunMode.ADDON},
        only_asked_names=True,
    )
    SubsetGateway(mesh.east)
    assert (listed(mesh), listed(mesh, "east")) == ([f"subset v2 of {ORDINARY}"], [])
