"""Each mistake is named at its step, with its fix, and healthy variants are not taken for mistakes."""

import re

import pytest

from peerd.explain import report
from peerd.explain.facts import Call, LinkStatus, PodPort, Served
from peerd.explain.steps import Result
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.model.changes import ProbeChange
from peerd.model.keys import EXPORT_TO, IMPORTERS
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed, ProbedAddress, Reason
from tests.support.builders.kube_objects import kube_object, namespace, pod, service
from tests.support.reported import Reported
from tests.support.rigs.explained import (
    CLIENT,
    GLOBAL,
    NAME,
    SCOPE,
    Mesh,
    answered_in,
    cause,
    changed,
    in_west,
    outcome,
    server,
)
from tests.support.wording import says

PRINCIPAL = "cluster.local/ns/shop/sa/client"
REVIEWS = service("reviews", GLOBAL)
GUARDED = service("reviews", GLOBAL | {"istio.io/use-waypoint": "gate"})


def policy(*rules, action="ALLOW", where="shop", **spec):
    return kube_object(
        "AuthorizationPolicy", "rules", where, spec={"action": action, "rules": list(rules), **spec}
    )


def source(**fields):
    return {"from": [{"source": fields}]}


def waypoint(*, ready=True):
    spec = {
        "gatewayClassName": "istio-waypoint",
        "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}],
    }
    status = {"addresses": [{"type": "Hostname", "value": "gate.shop.svc.cluster.local"}]}
    return [
        kube_object("Gateway", "gate", "shop", spec=spec, status=status),
        service("gate", ports=({"port": 15008, "targetPort": 15008},)),
        pod("gate-0", "gate", "10.1.0.9", ambient=False, ready=ready),
    ]


def network_policy(*ports):
    spec = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"ports": list(ports)}]}
    return {"kind": "NetworkPolicy", "metadata": {"name": "wall", "namespace": "shop"}, "spec": spec}


NAMED_PORT = service("reviews", GLOBAL, ports=({"port": 80, "targetPort": "web"},))
FOR_WAYPOINT = policy({}, targetRefs=[{"kind": "Service", "name": "reviews"}])
CRASHING = changed(
    server(ready=False),
    "status",
    containerStatuses=[{"name": "app", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}],
)

IN_WEST = {
    "no label": (
        [service("reviews"), server()],
        "failed name east",
        "reviews in west is not global; label it istio.io/global=true",
    ),
    "annotation": (
        [service("reviews", annotations=GLOBAL), server()],
        "failed name east",
        "as an annotation",
    ),
    "unknown scope": (
        [service("reviews", {SCOPE: "globl"}), server()],
        "failed name east",
        "'globl' is not one of",
    ),
    "other name": (
        [service("review", GLOBAL)],
        "failed name east",
        "perhaps you mean review.shop.mesh.internal",
    ),
    "selector": ([REVIEWS, pod("x", "review", "10.1.0.1")], "failed pods west", "selector app=reviews"),
    "not ready": ([REVIEWS, server(ready=False)], "failed pods west", "reviews-0 fails its readiness check"),
    "crashing": ([REVIEWS, CRASHING], "failed pods west", "CrashLoopBackOff"),
    "outside": ([REVIEWS, server(ambient=False)], "failed pods west", "dataplane-mode=ambient"),
    "host network": (
        [REVIEWS, changed(server(ambient=False), "spec", hostNetwork=True)],
        "failed pods west",
        "without hostNetwork",
    ),
    "port name": ([NAMED_PORT, server()], "failed pods west", "targetPort 'web'"),
    "port number": ([REVIEWS, server(ports={"http": 9080})], "suspect pods west", "containers declare 9080"),
    "network policy": (
        [REVIEWS, server(), network_policy({"port": "http"})],
        "suspect pods west",
        "to port 15008 of shop/reviews-0",
    ),
    "dead waypoint": (
        [GUARDED, server(), *waypoint(ready=False)],
        "failed waypoint west",
        "has no ready Pod",
    ),
    "denied": (
        [REVIEWS, server(), policy(source(namespaces=["shop"]), action="DENY")],
        "failed policy west",
        f"shop/rules denies {PRINCIPAL}",
    ),
    "not allowed": (
        [REVIEWS, server(), policy(source(namespaces=["bank"]))],
        "failed policy west",
        f"add {PRINCIPAL} to",
    ),
    "service's port": (
        [REVIEWS, server(), policy({"to": [{"operation": {"ports": ["80"]}}]})],
        "failed policy west",
        "the Pod's port 8080",
    ),
    "http rule": (
        [REVIEWS, server(), policy({"to": [{"operation": {"methods": ["GET"]}}]})],
        "failed policy west",
        "cannot see methods",
    ),
    "waypoint not allowed": (
        [GUARDED, server(), *waypoint(), policy(source(principals=[PRINCIPAL]))],
        "failed policy west",
        "allows cluster.local/ns/shop/sa/gate on port",
    ),
}


