"""The owner of a global service is told why other clusters cannot reach it, and gets a fix that fits."""

import pytest

from peerd.model.changes import TrustChange
from peerd.model.federation import ListedDomain, Trust
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.builders.policies import allow, deny, make, rule
from tests.support.reported import Reported
from tests.support.rigs.clusters import (
    Cluster,
    gone,
    namespace,
    pod,
    put,
    remote_gateway,
    service,
    sidecar,
    system,
)
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import GLOBAL, NAME

SERVICE, POLICY = "Service/shop/reviews", "AuthorizationPolicy/shop/p0"
AMBIENT = {"istio.io/dataplane-mode": "ambient"}
REVIEWS, POD = service("reviews", GLOBAL), pod("a", "reviews", "10.5.0.1")


def east(*objects, mode=RunMode.STANDALONE):
    return Cluster("east", [system("east"), *objects], mode=mode)


def obstacles(cluster):
    return cluster.federation[NAME].obstacles


def causes(cluster):
    return [each.code for each in obstacles(cluster)]


def changed_pod(*, metadata=None, spec=None, name="a", **options):
    tree = kube_objects.pod(name, "reviews", "10.5.0.1", **options)
    return put(
        "Pod", tree | {"metadata": tree["metadata"] | (metadata or {}), "spec": tree["spec"] | (spec or {})}
    )


def targeting(*targets):
    ports = [{"name": f"p{at}", "port": 80 + at, "targetPort": each} for at, each in enumerate(targets)]
    return service("reviews", GLOBAL, ports=ports)


# -- endpoints and ports ---------------------------------------------------------------------------------


@pytest.mark.provokes("NotReady", "SelectorMatchesNothing", "NoSelector")
@pytest.mark.parametrize(
    ("objects", "cause", "argument"),
    [
        ([REVIEWS, pod("a", "review", "10.5.0.1")], "SelectorMatchesNothing", "app=reviews"),
        ([REVIEWS, pod("a", "reviews", "10.5.0.1", namespace="x")], "SelectorMatchesNothing", "app=reviews"),
        ([REVIEWS, pod("a", "reviews", "10.5.0.1", ready=False)], "NotReady", ""),
        ([service("reviews", GLOBAL, selector={}), POD], "NoSelector", ""),
        ([targeting("htp"), changed_pod(ports={"http": 8080})], "NoTargetPort", "'htp'"),
    ],
)
def test_a_name_without_a_usable_endpoint_says_why(objects, cause, argument):
    cluster = east(*objects)
    assert causes(cluster) == [cause]
    assert cluster.federation[NAME].idle_here
    assert cluster.exports["shop/reviews"].capacity == ()
    assert east(*objects, mode=RunMode.NO_API_SERVER).problems(SERVICE) == [Reported(cause, argument)]


