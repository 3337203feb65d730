"""Reads the log of a program that is still running."""

import json
from pathlib import Path
from typing import Any


def finished_text(log: Path) -> str:
    """Return the log without an unfinished last line. Envoy writes a line in several parts."""
    return log.read_text("utf-8", "replace").rpartition("\n")[0]


def json_lines(log: Path) -> list[dict[str, Any]]:
    """Return the finished lines that are JSON objects."""
    return [json.loads(line) for line in finished_text(log).split("\n") if line.startswith("{")]
