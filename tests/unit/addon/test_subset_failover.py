"""A subset fails over behind a peer's waypoint, and only to a version that one of the two routes chooses."""

import pytest
from msgspec.structs import replace

from peerd.model.address import Locality
from peerd.model.gateway_config import PAST_WAYPOINT, SubsetWay
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    waypoint,
)
from tests.support.builders.kube_objects import service
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import objects
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import for_ztunnels, mirrors, of_users
from tests.support.rigs.clusters import gone
from tests.support.rigs.subsets import SubsetGateway
from tests.support.rigs.two_waypoints import BOUND, DENY, GLOBAL, NAME, UNREADY, conditions, settle, write
from tests.support.rigs.versions import pod, route, rule, said

TO_V1, CANARY, DOOR = route(gateway="mesh", v1=100), route(gateway="mesh", v1=90, v2=10), route(v1=100)
(V1_RULE,) = TO_V1["spec"]["http"]
WHOLE = {"destination": {"host": ORDINARY}}
COOKIE = {"loadBalancer": {"consistentHash": {"httpCookie": {"name": "user", "ttl": "0s"}}}}
STICKY = attached("DestinationRule", **rule()["spec"], trafficPolicy=COOKIE)
AUTHORIZER = attached(
    "AuthorizationPolicy",
    targetRefs=[TO_SERVICE, TO_ENTRY],
    action="CUSTOM",
    provider={"name": "opa"},
    rules=[{}],
)
KEYS = {"issuer": "a", "jwksUri": "http://keys.auth.svc.cluster.local/a", "forwardOriginalToken": True}
JWKS = attached("RequestAuthentication", targetRefs=[TO_SERVICE, TO_ENTRY], jwtRules=[KEYS])
NO_WAYPOINT = service("reviews", GLOBAL, ports=[HTTP])


def mesh_route(*http, namespace="shop", **more):
    return attached("VirtualService", "mesh", namespace, hosts=[ORDINARY], http=list(http), **more)


def server(cluster, version):
    return pod(cluster, version, 0, ports={"http": 8080})


class Failover:
    """East has no ready Pod, and west has one of v1 and one of v2."""

    def __init__(self, east, west):
        theirs = rule(), UNREADY, server("west", "v1"), server("west", "v2"), *west
        self.east, self.west = two_waypoints.linked([rule(), UNREADY, *east], theirs)
        self._gateway = SubsetGateway(self.east)
        settle(self.east, self.west)

    def asked(self, port=80, **labels):
        """Return the routes of east's gateway that a subset's endpoints take, and None for any other."""
        east, records = self.east, for_ztunnels(self.east)
        envoys = Envoys([*of_users(east).values(), *objects(east.generated)], mirrors(east))
        endpoints = envoys.preferred(records, records[NAME], port, Locality(), labels)
        return {self._gateway.route(f"{ORDINARY}:{port}", to) for to in endpoints}

    def way(self, port=80):
        return self.west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:{port}"].subset_way

    def status(self):
        return conditions(self.east)["Routed"].status, sorted(said(self.east))


ENTERS, FAILS = ("True", ["SubsetChosenByPeer"]), ("False", ["SubsetHasNoEndpoint", "SubsetLacksPeer"])


@pytest.mark.provokes("SubsetChosenByPeer")
@pytest.mark.parametrize(
    ("east", "west"),
    [
        *(([TO_V1, each], [TO_V1, each]) for each in (STICKY, AUTHORIZER, JWKS)),
        ([TO_V1], [CANARY]),
        ([TO_V1], [TO_V1, DENY]),
        ([TO_V1, DOOR], [TO_V1]),
        ([NO_WAYPOINT, DOOR], [TO_V1]),
        (
            [TO_V1],
            [mesh_route({"delegate": {"name": "team"}}), attached("VirtualService", "team", http=[V1_RULE])],
        ),
    ],
    ids=["cookie", "authorizer", "JWKS", "canary", "policy", "ingress", "no waypoint", "delegate"],
)
def test_a_subset_enters_a_waypoint_whose_route_chooses_a_version(east, west):
    mesh = Failover(east, west)
    assert mesh.asked(version="v1")
    assert (mesh.way(), mesh.status()) == (SubsetWay.WAYPOINT, ENTERS)
    assert any("whose own route chooses the version" in to.message for to in conditions(mesh.east).values())


