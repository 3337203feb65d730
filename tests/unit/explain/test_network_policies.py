"""`explain` and the status name each NetworkPolicy on a call's way, and the printed policies open it."""

import re
from pathlib import Path

import pytest
import yaml

from peerd.explain import report
from peerd.limits import NETWORK_POLICY_DROPS
from peerd.model.changes import ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed
from peerd.operate.check.problems import finding_of
from peerd.status.service_conditions import REACHABLE, ROUTED, service_conditions
from tests.support.builders.kube_objects import kube_object, namespace, pod, service
from tests.support.rigs.clusters import put
from tests.support.rigs.explained import CLIENT, Mesh, answered_in, changed, outcome, server
from tests.support.wording import says

DOCS = Path(__file__).parents[3] / "docs"
NAME, SYSTEM = "reviews.shop:80", "istio-system"
GATEWAY_NAME = "gateway.networking.k8s.io/gateway-name"
SHARED = {"istio.io/global": "true"}
REVIEWS, GUARDED = service("reviews", SHARED), service("reviews", SHARED | {"istio.io/use-waypoint": "gate"})
HBONE = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
GATEWAY = [
    kube_object(
        "Gateway", "istio-eastwest", SYSTEM, spec={"gatewayClassName": "istio-eastwest", "listeners": HBONE}
    ),
    changed(
        pod("entrance", "", "10.9.0.1", namespace=SYSTEM, ambient=False),
        "metadata",
        labels={GATEWAY_NAME: "istio-eastwest"},
    ),
]
WAYPOINT = [
    kube_object(
        "Gateway",
        "gate",
        "shop",
        spec={"gatewayClassName": "istio-waypoint", "listeners": HBONE},
        status={"addresses": [{"type": "Hostname", "value": "gate.shop.svc.cluster.local"}]},
    ),
    service("gate", ports=({"port": 15008, "targetPort": 15008},)),
    changed(
        pod("gate-0", "gate", "10.1.0.9", ambient=False),
        "metadata",
        labels={"app": "gate", "networking.istio.io/tunnel": "http"},
    ),
]
OWN_POD = server("reviews-here", "10.0.0.2")


def wall(direction, *rules, where="shop", **spec):
    spec = {"podSelector": {}, "policyTypes": [direction], direction.lower(): list(rules), **spec}
    metadata = {"name": direction.lower(), "namespace": where}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}


NEIGHBOURS_IN = wall("Ingress", {"from": [{"podSelector": {}}]})
GAPS = kube_object("Namespace", "shop", "", annotations={"peering.peerd.io/policy-gaps": "allow"})
"""With it, an ingress policy does not close the Service, and probes decide."""
CLUSTER_OUT = wall("Egress", {"to": [{"namespaceSelector": {}}]})


def mesh_of(east=(), west=(), **options):
    return Mesh(
        mode=RunMode.ADDON,
        east=[CLIENT, REVIEWS, *east],
        west=[REVIEWS, server(), *GATEWAY, *west],
        **options,
    )


def problems(mesh, cluster):
    found = mesh.clusters[cluster].diagnostics.values()
    return [each for each in found if each.object == "Service/shop/reviews" and each.manifest]


def status(mesh, cluster, kind):
    names = [each for each in mesh.clusters[cluster].federation.values() if each.service == "shop/reviews"]
    (found,) = (to for to in service_conditions(cluster, names, problems(mesh, cluster)) if to.type == kind)
    return found


CLOSED = {
    "out of the caller": (
        [CLUSTER_OUT],
        [],
        "suspect gateway east",
        "shop/egress drops connections from shop/client to port 15008 of the gateway of west",
    ),
    "out of its waypoint": (
        [GUARDED, *WAYPOINT, CLUSTER_OUT],
        [],
        "suspect gateway east",
        "shop/egress drops connections from shop/gate-0 to port 15008 of the gateway of west",
    ),
    "into the gateway": (
        [],
        [wall("Ingress", {"from": [{"namespaceSelector": {}}]}, where=SYSTEM)],
        "suspect gateway west",
        "istio-system/ingress drops connections from other clusters to port 15008 of the east-west gateway",
    ),
    "out of the gateway": (
        [],
        [wall("Egress", where=SYSTEM)],
        "suspect pods west",
        "istio-system/egress drops connections from the east-west gateway to port 15008 of shop/reviews-0",
    ),
    "into the Pods": (
        [],
        [NEIGHBOURS_IN],
        "failed policy west",
        "shop/ingress drops connections from the east-west gateway to port 15008 of shop/reviews-0",
    ),
    "past the gateway's address": (
        [],
        [wall("Ingress", {"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.9.0.0/24"]}}]})],
        "failed policy west",
        "shop/ingress drops connections from the east-west gateway",
    ),
    "into the waypoint": (
        [],
        [GUARDED, *WAYPOINT, NEIGHBOURS_IN],
        "failed policy west",
        "shop/ingress drops connections from the east-west gateway to port 15008 of shop/gate-0",
    ),
}


