"""For random worlds, `explain` agrees with the tests' models of ztunnel's choice and admission."""

from collections import Counter
from fractions import Fraction
from itertools import product

from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.derive.policy.admission import Connection, admission
from peerd.explain.facts import Call, Served
from peerd.explain.steps import Result, StepKind
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.model.address import Locality, Mode, Service, TunnelProtocol, Workload, ip_text, parse_ip
from peerd.model.identity import SpiffeId
from peerd.model.mesh import Settings
from peerd.modes import new_world
from tests.support.builders.kube_objects import kube_object, pod, service
from tests.support.builders.random_objects import one_of
from tests.support.builders.random_worlds import populated
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, RefusedError, Ztunnel
from tests.support.rigs.clusters import Cluster, put
from tests.support.rigs.explained import Mesh, page
from tests.support.rigs.worlds import Seen, finish

RARE = 1e-6
ZONES = {"a": ("us", "us-1"), "b": ("us", "us-2"), "c": ("eu", "eu-1")}
NODES = [
    kube_object(
        "Node", name, labels={"topology.kubernetes.io/region": region, "topology.kubernetes.io/zone": zone}
    )
    for name, (region, zone) in ZONES.items()
]
PRINCIPALS = [
    "cluster.local/ns/shop/sa/client",
    "cluster.local/ns/shop/sa/other",
    "*/sa/client",
    "cluster.local/*",
    "*",
]
SOURCES = [
    *({key: [each]} for key in ("principals", "notPrincipals") for each in PRINCIPALS),
    *({key: [each]} for key in ("namespaces", "notNamespaces") for each in ("shop", "bank", "sh*")),
    *(
        {key: [each]}
        for key in ("serviceAccounts", "notServiceAccounts")
        for each in ("shop/client", "shop/other")
    ),
]
ADDRESSED = [{key: [each]} for key in ("ipBlocks", "notIpBlocks") for each in ("10.0.0.0/24", "10.9.0.0/16")]
OPERATIONS = [{"ports": ["8080"]}, {"ports": ["80"]}, {"notPorts": ["9090"]}, {"methods": ["GET"]}]
STEERING = [
    {"peering.peerd.io/weights": "east=50,west=30,north=20"},
    {"peering.peerd.io/weights": "east=0,west=100"},
    {"peering.peerd.io/failover": "north,west", "peering.peerd.io/min-ready": "2"},
]
SCOPES = [("shop", None), ("shop", {"v": "1"}), ("shop", {"v": "2"}), ("istio-system", None), ("bank", None)]


def policies(sources):
    def rule(source, operation):
        return ({"from": [{"source": source}]} if source else {}) | (
            {"to": [{"operation": operation}]} if operation else {}
        )

    def build(name, scope, action, rules, dry_run):
        spec = {"action": action, "rules": rules} | (
            {"selector": {"matchLabels": scope[1]}} if scope[1] else {}
        )
        return kube_object(
            "AuthorizationPolicy", name, scope[0], annotations={"istio.io/dry-run": dry_run}, spec=spec
        )

    rules = st.lists(st.builds(rule, one_of(None, *sources), one_of(None, None, *OPERATIONS)), max_size=2)
    actions, dry_runs = one_of("ALLOW", "ALLOW", "DENY"), one_of("false", "false", "false", "true")
    return st.lists(
        st.builds(build, one_of("p", "q", "r"), one_of(*SCOPES), actions, rules, dry_runs), max_size=3
    )


@st.composite
def clusters(draw, number):
    """A global Service with Pods in several zones, of which some cannot be used, and policies."""
    distribution = draw(one_of("PreferNetwork", "PreferClose", "PreferRegion", "Any"))
    ports = ({"port": 80, "targetPort": draw(one_of(8080, "web"))},)
    annotations = {"networking.istio.io/traffic-distribution": distribution} | draw(one_of({}, {}, *STEERING))
    trees = [
        *NODES,
        service("web", {"solo.io/service-scope": "global"}, ports=ports, annotations=annotations),
    ]
    mostly = one_of(True, True, True, False)
    for each in range(draw(one_of(2, 1, 0, 3, 0))):
        options = {"ready": draw(mostly), "ambient": draw(mostly), "node": draw(one_of(*ZONES))}
        named = (
            {"web": draw(one_of(8080, 9090)), "a": 8080} if ports[0]["targetPort"] == "web" else {"a": 8080}
        )
        trees.append(pod(f"web-{each}", "web", f"10.{number}.1.{each + 1}", ports=named, **options))
        trees[-1]["metadata"]["labels"]["v"] = draw(one_of("1", "2"))
    return trees + draw(policies(SOURCES))


