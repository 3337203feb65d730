"""Checks of gateways and links: every valid set-up passes, and each finding names the object and a fix."""

import msgspec
import pytest

from peerd.model.diagnostic import Level
from peerd.model.problems.links import LinkProblem
from peerd.operate.check import links
from peerd.operate.check.catalogue import CHECKS
from peerd.operate.check.facts import with_gateway_owners
from peerd.status.service_conditions import FEDERATED
from tests.support.builders.checked_facts import (
    HOURS_AGO,
    SECONDS_AGO,
    checked,
    cluster,
    condition,
    dial,
    east_west,
    link,
    mesh,
    metadata,
    one,
    overview,
    peer_row,
    probe,
    problems,
    replica,
)
from tests.support.reported import Reported
from tests.support.wording import says

REFUSED = dial("203.0.113.7:15012", "tcp", "Connection refused")


def lines(check, here, *others, precheck=False):
    return list(check(here, mesh(here, *others, precheck=precheck)))


def all_lines(here, *others):
    return [line for check in CHECKS for line in check.run(here, mesh(here, *others))]


def test_linked_clusters_are_fine():
    east, west = cluster("east", "west"), cluster("west", "east")
    assert problems(all_lines(east, west) + all_lines(west, east)) == []
    (line,) = lines(links.peers, east, west)
    (finding,) = line.findings
    assert says(finding.message, "check.connected", "west", "203.0.113.7")


@pytest.mark.provokes("PeerDisconnected")
def test_a_lost_peer_is_named_with_reason_age_and_what_stays():
    rows = [peer_row("istio-system/west", "west", "stale", reason="no heartbeat for 45 seconds")]
    lost = replica("east", peers=rows)
    lost.probes["istio-system/west"] = probe([REFUSED])
    here = cluster("east", "west", replicas=(lost,))
    (line,) = lines(links.peers, here)
    (finding,) = line.findings
    assert says(line.text, "check.not-connected", 1, 1)
    assert finding == Reported("PeerStale", "west", "203.0.113.7")
    assert (finding.object, finding.since) == ("Gateway/istio-system/west", HOURS_AGO)
    assert finding.reason == rows[0]["reason"]
    assert says(finding.works, "check.imports-kept", 2, "west")
    assert "203.0.113.7:15012" in finding.fix


def test_a_peer_must_be_connected_on_every_replica():
    """Otherwise the ztunnels of the disconnected replica would miss the peer's changes."""
    rows = [peer_row("istio-system/west", "west", "connecting", reason="no route to host")]
    broken = replica("east", name="peerd-1", peers=rows)
    here = cluster("east", "west", replicas=(replica("east", "west"), broken))
    _, problem = one(lines(links.peers, here))
    assert (problem.severity, problem.reason) == (Level.ERROR, f"Pod peerd-1: {rows[0]['reason']}")


def test_without_peerds_pages_the_conditions_count():
    """The debug pages cannot be read if peerd is release 0.1.0, or if the user has no rights on Pods."""
    here = msgspec.structs.replace(cluster("east", "west"), replicas=(), unknown={"peerd": "no right"})
    assert {each.severity for each in problems(all_lines(here))} == {Level.UNKNOWN}
    _, unsure = one(lines(links.peers, here))  # a good status may be outdated if peerd has stopped
    assert (unsure.severity, unsure.reason) == (Level.UNKNOWN, "no right")
    lost = link("west", "west")
    lost["status"]["conditions"][1] = condition("gloo.solo.io/PeerConnected", "False", "no heartbeat")
    here.objects["gateways"] = (lost,)
    _, problem = one(lines(links.peers, here))
    assert (problem.severity, problem.reason, problem.works) == (
        Level.ERROR,
        "no heartbeat",
        "imported services stay",
    )


