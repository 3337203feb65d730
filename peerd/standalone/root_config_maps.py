"""Writes the roots that every workload trusts into ConfigMap `istio-ca-root-cert` in every namespace.

If the CA has a revocation list, ConfigMap `istio-ca-crl` holds it. That ConfigMap stays when the list is
removed, because an old list is better than none.

peerd overwrites other roots that an istiod has written. It leaves istiod's copy of the same certificates,
although the text may differ: both run for a moment when a cluster changes its mode.
"""

import asyncio
from collections.abc import Iterable
from functools import lru_cache
from itertools import chain

import msgspec
import structlog
from cryptography import x509

from peerd.identity.ca_bundle import CRL, CaBundle
from peerd.identity.pem import PemError, read_certificates
from peerd.kube.base import NOT_FOUND, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit, while_held
from peerd.kube.messages import ObjectVersion, object_in
from peerd.kube.rate_limits import ObjectLimits, Overload
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import CONFIG_MAP, CRL_CONFIG_MAP, ROOTS_CONFIG_MAP, ROOTS_KEY
from peerd.kube.watched_server import WatchedServer
from peerd.kube.writer import OBJECT_WRITE_SECONDS
from peerd.limits import KUBE_WRITE_S, KUBE_WRITES, OBJECT_WRITES, hit
from peerd.model.changes import Change, ObjectChange
from peerd.model.clock import Clock
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.retry import TokenBucket, retry_wait

log = structlog.get_logger("peerd.roots")

_IGNORED_NAMESPACES = frozenset({"kube-system", "kube-public", "kube-node-lease", "local-path-storage"})
_LABELS = {GENERATED_LABEL: GENERATED_VALUE, "istio.io/config": "true"}
_PARALLEL_WRITES = {False: 32, True: 8}  # key False: first attempts; key True: retries
_PERMIT_SECONDS = 1.0  # the pause between two checks of the permit
_ISTIOD = "pilot-discovery"  # its name in managedFields

_Data = dict[str, str]


class _Writer(Record, frozen=True):
    manager: str = ""


class _Metadata(Record, frozen=True, rename="camel"):
    managed_fields: tuple[_Writer, ...] = ()


class _ConfigMap(Record, frozen=True):
    metadata: _Metadata = _Metadata()
    data: _Data = {}


