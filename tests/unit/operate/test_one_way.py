"""`link --one-way` changes only the entries of the two clusters, and cuts no third cluster off."""

from types import SimpleNamespace

import pytest

from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side
from peerd.operate.one_way import plan_one_way
from peerd.operate.plan.executor import carry_out
from tests.support.builders.audiences import key_of
from tests.support.builders.kube_objects import kube_object

EAST, SOUTH = (f"{name}={key_of(name)}" for name in ("east", "south"))


class Api:
    def __init__(self, importers, labels):
        annotations = {IMPORTERS.name: importers} if importers else None
        self.tree = kube_object("Namespace", "istio-system", labels=labels, annotations=annotations)
        self.tree["metadata"]["resourceVersion"] = "7"
        self.importers = importers

    async def get(self, *_):
        return self.tree

    async def merge(self, _resource, _namespace, _name, patch, **_):
        written = patch["metadata"]["annotations"]
        self.importers = written.get(IMPORTERS.name) or f"linked from {written[LINKED_FROM.name]}"


def side(name, importers=None, *, labels=None):
    overview = SimpleNamespace(
        cluster=name,
        system_namespace="istio-system",
        importers=("*",),
        linked_from=(),
        certificates=SimpleNamespace(chain=[SimpleNamespace(key_sha256=key_of(name))]),
    )
    return Side(SimpleNamespace(context=name, client=Api(importers, labels)), overview, ())


async def make_one_way(source, target):
    for step in await plan_one_way(source, target):
        await carry_out(step, print, 0)


@pytest.fixture(autouse=True)
def _south_and_west_are_connected(monkeypatch):
    async def replicas(_cluster):
        return ["south", "west"]

    async def page(_cluster, replica, _page):
        row = {"proxy": "p", "istio_version": "", "resources": {}}
        return [
            row | {"cluster_id": replica, "proxy_type": "peer"},
            row | {"cluster_id": "east", "proxy_type": "workload"},
        ]

    monkeypatch.setattr("peerd.operate.one_way.running_replicas", replicas)
    monkeypatch.setattr("peerd.operate.pages.read_page", page)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (("south, west", "none"), ("south", EAST)),
        ((f"*,{SOUTH}", f"north,east={'0' * 64}"), (SOUTH, f"north,{EAST}")),
        (("west", None), ("none", f"linked from {EAST}")),
    ],
)
async def test_other_entries_stay(before, after):
    east, west = side("east", before[0]), side("west", before[1])
    await make_one_way(east, west)
    assert (east.cluster.client.importers, west.cluster.client.importers) == after


@pytest.mark.parametrize(
    ("east", "west", "reason"),
    [
        (side("east"), side("west"), "would be refused, too: south;"),
        (
            side("east", "west"),
            side("west", "none", labels={"argocd.argoproj.io/instance": "mesh"}),
            "belongs to Argo",
        ),
    ],
)
async def test_nothing_is_written_unless_both_lists_can_be(east, west, reason):
    before = east.cluster.client.importers, west.cluster.client.importers
    with pytest.raises(NotDoneError, match=reason):
        await make_one_way(east, west)
    assert (east.cluster.client.importers, west.cluster.client.importers) == before
