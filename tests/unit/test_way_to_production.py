"""From the README to production, the reader of either mode needs at most 8,000 words."""

import re

import pytest

from tests.support.rigs.documented import ROOT

CHECKLIST = ROOT / "docs/platform/production.md"
MOST_WORDS = 8000


def part(address):
    """Return the page that the checklist links to, or only its section if the address has an anchor."""
    page, _, anchor = address.partition("#")
    text = (CHECKLIST.parent / page).read_text("utf-8")
    if not anchor:
        return text
    sections = re.split(r"(?m)^(?=## )", text)
    (found,) = (each for each in sections if each.lower().replace(" ", "-").startswith(f"##-{anchor}\n"))
    return found


def rows(text):
    """Return the cells of each row of a table, but not those of its head."""
    lines = re.findall(r"(?m)^\| (.*) \|\n(?!\| ---)", text)
    return [line.split(" | ") for line in lines if not line.startswith("---")]


def reading(mode):
    listed = rows(part("production.md#what-to-read"))
    assert {modes for _, modes in listed} == {"both", "`addon`", "`standalone`"}
    cells = (pages for pages, modes in listed if modes in {"both", f"`{mode}`"})
    return [address for cell in cells for address in re.findall(r"\]\((.+?)\)", cell)]


@pytest.mark.parametrize(
    ("mode", "guide"), [("addon", "../start/add-to-istio.md"), ("standalone", "standalone-tutorial.md")]
)
def test_the_way_is_short(mode, guide):
    """Words are counted as by `wc -w`, with commands and the bars of tables."""
    way = [*reading(mode), CHECKLIST.name]
    assert {"../../README.md", guide} <= set(way)
    words = {address: len(part(address).split()) for address in way}
    assert sum(words.values()) <= MOST_WORDS, words


def test_the_readme_leads_to_the_checklist():
    assert "](docs/platform/production.md)" in (ROOT / "README.md").read_text("utf-8")


def test_each_decision_has_its_link_its_default_and_advice():
    decisions = rows(CHECKLIST.read_text("utf-8").partition("## Before you install")[2])
    assert decisions
    for decision, default, advice in decisions:
        assert re.fullmatch(r"\[.+\]\(.+\)", decision)
        assert default.strip(), decision
        assert advice.endswith("."), decision
