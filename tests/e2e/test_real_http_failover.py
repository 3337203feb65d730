"""Waypoints and ingress gateways leave a cluster whose ready Pods answer 503 (docs/apps/http-failover.md).

    make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout

East calls. East and west run in mode addon, each with a real istiod and a waypoint. North has only peerd.
Each cluster has its own region. Each test has its own Service, and applies the page's rule to it.
A peer is one endpoint here, so that errors can be counted; tests/real/joined/test_load.py has many.
"""

import asyncio
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest
import yaml

from tests.e2e.installing import ADDRESSES, WITH_HELM, Clusters, commands, install_with_helm, is_well
from tests.e2e.istiods import (
    INGRESS,
    ISTIO,
    ROUTE,
    ZTUNNEL,
    apply,
    definitions,
    pytestmark,
    waypoint,
)
from tests.support.builders import kube_objects
from tests.support.rigs.documented import http_failover
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.istio_proxies import IstioProxy
from tests.support.rigs.installed.istiod import Istio
from tests.support.waiting import eventually

__all__ = ["pytestmark"]

GATEWAYS = ADDRESSES | {"north": "203.0.113.9"}
REQUESTS = 40
SHARED = {"istio.io/global": "true"}
ONE_ENDPOINT = {"peering.peerd.io/spread-requests": "false"}
RETRIES = {"attempts": 2, "retryOn": "connect-failure,503", "retryRemoteLocalities": True}
MERGE_WINDOW_SECONDS = 1  # Envoy's update_merge_window


def rule_for(name, **policy):
    """Return the page's DestinationRule for the Service *name*."""
    rule = yaml.safe_load(http_failover("DestinationRule").replace("reviews", name))
    rule["spec"]["trafficPolicy"] |= policy
    return rule


def make_fail(pod):
    """Wait first, because Envoy delays an ejection that closely follows another change of its hosts."""
    time.sleep(MERGE_WINDOW_SECONDS)
    pod.answer_with(503)


