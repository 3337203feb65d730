"""Reads the files that users name: within a limit, and in each Unicode encoding."""

import errno
import json
import os
from contextlib import suppress
from typing import IO

from peerd import limits


class FileTooLargeError(OSError):
    """It is an OSError, so that callers report it like any other file that they cannot read."""

    def __str__(self) -> str:
        return str(self.strerror)


def read_file(path: str | os.PathLike[str], limit: limits.Limit | None = None) -> bytes:
    """Like `read_within`. Raises OSError."""
    with open(path, "rb") as file:  # noqa: PTH123
        return read_within(file, limit)


def read_within(file: IO[bytes], limit: limits.Limit | None = None) -> bytes:
    """Return the content of a file or a pipe. The default *limit* is that of manifests.

    Raises FileTooLargeError. A file is refused by its size, before it is read.
    """
    limit, size, raw = limit or limits.SOURCE_FILE_BYTES, 0, b""
    with suppress(OSError):  # a stream in memory has no descriptor
        size = os.fstat(file.fileno()).st_size
    if size <= limit.value and len(raw := file.read(size + 1)) > size:  # a pipe, or a file that grows
        raw += file.read(limit.value + 1 - len(raw))
    if max(size, len(raw)) > limit.value:
        limits.hit(limit)
        raise FileTooLargeError(errno.EFBIG, f"it is larger than the limit of {limit.value:,} bytes")
    return raw


def text_of(raw: bytes, errors: str = "strict") -> str:
    """Decode UTF-8, UTF-16 or UTF-32, with or without a byte-order mark. Raises UnicodeDecodeError."""
    return raw.decode(json.detect_encoding(raw), errors)


def read_token(path: str | os.PathLike[str]) -> str:
    """Return the bearer token in a file. Raises OSError or UnicodeDecodeError."""
    return text_of(read_file(path, limits.CA_FILE_BYTES)).strip()
