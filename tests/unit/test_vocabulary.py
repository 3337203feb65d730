"""A new user's pages use Istio's words, and of peerd's own only those that the concepts explain."""

import re

import pytest

from peerd.model.mode import REMOVED_MODES
from tests.support.rigs.documented import BLOCK, ROOT

PAGES = [ROOT / "README.md", *sorted(ROOT.glob("docs/start/*.md")), *sorted(ROOT.glob("docs/apps/*.md"))]
EXPLAINED = {"link", "peer", "card", "hop", "ordinary name", "global name"}
COMMON = {"global Service", "flat network", "problem", "step", "member", "commit"}
"""Words of the glossary that Istio or plain English has too."""
_GLOSSARY = (ROOT / "docs/reference/glossary.md").read_text("utf-8")
_TERMS = {term for cell in re.findall(r"(?m)^\| (\w.*?) \|", _GLOSSARY) for term in cell.split(", ")}
REMOVED = {*REMOVED_MODES}
FORBIDDEN = _TERMS - EXPLAINED - COMMON - {"word"}


def own_words(text):
    """Return the removed modes and forbidden terms in a text. Code and addresses do not count as terms."""
    text = " ".join(BLOCK.sub("", text).split())
    prose = re.sub(r"`.*?`|\]\(.*?\)|readiness probe", "", text)
    terms = {term for term in FORBIDDEN if re.search(rf"(?i)\b{term}(e?s|n?ed|(?<=e)d|n?ing)?\b", prose)}
    return terms | {mode for mode in REMOVED if f"`{mode}`" in text}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_a_new_users_page_needs_no_glossary(page):
    assert own_words(page.read_text("utf-8")) == set()


def test_the_search_finds_each_form_of_a_term_but_not_code():
    text = "In `split`, peerd gives pinned Standbys a second\nid. See [this](mirrors.md) and `--bridge`."
    assert own_words(text) == {"split", "pin", "standby", "second id"}


def test_the_concepts_explain_the_allowed_words():
    page = (ROOT / "docs/start/concepts.md").read_text("utf-8")
    assert set(re.findall(r"\*\*(.+?)\*\*", page)) == EXPLAINED


def test_only_the_upgrade_names_the_removed_modes():
    pages = (
        page for part in ("platform", "optional", "reference") for page in ROOT.glob(f"docs/{part}/*.md")
    )
    naming = {page.name for page in pages if own_words(page.read_text("utf-8")) & REMOVED}
    assert naming <= {"upgrade.md", "migration.md"}


@pytest.mark.parametrize(
    "phrase",
    [
        r"renew(s|ed)? (\w+ ){0,3}connections?\b|connections? (is|are) renewed",  # Envoys reconnect
        r"mirrors? (a |the )?(routes?|requests)\b",  # shadow traffic
        r"mirror of Istio",  # another registry
    ],
)
def test_renewal_and_mirror_have_one_meaning(phrase):
    """Generated pages repeat the texts of the program."""
    texts = {page.name: page.read_text("utf-8") for page in ROOT.glob("docs/*/*.md")}
    written = {name: " ".join(text.split()) for name, text in texts.items() if "<!-- Generated" not in text}
    assert [name for name, text in written.items() if re.search(phrase, text)] == []
