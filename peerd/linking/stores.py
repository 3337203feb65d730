"""Where automatic links are kept: in the API server, or in the state directory if there is none."""

import asyncio
import datetime as dt
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol

import msgspec
import structlog

from peerd.derive.imports.gateway_addresses import is_automatic
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import Lease
from peerd.kube.objects import Ref
from peerd.kube.resources import GATEWAY
from peerd.kube.writer import Writer
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.generated import FIELD_MANAGER
from peerd.model.kube import kinds
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectKey
from peerd.sources.decode import decode_tree
from peerd.state.keyed_log import Table

log = structlog.get_logger("peerd.linking")

_Write = Callable[..., Awaitable[Any]]


class DirectoryLinks:
    """Keeps links in memory and in the state directory, for a cluster without an API server.

    *apply* passes objects to all parts of peerd, in the same way as the source. `follow` receives the
    source's changes.
    """

    def __init__(self, table: Table, apply: Callable[[Sequence[ObjectChange]], None], clock: Clock) -> None:
        self._table = table
        self._apply = apply
        self._clock = clock
        self._links: dict[str, dict[str, Any]] = {}
        self._recorded: dict[str, bytes] = {}
        self._files: set[ObjectKey] = set()  # Gateways that users wrote
        self._changed = asyncio.Event()

    def restore(self) -> None:
        """Apply the links that the previous process saved. Call this method before the source starts."""
        self._recorded = self._table.load()
        self._links = {name: msgspec.json.decode(raw) for name, raw in self._recorded.items()}
        for tree in self._links.values():
            self._apply([_change(tree)])

    def follow(self, changes: Sequence[ObjectChange]) -> None:
        """Receive changed objects. A link that a user wrote replaces an automatic link of the same name."""
        for change in changes:
            if change.kind != GATEWAY.kind:
                continue
            if isinstance(change.object, Gateway) and not is_automatic(change.object):
                self._files.add(change.key)
                self._forget(change.key)
            elif change.object is None:
                self._files.discard(change.key)
                self._forget(change.key)

    def put(self, tree: dict[str, Any], *, proven: bool) -> None:  # noqa: ARG002 (replicas share no links)
        metadata = tree["metadata"]
        key = ObjectKey(metadata["namespace"], metadata["name"])
        if key in self._files:
            return
        before = self._links.get(str(key))
        now = dt.datetime.fromtimestamp(self._clock.time(), dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        created = now if before is None else before["metadata"]["creationTimestamp"]
        tree = {**tree, "metadata": {**metadata, "creationTimestamp": created}}
        if tree != before:
            self._links[str(key)] = tree
            self._changed.set()
            self._apply([_change(tree)])

    def delete(self, key: ObjectKey) -> None:
        if str(key) in self._links:
            self._forget(key)
            self._apply([ObjectChange(GATEWAY.kind, key, None)])

    async def has_ended(self, revision: str) -> bool:  # noqa: ARG002 (only one process uses the directory)
        return True

    def _forget(self, key: ObjectKey) -> None:
        if self._links.pop(str(key), None) is not None:
            self._changed.set()

    async def run(self) -> None:
        while True:
            await self._changed.wait()
            self._changed.clear()
            present = {name: msgspec.json.encode(tree) for name, tree in self._links.items()}
            for name in self._recorded.keys() - present.keys():
                self._table.delete(name)
            for name, raw in present.items():
                if self._recorded.get(name) != raw:
                    self._table.put(name, raw, replaces=name in self._recorded)
            self._recorded = present
            await self._table.flush_until_written(
                lambda error: log.warning("links_not_recorded", reason=str(error))
            )


def _change(tree: dict[str, Any]) -> ObjectChange:
    # Copy the addresses to the status, as a gateway controller would.
    gateway = decode_tree(kinds.GATEWAY, {**tree, "status": {"addresses": tree["spec"]["addresses"]}})
    return ObjectChange(GATEWAY.kind, gateway.key, gateway)


class Publishing(Protocol):
    """The means to write into our own cluster."""

    writer: Writer
    lease: Lease
    objects: KubeClient

    async def has_ended(self, revision: str) -> bool: ...


class ClusterLinks:
    """Stores links in the API server. Each replica reads them back, just like the links that users wrote.

    Normally the replica with the Lease writes the links. But another cluster may connect to any one of our
    replicas, and it announces its address only to that replica. So each replica may create and correct the
    links of clusters that announce themselves to it.
    """

    def __init__(self, publishing: Publishing) -> None:
        self.has_ended = publishing.has_ended
        self._writer = publishing.writer
        self._permit = publishing.lease
        self._client = publishing.objects
        self._existing: dict[ObjectKey, Gateway] = {}
        self._writing: dict[ObjectKey, asyncio.Task[None]] = {}

    def restore(self) -> None:
        """Do nothing: the source reads the links from the API server."""

    async def run(self) -> None:
        """Return at once, because the writer already runs in another task."""

    def follow(self, changes: Sequence[ObjectChange]) -> None:
        for change in changes:
            if change.kind != GATEWAY.kind:
                continue
            before = self._existing.pop(change.key, None)
            if isinstance(change.object, Gateway):
                self._existing[change.key] = change.object
            if before is not None and not _same(before, change.object):
                # Another replica or a user changed the link. If the link is now wrong, `put` is called again.
                self._writer.forget(_ref(change.key))

    def put(self, tree: dict[str, Any], *, proven: bool) -> None:
        """Create or change a Gateway. *proven* means that this replica got the address from the peer."""
        metadata = tree["metadata"]
        key = ObjectKey(metadata["namespace"], metadata["name"])
        if self._permit.remaining() > 0:
            # Do not require an exact match, because users may add annotations, such as a draining weight.
            self._writer.ensure(_ref(key), tree, exact=False)
        elif proven and key not in self._existing:
            self._begin(key, tree, self._client.create)
        elif proven and is_automatic(self._existing[key]):
            self._begin(key, tree, self._client.apply)

    def delete(self, key: ObjectKey) -> None:
        if self._permit.remaining() > 0:
            self._writer.ensure(_ref(key), None)

    def _begin(self, key: ObjectKey, tree: dict[str, Any], write: _Write) -> None:
        if key not in self._writing:
            task = self._writing[key] = asyncio.ensure_future(self._write(key, tree, write))
            task.add_done_callback(lambda _written: self._writing.pop(key))

    async def _write(self, key: ObjectKey, tree: dict[str, Any], write: _Write) -> None:
        try:
            await write(GATEWAY, tree, manager=FIELD_MANAGER)
        except (ApiError, ApiUnreachableError) as error:
            log.info("link_not_written", gateway=str(key), reason=str(error))


LinkStore = DirectoryLinks | ClusterLinks


def _same(before: Gateway, now: object) -> bool:
    """Return whether a Gateway is unchanged, ignoring its status."""
    return (
        isinstance(now, Gateway)
        and before.spec == now.spec
        and before.metadata.annotations == now.metadata.annotations
    )


def _ref(key: ObjectKey) -> Ref:
    return Ref(GATEWAY, key.namespace, key.name)
