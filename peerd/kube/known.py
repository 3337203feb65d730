"""Tracks which objects a reflector knows, and the version of each object."""

from collections import Counter
from enum import Enum, auto

from peerd.kube.messages import ObjectVersion, version_number
from peerd.model.kube.meta import ObjectKey


class News(Enum):
    """Whether a watch event or a list item brings new information."""

    CHANGED = auto()  # the object is new, changed or deleted
    KNOWN = auto()  # this version, or a later one, is known
    OUT_OF_ORDER = auto()  # a late event about an unknown object; the object may be new or already deleted


class KnownObjects:
    """The known objects of one kind. For each object, one integer holds its version and a hash of its uid.

    A watch sends events in the order of their versions, so a new watch continues from the last version seen.
    If a broken proxy sends events out of order, each event is compared with the known version of its object.
    If a late event is about an unknown object, the result is `OUT_OF_ORDER`, and the reflector must list all
    objects again.

    A list is always trusted, even if its versions are lower than the known ones, because the cluster may have
    been restored from a backup. While a list is read, `missing` returns the known objects that have not been
    passed to `add_listed`.

    *events* counts objects that were added (`add`), changed (`update`) and deleted (`delete`).
    """

    def __init__(self, events: Counter[str] | None = None) -> None:
        self._events: Counter[str] = Counter() if events is None else events
        self._numbers: dict[ObjectKey, int] = {}
        self._missing: dict[ObjectKey, None] = {}  # ordered, so that a simulation replays exactly
        self.version = ""
        """The version from which a watch continues; empty if a list must come first."""

    def __len__(self) -> int:
        return len(self._numbers)

    # -- lists -------------------------------------------------------------------------------------------

    def begin_list(self) -> None:
        self._missing = dict.fromkeys(self._numbers)
        self.version = ""

    def add_listed(self, head: ObjectVersion) -> News:
        if self._missing:
            self._missing.pop(head.key, None)
        number, known = _number(head), self._numbers.get(head.key)
        if known == number:
            return News.KNOWN
        self._numbers[head.key] = number
        self._events["add" if known is None else "update"] += 1
        return News.CHANGED

    def remove_listed(self, key: ObjectKey) -> None:
        """Record that an object was deleted while the list was still being read."""
        if key in self._numbers:
            self._missing[key] = None

    @property
    def missing(self) -> list[ObjectKey]:
        """Known objects that are not in the list so far."""
        return list(self._missing)

    def end_list(self, version: str) -> None:
        """End a complete list and forget the objects that were not in it. *version* is the list's version."""
        for key in self._missing:
            del self._numbers[key]
            self._events["delete"] += 1
        self._missing = {}
        self.version = version

    def require_list(self) -> None:
        """Continue with a new list, not with a watch. Known objects are kept until that list ends."""
        self._missing = {}
        self.version = ""

    # -- watches -----------------------------------------------------------------------------------------

    def put(self, head: ObjectVersion) -> News:
        number, known = _number(head), self._numbers.get(head.key)
        version = number >> _UID_BITS
        if known is not None and (number == known or (version and version <= known >> _UID_BITS)):
            return News.KNOWN
        if known is None and version and version <= version_number(self.version):
            return News.OUT_OF_ORDER
        self._numbers[head.key] = number
        self._events["add" if known is None else "update"] += 1
        self.advance(head.version)
        return News.CHANGED

    def delete(self, head: ObjectVersion) -> News:
        known = self._numbers.get(head.key)
        version = version_number(head.version)
        if known is not None and version and version < known >> _UID_BITS:
            return News.KNOWN  # the event is about an earlier object with the same name
        self.advance(head.version)
        if known is None:
            return News.KNOWN
        del self._numbers[head.key]
        self._events["delete"] += 1
        return News.CHANGED

    def advance(self, version: str) -> None:
        """Continue the next watch from *version*, unless a later one is known."""
        if version_number(version) >= version_number(self.version):
            self.version = version


_UID_BITS = 64
_UID_MASK = (1 << _UID_BITS) - 1


def _number(head: ObjectVersion) -> int:
    """Pack the version (high bits) and a hash of the uid (low bits) into one integer, to save memory."""
    version = version_number(head.version)
    # A version that is not a number cannot be ordered, but its hash still distinguishes two states.
    state = hash(head.uid) if version else hash((head.uid, head.version))
    return version << _UID_BITS | state & _UID_MASK
