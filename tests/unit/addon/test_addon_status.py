"""In mode addon, the status of a Service agrees with the calls, and warns before a fail-over is needed."""

import re
from functools import partial

import msgspec
import pytest

from peerd.derive.istiod_flags import installed_flags, istiod_flags
from peerd.model.changes import IstiodChange, MirrorSyncChange
from peerd.model.kube.core import Deployment
from peerd.model.routing import Effect, Probed, ProbedAddress
from peerd.model.service_details import DETAILS
from peerd.status.service_conditions import FEDERATED, ROUTED, service_conditions
from peerd.status.service_news import is_gap
from tests.support.builders import attached, kube_objects
from tests.support.oracles.through_istiod import UNSAFE
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    ORDINARY,
    TWIN,
    mesh_of,
    mirrors,
    ours,
    twin,
    with_sidecars,
)
from tests.support.rigs.clusters import (
    AMBIENT_PROFILE,
    config_map,
    namespace,
    node,
    pod,
    put,
    put_all,
    service,
)
from tests.support.rigs.routing import FAILING, GOOD, HOST, SERVICE, change, notes, pods, reviews, scale
from tests.unit.derive.builders import GLOBAL

CLUSTER = "topology.istio.io/cluster"
DISTRIBUTION = "networking.istio.io/traffic-distribution"
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def status(mesh, kind=ROUTED):
    names = [name for name in mesh.east.federation.values() if name.service == "shop/reviews"]
    return next(found for found in service_conditions("east", names, ()) if found.type == kind)


def called(mesh, host=ORDINARY):
    first = status(mesh).message.partition(";")[0].replace("this cluster", "east")
    return set(first.removeprefix(f"calls to {host} go to ").split(", "))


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
    mesh = mesh_of(ours())
    scale(mesh, "east", 1)
    before = mesh.east.federation[f"shop/{ORDINARY}"]
    scale(mesh, "east", 0)
    after = mesh.east.federation[f"shop/{ORDINARY}"]
    assert (before.here, after.here) == (True, False)
    assert is_gap({"name": before}, {"name": after})
    assert not is_gap({"name": after}, {"name": before})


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
    mesh = mesh_of(ours(GUARDED), twin(), *pods("east"), *put_all(*attached.waypoint(), route))
    assert any(p.code == "BackendStaysHere" and TWIN in p.message for p in mesh.east.diagnostics.values())
    assert called(mesh) == {"the backends of HTTPRoute shop/rule"}
    mesh.east.apply([twin(BY_RULE)])
    change(mesh, "west", twin(BY_RULE))
    assert "BackendStaysHere" not in mesh.east.codes(SERVICE)


def diverted(*objects, **weights):
    route = attached.route(attached.to(**weights))
    return mesh_of(ours(GUARDED), *objects, *put_all(*attached.waypoint(), route))


def test_routed_is_false_while_no_backend_of_the_route_has_an_endpoint():
    mesh = diverted(twin(BY_RULE), service("v2"), *pods("east"), twin=100, v2=0)
    assert status(mesh).status == "True"
    scale(mesh, "east", 0)
    assert (status(mesh).status, status(mesh).reason) == ("False", "NoEndpoints")
    assert "HTTPRoute shop/rule" in status(mesh).message
    change(mesh, "west", twin(BY_RULE))
    assert status(mesh).status == "True"
    scale(mesh, "west", 0)
    assert status(mesh).status == "False"


@everywhere
@pytest.mark.parametrize("weights", [{"twin": 1}, {"twin": 1, "reviews": 9}], ids=str)
def test_routed_is_false_while_a_backend_is_only_in_a_peer_that_does_not_answer(weights, flat):
    route = attached.route(attached.to(**weights))
    mesh = mesh_of(ours(GUARDED), twin(BY_RULE), *put_all(*attached.waypoint(), route), flat=flat)
    change(mesh, "west", twin(BY_RULE))
    assert status(mesh).status == "True"
    mesh.probed("west", FAILING)
    assert (status(mesh).status, status(mesh).reason) == ("False", "BackendCutOff")
    assert f"{TWIN}, but west does not answer probes" in status(mesh).message
    change(mesh, "north", twin(BY_RULE))
    assert status(mesh).status == "True"


