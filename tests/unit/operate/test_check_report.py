"""The report's formats: for scripts, as text when there is no terminal, and as Linkerd-style JSON."""

import re
from pathlib import Path

from peerd.model.diagnostic import Level
from peerd.operate.check import report
from peerd.operate.check.catalogue import CHECKS, IDS, MESH_CHECKS
from peerd.operate.check.facts import ClusterFacts
from peerd.operate.pages import Page
from tests.support.builders.checked_facts import NOW, cluster, mesh, peer_row, pod, replica

LOST = replica("east", peers=[peer_row("istio-system/west", "west", "stale", reason="no heartbeat")])
BROKEN = cluster("east", "west", replicas=(LOST,))


def test_the_report_keeps_the_lines_that_scripts_match():
    lines = list(report.text(report.run(mesh(BROKEN), IDS), symbols=True))
    assert lines[0] == "=== Cluster: east ==="
    assert "❌ Peers Check: not connected to 1 of 1 peers" in lines
    assert "     ❌ Disconnected from west (address: 203.0.113.7)" in lines
    assert "     more: docs/reference/checks.md#peers" in lines
    assert lines[-1].startswith("1 error, 0 warnings")


def test_a_report_decodes_each_page_once(monkeypatch):
    decoded, decode = [], Page.decode
    monkeypatch.setattr(Page, "decode", lambda page, tree: decoded.append(page.name) or decode(page, tree))
    report.run(mesh(cluster("east", "west")), IDS)
    assert decoded.count("diagnostics") == decoded.count("peers") == 1


def test_without_a_terminal_words_replace_symbols():
    lines = list(report.text(report.run(mesh(BROKEN), IDS), symbols=False))
    assert all(line.isascii() for line in lines)
    assert "ERROR Peers Check: not connected to 1 of 1 peers" in lines


def test_the_short_report_has_only_the_total_if_all_is_fine():
    checked = report.run(mesh(cluster("east", "west"), cluster("west", "east")), IDS)
    assert list(report.text(checked, symbols=True, short=True)) == ["0 errors, 0 warnings in 2 clusters"]


def test_json_has_linkerds_fields_and_says_what_to_do():
    tree = report.tree(report.run(mesh(BROKEN), ["peers"]))
    assert (tree["success"], tree["clusters"]) == (False, ["east"])
    (category,) = tree["categories"]
    (check,) = category["checks"]
    assert category["categoryName"] == "east"
    assert (check["id"], check["description"], check["result"]) == ("peers", "Peers Check", "error")
    assert check["error"] == "Disconnected from west (address: 203.0.113.7); no heartbeat"
    assert check["hint"] == "docs/reference/checks.md#peers"
    assert {"object", "since", "works", "fix"} <= check.keys()


def test_a_cluster_that_cannot_be_asked_is_no_error_and_no_success():
    run = report.run(mesh(cluster("east"), ClusterFacts("west", NOW, problem="no route to host")), IDS)
    assert (run.count(Level.ERROR), run.not_asked, report.tree(run)["success"]) == (0, True, False)
    assert "❔ the cluster could not be reached: no route to host" in report.text(run, symbols=True)


def test_a_precheck_leaves_out_what_needs_links():
    ids = {
        each["id"]
        for each in report.tree(report.run(mesh(BROKEN, precheck=True), IDS))["categories"][0]["checks"]
    }
    assert ids.isdisjoint({"peers", "control", "data"})
    assert "pods" in ids


def test_each_check_has_its_section_in_the_docs():
    page = (Path(__file__).parents[3] / report.CHECKS_PAGE).read_text("utf-8")
    assert re.findall(r"^## (.+)$", page, re.MULTILINE) == [each.id for each in (*CHECKS, *MESH_CHECKS)]


def sections(*clusters, **options):
    """Return the lines below each heading."""
    text = "\n".join(report.text(report.run(mesh(*clusters), IDS), symbols=False, **options))
    return dict(re.findall(r"=== (.+?) ===\n(.*?)\n\n", text, re.DOTALL))


def test_what_holds_for_all_clusters_is_said_once_except_in_json_and_with_verbose():
    pair = cluster("east", "west"), cluster("west", "east")
    found = sections(*pair)
    assert [name for name, text in found.items() if "License Check" in text] == ["All clusters"]
    assert "Connected to west" in found["Cluster: east"]
    assert "License Check" in sections(*pair, verbose=True)["Cluster: west"]
    east, west, _ = report.tree(report.run(mesh(*pair), IDS))["categories"]
    assert all("licence" in {check["id"] for check in each["checks"]} for each in (east, west))


def test_each_problem_stands_under_exactly_the_clusters_that_have_it():
    def with_unready(name, *pods):
        return cluster(name, ztunnel_pods=tuple(pod(each, ready=False) for each in pods))

    clusters = with_unready("east", "a", "b", "c"), with_unready("west", "a", "b"), with_unready("north", "a")
    found = sections(*clusters, short=True)
    assert {name: re.findall(r"(\w) is not ready", text) for name, text in found.items()} == {
        "Cluster: east": ["c"],
        "Clusters: east, west": ["b"],
        "All clusters": ["a"],
    }
    assert re.findall(r"fix: kubectl --context (\w+)", found["Clusters: east, west"]) == ["east", "west"]