class Mesh:
    """Three linked clusters. `proxies` are east's waypoint and ingress gateway."""

    def __init__(self, nodes, shells):
        self.nodes, self.shells = nodes, shells
        callers = {name: nodes[name].pod("web", "front") for name in ("east", "west")}
        for name, node in nodes.items():
            shells[name].run(
                "kubectl create namespace shop\n"
                f"kubectl label nodes --all topology.kubernetes.io/region={node.name}"
            )
        apply(shells["east"], waypoint(), INGRESS)
        apply(shells["west"], waypoint())

        def by_name(name, _address):
            return f"http://{name}.shop.svc.cluster.local/", f"{name}.shop.svc.cluster.local"

        def by_address(name, address):
            return f"http://{address}:8000/", f"{name}.example.com"

        self.waypoints = {
            name: IstioProxy(nodes[name], "waypoint", callers[name], by_name) for name in callers
        }
        self.ingress = IstioProxy(nodes["east"], "ingress-istio", callers["east"], by_address)
        self.proxies = (self.waypoints["east"], self.ingress)

    def serve(self, name, *places, waypoints=("east",), **annotations):
        """Start a Pod in each of *places*, such as `west` or `west.2`. It answers with its place."""
        clusters = {place: place.partition(".")[0] for place in places}
        pods = {place: self.nodes[clusters[place]].pod("shop", name, says=place) for place in places}
        steering = {f"peering.peerd.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
        for cluster in {"east", *clusters.values()}:
            service = kube_objects.service(
                name,
                (SHARED | {"istio.io/use-waypoint": "waypoint"}) if cluster in waypoints else SHARED,
                ports=(kube_objects.HTTP,),
                annotations=ONE_ENDPOINT | (steering if cluster == "east" else {}),
                clusterIP="",
            )
            self.nodes[cluster].cluster.api.admin.create(service)
        route = yaml.safe_load(ROUTE.replace("NAME", name))
        route["spec"]["rules"] = [{"backendRefs": [{"name": name, "port": 80}]}]
        apply(self.shells["east"], yaml.safe_dump(route))
        for pod in pods.values():
            pod.answer_with(200)
        return pods

    def wait_for_hosts(self, name, count, proxies=()):
        for proxy in proxies or self.proxies:
            eventually(
                lambda proxy=proxy: len(proxy.hosts(name)) == count, f"Envoy has {count} hosts for {name}"
            )
            eventually(lambda proxy=proxy: proxy.call(name)[0].endswith(" 200"), f"{name} answers")

    def apply_rule(self, rule, proxies=(), cluster="east"):
        apply(self.shells[cluster], yaml.safe_dump(rule))
        for proxy in proxies or self.proxies:
            eventually(partial(proxy.has_rule, rule["metadata"]["name"]), "Envoy has the rule")

    def apply_retries(self, name):
        host = f"{name}.shop.svc.cluster.local"
        spec = {"hosts": [host], "http": [{"route": [{"destination": {"host": host}}], "retries": RETRIES}]}
        route = {"apiVersion": "networking.istio.io/v1", "kind": "VirtualService", "spec": spec}
        apply(self.shells["east"], yaml.safe_dump(route | {"metadata": {"name": name, "namespace": "shop"}}))
        eventually(partial(self.waypoints["east"].has_route, name), "the waypoint has the route")

    def expect(self, name, expected, proxies=()):
        """Count the answers to 40 requests through each proxy."""
        for proxy in proxies or self.proxies:
            assert Counter(proxy.call(name, REQUESTS)) == expected

    def expect_halves(self, name, one, other, proxies=()):
        for proxy in proxies or self.proxies:
            answers = Counter(proxy.call(name, 200))
            print(answers)
            assert answers == pytest.approx({f"{one} 200": 100, f"{other} 200": 100}, abs=25)

    @contextmanager
    def configured(self, **fields):
        """Set *fields* in the mesh configuration of east's istiod for a while."""
        shell = self.shells["east"]
        (shell.directory / "mesh.yaml").write_text(yaml.safe_dump({"meshConfig": fields}))
        chart = ISTIO / "manifests/charts/istio-control/istio-discovery"
        upgrade = f"helm upgrade istiod {chart} --namespace istio-system --values istiod.yaml"
        shell.run(f"{upgrade} --values mesh.yaml")
        try:
            yield
        finally:
            shell.run(upgrade)


@pytest.fixture(scope="module")
def mesh(module_api_servers, _running, tmp_path_factory):
    with ExitStack() as stack:
        clusters = Clusters(tmp_path_factory.mktemp("clusters"), stack)
        istio = Istio(ISTIO, ISTIO / "out", definitions())
        stack.callback(istio.close)
        installed = asyncio.run(install_with_helm(module_api_servers, clusters, istio))
        installed["north"] = clusters.add("north", _running(), GATEWAYS["north"])
        install_north(installed)
        nodes = {}
        for name, (cluster, _) in installed.items():
            nodes[name] = Ambient(ZTUNNEL, cluster, name)
            stack.callback(nodes[name].close)
        yield Mesh(nodes, {name: shell for name, (_, shell) in installed.items()})
        for cluster, _ in installed.values():
            assert not any(pod.restarts for pod in list(cluster.pods.values())), cluster.trouble()


def install_north(installed):
    """Install peerd in north, and link it with east."""
    (east, in_east), (north, in_north) = installed["east"], installed["north"]
    in_east.run("peerd certs cluster north --root certs --dir certs")
    (in_north.directory / "certs").symlink_to(in_east.directory / "certs")
    in_north.run(commands(WITH_HELM[1]).replace("east", "north"))
    for name, peers in {"east": ("west", "north"), "north": ("east",)}.items():
        links = [
            {"cluster": peer, "network": f"{peer}-net", "addressType": "IPAddress", "address": GATEWAYS[peer]}
            for peer in peers
        ]
        values = {
            "eastwest": {"create": True, "cluster": name, "network": f"{name}-net"},
            "remote": {"create": True, "items": links},
        }
        shell = installed[name][1]
        (shell.directory / "links.yaml").write_text(yaml.safe_dump(values))
        shell.run("helm upgrade --install peering manifests/charts/peering -n istio-system -f links.yaml")
    north.until(partial(north.ready, "istio-eastwest"), "north's gateway is ready")
    east.until(partial(is_well, east, "istio-remote-peer-north"), "the link to north is well")


def test_requests_leave_our_failing_pod_and_return_after_the_ejection(mesh):
    pods = mesh.serve("reviews", "east", "west")
    mesh.wait_for_hosts("reviews", 2)
    mesh.apply_rule(rule_for("reviews"))
    mesh.expect("reviews", {"east 200": 40})
    make_fail(pods["east"])
    began = time.monotonic()
    mesh.expect("reviews", {"east 503": 5, "west 200": 35})
    pods["east"].answer_with(200)
    for proxy in mesh.proxies:
        eventually(lambda proxy=proxy: proxy.call("reviews") != ["west 200"], "the ejection ends")
        print(f"requests return after {time.monotonic() - began:.1f} s")
        assert time.monotonic() - began > 30
    mesh.expect("reviews", {"east 200": 40})


def test_with_the_default_percentage_the_rule_ejects_nothing(mesh):
    pods = mesh.serve("wrong", "east", "west")
    mesh.wait_for_hosts("wrong", 2)
    timid = rule_for("wrong")
    del timid["spec"]["trafficPolicy"]["outlierDetection"]["maxEjectionPercent"]
    mesh.apply_rule(timid)
    make_fail(pods["east"])
    mesh.expect("wrong", {"east 503": 40})


def test_requests_leave_one_of_two_other_clusters_and_fail_when_both_are_ejected(mesh):
    pods = mesh.serve("far", "west", "north")
    mesh.wait_for_hosts("far", 2)
    mesh.apply_rule(rule_for("far"))
    make_fail(pods["west"])
    mesh.expect("far", {"west 503": 5, "north 200": 35})
    make_fail(pods["north"])
    for proxy in mesh.proxies:
        answers = proxy.call("far", REQUESTS)
        assert (answers.count("north 503"), answers[-1]) == (5, "no healthy upstream 503")


def test_one_bad_pod_ejects_its_cluster_and_the_next_in_line_takes_over(mesh):
    """A pooled connection stays with one Pod behind the gateway. North only stands by."""
    pods = mesh.serve("pool", "west.1", "west.2", "north", failover="west,north")
    unpooled = rule_for("pool", connectionPool={"http": {"maxRequestsPerConnection": 1}})
    unpooled["metadata"]["name"] = "unpooled"
    mesh.apply_rule(unpooled)
    mesh.wait_for_hosts("pool", 2)
    for proxy in mesh.proxies:
        assert set(proxy.call("pool", 20)) == {"west.1 200", "west.2 200"}
    mesh.shells["east"].run("kubectl delete destinationrule unpooled --namespace shop")
    mesh.apply_rule(rule_for("pool"))
    mesh.wait_for_hosts("pool", 2)
    time.sleep(MERGE_WINDOW_SECONDS)  # as in make_fail
    for proxy in mesh.proxies:
        # Each of Envoy's threads has its own pool. So the Pod is made to fail on the caller's connection.
        answers = proxy.get("pool", [*[""] * 20, "status/503", *[""] * (REQUESTS - 1)])
        place = answers[0].removesuffix(" 200")
        assert place.startswith("west")
        assert answers == [f"{place} 200"] * 20 + [f"{place} 503"] * 5 + ["north 200"] * 35
        pods[place].answer_with(200)


def test_a_dead_cluster_is_replaced_as_the_next_in_line(mesh):
    """Our Pod fails, so Envoy chooses west. Then west dies, so peerd puts north in its place."""
    pods = mesh.serve("line", "east", "west", "north", failover="west,north")
    mesh.apply_rule(rule_for("line"))
    mesh.wait_for_hosts("line", 2)
    for proxy in mesh.proxies:
        eventually(lambda proxy=proxy: GATEWAYS["west"] in str(proxy.hosts("line")), "west is next in line")
    make_fail(pods["east"])
    mesh.expect("line", {"east 503": 5, "west 200": 35})
    east = mesh.nodes["east"].cluster
    with mesh.nodes["west"].cluster.network.cut_off():
        for proxy in mesh.proxies:
            eventually(
                lambda proxy=proxy: GATEWAYS["west"] not in str(proxy.hosts("line")), "west is left out"
            )
            eventually(lambda proxy=proxy: proxy.call("line") == ["north 200"], "north answers")
    east.until(partial(is_well, east, "istio-remote-peer-west"), "west is back")
    eventually(lambda: GATEWAYS["west"] in str(mesh.ingress.hosts("line")), "west is next in line again")


def test_weights_among_other_clusters_hold_whatever_their_zones(mesh):
    """West has two more Pods in other zones. Nothing listens there, so its gateway tries the next."""
    pods = mesh.serve("zones", "west", "north", weights="west=50,north=50")
    west = mesh.nodes["west"].cluster
    for zone in ("b", "c"):
        place = {"topology.kubernetes.io/region": "west", "topology.kubernetes.io/zone": zone}
        west.api.admin.create(kube_objects.kube_object("Node", zone, labels=place))
        west.api.admin.create(kube_objects.pod(f"zones-{zone}", "zones", west.network.join()[1], node=zone))
    mesh.wait_for_hosts("zones", 2)
    mesh.apply_rule(rule_for("zones", loadBalancer={"localityLbSetting": {"enabled": False}}))
    mesh.expect_halves("zones", "west", "north")
    make_fail(pods["west"])
    mesh.expect("zones", {"west 503": 5, "north 200": 35})


@pytest.mark.parametrize(
    ("name", "steering"),
    [("even", {"weights": "east=50,west=50"}), ("few", {"failover": "west", "min_ready": "2"})],
)
def test_shares_with_our_pods_need_istiods_preference_turned_off(mesh, name, steering):
    pods = mesh.serve(name, "east", "west", waypoints=(), **steering)
    pods["west.2"] = mesh.nodes["west"].pod("shop", name, says="west")
    pods["west.2"].answer_with(200)
    ingress = [mesh.ingress]
    mesh.wait_for_hosts(name, 2, ingress)

    def priorities():
        return {host.get("priority", 0) for host in mesh.ingress.hosts(name)}

    mesh.apply_rule(rule_for(name), ingress)
    eventually(lambda: priorities() == {0, 1}, "istiod prefers our locality")
    mesh.expect(name, {"east 200": 40}, ingress)
    with mesh.configured(localityLbSetting={"enabled": False}):
        eventually(lambda: priorities() == {0}, "istiod prefers no locality")
        mesh.expect_halves(name, "east", "west", ingress)
        make_fail(pods["east"])
        mesh.expect(name, {"east 503": 5, "west 200": 35}, ingress)


def test_retries_hide_the_errors(mesh):
    """The waypoint has them from a route, and the ingress gateway from the mesh configuration."""
    pods = mesh.serve("retry", "east", "west")
    mesh.wait_for_hosts("retry", 2)
    mesh.apply_rule(rule_for("retry"))
    mesh.apply_retries("retry")
    with mesh.configured(defaultHttpRetryPolicy=RETRIES):
        eventually(mesh.ingress.retries_elsewhere, "the ingress gateway has the retries")
        make_fail(pods["east"])
        mesh.expect("retry", {"west 200": 40})


def test_an_ingress_cannot_call_a_global_name_through_our_waypoint_and_the_service_says_so(mesh):
    """If this fails, istiod has been fixed: remove the warning."""
    mesh.serve("twice", "east")
    shell = mesh.shells["east"]
    shell.run("kubectl label service twice -n shop solo.io/service-scope=global")
    apply(shell, ROUTE.replace("NAME", "twice").replace("twice.example", "global.example"))
    eventually(lambda: mesh.ingress.call("global") == ["east 200"], "the global name answers")
    shell.run("kubectl label service twice -n shop istio.io/ingress-use-waypoint=true")
    eventually(lambda: {answer[-3:] for answer in mesh.ingress.call("global", 5)} == {"503"}, "it fails")
    status = partial(shell.run, "kubectl get service twice -n shop --output json")
    eventually(lambda: "IngressCannotUseWaypoint" in status(), "the Service has the warning")


def test_two_waypoints_never_pass_a_request_back_and_forth(mesh):
    """Both have ejected their Pod. The links are not pinned, so neither has the other as an endpoint."""
    pods = mesh.serve("circle", "east", "west", waypoints=("east", "west"))
    east, west = mesh.waypoints["east"], mesh.waypoints["west"]
    for cluster, proxy in mesh.waypoints.items():
        mesh.apply_rule(rule_for("circle"), [proxy], cluster)
    for cluster, proxy in mesh.waypoints.items():
        mesh.wait_for_hosts("circle", 1, [proxy])
        make_fail(pods[cluster])
        while not any(host["health_status"].get("failed_outlier_check") for host in proxy.hosts("circle")):
            proxy.call("circle")
        pods[cluster].answer_with(200)
    before = west.requests("circle")
    (answer,) = east.call("circle", seconds=5)
    assert (answer, west.requests("circle") - before) == ("no healthy upstream 503", 0)
    for cluster in pods:
        status = mesh.shells[cluster].run("kubectl get service circle -n shop --output json")
        assert "WaypointTakenForCaller" in status, "the policy of the waypoints names a caller"
