"""Follow the objects of the cluster's API server.

Each kind has a reflector of its own (peerd/kube/reflector.py). The reflector for Pods starts first, but Pods
are sent to the sink after all other kinds. By then derivation has every object that it needs for a Pod, so it
processes each Pod only once. There may be up to 50,000 Pods.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable
from random import Random
from typing import Any

import msgspec

from peerd.kube.base import ApiTransport
from peerd.kube.messages import ObjectVersion, object_in
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import CRL_CONFIG_MAP, ISSUERS_CONFIG_MAP, resource_of
from peerd.kube.watched_server import WatchedServer
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GENERATED_KINDS, GENERATED_PREFIX, is_derived
from peerd.model.keys import DOMAIN_LABEL, GENERATED_LABEL, REVISION
from peerd.model.kube.attached import ALL_UNREADABLE, ATTACHED_KINDS, ISTIO_GATEWAY, Attached
from peerd.model.kube.kinds import CONFIG_MAP, INGRESS, KINDS, POD, Kind
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.problems.sources import SourceProblem
from peerd.sources.base import Sink
from peerd.sources.decode import DecodeError, decode_checked, decode_tree
from peerd.sources.faulty_policies import POLICIES

_FIRST_BATCH_SECONDS = 0.05
_BUILT_IN_GROUPS = frozenset({"", "discovery.k8s.io", "networking.k8s.io"})


class KubernetesSource:
    """`peerd.sources.base.Source` for an API server.

    Args:
        system_namespace: the namespace with the mesh configuration. Its uid identifies the cluster.
        revision: an Istio revision. Both its ConfigMap and the default ConfigMap are watched (decision D6).
        has_istiod: also follow the ConfigMaps of all its revisions, and the Gateways of Istio's own API.
        events: receives a counter of events for each kind.
        installed: receives the names of the kinds that the server has.
    """

    def __init__(
        self,
        transport: ApiTransport,
        *,
        system_namespace: str,
        random: Random,
        revision: str = "",
        has_istiod: bool = False,
        events: dict[str, Counter[str]] | None = None,
        installed: set[str] | None = None,
    ) -> None:
        self._events = {} if events is None else events
        self._installed = set() if installed is None else installed
        self._server = WatchedServer(transport, system_namespace, random)
        self._system_namespace = system_namespace
        self._revision = revision
        self._has_istiod = has_istiod
        self._kinds = (*KINDS, *ATTACHED_KINDS.values(), *((ISTIO_GATEWAY,) if has_istiod else ()), INGRESS)

    async def run(self, sink: Sink) -> None:
        batcher = Batcher(sink)
        failures = _Failures(batcher)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(batcher.run())
            required = [kind for kind in self._kinds if kind is not POD and not kind.optional]
            optional = [kind for kind in self._kinds if kind.optional]

            def follow(kinds: Iterable[Kind]) -> list[_Handler]:
                handlers = [handler for kind in kinds for handler in self._handlers(kind, batcher, failures)]
                for handler in handlers:
                    events = self._events.setdefault(handler.kind, Counter())
                    handler.reflector = Reflector(self._server, handler.target, handler, events)
                    tasks.create_task(handler.reflector.run())
                return handlers

            pods = follow([POD])
            # Read required kinds first. If the API server allows those but refuses an optional kind, the
            # refusal is not temporary.
            for kinds in (required, optional):
                for handler in follow(kinds):
                    await handler.complete.wait()
            batcher.release_pods()
            for handler in pods:
                await handler.complete.wait()
            batcher.synced()

    def _handlers(self, kind: Kind, batcher: Batcher, failures: _Failures) -> list[_Handler]:
        return [_Handler(kind, target, self._installed, batcher, failures) for target in self._targets(kind)]

    def _targets(self, kind: Kind) -> Iterable[Target]:
        versions = tuple(resource_of(kind, version) for version in kind.versions)
        if kind is not CONFIG_MAP:
            return (Target(versions, defined=kind.group not in _BUILT_IN_GROUPS),)
        names = ["istio", CRL_CONFIG_MAP, ISSUERS_CONFIG_MAP]
        if self._revision:
            names.append(f"istio-{self._revision}")
        others = ",".join(f"metadata.name!={name}" for name in names)
        of_revisions = Target(versions, self._system_namespace, others, label_selector=REVISION)
        return (
            *((of_revisions,) if self._has_istiod else ()),
            *(Target(versions, self._system_namespace, f"metadata.name={name}") for name in names),
            Target(versions, self._system_namespace, label_selector=f"{DOMAIN_LABEL}=true"),
        )


class Batcher:
    """Collects changes until the next turn of the event loop, and keeps the latest change of each object.

    Pods are held back until `release_pods` is called.
    """

    def __init__(self, sink: Sink) -> None:
        self._sink = sink
        self._changes: dict[tuple[str, ObjectKey], ObjectChange] = {}
        self._pods: dict[tuple[str, ObjectKey], ObjectChange] | None = {}  # None: they were released
        self._generated: dict[tuple[str, ObjectKey], GeneratedChange] = {}
        self._reports: dict[str, tuple[Diagnostic, ...]] = {}
        self._pending = asyncio.Event()
        self._synced = False

    async def run(self) -> None:
        while True:
            await self._pending.wait()
            if not self._synced:
                await asyncio.sleep(_FIRST_BATCH_SECONDS)
            self.flush()

    def put(self, kind: str, key: ObjectKey, value: KubeObject | None) -> None:
        """*value* is None if the object was deleted."""
        kept = self._pods if self._pods is not None and kind == POD.name else self._changes
        kept[kind, key] = ObjectChange(kind, key, value)
        self._pending.set()

    def put_generated(self, change: GeneratedChange) -> None:
        self._generated[change.kind, change.key] = change
        self._pending.set()

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        """Add the problems of *where*. They are sent after the objects."""
        self._reports[where] = diagnostics
        self._pending.set()

    def release_pods(self) -> None:
        if self._pods:
            self._changes |= self._pods
            self._pending.set()
        self._pods = None

    def synced(self) -> None:
        """After this call, batches are sent without delay."""
        self._synced = True
        self.flush()
        self._sink.synced()

    def flush(self) -> None:
        self._pending.clear()
        changes, self._changes = self._changes, {}
        generated, self._generated = self._generated, {}
        reports, self._reports = self._reports, {}
        if changes:
            self._sink.apply(list(changes.values()))
        if generated:
            self._sink.apply_generated(list(generated.values()))
        for where, diagnostics in reports.items():
            self._sink.report(where, diagnostics)


class KindObjects(Handler):
    """Decodes the objects of one kind and reports their problems.

    An object that cannot be decoded keeps its last good state until it is corrected or deleted. The fields of
    policies are checked, because an API server with newer or looser definitions accepts fields that peerd
    does not know.
    """

    def __init__(self, kind: Kind, batcher: Batcher) -> None:
        self._kind = kind
        self._batcher = batcher
        self._can_be_generated = kind.name in GENERATED_KINDS
        self._generated: set[ObjectKey] = set()
        self._faulty: set[ObjectKey] = set()

    def put(self, head: ObjectVersion, line: bytes) -> None:
        key = head.key
        problems: tuple[Diagnostic, ...] = ()
        try:
            if self._kind.name in POLICIES:
                value, problems = self._decode_policy(line)
            else:
                value = self._decode(line)
        except DecodeError as error:
            self._faulty.add(key)
            self._report(key, (error.diagnostic,))
            return
        if problems or key in self._faulty:
            (self._faulty.add if problems else self._faulty.discard)(key)
            self._report(key, problems)
        if self._can_be_generated and _may_be_generated(value):
            tree = object_in(line, dict)
            if is_derived(self._kind.name, tree["metadata"]):
                self._put_generated(key, tree)
                return
        self._delete_generated(key)
        self._batcher.put(self._kind.name, key, value)

    def put_pod(self, head: ObjectVersion, pod: KubeObject) -> None:
        self._clear_fault(head.key)
        self._batcher.put(self._kind.name, head.key, pod)

    def delete(self, key: ObjectKey) -> None:
        self._clear_fault(key)
        if not self._delete_generated(key):
            self._batcher.put(self._kind.name, key, None)

    def _clear_fault(self, key: ObjectKey) -> None:
        if key in self._faulty:
            self._faulty.discard(key)
            self._report(key, ())

    def _put_generated(self, key: ObjectKey, tree: dict[str, Any]) -> None:
        if key not in self._generated:
            self._generated.add(key)
            # The sink may still have a user's object under this key, so send a deletion.
            self._batcher.put(self._kind.name, key, None)
        tree["metadata"].pop("managedFields", None)
        self._batcher.put_generated(GeneratedChange(self._kind.name, key, tree))

    def _delete_generated(self, key: ObjectKey) -> bool:
        if key not in self._generated:
            return False
        self._generated.discard(key)
        self._batcher.put_generated(GeneratedChange(self._kind.name, key, None))
        return True

    def _decode(self, line: bytes) -> KubeObject:
        try:
            return object_in(line, self._kind.type)
        except msgspec.ValidationError:
            return decode_tree(self._kind, object_in(line, dict))  # it may have nulls

    def _decode_policy(self, line: bytes) -> tuple[KubeObject, tuple[Diagnostic, ...]]:
        value, faults, problems = decode_checked(self._kind, object_in(line, dict))
        label = f"{self._kind.name}/{value.key}"
        return value, (*problems, *(fault.diagnostic(label, "") for fault in faults))

    def _report(self, key: ObjectKey, diagnostics: tuple[Diagnostic, ...]) -> None:
        self._batcher.report(f"{self._kind.name}/{key}", diagnostics)


def _may_be_generated(value: KubeObject) -> bool:
    """Check the name too, because a user can remove the label but cannot change the name."""
    meta = value.metadata
    return GENERATED_LABEL in meta.labels or meta.name.startswith(GENERATED_PREFIX)


class _Handler(KindObjects):
    """Also notes whether its *target* is complete, absent or forbidden."""

    def __init__(
        self, kind: Kind, target: Target, installed: set[str], batcher: Batcher, failures: _Failures
    ) -> None:
        super().__init__(kind, batcher)
        self.kind = kind.name
        self.target = target
        self.reflector: Reflector | None = None
        self.complete = asyncio.Event()
        self._installed = installed
        self._failures = failures

    def listed(self) -> None:
        if self.reflector is not None and self.reflector.has_kind:
            self._installed.add(self.kind)
        else:
            self._installed.discard(self.kind)
        self._mark_unreadable(is_unreadable=False)
        self.complete.set()

    def trouble(self, problem: str) -> None:
        self._failures.put(self.target, problem)
        if not problem:
            self._mark_unreadable(is_unreadable=False)

    def forbidden(self, _problem: str) -> None:
        if self._kind.optional:
            self._mark_unreadable(is_unreadable=True)
            self.complete.set()  # peerd starts without it

    def _mark_unreadable(self, *, is_unreadable: bool) -> None:
        """Tell derivation whether this kind can be read.

        Derivation must assume that a kind which we may not read has a policy for every waypoint.
        """
        if self.kind in ATTACHED_KINDS:
            self._batcher.put(self.kind, ALL_UNREADABLE, Attached() if is_unreadable else None)


class _Failures:
    """Reports why kinds cannot be followed. A failure that affects several kinds is reported once."""

    def __init__(self, batcher: Batcher) -> None:
        self._batcher = batcher
        self._current: dict[Target, str] = {}

    def put(self, target: Target, problem: str) -> None:
        """Set the problem of *target*. An empty *problem* clears it."""
        if problem:
            self._current[target] = problem
        else:
            self._current.pop(target, None)
        place, problems = ("(API server)", "(list and watch)"), sorted(set(self._current.values()))
        self._batcher.report("API server", tuple(SourceProblem.WatchFails(*place, each) for each in problems))
