"""Mutants cover the rules, keep their fingerprints through a rewording, and are judged by the right tests."""

import subprocess
import sys

from tests.simulation import mutants, mutate, rule_tests

BEFORE = """
def can_show(name, share):
    if not share.pods:
        return False
    return name.is_global and share.is_direct
"""
REWORDED = '''
def other():
    return 1

def can_mirror(hostname: Facts, peer) -> bool:
    """Return whether the peer's endpoints can be mirrored."""
    if not peer.envoy.pods:
        return False
    return hostname.is_global and peer.is_direct
'''
# A mutant needs a new process.
PROGRAM = """
from pathlib import Path
from tests.simulation import mutants
mutants.ROOT = Path({root!r})
found = list(mutants.mutants_of("routing", "rule.py", Path({root!r}, "rule.py").read_text()))
{change}
from types import SimpleNamespace as Facts
import rule
print(rule.can_show(Facts(is_global=True), Facts(pods=1, is_direct=False)))
"""
TEST_OF_RULE = """
from types import SimpleNamespace as Facts
import rule
def test_only_direct_pods_are_shown():
    assert not rule.can_show(Facts(is_global=True), Facts(pods=0))
    assert not rule.can_show(Facts(is_global=True), Facts(pods=1, is_direct=False))
"""
LISTING = """
import os
os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
from tests.simulation import mutate, rule_tests
failure, reaching = rule_tests.watch_tests(found, ["test_rule.py"])
assert not failure
print(*mutate.list_unreached(reaching), sep=os.linesep)
"""


def fingerprints(source):
    return [each.fingerprint for each in mutants.mutants_of("routing", "rules.py", source)]


def test_a_rewording_keeps_the_fingerprints_and_other_logic_does_not():
    assert len(set(fingerprints(BEFORE))) == 3
    assert fingerprints(REWORDED) == fingerprints(BEFORE)
    assert set(fingerprints(BEFORE.replace(" and ", " or "))).isdisjoint(fingerprints(BEFORE))


def test_each_area_has_enough_mutants():
    drawn = [each.area for each in mutate.draw(mutants.AREAS)]
    assert {area: drawn.count(area) for area in mutants.AREAS} == mutate.DRAWN


def output(tmp_path, change):
    (tmp_path / "rule.py").write_text(BEFORE)
    program = PROGRAM.format(root=str(tmp_path), change=change)
    return subprocess.check_output([sys.executable, "-c", program], cwd=mutants.ROOT, text=True).splitlines()


def test_a_mutant_changes_the_answer(tmp_path):
    assert output(tmp_path, "mutants.install(found[2])") == ["True"]


def test_watching_keeps_the_answer_and_names_only_the_mutants_that_would_change_a_value(tmp_path):
    printed = output(tmp_path, "mutants.watch(found, lambda index: print(found[index].what))")
    assert printed == ["`share.is_direct` in name.is_global and share.is_direct", "False"]


def test_the_list_names_each_condition_that_never_decides_in_a_test(tmp_path):
    (tmp_path / "test_rule.py").write_text(TEST_OF_RULE)
    printed = output(tmp_path, LISTING)
    assert printed[:-1] == [
        "NOT REACHED rule.py:5 condition dropped: `name.is_global` in name.is_global and share.is_direct",
        "routing: no test or judge reaches 1 of 3 conditions",
    ]


def test_the_tests_of_each_area_exist():
    paths = {path for area in mutants.AREAS for path in rule_tests.tests_of(area)}
    assert [path for path in paths if not (mutants.ROOT / path).exists()] == []
