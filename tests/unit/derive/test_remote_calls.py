"""Only the ways on which the owner's policies hold stay open, and the edit that a problem names opens one."""

import pytest
from msgspec.structs import replace

from peerd.limits import ROUTE_PARENTS
from peerd.model.address import Workload
from peerd.model.changes import ObjectChange
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.kube.kinds import AUTHORIZATION_POLICY
from peerd.model.mesh import MeshConfig
from peerd.model.mode import RunMode
from peerd.sources.decode import decode_checked
from peerd.status.conditions import conditions_tree, problem
from tests.support.builders import databases
from tests.support.builders.attached import (
    HOST,
    HTTP,
    ORDINARY,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    labelled,
    policy,
    route,
    to,
    waypoint,
)
from tests.support.builders.kube_objects import namespace, service
from tests.support.rigs.addon import for_envoys, for_ztunnels
from tests.support.rigs.clusters import Cluster, config_map, eastwest_gateway, system
from tests.support.rigs.two_waypoints import (
    BOUND,
    DENY,
    GLOBAL,
    SERVICE,
    SHARED_WAYPOINT,
    UNREADY,
    calls_peer,
    gateway,
    learn,
    linked,
    reviews,
    routes,
    settle,
    write,
)

UNBOUND, GAPS = service("reviews", GLOBAL, ports=[HTTP]), reviews(**{"policy-gaps": "allow"})
ON_PORT = policy(TO_WAYPOINT, paths=["/admin"], ports=["80"])
UNDECLARED = service("reviews", GLOBAL | BOUND)
V1, TO_V1 = "v1.shop.svc.cluster.local", route(to(v1=1))
API = service("kubernetes", namespace="default", selector={})


def tokens(**rule):
    return attached("RequestAuthentication", targetRefs=[TO_WAYPOINT], jwtRules=[{"issuer": "a", **rule}])


def v1(labels=BOUND, **options):
    return service(
        "v1", GLOBAL | labels, ports=[HTTP], selector={"app": "reviews"}, clusterIP="10.96.7.7", **options
    )


def authorities(cluster):
    return {name for name in cluster.gateway_clusters if not name.startswith(PAST_WAYPOINT)}


def as_older(cluster):
    for name, export in cluster.exports.items():
        told = replace(export.protection, enforcement=None, route_parents=())
        cluster.exports[name] = replace(export, protection=told)


@pytest.mark.provokes("RuleMissesPeers", "PolicyFieldUnproven", "PortNeedsProtocol")
@pytest.mark.parametrize(
    ("objects", "code"),
    [
        ([ON_PORT], "RuleMissesPeers"),
        ([policy(TO_WAYPOINT, action="ALLOW", source={"ipBlocks": ["10.0.0.0/8"]})], "RuleMissesPeers"),
        ([policy(TO_WAYPOINT, when={"key": "connection.sni", "values": ["a"]})], "PolicyFieldUnproven"),
        ([tokens(fromBody=True)], "PolicyFieldUnproven"),
        ([tokens(), UNDECLARED], "PortNeedsProtocol"),
    ],
)
def test_a_waypoint_that_would_misjudge_peers_is_closed_until_its_owner_accepts_that(objects, code):
    east, west = linked([UNBOUND, UNREADY], objects)
    assert (calls_peer(east), authorities(west)) == (False, set())
    assert code in west.codes(SERVICE)
    assert west.generated["ServiceEntry/shop/autogen.shop.reviews"].ports, "local callers keep both names"
    write(west, GAPS)
    settle(east, west)
    assert (calls_peer(east), authorities(west)) == (True, {f"{ORDINARY}:80", f"{HOST}:80"})


def test_a_field_of_a_newer_istio_closes_even_between_equal_waypoints():
    east, west = linked([UNREADY])
    newer, *_ = decode_checked(AUTHORIZATION_POLICY, policy(TO_WAYPOINT, queries=["a=b"]))
    for cluster in (east, west):
        cluster.apply([ObjectChange(AUTHORIZATION_POLICY.name, newer.key, newer)])
    settle(east, west)
    assert gateway(west) != "passes"
    assert not calls_peer(east)
    assert not authorities(west)


