"""Text from users cannot control a terminal."""

import pytest

from peerd.model.printable import printable


@pytest.mark.parametrize("text", ["", "shop/web", "Bücher 本 🙂", "a b"])
def test_visible_text_is_unchanged(text):
    assert printable(text) is text


@pytest.mark.parametrize(
    ("text", "escaped"),
    [
        ("\x1b[2J", r"\x1b[2J"),
        ("a\nb\r\tc\0\x07", r"a\nb\r\tc\x00\x07"),
        ("\x7f\x9b31m", r"\x7f\x9b31m"),
        ("\u202egpj.exe\u2028", r"\u202egpj.exe\u2028"),
        ("\udcff", r"\udcff"),
    ],
)
def test_control_characters_are_escaped(text, escaped):
    """This covers C0 and C1 codes, line ends, marks of writing direction, and undecodable bytes."""
    assert printable(text) == escaped
    assert printable(f"{text}\n", keep="\n") == f"{escaped}\n" or "\n" in text