@pytest.mark.parametrize(("east", "west", "expected", "words"), CLOSED.values(), ids=CLOSED)
@pytest.mark.provokes("NetworkPolicyCloses", "NetworkPolicyFailsCalls", "NetworkPolicyDropsPeers")
def test_explain_and_the_status_name_the_policy_and_print_one_that_opens_the_way(east, west, expected, words):
    mesh, cluster = mesh_of(east, west), expected.split()[-1]
    explanation = mesh.explain(NAME)
    assert outcome(explanation) == expected
    assert words in explanation.verdict
    condition = status(mesh, cluster, ROUTED if cluster == "east" else REACHABLE)
    assert (condition.status, condition.reason) == ("False", "NetworkPolicy")
    assert words in condition.message
    (problem,) = problems(mesh, cluster)
    assert finding_of(problem).manifest == explanation.decisive.manifest
    (text,) = re.findall(
        rf"# Apply this in {cluster}:\n(.*?)\n\n", "\n".join(report.text(explanation)), re.DOTALL
    )
    more = {"east": [], "west": []} | {cluster: [yaml.safe_load(text)]}
    opened = mesh_of(east + more["east"], west + more["west"])
    assert outcome(opened.explain(NAME)) == "works"
    assert not problems(opened, cluster)


def test_one_run_shows_all_closed_ways_and_counts_each_call_once():
    explanation = mesh_of([CLUSTER_OUT], [GAPS, NEIGHBOURS_IN]).explain(NAME)
    assert [(step.cluster, step.share) for step in explanation.steps if step.manifest] == [
        ("east", 1),
        ("west", 0),
    ]


@pytest.mark.parametrize(("east", "west"), [([CLUSTER_OUT], []), ([], [NEIGHBOURS_IN])])
def test_a_developer_is_told_too(east, west):
    assert "NetworkPolicy shop/" in mesh_of(east, west).explain(NAME, developer=True).verdict


def test_calls_that_worked_before_the_label_stay_in_their_cluster():
    mesh = mesh_of([OWN_POD, CLUSTER_OUT])
    explanation = mesh.explain(NAME)
    assert answered_in(explanation) == {"east"}
    routed = status(mesh, "east", ROUTED)
    assert routed.status == "True"
    assert says(routed.message, "explain.closed-by-policy", "west")
    (warning,) = (step for step in explanation.steps if step.manifest)
    opened = mesh_of([OWN_POD, CLUSTER_OUT, yaml.safe_load(warning.manifest)])
    assert answered_in(opened.explain(NAME)) == {"east", "west"}


def test_a_pod_that_may_not_call_the_service_here_is_no_caller():
    database = [pod("db", "db", "10.0.0.7"), wall("Egress", podSelector={"matchLabels": {"app": "db"}})]
    assert not problems(mesh_of([OWN_POD, *database]), "east")
    assert not problems(mesh_of(database), "east")
    assert problems(mesh_of([wall("Egress")]), "east"), "no Pod at all reaches the peer"


def test_an_ingress_of_another_namespace_is_reported_but_moves_no_calls():
    door = pod("door", "", "10.0.0.8", namespace="edge", ambient=False, ports={"http-envoy-prom": 15090})
    backend = {"name": "reviews", "namespace": "shop", "port": 80}
    route = {"parentRefs": [{"name": "door"}], "rules": [{"backendRefs": [backend]}]}
    mesh = mesh_of(
        [
            OWN_POD,
            namespace("edge"),
            changed(door, "metadata", labels={GATEWAY_NAME: "door"}),
            kube_object("Gateway", "door", "edge", spec={"gatewayClassName": "istio"}),
            kube_object("HTTPRoute", "door", "edge", spec=route),
            wall("Egress", where="edge"),
        ]
    )
    assert says(status(mesh, "east", ROUTED).message, "explain.policy-drops", "edge/egress", "edge/door")
    assert answered_in(mesh.explain(NAME)) == {"east", "west"}


def test_peers_are_asked_to_probe_a_service_that_a_policy_closes():
    assert mesh_of(west=[NEIGHBOURS_IN]).clusters["west"].exports["shop/reviews"].suspect
    assert not mesh_of().clusters["west"].exports["shop/reviews"].suspect


def test_on_a_flat_network_selectors_do_not_match_the_pods_of_a_peer():
    flat = {"networks": {"east": "flat", "west": "flat"}}
    mesh = mesh_of([CLUSTER_OUT], [GAPS, NEIGHBOURS_IN], **flat)
    out, into = (yaml.safe_load(step.manifest) for step in mesh.explain(NAME).steps if step.manifest)
    only_the_port = [{"ports": [{"port": 15008, "protocol": "TCP"}]}]
    assert out["spec"]["egress"] == into["spec"]["ingress"] == only_the_port, "no Pod keeps its address"
    assert outcome(mesh_of([CLUSTER_OUT, out], [NEIGHBOURS_IN, into], **flat).explain(NAME)) == "works"
    assert yaml.safe_load(problems(mesh, "east")[0].manifest) == out


