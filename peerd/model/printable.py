"""Show text from users, callers and peers: so that it cannot control a terminal, and in short lists."""

import datetime as dt
import re
from collections.abc import Sequence

import msgspec

from peerd.limits import Limit, hit

# JSON requires escapes only for character codes below 32. But a name may contain other characters that
# control a terminal: DEL, the C1 control characters, line separators, and marks that change the writing
# direction.
_CONTROL_IN_JSON = re.compile(rb"\x7f|\xc2[\x80-\x9f]|\xe2\x80[\x8e\x8f\xa8-\xae]|\xe2\x81[\xa6-\xa9]")


def printable(text: str, keep: str = "") -> str:
    r"""Return *text* with escapes such as `\x1b` for all characters that a terminal does not show.

    Line ends are escaped too, because a name with a line end could fake a line of output. The characters in
    *keep* stay.
    """
    if text.isprintable():
        return text
    return "".join(
        char if char.isprintable() or char in keep else char.encode("unicode_escape").decode("ascii")
        for char in text
    )


def within(limit: Limit, text: str) -> str:
    if len(text) > limit.value:
        hit(limit)
    return text[: limit.value]


def printable_json(body: bytes) -> bytes:
    """Return equivalent JSON in which all characters that control a terminal are escaped."""
    return _CONTROL_IN_JSON.sub(lambda match: f"\\u{ord(match[0].decode()):04x}".encode(), body)


def json_lines(value: object) -> bytes:
    return printable_json(msgspec.json.format(msgspec.json.encode(value), indent=2)) + b"\n"


def moment(seconds: float) -> str:
    try:
        return f"{dt.datetime.fromtimestamp(seconds, dt.UTC):%Y-%m-%d %H:%M:%S} UTC"
    except OverflowError, ValueError, OSError:  # another cluster sent an invalid time
        return "an unknown time"


def rfc3339(seconds: float) -> str:
    return f"{dt.datetime.fromtimestamp(seconds, dt.UTC):%Y-%m-%dT%H:%M:%SZ}"


def columns(rows: Sequence[Sequence[str]], gap: int) -> tuple[str, ...]:
    """Return the lines of a table with *gap* blanks between its columns."""
    cells = [[printable(cell) for cell in row] for row in rows]
    widths = [max(map(len, column)) + gap for column in zip(*cells, strict=True)]
    return tuple("".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in cells)


def some(names: Sequence[str], total: int = 0, most: int = 3) -> str:
    """List the first few *names*, and count the others. Pass the *total* if *names* are only the first."""
    more = (total or len(names)) - most
    return ", ".join(names[:most]) + (f" and {more:,} more" if more > 0 else "")
