"""In mode addon, WorkloadEntries give our own Pods the weight that small shares need."""

import re
from collections import Counter
from functools import partial

import pytest

from peerd.addon.local_weights import weighted_pods
from peerd.limits import LOCAL_WEIGHT_ENTRIES
from peerd.model.address import Locality
from peerd.model.changes import MirrorSyncChange, RefusedWeightsChange, WrittenWeightChange
from peerd.model.generated import LOCAL_WEIGHT_PREFIX
from peerd.model.mirror import WEIGHTED
from peerd.publish.generated_manifests import written_weight
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled
from tests.support.builders.drafts import running_gateway
from tests.support.builders.kube_objects import GLOBAL
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import manifests, objects
from tests.support.reported import Reported
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    HTTP,
    ORDINARY,
    TWIN,
    for_ztunnels,
    mesh_of,
    mirrors,
    of_users,
    ours,
    routed,
    twin,
)
from tests.support.rigs.clusters import node, pod, put, put_all, remote_gateway, service, sidecar, system
from tests.support.rigs.documented import ROOT
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    HOST,
    SERVICE,
    behind_waypoint,
    change,
    notes,
    pods,
    reviews,
    scale,
)

FIVE = notes(weights="east=95,west=5")
DISTRIBUTION = "networking.istio.io/traffic-distribution"
BOTH_NAMES = BY_RULE | GLOBAL
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["two networks", "one network"])


def weighted(*more, count=3, annotations=FIVE, labels=BY_RULE, ports=(HTTP,), flat=False):
    east = (
        node("n", "east", "a"),
        ours(labels, ports, annotations=annotations),
        *pods("east", count, node="n"),
    )
    of_peers = partial(
        reviews,
        labels=labels,
        annotations={DISTRIBUTION: annotations[DISTRIBUTION]} if DISTRIBUTION in annotations else {},
    )
    return mesh_of(
        *east, *put_all(*running_gateway()), *more, flat=flat, objects=of_peers, only_asked_names=True
    )


def entries(mesh):
    return {key: tree for key, tree in manifests(mesh.east.generated).items() if LOCAL_WEIGHT_PREFIX in key}


def owner(number, *, ready=True, uid="first"):
    """Return a Pod with a uid, so that it can own its entries."""
    tree = kube_objects.pod(f"owner-{number}", "reviews", f"10.9.0.{number + 1}", ready=ready)
    tree["metadata"]["uid"] = uid
    return put("Pod", tree)


def of_ingress(mesh, host=ORDINARY):
    """Return west's share in an ingress gateway, in per cent."""
    records, weights = for_ztunnels(mesh.east), Counter()
    envoys = Envoys([*of_users(mesh.east).values(), *objects(mesh.east.generated)], mirrors(mesh.east))
    for address, weight in envoys.preferred(records, records[f"shop/{host}"], 80, Locality()).items():
        weights[mesh._owner(address.partition(":")[0])] += weight
    return float(100 * weights["west"] / weights.total())


def status(mesh):
    found = service_conditions("east", [mesh.east.federation[f"shop/{ORDINARY}"]], ())
    return next(condition.message for condition in found if condition.type == ROUTED)


def rule(**spec):
    return put("DestinationRule", attached("DestinationRule", "reviews", host="reviews", **spec))


def drain(mesh, name, weight):
    mesh.link(name, ADDRESSES[name], annotations={"solo.io/draining-weight": str(weight)})


@everywhere
@pytest.mark.parametrize("count", [1, 2, 5, 13])
def test_each_share_holds_by_both_names_for_ztunnels_and_envoys(count, flat):
    mesh = weighted(routed(HOST), routed(ORDINARY), count=count, labels=BOTH_NAMES, flat=flat)
    for share in (1, 5, 10, 33, 50, 70, 99):
        mesh.east.apply([ours(BOTH_NAMES, annotations=notes(weights=f"east={100 - share},west={share}"))])
        for host in (ORDINARY, HOST):
            assert mesh.percent(host)["west"] == pytest.approx(share, rel=0.1)
            assert of_ingress(mesh, host) == pytest.approx(share, rel=0.05, abs=0.2)
        assert mesh.east.codes(SERVICE) == []


@pytest.mark.parametrize(("count", "weights"), [(2, "east=99,west=1"), (0, "north=99,west=1")])
def test_one_per_cent_holds_for_a_peer_with_three_service_accounts(count, weights):
    mesh = weighted(count=count, annotations=notes(weights=weights))
    change(mesh, "west", *(pod(f"more-{n}", "reviews", f"10.8.0.{n}", account=f"other-{n}") for n in (1, 2)))
    assert mesh.percent()["west"] == 1


