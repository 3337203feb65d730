"""Follows and writes the Secret of the mirrors. peerd has no right on any other."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

import msgspec
import structlog

from peerd.kube.base import CONFLICT, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.messages import ObjectVersion, object_json
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import SECRET
from peerd.kube.watched_server import WatchedServer
from peerd.mirror.kubeconfigs import Entry, read_entry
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
RETRIED = "mirrors.peerd.io/retried"
TO_RESTART = "mirrors.peerd.io/istiods-to-restart"


class Report(Record, frozen=True):
    """What one replica tells the others."""

    readers: dict[str, list[int]] = {}  # by `Entry.seat`
    unheard: tuple[str, ...] = ()  # the mirrors whose peers it does not hear


class _Meta(KubeRecord, frozen=True):
    resource_version: str = ""
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


class _Secret(KubeRecord, frozen=True):
    metadata: _Meta = _Meta()
    data: dict[str, bytes | None] = {}


class MirrorSecret(Handler):
    """The last known state of the Secret. It stays while the API server is away."""

    def __init__(self, server: WatchedServer, name: str, changed: Callable[[], None]) -> None:
        self.name = name
        self._server = server
        self._client = KubeClient(server.transport)
        self._changed = changed
        self._read_error = self._write_error = ""
        self.is_listed = False
        self.tried = asyncio.Event()
        """Set when the Secret is read, or peerd has learned that it may not read it."""
        self.metadata = _Meta()
        self.entries: dict[str, Entry | None] = {}
        self.reports: dict[str, Report] = {}
        self.probes: dict[str, ProbeNote] = {}  # by replica
        self.links: dict[str, str] = {}
        """The cluster behind each link, for a replica to which the peer has not said its name."""
        self.taken: dict[str, bool] = {}
        """The clusters whose mirror an istiod has read, and whether all istiods follow it."""

    @property
    def exists(self) -> bool:
        return bool(self.metadata.resource_version)

    @property
    def is_current(self) -> bool:
        """Whether changes of the Secret arrive."""
        return not self._read_error

    @property
    def error(self) -> str:
        return self._read_error or self._write_error

    async def run(self) -> None:
        target = Target((SECRET,), self._server.namespace, f"metadata.name={self.name}")
        await Reflector(self._server, target, self).run()

    async def write(self, annotations: Mapping[str, str | None], data: Mapping[str, bytes | None]) -> bool:
        """Change these keys, unless the Secret has changed meanwhile. Return False after an error."""
        namespace, version = self._server.namespace, self.metadata.resource_version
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
            error = "" if refusal.status == CONFLICT else str(refusal)
        except ApiUnreachableError as failure:
            error = str(failure)
        if error and error != self._write_error:
            log.warning("mirror_secret_not_written", secret=self.name, reason=error)
        self._write_error = error
        return not error

    def put(self, head: ObjectVersion, raw: bytes | msgspec.Raw, *, event: bool) -> None:
        if head.key.name == self.name:
            self._take(msgspec.json.decode(object_json(raw, event=event), type=_Secret))

    def delete(self, key: ObjectKey) -> None:
        if key.name == self.name:
            self._take(_Secret())

    def listed(self) -> None:
        self.is_listed = True
        self.tried.set()

    def forbidden(self, problem: str) -> None:
        self._read_error = problem
        self.tried.set()

    def trouble(self, problem: str) -> None:
        self._read_error = problem

    def _take(self, secret: _Secret) -> None:
        self.metadata = secret.metadata
        self.entries = {key: read_entry(key, text or b"") for key, text in secret.data.items()}
        self.reports, self.probes, self.links, self.taken = {}, {}, {}, {}
        for key, text in secret.metadata.annotations.items():
            with suppress(msgspec.DecodeError):  # its writer will miss it, and write it again
                if key.startswith(REPORT):
                    self.reports[key] = msgspec.json.decode(text, type=Report)
                elif key.startswith(PROBES):
                    self.probes[key.removeprefix(PROBES)] = msgspec.json.decode(text, type=ProbeNote)
                elif key == TAKEN:
                    self.taken = msgspec.json.decode(text, type=dict[str, bool])
                elif key == LINKS:
                    self.links = msgspec.json.decode(text, type=dict[str, str])
        self._changed()