@pytest.mark.parametrize(
    ("step", "reason", "cause", "part_of_fix"),
    [
        ("name", "cannot be resolved", "other", "peerd multicluster link --from east --to west"),
        ("tcp", "Connection refused", "refused", "kubectl --context west describe service istio-eastwest"),
        ("tls", "its certificate is refused", "bad-certificate", "peerd certs verify"),
        ("identity", "expected spiffe://…", "other", "peerd multicluster link --from east --to west"),
        (
            "answer",
            "it refuses our certificate (unknown ca)",
            "our-root-unknown",
            "trust the root of this cluster",
        ),
    ],
)
@pytest.mark.provokes("AllDialsFail")
def test_each_step_of_a_dial_has_its_fix(step, reason, cause, part_of_fix):
    peerd = replica("east", "west")
    peerd.probes["istio-system/west"] = probe([dial("203.0.113.7:15012", step, reason, cause=cause)])
    east, west = cluster("east", "west", replicas=(peerd,)), cluster("west", "east")
    _, problem = one(lines(links.control, east, west))
    assert problem.severity is Level.ERROR
    assert problem.reason.endswith(f"{step}: {reason}")
    assert part_of_fix in problem.fix
    assert problems(lines(links.data, east, west)) == []


@pytest.mark.provokes("SomeDialsFail")
def test_one_dead_address_of_several_is_a_warning():
    peerd = replica("east", "west")
    peerd.probes["istio-system/west"] = probe(
        data=[dial("203.0.113.7:15008"), dial("203.0.113.8:15008", "tcp", "x")]
    )
    _, problem = one(lines(links.data, cluster("east", "west", replicas=(peerd,))))
    assert (problem.severity, "203.0.113.8:15008" in problem.message) == (Level.WARNING, True)


def test_clusters_on_one_network_need_no_gateway():
    peerd = replica("east", "west")
    peerd.probes["istio-system/west"] = {"controlPlane": [dial("203.0.113.7:15012")], "dataPlane": None}
    assert problems(lines(links.data, cluster("east", "west", replicas=(peerd,)))) == []


@pytest.mark.provokes("LinkIsOneWay")
def test_a_link_in_one_direction_is_a_warning_if_the_other_cluster_shares_something():
    east, west = cluster("east", "west"), cluster("west")
    assert problems(lines(links.peers, west, east)) == []
    shared = {"metadata": metadata("a", "shop"), "status": {"conditions": [condition(FEDERATED)]}}
    east = cluster("east", "west", services=(shared,))
    _, problem = one(lines(links.peers, west, east))
    assert (problem.severity, problem.fix) == (Level.WARNING, "peerd multicluster link --from west --to east")
    assert "shop/a" in problem.reason


@pytest.mark.provokes("GatewayNotReady")
def test_a_gateway_without_an_address_is_an_error_and_a_node_port_is_fine():
    lost = east_west("east")
    lost["status"] = {"conditions": [condition("Programmed", "False", "its Service has no address yet")]}
    _, problem = one(lines(links.gateway, cluster("east", gateways=(lost,))))
    assert (problem.object, problem.reason) == (
        "Gateway/istio-system/istio-eastwest",
        "its Service has no address yet",
    )
    nodes = east_west("east", **{"peering.solo.io/data-plane-service-type": "nodeport"})
    gateway_address = {"type": "IPAddress", "value": "10.0.0.1", "port": 31008, "controlPort": 31012}
    page = overview("east", gateway={"namespace": "istio-system", "addresses": [gateway_address]})
    here = cluster("east", gateways=(nodes,), replicas=(replica("east", overview=page),))
    (line,) = lines(links.gateway, here)
    assert line.findings[0].message == "istio-system/istio-eastwest available at 10.0.0.1:31008"


@pytest.mark.provokes("NoGateway")
def test_a_cluster_without_a_gateway_is_fine_unless_it_is_to_be_linked():
    here = cluster("east", gateways=())
    assert problems(lines(links.gateway, here)) == []
    _, problem = one(lines(links.gateway, here, precheck=True))
    assert (problem.severity, problem.fix) == (Level.WARNING, "peerd multicluster expose --context east")


def test_a_link_with_an_old_address_is_a_warning_with_the_command_that_corrects_it():
    outdated = LinkProblem.LinkOutdated("Gateway/istio-system/west", "spec.addresses", "moved", "fix")
    _, problem = one(checked("drift", outdated))
    assert (problem.severity, problem.field) == (Level.WARNING, "spec.addresses")
    assert problem.fix == "peerd multicluster link --from east --to west"


def test_a_peer_whose_services_are_still_being_read_is_not_known_yet():
    rows = [peer_row("istio-system/west", "west", "syncing")]
    here = cluster("east", "west", replicas=(replica("east", "west", peers=rows),))
    _, problem = one(lines(links.peers, here))
    assert problem.severity is Level.UNKNOWN
    assert says(problem.reason, "check.still-syncing")


