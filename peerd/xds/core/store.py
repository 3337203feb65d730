"""The store of all resources that streams serve.

Changes go through three steps. They are *staged* a few at a time, then *committed* as one revision that
covers all types. The first commit opens a merge window, and the changes are *published* when it closes
(decisions D4, D10). Streams see only published resources. So the position of a stream is one revision, called
its cursor. Streams with the same cursor share the same bytes.
"""

from collections.abc import Callable, Generator, Iterable, Mapping

from peerd.limits import CHANGE_LOG_NAMES, RESPONSE_BYTES
from peerd.model.resource import ADDRESS, Resource, ResourceChange
from peerd.model.steps import run_to_end
from peerd.xds.core.collection import Collection, FrameWriter, Published
from peerd.xds.core.history import ChangeLog
from peerd.xds.core.unsent import UnsentAddresses


class ResourceStore:
    """Resources of the given types, each type with its change log.

    *instance* identifies this run of the process in nonces and `system_version_info` (decision D24).
    Without *sends_addresses*, workloads and services are not staged, but given to `unsent`.
    """

    def __init__(
        self,
        types: Iterable[str],
        instance: str,
        *,
        log_names: int = CHANGE_LOG_NAMES.value,
        response_bytes: int = RESPONSE_BYTES.value,
        sends_addresses: bool = True,
    ) -> None:
        self._collections = {
            url: Collection(FrameWriter(url, instance, response_bytes), ChangeLog(log_names)) for url in types
        }
        self.unsent: UnsentAddresses | None = None
        if not sends_addresses:
            writer = FrameWriter(ADDRESS, instance, response_bytes)
            self.unsent = self._collections[ADDRESS] = UnsentAddresses(writer, ChangeLog(log_names))
        self._staged: dict[str, dict[str, Resource | None]] = {url: {} for url in self._collections}
        self._committed: dict[str, dict[str, Resource | None]] = {url: {} for url in self._collections}
        self._closing: dict[str, dict[str, Resource | None]] = {url: {} for url in self._collections}
        self.head = 0
        """The newest committed revision."""
        self._closing_head = 0
        self.revision = 0
        """The revision of the last closed window. Streams see this revision."""
        self._on_open: list[Callable[[], None]] = []

    @property
    def types(self) -> tuple[str, ...]:
        return tuple(self._collections)

    @property
    def open(self) -> bool:
        return self.head > self._closing_head

    def when_opened(self, callback: Callable[[], None]) -> None:
        self._on_open.append(callback)

    def collection(self, type_url: str) -> Collection:
        """Return the resources of a type. Raises KeyError if the store does not have this type."""
        return self._collections[type_url]

    def stage(self, changes: Iterable[ResourceChange]) -> None:
        """Collect changes for the next commit. After a KeyError for a type, earlier changes stay staged."""
        for change in changes:
            self._stage(change)

    def commit(self, changes: Iterable[ResourceChange] = ()) -> int:
        """Stage *changes*, commit everything staged as one revision, and return that revision.

        If the staged resources change nothing, the revision stays the same. After a KeyError, nothing is
        committed.
        """
        self.stage(changes)
        changed = self.unsent is not None and self.unsent.take_changed()
        for url, staged in self._staged.items():
            if self._differs(url, staged):
                changed = True
                self._merge(url, staged)
            staged.clear()
        if changed:
            opens = not self.open
            self.head += 1
            if opens:
                for callback in self._on_open:
                    callback()
        return self.head

    def advance(self, revision: int) -> None:
        """Move `head` up to *revision*, so that a client from another store never sees a lower revision."""
        self.head = max(self.head, revision)

    def close_window(self) -> Mapping[str, tuple[Published, ...]]:
        """Publish the committed changes at once (see `closing`)."""
        return run_to_end(self.closing())

    def closing(self) -> Generator[None, None, Mapping[str, tuple[Published, ...]]]:
        """Publish the committed changes: prepare them in slices, then make them visible in one step.

        Run the generator to its end before calling this method again. Later commits belong to the next
        window. Returns the actual changes by type. The result is empty if no window is open.
        """
        self._closing_head = self.head
        self._closing, self._committed = self._committed, {url: {} for url in self._collections}
        prepared = {}
        for url, collection in self._collections.items():
            prepared[url] = yield from collection.prepare(self._closing[url])
        self.revision = self._closing_head
        changes = {}
        for url, collection in self._collections.items():
            coming = (self._staged[url], self._committed[url])
            if published := collection.publish(self.revision, prepared[url], coming):
                changes[url] = published
        self._closing = {url: {} for url in self._collections}
        return changes

    @property
    def gathered(self) -> int:
        """How many names have changed in the open window."""
        return sum(map(len, self._committed.values()))

    def forget_frames(self) -> None:
        for collection in self._collections.values():
            collection.forget_frames()

    def _stage(self, change: ResourceChange) -> None:
        url, name, resource = change.type_url, change.name, change.resource
        collection, staged = self.collection(url), self._staged[url]
        committed, closing = self._committed[url], self._closing[url]
        if resource is not None:
            collection.index(resource)
        if name in staged:
            collection.unindex(staged[name], resource, committed.get(name), closing.get(name))
        gathered = name in committed or name in closing
        if resource is not None and not gathered and collection.holds(resource):
            staged.pop(name, None)  # already published: undo a staged change, if there is one
        else:
            staged[name] = resource

    def _merge(self, url: str, staged: Mapping[str, Resource | None]) -> None:
        committed, collection = self._committed[url], self._collections[url]
        if committed:
            for name in committed.keys() & staged.keys():
                collection.unindex(committed[name], staged[name], self._closing[url].get(name))
        committed.update(staged)

    def _differs(self, url: str, staged: Mapping[str, Resource | None]) -> bool:
        committed, closing, collection = self._committed[url], self._closing[url], self._collections[url]
        for name, resource in staged.items():
            if name in committed:
                present = committed[name]
            else:
                present = closing[name] if name in closing else collection.get(name)
            if (resource and resource.frame) != (present and present.frame):
                return True
        return False
