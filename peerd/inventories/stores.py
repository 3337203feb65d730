"""Where the entries of inventories are kept: in the API server, or without one in the state directory."""

import asyncio
import datetime as dt
from collections.abc import Mapping
from typing import Any, Protocol

import msgspec
from msgspec.structs import replace

from peerd.inventories.entries import Entry, Key, inventory_in, inventory_of, manifest_of
from peerd.inventories.settings import Namespaces
from peerd.kube.base import FORBIDDEN, NOT_FOUND, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit, while_held
from peerd.kube.resources import Resource, resource_of
from peerd.limits import KUBE_WRITE_S, KUBE_WRITES
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.sources.base import Sink
from peerd.sources.decode import decode_tree
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table

_MANAGER = "peerd-inventory"  # not peerd's usual field manager: derivation ignores the entries of that one
_FIXES = {
    FORBIDDEN: "let peerd's account get, create, update and delete ServiceEntries and WorkloadEntries there",
    NOT_FOUND: "create the namespace, and install Istio's CRDs",
}


class WriteError(Exception):
    """An entry was not written or not deleted."""

    def __init__(self, reason: str, fix: str = "") -> None:
        super().__init__(reason)
        self.fix = fix or "see the reason; peerd tries again"


class Store(Protocol):
    """What it holds comes back through the source of objects."""

    def is_writer(self) -> bool:
        """Whether this replica writes."""

    async def put(self, inventory: str, key: Key, entry: Entry | None) -> None:
        """Write *entry*, or delete the entry if it is None. Raises WriteError."""


class InCluster:
    """Each write has a precondition, so that it never hits an object that is not the inventory's."""

    def __init__(self, client: KubeClient, permit: Permit) -> None:
        self._client = client
        self._permit = permit

    def is_writer(self) -> bool:
        return self._permit.remaining() > 0

    async def put(self, inventory: str, key: Key, entry: Entry | None) -> None:
        await asyncio.sleep(1 / KUBE_WRITES.value)
        try:
            async with while_held(self._permit, KUBE_WRITE_S.value):
                await self._put(inventory, key, entry)
        except ApiError as error:
            raise WriteError(str(error), _FIXES.get(error.status, "")) from error
        except (ApiUnreachableError, TimeoutError) as error:
            raise WriteError(str(error) or "the API server did not answer in time") from error

    async def _put(self, inventory: str, key: Key, entry: Entry | None) -> None:
        kind, namespace, name = KINDS_BY_NAME[key[0]], key[1].namespace, key[1].name
        resource = resource_of(kind)
        live = await self._client.get(resource, namespace, name)
        if live is None:
            if entry is not None:
                await self._client.create(resource, manifest_of(entry), manager=_MANAGER)
        elif inventory_in(live["metadata"]) != inventory:
            raise WriteError("another object has this name", "use another name in the inventory")
        elif entry is None:
            await self._client.delete(resource, namespace, name, uid=live["metadata"]["uid"])
        else:
            await self._replace(resource, entry, live["metadata"])

    async def _replace(self, resource: Resource, entry: Entry, live: Mapping[str, Any]) -> None:
        manifest = manifest_of(entry)
        manifest["metadata"] |= {
            name: live[name] for name in ("resourceVersion", "finalizers") if name in live
        }
        await self._client.replace(resource, manifest, manager=_MANAGER)


class OnDisk:
    """A store that is also a source of its entries. It drops those outside the *given* namespaces."""

    def __init__(self, table: Table, clock: Clock, given: Mapping[str, Namespaces]) -> None:
        self._table = table
        self._clock = clock
        self._created: dict[Key, str] = {}
        self._restored: list[ObjectChange] = []
        self._sink: Sink | None = None
        self._writing = asyncio.Lock()
        for name, raw in table.load().items():
            kind = KINDS_BY_NAME[name.partition("/")[0]]
            entry = decode_tree(kind, msgspec.json.decode(raw))
            if entry.metadata.namespace in given.get(inventory_of(entry), ()):
                self._created[kind.name, entry.key] = entry.metadata.creation_timestamp
                self._restored.append(ObjectChange(kind.name, entry.key, entry))
            else:
                table.delete(name)

    async def run(self, sink: Sink) -> None:
        self._sink = sink
        restored, self._restored = self._restored, []
        if restored:
            sink.apply(restored)
        sink.synced()
        await asyncio.Future()

    def is_writer(self) -> bool:
        return self._sink is not None

    async def put(self, inventory: str, key: Key, entry: Entry | None) -> None:  # noqa: ARG002
        assert self._sink is not None  # noqa: S101 (`is_writer` says so)
        name = f"{key[0]}/{key[1]}"
        async with self._writing:
            created = self._created.pop(key, "")
            if entry is not None:
                now = f"{dt.datetime.fromtimestamp(self._clock.time(), dt.UTC):%Y-%m-%dT%H:%M:%SZ}"
                self._created[key] = created or now
                entry = replace(entry, metadata=replace(entry.metadata, creation_timestamp=created or now))
                self._table.put(name, msgspec.json.encode(entry), replaces=bool(created))
            elif created:
                self._table.delete(name)
            try:
                await asyncio.to_thread(self._table.flush)
            except StateError as error:
                raise WriteError(str(error)) from error
        self._sink.apply([ObjectChange(*key, entry)])
