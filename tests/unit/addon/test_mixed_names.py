"""Where its Service asks, a global name mixes our Pods with the peers', and loses no policy."""

import pytest

from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.changes import MirrorSyncChange, ProbeChange, TrustChange
from peerd.model.federation import Trust
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.generated import SecondServiceEntry
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import IDENTITIES, LOCAL, MirrorPod
from peerd.model.mode import RunMode
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders import attached, kube_objects
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import ANY, GATEWAY_IP, GATEWAY_POD_IP, running_gateway
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.builders.network_policies import IN_CLUSTER, IN_NAMESPACE, network_policy, to_ranges
from tests.support.rigs import explained
from tests.support.rigs.addon import BY_RULE, Addon, for_envoys, ours
from tests.support.rigs.clusters import gone, namespace, pod, put, service
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HOST,
    RECOVERING,
    SERVICE,
    change,
    notes,
    pods,
    scale,
)
from tests.support.rigs.two_waypoints import DENY, linked, write

HERE, BY_SIZE = {"east": 100}, {"east": 20, "west": 40, "north": 40}
EJECTS = attached.attached("DestinationRule", host=HOST, trafficPolicy={"outlierDetection": {}})
IN_SYSTEM = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": SYSTEM}}}
TO_GATEWAY = {"to": [IN_SYSTEM]}
TO_PEERS = to_ranges("198.51.100.0/24")


def mixed(annotations=ANY, labels=GLOBAL, **options):
    """East has one Pod and a gateway. Only its own Service has the *annotations*."""
    mesh = Addon(ours(labels, annotations=annotations), *pods("east", 1), **options)
    write(mesh.east, *running_gateway())
    return mesh


def is_direct(mesh):
    return [target.workload.name for target in mesh.targets(HOST)] == ["east-0"]


def why_not(cluster):
    return " ".join(to.message for to in cluster.diagnostics.values() if to.code == "GlobalNameStaysHere")


def accounts(mesh, mirror):
    records = (record for key, record in mesh.east.mirrored.items() if key[0] == mirror)
    return {record.account for record in records if isinstance(record, MirrorPod)}


@pytest.mark.parametrize(
    ("annotations", "shares", "weights"),
    [
        (ANY, BY_SIZE, {"west": 2, "north": 2}),
        (notes(weights="east=10,west=90"), {"east": 10, "west": 90}, {"west": 9}),
        (notes(weights="east=0,west=100"), {"west": 100}, {"west": 200}),
        (notes(failover="north", min_ready="2"), {"east": 50, "north": 50}, {"north": 1}),
        (ANY | notes(failover="north"), HERE, {}),
    ],
)
def test_ztunnels_and_envoys_follow_the_annotations(annotations, shares, weights):
    mesh = mixed(annotations)
    assert (mesh.percent(HOST), mesh.of_envoys(HOST), why_not(mesh.east)) == (shares, weights, "")


def test_a_service_without_a_selector_is_told_why_it_is_not_mixed():
    mesh = mixed()
    mesh.east.apply([ours(GLOBAL, annotations=ANY, selector={})])
    assert "no Service selects its endpoints" in why_not(mesh.east)


def test_our_share_follows_our_pods():
    mesh = mixed()
    scale(mesh, "east", 4)
    assert mesh.percent(HOST) == {"east": 50, "west": 25, "north": 25}
    mesh.east.apply(pods("east", 4, ready=False))
    assert (mesh.percent(HOST), mesh.of_envoys(HOST)) == ({"west": 50, "north": 50}, {"west": 2, "north": 2})


@pytest.mark.parametrize(("annotations", "labels"), [({}, GLOBAL), (ANY, BY_RULE)])
def test_a_service_that_does_not_ask_is_called_directly_whatever_a_peer_says(annotations, labels):
    mesh, wishes = mixed(annotations, labels), ANY | notes(weights="west=1")
    change(mesh, "west", service("reviews", GLOBAL, annotations=wishes, created="2001-01-01T00:00:00Z"))
    assert (is_direct(mesh), mesh.of_envoys(HOST), accounts(mesh, LOCAL)) == (True, {}, set())
    assert not any(isinstance(each, SecondServiceEntry) for each in mesh.east.generated.values())


