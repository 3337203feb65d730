"""The pages about the code's structure mention only files and functions that exist."""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGE = "".join(
    (ROOT / f"docs/internals/{name}.md").read_text("utf-8")
    for name in ("architecture", "code-paths", "routing")
)
STAGES = re.findall(r"^\|.*\| `(\S+)` \| `(\S+)` \|$", PAGE, re.MULTILINE)


@pytest.mark.parametrize(("file", "function"), STAGES)
def test_every_function_is_where_the_page_says(file, function):
    body = ast.parse((ROOT / file).read_text("utf-8")).body
    for name in function.split("."):
        (definition,) = [node for node in body if getattr(node, "name", None) == name]
        body = getattr(definition, "body", [])


def test_every_path_on_the_page_exists():
    named = set(re.findall(r"`((?:peerd|tests)/[\w/.]+)`", PAGE))
    assert named
    assert STAGES
    assert {path for path in named if not (ROOT / path).exists()} == set()


def test_each_rule_of_routing_names_a_function_of_that_package():
    page = PAGE.partition("## The rules of routing")[2].partition("\n#")[0]
    cells = re.findall(r"^\| \d+ \|.*\| ([^|]*) \|$", page, re.MULTILINE)
    defined = set()
    for path in (
        to for name in ("routing", "addon", "standalone") for to in (ROOT / "peerd" / name).rglob("*.py")
    ):
        for node in ast.parse(path.read_text("utf-8")).body:
            if isinstance(node, ast.ClassDef):
                defined |= {f"{node.name}.{getattr(member, 'name', '')}" for member in node.body}
            elif isinstance(node, ast.FunctionDef):
                defined.add(node.name)
    assert cells
    assert {name.strip("`") for cell in cells for name in cell.split(", ")} <= defined
