"""Keeps the counts of reconnects in the `peerd-mirrors` Secret, so that all replicas show the same.

peerd/peering/core/reconnects.py says why. The annotation has compressed JSON, in base64.
"""

import zlib
from base64 import b64decode, b64encode
from math import inf
from typing import Protocol

import msgspec

from peerd.addon.mirror_server.secret import RENEWED, MirrorSecret
from peerd.limits import STORED_RENEWALS_BYTES, hit
from peerd.model.routing import Reconnected

_WRITE_SECONDS = 20.0  # between two changes, so that a flapping Pod causes few writes
_MOST_COMPRESSION = 100


class Reconnects(Protocol):
    """The counts of this replica."""

    def to_store(self) -> Reconnected:
        """Return what the other replicas should show too."""

    def follow_store(self, stored: Reconnected) -> None:
        """Receive what the Secret has."""


class StoredReconnects:
    """Every replica calls `read`. The one that holds the Lease writes `annotations`."""

    def __init__(self, secret: MirrorSecret, reconnects: Reconnects) -> None:
        self._secret, self._reconnects = secret, reconnects
        self._read: str | None = None
        self._wanted, self._wanted_at = "", -inf

    def read(self) -> None:
        """Call this after each change of the Secret."""
        if (text := self._secret.metadata.annotations.get(RENEWED, "")) != self._read:
            self._read = text
            self._reconnects.follow_store(decode(text))

    def annotations(self, now: float) -> dict[str, str | None]:
        """Return the change of the Secret, if it needs one."""
        if now - self._wanted_at >= _WRITE_SECONDS:
            self._wanted, self._wanted_at = encode(self._reconnects.to_store()), now
        return {} if self._wanted == (self._read or "") else {RENEWED: self._wanted or None}


def encode(reconnected: Reconnected) -> str:
    """Return the annotation's text, which is empty if there is nothing to store, or too much."""
    text = b64encode(zlib.compress(msgspec.json.encode(reconnected))).decode()
    if is_too_long := len(text) > STORED_RENEWALS_BYTES.value:
        hit(STORED_RENEWALS_BYTES)
    return "" if is_too_long or reconnected == Reconnected() else text


def decode(text: str) -> Reconnected:
    """Take a damaged text for an empty one. The replica with the Lease then writes it again."""
    try:
        plain = zlib.decompressobj().decompress(
            b64decode(text), _MOST_COMPRESSION * STORED_RENEWALS_BYTES.value
        )
        return msgspec.json.decode(plain, type=Reconnected)
    except ValueError, zlib.error, msgspec.DecodeError:
        return Reconnected()