def test_only_our_own_distribution_counts_beside_our_pods():
    mesh = mixed(notes(min_ready="1"))
    change(mesh, "west", service("reviews", GLOBAL, annotations=ANY, created="2001-01-01T00:00:00Z"))
    assert is_direct(mesh)
    change(mesh, "west", service("reviews", GLOBAL, created="2001-01-01T00:00:00Z"))
    mesh.east.apply([ours(GLOBAL, annotations=ANY)])
    assert mesh.percent(HOST) == BY_SIZE


def test_outlier_detection_gives_envoys_standbys_and_leaves_ztunnels_alone():
    mesh = mixed({})
    write(mesh.east, EJECTS)
    assert (is_direct(mesh), mesh.of_envoys(HOST).keys()) == (True, {"west", "north"})


def test_ztunnels_accept_our_pods_on_the_synthetic_waypoint_before_it_leads_there():
    mesh = mixed({})
    mesh.east.apply(pods("east", 1, account="only-here"))
    assert "only-here" in accounts(mesh, IDENTITIES)


def test_calls_stay_direct_until_istiod_has_the_mirror_of_our_gateway():
    mesh, peers = mixed(), dict.fromkeys(ADDRESSES, True)
    mesh.east.apply([MirrorSyncChange(peers)])
    assert is_direct(mesh)
    assert accounts(mesh, LOCAL)
    mesh.east.apply([MirrorSyncChange(peers | {LOCAL: True})])
    assert mesh.percent(HOST) == BY_SIZE


@pytest.mark.parametrize("is_dead", [True, False])
def test_our_pods_get_all_calls_without_a_write_when_the_peers_go(is_dead):
    mesh = mixed()
    written = dict(mesh.east.generated)
    for peer in ADDRESSES:
        if is_dead:
            mesh.probed(peer, FAILING)
        else:
            change(mesh, peer, gone("Service", "shop", "reviews"))
    assert (is_direct(mesh), mesh.of_envoys(HOST)) == (True, {})
    mesh.east.generated = written
    assert (is_direct(mesh), mesh.percent(HOST)) == (False, HERE)


def test_ztunnels_dial_our_gateways_pod_because_machines_reach_no_cluster_ip():
    assert mixed().dialled(HOST).keys() == {GATEWAY_POD_IP, ADDRESSES["west"], ADDRESSES["north"]}


@pytest.mark.parametrize(
    "fields", [{}, {"deletionTimestamp": "2026-01-02T00:00:00Z"}], ids=["starts", "stops"]
)
def test_a_replica_of_our_gateway_that_starts_or_stops_moves_no_call(fields):
    mesh, other = mixed(), running_gateway(ready=bool(fields), address="10.1.255.3")[-1]
    other["metadata"] |= {"name": "other", **fields}
    write(mesh.east, other)
    mesh.results("eastwest", Probed((ProbedAddress("10.1.255.3:15008", FAILING),)))
    assert mesh.dialled(HOST) == mixed().dialled(HOST)


@pytest.mark.parametrize("ip", [GATEWAY_IP, GATEWAY_POD_IP])
def test_ztunnels_return_to_the_direct_way_until_our_gateway_is_stable(ip):
    mesh, address = mixed(), f"{ip}:15008"
    assert (SYSTEM, "eastwest", address) in mesh.east.hop_replicas
    for health in (FAILING, RECOVERING, GOOD):
        probed = Probed((ProbedAddress(address, health),))
        mesh.east.apply([ProbeChange(ObjectKey(SYSTEM, "eastwest"), probed)])
        assert is_direct(mesh) == (address in why_not(mesh.east)) == (health is not GOOD)
        assert bool(accounts(mesh, LOCAL)) == (health is GOOD)
        assert mesh.of_envoys(HOST) == {"west": 2, "north": 2}