def test_an_equal_waypoint_passes_a_closed_one_only_if_it_is_closed_too():
    east, west = linked([ON_PORT], [ON_PORT])
    assert (calls_peer(east), gateway(west), authorities(west)) == (True, "passes", set())
    assert not east.probed_services
    write(east, GAPS)
    settle(east, west)
    assert not calls_peer(east)
    assert gateway(west) != "passes"


@pytest.mark.provokes("PortClosedToPeers")
def test_only_the_listed_port_closes():
    ports = [HTTP, {"name": "http-admin", "port": 9090}]
    east, west = linked(
        [service("reviews", GLOBAL, ports=ports)],
        [service("reviews", GLOBAL | BOUND, ports=ports), policy(TO_WAYPOINT, ports=["9090", "7"])],
    )
    assert authorities(west) == {f"{ORDINARY}:80", f"{HOST}:80"}
    assert (bool(for_envoys(east, ORDINARY)), for_envoys(east, ORDINARY, 9090)) == (True, {})
    assert not ztunnels_call_peer(east)
    assert "for ztunnels, because it has closed port 9090" in routes(east)["west"].text
    write(east, UNREADY)
    assert ztunnels_call_peer(east)


def ztunnels_call_peer(cluster):
    workloads = (record for record in for_ztunnels(cluster).values() if isinstance(record, Workload))
    return any(
        not workload.addresses and entry.service == f"shop/{ORDINARY}"
        for workload in workloads
        for entry in workload.services
    )


@pytest.mark.provokes("RuleRefusesPeers", "PortReadAsTcp")
@pytest.mark.parametrize(
    ("objects", "codes"),
    [
        ([policy(TO_WAYPOINT, action="ALLOW", ports=["80"])], {"RuleRefusesPeers"}),
        ([DENY, UNDECLARED], {"PortReadAsTcp"}),
        ([policy(TO_WAYPOINT, ports=["81"])], set()),
        ([tokens(presence="REQUIRED")], set()),
        ([policy(TO_WAYPOINT, action="AUDIT", ports=["80"])], set()),
    ],
)
def test_a_rule_that_admits_no_more_closes_nothing(objects, codes):
    east, west = linked([UNBOUND, UNREADY], objects)
    assert calls_peer(east)
    assert codes <= set(west.codes(SERVICE))


@pytest.mark.provokes("PolicyOnlyHere")
@pytest.mark.parametrize(
    "tree",
    [
        policy(TO_WAYPOINT, action="ALLOW", when={"key": "destination.ip", "values": ["10.7.0.1"]}),
        tokens(jwksUri="http://keycloak.auth.svc.cluster.local:8080/certs", forwardOriginalToken=True),
    ],
)
def test_equal_text_is_not_enough_if_it_names_something_of_one_cluster(tree):
    assert gateway(linked([tree], [tree])[1]) == "enters"


def test_equal_policies_need_equal_paths_unless_the_peer_is_too_old_to_say():
    east, west = linked([DENY], [DENY])
    west.apply([config_map("pathNormalization: {normalization: MERGE_SLASHES}")])
    assert gateway(west) == "enters"
    as_older(east)
    learn(west, east)
    assert gateway(west) == "passes"


@pytest.mark.provokes("WaypointChangesRequests", "PeerChangesRequests")
def test_a_waypoint_that_removes_the_token_does_not_enter_one_that_reads_it():
    east, west = linked(
        [UNREADY, tokens()], [tokens(), policy(TO_WAYPOINT, source={"requestPrincipals": ["a/b"]})]
    )
    assert (calls_peer(east), gateway(west)) == (False, "refused")
    write(east, tokens(forwardOriginalToken=True))
    settle(east, west)
    assert (calls_peer(east), gateway(west)) == (True, "enters")


