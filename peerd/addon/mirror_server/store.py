"""The encoded objects of all mirrors, and the watches that follow them.

Versions come from the content, so they mean the same at every replica. istiod can then take a watch to
another replica without a new list, and after a new list it skips the objects that have not changed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import msgspec
from xxhash import xxh3_64_intdigest

from peerd.addon.mirror_server.kubeconfigs import mirror_name
from peerd.addon.mirror_server.manifests import manifest
from peerd.limits import MIRROR_BACKLOG, hit
from peerd.model.mirror import Mirrored, MirrorKey
from peerd.transport.tasks import Slice

PLURALS = ("namespaces", "nodes", "gateways", "services", "pods", "endpointslices")
"""Each kind refers only to earlier ones."""
_ORDER = ("configmaps", *PLURALS)  # not every istiod watches ConfigMaps

# Without its gateway, a peer gets no call. Calls would fail if a slice's bare addresses outlived the Pods,
# which give the identities. And istiod computes a Pod again when its Service or Node goes.
_DELETIONS = ("gateways", "endpointslices", "pods", "services", "nodes", "namespaces", "configmaps")

Event = tuple[bytes, bytes]
"""The type and the object."""


class EncodedObject(NamedTuple):
    """A Kubernetes object as JSON, with its `resourceVersion`."""

    version: int
    text: bytes


def stored(tree: dict[str, Any]) -> EncodedObject:
    """Encode a Kubernetes object as JSON, with a hash of its content as the `resourceVersion`."""
    version = xxh3_64_intdigest(msgspec.json.encode(tree)) >> 1 or 1
    metadata = tree["metadata"] | {"resourceVersion": str(version)}
    text = msgspec.json.encode(tree | {"metadata": metadata})
    return EncodedObject(version, bytes(memoryview(text)))  # the copy lacks the encoder's spare room


class WatchQueue:
    """The events that one watch request has not sent yet."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.woken = asyncio.Event()
        self.is_over = False

    def add(self, event: Event) -> None:
        """Queue an event and wake the sender. If the queue is full, end the watch instead."""
        if len(self.events) >= MIRROR_BACKLOG.value:
            hit(MIRROR_BACKLOG)
            self.end()
        if not self.is_over:
            self.events.append(event)
            self.woken.set()

    def end(self) -> None:
        """Mark the watch as ended, drop its unsent events, and wake the sender."""
        self.is_over = True
        self.events = []
        self.woken.set()


class MirrorCollection:
    """The objects of one kind in one mirror, and their watches. Equal content has the same `digest`."""

    def __init__(self) -> None:
        self.objects: dict[tuple[str, str], EncodedObject] = {}
        self.digest = 0
        self.watches: dict[WatchQueue, None] = {}

    def put(self, key: tuple[str, str], new: EncodedObject | None) -> None:
        """Add or replace an object, or delete it if *new* is None. Queue the event for all watches."""
        old = self.objects.get(key)
        if old == new:
            return
        if new is None:
            event = b"DELETED", self.objects.pop(key).text
        else:
            self.objects[key] = new
            event = b"MODIFIED" if old else b"ADDED", new.text
        self.digest ^= (old.version if old else 0) ^ (new.version if new else 0)
        for watch in self.watches:
            watch.add(event)


class MirrorStore:
    """The objects of all mirrors, in one collection for each mirror and kind."""

    def __init__(self) -> None:
        self._collections: defaultdict[tuple[str, str], MirrorCollection] = defaultdict(MirrorCollection)

    async def apply(self, changes: Iterable[tuple[MirrorKey, Mirrored | None]]) -> None:
        """Encode and store changed objects, and delete those whose record is None. Watches get the events.

        Each object is added before those that refer to it. Deletions come last, the most urgent first.
        """
        work = Slice()
        steps: defaultdict[tuple[int, str, str], list[tuple[MirrorKey, Mirrored | None]]] = defaultdict(list)
        for change in changes:
            (cluster, plural, _, _), record = change
            rank = len(_ORDER) + _DELETIONS.index(plural) if record is None else _ORDER.index(plural)
            steps[rank, cluster, plural].append(change)
            await work.pause()
        for (_, cluster, plural), step in sorted(steps.items()):
            collection_key = mirror_name(cluster), plural
            for key, record in step:
                new = None if record is None else stored(manifest(key, record))
                self._collections[collection_key].put(key[2:], new)
                await work.pause()
            self._forget_unused(collection_key)
            await asyncio.sleep(0)  # the watches of this kind send first

    @contextmanager
    def watching(self, name: str, plural: str, watch: WatchQueue) -> Iterator[MirrorCollection]:
        """Subscribe *watch* to one kind of the mirror *name* for a `with` block, and yield its collection."""
        collection = self._collections[name, plural]
        collection.watches[watch] = None
        try:
            yield collection
        finally:
            del collection.watches[watch]
            self._forget_unused((name, plural))

    def count(self, name: str, plurals: Iterable[str] = PLURALS) -> int:
        """Return the number of objects of these kinds in the mirror *name*."""
        found = (self._collections.get((name, plural)) for plural in plurals)
        return sum(len(collection.objects) for collection in found if collection)

    def _forget_unused(self, collection_key: tuple[str, str]) -> None:
        """Delete the collection of a mirror and kind if it has no objects and no watches."""
        collection = self._collections[collection_key]
        if not collection.objects and not collection.watches:
            del self._collections[collection_key]
