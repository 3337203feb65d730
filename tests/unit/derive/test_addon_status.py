"""In mode addon, the status of a Service agrees with the calls, and warns before a fail-over is needed."""

import re
from functools import partial

import pytest

from peerd.model.changes import IstiodChange
from peerd.publish.service_conditions import FEDERATED, ROUTED, service_conditions
from peerd.publish.steady_names import SteadyNames
from tests.support.builders import attached
from tests.support.oracles.beside import UNSAFE
from tests.support.rigs.addon import BY_RULE, GUARDED, ORDINARY, TWIN, mesh_of, ours, twin
from tests.support.rigs.clusters import put
from tests.support.rigs.routing import FAILING, HOST, SERVICE, change, notes, pods, reviews, scale
from tests.unit.derive.builders import GLOBAL

DISTRIBUTION = "networking.istio.io/traffic-distribution"
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def status(mesh, kind=ROUTED):
    names = [name for name in mesh.east.federation.values() if name.service == "shop/reviews"]
    return next(found for found in service_conditions("east", names, (), ()) if found.type == kind)


def called(mesh, host=ORDINARY):
    first = status(mesh).message.partition(";")[0].replace("this cluster", "east")
    return set(first.removeprefix(f"calls to {host} go to ").split(", "))


def changes(*trees):
    return [put(tree["kind"], tree) for tree in trees]


@everywhere
@pytest.mark.parametrize(
    "annotations",
    [
        {},
        notes(weights="east=25,west=75"),
        notes(weights="east=90,west=10"),
        notes(weights="east=50,west=35,north=15"),
        notes(failover="north,west"),
        notes(min_ready="3"),
    ],
    ids=str,
)
def test_routed_names_the_clusters_that_get_calls_and_their_real_shares(annotations, flat):
    mesh = mesh_of(ours(annotations=annotations), flat=flat)
    for ready in (0, 1, 5):
        scale(mesh, "east", ready)
        real, message = mesh.percent(), status(mesh).message.replace("this cluster", "east")
        assert called(mesh) == real.keys()
        told = {name: float(part) for name, part in re.findall(r"; (\w+) [^;]*?gets ([\d.]+) %", message)}
        if told or ("weights" in str(annotations) and len(real) > 1):
            assert told == pytest.approx(real, abs=0.51)


def test_routed_admits_that_istiod_keeps_our_pods_despite_the_weight_zero():
    mesh = mesh_of(ours(annotations=notes(weights="east=0,west=100")), *pods("east", 1))
    assert called(mesh) == {"east", "west"}
    assert "gets 0.5 %" in status(mesh).message


@pytest.mark.parametrize(
    ("service", "host"), [(ours(GLOBAL), HOST), (ours(annotations={DISTRIBUTION: "PreferClose"}), ORDINARY)]
)
def test_peers_that_only_stand_by_are_not_said_to_get_calls(service, host):
    mesh = mesh_of(service, *pods("east"))
    assert called(mesh, host) == mesh.percent(host).keys() == {"east"}
    scale(mesh, "east", 0)
    mesh.probed("west", FAILING)
    assert called(mesh, host) == mesh.percent(host).keys() == {"north"}


def test_with_wrong_flags_no_peer_is_said_to_get_calls():
    assert status(mesh_of(ours(), IstiodChange(UNSAFE))).reason == "NoWay"


@everywhere
def test_scaling_leaves_the_status_of_an_unsteered_service_alone(flat):
    mesh = mesh_of(ours(), *pods("east"), flat=flat)
    before = dict(mesh.east.federation)
    scale(mesh, "east", 3)
    scale(mesh, "west", 7)
    assert mesh.east.federation == before


def test_a_short_gap_between_two_pods_is_not_shown():
    mesh, steady = mesh_of(ours()), SteadyNames()
    for ready in (1, 0):
        scale(mesh, "east", ready)
        steady.update("name", mesh.east.federation[f"shop/{ORDINARY}"], now=0)
        assert steady.shown["name"].here
    assert [name.here for name in steady.release(now=60)] == [False]


@pytest.mark.provokes("ScopeOverridesGlobalLabel")
def test_the_advice_about_labels_leads_to_a_name_that_works():
    mesh = mesh_of(ours({}))
    assert "istio.io/global=true" in status(mesh, FEDERATED).message
    mesh.east.apply([ours(BY_RULE | GLOBAL)])
    assert "ScopeOverridesGlobalLabel" in mesh.east.codes(SERVICE)
    mesh.east.apply([ours(BY_RULE | GLOBAL | {"solo.io/service-takeover": "true"})])
    assert "ScopeOverridesGlobalLabel" not in mesh.east.codes(SERVICE)
    assert "west" in mesh.percent()


@pytest.mark.provokes("DistributionIgnored")
@pytest.mark.parametrize("value", ["PreferNetwork", "PreferRegion", "PreferClose"])
def test_a_preference_works_or_is_reported(value):
    mesh = mesh_of(ours(annotations={DISTRIBUTION: value}), *pods("east"))
    assert ("DistributionIgnored" in mesh.east.codes(SERVICE)) == ("west" in mesh.percent())


@everywhere
@pytest.mark.parametrize("global_names", [True, False])
def test_a_headless_service_is_refused_only_across_networks(flat, global_names):
    headless = partial(reviews, labels=BY_RULE, clusterIP="None")
    mesh = mesh_of(*headless("east"), objects=headless, flat=flat, global_names=global_names)
    assert bool(mesh.of_envoys()) is flat
    assert called(mesh) == ({"east", "west", "north"} if flat else {"east"})
    assert mesh.east.codes(SERVICE) == ([] if flat else ["TakeoverHeadless"])


@pytest.mark.provokes("BackendStaysHere")
def test_a_route_to_a_local_backend_is_reported_while_its_pods_are_ready():
    route = attached.route(attached.to(twin=100))
    mesh = mesh_of(ours(GUARDED), twin(), *pods("east"), *changes(*attached.waypoint(), route))
    assert any(p.code == "BackendStaysHere" and TWIN in p.message for p in mesh.east.diagnostics.values())
    assert called(mesh) == {"the backends of HTTPRoute shop/rule"}
    mesh.east.apply([twin(BY_RULE)])
    change(mesh, "west", twin(BY_RULE))
    assert "BackendStaysHere" not in mesh.east.codes(SERVICE)


@pytest.mark.parametrize(
    ("label", "ready", "codes"),
    [
        ("rollouts-pod-template-hash", 1, ["RouteStaysHere"]),
        ("rollouts-pod-template-hash", 0, ["RouteHasNoEndpoint"]),
        ("topology.istio.io/cluster", 0, []),
    ],
)
def test_an_ingress_route_to_a_subset_that_no_peer_fills_is_reported(label, ready, codes):
    subsets = [{"name": "stable", "labels": {label: "west"}}]
    http = [{"route": [{"destination": {"host": "reviews", "subset": "stable"}}]}]
    objects = changes(
        attached.attached("DestinationRule", host="reviews", subsets=subsets),
        attached.attached("VirtualService", hosts=["www.example.com"], gateways=["public"], http=http),
    )
    assert mesh_of(ours(), *pods("east", ready), *objects, global_names=False).east.codes(SERVICE) == codes