def test_a_backend_outside_the_cluster_does_not_count_as_dead():
    outside = service("v1", type="ExternalName", externalName="example.com")
    assert status(diverted(outside, v1=1)).status == "True"


def test_a_short_gap_in_the_backends_is_not_shown():
    mesh = diverted(twin(), service("v1"), *pods("east"), twin=1)
    before = mesh.east.federation[f"shop/{ORDINARY}"]
    mesh.east.apply(put_all(attached.route(attached.to(v1=1))))
    after = mesh.east.federation[f"shop/{ORDINARY}"]
    assert after.routes.idle_backends
    assert is_gap({"name": before}, {"name": after})


def test_every_dead_backend_of_a_route_is_reported():
    mesh = diverted(service("v1"), service("v2"), v1=90, v2=10)
    dead = [found.message for found in mesh.east.diagnostics.values() if found.code == "RouteHasNoEndpoint"]
    assert sorted(re.findall(r"(v\d)\.shop", " ".join(dead))) == ["v1", "v2"]


@pytest.mark.parametrize(("labels", "hosts"), [(BY_RULE, [HOST, ORDINARY]), (GLOBAL, [HOST])])
def test_the_status_lists_the_same_names_with_and_without_peers(labels, hosts):
    mesh = mesh_of(ours(labels), *pods("east"))
    for peer in mesh.peers:
        change(mesh, peer, ours({}))
        assert status(mesh, FEDERATED).message.startswith(f"{', '.join(hosts)} is served by")
        assert msgspec.json.decode(status(mesh, DETAILS).message)["hosts"] == hosts
    assert status(mesh, FEDERATED).reason == "OnlyHere"


@pytest.mark.parametrize(
    ("label", "ready", "codes"),
    [
        ("app", 1, ["SubsetLacksPeer"]),
        ("rollouts-pod-template-hash", 0, ["SubsetHasNoEndpoint", "SubsetLacksPeer"]),
        ("topology.istio.io/cluster", 0, []),
    ],
)
def test_an_ingress_route_to_a_subset_that_no_peer_fills_is_reported(label, ready, codes):
    subsets = [{"name": "stable", "labels": {label: "reviews" if label == "app" else "west"}}]
    http = [{"route": [{"destination": {"host": "reviews", "subset": "stable"}}]}]
    objects = put_all(
        attached.attached("DestinationRule", host="reviews", subsets=subsets),
        attached.attached("VirtualService", hosts=["www.example.com"], gateways=["public"], http=http),
    )
    assert mesh_of(ours(), *pods("east", ready), *objects, global_names=False).east.codes(SERVICE) == codes


def to_subset(labels, space="shop"):
    """Return a DestinationRule, and the route of an ingress to its subset."""
    subsets = [{"name": "some", "labels": labels}]
    http = [{"route": [{"destination": {"host": ORDINARY, "subset": "some"}}]}]
    return put_all(
        attached.attached("DestinationRule", namespace=space, host=ORDINARY, subsets=subsets),
        attached.attached("VirtualService", namespace=space, hosts=["*"], gateways=["public"], http=http),
    )


@pytest.mark.provokes("SubsetGetsNoCalls")
@pytest.mark.parametrize("space", ["shop", "istio-system", "doors"])
@pytest.mark.parametrize(
    "changed",
    [
        ours(annotations=notes(failover="west")),
        ours(annotations={DISTRIBUTION: "PreferNetwork"}),
    ],
    ids=["failover", "distribution"],
)
def test_a_route_to_the_subset_of_a_peer_that_stands_by_is_reported(changed, space):
    mesh = mesh_of(ours(), *pods("east"), *to_subset({CLUSTER: "west"}, space), global_names=False)
    assert (status(mesh).reason, mesh.east.codes(SERVICE)) == ("AsUsual", [])
    mesh.east.apply([changed])
    assert "west" not in mesh.of_envoys()
    assert (status(mesh).reason == "BackendCutOff") == (space != "doors")
    told = [found.object for found in mesh.east.diagnostics.values() if found.code == "SubsetGetsNoCalls"]
    assert told == ["Namespace/doors" if space == "doors" else SERVICE]


