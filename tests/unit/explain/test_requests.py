"""`explain` judges a request at a waypoint, or says that it cannot."""

from fractions import Fraction

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.attached import (
    CLIENT,
    HOST,
    ORDINARY,
    SERVER,
    TO_CLASS,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    labelled,
    policy,
    reviews,
    route,
    to,
    waypoint,
)
from tests.support.builders.kube_objects import pod, service
from tests.support.rigs.explained import Mesh

TOKENS = attached("RequestAuthentication", targetRefs=[TO_WAYPOINT])


def explain(objects, request="", host=HOST, trusted=None, headers=None, **options):
    spanning = labelled(reviews("global-only", behind="none"), {"istio.io/global": "true"})
    east, west = [CLIENT, spanning], [*waypoint(), reviews(), SERVER, *objects]
    given = dict(zip((":method", ":path"), request.split(), strict=False)) | (headers or {})
    return Mesh(mode=RunMode.ADDON, trusted=trusted, east=east, west=west).explain(
        host, headers=given, **options
    )


def result(*arguments, **options):
    step = explain(*arguments, **options).decisive
    return "ok" if step is None else step.result


@pytest.mark.parametrize(
    ("tree", "line", "expected"),
    [
        (attached("AuthorizationPolicy", targetRefs=[TO_ENTRY], action="DENY", rules=[{}]), "", "failed"),
        (attached("AuthorizationPolicy", targetRefs=[TO_ENTRY]), "", "failed"),
        (policy(TO_ENTRY), "", "unknown"),
        (policy(TO_ENTRY), "GET /admin", "failed"),
        (policy(TO_ENTRY), "GET /administrator", "ok"),
        (policy(TO_CLASS, namespace="istio-system", paths=["/admin*"]), "GET /admin/x", "failed"),
        (policy(TO_ENTRY, paths=["/{*}/x"]), "GET /admin/x", "unknown"),
        (policy(TO_ENTRY, action="CUSTOM"), "GET /admin", "unknown"),
        (policy(TO_ENTRY, action="AUDIT"), "GET /admin", "ok"),
        (policy(TO_WAYPOINT, action="ALLOW", methods=["GET"]), "GET /", "ok"),
        (policy(TO_WAYPOINT, action="ALLOW", methods=["GET"]), "POST /", "failed"),
        (policy(TO_WAYPOINT, action="ALLOW", hosts=[ORDINARY]), "GET /", "failed"),
        (policy(TO_WAYPOINT, methods=["post"]), "POST /", "failed"),
        (
            attached("RequestAuthentication", targetRefs=[TO_ENTRY], jwtRules=[{"presence": "REQUIRED"}]),
            "GET /",
            "unknown",
        ),
        (policy(TO_WAYPOINT, notPorts=["80"]), "", "unknown"),
        (policy(TO_WAYPOINT, source={"serviceAccounts": ["cl.ent"]}), "", "ok"),
        (policy(TO_WAYPOINT, source={"serviceAccounts": ["client"]}), "", "failed"),
        (policy(TO_WAYPOINT, source={"notNamespaces": ["shop"]}), "", "ok"),
        (policy(TO_WAYPOINT, source={"notRequestPrincipals": ["*"]}), "GET /", "failed"),
        (policy(TO_WAYPOINT, source={"ipBlocks": ["10.0.0.0/8"]}), "GET /", "failed"),
        (TOKENS, "GET /", "ok"),
        (attached("WasmPlugin", targetRefs=[TO_WAYPOINT]), "GET /", "unknown"),
    ],
)
@pytest.mark.provokes("WaypointDenies", "WaypointDoesNotAllow")
def test_policies(tree, line, expected):
    assert result([tree], line) == expected


def test_a_waypoint_that_is_closed_to_peers_shows_the_owners_problem():
    assert explain([policy(TO_WAYPOINT, ports=["80"])]).decisive.code == "RuleMissesPeers"
    two_ports = reviews(
        ports=[{"name": f"http-{port}", "port": port, "targetPort": 8080} for port in (80, 81)]
    )
    assert explain([policy(TO_WAYPOINT, ports=["80"]), two_ports]).decisive.code == "PortClosedToPeers"
    assert result([policy(TO_WAYPOINT, ports=["81"]), two_ports]) == "ok"


def test_headers():
    assert result([TOKENS], "GET /", headers={"authorization": "Bearer x"}) == "unknown"
    testers = policy(TO_WAYPOINT, when={"key": "request.headers[X-Tester]", "values": ["yes"]})
    assert [result([testers], "GET /", headers=each) for each in ({}, {"x-tester": "yes"})] == [
        "ok",
        "failed",
    ]


def test_a_whole_principal_does_not_allow_a_caller_with_placeholders():
    for principal, expected in (("east/ns/shop/sa/client", "failed"), ("east/ns/shop/sa/client,*", "ok")):
        allow = policy(TO_WAYPOINT, action="ALLOW", source={"principals": [principal]})
        assert result([allow], trusted=["east", "west"]) == expected


@pytest.mark.parametrize("developer", [False, True])
def test_a_closed_name_fails_with_its_fix_and_the_ordinary_name_is_judged(developer):
    step = explain([policy(TO_SERVICE)], "GET /", developer=developer).decisive
    assert (step.result, step.cluster, "autogen.shop.reviews" in step.fix) == ("failed", "west", True)
    answers = [
        result([policy(TO_SERVICE)], each, ORDINARY, developer=developer) for each in ("GET /", "GET /admin")
    ]
    # A developer cannot read the policies of the root namespace.
    assert answers == ["unknown" if developer else "ok", "failed"]


def test_routes_share_a_request_among_their_backends():
    testers = {"matches": [{"headers": [{"name": "Tester", "value": "yes"}]}]} | to(v2=1)
    objects = [route(to(reviews=90, v2=10), testers), service("v2"), pod("v2-1", "v2", "10.1.0.7")]

    def ends(host, **headers):
        steps = explain(objects, "GET /", host, headers=headers, developer=True).steps
        return {step.endpoints[0]: step.share for step in steps if step.kind == "pods"}

    assert ends(ORDINARY) == {"reviews-1": Fraction(9, 10), "v2-1": Fraction(1, 10)}
    assert ends(ORDINARY, tester="yes") == {"v2-1": 1}
    assert ends(HOST, tester="yes") == {"reviews-1": 1}
    assert result(objects, host=ORDINARY) == "unknown"


@pytest.mark.parametrize(
    "tree",
    [
        route({"matches": [{"path": {"type": "PathPrefix", "value": "/api"}}]} | to(reviews=1)),
        attached(
            "VirtualService",
            hosts=["reviews"],
            http=[{"match": [{"uri": {"prefix": "/api/"}}], "route": [{"destination": {"host": "reviews"}}]}],
        ),
    ],
)
@pytest.mark.provokes("NoRouteMatches")
def test_a_request_that_no_rule_matches_fails(tree):
    assert [result([tree], f"GET {path}", ORDINARY) for path in ("/api/x", "/apis")] == ["ok", "failed"]
