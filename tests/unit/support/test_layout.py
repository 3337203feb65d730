"""The rules of CONTRIBUTING for the tests' own files."""

import re
from pathlib import Path

TESTS = Path(__file__).parents[2]


def test_no_file_imports_from_a_test_module():
    """pytest would run such a module twice. Move what is shared into tests/support, or next to its users."""
    pattern = re.compile(r"^\s*(from|import) tests\.(?!real).*\btest_", re.MULTILINE)
    assert [path for path in TESTS.rglob("*.py") if pattern.search(path.read_text())] == []
