"""What an inventory answers, and the reader for the inventories that `--source` can name too."""

from collections.abc import Callable, Collection, Sequence
from typing import Protocol

from peerd.inventories.entries import Key
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.kube.meta import KubeObject
from peerd.model.record import Record
from peerd.sources.base import Source, SourceError
from peerd.sources.feed import WHOLE_INVENTORY


class Failure(Record, frozen=True):
    """Why the answer of an inventory is missing or partial."""

    message: str
    fix: str


class Answer(Record, frozen=True):
    """An entry that is neither in `objects` nor in `gone` stays as it is."""

    objects: dict[Key, KubeObject] = {}
    gone: frozenset[Key] = frozenset()
    problems: tuple[Diagnostic, ...] = ()
    failure: Failure | None = None


class Reader(Protocol):
    """Follows one inventory. *held* are the keys of the entries that are stored for it."""

    async def run(self, held: Callable[[], Collection[Key]], changed: Callable[[], None]) -> None:
        """Read until cancelled, and call *changed* when there is a new answer."""

    def answer(self, held: Collection[Key]) -> Answer | None:
        """Return None until the first answer or failure."""


class SourceReader:
    """Reads a directory, an HTTP endpoint or a plug-in. It is the `Sink` of that source.

    A source keeps the last good state of objects, but knows nothing from before its start. So an entry that
    it has never sent is gone only if the source has objects and reports no error.
    """

    def __init__(self, source: Source) -> None:
        self._source = source
        self._objects: dict[Key, KubeObject] = {}
        self._deleted: set[Key] = set()
        self._problems: dict[str, tuple[Diagnostic, ...]] = {}
        self._synced = False
        self._ended: Failure | None = None
        self._changed: Callable[[], None] = lambda: None

    async def run(self, held: Callable[[], Collection[Key]], changed: Callable[[], None]) -> None:  # noqa: ARG002
        self._changed = changed
        try:
            await self._source.run(self)
        except SourceError as error:
            self._ended = Failure(f"cannot be read: {error}", "then restart peerd")
            changed()

    def answer(self, held: Collection[Key]) -> Answer | None:
        self._deleted.intersection_update(held)
        problems = tuple(each for some in self._problems.values() for each in some)
        if self._ended is not None:
            return Answer(failure=self._ended)
        if cause := next((each for each in problems if each.object == WHOLE_INVENTORY), None):
            others = tuple(each for each in problems if each is not cause)
            return Answer(
                problems=others, failure=Failure(cause.message, "check the inventory and its source")
            )
        if not self._synced:
            return None
        objects, unknown = dict(self._objects), set(held) - self._objects.keys() - self._deleted
        if cause := next((each for each in problems if each.blocks_start), None):
            return Answer(
                objects, problems=problems, failure=Failure("gives an answer that may be partial", cause.fix)
            )
        if unknown and not objects:
            fix = "if this is intended, remove the inventory from --inventories, and delete its entries"
            return Answer(problems=problems, failure=Failure("has no objects any more", fix))
        if any(each.severity is Level.ERROR for each in problems):
            unknown = set()
        return Answer(objects, frozenset(self._deleted | unknown), problems)

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        for change in changes:
            key = change.kind, change.key
            if change.object is None:
                self._objects.pop(key, None)
                self._deleted.add(key)
            else:
                self._objects[key] = change.object
                self._deleted.discard(key)
        self._changed()

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        """Only an API server has generated objects."""

    def synced(self) -> None:
        self._synced = True
        self._changed()

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        if diagnostics != self._problems.pop(where, ()):
            self._changed()
        if diagnostics:
            self._problems[where] = diagnostics
