"""A name that would skip a policy of the ordinary name is closed, until the policy covers it."""

from functools import partial

import pytest

from peerd.model.changes import ObjectChange
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.kube.attached import ALL_UNREADABLE, Attached
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.status.service_conditions import REACHABLE, ROUTED, service_conditions
from tests.support.builders.attached import (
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
    waypoint,
)
from tests.support.builders.kube_objects import HTTP, kube_object, namespace
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.explained import Mesh

ENTRY = "ServiceEntry/shop/autogen.shop.reviews"
REFERENCE = "{group: networking.istio.io, kind: ServiceEntry, name: autogen.shop.reviews}"
SIDECAR = labelled(SERVER, {"security.istio.io/tlsMode": "istio", "networking.istio.io/tunnel": "http"})
ALLOW_GAPS = {"peering.peerd.io/policy-gaps": "allow"}


def spanning(**options):
    """Return the Service with the labels for a global name, and for an ordinary name that spans clusters."""
    return labelled(reviews("global-only", **options), {"istio.io/global": "true"})


def clusters(*objects, east=(), mode=RunMode.ADDON, **options):
    """West serves reviews behind its waypoint. East calls it, also by the ordinary name."""
    west = [*waypoint(), reviews(), SERVER, *objects]
    return Mesh(mode=mode, east=[spanning(behind="none"), *east], west=west, **options).clusters.values()


def problems(cluster):
    return [each for each in cluster.diagnostics.values() if each.field == "(attached objects)"]


def codes(cluster):
    return sorted(each.code for each in problems(cluster))


def ways(east, west, host=HOST):
    """Return whether each kind of proxy can take a call by *host* to west's Pod."""
    key = f"shop/{host}"
    entries = [each for each in west.generated.values() if host in getattr(each, "hosts", ())]
    return {
        bool(west.service(key).ports),
        bool(west.workloads_of(key)),
        bool(east.workloads_of(key)),
        f"{host}:80" in west.gateway_clusters,
        *(bool(each.ports) for each in entries),
        *(each.selector == (("app", "reviews"),) for each in entries),
    }


KINDS = {
    **{
        action: lambda *to, action=action: policy(*to, action=action)
        for action in ("DENY", "ALLOW", "CUSTOM", "AUDIT")
    },
    **{
        kind: lambda *to, kind=kind: attached(kind, targetRefs=list(to))
        for kind in ("RequestAuthentication", "WasmPlugin", "TrafficExtension", "EnvoyFilter")
    },
}


@pytest.mark.provokes("PolicyMissesName")
@pytest.mark.parametrize("kind", KINDS)
def test_a_later_policy_closes_the_global_name_until_it_has_the_second_target(kind):
    east, west = clusters()
    address = west.service(f"shop/{HOST}").addresses
    for targets, is_open in (([TO_SERVICE], False), ([TO_SERVICE, TO_ENTRY], True)):
        tree = KINDS[kind](*targets)
        west.apply([put(tree["kind"], tree)])
        east.pull("west", west)
        assert (ways(east, west), ways(east, west, ORDINARY)) == ({is_open}, {True})
        assert problems(west) == ([] if is_open else [Reported("PolicyMissesName", REFERENCE)])
        assert west.service(f"shop/{HOST}").addresses == address
        export = west.exports["shop/reviews"]
        assert decode_federated_service(service_payload(export)).protection == export.protection


@pytest.mark.parametrize(
    "objects",
    [
        [policy(TO_WAYPOINT)],
        [policy(TO_CLASS, namespace="istio-system")],
        [policy(TO_SERVICE), policy(TO_ENTRY, name="twin")],
        [policy(TO_SERVICE, namespace="other")],
        [policy(TO_SERVICE), reviews(behind="none")],
        [policy(TO_SERVICE), reviews(annotations=ALLOW_GAPS)],
        [policy(TO_SERVICE), kube_object("Namespace", "shop", annotations=ALLOW_GAPS)],
        [attached("WasmPlugin", targetRefs=[TO_SERVICE, TO_ENTRY], phase="STATS")],
        [policy(TO_WAYPOINT, hosts=["reviews.shop.*"])],
        [policy(TO_WAYPOINT, hosts=["ratings.shop.svc.cluster.local", "shop.example.com"])],
        [policy(hosts=[ORDINARY])],  # ztunnel cannot read hosts, and denies under every name
    ],
)
def test_a_name_that_skips_nothing_stays_open(objects):
    east, west = clusters(*objects)
    assert (ways(east, west), problems(west)) == ({True}, [])


