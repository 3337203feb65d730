"""Encode and validate HTTP/2 frames and headers (RFC 9113). This module does no I/O."""

import logging
import re
from collections.abc import Iterator, Mapping
from enum import IntEnum
from struct import Struct

from hpack import Decoder, Encoder, HPACKError, NeverIndexedHeaderTuple

logging.getLogger("hpack").setLevel(logging.INFO)  # its debug log would show tokens

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEAD = Struct(">IBI")
"""The header of a frame: one number that holds both length and type, then the flags and the stream id."""
SETTING = Struct(">HI")
MAX_PAYLOAD = 16_384
FIRST_WINDOW = 65_535
MAX_NUMBER = (1 << 31) - 1
"""The largest window, and the largest stream id."""

# Frame types, frame flags, and ids of settings.
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS, PADDED, HAS_PRIORITY = 0x1, 0x1, 0x4, 0x8, 0x20
ENABLE_PUSH, MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE = range(2, 7)

_SIZES = {PRIORITY: 5, RST_STREAM: 4, PING: 8, WINDOW_UPDATE: 4}
_OF_STREAM = {DATA, HEADERS, PRIORITY, RST_STREAM, CONTINUATION}
_OF_CONNECTION = {SETTINGS, PING, GOAWAY}
_VALID_SETTINGS = {ENABLE_PUSH: range(2), MAX_FRAME_SIZE: range(MAX_PAYLOAD, 1 << 24)}
_NAME = re.compile(rb":?[!-9;-@\[-~]+")
_LINE_END = re.compile(rb"[\0\r\n]")
_THREE_RESIZES = re.compile(rb"([\x20-\x3e]|\x3f[\x80-\xff]*[\x00-\x7f]){3}")  # RFC 7541 §4.2 allows two
_HTTP1_ONLY = {"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"}


class Code(IntEnum):
    """Why a stream or a connection ends (§7)."""

    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12


class Http2Error(Exception):
    """The far end broke the protocol. This ends the connection."""

    def __init__(self, message: str, code: Code = Code.PROTOCOL_ERROR) -> None:
        super().__init__(message)
        self.code = code


class StreamError(Http2Error):
    """A protocol error that ends only one stream."""


def code_name(number: int) -> str:
    return next((code.name for code in Code if code == number), str(number))


def frame(kind: int, flags: int, stream_id: int, payload: bytes | memoryview = b"") -> bytes:
    return HEAD.pack(len(payload) << 8 | kind, flags, stream_id) + payload


def content_of(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    """Check a frame, and return its payload without padding and priority. Raises Http2Error."""
    if kind == PUSH or kind in (_OF_CONNECTION if stream_id else _OF_STREAM):
        raise Http2Error(f"a frame of type {kind} on stream {stream_id}")
    size = len(payload)
    if (
        size != _SIZES.get(kind, size)
        or (kind == SETTINGS and (size if flags & ACK else size % SETTING.size))
        or (kind == GOAWAY and size < 8)
    ):
        raise Http2Error(f"a frame of type {kind} with {size} bytes", Code.FRAME_SIZE_ERROR)
    if kind in {DATA, HEADERS} and flags & PADDED:
        if not payload or payload[0] >= size:
            raise Http2Error("the padding is longer than its frame")
        payload = payload[1 : size - payload[0]]
    if kind == PRIORITY or (kind == HEADERS and flags & HAS_PRIORITY):
        if len(payload) < 5 or int.from_bytes(payload[:4]) & MAX_NUMBER == stream_id:
            raise Http2Error("an invalid priority")
        payload = payload[5:]
    return payload


def read_settings(payload: bytes) -> dict[int, int]:
    """Return the values of a SETTINGS frame. Raises Http2Error."""
    settings = dict(SETTING.iter_unpack(payload))
    for key, valid in _VALID_SETTINGS.items():
        if key in settings and settings[key] not in valid:
            raise Http2Error(f"setting {key} cannot be {settings[key]}")
    return settings


def checked_window(window: int, error: type[Http2Error] = Http2Error) -> int:
    if window > MAX_NUMBER:
        raise error(f"a window of {window} bytes", Code.FLOW_CONTROL_ERROR)
    return window


def header_frames(stream_id: int, headers: Mapping[str, str], *, end: bool) -> Iterator[bytes]:
    """Headers are not compressed, so a connection needs no HPACK table for sending."""
    encoder = Encoder()
    encoder.header_table_size = 0
    fields = [NeverIndexedHeaderTuple(name.encode(), value.encode()) for name, value in headers.items()]
    block = encoder.encode(fields, huffman=False)
    kind, flags = HEADERS, END_STREAM if end else 0
    while len(block) > MAX_PAYLOAD:
        yield frame(kind, flags, stream_id, block[:MAX_PAYLOAD])
        kind, flags, block = CONTINUATION, 0, block[MAX_PAYLOAD:]
    yield frame(kind, flags | END_HEADERS, stream_id, block)


def read_headers(decoder: Decoder, block: bytes, pseudo: tuple[str, ...]) -> dict[str, str]:
    """Return headers by name. If a name repeats, the last value wins.

    *pseudo* lists the allowed pseudo-headers. Raises Http2Error if the block cannot be decoded, and
    StreamError if a header is malformed (§8.2, §8.3).
    """
    if _THREE_RESIZES.match(block):
        raise Http2Error("too many changes of the header table's size", Code.COMPRESSION_ERROR)
    try:
        fields = decoder.decode(block, raw=True)
    except (HPACKError, ValueError) as error:
        # Report only the name of the error, because its text may contain a token.
        raise Http2Error(f"unreadable headers ({type(error).__name__})", Code.COMPRESSION_ERROR) from None
    headers: dict[str, str] = {}
    for raw_name, raw_value in fields:
        if not _NAME.fullmatch(raw_name) or _LINE_END.search(raw_value):
            raise StreamError("a header has a forbidden character")
        name, value = raw_name.decode(), raw_value.decode(errors="replace")
        if name.startswith(":"):
            allowed = name in pseudo and name not in headers
        else:
            pseudo = ()  # they must come first
            allowed = name not in _HTTP1_ONLY and (name != "te" or value == "trailers")
        if not allowed:
            raise StreamError(f"the header {name[:40]!r} is not allowed here")
        headers[name] = value
    return headers
