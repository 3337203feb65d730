"""Sharing labels add up, idle ones are reported, and the advice leads to a name that spans clusters."""

import re
from functools import partial
from itertools import product

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.mode import RunMode
from peerd.status.service_conditions import service_conditions
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, IN_MESH, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import config_map, namespace, put
from tests.support.rigs.routing import SERVICE, Mesh, notes, pods, reviews

SCOPE, TAKEOVER = "solo.io/service-scope", "solo.io/service-takeover"
GLOBAL, LOCAL = {SCOPE: "global"}, {SCOPE: "cluster"}
EXPORT = put("ServiceExport", {"metadata": {"name": "reviews", "namespace": "shop"}})
OWN_RULE = config_map("serviceScopeConfigs: [{scope: GLOBAL, servicesSelector: {matchLabels: {reach: far}}}]")
WEIGHTS = notes(weights="west=1,north=1")
PEERS = {"west", "north"}


def shop(labels):
    return namespace("shop", IN_MESH | labels)


def in_mode(mode, *east, **options):
    return Mesh([IstiodChange(SAFE), *east], mode=mode, **options)


def reached(mesh, host=ORDINARY):
    return {workload.cluster_id for workload in mesh.east.workloads_of(f"shop/{host}")}


def advised(mesh):
    """Return the labels that any condition of our Service asks for."""
    names = [name for name in mesh.east.federation.values() if name.service == "shop/reviews"]
    conditions = service_conditions("east", names, list(mesh.east.problems(SERVICE)))
    text = " ".join(condition.message for condition in conditions)
    return dict(re.findall(r"label (?:it|the Service) (\S+)=([\w-]+)", text))


def follow(mesh, labels, **options):
    """Add labels until the status asks for none."""
    mesh.east.apply([ours(labels, **options)])
    assert advised(mesh)
    for _ in range(2):
        assert not advised(mesh).items() & labels.items(), "it asks for a label that is there"
        labels = labels | advised(mesh)
        mesh.east.apply([ours(labels, **options)])
    assert not advised(mesh)


@pytest.mark.parametrize("theirs", [BY_RULE, GLOBAL, BY_RULE | GLOBAL], ids=["istio", "scope", "both"])
def test_no_other_way_of_sharing_cancels_istios_label_here_or_at_a_peer(theirs):
    mesh = mesh_of(*pods("east"), objects=partial(reviews, labels=theirs))
    assert f"{ORDINARY}:80" in mesh.peers["west"].gateway_clusters
    ways = {}, GLOBAL, {SCOPE: "global-only"}, {TAKEOVER: "true"}
    for export, own, above in product(([], [EXPORT]), ways, ways):
        mesh.east.apply([ours(BY_RULE | own), shop(above), *export])
        assert (set(mesh.percent()), set(mesh.of_envoys())) == ({"east", *PEERS}, PEERS)
        assert mesh.east.codes(SERVICE) == []


def test_a_service_export_keeps_the_takeover_of_its_namespace():
    assert reached(Mesh([shop({SCOPE: "global-only"}), ours({}), EXPORT])) == PEERS


@pytest.mark.provokes("ScopeOverridesGlobalLabel", "TakeoverOverridesGlobalLabel")
@pytest.mark.parametrize("on_service", [True, False])
@pytest.mark.parametrize(
    ("labels", "code", "is_exported"),
    [
        (LOCAL, "ScopeOverridesGlobalLabel", False),
        ({SCOPE: "clustre"}, "ScopeOverridesGlobalLabel", False),
        (GLOBAL | {TAKEOVER: "false"}, "TakeoverOverridesGlobalLabel", True),
        (GLOBAL | {TAKEOVER: "no"}, "TakeoverOverridesGlobalLabel", True),
    ],
)
def test_a_restriction_wins_and_is_named(labels, code, is_exported, on_service):
    mesh = mesh_of(ours(BY_RULE | labels)) if on_service else mesh_of(ours(), shop(labels))
    assert (mesh.percent(), mesh.of_envoys(), bool(mesh.east.exports)) == ({}, {}, is_exported)
    assert code in mesh.east.codes(SERVICE)