def test_two_global_names_of_the_same_direct_pods_both_get_a_small_share():
    mesh = weighted(twin(GLOBAL, annotations=FIVE), count=2, labels=GLOBAL, flat=True)
    change(mesh, "west", twin(GLOBAL))
    assert [mesh.percent(host)["west"] for host in (HOST, "twin.shop.mesh.internal")] == [5, 5]


def test_the_examples_of_the_manual_are_right():
    page = (ROOT / "docs/reference/where-calls-go.md").read_text("utf-8")
    examples = re.findall(r"(?m)^\| (`.*`) \| (\d+), (\d+), (\d+) \| (.*) \|$", page)
    assert examples
    for text, *ready, expected in examples:
        mesh = weighted(count=2, annotations=notes(**dict(re.findall(r"`([a-z-]+): ([^`]+)`", text))))
        for name, count in zip(("east", *ADDRESSES), ready, strict=True):
            scale(mesh, name, int(count))
        shares = mesh.percent()
        assert ", ".join(str(shares.get(name, 0)) for name in ("east", *ADDRESSES)) == expected, text


@pytest.mark.parametrize(
    ("count", "annotations"),
    [
        (9, notes(weights="east=90,west=10")),
        (3, notes(weights="east=50,west=50")),
        (3, notes(weights="east=0,west=100")),
        (3, notes(weights="east=100,west=0")),
        (3, notes(failover="west", min_ready="7")),
        (3, FIVE | {DISTRIBUTION: "PreferClose"}),
    ],
)
def test_no_entry_is_written_without_need_even_in_a_partial_drain(count, annotations):
    mesh = weighted(count=count, annotations=annotations)
    drain(mesh, "west", 90)
    assert mesh.east.generated == {}


def test_an_entry_belongs_to_its_ready_pod_and_has_its_names_for_metrics():
    tree = kube_objects.pod("one", "reviews", "10.9.0.1", account="books", node="n")
    tree["metadata"] |= {"uid": "1234", "labels": {"app": "reviews", "version": "v2"}}
    mesh = weighted(put("Pod", tree), pod("two", "reviews", "10.9.0.2", ready=False), count=0)
    entry, _ = entries(mesh).values()
    assert entry["metadata"]["ownerReferences"] == [
        {"apiVersion": "v1", "kind": "Pod", "name": "one", "uid": "1234"}
    ]
    names = ("workload-name", "canonical-name", "canonical-revision")
    assert [entry["metadata"]["labels"][f"service.istio.io/{name}"] for name in names] == [
        "one",
        "reviews",
        "v2",
    ]
    local = {
        (to.workload.cluster_id, to.workload.service_account)
        for to in mesh.targets()
        if to.workload.addresses
    }
    assert (local, mesh.percent()["west"]) == ({("east", "books")}, 5)


def test_the_peer_gets_its_weight_only_while_the_entries_exist():
    mesh = weighted(annotations={})
    mesh.east.writes = False
    mesh.east.apply([ours(annotations=FIVE)])
    assert (mesh.percent(), "west gets no calls" in status(mesh)) == ({"east": 100}, True)
    mesh.east.apply(WrittenWeightChange(key, tree["spec"]["weight"]) for key, tree in entries(mesh).items())
    assert (mesh.percent()["west"], "west gets 5 %" in status(mesh)) == (5, True)
    mesh.east.apply([ours(annotations=notes(weights="east=50,west=50"))])
    assert (mesh.percent()["west"], entries(mesh)) == (50, {})


def test_a_fault_of_the_peer_changes_no_entry_and_one_more_of_many_pods_only_its_own():
    mesh = weighted(count=10)
    before = entries(mesh)
    mesh.probed("west", FAILING)
    assert (entries(mesh), mesh.percent()) == (before, {"east": 100})
    scale(mesh, "east", 11)
    assert sum(tree != before.get(key) for key, tree in entries(mesh).items()) == 2


@pytest.mark.parametrize(
    ("share", "counts"),
    [(5, range(1, 26)), (10, range(6, 20)), (25, (2, 3, 4, 1)), (33, (5, 6, 7, 8, 9)), (1, (30, 33, 31))],
)
def test_no_step_of_a_rollout_changes_the_entries_of_other_pods(share, counts):
    mesh = weighted(count=0, annotations=notes(weights=f"east={100 - share},west={share}"))
    seen = {}
    for count in counts:
        mesh.east.apply(owner(number, ready=number < count) for number in range(max(counts)))
        now = entries(mesh)
        assert now == {key: seen.setdefault(key, tree) for key, tree in now.items()}
        assert mesh.percent()["west"] == pytest.approx(share, rel=0.06)


