"""The files of wording follow a new sentence, but excuse neither another message nor another figure."""

import re

import pytest
import yaml

from tests.support import wording

OLD = "the gateway of {0} has only {1}"


@pytest.fixture
def folder(monkeypatch, tmp_path):
    (tmp_path / "demo.yaml").write_text(yaml.safe_dump({"family": OLD}))
    monkeypatch.setattr(wording, "FOLDER", tmp_path)
    yield tmp_path
    wording.phrases.cache_clear()


@pytest.mark.parametrize(
    ("text", "is_found", "new"),
    [
        ("error: the gateway of east\n  has only IPv4", True, OLD),
        ("error: the gateway in east has only IPv4", False, "the gateway in {0} has only {1}"),
        ("error: the gateway of west has only IPv4", False, None),
        ("error: east is asked for IPv4, and refuses the token", False, None),
    ],
)
@pytest.mark.usefixtures("folder")
def test_only_the_same_message_with_the_same_figures_can_be_reworded(text, is_found, new):
    assert wording.says(text, "demo.family", "east", "IPv4") is is_found
    assert wording.reworded(OLD, ("east", "IPv4"), text) == new


def test_a_phrase_stays_while_any_test_finds_it(folder):
    new = "the gateway in {0} has only {1}"
    assert not wording.rewrite([("demo.family", new), ("demo.family", OLD)])
    assert wording.rewrite([("demo.family", new), ("demo.family", None)])
    assert yaml.safe_load((folder / "demo.yaml").read_text()) == {"family": new}


def test_each_phrase_is_used():
    texts = "".join(file.read_text("utf-8") for file in wording.users())
    names = {f"{file.stem}.{key}" for file in wording.FOLDER.iterdir() for key in wording.phrases(file.stem)}
    assert names - set(re.findall(r'"(\w+\.[\w-]+)"', texts)) == set()
