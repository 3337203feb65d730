"""HTML elements. All text is escaped, and characters that control the writing direction are made visible."""

from collections.abc import Iterable
from html import escape

from peerd.model.printable import printable

_EMPTY = frozenset({"br", "circle", "hr", "input", "line", "link", "meta", "path", "rect"})


class Markup(str):
    """Text that is HTML already. Only this module creates instances."""

    __slots__ = ()


type Content = str | Iterable[Content]


def element(name: str, /, *content: Content, **attributes: str | int | None) -> Markup:
    """Return `<name attributes>content</name>`.

    In attribute names, `_` stands for `-`. A trailing `_` is dropped, as in `class_`. An attribute whose
    value is None is left out.
    """
    written = "".join(
        f' {key.rstrip("_").replace("_", "-")}="{_escape(str(value))}"'
        for key, value in attributes.items()
        if value is not None
    )
    if name in _EMPTY:
        return Markup(f"<{name}{written}/>")
    return Markup(f"<{name}{written}>{join(*content)}</{name}>")


def join(*content: Content) -> Markup:
    return Markup("".join(_parts(content)))


def name(text: str) -> Markup:
    """Isolate a name that a user or a peer chose, so that its writing direction affects no other text."""
    return element("bdi", text)


def prose(text: str) -> Markup:
    """Return HTML for one of peerd's own texts. Parts between backticks are formatted as code."""
    if text.count("`") % 2:  # it quotes a user's text that has a backtick
        return join(text)
    return join(element("code", part) if number % 2 else part for number, part in enumerate(text.split("`")))


def style_sheet(css: str) -> Markup:
    """*css* is not escaped: peerd wrote it, and browsers do not decode HTML escapes in a style sheet."""
    return Markup(f"<style>{css}</style>")


def script(code: str, seconds: int) -> Markup:
    """*code* is not escaped, for the same reasons."""
    return Markup(f'<script data-seconds="{seconds}">{code}</script>')


def _parts(content: Iterable[Content]) -> Iterable[str]:
    for part in content:
        if isinstance(part, Markup):
            yield part
        elif isinstance(part, str):
            yield _escape(part)
        else:
            yield from _parts(part)


def _escape(text: str) -> str:
    return escape(printable(text))