_DELEGATED = [
    attached("VirtualService", hosts=["reviews"], http=[{"delegate": {"name": "more"}}]),
    attached("VirtualService", "more", http=[{"route": [{"destination": {"host": "v1"}}]}]),
]


@pytest.mark.provokes("RouteSkipsPeerPolicy", "PeerRouteSkipsPolicy")
@pytest.mark.parametrize(
    "common",
    [
        [v1(), TO_V1],
        [v1({}), TO_V1],
        [v1(), *_DELEGATED],
        [v1(), TO_V1, service("reviews", BOUND, ports=[HTTP])],
    ],
    ids=["a route", "a backend without a waypoint", "a delegate", "a parent that is not shared"],
)
def test_a_route_leads_to_a_peer_only_with_that_peers_policies(common):
    east, west = linked([*common, UNREADY], [*common, DENY])
    assert not for_envoys(east, V1)
    assert "PeerRouteSkipsPolicy" in west.codes(SERVICE)
    write(east, DENY)
    settle(east, west)
    assert for_envoys(east, V1)


@pytest.mark.parametrize(
    "edit",
    [GAPS, policy(TO_SERVICE, TO_ENTRY, TO_SERVICE | {"name": "v1"}, TO_ENTRY | {"name": "autogen.shop.v1"})],
)
def test_the_owner_alone_can_open_the_backend(edit):
    east, _ = linked([v1(), TO_V1, UNREADY], [v1(), TO_V1, DENY, edit])
    assert for_envoys(east, V1)


def test_the_owner_reads_of_the_closed_way_among_other_warnings():
    _, west = linked([v1(), TO_V1, UNREADY], [v1(), TO_V1, policy(TO_SERVICE)])
    (written,) = conditions_tree(problem(west.problems(SERVICE)), 0)
    assert written["message"].count("[warning ") > 3
    assert "[warning PeerRouteSkipsPolicy]" in written["message"]


def test_the_gateway_refuses_the_route_of_an_older_peer():
    east, west = linked([v1(), TO_V1], [v1(), TO_V1, DENY])
    as_older(east)
    learn(west, east)
    way = west.gateway_clusters[f"{PAST_WAYPOINT}{V1}:80"]
    assert way.refused
    assert not way.audience.names


def test_we_do_not_assume_our_route_in_an_older_peer_that_has_none():
    common = [v1(), DENY, policy(TO_WAYPOINT, name="all", action="ALLOW", source={"namespaces": ["shop"]})]
    east, west = linked([*common, TO_V1, UNREADY], common)
    as_older(west)
    learn(east, west)
    assert not for_envoys(east, V1)


def test_a_route_that_only_the_caller_has_does_not_skip_the_backends_policies():
    back = route(to(reviews=1), parents=[TO_SERVICE | {"name": "v1"}])
    assert gateway(linked([v1(), DENY, back], [v1(), DENY])[1]) == "enters"
    assert gateway(linked([v1(), DENY, back], [v1(), DENY, back])[1]) == "passes"


def test_route_parents_beyond_the_limit_count_as_different():
    names = [f"front-{number}" for number in range(ROUTE_PARENTS.value + 1)]
    fronts = [service(name, BOUND, ports=[HTTP], clusterIP=f"10.96.9.{at}") for at, name in enumerate(names)]
    common = [*fronts, route(to(reviews=1), parents=[TO_SERVICE | {"name": name} for name in names])]
    assert calls_peer(linked(common[1:], common[1:])[0])
    assert not calls_peer(linked(common, common)[0])