@pytest.mark.parametrize(
    "objects",
    [
        [policy(TO_SERVICE, TO_ENTRY | {"group": ""})],
        [policy(TO_SERVICE), policy(TO_ENTRY, name="weaker", paths=["/other"])],
        [attached("AuthorizationPolicy", targetRef=TO_SERVICE)],  # allows nothing
        [policy(TO_SERVICE), reviews(annotations={"peering.peerd.io/policy-gaps": "yes"})],
    ],
)
def test_what_only_looks_like_the_fix_opens_nothing(objects):
    assert ways(*clusters(*objects)) == {False}


@pytest.mark.provokes("RuleMissesName")
@pytest.mark.parametrize(
    ("tree", "missing"),
    [
        (policy(TO_WAYPOINT, hosts=[ORDINARY]), f'hosts: "{HOST}";'),
        (policy(TO_SERVICE, TO_ENTRY, hosts=["Reviews", "reviews:*"]), f'hosts: "{HOST}", "{HOST}:80";'),
        (policy(TO_CLASS, namespace="istio-system", hosts=["*.cluster.local"]), f'hosts: "{HOST}";'),
        (policy(TO_WAYPOINT, hosts=[f"{ORDINARY}*", HOST]), f'hosts: "{HOST}:80";'),
        (policy(TO_WAYPOINT, action="ALLOW", notHosts=["reviews.shop"]), f'notHosts: "{HOST}";'),
        (
            policy(TO_WAYPOINT, when={"key": "request.headers[Host]", "values": [ORDINARY]}),
            f'values: "{HOST}";',
        ),
        (policy(TO_WAYPOINT, when={"key": "destination.ip", "values": ["10.96.0.0/16"]}), '"240.0.0.0/8"'),
    ],
)
def test_a_rule_that_refuses_only_the_ordinary_name_closes_the_global_one(tree, missing):
    east, west = clusters(tree)
    assert ways(east, west) == {False}
    to_peers = [Reported("RuleMissesPeers")] if "destination.ip" in str(tree) else []
    assert problems(west) == [Reported("RuleMissesName", missing), *to_peers]


@pytest.mark.provokes("AllowMissesName")
@pytest.mark.parametrize(
    "objects",
    [
        [policy(TO_WAYPOINT, action="ALLOW", hosts=[ORDINARY])],
        [policy(TO_WAYPOINT, action="ALLOW", name="all", paths=["/"]), policy(TO_SERVICE, action="ALLOW")],
    ],
)
def test_a_name_that_only_allows_less_stays_open_with_a_warning(objects):
    east, west = clusters(*objects)
    assert (ways(east, west), codes(west)) == ({True}, ["AllowMissesName"])


def test_an_allow_at_the_waypoint_does_not_make_up_for_a_deny_that_the_name_would_skip():
    east, west = clusters(policy(TO_WAYPOINT, action="ALLOW", name="all", paths=["/*"]), policy(TO_SERVICE))
    assert (ways(east, west), codes(west)) == ({False}, ["PolicyMissesName"])


def test_the_hosts_of_a_sidecars_policy_close_the_names_of_service_and_cluster():
    named = reviews(behind="none", annotations={"peering.peerd.io/cluster-names": "true"})
    _, west = clusters(named, SIDECAR, policy(hosts=[ORDINARY]))
    assert west.exports["shop/reviews"].protection.closed == (HOST, ORDINARY, f"west.{HOST}")
    assert not west.flat_exports
    for hosts, closed in (([ORDINARY, HOST], (f"west.{HOST}",)), ([ORDINARY, HOST, f"*.{HOST}"], ())):
        west.apply([put("AuthorizationPolicy", policy(hosts=hosts))])
        assert west.exports["shop/reviews"].protection.closed == closed
        assert bool(west.workloads_of(f"shop/west.{HOST}")) == (not closed)


def test_an_alias_is_closed_by_itself():
    alias, export = "reviews.shop.svc.clusterset.local", kube_object("ServiceExport", "reviews", "shop")
    east, west = clusters(export, policy(TO_SERVICE, TO_ENTRY))
    assert (ways(east, west), ways(east, west, alias)) == ({True}, {False})
    (entry,) = (each for each in west.generated.values() if getattr(each, "hosts", ()) == (alias,))
    assert entry.name in problems(west)[0].fix
    fixed = policy(TO_SERVICE, TO_ENTRY, TO_ENTRY | {"name": entry.name})
    assert ways(*clusters(export, fixed), alias) == {True}