def by_source(namespace="shop", action="DENY", **source):
    spec = {"action": action, "rules": [{"from": [{"source": source}]}]}
    return kube_object("AuthorizationPolicy", "source", namespace, spec=spec)


def with_callers(*trees, **annotations):
    mesh = mixed(ANY | notes(**annotations))
    callers = pod("web", "web", "10.1.0.8"), pod("job", "job", "10.1.0.9", namespace="other")
    mesh.east.apply([namespace("other"), *callers])
    write(mesh.east, *trees)
    return mesh


ALL_BUT_ONE = {
    "matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["x"]}]
}
OWN_SUBSET = {"name": "here", "labels": {"topology.istio.io/cluster": "east"}}


@pytest.mark.parametrize(
    ("tree", "cause"),
    [
        (by_source(ipBlocks=["10.1.0.8"]), "shop/source"),
        (by_source(SYSTEM, "ALLOW", notIpBlocks=["10.1.0.8"]), "istio-system/source"),
        (network_policy("reviews", ingress=[{"from": [{"podSelector": {}}, IN_SYSTEM]}]), "reviews-ingress"),
        (network_policy(ingress=[{"from": [{"namespaceSelector": ALL_BUT_ONE}]}]), "all-ingress"),
        (network_policy(ingress=[{"ports": [{"port": 8080}]}]), "all-ingress"),
        (network_policy("", SYSTEM, ingress=[{"from": TO_PEERS["to"]}]), "istio-system/all-ingress"),
        (network_policy("", SYSTEM, egress=[IN_NAMESPACE]), "istio-system/all-egress"),
        (network_policy("web", egress=[IN_NAMESPACE, TO_PEERS]), "web-egress"),
        (network_policy("job", "other", egress=[TO_GATEWAY]), "NetworkPolicies of other, and cannot tell"),
        (running_gateway(ready=False)[-1], "no ready Pod"),
        (kube_objects.service("eastwest", ports=(443,), namespace=SYSTEM), "port 15008"),
        (kube_objects.pod("east-0", "reviews", "10.1.0.1", ambient=False), "ambient"),
        (attached.attached("DestinationRule", host=HOST, subsets=[OWN_SUBSET]), "subset"),
    ],
)
def test_calls_stay_direct_where_they_would_end_otherwise_and_the_service_says_why(tree, cause):
    mesh = with_callers(tree)
    assert is_direct(mesh)
    assert cause in why_not(mesh.east)
    assert "GlobalNameStaysHere" in mesh.east.codes(SERVICE)


@pytest.mark.parametrize(
    "tree",
    [
        by_source(principals=["cluster.local/ns/shop/sa/web"]),
        by_source("other", ipBlocks=["10.1.0.8"]),
        network_policy("reviews", ingress=[{"ports": [{"port": 15008}]}]),
        network_policy("reviews", ingress=[{"from": IN_CLUSTER["to"]}]),
        network_policy("web", ingress=[]),
        network_policy("reviews", egress=[IN_NAMESPACE]),
        network_policy("job", "other", egress=[]),
        network_policy("job", "other", egress=[IN_CLUSTER]),
        network_policy("job", "other", egress=[IN_NAMESPACE, to_ranges("203.0.113.0/24")]),
    ],
)
def test_a_policy_that_judges_both_ways_alike_moves_no_call(tree):
    assert with_callers(tree, may_differ="authorization").percent(HOST) == BY_SIZE


def test_the_owner_can_ignore_only_the_egress_rules_of_other_namespaces():
    mesh = with_callers(network_policy("job", "other", egress=[TO_GATEWAY]), policy_gaps="allow")
    assert mesh.percent(HOST) == BY_SIZE
    write(mesh.east, network_policy("web", egress=[TO_GATEWAY, TO_PEERS]))
    assert is_direct(mesh)


def test_the_mirror_takes_a_limited_number_of_our_accounts():
    mesh, numbers = mixed(), range(SELECTED_ACCOUNTS.value)
    mesh.east.apply(
        [pod(f"p{n}", "reviews", f"10.2.{n // 100}.{n % 100 + 1}", account=f"a{n}") for n in numbers]
    )
    assert (mesh.percent(HOST), accounts(mesh, LOCAL)) == (HERE, set())
    assert "service accounts" in why_not(mesh.east)


