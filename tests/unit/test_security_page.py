"""SECURITY.md agrees with this version: listeners, settings, roles, refusals and files."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest
import yaml

from peerd.identity.authentication import REFUSAL
from peerd.identity.authorisation import Role
from peerd.model.config import SETTINGS
from peerd.model.key import KEYS

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "SECURITY.md").read_text("utf-8")


@pytest.mark.parametrize("flag", sorted(set(re.findall(r"`--([a-z-]+)", PAGE))))
def test_every_setting_it_names_exists(flag):
    assert flag in {setting.name for setting in SETTINGS}


@pytest.mark.parametrize("listener", [setting.name for setting in SETTINGS if setting.kind == "address"])
def test_every_listener_is_in_the_threat_model(listener):
    assert f"| `--{listener}`" in PAGE


@pytest.mark.parametrize("role", Role, ids=lambda role: role.name)
def test_every_role_of_the_table_is_described(role):
    assert f"*{role.name.lower()}*" in PAGE


@pytest.mark.parametrize("path", sorted(set(re.findall(r"\]\(([^)#]+)\)|`((?:tests|peerd)/[\w/.]+)`", PAGE))))
def test_every_file_it_points_at_exists(path):
    assert (ROOT / (path[0] or path[1])).exists()


def test_the_text_of_a_refusal_and_the_annotation_are_the_real_ones():
    assert f"`{REFUSAL}`" in PAGE
    assert "`peering.peerd.io/issuer-sha256`" in PAGE
    assert "peering.peerd.io/issuer-sha256" in KEYS


CLAIMS = yaml.safe_load((ROOT / "tests/unit/security_claims.yaml").read_text("utf-8"))
TESTS = {name for tests in CLAIMS.values() if isinstance(tests, list) for name in tests}


def _statements():
    """Yield each list item, table row and paragraph."""
    for block in re.split(r"\n\s*\n", PAGE):
        if not block.startswith("#"):
            parts = block.splitlines()[2:] if block.startswith("|") else re.split(r"(?m)^- ", block)
            yield from filter(None, parts)


def test_each_statement_is_covered_by_a_test():
    ids = {text: re.findall(r"<!-- ([a-z0-9-]+) -->", text) for text in _statements()}
    assert [text for text, found in ids.items() if len(found) != 1] == [], "each statement needs one id"
    assert sorted(key for (key,) in ids.values()) == sorted(CLAIMS)
    assert [key for key, tests in CLAIMS.items() if not tests] == []


@cache
def _tests_of(path):
    tree = ast.parse((ROOT / path).read_text("utf-8"))
    functions = (ast.FunctionDef, ast.AsyncFunctionDef)
    return frozenset(node.name for node in tree.body if isinstance(node, functions))


@pytest.mark.parametrize("name", sorted(TESTS))
def test_every_test_that_a_statement_names_exists(name):
    path, _, function = name.partition("::")
    assert function in _tests_of(path)
