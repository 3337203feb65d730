"""The words of the commands' messages, as tests know them: one file for each command, in tests/wording.

A test names the message and its figures, as in `says(output, "join.ranges-missing", "west")`. After you have
reworded a message, `make wording` rewrites these files. Read the difference: it is what users will see.
"""

import json
import os
import re
import subprocess
import sys
from contextlib import contextmanager
from difflib import SequenceMatcher, get_close_matches
from functools import cache
from pathlib import Path
from tempfile import NamedTemporaryFile

import pytest
import yaml

FOLDER = Path(__file__).parents[1] / "wording"
_LOG = "PEERD_TEST_WORDING_LOG"
_LEAST_SIMILARITY = 0.6  # below this, it is taken for another message, and a person must edit the file


@cache
def phrases(command):
    return yaml.safe_load((FOLDER / f"{command}.yaml").read_text("utf-8"))


def says(text, name, *figures):
    """Return whether *text* has the message `<command>.<key>` with these *figures*, in any lines."""
    command, _, key = name.partition(".")
    template, text = phrases(command)[key], " ".join(text.split())
    assert len(set(re.findall(r"{\d}", template))) == len(figures), f"{name} has other figures: {template}"
    is_found = template.format(*figures) in text
    if log := os.environ.get(_LOG):
        with Path(log).open("a", encoding="utf-8") as file:
            print(json.dumps([name, template if is_found else reworded(template, figures, text)]), file=file)
    return is_found


@contextmanager
def raises_saying(error, name, *figures):
    with pytest.raises(error) as raised:
        yield
    assert says(str(raised.value), name, *figures), raised.value


def reworded(template, figures, text):
    """Return the words of *text* that are most like *template* and have all *figures*, as a template."""
    text = text.replace("{", "{{").replace("}", "}}")
    for number, figure in sorted(enumerate(map(str, figures)), key=lambda each: -len(each[1])):
        text = re.sub(rf"(?<![\w{{]){re.escape(figure)}(?!\w)", f"{{{number}}}", text)
    words, size = text.split(), len(template.split())
    runs = (" ".join(words[at : at + n]) for n in range(size, size + 4) for at in range(len(words)))
    whole = {run for run in runs if all(f"{{{number}}}" in run for number in range(len(figures)))}
    return next(iter(get_close_matches(template, whole, 1, _LEAST_SIMILARITY)), None)


def rewrite(seen):
    """Replace each phrase that no test has found by the most similar words. Return whether there was one."""
    is_changed = False
    for name in {name for name, words in seen if words}:
        command, _, key = name.partition(".")
        old, found = phrases(command)[key], sorted(words for each, words in seen if each == name and words)
        if old not in found:
            phrases(command)[key] = max(found, key=lambda words: SequenceMatcher(None, old, words).ratio())
            text = yaml.safe_dump(phrases(command), width=1000, allow_unicode=True)
            (FOLDER / f"{command}.yaml").write_text(text, "utf-8")
            print(f"{name}: {old!r} is now {phrases(command)[key]!r}")
            is_changed = True
    return is_changed


def users():
    """Return the files with tests that use the wording."""
    files = sorted(FOLDER.parent.rglob("test_*.py"))
    return [file for file in files if "\nfrom tests.support.wording import" in file.read_text("utf-8")]


def main(files):
    """A test ends at its first outdated phrase, so run the tests until nothing is left to rewrite."""
    while True:
        with NamedTemporaryFile("r", encoding="utf-8") as log:
            command = [sys.executable, "-m", "pytest", "-q", "--tb=line", *(files or users())]
            code = subprocess.run(command, env=os.environ | {_LOG: log.name}, check=False).returncode
            if not code or not rewrite([json.loads(line) for line in log]):
                return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