@pytest.mark.parametrize(("objects", "expected", "words"), IN_WEST.values(), ids=IN_WEST)
@pytest.mark.provokes("NameDoesNotResolve", "PortNotDeclared", "NetworkPolicyCloses", "WaypointHasNoPod")
@pytest.mark.provokes("PolicyDenies", "PolicyDoesNotAllow")
def test_a_mistake_in_another_cluster_is_named_to_operators_and_developers(objects, expected, words):
    mesh = in_west(*objects)
    explanation = mesh.explain(NAME)
    assert (outcome(explanation), explanation.fails) == (expected, True)
    assert words in explanation.verdict
    limited = mesh.explain(NAME, developer=True)
    assert mesh.explain(NAME, developer=True, hidden=["ServiceEntry"]).fails == ("you mean" not in words)
    assert outcome(limited).split()[1:] == expected.split()[1:]
    assert limited.fails
    assert re.sub(r"cluster.local/ns/shop/sa/", "the account shop/", words) in limited.verdict


HEALTHY = {
    "plain": [REVIEWS, server()],
    "named port": [NAMED_PORT, server(ports={"web": 9000})],
    "one of two ready": [REVIEWS, server(), server("reviews-1", "10.1.0.2", ready=False)],
    "allowed": [REVIEWS, server(), policy(source(principals=[PRINCIPAL]))],
    "others denied": [REVIEWS, server(), policy(source(namespaces=["bank"]), action="DENY")],
    "open network policy": [REVIEWS, server(), network_policy({"port": 15000, "endPort": 15010})],
    "waypoint": [GUARDED, server(ambient=False), *waypoint()],
    "scope of the namespace": [namespace("shop", GLOBAL), service("reviews"), server()],
}


@pytest.mark.parametrize("objects", HEALTHY.values(), ids=HEALTHY)
@pytest.mark.provokes("CalledPodOutsideMesh")
def test_a_healthy_variant_works(objects):
    mesh = in_west(*objects)
    assert answered_in(mesh.explain(NAME)) == {"west"}
    assert not mesh.explain(NAME, developer=True, hidden=["Namespace"]).fails
    assert outcome(mesh.explain(NAME, developer=True, hidden=["ServiceEntry"])) == "unknown name east"


HEADLESS = service("reviews", GLOBAL, clusterIP="None", publishNotReadyAddresses=True)
MEMBER = changed(server(ready=False), "spec", hostname="reviews-0", subdomain="reviews")
ASKS = {"peering.peerd.io/cluster-names": "true"}


@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize(
    ("objects", "front", "words"),
    [
        ([HEADLESS, MEMBER], "reviews-0.west", "works"),
        ([service("reviews", GLOBAL, annotations=ASKS), server()], "west", "works"),
        ([HEADLESS, MEMBER], "reviews-1.west", "west exports no Pod with the hostname reviews-1"),
        ([HEADLESS, MEMBER], "west", "peering.peerd.io/cluster-names=true"),
        ([changed(GUARDED, "metadata", annotations=ASKS), server(), *waypoint()], "west", "waypoint"),
    ],
)
def test_the_name_of_one_cluster_or_pod_is_explained(objects, front, words, developer):
    explanation = in_west(*objects).explain(f"{front}.{NAME}", developer=developer)
    assert explanation.fails == (words != "works")
    assert words == "works" or words in f"{explanation.verdict} {explanation.decisive.fix}"


def test_the_name_of_a_pod_fails_with_that_pod_even_if_others_are_ready():
    other = changed(server("reviews-1", "10.1.0.2"), "spec", hostname="reviews-1", subdomain="reviews")
    mesh = in_west(service("reviews", GLOBAL, clusterIP="None"), other, MEMBER)
    assert says(mesh.explain(f"reviews-0.west.{NAME}").verdict, "explain.pod-unready", "reviews-0")
    assert outcome(mesh.explain(f"reviews-1.west.{NAME}")) == "works"