@pytest.mark.parametrize("labels", [BY_RULE, BOTH_NAMES])
def test_an_unneeded_entry_serves_no_name_and_goes_with_its_pod(labels):
    mesh = weighted(owner(0), owner(1), routed(HOST), count=0, labels=labels)
    before = entries(mesh).keys()
    mesh.east.apply([ours(labels)])
    spare = [to for key, to in for_ztunnels(mesh.east).items() if LOCAL_WEIGHT_PREFIX in key]
    assert (entries(mesh).keys(), {to.services for to in spare}) == (before, {()})
    mesh.east.apply([owner(0, ready=False)])
    assert {tree["spec"]["address"] for tree in entries(mesh).values()} == {"10.9.0.2"}
    mesh.east.apply([owner(1, uid="its successor")])
    assert entries(mesh) == {}


def test_an_unneeded_entry_goes_if_a_service_would_select_it():
    mesh = weighted(owner(0), count=0)
    mesh.east.apply([ours(), service("all", selector={"service.istio.io/canonical-name": "reviews"})])
    assert entries(mesh) == {}


def test_unneeded_entries_have_a_limit(monkeypatch):
    mesh = weighted(owner(0), owner(1), count=0)
    monkeypatch.setattr(weighted_pods, "LOCAL_WEIGHT_ENTRIES", LOCAL_WEIGHT_ENTRIES._replace(value=3))
    mesh.east.apply([ours()])
    assert len(entries(mesh)) <= 3


def test_refused_entries_round_the_shares_until_a_retry_has_written_them():
    mesh = weighted()
    mesh.east.apply([RefusedWeightsChange("shop/reviews", "no")])
    assert (entries(mesh), mesh.percent(), mesh.east.codes(SERVICE)) == (
        {},
        {"east": 100},
        ["WeightsAreRounded"],
    )
    mesh.east.writes = False
    mesh.east.apply([RefusedWeightsChange("shop/reviews", "no", is_retrying=True)])
    assert mesh.east.codes(SERVICE) == ["WeightsAreRounded"]
    mesh.east.apply(filter(None, (written_weight(*item) for item in manifests(mesh.east.generated).items())))
    assert (mesh.percent()["west"], mesh.east.codes(SERVICE)) == (5, [])


def test_a_retry_gives_the_old_pods_no_weight_while_a_quota_refuses_the_new_ones():
    mesh = weighted(owner(0), owner(1), count=0)
    mesh.east.apply([RefusedWeightsChange("shop/reviews", "no")])
    mesh.east.writes = False
    mesh.east.apply([owner(2), RefusedWeightsChange("shop/reviews", "no", is_retrying=True)])
    specs = [tree["spec"] for tree in entries(mesh).values()]
    assert {spec["address"] for spec in specs if spec.get("weight")} == {"10.9.0.3"}


def test_a_synthetic_waypoint_keeps_its_weights_while_entries_are_refused():
    mesh = weighted(routed(HOST), labels=GLOBAL)
    mesh.east.apply([RefusedWeightsChange("shop/reviews", "no")])
    assert (entries(mesh), mesh.percent(HOST)["west"]) == ({}, 5)


def test_another_service_of_the_same_pods_gets_no_entry():
    mesh = weighted(twin(), MirrorSyncChange({"west": True}))
    assert mesh.percent() == {"east": 100}
    mesh.east.apply([MirrorSyncChange({"west": True, WEIGHTED: True})])
    assert (mesh.percent()["west"], len(mesh.targets(TWIN))) == (5, 3)


@pytest.mark.parametrize("labels", [BY_RULE, BOTH_NAMES])
def test_entries_lead_to_a_named_target_port(labels):
    named = pods("east", ports={"web": 9090})
    mesh = weighted(*named, count=0, labels=labels, ports=[HTTP | {"targetPort": "web"}], flat=True)
    assert {port for tree in entries(mesh).values() for port in tree["spec"]["ports"].values()} == {9090}
    assert mesh.percent()["west"] == 5
    if labels == BOTH_NAMES:  # ztunnel takes this port for a peer's call, now that the name lacks the Pods
        assert [port.target_port for port in for_ztunnels(mesh.east)[f"shop/{HOST}"].ports] == [9090]