def test_rules_that_cannot_be_read_are_named():
    explanation = mesh_of().explain(NAME, other_policies=("CiliumNetworkPolicies",))
    assert not explanation.fails
    assert says(explanation.verdict, "explain.policies-unread", "CiliumNetworkPolicies", "east")


def test_the_policies_of_the_manual_open_a_cluster_that_denies_everything():
    def documented(page):
        text = re.search(r"(?s)```yaml\n(apiVersion: networking.*?)```", (DOCS / page).read_text("utf-8"))[1]
        return list(yaml.safe_load_all(text))

    walls = [wall(direction, where=to) for direction in ("Ingress", "Egress") for to in ("shop", SYSTEM)]
    assert mesh_of(walls, walls).explain(NAME).fails
    policies = walls + documented("apps/share-a-service.md") + documented("platform/network-policies.md")
    mesh = mesh_of(policies, policies)
    assert outcome(mesh.explain(NAME)) == "works"
    assert not problems(mesh, "east") + problems(mesh, "west")


def test_the_status_names_a_limited_number_of_drops():
    servers = [server(f"r-{n}", f"10.1.1.{n}") for n in range(NETWORK_POLICY_DROPS.value + 9)]
    (problem,) = problems(mesh_of(west=[*servers, NEIGHBOURS_IN]), "west")
    assert problem.message.endswith(f"and {NETWORK_POLICY_DROPS.value - 3} more")


def test_one_more_equal_pod_costs_no_more_work_with_policies_than_without():
    def replica(number):
        tree = server(f"r-{number}", f"10.1.1.{number}")
        return changed(
            tree, "metadata", labels={"app": "reviews", "service.istio.io/workload-name": "reviews"}
        )

    def work(*policies):
        west = mesh_of(west=[replica(1), *policies]).clusters["west"]
        before = west.world.transformations
        west.apply([put("Pod", replica(2))])
        return west.world.transformations - before

    assert work(NEIGHBOURS_IN, CLUSTER_OUT) == work()


@pytest.mark.parametrize(
    ("cidr", "expected"), [("198.51.100.0/24", "unknown policy west"), ("10.0.0.0/8", "suspect gateway east")]
)
def test_without_peerd_the_address_of_a_peer_comes_from_its_link(cidr, expected):
    """A developer cannot read the policies of the whole mesh, so an open way ends with that doubt."""
    spec = {"gatewayClassName": "istio-remote", "listeners": HBONE, "addresses": [{"value": "198.51.100.1"}]}
    mesh = mesh_of([wall("Egress", {"to": [{"ipBlock": {"cidr": cidr}}]})])
    links = (kube_object("Gateway", "west", SYSTEM, spec=spec),)
    assert outcome(mesh.explain(NAME, developer=True, gateways=links)) == expected
    steps = mesh.explain(NAME, developer=True).steps
    doubts = [to.kind for to in steps if (to.result, to.cluster) == ("unknown", "east")]
    assert doubts == ["clusters"] * ("suspect" in expected) + ["gateway"], "`Routed` knows of a sure drop"


def fail_probes(mesh):
    probed = Probed(services={"shop/reviews": Health.FAILING})
    mesh.clusters["east"].apply([ProbeChange(ObjectKey(SYSTEM, "west"), probed)])
    return mesh


def test_the_policy_is_still_named_once_the_probes_have_failed():
    last = fail_probes(mesh_of(west=[GAPS, NEIGHBOURS_IN])).explain(NAME)
    assert outcome(last) == "failed gateway west"
    avoided = fail_probes(mesh_of([OWN_POD], [NEIGHBOURS_IN])).explain(NAME)
    assert outcome(avoided) == "works"
    for explanation in (last, avoided):
        assert [step.cluster for step in explanation.steps if step.manifest] == ["west"]


def test_an_ip_block_that_may_not_admit_the_gateway_is_named_when_the_probes_fail():
    block = [wall("Ingress", {"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]})]
    assert outcome(mesh_of(west=block).explain(NAME)) == "unknown pods west"
    for east, expected in (([], "failed gateway west"), ([OWN_POD], "works")):
        explanation = fail_probes(mesh_of(east, block)).explain(NAME)
        assert outcome(explanation) == expected
        assert any("NetworkPolicy shop/ingress may drop" in step.text for step in explanation.steps)


def test_probes_that_fail_at_a_closed_waypoint_do_not_speak_for_a_call_that_goes_past_it():
    closed = wall("Ingress", podSelector={"matchLabels": {"app": "gate"}})
    mesh = mesh_of([GUARDED, *WAYPOINT], [GAPS, GUARDED, *WAYPOINT, closed])
    mesh.link_back("west")
    mesh.clusters["east"].pull("west", mesh.clusters["west"])
    assert outcome(fail_probes(mesh).explain(NAME)) == "works"