@pytest.mark.provokes("ClusterNotAdmitted")
def test_a_name_that_is_withdrawn_while_the_link_is_down_fails_at_the_gateway():
    mesh = in_west(REVIEWS, server())
    chosen = service("reviews", GLOBAL, annotations={EXPORT_TO.name: "north"})
    mesh.clusters["west"] = in_west(chosen, server()).clusters["west"]
    assert cause(mesh.explain(NAME)) == Reported("ClusterNotAdmitted", "west", "east")


def test_a_cluster_that_no_longer_lets_us_import_refuses_our_calls():
    mesh = in_west(REVIEWS, server())
    mesh.links["west"] = LinkStatus("istio-system/west", "west", "refused", f"add east to {IMPORTERS}")
    assert outcome(mesh.explain(NAME, contexts=False)) == "failed gateway west"


def test_with_a_trust_domain_for_each_cluster_policies_see_the_callers_own():
    def verdict(trusted, principal, **options):
        west = [REVIEWS, server(), policy(source(principals=[principal]))]
        return Mesh(trusted=trusted, east=[CLIENT, REVIEWS], west=west).explain(NAME, **options).verdict

    assert "works" in verdict(["east", "west"], "east/ns/shop/sa/client")
    assert says(
        verdict(["east", "west"], "north/ns/shop/sa/client"),
        "explain.not-allowed",
        "east/ns/shop/sa/client",
        8080,
    )
    assert says(verdict(["west"], "east/ns/shop/sa/client"), "explain.fails-at", "gateway", "west")
    assert says(
        verdict(["west"], "east/ns/shop/sa/client", contexts=False),
        "explain.domain-not-listed",
        "west",
        "east",
    )
    assert says(verdict(["west"], "east/ns/shop/sa/client", developer=True), "explain.domain-one-sided")


def test_names_in_the_domain_of_a_segment_are_global_names():
    view = View(Served("east", global_domain="mesh.acme"))
    assert outcome(explain(Call("reviews.shop.mesh.acme"), view)) == "failed name east"


@pytest.mark.provokes("NoUsableEndpoint")
def test_without_contexts_knowledge_ends_at_the_gateway():
    explanation = in_west(REVIEWS, server(), policy()).explain(NAME, contexts=False)
    assert (outcome(explanation), explanation.fails) == ("unknown pods west", False)
    assert "--contexts east,west" in explanation.verdict
    empty = in_west(REVIEWS, east=[REVIEWS]).explain(NAME, contexts=False)
    assert cause(empty) == Reported("NoUsableEndpoint", "west", "80")


def test_what_cannot_be_judged_is_named_and_not_guessed():
    by_address = policy(source(ipBlocks=["10.0.0.1"]))
    assert outcome(in_west(server(), REVIEWS, by_address).explain(NAME)) == "failed policy west"
    accepted = service("reviews", GLOBAL, annotations={"peering.peerd.io/policy-gaps": "allow"})
    explanation = in_west(server(), accepted, by_address).explain(NAME)
    assert outcome(explanation) == "unknown policy west"
    assert says(explanation.verdict, "explain.address-of-gateway", "west")


@pytest.mark.parametrize(
    ("objects", "words"),
    [([GUARDED], "does not exist"), ([REVIEWS, FOR_WAYPOINT], "so the ztunnels of the selected Pods do")],
)
def test_a_missing_waypoint_is_a_warning(objects, words):
    explanation = in_west(server(), *objects).explain(NAME)
    assert outcome(explanation) == "works"
    assert [words in step.text for step in explanation.steps if step.result == "warning"] == [True]


@pytest.mark.provokes("WaypointReplaced")
def test_a_dead_waypoint_of_ours_is_replaced_by_that_of_another_cluster():
    mesh = in_west(GUARDED, server(), *waypoint(), east=[GUARDED, server(), *waypoint(ready=False)])
    assert answered_in(mesh.explain(NAME)) == {"west"}
    assert not mesh.explain(NAME, developer=True).fails


