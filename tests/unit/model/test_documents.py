"""YAML and JSON files: encodings, joined files, and fields that are written twice."""

import codecs

import pytest

from peerd.model.documents import (
    DuplicateField,
    UnreadableFileError,
    read_json,
    read_yaml,
    without_duplicates,
    write_yaml,
)

YAML = "a: é\nb: {c: [1, x]}\n"
JSON = '{"a": "é",\n "b": {"c": [1, "x"]}}\n'
TREE = {"a": "é", "b": {"c": [1, "x"]}}
READERS = [(read_yaml, YAML), (read_json, JSON), (read_yaml, JSON)]


@pytest.mark.parametrize(("reader", "text"), READERS)
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (b"", "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
        (codecs.BOM_UTF32_LE, "utf-32-le"),
        (codecs.BOM_UTF32_BE, "utf-32-be"),
    ],
)
def test_all_unicode_encodings_are_read(reader, text, end, mark, encoding):
    assert reader(mark + text.replace("\n", end).encode(encoding)) == [TREE]


@pytest.mark.parametrize(("reader", "text"), READERS)
def test_other_encodings_are_refused_with_a_fix(reader, text):
    with pytest.raises(
        UnreadableFileError, match=r"line 2 is not UTF-8 text \(byte 0xe9\); save it as UTF-8"
    ):
        reader(("\n" + text).encode("latin-1"))


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("a:\n\tb: 1\n", r"\(line 2 is indented with a tab; use spaces\)"),
        ("a:\xa0\n  b: 1\n", r"\(line 1 has a non-breaking space; write an ordinary one\)"),
        ("```yaml\na: 1\n```\n", r"\(line 1 is Markdown; delete it\)"),
        ("a: 1\nb: [\n", r"line 3, column 1: [^(]*$"),
    ],
)
def test_errors_that_are_hard_to_see_get_a_hint(text, hint):
    with pytest.raises(UnreadableFileError, match=hint):
        read_yaml(text.encode())


@pytest.mark.parametrize(
    ("text", "hint"), [("```json\n{}", "1 is Markdown"), ("{\n // a\n}", "2 is a comment")]
)
def test_so_do_those_in_json(text, hint):
    with pytest.raises(UnreadableFileError, match=hint):
        read_json(text.encode())


def test_a_field_that_is_written_twice_is_found_at_any_depth():
    with pytest.raises(UnreadableFileError, match=r"has c twice \(line 3\)"):
        without_duplicates(read_yaml(b"a:\n- b: {c: 1,\n      c: 2}\n"))


def test_joined_files_are_read_completely():
    """`copy a+b` leaves a byte order mark in the middle. `kubectl get -o json >> file` adds no comma."""
    mark = codecs.BOM_UTF8
    assert read_yaml(mark + b"a: 1\n" + mark + b"---\nb: 2\n") == [{"a": 1}, {"b": 2}]
    assert read_json(mark + b'{"a": 1}\n' + mark + b'{"b": 2}{"c": 3}') == [{"a": 1}, {"b": 2}, {"c": 3}]
    assert read_json(b" \n") == []


@pytest.mark.parametrize(
    "text", ['{"a": 1, "b": 0, "a": 2}', '{"a" : 1, "b": 0, "a": 2}', '{"a":1,"b":0,"a"\t :2}']
)
def test_both_values_of_a_duplicate_field_are_kept(text):
    assert read_json(text.encode()) == [{"a": 2, "b": 0, DuplicateField("a"): 1}]
    assert read_yaml(text.encode())[0]["a"] == 2
    assert read_yaml(b"a: 1\nb: 0\na: 2\n") == [{"a": 2, "b": 0, DuplicateField("a", 3): 1}]


def test_merged_fields_are_not_duplicates():
    """`<<` gives defaults. The mapping's own fields replace them."""
    text = b"base: &base {a: 1, b: 1}\nnew: {<<: *base, b: 2, c: 3}\nbad: {<<: *base, b: 2, b: 3}\n"
    (tree,) = read_yaml(text)
    assert tree["new"] == {"a": 1, "b": 2, "c": 3}
    assert tree["bad"] == {"a": 1, "b": 3, DuplicateField("b", 3): 2}


@pytest.mark.parametrize(
    "text",
    [
        "12e5", "1E+3", "0o17", "y", "N", "1_000", "012", "yes", "1.30", "~", "a: b",
        "09162314", "-08", "0_9", "0X1F", "0O17", "0B1", ".5e3", "-.5", "1e1_0",
    ],
)  # fmt: skip
def test_strings_are_written_so_that_go_parses_them_as_strings(text):
    """Some words are strings in Python's parser, but numbers or booleans in Go's parsers.

    Quoted values are always strings.
    """
    assert write_yaml([{"a": text}]) == f"---\na: '{text}'\n"