def test_export_to_does_not_shut_out_our_callers():
    mesh = mixed(ANY | notes(export_to="west"))
    mesh.east.apply([TrustChange(Trust(signs=True), key_of("east"))])
    assert is_direct(mesh)  # a peer without a pin may have our CA
    assert "chosen clusters" in why_not(mesh.east)
    for peer, address in ADDRESSES.items():
        mesh.link(peer, address, annotations=notes(issuer_sha256=key_of(peer)))
    assert mesh.percent(HOST) == BY_SIZE
    (way,) = (to for name, to in mesh.east.gateway_clusters.items() if name.endswith(f"{HOST}:80"))
    assert key_of("east") in way.audience.issuers


def test_on_a_flat_network_ztunnels_mix_only_with_weights_and_the_service_says_so():
    mesh = mixed(ANY, flat=True)
    assert (is_direct(mesh), mesh.of_envoys(HOST)) == (True, {"west": 2, "north": 2})
    assert "our network" in why_not(mesh.east)
    mesh.east.apply([ours(GLOBAL, annotations=notes(weights="east=1,west=1"))])
    assert (mesh.percent(HOST), why_not(mesh.east)) == ({"east": 50, "west": 50}, "")


ASKS = attached.reviews(annotations=ANY)
STICKY = attached.attached(
    "DestinationRule", host=HOST, trafficPolicy={"loadBalancer": {"consistentHash": {"useSourceIp": True}}}
)
FROM_INGRESS = attached.route_to(HOST) | {"metadata": {"name": "door", "namespace": "shop"}}
FROM_INGRESS["spec"]["parentRefs"] = [{"name": "door"}]


@pytest.mark.parametrize(
    ("here", "there", "cause"),
    [
        ([DENY], [DENY], ""),
        ([], [DENY], "may not pass"),
        ([STICKY], [], "sticky"),
        ([DENY, FROM_INGRESS], [DENY], "ingress"),
        ([], [attached.reviews(annotations=notes(export_to="east"))], "export-to"),
    ],
)
def test_a_waypoint_mixes_under_the_same_conditions_as_for_the_ordinary_name(here, there, cause):
    east, _ = linked([ASKS, *here], [ASKS, *there])
    assert bool(for_envoys(east, HOST)) == (not why_not(east)) == (not cause)
    assert cause in why_not(east)


def test_a_waypoint_does_not_mix_an_alias_because_no_grant_covers_it():
    export = kube_object("ServiceExport", "reviews", "shop")
    east, _ = linked([ASKS, export], [ASKS, export])
    assert for_envoys(east, HOST)
    assert not for_envoys(east, "reviews.shop.svc.clusterset.local")
    assert "alias" in why_not(east)


def test_our_gateway_stops_circles_of_waypoints_only_for_a_name_that_we_mix():
    east, _ = linked([ASKS, DENY], [ASKS])
    assert east.gateway_clusters[f"{PAST_WAYPOINT}{HOST}:80"].refused
    east.apply([put("Service", attached.reviews())])
    assert not east.gateway_clusters[f"{PAST_WAYPOINT}{HOST}:80"].refused


@pytest.mark.parametrize(("is_ready", "clusters"), [(True, {"east", "west"}), (False, {"east"})])
def test_explain_names_the_clusters_that_answer(is_ready, clusters):
    asks, own = (
        kube_objects.service("reviews", GLOBAL, annotations=ANY),
        kube_objects.pod("own", "reviews", "10.0.5.1"),
    )
    east = [attached.CLIENT, asks, own, *running_gateway(ready=is_ready)]
    explanation = explained.Mesh(mode=RunMode.ADDON, east=east, west=[asks, attached.SERVER]).explain(HOST)
    assert {step.cluster for step in explanation.steps if step.kind == "pods"} == clusters