def test_entries_for_envoys_have_the_labels_of_subsets_unless_a_service_selects_those():
    tree = kube_objects.pod("one", "reviews", "10.9.0.1")
    tree["metadata"]["labels"] |= {"version": "v1"}
    mesh = weighted(put("Pod", tree), rule(subsets=[{"name": "v1", "labels": {"version": "v1"}}]), count=0)
    assert {to["metadata"]["labels"].get("version") for to in entries(mesh).values()} == {None, "v1"}
    mesh.east.apply([service("all-v1", selector={"version": "v1"})])
    assert (of_ingress(mesh), mesh.east.codes(SERVICE)) == (5, []), "no route names the subset yet"
    http = [{"route": [{"destination": {"host": "reviews", "subset": "v1"}}]}]
    mesh.east.apply([put("VirtualService", attached("VirtualService", "v1", hosts=["reviews"], http=http))])
    assert (len(entries(mesh)), of_ingress(mesh), "WeightsAreRounded" in mesh.east.codes(SERVICE)) == (
        1,
        0,
        True,
    )


def test_another_teams_subset_of_a_global_name_keeps_our_pods():
    tree = kube_objects.pod("one", "reviews", "10.9.0.1")
    tree["metadata"]["labels"] |= {"track": "stable"}
    theirs = attached(
        "DestinationRule", "door", host=HOST, subsets=[{"name": "a", "labels": {"track": "stable"}}]
    )
    theirs["metadata"]["namespace"] = "edge"
    mesh = weighted(*put_all(tree), put("DestinationRule", theirs), count=0, labels=GLOBAL)
    assert [entry["metadata"]["labels"]["track"] for entry in entries(mesh).values()] == ["stable"]


@everywhere
@pytest.mark.provokes("WeightsAreRounded")
def test_without_a_port_name_only_envoys_get_rounded_shares(flat):
    mesh = weighted(routed(ORDINARY), ports=[{"port": 80}], flat=flat)
    assert (mesh.percent()["west"], of_ingress(mesh), mesh.east.codes(SERVICE)) == (
        5,
        0,
        ["WeightsAreRounded"],
    )


ALSO_AMBIENT = labelled(
    kube_objects.pod("old", "reviews", "10.9.0.1"), {"security.istio.io/tlsMode": "istio"}
)


@pytest.mark.parametrize("old", [sidecar("old", "reviews", "10.9.0.1"), put("Pod", ALSO_AMBIENT)])
def test_a_pod_with_a_sidecar_keeps_the_shares_rounded(old):
    mesh = weighted(old)
    assert (entries(mesh), mesh.percent()) == ({}, {"east": 100})
    assert "WeightsAreRounded" in mesh.east.codes(SERVICE)


@pytest.mark.provokes("WeightsTooCoarse")
def test_many_local_pods_keep_a_share_despite_the_weight_0_and_the_service_says_so():
    """They cannot leave their Service, and a peer's weight has a limit."""
    mesh = weighted(count=200, annotations=notes(weights="east=0,west=100"))
    assert (mesh.percent(), mesh.east.codes(SERVICE)) == ({"east": 4, "west": 96}, ["WeightsTooCoarse"])


def test_a_global_name_gets_its_small_share_although_the_service_prefers_close_pods():
    mesh = weighted(labels=GLOBAL, annotations=FIVE | {DISTRIBUTION: "PreferClose"})
    assert mesh.percent(HOST)["west"] == 5


def test_a_subset_that_repeats_the_selector_keeps_exact_shares_behind_a_waypoint():
    """The subsets of Argo Rollouts do that."""
    subset = rule(subsets=[{"name": "stable", "labels": {"app": "reviews"}}])
    mesh = weighted(*behind_waypoint("east"), ours(GUARDED, annotations=FIVE), subset)
    assert (len(entries(mesh)), "WeightsAreRounded" in mesh.east.codes(SERVICE)) == (3, False)


def test_a_pod_of_another_namespace_gets_no_entry_there():
    target = {"kind": "Pod", "namespace": "other", "name": "far"}
    part = kube_objects.kube_object(
        "EndpointSlice",
        "reviews-far",
        "shop",
        addressType="IPv4",
        ports=[{"name": "http", "port": 8080}],
        endpoints=[{"addresses": ["10.9.0.1"], "targetRef": target}],
    )
    part["metadata"]["labels"] = {"kubernetes.io/service-name": "reviews"}
    mesh = weighted(pod("far", "far", "10.9.0.1", namespace="other"), *put_all(part))
    assert (entries(mesh), "WeightsAreRounded" in mesh.east.codes(SERVICE)) == ({}, True)