class RootConfigMaps:
    """Keeps the ConfigMaps current. Call `apply` and `set_ca` at any time, and `run` in a task."""

    def __init__(
        self,
        server: WatchedServer,
        *,
        clock: Clock,
        permit: Permit,
        ztunnels: Iterable[str] = (),
    ) -> None:
        """*ztunnels* are accounts, as `namespace/account`. They need the roots even in kube-system."""
        needed = {server.namespace, *(each.partition("/")[0] for each in ztunnels)}
        self._ignored = _IGNORED_NAMESPACES - needed
        self._server = server
        self._client = KubeClient(server.transport)
        self._clock = clock
        self._permit = permit
        self._namespaces: set[str] = set()
        self._wanted: dict[str, _Data] = {}  # by name of the ConfigMap
        self._live: dict[ObjectKey, _Data] = {}
        self._of_istiod: set[ObjectKey] = set()
        self._listed: set[str] = set()  # ConfigMap names whose initial list is complete
        self._due: dict[ObjectKey, None] = {}
        self._busy: set[ObjectKey] = set()  # ConfigMaps that are being written or wait for a retry
        self._failures: dict[ObjectKey, int] = {}  # failed writes in a row
        self._overload = Overload(clock, server.random)
        self._slots = {retry: asyncio.Semaphore(count) for retry, count in _PARALLEL_WRITES.items()}
        self._wake = asyncio.Event()
        self._limit = TokenBucket(KUBE_WRITES.value, KUBE_WRITES.value, clock.monotonic())
        self._object_limits: ObjectLimits[ObjectKey] = ObjectLimits(
            1 / OBJECT_WRITE_SECONDS, OBJECT_WRITES.value
        )
        self.written = 0

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            for name in (ROOTS_CONFIG_MAP, CRL_CONFIG_MAP):
                target = Target((CONFIG_MAP,), field_selector=f"metadata.name={name}")
                tasks.create_task(Reflector(self._server, target, _ConfigMapHandler(name, self)).run())
            tasks.create_task(self._write_all())

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            if not isinstance(change, ObjectChange) or change.kind != "Namespace":
                continue
            name = change.key.name
            gone = change.object is None or bool(change.object.metadata.deletion_timestamp)
            if gone or name in self._ignored:
                self._namespaces.discard(name)
            else:
                self._namespaces.add(name)
                for config_map in self._wanted:
                    self._compare(ObjectKey(name, config_map))

    def set_ca(self, bundle: CaBundle) -> None:
        self._wanted = {ROOTS_CONFIG_MAP: {ROOTS_KEY: bundle.roots_text}}
        if bundle.crl:
            self._wanted[CRL_CONFIG_MAP] = {CRL: bundle.crl.decode("ascii", "replace")}
        self._compare_all()

    @property
    def behind(self) -> bool:
        """Whether any ConfigMap still has outdated roots. ConfigMaps that do not exist yet are ignored."""
        wanted = self._wanted.get(ROOTS_CONFIG_MAP)
        return any(
            key.name == ROOTS_CONFIG_MAP and self._live.get(key, wanted) != wanted
            for key in chain(self._due, self._busy)
        )

    # -- what exists -------------------------------------------------------------------------------------

    def observe(self, key: ObjectKey, data: _Data | None, *, by_istiod: bool = False) -> None:
        """Note what a ConfigMap now holds. *data* is None if the ConfigMap was deleted."""
        if by_istiod:
            self._of_istiod.add(key)
        else:
            self._of_istiod.discard(key)
        if data is None:
            self._live.pop(key, None)
        else:
            # Share one copy of the text between all namespaces.
            wanted = self._wanted.get(key.name)
            self._live[key] = wanted if data == wanted and wanted is not None else data
        self._compare(key)

    def listed(self, name: str) -> None:
        """Record that all ConfigMaps called *name* were listed, so other namespaces have none."""
        if name not in self._listed:
            self._listed.add(name)
            self._compare_all()

    def _compare_all(self) -> None:
        for namespace in sorted(self._namespaces):
            for name in self._wanted:
                self._compare(ObjectKey(namespace, name))

    def _compare(self, key: ObjectKey) -> None:
        wanted = self._wanted.get(key.name)
        known = key.name in self._listed and key.namespace in self._namespaces
        if wanted is None or not known or self._holds(key, wanted):
            self._due.pop(key, None)
            self._failures.pop(key, None)
        elif key not in self._busy:
            self._due[key] = None
            self._wake.set()

    def _holds(self, key: ObjectKey, wanted: _Data) -> bool:
        """In istiod's copy of the roots, comments, line ends and the order do not count."""
        if key.name == ROOTS_CONFIG_MAP and key in self._of_istiod:
            return _certificates(self._live[key].get(ROOTS_KEY, "")) == _certificates(wanted[ROOTS_KEY])
        return self._live.get(key) == wanted

    # -- writing -----------------------------------------------------------------------------------------

    async def _write_all(self) -> None:
        async with asyncio.TaskGroup() as writes:
            while True:
                await self._wake.wait()
                key = next(iter(self._due), None)
                if key is None:
                    self._wake.clear()
                    continue
                if self._permit.remaining() <= 0:
                    await asyncio.sleep(_PERMIT_SECONDS)
                    continue
                now = self._clock.monotonic()
                limited = self._limit.wait(now)
                wait = max(limited, self._overload.wait())
                if wait:
                    if limited == wait:
                        hit(KUBE_WRITES)
                    await asyncio.sleep(wait)
                    continue
                del self._due[key]
                if self._take_write(key, now):
                    self._limit.take(now)
                    self._busy.add(key)
                    writes.create_task(self._write(key))

    def _take_write(self, key: ObjectKey, now: float) -> bool:
        """Return whether this ConfigMap may be written now. If not, schedule a later attempt."""
        wait = self._object_limits.wait(key, now)
        if not wait:
            self._object_limits.take(key, now)
            return True
        hit(OBJECT_WRITES)
        log.warning("root_fought_over", config_map=str(key), fix="find its other writer, perhaps istiod")
        asyncio.get_running_loop().call_later(wait, self._compare, key)
        return False

    async def _write(self, key: ObjectKey) -> None:
        wait = 0.0
        try:
            # Retries have their own slots, so that a slow webhook in some namespaces does not delay the first
            # write to a new namespace.
            async with self._slots[key in self._failures], while_held(self._permit, KUBE_WRITE_S.value):
                await self._apply(key)
        except (TimeoutError, ApiError, ApiUnreachableError) as error:
            if not isinstance(error, TimeoutError) or self._permit.remaining() > 0:
                failures = self._failures[key] = self._failures.get(key, 0) + 1
                wait = max(self._overload.failed(key, error), retry_wait(failures, self._server.random))
                if not _namespace_ends(error):
                    log.warning("root_not_written", config_map=str(key), reason=str(error) or "no answer")
        else:
            self._overload.succeeded()
            self._failures.pop(key, None)
        asyncio.get_running_loop().call_later(wait, self._release, key)

    def _release(self, key: ObjectKey) -> None:
        self._busy.discard(key)
        self._compare(key)

    async def _apply(self, key: ObjectKey) -> None:
        if (wanted := self._wanted.get(key.name)) is None:
            return  # the revocation list was removed while its write waited
        manifest = {
            "metadata": {"namespace": key.namespace, "name": key.name, "labels": _LABELS},
            "data": wanted,
        }
        await self._client.apply(CONFIG_MAP, manifest, manager=FIELD_MANAGER)
        self.written += 1
        self._live[key] = wanted


@lru_cache(maxsize=4)
def _certificates(text: str) -> frozenset[x509.Certificate]:
    try:
        return frozenset(read_certificates(text.encode()))
    except PemError:
        return frozenset()


def _namespace_ends(error: Exception) -> bool:
    """Whether the namespace is gone or terminating. If so, the source will soon report it as deleted."""
    gone = isinstance(error, ApiError) and error.status == NOT_FOUND
    return gone or "being terminated" in str(error)


class _ConfigMapHandler(Handler):
    """Receives all ConfigMaps with a given name."""

    def __init__(self, name: str, config_maps: RootConfigMaps) -> None:
        self._name = name
        self._config_maps = config_maps

    def put(self, head: ObjectVersion, line: bytes) -> None:
        try:
            found = object_in(line, _ConfigMap)
        except msgspec.ValidationError:
            found = _ConfigMap()  # overwrite it
        by_istiod = _Writer(_ISTIOD) in found.metadata.managed_fields
        self._config_maps.observe(head.key, found.data, by_istiod=by_istiod)

    def delete(self, key: ObjectKey) -> None:
        self._config_maps.observe(key, None)

    def listed(self) -> None:
        self._config_maps.listed(self._name)

    def trouble(self, problem: str) -> None:
        if problem:
            log.warning("roots_not_followed", config_map=self._name, reason=problem)
