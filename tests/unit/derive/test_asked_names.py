"""With `--global-names=asked`, only a scope label or a ServiceExport gives a Service its global names."""

from functools import partial
from itertools import product

import pytest
from msgspec.structs import replace

from peerd.model.changes import IstiodChange, ObjectChange
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.support.builders import attached, kube_objects
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs import explained
from tests.support.rigs.addon import BY_RULE, GUARDED, IN_MESH, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import Cluster, namespace, put, put_all, system
from tests.support.rigs.hop import choices, hop_of_addon
from tests.support.rigs.routing import HOST, SERVICE, change, notes, pods, reviews
from tests.unit.derive.builders import GLOBAL

BOTH = BY_RULE | GLOBAL
HALVES = {"west": 50, "north": 50}
SETTINGS = {"on": {}, "asked": {"only_asked_names": True}, "off": {"global_names": False}}
EXPORT = put("ServiceExport", kube_objects.kube_object("ServiceExport", "reviews", "shop"))
asked = partial(mesh_of, only_asked_names=True)
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def results(mesh):
    east = mesh.east
    return east.generated, east.mirrored, east.exports, east.diagnostics, east.gateway_clusters


@everywhere
@pytest.mark.parametrize("theirs", [BY_RULE, BOTH])
def test_a_service_that_does_not_ask_costs_what_it_costs_without_global_names(flat, theirs):
    make = partial(mesh_of, ours(), *pods("east"), flat=flat, objects=partial(reviews, labels=theirs))
    mesh = make(only_asked_names=True)
    assert results(mesh) == results(make(global_names=False))
    assert not mesh.east.generated
    assert mesh.percent() == {"east": 33, "west": 33, "north": 33}


@everywhere
@pytest.mark.parametrize(
    ("request_", "undo"),
    [
        (ours(BOTH), ours()),
        (namespace("shop", IN_MESH | GLOBAL), namespace("shop", IN_MESH)),
        (EXPORT, replace(EXPORT, object=None)),
    ],
    ids=["label", "namespace", "export"],
)
def test_the_name_comes_and_goes_with_the_request(flat, request_, undo):
    mesh = asked(ours(), flat=flat)
    mesh.east.apply([request_])
    assert mesh.percent(HOST) == mesh.percent() == HALVES
    assert mesh.east.generated == mesh_of(ours(), request_, flat=flat).east.generated
    assert mesh.of_envoys(HOST) == {"west": 2, "north": 2}
    mesh.east.apply([undo])
    assert results(mesh) == results(asked(ours(), flat=flat))


def test_the_hop_and_the_probes_use_only_the_names_that_exist():
    mesh = asked(ours(), *hop_of_addon())
    assert (mesh.percent(), mesh.percent(HOST)) == ({"hop": 100}, {})
    assert {probed.host for probed in mesh.east.probed_services.values()} == {ORDINARY}
    mesh.east.apply([ours(BOTH)])
    assert (mesh.percent(HOST), set(mesh.of_envoys(HOST))) == ({"hop": 100}, {"hop"})
    assert choices(mesh.east, HOST) == choices(mesh.east, ORDINARY) != {}


@pytest.mark.parametrize(("setting", "labels"), list(product(SETTINGS, [BY_RULE, BOTH])))
def test_a_name_that_only_a_peer_has_exists_if_its_service_asks(setting, labels):
    mesh = asked(objects=lambda _cluster: [])
    theirs = reviews("west", labels, trafficDistribution="PreferClose")
    objects = [system("west"), namespace("shop"), IstiodChange(SAFE), *theirs]
    west = mesh.peers["west"] = Cluster("west", objects, mode=RunMode.ADDON, **SETTINGS[setting])
    west.exports["shop/reviews"] = decode_federated_service(service_payload(west.exports["shop/reviews"]))
    change(mesh, "west")
    exists = labels == BOTH and setting != "off"
    assert (mesh.percent(HOST), bool(mesh.east.generated)) == ({"west": 100} if exists else {}, exists)
    mesh.east.apply([ours(BOTH)])
    assert mesh.percent(HOST) == ({"west": 100} if exists or setting == "on" else {})
    assert mesh.percent() == {"west": 100}


@pytest.mark.parametrize("labels", [BY_RULE, GLOBAL, BOTH])
def test_the_request_of_an_older_peer_is_recognised(labels):
    mesh = asked(objects=partial(reviews, labels=labels))
    for name, peer in mesh.peers.items():
        peer.exports["shop/reviews"] = replace(peer.exports["shop/reviews"], names_unasked=False)
        change(mesh, name)
    assert mesh.percent(HOST) == ({} if labels == BY_RULE else HALVES)


@pytest.mark.parametrize(("labels", "shares"), [(BY_RULE, {}), (BOTH, HALVES)])
def test_the_ordinary_name_outlives_only_a_service_that_asked(labels, shares):
    mesh = asked(ours(labels))
    mesh.east.apply([ObjectChange("Service", ours().key, None)])
    assert (mesh.percent(), bool(mesh.east.generated)) == (shares, bool(shares))


@pytest.mark.provokes("GlobalNameNotAskedFor")
def test_the_name_of_one_cluster_needs_the_label_too():
    wish = notes(cluster_names="true")
    mesh = asked(ours(annotations=wish), objects=partial(reviews, labels=BY_RULE, annotations=wish))
    assert (mesh.east.codes(SERVICE), mesh.east.generated) == (["GlobalNameNotAskedFor"], {})
    mesh.east.apply([ours(BOTH, annotations=wish)])
    assert "GlobalNameNotAskedFor" not in mesh.east.codes(SERVICE)
    assert mesh.percent(f"west.{HOST}") == {"west": 100}


def test_policies_must_name_the_global_name_only_once_it_exists():
    trees = [*attached.waypoint(), attached.policy(attached.TO_SERVICE), attached.route()]
    east = asked(ours(GUARDED), *put_all(*trees), *pods("east")).east
    assert (east.codes(SERVICE), east.exports["shop/reviews"].open_hosts()) == ([], (ORDINARY,))
    east.apply([ours(GUARDED | GLOBAL)])
    assert {"AddedNameClosed", "RouteMissesName"} <= {*east.codes(SERVICE)}
    assert east.exports["shop/reviews"].open_hosts() == (ORDINARY,)


@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize("silent", ["east", "west", None])
def test_explain_names_the_cluster_that_lacks_the_label(silent, developer):
    trees = {"east": [attached.CLIENT], "west": [attached.SERVER]}
    for cluster, objects in trees.items():
        labels = {"other": BY_RULE, "reviews": BY_RULE if cluster == silent else BOTH}
        objects += [kube_objects.service(*service, ports=[attached.HTTP]) for service in labels.items()]
    explain = partial(
        explained.Mesh(mode=RunMode.ADDON, only_asked=trees, **trees).explain, developer=developer
    )
    works = "unknown policy west" if developer else "works"  # developers cannot read mesh-wide policies
    assert explained.outcome(explain(ORDINARY)) == works
    if silent is None:
        assert explain(HOST) == explained.Mesh(mode=RunMode.ADDON, **trees).explain(HOST, developer=developer)
    else:
        (step,) = (step for step in explain(HOST).steps if "solo.io/service-scope=global" in step.fix)
        assert silent in step.text
