"""The status of a global Service shows which clusters serve it.

It also reports conflicts and unreachable endpoints.
"""

import pytest

from peerd.limits import STATUS_NAMES, hits
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName
from peerd.model.problems.catalogue import AREAS, PROBLEMS
from peerd.model.problems.exports import ReachProblem
from peerd.model.routing import CallShare, ClusterShare, Reason
from peerd.model.service_details import DETAILS
from peerd.publish.events import TRANSITION_REASONS
from peerd.status.conditions import PROBLEM
from peerd.status.service_conditions import (
    CONFLICT,
    FEDERATED,
    REACHABLE,
    ROUTED,
    TAKEOVER,
    export_conditions,
    service_conditions,
)

HOST = "web.shop.mesh.internal"


def name(*clusters, own=True, others=None, host=HOST, **more):
    count = len(clusters) if others is None else others
    return FederatedName("shop/web", host, own, clusters, count, **more)


def made(code, field, message):
    return [Diagnostic("Service/shop/web", field, message, "mend it", PROBLEMS[code].severity, code=code)]


def conditions(*names, diagnostics=None, **options):
    """Return ("<status>, <reason>", message) for each condition type."""
    listed = service_conditions("east", names, diagnostics or {}, **options)
    return {each.type: (f"{each.status}, {each.reason}", each.message) for each in listed}


def test_an_ordinary_service_has_no_condition():
    assert conditions() == {}


def test_clusters_are_named_with_ours_first_and_stale_ones_marked():
    avoided = ClusterShare("west", "ns/west", CallShare(Reason.STALE, 0))
    by_type = conditions(name("north", "west", unusual=(avoided,)))
    clusters = "east (this cluster), north, west (stale)"
    assert by_type[FEDERATED] == ("True, Exported", f"{HOST} is served by clusters {clusters}")
    assert by_type[CONFLICT][0] == "False, NoConflicts"
    assert by_type[REACHABLE][0] == "True, InMesh"
    assert conditions(name())[FEDERATED][0] == "True, OnlyHere"


def test_a_service_that_only_others_export_says_how_to_join():
    """This cluster does not export the service, so there are no conditions for conflicts or reachability."""
    by_type = conditions(name("west", own=False))
    assert set(by_type) == {FEDERATED, DETAILS, ROUTED}
    state, message = by_type[FEDERATED]
    assert state == "False, NotExported"
    assert "istio.io/global=true" in message
    state, message = conditions(name("west", own=False), external=True)[FEDERATED]
    assert state == "False, NotExported"
    assert message.endswith("is served by clusters west; an ExternalName Service has no endpoints to share")


def test_of_thousands_of_clusters_a_few_are_named():
    clusters = [f"c{i:02}" for i in range(STATUS_NAMES.value)]
    before = hits(STATUS_NAMES)
    _, message = conditions(name(*clusters, others=2_000))[FEDERATED]
    assert hits(STATUS_NAMES) == before + 1
    assert message.endswith(f"c19, {2_000 - STATUS_NAMES.value} more")
    assert len(message) < 300


def test_a_local_name_with_takeover_is_named_after_the_global_one():
    """Both hosts lead to the same clusters."""
    local = name("west", own=False, host="web.shop.svc.cluster.local")
    _, message = conditions(name("west"), local)[FEDERATED]
    assert message.startswith(f"{HOST}, web.shop.svc.cluster.local is served")


def test_conflicts_have_the_reasons_of_the_multi_cluster_services_api():
    """The first conflicting field determines the reason. The message describes all conflicts."""
    ports = made("DefinitionsDiffer", "spec.ports", "Conflict: ports")
    scope = made("DefinitionsDiffer", "metadata.labels[solo.io/service-scope]", "scope")
    by_type = conditions(name("west"), diagnostics=ports + scope)
    assert by_type[CONFLICT] == ("True, LabelsConflict", f"{scope[0].status_text} | {ports[0].status_text}")
    assert PROBLEM not in by_type
    assert conditions(name("west"), diagnostics=ports)[CONFLICT][0] == "True, PortConflict"


@pytest.mark.parametrize(
    ("idle", "rest"),
    [
        ({"idle": ("north",)}, "clusters east (this cluster), west; there is no usable endpoint in north"),
        ({"idle_here": True}, "clusters north, west; there is no usable endpoint in east (this cluster)"),
        (
            {"idle_here": True, "idle": ("north", "west")},
            "no cluster; there is no usable endpoint in east (this cluster), north, west",
        ),
    ],
)
def test_only_clusters_with_endpoints_are_said_to_serve(idle, rest):
    assert conditions(name("north", "west", **idle))[FEDERATED][1] == f"{HOST} is served by {rest}"
    _, ready, _ = export_conditions("east", [name("north", "west", host=EXPORTED, **idle)], {})
    assert ready.message == f"{EXPORTED} is served by {rest}"


def test_the_worst_obstacle_gives_the_reason_and_all_are_described_once():
    obstacles = made("HostNetwork", "f", "outside") + made("PeersDenied", "f", "no")
    by_type = conditions(name(obstacles=obstacles), diagnostics=obstacles)
    assert by_type[REACHABLE] == ("False, OutsideMesh", " | ".join(each.status_text for each in obstacles))
    assert PROBLEM not in by_type


def test_every_obstacle_has_an_event():
    assert {(REACHABLE, each.reason) for each in AREAS[ReachProblem]} <= set(TRANSITION_REASONS)


def test_a_service_that_only_other_clusters_serve_is_reachable():
    elsewhere = name("west", called=("west",), obstacles=made("OnlyElsewhere", "f", "m"))
    assert conditions(elsewhere)[REACHABLE][0] == "True, OnlyElsewhere"


def test_a_refused_takeover_has_its_own_condition():
    problem = made("TakeoverHeadless", "metadata.labels[solo.io/service-takeover]", "why")
    by_type = conditions(name("west"), diagnostics=problem)
    assert by_type[TAKEOVER] == ("False, Refused", "why; mend it [error TakeoverHeadless]")
    assert PROBLEM not in by_type


def test_all_other_warnings_are_a_problem():
    by_type = conditions(diagnostics=made("OnlyTcpCrosses", "spec.ports", "m"))
    assert {type_: state for type_, (state, _) in by_type.items()} == {PROBLEM: "True, NotAsMeant"}


EXPORTED = "web.shop.svc.clusterset.local"
VALID = {"Valid": "True, Valid"}
READY = VALID | {"Ready": "True, Exported"}


@pytest.mark.parametrize(
    ("hosts", "problem", "expected"),
    [
        ([EXPORTED, HOST], "", READY | {"Conflict": "False, NoConflicts"}),
        ([EXPORTED], "DefinitionsDiffer", READY | {"Conflict": "True, TypeConflict"}),
        ([HOST], "", VALID | {"Ready": "False, Pending"}),
        ([], "ExportOverruled", VALID | {"Ready": "False, Failed"}),
        ([], "NoService", {"Valid": "False, NoService", "Ready": "False, Failed"}),
        ([], "InvalidServiceType", {"Valid": "False, InvalidServiceType", "Ready": "False, Failed"}),
    ],
)
def test_a_service_export_has_the_conditions_of_the_standard(hosts, problem, expected):
    diagnostics = made(problem, "spec.clusterIP", "m") if problem else []
    listed = export_conditions("east", [name("west", host=host) for host in hosts], diagnostics)
    assert {each.type: f"{each.status}, {each.reason}" for each in listed} == expected
