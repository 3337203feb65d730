"""The contract of every source of objects.

A source sends the objects of the local cluster to a sink, as frozen records. Rules:

1. `apply` receives a batch of changes that took effect together. No object appears twice in a batch.
2. All objects that existed when the source started are applied first. Then `synced` is called exactly once.
3. A deletion (`ObjectChange.object` None) is sent only if the source knows that the object is gone, never
   because it could not read the object.
4. `report` replaces the problems that were reported earlier with the same `where`; an empty tuple removes
   them.
5. A generated object goes to `apply_generated` instead of `apply`, if derivation reads objects of that kind.
   This rule also applies before `synced` (decision D5).
6. `run` continues until it is cancelled. If the source cannot work at all, `run` raises `SourceError`.
"""

from collections.abc import Sequence
from typing import Protocol

from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic


class SourceError(Exception):
    """The source cannot work at all. The message has the reason and the fix."""


class Sink(Protocol):
    """The receiver of a source's objects. It is called on the event loop and must not block."""

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        """Receive a batch of changes."""

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        """Receive a batch of changes of generated objects."""

    def synced(self) -> None:
        """All objects that existed at the start have been applied."""

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        """Receive all current problems of one file or one part of an API."""


class Source(Protocol):
    """A stream of objects."""

    async def run(self, sink: Sink) -> None:
        """Send objects to *sink* until cancelled. Raises SourceError if the source cannot work at all."""
