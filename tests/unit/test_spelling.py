"""Log events are spelt one way, and users' pages can be read without the decisions."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
LOGS = re.compile(r"(^|_)log\.(debug|info|warning|error|exception)$")
FOR_DEVELOPERS = {"decisions.md", "protocol.md", "wire-contract.md"}


def test_log_events_are_lower_case_words_with_underscores():
    sources = (path.read_text("utf-8") for path in (ROOT / "peerd").rglob("*.py"))
    events = {
        node.args[0].value
        for source in sources
        if "log." in source
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Call) and node.args and LOGS.search(ast.unparse(node.func))
        if isinstance(node.args[0], ast.Constant)
    }
    assert "peer_retry" in events
    assert {event for event in events if not re.fullmatch(r"[a-z0-9_]+", event)} == set()


def test_the_pages_for_users_cite_no_decision_numbers():
    pages = [ROOT / "README.md", ROOT / "SECURITY.md", *(ROOT / "docs").rglob("*.md")]
    citing = {page.name for page in pages if re.search(r"\bD\d+\b", page.read_text("utf-8"))}
    assert citing == FOR_DEVELOPERS