@pytest.mark.provokes("NameSkipsPodWaypoint")
def test_a_headless_service_must_use_the_waypoint_of_its_pods():
    guarded = (
        *waypoint(traffic="all"),
        policy(TO_WAYPOINT),
        namespace("shop", {"istio.io/use-waypoint": "wp"}),
    )
    east, west = clusters(*guarded, reviews(behind="none", clusterIP="None"))
    assert (ways(east, west), codes(west)) == ({False}, ["NameSkipsPodWaypoint"])
    assert not west.gateway_clusters
    assert ways(*clusters(*guarded, reviews(clusterIP="None"))) == {True}


def test_a_global_service_entry_keeps_its_waypoint_and_its_policies():
    ports = [{"number": 80, "name": "http", "protocol": "HTTP"}]
    spec = {"resolution": "STATIC", "ports": ports, "workloadSelector": {"labels": {"app": "reviews"}}}
    entry = labelled(
        attached("ServiceEntry", "vm", hosts=["vm.example.com"], **spec), reviews()["metadata"]["labels"]
    )
    _, west = clusters(entry, policy(TO_ENTRY | {"name": "vm"}))
    generated = west.generated["ServiceEntry/shop/autogen.shop.vm"]
    assert (generated.ports, generated.labels) == ((), (("istio.io/use-waypoint", "wp"),))


@pytest.mark.provokes("PolicyKindForbidden", "WaypointPolicyUnreadable")
def test_what_cannot_be_read_closes():
    _, west = clusters(attached("AuthorizationPolicy", targetRefs=[TO_WAYPOINT], doubtful=True))
    assert (west.generated[ENTRY].ports, codes(west)) == (
        (),
        ["PolicyFieldUnproven", "WaypointPolicyUnreadable"],
    )
    west.apply(
        [gone("AuthorizationPolicy", "shop", "rule"), ObjectChange("HTTPRoute", ALL_UNREADABLE, Attached())]
    )
    assert west.generated[ENTRY].ports
    west.apply([ObjectChange("RequestAuthentication", ALL_UNREADABLE, Attached())])
    assert (west.generated[ENTRY].ports, codes(west)) == ((), ["PolicyKindForbidden"])


def test_our_closed_name_does_not_lead_to_other_clusters_either():
    east, _ = clusters(reviews(behind="none"), east=[*waypoint(), reviews(), policy(TO_SERVICE)])
    assert not east.workloads_of(f"shop/{HOST}")
    assert not any(isinstance(each, GeneratedWorkloadEntry) for each in east.generated.values())
    shown = service_conditions("east", list(east.federation.values()), problems(east))
    assert {each.type for each in shown if each.reason == "Closed"} == {REACHABLE, ROUTED}


def test_a_peer_cannot_turn_the_port_at_our_waypoint_into_plain_tcp():
    older = reviews(ports=(HTTP | {"name": "tcp"},), created="2020-01-01T00:00:00Z")
    east, _ = clusters(older, east=[*waypoint(), reviews()])
    assert east.generated[ENTRY].ports[0].protocol == "HTTP"


@pytest.mark.provokes("AddedNameClosed")
def test_it_is_no_error_while_the_ordinary_name_spans_clusters():
    east, west = clusters(spanning(), policy(TO_SERVICE))
    assert (ways(east, west), codes(west)) == ({False}, ["AddedNameClosed"])
    shown = service_conditions("east", list(east.federation.values()), ())
    assert [each.reason for each in shown if each.type == ROUTED] == ["AsUsual"]


def test_a_closed_global_name_does_not_make_the_open_name_look_unserved():
    both = [*waypoint(), spanning(), SERVER, policy(TO_SERVICE)]
    east, _ = clusters(*both, east=both)
    federated, *_ = service_conditions("east", list(east.federation.values()), ())
    assert federated.message.startswith(f"{ORDINARY} is served by clusters")
    assert "closed" not in federated.message


def _refusing(principal, *more, **options):
    return policy(TO_WAYPOINT, source={"principals": [principal, *more]}, **options)


@pytest.mark.provokes("PeerMissesCallers")
def test_callers_with_placeholders_are_not_sent_to_a_deny_that_would_miss_them():
    """West has no link to east, and so knows nothing of its certificates."""
    principal, trusted = "east/ns/shop/sa/client", ["east", "west"]
    linked = partial(clusters, mode={"east": RunMode.STANDALONE, "west": RunMode.ADDON})
    east, west = linked(_refusing(principal), trusted=trusted)
    assert not east.workloads_of(f"shop/{HOST}") + east.workloads_of(f"shop/{ORDINARY}")
    assert (codes(east), codes(west)) == (["PeerMissesCallers"], [])
    assert ways(*linked(_refusing(principal, f"{principal},*"), trusted=trusted)) == {True}
    assert ways(*linked(_refusing(principal, action="ALLOW"), trusted=trusted)) == {True}
    assert ways(*linked(_refusing(principal))) == {True}