def test_pods_that_are_stopping_are_not_called_unready():
    stopping = changed_pod(metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    assert obstacles(east(REVIEWS, stopping)) == obstacles(east(REVIEWS))


@pytest.mark.provokes("OnlyElsewhere")
def test_a_service_without_pods_is_no_problem_while_a_peer_serves_the_name():
    cluster = east(REVIEWS, remote_gateway("west", "west", "198.51.100.20"))
    cluster.pull("west", Cluster("west", [system("west"), REVIEWS, POD]))
    assert (causes(cluster), cluster.problems(SERVICE)) == (["OnlyElsewhere"], [])
    cluster.pull("west", Cluster("west", [system("west"), REVIEWS]))
    assert (causes(cluster), cluster.federation[NAME].idle) == (["SelectorMatchesNothing"], ("west",))


@pytest.mark.provokes("NoTargetPort")
def test_one_wrong_port_leaves_the_others_served():
    udp = [{"name": "http", "containerPort": 8080}, {"name": "dns", "containerPort": 53, "protocol": "UDP"}]
    cluster = east(targeting("http", "dns"), changed_pod(spec={"containers": [{"name": "c", "ports": udp}]}))
    assert obstacles(cluster) == (Reported("NoTargetPort", "81", "'dns'"),)
    assert cluster.exports["shop/reviews"].capacity[0].healthy == 1


def test_a_rollout_that_adds_a_port_is_no_mistake():
    cluster = east(targeting("http"), POD, pod("b", "reviews", "10.5.0.2", ports={"http": 8080}))
    assert obstacles(cluster) == ()
    assert cluster.exports["shop/reviews"].capacity[0].healthy == 1


@pytest.mark.provokes("TargetPortNotListed")
@pytest.mark.parametrize(
    ("listed", "is_doubted"),
    [([[8081]], True), ([[8081], [9090]], True), ([[8081], [8080]], False), ([[9090], []], False)],
)
def test_a_port_number_is_doubted_if_all_containers_list_other_ports(listed, is_doubted):
    containers = [{"name": "c", "ports": [{"containerPort": port} for port in each]} for each in listed]
    cluster = east(REVIEWS, changed_pod(spec={"containers": containers}))
    assert (Reported("TargetPortNotListed", "8080") in cluster.problems(SERVICE)) is is_doubted
    assert obstacles(cluster) == ()


# -- advice ----------------------------------------------------------------------------------------------


OUTSIDE = pod("a", "reviews", "10.5.0.1", ambient=False)
OPTED_OUT = {"labels": {"app": "reviews", "istio.io/dataplane-mode": "none"}}
MACHINE = {"address": "192.0.2.7", "labels": {"app": "reviews"}}
ENTRY = {
    "hosts": ["db.example.com"],
    "ports": [{"number": 80, "name": "tcp"}],
    "resolution": "STATIC",
    "endpoints": [{"address": "192.0.2.8"}],
}


@pytest.mark.provokes(
    "PodsOptedOut",
    "PodsNotCaptured",
    "HostNetwork",
    "MachineWithoutZtunnel",
    "AddressWithoutZtunnel",
    "Sidecars",
)
@pytest.mark.parametrize(
    ("objects", "fix"),
    [
        ([REVIEWS, OUTSIDE], "label the namespace istio.io/dataplane-mode=ambient"),
        ([REVIEWS, OUTSIDE, namespace("shop", AMBIENT)], "see why istio-cni"),
        ([REVIEWS, changed_pod(ambient=False, metadata=OPTED_OUT)], "remove their label"),
        ([REVIEWS, changed_pod(ambient=False, spec={"hostNetwork": True})], "without hostNetwork, or run an"),
        ([REVIEWS, make("WorkloadEntry", "vm", MACHINE)], "`peerd machine`, or run an istiod"),
        ([REVIEWS, sidecar("a", "reviews", "10.5.0.1")], "use ambient, or run an istiod"),
        ([make("ServiceEntry", "reviews", ENTRY, labels=GLOBAL)], "a waypoint in front of the ServiceEntry"),
    ],
)
def test_the_advice_fits_the_endpoint(objects, fix):
    (problem,) = east(*objects).diagnostics.values()
    assert fix in problem.fix
    assert ("dataplane-mode=ambient" in problem.fix) is fix.startswith("label the namespace")


@pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])
@pytest.mark.parametrize(
    "outsider",
    [
        {"metadata": OPTED_OUT},
        {"spec": {"hostNetwork": True}},
        {"metadata": {"labels": {"app": "reviews", "security.istio.io/tlsMode": "istio"}}},
        {},
    ],
    ids=["opted out", "on the host's network", "with a sidecar", "not captured"],
)
def test_a_pod_outside_the_mesh_is_an_obstacle_only_if_it_has_a_port_of_the_service(mode, outsider):
    named = service("reviews", GLOBAL, ports=[{"name": "http", "port": 80, "targetPort": "http"}])
    server = pod("server", "reviews", "10.5.0.2", ports={"http": 8080})
    cluster = east(named, server, changed_pod(name="job", ambient=False, **outsider), mode=mode)
    assert causes(cluster) == []
    cluster.apply([changed_pod(name="job", ambient=False, ports={"http": 8080}, **outsider)])
    assert len(causes(cluster)) == 1


def test_with_an_istiod_a_waypoint_is_advised():
    cluster = east(REVIEWS, sidecar("a", "reviews", "10.5.0.1"), mode=RunMode.ADDON)
    assert "use ambient, or put a waypoint" in obstacles(cluster)[0].fix


@pytest.mark.provokes("OtherNetwork")
def test_a_machine_in_another_network_is_said_not_to_be_offered():
    in_mesh = {"ambient.istio.io/redirection": "enabled"}
    machine = make("WorkloadEntry", "vm", MACHINE | {"network": "vm-net"}, annotations=in_mesh)
    cluster = from_scratch([system("east"), REVIEWS, machine], Settings(mode=RunMode.STANDALONE))
    assert cluster.exports["shop/reviews"].capacity == ()
    assert causes(cluster) == ["OtherNetwork"]


# -- policies --------------------------------------------------------------------------------------------


def guarded(*specs, place="shop", **metadata):
    link = remote_gateway(
        "west", "west", "198.51.100.20", annotations={"gateway.istio.io/trust-domain": "west.example"}
    )
    policies = [
        make("AuthorizationPolicy", f"p{at}", each, place, **metadata) for at, each in enumerate(specs)
    ]
    return east(REVIEWS, POD, link, *policies)


OURS, THEIRS = "cluster.local/ns/web/sa/web", "west.example/ns/web/sa/web"