@pytest.mark.parametrize(
    ("name", "expected", "words"),
    [
        ("reviews", "works", "east"),
        ("reviews.shop:80", "works", "east"),
        (REVIEWS["spec"]["clusterIP"], "works", "east"),
        ("10.1.0.1:8080", "works", "east"),
        ("reviews-0.each:8080", "works", "east"),
        ("each:8080", "works", "east"),
        ("each:80", "suspect pods east", "no container declares port 80"),
        ("reviews:8080", "failed name east", "call port 80, which leads to port 8080"),
        ("reviws", "failed name east", "perhaps you mean reviews.shop.svc.cluster.local"),
        ("far.shop.svc.cluster.local", "failed name east", "call the global name far.shop.mesh.internal"),
        ("far.shop.svc.clusterset.local", "failed name east", "far in west has no ServiceExport"),
        ("reviews.bank.mesh.internal", "failed name east", "perhaps you mean reviews.shop.mesh.internal"),
        ("example.org:443", "unknown name east", "no name of the mesh"),
        ("192.0.2.1:80", "unknown name east", "plain TCP"),
    ],
)
@pytest.mark.provokes("NameLacksPort")
def test_forms_of_names(name, expected, words):
    headless = service("each", clusterIP="None", selector={"app": "reviews"})
    explanation = in_west(service("far", GLOBAL), east=[REVIEWS, headless, server()]).explain(name)
    assert outcome(explanation) == expected
    assert words in explanation.verdict


@pytest.mark.provokes("CallerOutsideMesh", "NameNeedsMesh", "StrictModeRefuses")
def test_a_caller_outside_the_mesh_reaches_only_ordinary_names_without_strict_mode():
    objects = [pod("client", "client", "10.0.0.1", ambient=False), REVIEWS, server()]
    assert outcome(Mesh(east=objects).explain(NAME)) == "failed caller east"
    assert outcome(Mesh(east=objects).explain("reviews")) == "works"
    strict = kube_object("PeerAuthentication", "default", "shop", spec={"mtls": {"mode": "STRICT"}})
    assert "mode STRICT" in Mesh(east=[*objects, strict]).explain("reviews").verdict


@pytest.mark.parametrize(
    ("facts", "expected", "words"),
    [
        ({"dns_capture": False}, "failed name east", "ambient.dnsCapture=true"),
        ({"ztunnel_nodes": frozenset()}, "failed caller east", "node node-1 of Pod shop/client has no ready"),
        (
            {"ztunnel_nodes": frozenset({"node-1"})},
            "failed pods west",
            "node node-2 of reviews-0 has no ready",
        ),
        ({}, "unknown pods west", "not known whether a program listens on port 8080"),
        (
            {"listening": {PodPort("west", "shop", "reviews-0", 8080): False}},
            "failed pods west",
            "nothing listens",
        ),
        ({"listening": {PodPort("west", "shop", "reviews-0", 8080): True}}, "works", "west"),
    ],
)
@pytest.mark.provokes("NoZtunnelOnNode", "NothingListens")
def test_facts_from_outside_peerd(facts, expected, words):
    explanation = in_west(REVIEWS, server(node="node-2", ports={})).explain(NAME, **facts)
    assert outcome(explanation) == expected
    assert words in explanation.verdict


def test_pods_that_do_not_answer_behind_a_working_gateway_fail_the_call():
    mesh = in_west(REVIEWS, server(), east=[REVIEWS])
    probed = Probed(services={"shop/reviews": Health.FAILING})
    mesh.clusters["east"].apply([ProbeChange(ObjectKey("istio-system", "west"), probed)])
    assert outcome(mesh.explain(NAME)) == "failed gateway west"
    assert cause(mesh.explain(NAME)) == Reported("NoPathToCluster", "west", Reason.WORKLOADS_UNREACHABLE.text)


def block(mesh, cluster, address):
    probed = Probed((ProbedAddress(f"{address}:15008", Health.FAILING),))
    mesh.clusters["east"].apply([ProbeChange(ObjectKey("istio-system", cluster), probed)])
    mesh.links[cluster] = LinkStatus(f"istio-system/{cluster}", cluster, unreachable=True)


