"""With `--global-names=off`, a cluster has only ordinary names, and its peers call it only by these."""

from functools import partial

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.model.mode import RunMode
from peerd.model.routing import Affected
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.status.service_conditions import FEDERATED, REACHABLE, ROUTED, service_conditions
from tests.support.builders import attached, kube_objects
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs import explained
from tests.support.rigs.addon import BY_RULE, ORDINARY, Addon
from tests.support.rigs.clusters import Cluster, namespace, put, put_all, service, system
from tests.support.rigs.routing import FAILING, HOST, SERVICE, Mesh, change, notes, percent, pods, reviews
from tests.unit.derive import sidecars
from tests.unit.derive.builders import GLOBAL, manifest

SHARED = partial(reviews, labels=BY_RULE)
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def off(*east, **options):
    return Addon(*east, global_names=False, **{"objects": SHARED, **options})


def with_west_off(**options):
    mesh = Mesh([service("reviews", BY_RULE)], objects=SHARED, mode=RunMode.STANDALONE, **options)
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
    conditions = service_conditions("east", [*mesh.east.federation.values()], ())
    assert {FEDERATED, REACHABLE, ROUTED} <= {found.type for found in conditions if found.status == "True"}
    assert not mesh.east.generated
    assert HOST not in str(conditions)
    assert mesh.east.codes(SERVICE) == []


@everywhere
def test_a_peer_calls_us_only_by_the_cluster_local_name(flat):
    mesh = with_west_off(flat=flat)
    assert percent(mesh, ORDINARY) == {"west": 50, "north": 50}
    assert percent(mesh, HOST) == {"north": 100}
    assert "west has global names off" in mesh.conditions()[ROUTED][1]
    export = mesh.peers["west"].exports["shop/reviews"]
    assert decode_federated_service(service_payload(export)).main_host == ORDINARY
    assert [*mesh.peers["west"].gateway_clusters] == [f"{ORDINARY}:80"]
    assert all(found.places for found in mesh.peers["west"].gateway_endpoints.values())
    assert mesh.east.probed_services["istio-system/west", "shop/reviews"].host == ("" if flat else ORDINARY)


@pytest.mark.provokes("GlobalNamesOff")
@pytest.mark.parametrize(
    "asking",
    [service("reviews", GLOBAL), service("reviews", BY_RULE, annotations=notes(cluster_names="true"))],
)
def test_a_service_that_asks_for_a_global_name_is_told(asking):
    assert off(asking, *pods("east")).east.codes(SERVICE) == ["GlobalNamesOff"]


def test_a_lost_peer_affects_only_the_names_that_exist():
    mesh = off(*SHARED("east"))
    mesh.probed("west", FAILING)
    assert mesh.east.affected == {"istio-system/west": Affected(moved=1)}


def test_a_bridge_asks_our_proxies_for_the_cluster_local_name():
    objects = sidecars.west(sidecars.AMBIENT).inputs
    west = Cluster("west", objects, mode=RunMode.ADDON, global_names=False)
    (way,) = {found.bridge for found in west.gateway_endpoints.values()} - {""}
    assert west.gateway_bridges[way].authority == "old.shop.svc.cluster.local:80"
    assert west.gateway_endpoints[west.gateway_clusters[way].endpoints].places


def test_conflicts_between_clusters_are_still_reported():
    mesh = off(service("reviews", BY_RULE, ports=(81,)), *pods("east"))
    assert "DefinitionsDiffer" in mesh.east.codes(SERVICE)


@pytest.mark.provokes("ExportWithoutGlobalNames")
def test_a_service_export_and_a_service_entry_are_told():
    spec = {"hosts": ["db.example.com"], "ports": [{"number": 80, "name": "tcp"}], "resolution": "DNS"}
    export = put("ServiceExport", kube_objects.kube_object("ServiceExport", "reviews", "shop"))
    east = off(service("reviews"), export, manifest("ServiceEntry", "db", spec, labels=GLOBAL)).east
    assert east.codes("ServiceExport/shop/reviews") == ["ExportWithoutGlobalNames"]
    assert east.codes("ServiceEntry/shop/db") == ["GlobalNamesOff"]
    assert {name: export.aliases for name, export in east.exports.items()} == {"shop/reviews": ()}


def test_policies_and_routes_need_not_name_the_global_name():
    guarded = kube_objects.service(
        "reviews", BY_RULE | {"istio.io/use-waypoint": "wp"}, ports=[attached.HTTP]
    )
    trees = [guarded, *attached.waypoint(), attached.policy(attached.TO_SERVICE), attached.route()]
    east = [*put_all(*trees), *pods("east")]
    with_names = Addon(*east, objects=SHARED).east
    assert {"AddedNameClosed", "RouteMissesName"} <= {*with_names.codes(SERVICE)}
    assert not [problem for problem in with_names.diagnostics.values() if "istio.io/global" in problem.fix]
    assert off(*east).east.codes(SERVICE) == []


@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize("cluster", ["east", "west"])
def test_explain_follows_the_local_name_and_says_why_the_global_one_fails(cluster, developer):
    shared = kube_objects.service("reviews", BY_RULE, ports=[attached.HTTP])
    trees = {"east": [attached.CLIENT, shared], "west": [attached.SERVER, shared]}
    mesh = explained.Mesh(mode=RunMode.ADDON, without_names=[cluster], **trees)
    outcome = "unknown policy west" if developer else "works"  # developers cannot read mesh-wide policies
    assert explained.outcome(mesh.explain(ORDINARY, developer=developer)) == outcome
    assert f"{cluster} has global names off" in mesh.explain(HOST, developer=developer).verdict


@pytest.mark.parametrize("value", ["off", "asked"])
def test_mode_standalone_refuses_the_setting(value):
    with pytest.raises(ConfigError, match="use --mode addon"):
        ServeConfig("kube", "state", global_names=value)