@pytest.mark.provokes("PeersDenied", "PolicyRefusesPeers")
@pytest.mark.parametrize(
    "specs",
    [
        [allow(rule(principals=[OURS]))],
        [allow(rule(principals=[OURS]), selector={"matchLabels": {"app": "reviews"}}), allow()],
        [allow(rule(principals=["cluster.local/*"]))],
        [allow(rule(principals=["*cluster.local/ns/web/sa/web"]))],
        [allow(rule(principals=["west.example/web/web"]))],
        [allow(rule(trustDomains=["cluster.local"]))],
        [allow({"when": [{"key": "source.principal", "values": [OURS]}]})],
        [allow(rule(["80"], principals=[THEIRS]))],  # the Service's port, not the Pod's
        [allow()],
        [deny(rule(notPrincipals=["cluster.local/*"]))],
        [deny(rule(notPrincipals=[OURS])), allow(rule(principals=[THEIRS]))],
        [deny(rule(["8080"]))],
    ],
)
def test_a_policy_that_admits_no_other_cluster_is_told_on_both_objects(specs):
    cluster = guarded(*specs)
    (obstacle,) = obstacles(cluster)
    assert obstacle == Reported("PeersDenied" if "action" in specs[0] else "PeersNotAllowed", "shop/p0")
    assert Reported("PolicyRefusesPeers", SERVICE) in cluster.problems(POLICY)
    cluster.apply([gone("Gateway", "istio-system", "west")])
    assert obstacles(cluster) == ()


@pytest.mark.parametrize(
    "specs",
    [
        [allow(rule(principals=[OURS, THEIRS]))],
        [allow(rule(principals=[OURS])), allow(rule(["8080"], principals=["west.example/ns/web/*"]))],
        [allow(rule(principals=["*/ns/web/sa/web"]))],
        [allow(rule(namespaces=["web"]))],
        [allow({})],
        [allow(rule(principals=[OURS]), selector={"matchLabels": {"app": "other"}})],
        [allow(rule(ipBlocks=["10.0.0.0/8"]), rule(namespaces=["web"]))],
        [deny(rule(principals=[THEIRS]))],
        [deny(rule(notPrincipals=["*"]))],
    ],
)
def test_a_policy_that_admits_some_caller_is_left_alone(specs):
    cluster = guarded(*specs)
    assert cluster.problems(SERVICE) == cluster.problems(POLICY) == []


@pytest.mark.provokes("PolicyRefusesTrustDomain")
def test_a_policy_in_the_root_namespace_that_leaves_out_one_trust_domain_is_told():
    cluster = guarded(allow(rule(principals=[OURS, THEIRS])), place="root")
    cluster.apply([TrustChange(Trust(listed=(ListedDomain("north.example"),)))])
    assert cluster.diagnostics == {}
    mesh = kube_objects.kube_object("ConfigMap", "istio", "istio-system") | {
        "data": {"mesh": "rootNamespace: root"}
    }
    cluster.apply([put("ConfigMap", mesh)])
    (problem,) = cluster.diagnostics.values()
    assert problem.object == "AuthorizationPolicy/root/p0"
    assert problem == Reported("PolicyRefusesTrustDomain", "north.example")


@pytest.mark.provokes("PeersNotAllowed")
def test_a_policy_of_the_whole_mesh_counts_and_a_dry_run_does_not():
    assert causes(guarded(allow(), place="istio-system")) == ["PeersNotAllowed"]
    assert causes(guarded(allow(), annotations={"istio.io/dry-run": "true"})) == []


@pytest.mark.parametrize("action", [allow, deny])
def test_a_policy_that_relies_on_addresses_closes_the_service(action):
    cluster = guarded(action(rule(ipBlocks=["10.9.0.0/16"])))
    assert cluster.codes(SERVICE) + cluster.codes(POLICY) == ["RuleMissesPeers"]


# -- work ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("ambient", [True, False])
def test_replacing_a_pod_changes_no_status_and_costs_the_same_in_a_large_service(ambient):
    def replica(number):
        tree = kube_objects.pod(f"web-{number}", "reviews", f"10.5.1.{number}", ambient=ambient)
        tree["metadata"]["labels"]["service.istio.io/workload-name"] = "web"
        return put("Pod", tree)

    def cost(size):
        cluster = guarded(allow(rule(principals=[OURS])))
        cluster.apply([replica(number) for number in range(1, size)])
        before, runs = (dict(cluster.federation), dict(cluster.diagnostics)), cluster.world.transformations
        for change in (gone("Pod", "shop", "web-1"), replica(250)):
            cluster.apply([change])
            assert (cluster.federation, cluster.diagnostics) == before
        return cluster.world.transformations - runs

    assert cost(60) == cost(3)
