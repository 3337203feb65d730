"""The rows of `peerd status --services`: who may import, where calls go, and the verdict."""

import json

import pytest

from peerd.limits import STATUS_MESSAGE_CHARACTERS
from peerd.model.changes import PeerChange
from peerd.model.federation import Freshness, PeerInfo, PeerView
from peerd.model.kube.core import Service
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health
from peerd.model.service_details import DETAILS
from peerd.model.steps import run_to_end
from peerd.observe.services import services_page
from peerd.publish.admitted_clusters import Admitted
from peerd.status.service_conditions import REACHABLE
from peerd.status.shared_services import shared_service
from tests.support.builders.audiences import GLOBAL, exported, link, system
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.addon import BY_RULE, mesh_of, ours
from tests.support.rigs.clusters import Cluster, pod, put, service
from tests.support.rigs.routing import pods
from tests.support.rigs.statuses import StatusRig

LINKED = ("north", "west")


def publisher(cluster, admitted=LINKED, rig=None):
    statuses = (rig or StatusRig()).statuses
    for change in cluster.inputs:
        if isinstance(getattr(change, "object", None), Service):
            statuses.update_object("Service", change.key, change.object)
    statuses.update_names(cluster.federation.items())
    statuses.update_admitted(Admitted(admitted, frozenset(cluster.world.in_other_segments.values())))
    return statuses


def live(cluster, admitted=LINKED, **query):
    return run_to_end(services_page(publisher(cluster, admitted), cluster.world.served_names, (), query))


def written(cluster, key, admitted=LINKED):
    kind, conditions = publisher(cluster, admitted).current(key)
    return shared_service(kind, key, conditions)


def east(*objects):
    pay = pod("pay-0", "pay", "10.5.9.9")
    return Cluster("east", [system(), link("west"), link("north"), pay, *objects], mode=RunMode.STANDALONE)


def shares(row):
    return {each.cluster: each.share for each in row.served_by}


@pytest.mark.parametrize(
    ("export_to", "importers"), [(None, LINKED), ("west", ("west",)), ("west,south", ("west",)), ("none", ())]
)
def test_only_clusters_that_would_get_the_service_are_its_importers(export_to, importers):
    cluster = east(exported("pay", export_to))
    (row,) = live(cluster)["services"]
    assert row.importers == written(cluster, "shop/pay").importers == importers
    (reachable,) = (each for each in publisher(cluster).current("shop/pay")[1] if each.type == REACHABLE)
    assert {name for name in LINKED if name in reachable.message} == (set(importers) if export_to else set())


def test_a_service_for_one_segment_leaves_out_the_clusters_of_others():
    key = ObjectKey("istio-system", "istio-remote-peer-north")
    info = PeerInfo("north", "north-net", "cluster.local", "lineage", segment="other")
    segment = service("pay", {"solo.io/service-scope": "segment"})
    cluster = east(segment, exported("web"), PeerChange(key, PeerView(key, info, Freshness.FRESH)))
    rows = live(cluster)["services"]
    assert [(row.importers, row.segment_only) for row in rows] == [(("west",), True), (LINKED, False)]


@pytest.mark.parametrize("length", [6, 63])
def test_a_long_list_is_cut_in_the_status_and_whole_in_peerd(length):
    many, cluster = tuple(f"c{number:02}".ljust(length, "x") for number in range(50)), east(exported("pay"))
    (details,) = (each for each in publisher(cluster, many).current("shop/pay")[1] if each.type == DETAILS)
    assert len(details.message) <= STATUS_MESSAGE_CHARACTERS.value
    cut, (whole,) = written(cluster, "shop/pay", many), live(cluster, many)["services"]
    assert (cut.truncated, set() < set(cut.importers) < set(many)) == (True, True)
    assert (whole.truncated, whole.importers) == (False, many)


def test_a_shared_service_entry_is_listed_and_so_is_a_label_without_effect():
    spec = {
        "hosts": ["db.example.com"],
        "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
        "resolution": "STATIC",
        "workloadSelector": {"labels": {"app": "pay"}},
    }
    entry = put("ServiceEntry", kube_object("ServiceEntry", "db", "shop", labels=GLOBAL, spec=spec))
    cluster = east(entry, service("local"), service("typo", {"solo.io/service-scope": "globl"}))
    rows = [(row.kind, row.name, row.importers, row.verdict) for row in live(cluster)["services"]]
    assert rows == [("ServiceEntry", "db", LINKED, "ok"), ("Service", "typo", (), "unknown")]


def test_pages_hold_each_service_of_the_namespace_once(monkeypatch):
    monkeypatch.setattr("peerd.limits.NAMES_PAGE", type("Limit", (), {"value": 5}))
    cluster = east(*(exported(name) for name in "abcde"), exported("f", namespace="shop-2"))
    names, after = [], ""
    while page := live(cluster, namespace="shop", after=after):
        names.append("".join(row.name for row in page["services"]))
        if not (after := page["next"]):
            break
    assert names == ["ab", "cd", "e"]


@pytest.mark.parametrize("weights", ["", "east=50,west=25,north=25"])
def test_in_addon_the_shares_are_those_of_ztunnels(weights):
    annotations = {"peering.peerd.io/weights": weights} if weights else None
    mesh = mesh_of(ours(BY_RULE, annotations=annotations), *pods("east", 4))
    (row,) = live(mesh.east)["services"]
    assert shares(row) == mesh.percent() == {"east": 50, "west": 25, "north": 25}
    assert shares(written(mesh.east, "shop/reviews")) == (
        shares(row) if weights else dict.fromkeys(shares(row))
    )


def test_the_verdict_follows_the_calls():
    def seen():
        (row,) = live(mesh.east)["services"]
        assert row.verdict == written(mesh.east, "shop/reviews").verdict
        return row.verdict, row.reason

    mesh = mesh_of(ours())
    assert seen()[0] == "ok"
    mesh.probed("west", Health.FAILING)
    assert seen() == ("warning", "Moved")
    mesh.probed("north", Health.FAILING)
    assert seen() == ("error", "NoWay")


async def test_a_new_importer_reaches_the_status_unless_the_list_is_cut_before_it():
    def importers():
        return json.loads(rig.messages("services", "shop", "pay")[DETAILS])["importers"]["clusters"]

    rig, many = StatusRig(), tuple(f"c{number:02}" for number in range(30))
    rig.service("pay")
    rig.statuses.update_names(east(exported("pay")).federation.items())
    await rig.start(seconds=5)
    for admitted in (LINKED, many):
        rig.statuses.update_admitted(Admitted(admitted))
        await rig.work(seconds=5)
        assert importers() == list(admitted[:20])
    rig.api.requests.clear()
    rig.statuses.update_admitted(Admitted((*many, "south")))
    await rig.work(seconds=5)
    assert not rig.api.requests
