"""No short file makes the reader of YAML and JSON crash, or work for long."""

import json
import re
from pathlib import Path

import pytest

import peerd
from peerd import limits
from peerd.model.documents import UnreadableFileError, read_json, read_yaml

LEVELS = limits.DOCUMENT_DEPTH.value
NESTED = {
    "block lists": (read_yaml, lambda n: b"- " * n + b"x"),
    "flow lists": (read_yaml, lambda n: b"[" * n + b"]" * n),
    "flow maps": (read_yaml, lambda n: b"{a: " * n + b"}" * n),
    "aliases": (
        read_yaml,
        lambda n: b"a: &a " + b"[" * 50 + b"]" * 50 + b"\nb: " + b"[" * (n - 51) + b"*a" + b"]" * (n - 51),
    ),
    "JSON lists": (read_json, lambda n: b"[" * n + b"]" * n),
    "JSON behind closing brackets in text": (read_json, lambda n: b'{"\\"}}\\\\":' * n + b"1" + b"}" * n),
    "JSON in UTF-16": (read_json, lambda n: ('["≝",' * n + "1" + "]" * n).encode("utf-16")),
    "a second JSON value": (read_json, lambda n: b"{}" + b"[" * n + b"]" * n),
}


@pytest.mark.parametrize(("read", "nested"), NESTED.values(), ids=NESTED)
def test_deep_nesting_is_refused(read, nested):
    assert read(nested(LEVELS))
    for levels in (LEVELS + 1, 100_000):
        with pytest.raises(UnreadableFileError, match=f"more than {LEVELS} levels|maximum nesting depth"):
            read(nested(levels))


def test_deep_keys_are_refused():
    with pytest.raises(UnreadableFileError, match="levels of maps and lists"):
        read_yaml(b"? " * 100_000)


def test_brackets_in_text_are_no_levels():
    value = ['\\"[' * 200, "{" * 200]
    assert read_json(json.dumps(value).encode()) == read_yaml(json.dumps(value).encode()) == [value]


def ladder(step, steps=11):
    lines = (f"a{n + 1}: &a{n + 1} " + step % ", ".join([f"*a{n}"] * 9) for n in range(steps))
    return "\n".join(["a0: &a0 {x: 1}", *lines])


WIDE = "a: &a {" + ", ".join(f"k{n}: 1" for n in range(2_000)) + "}\n"
EXPANDING = {
    "lists": (ladder("[%s]"), limits.SOURCE_ALIASES),
    "merge keys": (ladder("{<<: [%s]}"), limits.SOURCE_ALIASES),
    "a map that merges itself": ("&a {<<: *a}", limits.SOURCE_ALIASES),
    "a wide map that is merged often": (WIDE + "b:\n" + "- <<: *a\n" * 2_000, limits.SOURCE_ALIASES),
    "a long text": (f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1_000}]", limits.SOURCE_ALIASES),
    "many documents": ("\n---\n".join([ladder("[%s]", 4)] * 20), limits.SOURCE_ALIASES),
    "behind a long comment": (f"#{'x' * 3_000_000}\n" + ladder("[%s]", 7), limits.ALIAS_VALUES),
}


@pytest.mark.parametrize(("text", "limit"), EXPANDING.values(), ids=EXPANDING)
def test_aliases_that_expand_too_far_are_refused(text, limit):
    before = limits.hits(limit)
    with pytest.raises(UnreadableFileError, match=r"has aliases that expand .* \(line \d+\); write them out"):
        read_yaml(text.encode())
    assert limits.hits(limit) == before + 1


def test_own_fields_win_over_merged_ones_and_earlier_maps_over_later_ones():
    text = b"- &a {x: 1, y: 1}\n- &b {y: 2, z: 2}\n- {x: 3, <<: [*a, *b], '<<': 4}"
    assert read_yaml(text)[0][2] == {"x": 3, "y": 1, "z": 2, "<<": 4}


def test_a_huge_number_stays_text():
    numbers = ["9" * 30, "0x" + "f" * 5_000]
    assert read_yaml(f"[{', '.join(numbers)}]".encode()) == [numbers]
    with pytest.raises(UnreadableFileError, match="does not fit its !!tag"):
        read_yaml(b"!!int " + b"1:" * 100_000 + b"1")


def test_half_a_surrogate_pair_is_replaced():
    assert read_json(rb'["\ud800", "\udc00\ud83d\ude00", "\\ud800"]') == [["\ufffd", "\ufffd😀", r"\ud800"]]


def test_no_other_code_loads_yaml():
    loads = re.compile(r"\byaml\.(\w*load|compose|parse|\w*Loader)")
    files = Path(peerd.__file__).parent.rglob("*.py")
    assert [file.name for file in files if loads.search(file.read_text("utf-8"))] == ["yaml_values.py"]
