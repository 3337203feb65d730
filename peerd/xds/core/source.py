"""The interfaces through which a delta server reads resources. `peerd/xds/core/store.py` implements them."""

from collections.abc import Callable, Generator, Iterable
from typing import Protocol

from peerd.model.resource import Frame, Resource


class Change(Protocol):
    """The changes between two revisions."""

    @property
    def puts(self) -> tuple[str, ...]:
        """Names to send."""

    @property
    def removals(self) -> tuple[str, ...]: ...


class Difference(Protocol):
    """The result of comparing a client's versions with the published ones."""

    @property
    def lacking(self) -> tuple[str, ...]:
        """Names that the client does not have."""

    @property
    def differing(self) -> tuple[str, ...]:
        """Names that the client has in another version."""

    @property
    def removals(self) -> tuple[str, ...]:
        """Names that the client has, but that are not published."""

    @property
    def whole(self) -> bool:
        """Whether the client lacks so much that it should get the shared first answer with all resources."""


class Newest(Protocol):
    """The last changes of a type."""

    @property
    def newest(self) -> int:
        """The last revision that changed the type."""

    @property
    def newest_removal(self) -> int:
        """The last revision that removed a resource of the type."""


class TypeSource(Protocol):
    """The published resources of one type."""

    @property
    def revision(self) -> int:
        """The revision of the last closed window."""

    @property
    def log(self) -> Newest: ...

    def get(self, name: str) -> Resource | None: ...

    def resolve(self, key: str) -> tuple[str, ...]:
        """Return the names of the resources with this name or alias."""

    def members(self, group: str) -> tuple[str, ...]: ...

    def snapshot(self) -> tuple[Frame, ...]: ...

    def changes(self, since: int, *, removals: bool = True) -> tuple[Frame, ...]:
        """Return the changes after *since*; empty if there are none. Raises BehindHorizonError."""

    def removals(self, since: int, until: int) -> tuple[Frame, ...]:
        """Return a response that removes the names listed by `gone`. Raises BehindHorizonError."""

    def answer(
        self,
        span: str,
        puts: Iterable[str],
        removals: Iterable[str],
        *,
        aliases: bool = False,
        view: Callable[[Resource], Resource] | None = None,
    ) -> tuple[Frame, ...]:
        """Return a response for one stream. If *view* is given, each resource is passed through it."""

    def notice(self, span: str, frames: Iterable[bytes]) -> tuple[Frame, ...]:
        """Return a response with *frames*, for a single stream. The frames do not come from the store."""

    def net(self, since: int) -> Change:
        """Return the names that changed after *since*. Raises BehindHorizonError."""

    def gone(self, since: int, until: int) -> tuple[str, ...]:
        """Return the names whose last change is a removal in (since, until]. Raises BehindHorizonError."""

    @property
    def indexed(self) -> bool:
        """Whether `compare` can start without a long preparation."""

    def compare(self, versions: Iterable[bytes]) -> Generator[None, None, Difference]:
        """Compare a client's map entries with the published resources, in slices.

        The result may miss changes that are published meanwhile. Raises ValueError for invalid entries.
        """


class Source(Protocol):
    """The published resources of all types. The types share one revision."""

    @property
    def revision(self) -> int:
        """The revision of the last closed window."""

    def collection(self, type_url: str) -> TypeSource:
        """Return the resources of a type. Raises KeyError for an unknown one."""
