"""The severity that the page gives each state. Unknown states are never shown as good."""

import pathlib
import re

import msgspec
import pytest

from peerd.model.call_status import CallState
from peerd.model.diagnostic import Level
from peerd.model.federation import PeerInfo, PeerState
from peerd.model.problems.checks import CHECKS_PAGE
from peerd.model.resource import ADDRESS, DEBUG
from peerd.model.traffic import Pair
from peerd.observe.debug import CertificatesView, PublishingView
from peerd.observe.mesh import mesh
from peerd.observe.page import own_cluster, verdicts
from peerd.status.gateway_conditions import Path
from peerd.xds.connections import TypeView
from tests.support.builders.page_facts import DAY, NOW, certificate, name, peer, snapshot, stream

ROOT = pathlib.Path(__file__).parents[3]


def judge(view, path):
    return verdicts.peer(view, snapshot(paths={view.key: path}))


@pytest.mark.parametrize(
    ("view", "level", "word"),
    [
        (peer("w"), Level.OK, "live"),
        (peer("w", refused=(("shop/a", "no port"),)), Level.WARNING, "incomplete"),
        (peer("w", PeerState.SYNCING), Level.UNKNOWN, "syncing"),
        (peer("w", PeerState.CONNECTING), Level.UNKNOWN, "connecting"),
        (peer("w", PeerState.CONNECTING, "timed out"), Level.ERROR, "not connected"),
        (peer("w", PeerState.STALE), Level.ERROR, "stale"),
        (peer("w", PeerState.EXPIRED), Level.ERROR, "expired"),
        (peer("w", PeerState.REFUSED, "another root"), Level.ERROR, "refused"),
        (peer("w", PeerState.SELF), Level.INFO, "this cluster"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_connection_to_a_peer(view, level, word):
    (judged,) = judge(view, Path.REACHED)
    assert (judged.severity, judged.state) == (level, word)
    assert level < Level.WARNING or judged.message


def test_every_state_of_a_peer_is_judged():
    for state in PeerState:
        assert judge(peer("w", state), Path.REACHED)[0].state


@pytest.mark.parametrize(
    ("path", "words"),
    [
        (Path.REACHED, ["live"]),
        (Path.SAME_NETWORK, ["live"]),
        (Path.PROBING, ["checking", "live"]),
        (Path.UNKNOWN, ["no gateway", "live"]),
        (Path.UNREACHABLE, ["gateway silent", "live"]),
    ],
)
def test_path_to_the_endpoints_of_a_peer(path, words):
    assert [each.state for each in judge(peer("w"), path)] == words


def test_a_peer_without_services_needs_no_gateway():
    assert [each.state for each in judge(peer("w", services=0), Path.UNKNOWN)] == ["live"]


def test_draining_is_shown_and_no_problem():
    west = peer("w")
    remote = msgspec.structs.replace(west.remote, draining=75)
    live, draining = judge(msgspec.structs.replace(west, remote=remote), Path.REACHED)
    assert (live.state, draining.state, draining.severity) == ("live", "draining", Level.INFO)
    assert "75 %" in draining.message
    own = snapshot(info=PeerInfo("east", "east-net", "cluster.local", "lineage", draining=100))
    assert (
        dict(own_cluster.cluster_verdicts(own, mesh(own)))["Requests from other clusters"].state == "draining"
    )


def test_an_outdated_address_is_reported():
    west = peer("w")
    moved = msgspec.structs.replace(west.remote, outdated="the gateway is no longer at 203.0.113.7")
    drifted, live = judge(msgspec.structs.replace(west, remote=moved), Path.REACHED)
    assert (drifted.severity, drifted.state) == (Level.WARNING, "old address")
    assert "peerd multicluster link" in drifted.fix
    assert live.state == "live"


@pytest.mark.parametrize(
    ("state", "is_stale", "conflict", "level", "word"),
    [
        (None, False, "", Level.OK, "served"),
        (CallState.NO_ENDPOINTS, False, "", Level.WARNING, "not served"),
        (CallState.NOT_READY, False, "", Level.ERROR, "not ready"),
        (CallState.NO_PATH, True, "", Level.ERROR, "not reachable"),
        (CallState.LOSSY, False, "", Level.ERROR, "lossy"),
        (CallState.MOVED, False, "", Level.WARNING, "moved"),
        (CallState.CLOSED, False, "", Level.WARNING, "closed"),
        (None, True, "", Level.WARNING, "stale"),
        (None, False, "other ports", Level.ERROR, "conflict"),
    ],
)
def test_global_name(state, is_stale, conflict, level, word):
    judged = verdicts.served_name(name("a", ("west", 3, is_stale), conflict=conflict, state=state))[0]
    assert (judged.severity, judged.state) == (level, word)
    assert judged.fix or level < Level.WARNING


@pytest.mark.parametrize(
    ("view", "level", "word"),
    [
        (TypeView(ADDRESS, "a", NOW - 9, "a"), Level.OK, "in sync"),
        (TypeView(ADDRESS, "b", NOW - 1, "a"), Level.OK, "updating"),
        (TypeView(ADDRESS, "b", NOW - 60, "a"), Level.WARNING, "stale"),
        (TypeView(ADDRESS), Level.UNKNOWN, "not sent"),
        (TypeView(ADDRESS, "a", NOW, "a", error="bad"), Level.ERROR, "rejected"),
    ],
)
def test_client(view, level, word):
    judged = verdicts.client(stream("z", view, TypeView(DEBUG, "a", NOW, "a")), NOW)
    assert (judged.severity, judged.state) == (level, word)


@pytest.mark.parametrize(
    ("days", "lived", "level"),
    [(300, 400, Level.OK), (29, 400, Level.WARNING), (6, 400, Level.ERROR), (-1, 400, Level.ERROR)],
)
def test_certificates_are_renewed_in_time(days, lived, level):
    assert (
        own_cluster.expiry((certificate(300), certificate(days, lived=lived)), NOW, "certs").severity is level
    )
    assert own_cluster.expiry((certificate(3, lived=4),), NOW, "certs").severity is Level.OK
    assert own_cluster.expiry((), NOW, "certs").severity is Level.UNKNOWN


def test_an_old_root_is_a_warning_while_another_one_is_used():
    old, new = certificate(-1, key="old"), certificate(3000, key="new")
    for used, level in (("new", Level.WARNING), ("old", Level.ERROR), ("", Level.ERROR)):
        assert own_cluster.root_expiry(CertificatesView((), (old, new), used), NOW).severity is level


def test_a_cluster_without_a_writer_or_a_certificate_is_not_well():
    facts = snapshot(
        publishing=PublishingView(False, "", 3),
        certificates=CertificatesView(),
        withheld=2,
        withheld_for=("istio-system/west",),
        taken_at=NOW + DAY,
    )
    judged = {title: verdict.severity for title, verdict in own_cluster.cluster_verdicts(facts, mesh(facts))}
    assert judged == {
        "State": Level.OK,
        "Writes status": Level.ERROR,
        "CA certificate": Level.UNKNOWN,
        "Root certificates": Level.UNKNOWN,
        "Names": Level.WARNING,
    }
    assert own_cluster.writer(PublishingView(False, "peerd-1", 0)).state == "another replica"
    assert own_cluster.writer(None).severity is Level.INFO


def test_each_advice_leads_to_a_section_of_the_manual():
    sections = re.findall(r"^## (\w+)$", (ROOT / CHECKS_PAGE).read_text(), re.MULTILINE)
    source = "".join(pathlib.Path(module.__file__).read_text() for module in (verdicts, own_cluster))
    named = re.findall(r'see\(\s*"(\w+)"', source)
    assert set() < set(named) <= set(sections)


@pytest.mark.parametrize(
    ("opened", "failed", "level", "word"),
    [
        (0, 0, Level.INFO, "idle"),
        (100, 4, Level.OK, "works"),
        (100, 5, Level.WARNING, "5% fail"),
        (1, 1, Level.WARNING, "100% fail"),
        (20, 10, Level.ERROR, "50% fail"),
        (20, None, Level.UNKNOWN, "unknown"),
    ],
)
def test_failed_connections_between_clusters_are_an_error_if_they_are_many(opened, failed, level, word):
    counted = Pair("east", "west", "source", opened, failed, reasons={"CONNECT_FAILURE": failed or 0})
    verdict = verdicts.pair(counted)
    assert (verdict.severity, verdict.state) == (level, word)
