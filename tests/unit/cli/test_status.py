"""`peerd status`: the verdict, its exit code, and the peers' versions."""

import pytest
from msgspec.structs import replace

from peerd.model.service_details import DETAILS
from peerd.operate.check.control_planes import writer
from peerd.operate.check.facts import ClusterFacts, ReplicaFacts
from peerd.status.conditions import CONNECTED, DATA_PLANE
from peerd.status.service_conditions import FEDERATED, REACHABLE, ROUTED
from tests.support.builders.checked_facts import (
    HOURS_AGO,
    NOW,
    SECONDS_AGO,
    cluster,
    condition,
    dial,
    from_helm,
    mesh,
    metadata,
    one,
    overview,
    peer_row,
    pod,
    probe,
    replica,
)
from tests.support.rigs.newcomer import status_of


def east_with(**peers):
    rows = [peer_row(f"istio-system/{name}", name, **fields) for name, fields in peers.items()]
    return cluster("east", *peers, replicas=(replica("east", *peers, peers=rows),))


def rows(result):
    return [" ".join(line.split()) for line in result.output.splitlines()]


def test_a_healthy_mesh_shows_each_peers_version_and_the_next_step():
    result = status_of(east_with(west={"version": "0.13.0"}, north={"version": "0.12.0"}, south={}))
    assert rows(result)[2:5] == [
        "west ok live 2 0.13.0 - -",
        "north ok live 2 0.12.0 - -",
        "south ok live 2 unknown - -",
    ]
    assert result.exit_code == 0
    assert "The mesh is well" in result.output
    assert "Next: kubectl label service" in result.output


def test_a_peers_context_tells_the_version_that_it_has_not_told_us():
    replicas = [
        replica("west", "east", overview=overview("west", version=told)) for told in ("0.12.0", "0.13.0")
    ]
    result = status_of(east_with(west={}), cluster("west", "east", replicas=tuple(replicas)))
    assert "west ok live 2 0.12.0 and 0.13.0 - -" in rows(result)


def test_a_link_shows_the_figures_of_its_worst_replica():
    told = {}, {"quality": {"roundTrip": 0.0312, "loss": 0.04}}, {"quality": {"roundTrip": 0.05, "loss": 0}}
    replicas = tuple(
        replica("east", "west", name=f"peerd-{n}", peers=[peer_row("istio-system/west", "west", **fields)])
        for n, fields in enumerate(told)
    )
    assert "west ok live 2 unknown 31 ms 4%" in rows(status_of(cluster("east", "west", replicas=replicas)))


@pytest.mark.provokes("PeerPathIsLossy")
@pytest.mark.parametrize("cause", ["", "timeout", "refused"])
def test_a_lossy_link_is_one_error_with_lucky_and_unlucky_dials_but_hides_no_closed_port(cause):
    east = cluster("east", "west")
    east.links[0].tree["status"]["conditions"][-1] = condition(DATA_PLANE, "False", reason="Lossy")
    dials = [dial("203.0.113.7:15008", cause and "tcp", cause, cause=cause)]
    east.replicas[0].probes["istio-system/west"] = probe(dials, dials)
    result, is_loss = status_of(east), cause != "refused"
    assert result.exit_code == 1
    assert ("loses packets" in result.output, "not well: 1 error" in result.output) == (is_loss, is_loss)


def test_a_large_broken_mesh_fits_one_screen_with_the_worst_first():
    well = {f"a{number}": {"version": "\x1b[2J" + "9" * 300} for number in range(30)}
    lost = {f"z{number}": {"state": "stale", "reason": "no route"} for number in range(7)}
    result = status_of(east_with(**well, **lost))
    assert result.exit_code == 1
    assert rows(result)[2].startswith("z0 error stale")
    assert len(rows(result)) <= 26
    assert max(map(len, rows(result))) < 200
    assert "\x1b" not in result.output
    assert "no route\n  fix: kubectl --context east" in result.output
    assert "The mesh is not well: 7 errors" in result.output


