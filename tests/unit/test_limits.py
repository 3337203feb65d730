"""Each limit is used by the code and reached in a test."""

import re
from pathlib import Path

import pytest

from peerd import limits

ROOT = Path(__file__).parents[2]
NAMES = [name for name, value in vars(limits).items() if isinstance(value, limits.Limit)]


def used_in(folder):
    """Return the names that code reads. Comments and imports do not count."""
    texts = (
        path.read_text("utf-8") for path in (ROOT / folder).rglob("*.py") if path != Path(limits.__file__)
    )
    code = (re.sub(r"(?m)(?:^|\s)# .*|^from \S+ import (?:\([^)]*\)|.*)", "", text) for text in texts)
    return {name for text in code for name in re.findall(r"\b[A-Z][A-Z_0-9]+\b", text)}


@pytest.mark.parametrize("folder", ["peerd", "tests"])
def test_each_limit_is_used_and_tested(folder):
    assert set(NAMES) - used_in(folder) == set()


def test_each_limit_has_a_name_of_its_own():
    listed = [getattr(limits, name).name for name in NAMES]
    assert len(set(listed)) == len(listed)
