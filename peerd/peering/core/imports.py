"""Holds the resources that were imported from one peer, and enforces their quotas (limits.py)."""

from collections.abc import Iterable, Iterator, Mapping

from peerd.limits import (
    MEMBERS,
    PEER_BYTES,
    PEER_NAME_CHARACTERS,
    PEER_PARTS,
    PEER_REASON_CHARACTERS,
    PEER_REFUSALS,
    PEER_RESOURCE_BYTES,
    PEER_RESOURCES,
    PEER_WORKLOADS,
    PLACES,
    hit,
)
from peerd.model.address import Workload
from peerd.model.changes import Change, ImportChange, ImportedWorkloadChange
from peerd.model.federation import FederatedService, GatewayHistory, Member, PeerInfo, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, MEMBER
from peerd.peering.core.storage import Origin

EncodedView = bytes
"""A View, still encoded: thousands of decoded views would fill the memory. Only status pages decode it."""

ImportedRecord = FederatedService | Workload | Member | EncodedView

_LIMITS = {ADDRESS: PEER_WORKLOADS, MEMBER: MEMBERS}


class ImportedResource(Record, frozen=True):
    """An accepted resource. `size` counts its encoded bytes. PeerInfo and Segment have no `record`."""

    version: str
    size: int
    record: ImportedRecord | None = None
    summary: int = 0
    """The digest of a service's encoded summary.

    Most updates change only the capacity. The digest is then the same, so the summary is not decoded again.
    """


class _Versions(Mapping[str, str]):
    """The versions of resources, by name. Not a dict, because a dict of 50,000 takes 20 ms to build."""

    def __init__(self, resources: Mapping[str, ImportedResource]) -> None:
        self._resources = resources

    def __getitem__(self, name: str) -> str:
        return self._resources[name].version

    def __iter__(self) -> Iterator[str]:
        return iter(self._resources)

    def __len__(self) -> int:
        return len(self._resources)


class PeerImports:
    """The accepted resources of one peer, and the reasons why its other resources were refused."""

    def __init__(self) -> None:
        self.bytes = 0
        """The total size of all payloads and versions."""
        self._parts = 0
        self._resources: dict[str, dict[str, ImportedResource]] = {}  # by type and name
        self._refused: dict[tuple[str, str], str] = {}  # type and name: reason

    def __len__(self) -> int:
        return sum(map(len, self._resources.values()))

    def of_type(self, type_url: str) -> Mapping[str, ImportedResource]:
        return self._resources.get(type_url, {})

    def versions(self) -> dict[str, Mapping[str, str]]:
        """Return the current versions by type and name. Later changes do not affect the result."""
        return {type_url: _Versions(resources.copy()) for type_url, resources in self._resources.items()}

    def changes(self, peer: ObjectKey) -> Iterator[Change]:
        for resources in self._resources.values():
            for name, resource in resources.items():
                if (change := change_of(peer, name, resource.record)) is not None:
                    yield change

    def over_quota(self, type_url: str, name: str, size: int) -> str:
        """Return why a resource exceeds a quota, or "". Call this first, to avoid the cost of decoding."""
        if size > PEER_RESOURCE_BYTES.value:
            hit(PEER_RESOURCE_BYTES)
            return f"over quota: {size} bytes, at most {PEER_RESOURCE_BYTES.value} for one resource"
        resources = self.of_type(type_url)
        previous = resources.get(name)
        limit = _LIMITS.get(type_url, PEER_RESOURCES)
        if previous is None and len(resources) >= limit.value:
            hit(limit)
            return f"over quota: more than {limit.value} resources"
        if self.bytes - (previous.size if previous is not None else 0) + size > PEER_BYTES.value:
            hit(PEER_BYTES)
            return f"over quota: more than {PEER_BYTES.value} bytes in all"
        return ""

    def too_many_parts(self, type_url: str, name: str, record: ImportedRecord | None) -> str:
        """Return why *record* exceeds the quota of parts, or ""."""
        parts = _parts(record)
        previous = self.of_type(type_url).get(name)
        if parts and self._parts - _parts(previous.record if previous else None) + parts > PEER_PARTS.value:
            hit(PEER_PARTS)
            return (
                f"over quota: its services have over {PEER_PARTS.value} parts (localities, ports and names)"
            )
        return ""

    def put(self, type_url: str, name: str, resource: ImportedResource) -> ImportedResource | None:
        """Add an accepted resource; return the one it replaces."""
        self._refused.pop((type_url, _short(name)), None)
        resources = self._resources.setdefault(type_url, {})
        previous = resources.get(name)
        resources[name] = resource
        self._count(resource, 1)
        if previous is not None:
            self._count(previous, -1)
        return previous

    def remove(self, type_url: str, name: str) -> bool:
        """Remove a resource; return whether it was imported."""
        self._refused.pop((type_url, _short(name)), None)
        resources = self._resources.get(type_url)
        resource = resources.pop(name, None) if resources is not None else None
        if resource is not None:
            self._count(resource, -1)
        return resource is not None

    def pop(self, limit: int) -> list[tuple[str, str]]:
        """Remove up to *limit* resources; return the type and name of each.

        Workloads are removed before services, because a service may have thousands of workloads. If the
        service were removed first, all its workloads would disappear in one batch.
        """
        removed: list[tuple[str, str]] = []
        while self._resources and len(removed) < limit:
            type_url = ADDRESS if ADDRESS in self._resources else next(reversed(self._resources))
            resources = self._resources[type_url]
            if resources:
                name, resource = resources.popitem()
                self._count(resource, -1)
                removed.append((type_url, name))
            else:
                del self._resources[type_url]
        return removed

    def refuse(self, type_url: str, name: str, reason: str) -> str:
        """Remember why a resource was refused, for status pages; return the reason, shortened."""
        key = type_url, _short(name)
        reason = reason[: PEER_REASON_CHARACTERS.value]
        if key in self._refused or len(self._refused) < PEER_REFUSALS.value:
            self._refused[key] = reason
        else:
            hit(PEER_REFUSALS)
        return reason

    def refused(self) -> tuple[tuple[str, str], ...]:
        """Return `<type> <name>` and the reason for each resource. A FederatedService has no `<type>`."""
        return tuple(sorted((_label(*key), reason) for key, reason in self._refused.items()))

    def _count(self, resource: ImportedResource, sign: int) -> None:
        self.bytes += sign * resource.size
        self._parts += sign * _parts(resource.record)