@pytest.mark.provokes("NoPathToCluster")
def test_a_gateway_that_does_not_answer_fails_the_call_only_if_no_other_cluster_serves_the_name():
    alone = in_west(REVIEWS, server(), east=[REVIEWS])
    block(alone, "west", "198.51.100.1")
    assert "gateway 198.51.100.1:15008 does not answer" in alone.explain(NAME).verdict
    assert outcome(alone.explain(NAME, developer=True)) == "failed gateway east"
    both = Mesh(east=[CLIENT, REVIEWS, server()], west=[REVIEWS, server()], north=[REVIEWS, server()])
    block(both, "west", "198.51.100.1")
    (step,) = (each for each in both.explain(NAME).steps if each.destinations)
    reasons = {each.cluster: each.reason for each in step.destinations}
    assert reasons == {"east": "serving", "north": "farther", "west": "unreachable"}


@pytest.mark.provokes("ClusterLacksPort")
def test_a_port_that_the_other_cluster_lacks_fails_at_its_gateway():
    older = service("reviews", GLOBAL, ports=(80, 81), created="2020-01-01T00:00:00Z")
    mesh = in_west(service("reviews", GLOBAL, created="2021-01-01T00:00:00Z"), server(), east=[older])
    assert cause(mesh.explain(f"{NAME}:81", contexts=False)) == Reported("ClusterLacksPort", "west", "81")


def test_a_link_that_is_down_explains_a_missing_name():
    mesh = in_west()
    mesh.clusters["west"] = in_west(REVIEWS, server()).clusters["west"]
    mesh.links["west"] = LinkStatus("istio-system/west", "west", "refused", "wrong root")
    assert says(mesh.explain(NAME).verdict, "explain.exporter-refused", "wrong root")
    assert says(mesh.explain(NAME, contexts=False).verdict, "explain.link-down", "west")
    mesh.links.clear()
    assert "peerd multicluster link --from east --to west" in mesh.explain(NAME).verdict


def test_a_developer_is_told_what_is_hidden():
    mesh = Mesh(east=[CLIENT, REVIEWS, server(), policy(action="ALLOW", where="istio-system")])
    assert outcome(mesh.explain("reviews")) == "failed policy east"
    assert says(mesh.explain("reviews", developer=True).verdict, "explain.mesh-policies-hidden")
    hidden = mesh.explain("reviews", developer=True, hidden=["AuthorizationPolicy"])
    assert says(hidden.verdict, "explain.policies-hidden", "shop")
    only_services = in_west(REVIEWS, server(), east=[REVIEWS]).explain(
        NAME, "", developer=True, hidden=["Pod"]
    )
    assert says(only_services.verdict, "explain.kind-hidden", "Pod")
    assert outcome(mesh.explain("vault.bank.mesh.internal", developer=True)) == "unknown name east"


def test_a_developer_does_not_know_the_trust_domain():
    mesh = in_west(REVIEWS, server(), policy(source(principals=["east/ns/shop/sa/client"])), east=[REVIEWS])
    assert says(mesh.explain(NAME, developer=True).verdict, "explain.domain-unknown")
    denied = in_west(REVIEWS, server(), policy(source(principals=[PRINCIPAL]), action="DENY"))
    assert outcome(denied.explain(NAME, developer=True)) == "suspect policy west"


def test_the_report_of_a_call_that_fails_in_one_of_two_clusters():
    three = [server(f"reviews-{number}", f"10.1.0.{number}") for number in (1, 2, 3)]
    mesh = Mesh(east=[CLIENT], west=[REVIEWS, *three], north=[REVIEWS, server(), policy()])
    explanation = mesh.explain(NAME)
    lines = list(report.text(explanation))
    assert says("\n".join(lines), "explain.shares", "north", "25%", "west", "75%")
    assert cause(explanation) == Reported("PolicyDoesNotAllow", "shop/rules")
    assert says(lines[-1], "explain.some-fail", "25%", "policy", "north")
    tree = report.tree(explanation)
    assert (tree["success"], tree["cause"]["hop"], tree["cause"]["share"]) == (False, "policy", 0.25)


@pytest.mark.provokes("PolicyWithoutWaypoint")
def test_with_an_istiod_nothing_enforces_a_policy_for_a_missing_waypoint():
    mesh = Mesh(mode=RunMode.ADDON, east=[CLIENT], west=[server(), REVIEWS, FOR_WAYPOINT])
    assert any("nothing enforces" in step.text for step in mesh.explain(NAME).steps)


