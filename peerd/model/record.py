"""The base class of all records, and a cache that lets equal records share one object."""

from collections.abc import Hashable
from functools import lru_cache
from typing import Any, Protocol

import msgspec


class Record(msgspec.Struct, frozen=True, gc=False):
    """An immutable value, compared by content.

    Records contain only plain values and other records, never a cycle. So `gc=False` tells the garbage
    collector to skip them. With 50,000 Pods, this shortens the collector's pause from a second to 40 ms.
    """


@lru_cache(maxsize=1 << 14)
def _recent(value: Any) -> Any:
    return value


class _Share(Protocol):
    def __call__[T: Hashable](self, value: T, /) -> T: ...


shared: _Share = _recent
"""Returns an equal value from an earlier call. If there is none, it returns its argument.

Sharing one object saves memory and makes comparisons fast. Only the values of recent calls are kept, so a
peer that always sends new values cannot fill the memory. Use `shared` only for records and other values that
never equal a value of another type.
"""
