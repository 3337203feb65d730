"""Log events are spelt one way."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
LOGS = re.compile(r"(^|_)log\.(debug|info|warning|error|exception)$")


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