def test_a_peer_that_lacks_a_policy_is_named_with_the_policy_and_the_fix():
    deny = policy(source(namespaces=["lab"]), action="DENY")
    for is_ready, result in ((True, "warning"), (False, "failed")):
        own = [REVIEWS, server(ip="10.0.0.2", ready=is_ready), deny]
        steps = in_west(REVIEWS, server(), east=own).explain(NAME).steps
        (step,) = (each for each in steps if "not guarded by AuthorizationPolicy shop/rules" in each.text)
        assert (step.result, "may-differ" in step.fix) == (result, True)


def test_weights_give_the_shares_and_the_policies_of_our_pods_still_count():
    def explained(weights, *objects, **options):
        notes = {"peering.peerd.io/weights": weights, "peering.peerd.io/may-differ": "authorization"}
        steered = service("reviews", GLOBAL, annotations=notes)
        return in_west(REVIEWS, server(), east=[steered, server(ip="10.0.0.2"), *objects]).explain(
            NAME, **options
        )

    def clusters(explanation):
        (step,) = (each for each in explanation.steps if each.destinations)
        return {each.cluster: (round(100 * each.share), each.reason) for each in step.destinations}

    assert clusters(explained("east=90,west=10")) == {"east": (90, "serving"), "west": (10, "serving")}
    deny = policy(source(namespaces=["shop"]), action="DENY", selector={"matchLabels": {"app": "reviews"}})
    denied = explained("east=90,west=10", deny)
    assert (cause(denied), denied.share(Result.FAILED)) == (
        Reported("PolicyDenies"),
        pytest.approx(0.9, abs=0.005),
    )
    moved = explained("east=0,west=100", deny)
    assert clusters(moved) == {"east": (0, "no-weight"), "west": (100, "serving")}
    assert answered_in(moved) == {"west"}
    assert says(moved.verdict, "explain.works", "west")
    assert {step.cluster for step in explained("east=90,west=10", developer=True).steps} >= {"east", "west"}


@pytest.mark.parametrize(
    ("export_to", "developer", "cause"),
    [
        ("north", False, "west exports it only to north"),
        ("north", True, "west exports it only to north"),
        ("east", False, "left out, because no link has this cluster id: east"),
        ("east+north", False, "'east+north' is not a cluster id"),
    ],
)
def test_the_exporter_says_why_a_cluster_does_not_get_a_name(export_to, developer, cause):
    chosen = service("reviews", GLOBAL, annotations={"peering.peerd.io/export-to": export_to})
    trace = Mesh(east=[CLIENT], west=[chosen, server()]).explain(NAME, developer=developer)
    assert cause in trace.steps[-1].text


def codes(explanation):
    return [step.code for step in explanation.steps if step.code]


@pytest.mark.provokes("CallerNotRunning", "CallerUnknown", "CalledPodNotReady", "CallerBypassesWaypoint")
def test_callers_and_pods_that_take_no_full_part_in_the_mesh():
    ended = changed(pod("ended", "job", "10.0.0.7"), "status", phase="Succeeded")
    outside = pod("outside", "job", "10.0.0.8", ambient=False)
    mesh = Mesh(east=[CLIENT, ended, outside, GUARDED, server(ready=False), *waypoint()])
    assert codes(mesh.explain(NAME, "ended")) == ["CallerNotRunning"]
    assert codes(mesh.explain(NAME, "new")) == ["CallerUnknown"]
    assert codes(mesh.explain("10.1.0.1:8080")) == ["CalledPodNotReady"]
    assert codes(mesh.explain("reviews", "outside"))[:2] == ["CallerOutsideMesh", "CallerBypassesWaypoint"]


@pytest.mark.provokes("ImportOutdated")
def test_an_import_that_its_cluster_no_longer_serves_fails():
    mesh = in_west(REVIEWS, server())
    mesh.clusters["west"] = in_west().clusters["west"]
    assert codes(mesh.explain(NAME)) == ["ImportOutdated"]


def test_a_call_that_meets_no_known_fault_has_a_note_if_others_to_its_name_fail():
    weights = {"peering.peerd.io/weights": "east=1,west=1"}
    ours = [service("reviews", GLOBAL, annotations=weights), server(ip="10.0.0.9")]
    stricter = policy(source(namespaces=["lab"]), action="DENY")
    assert in_west(REVIEWS, server(), east=ours).explain(NAME).notes == ()
    explanation = in_west(REVIEWS, server(), stricter, east=ours).explain(NAME)
    assert outcome(explanation) == "works"
    assert ["DENY" in note for note in explanation.notes] == [True]