def ends(mesh, client, host):
    """Return the share of each cluster's Pods, and the share that fails, by the models."""
    home = mesh.clusters["east"]
    try:
        targets = Ztunnel(home.addresses.values()).request(client, host, 80)
    except RefusedError:
        return {}, 1
    reached, failing = Counter(), Fraction()
    for target in targets:
        name = target.workload.cluster_id
        far = mesh.clusters[name]
        known = Ztunnel(far.addresses.values())
        pods = {}
        if target.path == DOUBLE_HBONE:
            (behind,) = far.gateway_endpoints.values()
            for address in (each.address for place in behind.places for each in place.endpoints):
                workload = known.at(far.network, address)
                pods[workload] = workload.services[0].ports[0].target_port
        else:
            pods[known.at(far.network, target.workload.addresses[0])] = target.port
        for workload, port in pods.items():
            reached[name, workload.name] += target.share / len(pods)
            caller = Caller("cluster.local", "shop", "client", port=port)
            if workload.tunnel_protocol is TunnelProtocol.HBONE and not lets_in(
                workload, far.policies, caller
            ):
                failing += target.share / len(pods)
    # A steered name keeps endpoints with a weight of one in billions.
    return {each: share for each, share in reached.items() if share > RARE}, failing


@settings(max_examples=40)
@given(clusters(0), clusters(1), clusters(2), one_of(*ZONES), one_of("north", "east"))
def test_the_pods_and_the_failing_share_are_those_of_the_models(east, west, north, node, network):
    east = [*east, pod("client", "client", "10.0.0.1", node=node)]
    mesh = Mesh({"north": network}, east=east, west=west, north=north)
    client = Client("east", "shop", "east", node, Locality(*ZONES[node]))
    for host in ("web.shop.mesh.internal", "web.shop.svc.cluster.local"):
        reached, failing = ends(mesh, client, host)
        explanation = mesh.explain(f"{host}:80")
        steps = [step for step in explanation.steps if step.kind is StepKind.PODS and step.endpoints]
        assert {(step.cluster, name) for step in steps for name in step.endpoints} == reached.keys()
        for step in steps:
            assert abs(step.share - sum(reached[step.cluster, name] for name in step.endpoints)) < RARE
        assert abs(explanation.share(Result.FAILED) - failing) < RARE
        assert explanation.verdict.startswith("The call works") == (failing < RARE)


@settings(max_examples=25)
@given(populated, one_of("nsaaa", "nsbbb"))
def test_every_name_and_address_of_any_world_goes_where_the_model_says(changes, namespace):
    """These worlds have ServiceEntries, waypoints, aliases and contested addresses, but no second cluster."""
    cluster = Seen()  # a `Cluster` would refuse some of these worlds
    cluster.world = new_world(Settings(cluster_id="east"))
    cluster.world.apply(changes)
    cluster.take(finish(cluster.world))
    ztunnel, client = Ztunnel(cluster.addresses.values()), Client(cluster.network, namespace, "east")
    basis = Served("east", cluster.network, "cluster.local")
    for record in cluster.addresses.values():
        if not isinstance(record, Service) or not record.addresses or "*" in record.hostname:
            continue
        if record.load_balancing is not None and record.load_balancing.mode is Mode.PASSTHROUGH:
            continue
        for host in (record.hostname, ip_text(record.addresses[0].address)):
            call = Call(host, 80, namespace)
            steps = explain(call, View(page(cluster, call, basis))).steps
            try:
                targets = ztunnel.request(client, host, 80)
            except RefusedError:
                assert not any(step.endpoints or (step.share and step.destinations) for step in steps)
                assert steps[-1].result in {Result.FAILED, Result.UNKNOWN}
                continue
            expected = Counter()
            for target in targets:
                expected[target.workload.cluster_id or "east"] += target.share
            if any(target.waypoint for target in targets):
                named = {name for step in steps if step.kind is StepKind.WAYPOINT for name in step.endpoints}
                own = {each.workload.name for each in targets if each.workload.cluster_id == "east"}
                assert named == own or steps[1].result is Result.FAILED  # the model ignores the port here
            elif len(steps) > 3 and steps[3].destinations:
                assert {each.cluster: each.share for each in steps[3].destinations if each.share} == expected
            else:
                assert {name for step in steps for name in step.endpoints} == {
                    each.workload.name for each in targets
                }


@settings(max_examples=80)
@given(policies([*SOURCES, *ADDRESSED, *ADDRESSED]), one_of("1", "2"))
def test_admission_is_that_of_the_model_and_unknown_facts_never_change_a_sure_answer(trees, version):
    callee = pod("web", "web", "10.0.1.1")
    callee["metadata"]["labels"]["v"] = version
    cluster = Cluster("east", [put(tree["kind"], tree) for tree in (callee, *trees)])
    (workload,) = (each for each in cluster.addresses.values() if isinstance(each, Workload))
    for who in (("cluster.local", "shop", "client"), ("cluster.local", "bank", "other"), ()):
        for port, source in ((8080, "10.0.0.1"), (9090, "10.9.0.1")):
            expected = lets_in(workload, cluster.policies, Caller(*who, source=source, port=port))
            for domain, address in product(("cluster.local", ""), (parse_ip(source), None)):
                answers = {expected} if domain and address else {expected, None}
                identity = SpiffeId(domain, *who[1:]) if who else None
                connection = Connection(identity, address, workload.addresses[0], port)
                assert admission(workload, cluster.policies.values(), connection).admitted in answers
