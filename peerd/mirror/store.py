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

from peerd.limits import MIRROR_BACKLOG, hit
from peerd.mirror.kubeconfigs import mirror_name
from peerd.mirror.manifests import manifest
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


class Stored(NamedTuple):
    """An object as JSON."""

    version: int
    text: bytes


def stored(tree: dict[str, Any]) -> Stored:
    version = xxh3_64_intdigest(msgspec.json.encode(tree)) >> 1 or 1
    metadata = tree["metadata"] | {"resourceVersion": str(version)}
    return Stored(version, msgspec.json.encode(tree | {"metadata": metadata}))


class Watch:
    """The events that one request has not sent yet."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.woken = asyncio.Event()
        self.is_over = False

    def add(self, event: Event) -> None:
        if len(self.events) >= MIRROR_BACKLOG.value:
            hit(MIRROR_BACKLOG)
            self.end()
        if not self.is_over:
            self.events.append(event)
            self.woken.set()

    def end(self) -> None:
        self.is_over = True
        self.events = []
        self.woken.set()


class Collection:
    """The objects of one kind in one mirror. Equal collections have the same `digest`."""

    def __init__(self) -> None:
        self.objects: dict[tuple[str, str], Stored] = {}
        self.digest = 0
        self.watches: dict[Watch, None] = {}

    def put(self, key: tuple[str, str], new: Stored | None) -> None:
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
    """Has a collection for each mirror's name and plural."""

    def __init__(self) -> None:
        self._collections: defaultdict[tuple[str, str], Collection] = defaultdict(Collection)

    async def apply(self, changes: Iterable[tuple[MirrorKey, Mirrored | None]]) -> None:
        """Add each object before those that refer to it. Then delete the others, the most urgent first."""
        work = Slice()
        steps: defaultdict[tuple[int, str, str], list[tuple[MirrorKey, Mirrored | None]]] = defaultdict(list)
        for change in changes:
            (cluster, plural, _, _), record = change
            rank = len(_ORDER) + _DELETIONS.index(plural) if record is None else _ORDER.index(plural)
            steps[rank, cluster, plural].append(change)
            await work.pause()
        for (_, cluster, plural), step in sorted(steps.items()):
            place = mirror_name(cluster), plural
            for key, record in step:
                new = None if record is None else stored(manifest(key, record))
                self._collections[place].put(key[2:], new)
                await work.pause()
            self._forget_unused(place)
            await asyncio.sleep(0)  # the watches of this kind send first

    @contextmanager
    def watching(self, name: str, plural: str, watch: Watch) -> Iterator[Collection]:
        collection = self._collections[name, plural]
        collection.watches[watch] = None
        try:
            yield collection
        finally:
            del collection.watches[watch]
            self._forget_unused((name, plural))

    def count(self, name: str, plurals: Iterable[str] = PLURALS) -> int:
        found = (self._collections.get((name, plural)) for plural in plurals)
        return sum(len(collection.objects) for collection in found if collection)

    def _forget_unused(self, place: tuple[str, str]) -> None:
        collection = self._collections[place]
        if not collection.objects and not collection.watches:
            del self._collections[place]
