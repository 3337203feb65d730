"""Keep the generated objects in the cluster in sync with the results of derivation.

Peerd deletes an object only when it is sure that the object is no longer needed (decision D13). It writes
nothing before `start` is called. The objects themselves record the exports of peers, so ztunnels lose nothing
after a restart with an empty state directory:

- A peer is *silent* if it has not connected since the start and has no stored imports. Peerd keeps everything
  that may have come from a silent peer. It keeps the peer's WorkloadEntries. It also keeps the hosts, ports
  and identities in ServiceEntries, because several peers can contribute to one ServiceEntry.
- While a peer is *unsynced*, its stored imports may be outdated, and another replica may have written newer
  objects. So peerd keeps those objects of the peer that this process has never derived.
- Neither rule keeps the WorkloadEntries of an *avoided* peer: its mirror says that it is dead or drained.

ServiceImports are written only while the API server has that kind.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from peerd.derive.commit import Commit
from peerd.derive.names.generated_names import service_entry_name, synthetic_waypoint_name
from peerd.kube.objects import LiveObject, Ref
from peerd.kube.priorities import WritePriority
from peerd.kube.resources import GATEWAY, SERVICE_ENTRY, SERVICE_IMPORT
from peerd.kube.writer import Writer
from peerd.limits import GENERATED_BYTES, hit
from peerd.model.changes import GeneratedChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName, FederatedService, Takeover
from peerd.model.generated import (
    LOCAL_WEIGHT_PREFIX,
    SECOND_PREFIX,
    Generated,
    GeneratedServiceEntry,
    GeneratedServiceImport,
    GeneratedWorkloadEntry,
    SyntheticWaypoint,
)
from peerd.model.problems.process import ProcessProblem
from peerd.publish.entry_addresses import EntryAddresses
from peerd.publish.generated_dependents import Dependents
from peerd.publish.generated_facts import Facts, facts_of, keep, priority_of
from peerd.publish.generated_manifests import (
    RESOURCES,
    import_status,
    manifest,
    order_of,
    ref_of,
    synthetic_waypoint_status,
)
from peerd.publish.generated_quota import Quota
from peerd.publish.second_entries import SecondEntries
from peerd.publish.spare_entries import SpareEntries
from peerd.status.service_conditions import list_clusters

_WITH_STATUS = (SERVICE_IMPORT, GATEWAY)
_WITHOUT_PORTS = {"spec": {"ports": None}}


class GeneratedObjects:
    """The generated objects by `<Kind>/<namespace>/<name>`. Call all methods from the same event loop."""

    def __init__(
        self, writer: Writer, *, system_namespace: str = "istio-system", has_istiod: bool = True
    ) -> None:
        self._writer = writer
        self._has_istiod = has_istiod  # without one, no call depends on these objects
        self.left_open: dict[str, Facts] = {}
        """The ServiceEntries that still take calls which they should not."""
        self._wanted: dict[str, Generated] = {}
        self._ever_wanted: set[str] = set()
        self._live: dict[str, Facts] = {}
        self._started = False
        self._silent: frozenset[str] = frozenset()  # Gateways of peers
        self._unsynced: frozenset[str] = frozenset()
        self._too_large: dict[str, int] = {}
        self._takeovers: dict[str, Takeover] = {}
        self._names: dict[str, FederatedName] = {}  # names that no Service of this cluster serves
        self._service_entries: dict[str, set[str]] = {}  # keys by service
        self._with_status: set[str] = set()
        self._may_import = False
        self._imports = 0  # how many are wanted
        self._avoided: frozenset[str] = frozenset()
        self._synthetic: dict[str, GeneratedServiceEntry] = {}  # by the key of the entry's synthetic waypoint
        self._quota = Quota()
        self._addresses = EntryAddresses(system_namespace)
        self._second = SecondEntries(self._wanted, self._live)
        self._spares = SpareEntries(self._wanted, self._live)
        self.dependents = Dependents(self._wanted, self._live, self._synthetic, self._names)

    # -- what is wanted ----------------------------------------------------------------------------------

    def update(self, changes: Iterable[tuple[str, Generated | None]]) -> None:
        changed = dict(changes)
        for key, generated in changed.items():  # before the old entry is forgotten
            if isinstance(generated, GeneratedServiceEntry):
                self._addresses.follow_move(key, generated)
        for key, generated in changed.items():
            previous = self._wanted.pop(key, None)
            self._imports += isinstance(generated, GeneratedServiceImport) - isinstance(
                previous, GeneratedServiceImport
            )
            if isinstance(previous, GeneratedServiceEntry):
                self._forget_entry(key, previous)
            if generated is None:
                self._quota.remove(key)
                if key not in self._live:
                    self._addresses.forget(key)
            else:
                self._wanted[key] = generated
                self._ever_wanted.add(key)
            if isinstance(generated, GeneratedServiceEntry):
                self._service_entries.setdefault(generated.service, set()).add(key)
                self._synthetic[_synthetic_waypoint_key(generated)] = generated
            self._spares.follow(key)
        for key, generated in changed.items():
            self._request(key)
            if self._silent and isinstance(generated, GeneratedServiceEntry) and not generated.ports:
                self._request_service(generated.service)
        for key in self._quota.with_room():
            self._request(key)

    def _forget_entry(self, key: str, entry: GeneratedServiceEntry) -> None:
        self._service_entries[entry.service].discard(key)
        if not self._service_entries[entry.service]:
            del self._service_entries[entry.service]
        if self._synthetic.get(_synthetic_waypoint_key(entry)) is entry:
            del self._synthetic[_synthetic_waypoint_key(entry)]

    def update_mirrors(self, commit: Commit) -> None:
        """Receive which peers the mirrors avoid. Call it before `update`."""
        if commit.mirrors:
            avoided = {link for link, mirror in commit.mirrors if mirror is not None and mirror.is_avoided}
            self._avoided = self._avoided.difference(dict(commit.mirrors)) | avoided
            for key, live in self._live.items() if avoided else ():
                if live.gateway in avoided and key not in self._wanted:
                    self._request(key)

    def update_takeovers(self, changes: Iterable[tuple[str, Takeover | None]]) -> None:
        """Receive takeovers that outlive their Services (`Commit.takeovers`, decision D23)."""
        for service, takeover in changes:
            if takeover is None:
                self._takeovers.pop(service, None)
            else:
                self._takeovers[service] = takeover
            self._request_service(service)

    def update_names(self, changes: Iterable[tuple[str, FederatedName | None]]) -> None:
        for key, name in changes:
            previous = self._names.pop(key, None)
            current = None if name is None or name.own else name
            if current is not None:
                self._names[key] = current
            either = current or previous
            if either is not None and _clusters(previous) != _clusters(current):
                self._request_service(either.service)

    def set_addresses(self, key: str, addresses: Mapping[str, Sequence[str]] | None) -> None:
        """Record each host's addresses in the status of a ServiceEntry (decision D28). None removes them."""
        ref = _status(ref_of(key))
        if addresses is None:
            if key in self._with_status:
                self._with_status.discard(key)
                self._writer.ensure(ref, None)
            return
        entries = [{"host": host, "value": value} for host, values in addresses.items() for value in values]
        self._write_status(key, {"addresses": entries}, exact=False)

    def allow_imports(self, allowed: bool) -> None:  # noqa: FBT001 (it has one meaning)
        if allowed == self._may_import:
            return
        self._may_import = allowed
        for key in sorted(self._wanted.keys() | self._live.keys()):
            if ref_of(key).resource is not SERVICE_IMPORT:
                continue
            if allowed:
                self._request(key)
            elif self._started:
                self._writer.ensure(ref_of(key), None)

    @property
    def lacks_imports(self) -> bool:
        """Whether there are ServiceImports that cannot be written, because the API server lacks the kind."""
        return not self._may_import and self._imports > 0

    # -- what exists -------------------------------------------------------------------------------------

    def observe(self, changes: Sequence[GeneratedChange]) -> None:
        for change in changes:
            if change.kind not in RESOURCES:
                continue
            key = f"{change.kind}/{change.key}"
            ref = ref_of(key)
            live = None
            if change.object is None:
                self._live.pop(key, None)
                if key not in self._wanted:
                    self._ever_wanted.discard(key)
                    self._addresses.forget(key)
            else:
                self._live[key] = facts_of(change.object)
                meta = change.object["metadata"]
                live = LiveObject(
                    meta.get("uid", ""), meta.get("resourceVersion", ""), change.object, applied=True
                )
            self._writer.observe(ref, live)
            self._spares.follow(key)
            if key in self._with_status or ref.resource in _WITH_STATUS:
                self._writer.observe(_status(ref), live)
            if ref.resource in _WITH_STATUS:
                self._request_status(key)
            self._check_open(key)
            if change.object is None:
                continue
            has_moved = ref.resource is SERVICE_ENTRY and self._addresses.observe(key, change.object)
            if has_moved or key not in self._wanted or self._quota.is_waiting(key):
                self._request(key)

    def start(self, silent: frozenset[str], unsynced: frozenset[str] = frozenset()) -> None:
        """Allow writes. Call this when derivation has seen all sources and all known peers.

        *silent* and *unsynced* are the Gateways (`<namespace>/<name>`) of peers in these states. Call this
        again every second or so. Peers that are linked after the first call are ignored, because no
        existing object comes from them.
        """
        if self._started:
            silent, unsynced = silent & self._silent, unsynced & self._unsynced
        has_changed = not self._started or (silent, unsynced) != (self._silent, self._unsynced)
        self._started, self._silent, self._unsynced = True, silent, unsynced
        if has_changed:  # existing objects first, because they count against the quota in any case
            for key in (*sorted(self._live), *sorted(self._wanted.keys() - self._live.keys())):
                self._request(key)

    def write_postponed(self, now: float) -> None:
        """Request the second ServiceEntries and spare entries that had to wait. Call this every second."""
        for key in (*self._second.due(now), *self._spares.due()):
            self._request(key)

    # -- for others --------------------------------------------------------------------------------------

    def is_wanted(self, key: str) -> bool:
        return key in self._wanted

    def entry_lags(self, service: FederatedService) -> bool:
        """Return whether istiod's ztunnels cannot know the global name of our *service* yet, or its ports."""
        main = service_entry_name(service.namespace, service.name, "")
        for key in self._service_entries.get(service.resource_name, ()) if self._has_istiod else ():
            entry, live = self._wanted[key], self._live.get(key)
            if isinstance(entry, GeneratedServiceEntry) and entry.name == main:
                return live is None or not live.has_targets_of(entry)
        return False

    @property
    def unwritten(self) -> Mapping[str, Collection[str]]:
        """The objects beyond each cluster's limit."""
        return self._quota.waiting

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        return tuple(
            ProcessProblem.GeneratedTooLarge(key, "spec", size, GENERATED_BYTES.value)
            for key, size in sorted(self._too_large.items())
        )

    # -- requests to the writer --------------------------------------------------------------------------

    def _request_service(self, service: str) -> None:
        for key in sorted(self._service_entries.get(service, ())):
            self._request(key)

    def _request(self, key: str) -> None:
        if self._started and not self._spares.must_wait(key):
            self._ensure(key)
            self._check_open(key)

    def _check_open(self, key: str) -> None:
        """Check whether a name that must close is still open.

        A name must close, and a spare entry must leave it, even if the API server refuses one kind of write.
        """
        ref, live, wanted = ref_of(key), self._live.get(key), self._wanted.get(key)
        if ref.name.startswith(LOCAL_WEIGHT_PREFIX):
            self._writer.close_if_refused(ref, self._spares.closing_patch(key))
        if ref.resource is not SERVICE_ENTRY or not self._has_istiod or not self._started:
            return
        self.left_open.pop(key, None)
        if live is not None and isinstance(wanted, GeneratedServiceEntry):
            live = msgspec.structs.replace(live, service=wanted.service)
        elif live is not None and (self._may_be_wanted(key, "") or live.defines_no_name):
            live = None
        if live is not None and live.is_left_open(self._entries_of(live.service)):
            self.left_open[key] = live
        self._writer.close_if_refused(ref, _WITHOUT_PORTS if key in self.left_open else None)

    def _entries_of(self, service: str) -> list[GeneratedServiceEntry]:
        entries = (self._wanted[key] for key in self._service_entries.get(service, ()))
        return [each for each in entries if isinstance(each, GeneratedServiceEntry)]

    def _ensure(self, key: str) -> None:
        ref, live, generated = ref_of(key), self._live.get(key), self._wanted.get(key)
        self._too_large.pop(key, None)
        if ref.resource is SERVICE_IMPORT and (
            not self._may_import or (generated is not None and self._silent and live is not None)
        ):
            return  # a silent peer may still export the service: the ServiceImport stays as it is
        if is_second := ref.name.startswith(SECOND_PREFIX):
            generated = self._second.to_write(key)
        if generated is None:
            if live is None or is_second or not self._may_be_wanted(key, live.gateway):
                self._writer.ensure(ref, None, order=order_of(ref), priority=self._priority(key, None))
            return
        if not self._quota.admit(key, self._causes(key, generated), exists=live is not None):
            return
        takeover, clusters = None, ""
        if isinstance(generated, GeneratedServiceEntry):
            generated = self._addresses.assign(key, generated)
            takeover = self._takeovers.get(generated.service)
            clusters = _clusters(self._names.get(generated.name_key))
            if self._silent and live is not None:
                clusters = live.clusters  # a silent peer may still serve the name
        tree = manifest(generated, takeover, clusters)
        if (
            self._silent
            and live is not None
            and isinstance(generated, GeneratedServiceEntry)
            and not self._has_closed_name(generated.service)
        ):
            keep(tree["spec"], live)
        size = len(msgspec.json.encode(tree))
        if size > GENERATED_BYTES.value:
            hit(GENERATED_BYTES)
            self._too_large[key] = size
            return
        exact = ref.resource is not GATEWAY  # the API server adds defaults to it
        self._writer.ensure(
            ref, tree, order=order_of(ref), exact=exact, priority=self._priority(key, facts_of(tree))
        )
        self._request_status(key)

    def _causes(self, key: str, generated: Generated) -> Sequence[str]:
        """Return the clusters for which we write an object, or none if our own Service needs it."""
        if isinstance(generated, GeneratedWorkloadEntry):
            return (generated.cluster,)
        if isinstance(generated, GeneratedServiceImport):
            return generated.clusters
        entry = generated if isinstance(generated, GeneratedServiceEntry) else self._synthetic.get(key)
        name = None if entry is None else self._names.get(entry.name_key)
        return () if name is None else name.clusters

    def _priority(self, key: str, wanted: Facts | None) -> WritePriority:
        return priority_of(key, self._live.get(key), wanted, self._quota.cluster_of(key))

    def _has_closed_name(self, service: str) -> bool:
        """Return whether any name of a service is closed.

        A closed name has no ports. What is kept for a silent peer could open it again.
        """
        return any(not each.ports for each in self._entries_of(service))

    def _request_status(self, key: str) -> None:
        ref, generated = ref_of(key), self._wanted.get(key)
        if key not in self._live:
            if key in self._with_status and ref.resource in _WITH_STATUS:
                self._with_status.discard(key)
                self._writer.ensure(_status(ref), None)
        elif self._started and not self._silent and isinstance(generated, GeneratedServiceImport):
            self._write_status(key, import_status(generated), exact=True)
        elif self._started and isinstance(generated, SyntheticWaypoint):
            self._write_status(key, synthetic_waypoint_status(generated), exact=True)

    def _write_status(self, key: str, status: dict[str, Any], *, exact: bool) -> None:
        ref = _status(ref_of(key))
        self._with_status.add(key)
        meta = {"namespace": ref.namespace, "name": ref.name}
        priority = WritePriority(peer=self._quota.cluster_of(key), topics=())
        self._writer.ensure(ref, {"metadata": meta, "status": status}, exact=exact, priority=priority)

    def _may_be_wanted(self, key: str, gateway: str) -> bool:
        if f"/{LOCAL_WEIGHT_PREFIX}" in key:
            return False  # its Pod may no longer be ready
        if gateway in self._avoided:
            return False
        unheard = self._silent if key in self._ever_wanted else self._silent | self._unsynced
        return gateway in unheard if gateway else bool(unheard)


def _status(ref: Ref) -> Ref:
    return msgspec.structs.replace(ref, subresource="status")


def _synthetic_waypoint_key(entry: GeneratedServiceEntry) -> str:
    return f"{GATEWAY.kind}/{entry.namespace}/{synthetic_waypoint_name(entry.hosts[0])}"


def _clusters(name: FederatedName | None) -> str:
    """List all exporters, whatever their state. Otherwise istiod would be busy just when calls must move."""
    return "" if name is None else list_clusters(name.clusters, name.others)
