"""The objects that peerd generates in its own cluster, and the records that these objects hold."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice

import structlog

from peerd.derive.addresses import choose_allocation
from peerd.derive.commit import Commit
from peerd.kube.lease import Permit
from peerd.kube.resources import SERVICE_ENTRY
from peerd.kube.writer import Writer
from peerd.limits import PEER_OBJECTS
from peerd.model.changes import Change, GeneratedChange, ObjectChange, TakeoverChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Takeover
from peerd.model.printable import some
from peerd.model.problems.process import ProcessProblem
from peerd.publish.allocator import Allocator
from peerd.publish.cluster_allocations import ClusterAllocations
from peerd.publish.generated_manifests import recorded_takeover, written_weight
from peerd.publish.generated_objects import GeneratedObjects
from peerd.publish.host_owners import HostOwners
from peerd.publish.refused_weights import RefusedWeights

log = structlog.get_logger("peerd.generated")

_NAMED = 500  # so many objects beyond a peer's limit are also reported on their Services
_SECONDS_TO_CLOSE = 5.0  # a name that stays open for longer is reported


class GeneratedEntries(Allocator):
    """The generated ServiceEntries and WorkloadEntries of one cluster.

    These entries also record addresses and takeovers. The replica with the Lease chooses an address and
    writes it into an entry. Each replica serves the address only after reading it from the API server.

    Args:
        writer: writes the objects.
        permit: says whether this replica may write.
        emit: gives changes to derivation.
        clock: measures how long a freed address stays unused.
        system_namespace: entries in this namespace may hold records about services of any namespace.
        has_istiod: whether an istiod gives the entries to its proxies.
    """

    def __init__(
        self,
        writer: Writer,
        permit: Permit,
        emit: Callable[[Sequence[Change]], None],
        clock: Clock,
        *,
        system_namespace: str = "istio-system",
        has_istiod: bool = True,
    ) -> None:
        self._system_namespace = system_namespace
        self._writer = writer
        self._emit = emit
        self._objects = GeneratedObjects(writer, system_namespace=system_namespace, has_istiod=has_istiod)
        self.entry_lags = self._objects.entry_lags
        self._clock = clock
        self._refused_weights = RefusedWeights()
        self._open_since: dict[str, float] = {}
        self._clusters: dict[str, str] = {}  # by the key of their link
        self._logged_no_imports = False  # whether we logged why no ServiceImports are written
        # A service can have several entries, for example briefly while an entry is being moved. Each entry
        # records the takeover.
        self._takeovers: dict[str, dict[str, Takeover]] = {}
        """The recorded takeovers, keyed by service and then by entry."""
        self._service_of: dict[str, str] = {}
        """For each entry that records a takeover: the service that the entry belongs to."""
        self._emitted: dict[str, Takeover] = {}
        """The takeovers that were passed to derivation, by service."""
        self._owners = HostOwners(system_namespace)
        self._allocations = ClusterAllocations(
            record=self._objects.set_addresses,
            emit=emit,
            choose=choose_allocation,
            may_choose=lambda: permit.remaining() > 0,
            clock=clock,
            may_record=self._owners.may_record,
        )

    async def run(self) -> None:
        await self._writer.run()

    def committed(self, commit: Commit) -> None:
        for link, peer in (*commit.peers, *commit.mirrors):
            if peer is None:
                self._clusters.pop(link, None)
            elif peer.cluster:
                self._clusters[link] = peer.cluster
        self._objects.update_mirrors(commit)
        self._objects.update_names(commit.federation)
        self._objects.update(commit.generated)
        self._objects.update_takeovers(commit.takeovers)

    async def record(self, commit: Commit) -> Sequence[Change]:
        """Return nothing: derivation gets an address only after it is read from the API server."""
        self._allocations.serve(self._owners.update(commit.generated))
        self._allocations.want(commit.wanted_hosts)
        self._allocations.allocate()
        return ()

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        """Receive the objects of users, whose ServiceEntries may need addresses too."""
        self._allocations.apply_users(changes)

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        """Receive generated objects as they are in the cluster, and pass their records to derivation (D5)."""
        self._objects.observe(changes)
        self._allocations.apply_generated(changes)
        takeovers = [takeover for change in changes for takeover in self._apply_takeover(change)]
        weights = (written_weight(f"{change.kind}/{change.key}", change.object) for change in changes)
        if records := [*takeovers, *filter(None, weights)]:
            self._emit(records)

    def _apply_takeover(self, change: GeneratedChange) -> Iterator[Change]:
        """Yield the takeovers that a changed ServiceEntry begins or ends.

        A takeover ends when no entry records it (D23).
        """
        if change.kind != SERVICE_ENTRY.kind:
            return
        name = str(change.key)
        service, takeover = ("", None) if change.object is None else recorded_takeover(change.object)
        previous_service = self._service_of.pop(name, None)
        if previous_service is not None:
            del self._takeovers[previous_service][name]
        # Any user can copy our labels, so ignore an entry that describes a service of another namespace.
        is_trusted = change.key.namespace in {self._system_namespace, service.partition("/")[0]}
        if takeover is not None and is_trusted:
            self._service_of[name] = service
            self._takeovers.setdefault(service, {})[name] = takeover
        for changed in sorted(self._takeovers.keys() & {previous_service, service}):
            records = self._takeovers[changed]
            if not records:
                del self._takeovers[changed]
                del self._emitted[changed]
                yield TakeoverChange(changed, None)
            elif (current := records[min(records)]) != self._emitted.get(changed):
                self._emitted[changed] = current
                yield TakeoverChange(changed, current)

    def delete_unused(self, unknown: frozenset[str], unsynced: frozenset[str] = frozenset()) -> None:
        """Delete objects that derivation does not need. Call it periodically after the first derivation.

        *unsynced* are the Gateways of peers that have not synced since the start. *unknown* are the unsynced
        Gateways for which no imports are stored. Objects that may belong to unsynced peers are not deleted
        (decision D13).
        """
        self._objects.start(unknown, unsynced)
        now = self._clock.monotonic()
        self._objects.write_postponed(now)
        self._follow_refusals(now)
        self._open_since = {key: self._open_since.get(key, now) for key in self._objects.left_open}
        self._allocations.allocate()  # this replica may have acquired the Lease meanwhile

    def _follow_refusals(self, now: float) -> None:
        """Tell derivation which Services cannot get the entries for their weights."""
        reasons = {
            service: reason
            for ref, reason in self._writer.refusals().items()
            if (service := self._objects.dependents.weighted_service(str(ref)))
        }
        if changes := list(self._refused_weights.follow(reasons, now)):
            self._emit(changes)

    def allow_imports(self, allowed: bool) -> None:  # noqa: FBT001 (the only argument)
        """Record whether the API server has the kind ServiceImport. Call it periodically."""
        self._objects.allow_imports(allowed)
        if not self._logged_no_imports and self._objects.lacks_imports:
            self._logged_no_imports = True
            log.info("service_imports_not_written", reason="the API server does not have that kind")

    @property
    def problems(self) -> tuple[Diagnostic, ...]:
        """The objects that could not be written, with the reason."""
        problems = list(self._objects.diagnostics)
        reasons = {str(ref): reason for ref, reason in self._writer.problems().items()}
        problems += (ProcessProblem.WriteRefused(key, "(whole object)", why) for key, why in reasons.items())
        for cluster, keys in sorted(self._objects.unwritten.items()):
            links = (f"Gateway/{link}" for link, name in self._clusters.items() if name == cluster)
            where = min(links, default=f"Namespace/{self._system_namespace}")  # its link may not name it
            problem = ProcessProblem.PeerCausesTooManyObjects(where, "(imports)", cluster, PEER_OBJECTS.value)
            problems.append(problem)
            # The link speaks for the rest, because this runs every second.
            reasons |= dict.fromkeys(islice(keys, _NAMED), problem.message)
        # Users look at their Service, not at the generated object.
        problems += (
            ProcessProblem.GlobalNameNotWritten(f"Service/{service}", "(global name)", key, reasons[key])
            for service, key in sorted(self._objects.dependents.local_services(reasons).items())
        )
        return (*problems, *islice(self._open_names(reasons), _NAMED))

    def _open_names(self, reasons: Mapping[str, str]) -> Iterator[Diagnostic]:
        """Report the names that should have been closed by now.

        This looks at the objects, so a replica without the Lease finds them too.
        """
        now = self._clock.monotonic()
        for key, live in sorted(self._objects.left_open.items()):
            is_late = now - self._open_since.get(key, now) >= _SECONDS_TO_CLOSE
            # A deletion that is not refused may wait behind thousands of others.
            if is_late and (self._objects.is_wanted(key) or key in reasons):
                # Any user can copy our annotations, and name the Service of another namespace.
                is_trusted = key.split("/")[1] in {self._system_namespace, live.service.partition("/")[0]}
                where = f"Service/{live.service}" if is_trusted else key
                yield ProcessProblem.NameStillOpen(where, "(global name)", some(live.hosts), key)

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        return self._allocations.diagnostics