@pytest.mark.parametrize(
    ("labels", "annotations", "around"),
    [
        ({}, {}, []),
        ({}, {}, [shop(BY_RULE)]),
        ({}, {}, [shop(LOCAL)]),
        (LOCAL, {}, []),
        (BY_RULE, {}, [shop(GLOBAL | {TAKEOVER: "false"})]),
        ({}, notes(export_to="*"), []),
        ({}, notes(bridge="*"), [shop(LOCAL)]),
        (GLOBAL, WEIGHTS, []),
        (GLOBAL | {TAKEOVER: "false"}, WEIGHTS, []),
        ({SCOPE: "global-only"}, {}, []),
        ({TAKEOVER: "true"}, {}, []),
    ],
)
def test_in_addon_the_advice_leads_to_an_ordinary_name_that_spans_clusters(labels, annotations, around):
    mesh = mesh_of(*around)
    follow(mesh, labels, annotations=annotations)
    assert set(mesh.percent()) == set(mesh.of_envoys()) == PEERS


@pytest.mark.parametrize(("labels", "annotations"), [(GLOBAL, {}), ({}, WEIGHTS), (LOCAL, WEIGHTS)])
def test_the_advice_also_works_without_global_names(labels, annotations):
    mesh = mesh_of(global_names=False)
    follow(mesh, labels, annotations=annotations)
    assert set(mesh.percent()) == PEERS


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_in_each_mode_the_advised_label_works_without_a_problem(mode):
    mesh = in_mode(mode)
    follow(mesh, {})
    assert reached(mesh, ORDINARY) == PEERS
    assert mesh.east.exports
    assert mesh.east.codes(SERVICE) == []


@pytest.mark.provokes("GlobalLabelNotSelected")
@pytest.mark.parametrize("labels", [{}, {SCOPE: "global-only"}])
def test_under_a_rule_of_the_mesh_the_advice_ends_with_its_label(labels):
    mesh = mesh_of(OWN_RULE)
    follow(mesh, labels)
    assert ("west", "services", "shop", "reviews") in mesh.east.mirrored


def test_a_labelled_service_is_not_asked_for_the_label():
    udp = ours(ports=[{"port": 53, "protocol": "UDP"}], annotations=notes(export_to="*", bridge="*"))
    assert advised(mesh_of(udp)) == {}
    assert advised(mesh_of(ours(annotations=WEIGHTS), objects=lambda _cluster: [])) == {}


def case(code, place, *objects):
    return pytest.param(code, place, objects, marks=pytest.mark.provokes(code), id=code)


ENTRY = kube_object("ServiceEntry", "db", "shop", labels=BY_RULE, spec={"hosts": ["db.example"]})


@pytest.mark.parametrize(
    ("code", "place", "objects"),
    [
        case("GlobalLabelOnNamespace", "Namespace/shop", shop(BY_RULE)),
        case("GlobalLabelOnEntry", "ServiceEntry/shop/db", put("ServiceEntry", ENTRY)),
        case("KeyInWrongField", SERVICE, ours({}, selector=BY_RULE)),
        case("TakeoverDespiteLabel", SERVICE, ours(BY_RULE | {TAKEOVER: "false"})),
        case("ScopeOverridesGlobalLabel", SERVICE, ours(LOCAL | {TAKEOVER: "true"})),
    ],
)
def test_a_label_that_does_nothing_is_reported(code, place, objects):
    assert code in mesh_of(*objects).east.codes(place)


def test_the_advice_for_a_restriction_without_effect_keeps_the_name_here():
    labels = BY_RULE | {TAKEOVER: "false"}
    mesh = mesh_of(ours(labels))
    mesh.east.apply([ours(labels | advised(mesh))])
    assert mesh.percent() == {}


def test_a_rule_may_read_istios_label_on_a_namespace():
    rule = (
        "{scope: GLOBAL, namespaceSelector: {matchLabels: {istio.io/global: 'true'}}, servicesSelector: {}}"
    )
    east = mesh_of(config_map(f"serviceScopeConfigs: [{rule}]"), shop(BY_RULE), ours({})).east
    assert (east.codes("Namespace/shop"), list(east.exports)) == ([], ["shop/reviews"])