@pytest.mark.parametrize(("space", "reason"), [("shop", "BackendCutOff"), ("stranger", "AsUsual")])
def test_a_subset_that_matches_nothing_counts_only_in_the_owners_route(space, reason):
    assert status(mesh_of(ours(), *to_subset({CLUSTER: "nowhere"}, space))).reason == reason


def test_a_strangers_route_without_endpoints_is_reported_in_its_own_namespace():
    mesh = mesh_of(ours(), *to_subset({"version": "v9"}, "stranger"), global_names=False)
    assert (status(mesh).reason, mesh.east.codes(SERVICE)) == ("AsUsual", [])
    assert mesh.east.codes("Namespace/stranger") == ["RouteHasNoEndpoint"]


def test_a_stranger_cannot_redefine_the_subset_of_the_owners_route():
    rule, _ = to_subset({CLUSTER: "nowhere"}, "stranger")
    mesh = mesh_of(ours(), *pods("east"), *to_subset({"app": "reviews"}), rule, global_names=False)
    assert (status(mesh).reason, mesh.east.codes(SERVICE)) == ("AsUsual", ["SubsetLacksPeer"])


@pytest.mark.provokes("SubsetBeforeWeights")
def test_the_subset_of_our_own_cluster_has_no_weighted_pod_of_a_peer():
    """Istiod gives every WorkloadEntry the label of its own cluster."""
    weighted = ours(annotations=notes(weights="east=10,west=90"))
    mesh = mesh_of(weighted, *pods("east", 1), flat=True, global_names=False)
    mesh.east.apply([*to_subset({CLUSTER: "west"}), *to_subset({CLUSTER: "east"}, "stranger")])
    assert (mesh.of_envoys(), mesh.east.codes(SERVICE)) == ({"west": 9}, [])
    mesh.east.apply(to_subset({CLUSTER: "east"}))
    assert [key for key in mesh.east.generated if key.startswith("WorkloadEntry/")] == []
    assert (mesh.of_envoys(), mesh.east.codes(SERVICE)) == ({"west": 2}, ["SubsetBeforeWeights"])
    assert mesh.percent() == {"east": 10, "west": 90}


@pytest.mark.provokes("RuleSplitsPeer")
@pytest.mark.parametrize("of_mesh", [False, True])
@pytest.mark.parametrize("annotations", [{}, notes(weights="west=3,north=1")], ids=str)
def test_a_peer_in_several_zones_gets_all_that_is_distributed_to_its_region(of_mesh, annotations):
    """Istiod would divide it among the zones, and Envoy would keep only the first."""
    mesh = mesh_of(ours(annotations=annotations), global_names=False)
    change(mesh, "west", node("m", "west", "west-b"), pod("b", "reviews", "10.7.0.1", node="m"))
    for to, zones, codes in (("west/*", "a", []), ("west/west-b/*", "ab", ["RuleSplitsPeer"])):
        setting = {"localityLbSetting": {"distribute": [{"from": "*", "to": {to: 70, "north/*": 30}}]}}
        rule = attached.attached("DestinationRule", host="reviews", trafficPolicy={"loadBalancer": setting})
        mesh.east.apply([config_map(str(AMBIENT_PROFILE | setting))] if of_mesh else put_all(rule))
        listed = (
            member
            for _, part, _, member in mirrors(mesh.east)[1].endpoints()
            if part["ports"][0]["name"] == "http"
        )
        places = {member["metadata"]["labels"]["topology.istio.io/locality"].rstrip("/") for member in listed}
        assert (places, mesh.east.codes(SERVICE)) == ({f"west/west-{zone}" for zone in zones}, codes)


@pytest.mark.provokes("SubsetMissesSidecars")
def test_a_subset_by_network_is_reported_where_it_misses_sidecars():
    def is_reported(mesh, label):
        subsets = [{"name": "far", "labels": {f"topology.istio.io/{label}": "west"}}]
        http = [{"route": [{"destination": {"host": "reviews", "subset": "far"}}]}]
        rule = attached.attached("DestinationRule", host="reviews", subsets=subsets)
        mesh.east.apply(put_all(rule, attached.attached("VirtualService", hosts=["reviews"], http=http)))
        return "SubsetMissesSidecars" in mesh.east.codes(SERVICE)

    assert is_reported(with_sidecars(), "network")
    assert not is_reported(with_sidecars(), "cluster")
    assert not is_reported(with_sidecars(flat=True), "network")
    assert not is_reported(mesh_of(ours()), "network")


