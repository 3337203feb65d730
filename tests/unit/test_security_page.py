"""SECURITY.md and the threat model agree with this version, and name a test for each rule."""

import ast
import re
from collections import Counter
from functools import cache
from pathlib import Path

import yaml

from peerd.identity.authentication import REFUSAL
from peerd.identity.authorisation import Role
from peerd.model.config import SETTINGS
from peerd.model.key import KEYS
from peerd.operate.check.istio_releases import BULLETIN

ROOT = Path(__file__).parents[2]
MODEL = (ROOT / "docs/reference/threat-model.md").read_text("utf-8")
_PAGE = (ROOT / "SECURITY.md").read_text("utf-8")
_HEAD, WORST, _PROMISES, *_OTHERS = re.split(r"(?m)^(?=## )", _PAGE)
PROMISES, WEAKNESSES = _HEAD + _PROMISES, "".join((WORST, *_OTHERS))
BOTH = MODEL + PROMISES + WEAKNESSES
ID = re.compile(r"<!-- ([a-z0-9-]+) -->")


def test_every_setting_and_file_that_it_names_exists():
    """The build of the site checks the links."""
    assert set(re.findall(r"`--([a-z-]+)", BOTH)) <= {setting.name for setting in SETTINGS}
    assert [
        path for path in re.findall(r"`((?:tests|peerd)/[\w/.]+)`", BOTH) if not (ROOT / path).exists()
    ] == []


def test_every_listener_and_role_is_in_the_threat_model():
    listeners = [f"| `--{setting.name}`" for setting in SETTINGS if setting.kind == "address"]
    roles = [f"*{role.name.lower()}*" for role in Role]
    assert [text for text in (*listeners, *roles) if text not in MODEL] == []


def test_the_text_of_a_refusal_and_the_annotation_are_the_real_ones():
    assert f"`{REFUSAL}`" in MODEL
    assert "`peering.peerd.io/issuer-sha256`" in MODEL
    assert "peering.peerd.io/issuer-sha256" in KEYS


CLAIMS = yaml.safe_load((ROOT / "tests/unit/security_claims.yaml").read_text("utf-8"))
TESTS = {name for tests in CLAIMS.values() if isinstance(tests, list) for name in tests}


def _statements(page):
    """Yield each list item, table row and paragraph."""
    for block in re.split(r"\n\s*\n", page):
        if not block.startswith("#"):
            parts = block.splitlines()[2:] if block.startswith("|") else re.split(r"(?m)^- ", block)
            yield from filter(None, parts)


def test_each_statement_is_covered_by_a_test():
    statements = [*_statements(MODEL), *_statements(PROMISES)]
    assert [text for text in statements if len(ID.findall(text)) != 1] == [], "each statement needs one id"
    assert [key for key, count in Counter(ID.findall(MODEL + WEAKNESSES)).items() if count > 1] == []
    assert set(ID.findall(BOTH)) == set(CLAIMS)
    assert [key for key, tests in CLAIMS.items() if not tests] == []


def test_each_promise_is_a_tested_rule_of_the_threat_model():
    tested = {key for key in ID.findall(MODEL) if isinstance(CLAIMS[key], list)}
    promised = set(ID.findall(PROMISES.partition("\n- ")[2]))
    assert promised
    assert promised <= tested


def test_all_that_is_not_protected_stands_among_the_known_weaknesses():
    gaps = {key for key, reason in CLAIMS.items() if reason == "says what is not protected"}
    assert set(ID.findall(WEAKNESSES)) == gaps


@cache
def _tests_of(path):
    tree = ast.parse((ROOT / path).read_text("utf-8"))
    functions = (ast.FunctionDef, ast.AsyncFunctionDef)
    return frozenset(node.name for node in tree.body if isinstance(node, functions))


def test_every_test_that_a_statement_names_exists():
    named = (name.split("::") for name in sorted(TESTS))
    assert [(path, function) for path, function in named if function not in _tests_of(path)] == []


def test_each_advisory_of_istio_has_a_test_or_a_reason():
    page = (ROOT / "docs/internals/istio-advisories.md").read_text("utf-8")
    assert f"up to {BULLETIN}" in page, "go through the new bulletins"
    links = re.findall(r'(?m)^\[(\w+)\]: \.\./\.\./(\S+) "(\w+)"$', page)
    existing = {label for label, path, function in links if function in _tests_of(path)}
    for row in re.findall(r"(?m)^\|.*", page)[2:]:
        named = set(re.findall(r"\]\[(\w+)\]", row))
        assert named <= existing, row
        assert named or "| Does not apply: " in row, row