@pytest.mark.parametrize(
    "west",
    [
        ClusterFacts("west", NOW, problem="is forbidden"),
        cluster(
            "west", "east", replicas=(ReplicaFacts("istio-system", "p", problems={"peers": "is forbidden"}),)
        ),
    ],
)
def test_a_mesh_that_cannot_be_asked_is_not_called_well(west):
    result = status_of(cluster("east", "west"), west)
    assert result.exit_code == 3
    assert "west: is forbidden" in rows(result)
    assert "is well" not in result.output


@pytest.mark.parametrize(("mode", "command"), [("addon", "join"), ("standalone", "multicluster link")])
def test_a_lone_cluster_is_told_how_to_link_in_its_mode(mode, command):
    peerd = {
        "metadata": {"namespace": "istio-system"},
        "spec": {"containers": [{"args": ["--istiod-flags=right"]}]},
    }
    alone = replica("east", overview=overview("east", mode=mode))
    result = status_of(cluster("east", replicas=(alone,), peerd_deployments=(peerd,)))
    assert f"Next: peerd {command} --contexts east,OTHER" in result.output


def test_a_problem_of_all_clusters_is_shown_once_with_the_fix_for_each():
    off = ({"metadata": metadata("istio-cni-config", **from_helm("cni")), "data": {}},)
    pairs = ("east", "west"), ("west", "east")
    output = status_of(*(cluster(*pair, istio_cni_configuration=off) for pair in pairs)).output
    assert output.count("AMBIENT_DNS_CAPTURE") == 1
    assert [line.split()[8] for line in output.splitlines() if "fix: helm" in line] == ["east", "west"]
    assert "1 error, 0 warnings in 2 clusters" in output


def read_only(name, *others, renewed=SECONDS_AGO, holder="peerd-0", hidden=(), **objects):
    """Return a cluster as somebody sees it who may not open a port-forward, nor list what is *hidden*."""
    peerd = pod("peerd-0")
    peerd["spec"]["containers"][0]["args"] = ["--mode=addon", f"--cluster-id={name}"]
    lease = {"metadata": metadata("peerd-blue"), "spec": {"renewTime": renewed, "holderIdentity": holder}}
    refused = ReplicaFacts("istio-system", "peerd-0", problems={"overview": "pods/portforward is forbidden"})
    objects = {"peerd_pods": (peerd,), "leases": (lease,)} | objects
    facts = cluster(name, *others, replicas=(refused,), **objects)
    return replace(
        facts,
        context=f"to-{name}",
        objects={query: trees for query, trees in facts.objects.items() if query not in hidden},
        unknown=dict.fromkeys(hidden, "you lack the right"),
    )


def reviews(*more):
    conditions = [condition(FEDERATED), *more]
    return ({"metadata": metadata("reviews", "shop"), "status": {"conditions": conditions}},)


@pytest.mark.parametrize("hidden", [(), ("leases",), ("peerd pods",)])
def test_a_reader_gets_a_verdict_and_learns_what_was_not_checked(hidden):
    result = status_of(read_only("east", "west", hidden=hidden, services=reviews()))
    assert result.exit_code == 0, result.output
    assert rows(result)[2].startswith("west ok ")
    assert "The mesh is well: 0 errors, 0 warnings in 1 cluster." in rows(result)
    assert "pods/portforward is forbidden\nNot checked there: new connections to peers" in result.output
    assert all(f"Not read: {query}." in rows(result) for query in hidden)


@pytest.mark.parametrize(
    "facts",
    [
        {"renewed": HOURS_AGO},
        {"holder": ""},
        {"leases": ()},
        {"peerd_pods": (), "hidden": ("leases",)},
        {"peerd_pods": (pod("peerd-0", ready=False),), "hidden": ("leases",)},
        {"hidden": ("leases", "peerd pods")},
        {"hidden": ("services",)},
        {"hidden": ("gateways",)},
    ],
)
def test_good_conditions_do_not_count_unless_peerd_is_seen_to_run(facts):
    result = status_of(read_only("east", "west", **facts))
    assert result.exit_code in {1, 3}
    assert "Its conditions give no verdict" in result.output
    assert "west ok" not in " ".join(rows(result))


