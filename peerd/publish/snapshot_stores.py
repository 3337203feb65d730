"""Where the snapshot of imports is stored: in a ConfigMap, or in a directory that replicas share (D56)."""

import asyncio
import base64
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from peerd.kube.base import CONFLICT, FORBIDDEN, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.objects import live_object
from peerd.kube.resources import CONFIG_MAP, IMPORTS_CONFIG_MAP
from peerd.limits import SNAPSHOT_BYTES, SNAPSHOT_FILE_BYTES, Limit
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL

_NAME = "snapshot"  # the key in the ConfigMap, and the name of the file


class StoreError(Exception):
    """The snapshot cannot be read or written. If `passing` is true, it is worth trying again soon."""

    def __init__(self, reason: str, fix: str, *, passing: bool = False) -> None:
        super().__init__(reason)
        self.fix = fix
        self.passing = passing


class OvertakenError(Exception):
    """Somebody else wrote the snapshot after we read it."""


class SnapshotStore(Protocol):
    """Holds one snapshot. Both methods raise StoreError."""

    limit: Limit

    async def read(self) -> bytes | None:
        """Return None if there is no snapshot."""

    async def write(self, snapshot: bytes) -> None:
        """Replace what `read` last returned. Raises OvertakenError."""


class InConfigMap:
    """All revisions of peerd share the ConfigMap, so that a new revision starts with the imports, too."""

    limit = SNAPSHOT_BYTES

    def __init__(self, client: KubeClient, namespace: str) -> None:
        self._client = client
        self._namespace = namespace
        self._version = ""

    async def read(self) -> bytes | None:
        try:
            tree = await self._client.get(CONFIG_MAP, self._namespace, IMPORTS_CONFIG_MAP)
        except (ApiError, ApiUnreachableError) as error:
            raise _store_error(error) from error
        if tree is None:
            self._version = ""
            return None
        live = live_object(tree)
        if not live.generated:
            raise StoreError("peerd did not create this ConfigMap", "give your ConfigMap another name")
        self._version = live.resource_version
        text = (tree.get("binaryData") or {}).get(_NAME)
        return None if text is None else base64.b64decode(text)

    async def write(self, snapshot: bytes) -> None:
        metadata = {
            "namespace": self._namespace,
            "name": IMPORTS_CONFIG_MAP,
            "labels": {GENERATED_LABEL: GENERATED_VALUE},
            **({"resourceVersion": self._version} if self._version else {}),
        }
        manifest = {"metadata": metadata, "binaryData": {_NAME: base64.b64encode(snapshot).decode()}}
        try:
            # Unlike a POST, a server-side apply can be limited to one name in a Role.
            await self._client.apply(CONFIG_MAP, manifest, manager=FIELD_MANAGER)
        except (ApiError, ApiUnreachableError) as error:
            if isinstance(error, ApiError) and error.status == CONFLICT:
                raise OvertakenError from error
            raise _store_error(error) from error


def _store_error(error: ApiError | ApiUnreachableError) -> StoreError:
    refused = isinstance(error, ApiError) and error.status == FORBIDDEN
    return StoreError(str(error), "see the reason; peerd tries again", passing=not refused)


class InDirectory:
    """A file on a volume. Until the file exists, `read` returns the snapshot in *before*, if given."""

    limit = SNAPSHOT_FILE_BYTES

    def __init__(self, directory: Path, before: SnapshotStore | None = None) -> None:
        self._path = directory / _NAME
        self._before = before

    async def read(self) -> bytes | None:
        try:
            return await asyncio.to_thread(self._read)
        except FileNotFoundError:
            with suppress(StoreError):
                return None if self._before is None else await self._before.read()
            return None
        except OSError as error:
            raise StoreError(f"{self._path}: {error.strerror}", "let peerd's user read it") from error

    async def write(self, snapshot: bytes) -> None:
        try:
            await asyncio.to_thread(self._replace, snapshot)
        except OSError as error:
            fix = "check that the directory exists, has free space, and is writable for peerd's user"
            raise StoreError(f"{self._path}: {error.strerror}", fix) from error

    def _read(self) -> bytes:
        with self._path.open("rb") as file:
            return file.read(min(self.limit.value, os.fstat(file.fileno()).st_size))

    def _replace(self, snapshot: bytes) -> None:
        descriptor, draft = tempfile.mkstemp(prefix=f".{_NAME}.", dir=self._path.parent)
        try:
            with os.fdopen(descriptor, "wb") as file:
                file.write(snapshot)
                file.flush()
                os.fsync(descriptor)
            Path(draft).replace(self._path)
        finally:
            Path(draft).unlink(missing_ok=True)