def test_over_the_limit_the_namespace_that_needs_most_is_rounded(monkeypatch):
    monkeypatch.setattr(weighted_pods, "LOCAL_WEIGHT_ENTRIES", LOCAL_WEIGHT_ENTRIES._replace(value=14))
    mesh, names = weighted(), [f"app{number}" for number in range(6)]
    for number, name in enumerate(names):
        tenant = (
            service(name, BY_RULE, ports=[HTTP], namespace="greedy", annotations=FIVE),
            pod(name, name, f"10.9.0.{number + 1}", namespace="greedy"),
        )
        mesh.east.apply(tenant)
        change(mesh, "west", *tenant)
    assert (len(entries(mesh)), mesh.percent()["west"]) == (14, 5)
    assert sum("WeightsAreRounded" in mesh.east.codes(f"Service/greedy/{name}") for name in names) == 2


# -- other settings ------------------------------------------------------------------------------------------


@everywhere
@pytest.mark.parametrize(("weight", "share"), [(99, 0), (75, 0), (50, 20), (10, 33)])
def test_a_partial_drain_rounds_to_the_nearest_share_and_the_status_shows_it(weight, share, flat):
    mesh = weighted(count=2, annotations={}, flat=flat)
    drain(mesh, "north", weight)
    assert (mesh.percent().get("north", 0), mesh.east.generated) == (share, {})
    assert f"north is drained and gets {share}" in status(mesh)


def test_a_partly_drained_peer_stays_as_a_standby_and_for_a_route_to_its_subset():
    subset = rule(subsets=[{"name": "north", "labels": {"topology.istio.io/cluster": "north"}}])
    for mesh in (weighted(subset, annotations={}), weighted(annotations={DISTRIBUTION: "PreferClose"})):
        drain(mesh, "north", 99)
        assert mesh.of_envoys()["north"] == 1


@pytest.mark.parametrize("distribution", ["PreferNetwork", "PreferRegion"])
def test_min_ready_keeps_a_preference_until_pods_are_missing(distribution):
    mesh = weighted(count=4, annotations=notes(min_ready="4") | {DISTRIBUTION: distribution})
    assert (mesh.percent(), mesh.east.codes(SERVICE)) == ({"east": 100}, [])
    mesh.east.apply(pods("east", 2, ready=False))
    assert mesh.percent() == {"east": 50, "west": 25, "north": 25}


@pytest.mark.parametrize(
    ("steering", "more", "here"),
    [({"weights": "east=0,west=100"}, {}, 0), ({"min_ready": "4"}, {"failover": "west"}, 25)],
)
def test_steering_that_loses_to_prefer_close_gets_one_problem_whose_edit_works(steering, more, here):
    mesh = weighted(count=1, annotations=notes(**steering) | {DISTRIBUTION: "PreferClose"})
    scale(mesh, "west", 4)
    assert mesh.east.codes(SERVICE) == ["DistributionBeforeSteering"]
    mesh.east.apply([ours(annotations=notes(**steering, **more))])
    for name in ADDRESSES:
        change(mesh, name, service("reviews", BY_RULE))
    assert (mesh.percent().get("east", 0), mesh.east.codes(SERVICE)) == (here, [])


@pytest.mark.provokes("OutlierDetectionBeforeSteering")
def test_weights_that_lose_to_outlier_detection_are_reported_until_locality_is_off():
    policy = {"outlierDetection": {"consecutive5xxErrors": 3}}
    mesh = weighted(rule(trafficPolicy=policy))
    assert mesh.east.codes(SERVICE) == ["OutlierDetectionBeforeSteering"]
    mesh.east.apply(
        [rule(trafficPolicy=policy | {"loadBalancer": {"localityLbSetting": {"enabled": False}}})]
    )
    assert mesh.east.codes(SERVICE) == []


@pytest.mark.provokes("SharesAcrossNetworks")
def test_a_global_name_with_weights_for_both_kinds_of_peer_names_the_one_that_loses():
    mesh = weighted(count=0, annotations=notes(weights="west=20,north=80"), labels=BOTH_NAMES, flat=True)
    mesh.east.apply([remote_gateway("north", "north", ADDRESSES["north"])])
    change(mesh, "north", system("north"))
    assert (mesh.percent(HOST), mesh.percent()) == ({"west": 100}, {"west": 20, "north": 80})
    assert mesh.east.problems(SERVICE) == [Reported("SharesAcrossNetworks", "north")]