@pytest.mark.provokes("ImportsRefused")
def test_refused_resources_of_a_connected_peer_are_a_warning():
    rows = [peer_row("istio-system/west", "west", refused={"shop/a": "a port is named twice"})]
    here = cluster("east", "west", replicas=(replica("east", "west", peers=rows),))
    _, problem = one(lines(links.peers, here))
    assert (problem.severity, problem.reason) == (Level.WARNING, "shop/a: a port is named twice")


@pytest.mark.parametrize(
    ("since", "dialled", "level"),
    [
        (SECONDS_AGO, dial("203.0.113.7:15012"), Level.WARNING),
        (HOURS_AGO, dial("203.0.113.7:15012"), Level.ERROR),
        (SECONDS_AGO, REFUSED, Level.ERROR),
    ],
)
@pytest.mark.provokes("PeerReconnecting")
def test_a_connection_that_is_being_made_again_is_no_error(since, dialled, level):
    rows = [peer_row("istio-system/west", "west", "connecting", since=since)]
    lost = replica("east", peers=rows)
    lost.probes["istio-system/west"] = probe([dialled])
    assert one(lines(links.peers, cluster("east", "west", replicas=(lost,))))[1].severity is level


@pytest.mark.provokes("PeerHasBrokenLinks")
def test_clusters_that_were_not_asked_are_checked_by_their_shared_views():
    def row(name, *peers, heard=True, known_by="", shown=True):
        broken = [
            {"cluster": each, "state": state, "since": SECONDS_AGO, "reason": "no route"}
            for each, state in peers
            if state != "live"
        ]
        return {
            "cluster": name,
            "state": "live",
            "knownBy": known_by,
            "heard": heard,
            "unknownSince": "" if heard else HOURS_AGO,
            "shown": shown,
            "live": [each for each, state in peers if state == "live"],
            "broken": broken,
            "more": 0,
        }

    rows = [
        row("east"),
        row("west", ("far", "refused")),
        row("north", ("east", "live")),
        row("south", ("east", "stale")),
        row("lost", heard=False),
        row("far", heard=False, known_by="north", shown=False),
        row("old", shown=False),
    ]
    here = cluster("east", "west", replicas=(replica("east", "west", mesh=rows),))
    (line,) = lines(links.other_clusters, here, cluster("west", "east"))
    assert [(each.severity, each.message.split()[0]) for each in line.findings] == [
        (Level.INFO, "far"),
        (Level.UNKNOWN, "lost:"),
        (Level.OK, "north:"),
        (Level.WARNING, "south:"),
    ]
    pages = ([row("north")], [row("north", heard=False)])
    both = cluster("east", "west", replicas=tuple(replica("east", "west", mesh=page) for page in pages))
    (line,) = lines(links.other_clusters, both)
    assert line.level is Level.OK, "one connected replica is enough"
    (line,) = lines(links.other_clusters, cluster("east", "west"))
    assert line.level is Level.INFO, "no replica has the page"


@pytest.mark.provokes("NoAddressToDial")
def test_a_link_without_a_gateway_address_is_an_error():
    east = cluster("east", "west")
    east.replicas[0].probes["istio-system/west"]["dataPlane"] = []
    assert one(lines(links.data, east))[1].code == "NoAddressToDial"


def test_node_ports_that_no_peer_learns_are_not_shown_with_the_addresses_of_another_gateway():
    nodes = east_west("east", **{"peering.solo.io/data-plane-service-type": "nodeport"})
    gateway_address = {"type": "IPAddress", "value": "203.0.113.9", "port": 15008, "controlPort": 15012}
    page = overview("east", gateway={"namespace": "istio-eastwest", "addresses": [gateway_address]})
    here = cluster("east", gateways=(nodes,), replicas=(replica("east", overview=page),))
    _, finding = one(lines(links.gateway, here))
    assert (finding.code, finding.severity) == ("GatewayNotReady", Level.WARNING)
    assert "istio-eastwest is older" in finding.message


@pytest.mark.parametrize(("others", "found"), [(["west"], "west"), (["west", "north"], ""), ([], "")])
def test_a_link_without_a_label_leads_to_the_one_cluster_that_has_its_address(others, found):
    here = cluster("east", gateways=(link("written", address="203.0.113.9"),))
    here, *_ = with_gateway_owners([here, *map(cluster, others)])
    assert [each.cluster for each in here.links] == [found]
