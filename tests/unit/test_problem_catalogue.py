"""The rules for all problems. tests/support/problems.py checks how each provoked problem is shown."""

import re
from pathlib import Path
from typing import get_args

import pytest

from peerd.model.federation import PeerState
from peerd.model.problems.catalogue import AREAS, PROBLEMS
from peerd.observe.page import verdicts
from peerd.operate.check.dials import dial_findings
from peerd.operate.check.links import peers
from peerd.status.gateway_conditions import Path as Way
from peerd.status.gateway_conditions import PeerFacts, _connected
from tests.support.builders import page_facts
from tests.support.builders.checked_facts import cluster, condition, mesh, one, peer_row, replica

ROOT = Path(__file__).parents[2]


def test_each_problem_has_a_test_that_provokes_it():
    texts = (path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    # A file may also make its markers from a table of codes.
    marks = (
        text if re.search(r"provokes\(code", text) else re.findall(r"provokes\([^)]*", text) for text in texts
    )
    assert set(PROBLEMS) - set(re.findall(r'"(\w+)"', str([*marks]))) == set()


def test_codes_are_unique_and_each_variable_has_a_type():
    assert len(PROBLEMS) == sum(map(len, AREAS.values()))
    for code, problem in PROBLEMS.items():
        assert len(get_args(vars(problem)["__orig_class__"])) == len(problem.variables), code


def test_the_reference_has_a_sentence_and_a_fix_for_each_problem():
    page = re.sub("‹.*?›", "…", (ROOT / "docs/reference/problems.md").read_text("utf-8"))
    entries = re.findall(r"(?m)</a>`(\w+)` \(\w+\): (.+)\. \*\*Fix:\*\* (.+)\.$", page)
    assert {code for code, _, _ in entries} == set(PROBLEMS)
    word, verb = re.compile(r"[A-Za-z]\S*"), re.compile(r"(is|are|was|has|have|does|cannot|needs|asks)\b")
    assert [code for code, text, _ in entries if verb.match(text)] == [], "add a `subject`"
    assert [code for code, text, _ in entries if len(word.findall(text)) < 4] == [], "add `means`"
    assert [code for code, _, fix in entries if len(word.findall(fix)) < 2] == [], "add a `remedy`"


def test_only_the_catalogue_makes_problems():
    makers = [path.name for path in (ROOT / "peerd").rglob("*.py") if "Diagnostic(" in path.read_text()]
    assert sorted(makers) == ["base.py", "diagnostic.py"]


@pytest.mark.provokes("PeerUnreachable", "PeerStale", "PeerExpired", "PeerRefused")
@pytest.mark.parametrize("state", ["connecting", "stale", "expired", "refused"])
def test_status_dashboard_and_check_judge_a_lost_peer_alike(state):
    rows = [peer_row("istio-system/west", "west", state, reason="why")]
    east = cluster("east", "west", replicas=(replica("east", peers=rows),))
    _, checked = one(peers(east, mesh(east)))
    (shown,) = verdicts.peer(page_facts.peer("west", PeerState(state), "why"), page_facts.HEALTHY)
    status = _connected(PeerFacts(PeerState(state), error="why")).message
    assert status.endswith(f"[{checked.severity.value} {checked.code}]")
    assert shown.severity is checked.severity
    assert checked.code in shown.message
    assert f"; {shown.fix} [" in status


@pytest.mark.parametrize(
    "way", [Way.WORKLOADS_UNREACHABLE, Way.GATEWAY_NEEDED, Way.RECOVERING, Way.LOSSY, Way.UNREACHABLE]
)
@pytest.mark.parametrize("is_written", [True, False], ids=["by the condition", "before the condition"])
def test_dashboard_and_check_judge_a_fault_that_no_dial_sees_alike(way, is_written):
    east, west = cluster("east", "west"), page_facts.peer("west")
    if way is Way.UNREACHABLE:  # on a flat network
        east.replicas[0].probes["istio-system/west"]["dataPlane"] = None
    if is_written:
        status = east.links[0].tree["status"]["conditions"]
        status[-1] = condition(status[-1]["type"], "False", reason=way.value[0])
    else:
        east.replicas[0].pages["peers"][0]["dataPlaneReason"] = way.value[0]
    _, checked = one(dial_findings(east, mesh(east), "dataPlane"))
    shown = verdicts.peer(west, page_facts.snapshot(paths={west.key: way}))[0]
    assert (shown.severity, shown.fix) == (checked.severity, checked.fix)
    assert checked.code in shown.message
