"""Ends a run with one line that says which tests were skipped, and why.

Both runs of pytest in `make test` add to the file in `$PEERD_TEST_SKIPS`. make then runs this module.
PYTEST_DONT_REWRITE: helpers import it before pytest loads it.
"""

import os
from collections import Counter
from pathlib import Path

import pytest

from tests.support.go_build import EVERYTHING

_FILE = "PEERD_TEST_SKIPS"


def cannot_run(reason):
    """Skip a test that lacks a program. In CI, fail it."""
    (pytest.fail if os.environ.get(EVERYTHING) else pytest.skip)(reason)


def summary(reasons):
    groups = "; ".join(f"{count} ({reason})" for reason, count in Counter(reasons).most_common())
    return f"Skipped tests: {groups or 'none'}"


def pytest_unconfigure(config):
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or hasattr(config, "workerinput"):
        return
    reports = reporter.stats.get("skipped", ())
    reasons = [" ".join(each.longrepr[2].removeprefix("Skipped: ").split()) for each in reports]
    if path := os.environ.get(_FILE):
        with Path(path).open("a") as file:
            file.writelines(f"{each}\n" for each in reasons)
    elif reasons:
        reporter.write_line(summary(reasons))


if __name__ == "__main__":
    print(summary(Path(os.environ[_FILE]).read_text().splitlines()))
