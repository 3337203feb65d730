"""Measures and limits the nesting of JSON without parsing it, because parsers recurse."""

import re
from array import array
from itertools import accumulate

from peerd.limits import DOCUMENT_DEPTH, hit

_LONG = 1 << 16  # bytes; such a text nearly always has too many brackets for their count to help
_NO_MARKS = bytes(set(range(256)) - set(b'"[]{}'))
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_NEXT_BRACKET = re.compile(rb'(?:"(?:[^"\\]++|\\.?)*+"?|[^][{}"]++)*+(.?)', re.DOTALL)


def is_too_deep(raw: bytes) -> bool:
    """Return whether JSON is nested too deeply. Only the brackets outside of strings count."""
    most = DOCUMENT_DEPTH.value
    if len(raw) < _LONG and raw.count(b"{") + raw.count(b"[") <= most:
        return False
    marks = raw.replace(b"\\\\", b"").replace(b'\\"', b"").translate(None, _NO_MARKS)
    steps = b"".join(marks.replace(b'""', b"").split(b'"')[::2]).translate(_STEPS)
    return max(accumulate(array("b", steps)), default=0) > most


def shallow(raw: bytes) -> bytes:
    """Return *raw* with the maps and lists at the deepest allowed level emptied, if it is too deep."""
    if not is_too_deep(raw):
        return raw
    hit(DOCUMENT_DEPTH)
    kept, start, depth = [], 0, 0
    for match in _NEXT_BRACKET.finditer(raw):
        if match[1] in {b"{", b"["}:
            depth += 1
            if depth == DOCUMENT_DEPTH.value:
                kept.append(raw[start : match.end()])
                start = len(raw)
        elif match[1]:
            if depth == DOCUMENT_DEPTH.value:
                start = match.start(1)
            depth -= 1
    return b"".join(kept) + raw[start:]