@pytest.mark.parametrize(
    "theirs",
    [
        DOOR,
        mesh_route({"route": [WHOLE]}),
        mesh_route({"route": [WHOLE | {"weight": 100}, V1_RULE["route"][0] | {"weight": 0}]}),
        mesh_route(V1_RULE | {"match": [{"port": 9090}]}),
        mesh_route(V1_RULE | {"match": [{"gateways": ["public"]}]}, gateways=["mesh", "public"]),
        mesh_route(V1_RULE | {"match": [{"sourceLabels": {"app": "web"}}]}),
        mesh_route(V1_RULE, exportTo=["other"]),
        mesh_route(V1_RULE, namespace="istio-system"),
        mesh_route(tcp=[V1_RULE]),
        route(gateway="mesh", v3=100),
    ],
)
def test_a_subset_stays_out_of_a_waypoint_that_would_take_any_version_or_none(theirs):
    mesh = Failover([TO_V1], [DENY, theirs])
    assert (mesh.asked(version="v1"), mesh.way(), mesh.status()) == (set(), None, FAILS)


def test_a_peer_that_announces_no_way_is_left_out_like_one_of_0_9_0():
    mesh = Failover([TO_V1], [CANARY])
    told = mesh.west.exports["shop/reviews"]
    mesh.west.exports["shop/reviews"] = replace(told, protection=replace(told.protection, subset_ways=None))
    two_waypoints.learn(mesh.east, mesh.west)
    assert (mesh.asked(version="v1"), mesh.asked(), mesh.status()) == (set(), {None}, FAILS)


def test_the_same_address_works_at_each_step_of_wests_release():
    mesh = Failover([TO_V1], [TO_V1])
    before = mesh.asked(version="v1")
    assert (len(before), mesh.way(), mesh.status()) == (1, SubsetWay.WAYPOINT, ("True", []))
    for step in (
        lambda: write(mesh.west, CANARY),
        lambda: write(mesh.west, route(gateway="mesh", v2=100)),
        lambda: mesh.west.apply([gone("Pod", "shop", "v1-0")]),
    ):
        step()
        settle(mesh.east, mesh.west)
        assert (mesh.asked(version="v1"), mesh.way(), mesh.status()) == (before, SubsetWay.WAYPOINT, ENTERS)


def test_the_addresses_are_ready_before_the_fail_over_and_so_is_the_next_version():
    mesh = Failover([TO_V1, AUTHORIZER, server("east", "v1")], [TO_V1, AUTHORIZER])
    assert (mesh.asked(version="v1"), mesh.asked(version="v2")) == ({None}, set())
    mesh.east.apply([gone("Pod", "shop", "v1-0")])
    assert [to.selector for each in ("v1", "v2") for to in mesh.asked(version=each)] == [
        "version=v1",
        "version=v2",
    ]


def test_a_port_without_a_route_to_subsets_keeps_only_the_peers_ordinary_endpoint():
    both = TO_V1, STICKY, service("reviews", GLOBAL | BOUND, ports=[HTTP, {"name": "tcp", "port": 9000}])
    mesh = Failover(both, both)
    assert (len(mesh.asked(version="v1")), mesh.asked(9000), mesh.way(9000)) == (1, {None}, None)


@pytest.mark.parametrize(
    ("east", "west"),
    [
        ([], []),
        ([NO_WAYPOINT], []),
        ([STICKY], [STICKY]),
        ([route(gateway="plain", **{"": 100})], []),
        ([], [mesh_route({"route": [WHOLE], "timeout": "5s"})]),
    ],
)
def test_an_ingress_reaches_its_version_past_a_waypoint_without_rules(east, west):
    mesh = Failover([DOOR, *east], west)
    assert [(to.selector, to.only_for) for to in mesh.asked(version="v1")] == [("version=v1", ())]
    assert (mesh.way(), mesh.status()) == (SubsetWay.PODS, ("True", []))


ADMIN = service("admin", BOUND, selector={"app": "reviews"}, ports=[HTTP], clusterIP="10.96.8.2")
OTHER_CLASS = waypoint()[0] | {"spec": waypoint()[0]["spec"] | {"gatewayClassName": "other"}}


@pytest.mark.parametrize(
    "first",
    [
        [DENY],
        [policy(TO_WAYPOINT)],
        [AUTHORIZER],
        [JWKS],
        [ADMIN, policy(TO_SERVICE | {"name": "admin"})],
        [OTHER_CLASS],
        [
            mesh_route(
                {"match": [{"uri": {"exact": "/admin"}}], "directResponse": {"status": 403}},
                {"route": [WHOLE]},
            )
        ],
    ],
)
def test_a_waypoints_first_rule_closes_the_way_past_it_before_the_caller_knows(first):
    mesh = Failover([DOOR], [])
    write(mesh.west, *first)
    cluster = mesh.west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"]
    assert (cluster.subset_way, cluster.has_no_policy) == (None, first[0]["kind"] == "VirtualService")
    settle(mesh.east, mesh.west)
    assert mesh.status()[0] == "False"
