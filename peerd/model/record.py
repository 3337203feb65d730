"""The base class of all records, and sharing of equal records."""

from collections.abc import Hashable
from functools import lru_cache
from typing import Any, Protocol, TypeVar

import msgspec


class Record(msgspec.Struct, frozen=True, gc=False):
    """An immutable value, compared by content.

    `gc=False`: records contain only plain values and other records, never a cycle, so the garbage collector
    can skip them. With 50,000 Pods that shortens its pause from a second to 40 ms.
    """


T = TypeVar("T", bound=Hashable)


@lru_cache(maxsize=1 << 14)
def _recent(value: Any) -> Any:
    return value


class _Share(Protocol):
    def __call__(self, value: T, /) -> T: ...


shared: _Share = _recent
"""Returns an equal value from an earlier call, or else its argument. Saves memory and makes comparisons fast.

Only the values of recent calls are kept, so a peer that always sends new values cannot fill the memory. Equal
values must have the same type, as records do.
"""