@pytest.mark.provokes("WaypointWouldRelay")
@pytest.mark.parametrize("host", [ORDINARY, V1])
def test_our_waypoint_passes_no_third_cluster_on_to_a_restricted_service(host):
    only_east = {"peering.peerd.io/export-to": "east"}
    theirs = [service("reviews", GLOBAL, ports=[HTTP], annotations=only_east), v1({}, annotations=only_east)]
    east, _ = linked([v1({}), TO_V1], theirs)
    assert not for_envoys(east, host)
    write(east, reviews(**{"export-to": "west"}))
    assert for_envoys(east, host)


@pytest.mark.provokes("RelayClosed")
@pytest.mark.parametrize("name", ["reviews", "v1"])
def test_a_cluster_without_pods_admits_nobody_while_it_calls_a_restricted_service(name):
    def restricted(**more):
        notes = {f"peering.peerd.io/{key}": to for key, to in {"export-to": "east", **more}.items()}
        return service(name, GLOBAL, ports=[HTTP], selector={"app": "reviews"}, annotations=notes)

    east, west = linked([v1({}), TO_V1], [restricted()])
    assert f"{ORDINARY}:80" in authorities(east)
    write(east, UNREADY)
    assert for_envoys(east, f"{name}.shop.svc.cluster.local")
    assert authorities(east).isdisjoint({f"{ORDINARY}:80", f"{HOST}:80"})
    assert "RelayClosed" not in east.codes(SERVICE), "no peer would call it"
    write(east, SHARED_WAYPOINT)
    assert "RelayClosed" in east.codes(SERVICE)
    write(west, restricted(**{"policy-gaps": "allow"}))
    settle(east, west)
    assert f"{ORDINARY}:80" in authorities(east)


def owner(*trees, **settings):
    cluster = Cluster(
        "west", [system("west-net"), eastwest_gateway("192.0.2.1")], mode=RunMode.ADDON, **settings
    )
    write(cluster, namespace("shop"), *waypoint(), API, *trees)
    return cluster


@pytest.mark.provokes("ApiServerNotShared", "RouteToApiServer")
def test_the_api_server_is_never_shared():
    west = owner(namespace("default", {"solo.io/service-scope": "global"}))
    assert not west.exports
    assert not west.codes("Service/default/kubernetes")
    write(west, labelled(API, GLOBAL))
    assert (west.exports, west.codes("Service/default/kubernetes")) == ({}, ["ApiServerNotShared"])
    write(west, GAPS, route({"backendRefs": [{"name": "kubernetes", "namespace": "default", "port": 80}]}))
    assert not west.gateway_clusters
    assert MeshConfig().is_cluster_local("kubernetes.default.svc.cluster.local")


def test_the_api_server_of_an_older_peer_is_not_imported():
    east, west = linked([namespace("default"), labelled(API, GLOBAL)])
    hosts = {
        "global_host": "kubernetes.default.mesh.internal",
        "local_host": "kubernetes.default.svc.cluster.local",
    }
    export = replace(west.exports["shop/reviews"], name="kubernetes", namespace="default", **hosts)
    west.exports[export.resource_name] = export
    learn(east, west)
    assert "kubernetes" not in f"{[*east.generated]} {[*east.mirrored]}"


@pytest.mark.provokes("WaypointAddressNotAllowed")
@pytest.mark.parametrize(
    ("trees", "too_little", "enough"),
    [
        (databases.DATABASES["addresses"][0], "shop=192.0.2.7/32", "shop=192.0.2.0/24"),
        (databases.DATABASES["a slice"][0], "web=192.0.2.0/24", "192.0.2.0/24"),
        (databases.without_selector({"addresses": [API["spec"]["clusterIP"]]}), "0.0.0.0/0", "shop=any"),
        (
            [databases.entry("DNS", endpoints=[{"address": "kubernetes.default.svc"}])],
            "0.0.0.0/0",
            "shop=any",
        ),
    ],
)
def test_an_address_behind_a_waypoint_needs_the_usual_permission(trees, too_little, enough):
    assert not owner(*trees, endpoint_ranges=(too_little,)).gateway_clusters
    assert owner(*trees, endpoint_ranges=(enough,)).gateway_clusters
