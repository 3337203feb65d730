"""Watches and writes the `peerd-mirrors` Secret. peerd has no right on any other Secret."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

import msgspec
import structlog

from peerd.addon.mirror_server.kubeconfigs import SecretEntry, read_entry
from peerd.kube.base import CONFLICT, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.messages import ObjectVersion, object_in
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import SECRET
from peerd.kube.watched_server import WatchedServer
from peerd.model.generated import FIELD_MANAGER
from peerd.model.kube.meta import KubeRecord, ObjectKey
from peerd.model.mirror_secret import MIRRORS_LABEL
from peerd.model.record import Record
from peerd.model.routing import ProbeNote

log = structlog.get_logger("peerd.mirror")

LABELS = {"istio/multiCluster": "true", MIRRORS_LABEL: "true"}
# The annotations in which replicas leave notes for each other.
REPORT = "mirrors.peerd.io/replica-"
PROBES = "mirrors.peerd.io/probes-"
LINKS = "mirrors.peerd.io/links"
TAKEN = "mirrors.peerd.io/taken"
RENEWED = "mirrors.peerd.io/renewed"
RETRIED = "mirrors.peerd.io/retried"
TO_RESTART = "mirrors.peerd.io/istiods-to-restart"


class ReplicaReport(Record, frozen=True):
    """What one replica tells the others: its watches by istiods, and the peers that it has lost."""

    readers: dict[str, list[int]] = {}  # by `SecretEntry.reader_key`
    unheard: tuple[str, ...] = ()  # the mirrors whose peers it is not connected to
    versions: tuple[tuple[int, ...], ...] = ()  # of the istiods that watch, by their user agents


class _MirrorSecretMetadata(KubeRecord, frozen=True):
    """The fields of the Secret's metadata that peerd reads."""

    resource_version: str = ""
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


class _MirrorSecretObject(KubeRecord, frozen=True):
    """The fields of the Secret that peerd reads."""

    metadata: _MirrorSecretMetadata = _MirrorSecretMetadata()
    data: dict[str, bytes | None] = {}


class MirrorSecret(Handler):
    """Watches and patches the Secret, and keeps its parsed content, also while the API server is away."""

    def __init__(self, server: WatchedServer, name: str, changed: Callable[[], None]) -> None:
        self.name = name
        self._server = server
        self._client = KubeClient(server.transport)
        self._changed = changed
        self._read_error = self._write_error = ""
        self._outdated = ""  # the last version that the API server has refused
        self.is_listed = False
        self.tried = asyncio.Event()
        """Set when the Secret is read, or peerd has learned that it may not read it."""
        self.metadata = _MirrorSecretMetadata()
        self.entries: dict[str, SecretEntry | None] = {}
        self.reports: dict[str, ReplicaReport] = {}
        self.probes: dict[str, ProbeNote] = {}  # by replica
        self.links: dict[str, str] = {}
        """The cluster behind each link, for a replica to which the peer has not sent its name."""
        self.taken: dict[str, bool] = {}
        """The clusters whose mirror an istiod has read, and whether all istiods follow it."""

    @property
    def exists(self) -> bool:
        """Whether the Secret existed when it was last read."""
        return bool(self.metadata.resource_version)

    @property
    def is_current(self) -> bool:
        """Whether the watch of the Secret works, so that its changes arrive."""
        return not self._read_error

    @property
    def error(self) -> str:
        """Why the Secret cannot be read or written, or ""."""
        return self._read_error or self._write_error

    async def run(self) -> None:
        """List and watch the Secret until cancelled."""
        target = Target((SECRET,), self._server.namespace, f"metadata.name={self.name}")
        await Reflector(self._server, target, self).run()

    async def write(self, annotations: Mapping[str, str | None], data: Mapping[str, bytes | None]) -> bool:
        """Patch these annotations and data keys into the Secret. Return False after an error.

        None removes a key. A missing Secret is only created, empty. If the Secret has changed since it was
        read, nothing is written, and that is no error.
        After such a conflict, nothing is sent while the watch is down, because it would conflict again.
        """
        namespace, version = self._server.namespace, self.metadata.resource_version
        if self.exists and version == self._outdated and not self.is_current:
            return True
        metadata: dict[str, Any] = {"name": self.name, "namespace": namespace, "labels": LABELS}
        error = ""
        try:
            if not self.exists:  # only this way to create an object works with a right on one name
                await self._client.apply(SECRET, {"metadata": metadata}, manager=FIELD_MANAGER)
            elif annotations or data or not LABELS.items() <= self.metadata.labels.items():
                metadata |= {"resourceVersion": version, "annotations": annotations}
                patch = {"metadata": metadata, "data": data}
                await self._client.merge(SECRET, namespace, self.name, patch, manager=FIELD_MANAGER)
        except ApiError as refusal:
            if refusal.status == CONFLICT:
                self._outdated = version
            else:
                error = str(refusal)
        except ApiUnreachableError as failure:
            error = str(failure)
        if error and error != self._write_error:
            log.warning("mirror_secret_not_written", secret=self.name, reason=error)
        self._write_error = error
        return not error

    def put(self, head: ObjectVersion, line: bytes) -> None:
        """Handle a listed, added or changed Secret: if it is ours, decode and load it."""
        if head.key.name == self.name:
            self._load(object_in(line, _MirrorSecretObject))

    def delete(self, key: ObjectKey) -> None:
        """Handle a deleted Secret: if it is ours, forget its content."""
        if key.name == self.name:
            self._load(_MirrorSecretObject())

    def listed(self) -> None:
        """Note that the list of the Secret is complete, and wake those who wait for it."""
        self.is_listed = True
        self.tried.set()

    def forbidden(self, problem: str) -> None:
        """Record that RBAC forbids reading the Secret, and wake those who wait for it."""
        self._read_error = problem
        self.tried.set()

    def trouble(self, problem: str) -> None:
        """Record why the watch of the Secret fails. An empty *problem* means that it works again."""
        self._read_error = problem

    def _load(self, secret: _MirrorSecretObject) -> None:
        """Parse the kubeconfigs and annotations of *secret* into our fields, and report the change."""
        self.metadata = secret.metadata
        self.entries = {key: read_entry(key, text or b"") for key, text in secret.data.items()}
        self.reports, self.probes, self.links, self.taken = {}, {}, {}, {}
        for key, text in secret.metadata.annotations.items():
            with suppress(msgspec.DecodeError):  # its writer will miss it, and write it again
                if key.startswith(REPORT):
                    self.reports[key] = msgspec.json.decode(text, type=ReplicaReport)
                elif key.startswith(PROBES):
                    self.probes[key.removeprefix(PROBES)] = msgspec.json.decode(text, type=ProbeNote)
                elif key == TAKEN:
                    self.taken = msgspec.json.decode(text, type=dict[str, bool])
                elif key == LINKS:
                    self.links = msgspec.json.decode(text, type=dict[str, str])
        self._changed()