class HeldPeer(Record, frozen=True):
    """The present state of one link, for a snapshot."""

    remote: RemotePeer
    info: PeerInfo | None
    imports: PeerImports
    edition: int  # changes whenever `info` or `imports` change
    whole: bool  # the imports are the result of a complete sync, in this process or an earlier one
    synced: bool  # that sync was in this process
    connected: bool
    last_heartbeat: float
    origin: Origin | None
    history: GatewayHistory
    expired: bool = False


def change_of(peer: ObjectKey, name: str, record: ImportedRecord | None) -> Change | None:
    """Return the change that passes a record to derivation, or None if derivation does not use the record."""
    if isinstance(record, Workload):
        return ImportedWorkloadChange(peer, name, record)
    return ImportChange(peer, name, record) if isinstance(record, FederatedService) else None


def withdrawals(peer: ObjectKey, names: Iterable[tuple[str, str]]) -> list[Change]:
    changes: list[Change] = []
    for type_url, name in names:
        if type_url == FEDERATED_SERVICE:
            changes.append(ImportChange(peer, name, None))
        elif type_url == ADDRESS:
            changes.append(ImportedWorkloadChange(peer, name, None))
    return changes


def _parts(record: ImportedRecord | None) -> int:
    """Estimate how many parts derivation will make for a service.

    Each entry in `capacity` becomes an endpoint, which lists every port under every name of the service. The
    name of the cluster needs these endpoints again, and the name of a Pod needs one.
    """
    if not isinstance(record, FederatedService):
        return 0
    names = 2 + len(record.aliases)
    places = min(len(record.capacity), PLACES.value)
    if record.port_sets:
        places = sum(min(len(each.capacity), PLACES.value) for each in record.port_sets)
    for_cluster_name = max(1, places) if record.cluster_name else 0
    return (places + for_cluster_name + len(record.pods)) * (10 + names * len(record.ports))


def _short(name: str) -> str:
    return name[: PEER_NAME_CHARACTERS.value]


def _label(type_url: str, name: str) -> str:
    return name if type_url == FEDERATED_SERVICE else f"{type_url.rpartition('.')[2]} {name}"