@pytest.mark.parametrize(
    ("changed", "code"),
    [
        (condition(CONNECTED, "False", "no route"), 1),
        (condition(DATA_PLANE, "False", "no route"), 1),
        (condition(DATA_PLANE, "Unknown", "no route"), 3),
    ],
)
def test_a_reader_sees_a_link_that_fails(changed, code):
    east = read_only("east", "west")
    east.links[0].tree["status"]["conditions"].append(changed)
    result = status_of(east)
    assert (result.exit_code, "no route" in result.output) == (code, True)


@pytest.mark.parametrize(("status", "reason", "code"), [("False", "NoWay", 1), ("True", "Moved", 0)])
def test_a_reader_sees_calls_that_fail_or_have_moved(status, reason, code):
    routed = condition(ROUTED, status, "west fails its probes", reason)
    result = status_of(read_only("east", "west", services=reviews(routed)))
    assert (result.exit_code, "west fails its probes" in result.output) == (code, True)
    assert "is well" not in result.output


IDLE = condition(REACHABLE, "False", "no running Pod matches the selector", "NoEndpoints")
SERVED = condition(REACHABLE, reason="InMesh")


@pytest.mark.provokes("LinkMissing")
def test_a_missing_link_is_named_where_a_service_needs_it():
    north = read_only("north", "east", services=reviews(IDLE))
    west = read_only("west", "east", services=reviews(SERVED))
    output = status_of(read_only("east", "west", "north"), west, north).output
    assert "WARNING north: Service shop/reviews has endpoints only in west, and north has no link" in output
    assert "fix: peerd join --contexts to-north,to-west --link-joined\n" in output
    assert "selector" not in output

    calls_west = condition(DETAILS, message='{"called": ["west"]}')
    hub = read_only("east", "west", "north", services=reviews(calls_west))
    assert "fix: peerd join --contexts to-north,west --link-joined\n" in status_of(hub, north).output


@pytest.mark.parametrize("in_north", [(), reviews(SERVED)])
def test_spokes_that_do_not_need_each_other_are_no_fault(in_north):
    spokes = (
        read_only("west", "east", services=reviews(SERVED)),
        read_only("north", "east", services=in_north),
    )
    assert "The mesh is well" in status_of(read_only("east", "west", "north"), *spokes).output


def test_no_link_is_advised_to_a_cluster_that_would_not_offer_the_service():
    (kept,) = reviews(SERVED)
    kept["metadata"]["annotations"] = {"peering.peerd.io/export-to": "east"}
    spokes = read_only("west", "east", services=(kept,)), read_only("north", "east", services=reviews(IDLE))
    assert "has no link" not in status_of(*spokes).output


@pytest.mark.parametrize("pods", [(), (pod("peerd-0", ready=False),)])
def test_without_a_ready_peerd_status_and_check_name_the_emergency_stop(pods):
    east = read_only("east", "west", renewed=HOURS_AGO, peerd_pods=pods)
    assert "emergency-stop.md" in status_of(east).output
    _, finding = one(writer(east, mesh(east)))
    assert ("emergency-stop.md" in finding.works, "are served" in finding.works) == (True, False)


@pytest.mark.parametrize(
    ("weight", "message", "shown"),
    [
        (100, "; it is drained: no new connections", "drained"),
        (75, "; it is drained by 75 %", "drained 75 %"),
    ],
)
def test_a_drained_peer_is_not_called_ok(weight, message, shown):
    unasked = read_only("east", "west")
    unasked.links[0].tree["status"]["conditions"].append(condition(CONNECTED, message=message))
    for east in (east_with(west={"draining": weight}), unasked):
        assert rows(status_of(east))[2].startswith(f"west {shown} ")
