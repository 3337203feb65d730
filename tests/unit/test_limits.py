"""Each limit is used by the code and reached in a test."""

import re
from pathlib import Path

import pytest

from peerd import limits

ROOT = Path(__file__).parents[2]
NAMES = [name for name, value in vars(limits).items() if isinstance(value, limits.Limit)]


def constants(folder):
    for path in (ROOT / folder).rglob("*.py"):
        if path != Path(limits.__file__):
            yield from re.findall(r"\b[A-Z][A-Z_0-9]+\b", path.read_text("utf-8"))


CODE, TESTS = set(constants("peerd")), set(constants("tests"))


@pytest.mark.parametrize("name", NAMES)
def test_limit_is_used_and_tested(name):
    assert name in CODE
    assert name in TESTS


def test_each_limit_is_in_one_of_the_two_lists():
    listed = [limit.name for limit in (*limits.LIMITS, *limits.GATEWAY_LIMITS)]
    assert sorted(listed) == sorted(getattr(limits, name).name for name in NAMES)
    assert len(set(listed)) == len(listed)
