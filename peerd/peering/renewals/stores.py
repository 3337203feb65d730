"""Keeps one small value that outlives the process, and that all replicas share."""

import asyncio
import base64
from collections.abc import Callable

from peerd.kube.base import CONFLICT, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.resources import SECRET, Resource
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table

KEY = "state.json"
RETRY_SECONDS = 10.0
_PATIENCE = 3.0  # seconds; links may be waiting


class NotStoredError(Exception):
    """The value cannot be read or written now."""


class OnDisk:
    """For a cluster without an API server."""

    def __init__(self, table: Table, namespace: str) -> None:
        self.where = f"Namespace/{namespace}"
        self._table = table
        self.value = table.load().get(KEY, b"")

    async def update(self, change: Callable[[bytes], bytes]) -> bytes:
        before, self.value = self.value, change(self.value)
        if self.value != before:
            self._table.put(KEY, self.value, replaces=bool(before))
        try:
            if self._table.dirty:
                self._table.flush()
        except StateError as error:
            raise NotStoredError(str(error)) from error
        return self.value


class InObject:
    """A ConfigMap, or a Secret. We create no Secret, because that right gives any account's token."""

    def __init__(self, client: KubeClient, resource: Resource, namespace: str, name: str) -> None:
        self.where = f"{resource.kind}/{namespace}/{name}"
        self._client = client
        self._place = resource, namespace, name

    async def update(self, change: Callable[[bytes], bytes]) -> bytes:
        try:
            async with asyncio.timeout(_PATIENCE):
                while True:
                    try:
                        return await self._update(change)
                    except ApiError as error:
                        if error.status != CONFLICT:
                            raise
        except (ApiError, ApiUnreachableError, TimeoutError) as error:
            raise NotStoredError(str(error) or "the API server does not answer") from error

    async def _update(self, change: Callable[[bytes], bytes]) -> bytes:
        resource, namespace, name = self._place
        tree = await self._client.get(*self._place)
        if tree is None:
            if resource is SECRET:
                raise NotStoredError("it does not exist")
            metadata = {"namespace": namespace, "name": name, "labels": {GENERATED_LABEL: GENERATED_VALUE}}
            tree = await self._client.apply(resource, {"metadata": metadata}, manager=FIELD_MANAGER)
        text = (tree.get("data") or {}).get(KEY) or ""
        before = base64.b64decode(text) if resource is SECRET else text.encode()
        if (after := change(before)) != before:
            patch = {
                "metadata": {"resourceVersion": tree["metadata"]["resourceVersion"]},
                "data": {KEY: (base64.b64encode(after) if resource is SECRET else after).decode()},
            }
            await self._client.merge(*self._place, patch, manager=FIELD_MANAGER)
        return after


Store = OnDisk | InObject
"""The value is text, and empty at first. `where` is the object that a problem names.

`update` stores and returns the changed value, and may call *change* again. It raises NotStoredError.
"""