def istiods(*, image="pilot:1.30.3", **has_flags):
    """Return what peerd reads from one Deployment for each revision."""
    flags = [{"name": name, "value": value} for name, value in installed_flags().items()]
    deployments = []
    for revision, is_right in has_flags.items():
        spec = {"containers": [{"name": "discovery", "image": image, "env": flags * is_right}]}
        meta = {"name": revision, "labels": {"app": "istiod", "istio.io/rev": revision}}
        deployments.append(
            msgspec.convert({"metadata": meta, "spec": {"template": {"spec": spec}}}, Deployment)
        )
    return IstiodChange(istiod_flags(deployments, namespace=""))


def proxy(number, app, revision):
    tree = kube_objects.pod(f"proxy-{number}", app, f"10.8.0.{number}", namespace="istio-system")
    tree["metadata"]["annotations"] = {"istio.io/rev": revision} if revision else {}
    return put("Pod", tree)


def test_a_peer_gets_calls_only_once_istiod_has_taken_its_mirror():
    mesh = mesh_of(ours(annotations=notes(weights="west=25,north=75")), MirrorSyncChange({}))
    assert status(mesh).reason == "NoWay"
    world = mesh.east.world
    world.apply([MirrorSyncChange({"west": True})])
    world.work()
    commit = world.commit()
    assert (
        dict(commit.call_shares)[f"shop/{ORDINARY}", "istio-system/north"].call_share.effect is Effect.MOVED
    )
    assert dict(commit.call_shares)[f"shop/{ORDINARY}", "istio-system/west"].call_share.part == 1
    assert {name.called for _, name in commit.federation} == {("west",)}


def test_an_istiod_without_flags_counts_as_far_as_proxies_use_it():
    mesh = mesh_of(ours(), *pods("east"), istiods(default=True, canary=False), proxy(1, "ztunnel", ""))
    assert status(mesh).reason == "AsUsual"
    for app in ("ingress", "ztunnel"):
        mesh.east.apply([proxy(2, app, "canary")])
        assert "west may get no calls from some proxies" in status(mesh).message
    mesh.east.apply([proxy(1, "ztunnel", "canary")])
    assert called(mesh) == {"east"}
    mesh.east.apply([istiods(default=True, canary=True)])
    assert status(mesh).reason == "AsUsual"


@pytest.mark.provokes("IngressMaySkipWaypoint")
def test_the_label_that_an_istiod_may_forget_is_reported_until_the_namespace_has_it():
    label = {"istio.io/ingress-use-waypoint": "true"}
    mesh = mesh_of(ours(GUARDED | label), *put_all(*attached.waypoint()))
    for step, is_reported in (
        (istiods(default=True), True),
        (istiods(default=True, image="10.1.2.3:5000/pilot:1.31.0-distroless"), False),
        (istiods(default=True, image="pilot@sha256:131"), True),
        (istiods(default=True, image="pilot:2026.3"), True),
        (namespace("shop", label), False),
    ):
        mesh.east.apply([step])
        assert ("IngressMaySkipWaypoint" in mesh.east.codes(SERVICE)) is is_reported


@pytest.mark.provokes("DeadAddressStillUsed")
@pytest.mark.parametrize(("port", "codes"), [(15008, []), (31008, ["DeadAddressStillUsed"])])
def test_a_dead_address_that_ztunnels_keep_is_reported(port, codes):
    mesh, healths = mesh_of(ours()), {"198.51.100.20": FAILING, "198.51.100.21": GOOD}
    mesh.link("west", *healths, data=port)
    mesh.east.apply([MirrorSyncChange({"west": True, "north": True})])  # it has not taken the nodes' mirror
    mesh.results(
        "west", Probed(tuple(ProbedAddress(f"{ip}:{port}", health) for ip, health in healths.items()))
    )
    assert mesh.east.codes("Gateway/istio-system/west") == codes
