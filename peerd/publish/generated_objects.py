"""Keep the generated objects in the cluster in sync with the results of derivation.

Peerd deletes an object only when it is sure that the object is no longer needed (decision D13). It writes
nothing before `start` is called. The objects themselves record the exports of peers, so ztunnels lose nothing
after a restart with an empty state directory:

- A peer is *silent* if it has not connected since the start and has no stored imports. Peerd keeps everything
  that may have come from a silent peer. It keeps the peer's WorkloadEntries. It also keeps the hosts, ports
  and identities in ServiceEntries, because several peers can contribute to one ServiceEntry.
- While a peer is *unsynced*, its stored imports may be outdated, and another replica may have written newer
  objects. So peerd keeps those objects of the peer that this process has never derived.

ServiceImports are written only while the API server has that kind.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from peerd.kube.objects import LiveObject, Ref
from peerd.kube.resources import GATEWAY, SERVICE, SERVICE_IMPORT
from peerd.kube.writer import Writer
from peerd.limits import GENERATED_BYTES, hit
from peerd.model.changes import GeneratedChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName, Takeover
from peerd.model.generated import DetourGateway, Generated, GeneratedServiceEntry, GeneratedServiceImport
from peerd.model.keys import ENTRY_CLUSTERS, ENTRY_GATEWAY
from peerd.model.problems.process import ProcessProblem
from peerd.model.record import Record
from peerd.publish.generated_manifests import (
    RESOURCES,
    detour_status,
    import_status,
    manifest,
    order_of,
    ref_of,
)
from peerd.publish.service_conditions import list_clusters

_WITH_STATUS = (SERVICE_IMPORT, GATEWAY)
_WITH_DEFAULTS = (SERVICE, GATEWAY)  # the API server adds fields to these


class _LiveEntry(Record, frozen=True):
    gateway: str  # the link to the object's peer; empty if the object comes from several peers
    hosts: tuple[str, ...]
    ports: tuple[dict[str, Any], ...]
    identities: tuple[str, ...]
    clusters: str


class GeneratedObjects:
    """The generated objects by `<Kind>/<namespace>/<name>`. Call all methods from the same event loop."""

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._wanted: dict[str, Generated] = {}
        self._ever_wanted: set[str] = set()
        self._live: dict[str, _LiveEntry] = {}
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

    # -- what is wanted ----------------------------------------------------------------------------------

    def update(self, changes: Iterable[tuple[str, Generated | None]]) -> None:
        for key, generated in changes:
            previous = self._wanted.pop(key, None)
            self._imports += isinstance(generated, GeneratedServiceImport) - isinstance(
                previous, GeneratedServiceImport
            )
            if isinstance(previous, GeneratedServiceEntry):
                self._service_entries[previous.service].discard(key)
            if generated is not None:
                self._wanted[key] = generated
                self._ever_wanted.add(key)
            if isinstance(generated, GeneratedServiceEntry):
                self._service_entries.setdefault(generated.service, set()).add(key)
            self._request(key)
            if self._silent and isinstance(generated, GeneratedServiceEntry) and not generated.ports:
                self._request_service(generated.service)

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
            else:
                self._live[key] = _live_entry(change.object)
                meta = change.object["metadata"]
                live = LiveObject(
                    meta.get("uid", ""), meta.get("resourceVersion", ""), change.object, applied=True
                )
            self._writer.observe(ref, live)
            if key in self._with_status or ref.resource in _WITH_STATUS:
                self._writer.observe(_status(ref), live)
            if ref.resource in _WITH_STATUS:
                self._request_status(key)
            if live is not None and key not in self._wanted:
                self._request(key)

    def start(self, silent: frozenset[str], unsynced: frozenset[str] = frozenset()) -> None:
        """Allow writes. Call this when derivation has seen all sources and all known peers.

        *silent* and *unsynced* are the Gateways (`<namespace>/<name>`) of peers in these states. Call this
        again when the sets shrink. Peers that are linked after the first call are ignored, because no
        existing object comes from them.
        """
        if self._started:
            silent, unsynced = silent & self._silent, unsynced & self._unsynced
            if (silent, unsynced) == (self._silent, self._unsynced):
                return
        self._started, self._silent, self._unsynced = True, silent, unsynced
        for key in sorted(self._wanted.keys() | self._live.keys()):
            self._request(key)

    # -- for others --------------------------------------------------------------------------------------

    def local_service(self, key: str) -> str:
        """Return the local Service (`<namespace>/<name>`) behind a ServiceEntry, or the empty string."""
        entry = self._wanted.get(key)
        if not isinstance(entry, GeneratedServiceEntry):
            return ""
        # A name in `_names` is served only by other clusters, so the Service may not exist in this cluster.
        return "" if entry.name_key in self._names else entry.service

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
        if not self._started:
            return
        ref, live, generated = ref_of(key), self._live.get(key), self._wanted.get(key)
        self._too_large.pop(key, None)
        if ref.resource is SERVICE_IMPORT and (
            not self._may_import or (generated is not None and self._silent and live is not None)
        ):
            return  # a silent peer may still export the service: the ServiceImport stays as it is
        if generated is None:
            if live is None or not self._may_be_wanted(key, live.gateway):
                self._writer.ensure(ref, None, order=order_of(ref))
            return
        takeover, clusters = None, ""
        if isinstance(generated, GeneratedServiceEntry):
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
            _keep(tree["spec"], live)
        size = len(msgspec.json.encode(tree))
        if size > GENERATED_BYTES.value:
            hit(GENERATED_BYTES)
            self._too_large[key] = size
            return
        self._writer.ensure(ref, tree, order=order_of(ref), exact=ref.resource not in _WITH_DEFAULTS)
        self._request_status(key)

    def _has_closed_name(self, service: str) -> bool:
        """A closed name has no ports. What is kept for a silent peer could open it again."""
        entries = (self._wanted[key] for key in self._service_entries[service])
        return any(isinstance(each, GeneratedServiceEntry) and not each.ports for each in entries)

    def _request_status(self, key: str) -> None:
        ref, generated = ref_of(key), self._wanted.get(key)
        if key not in self._live:
            if key in self._with_status and ref.resource in _WITH_STATUS:
                self._with_status.discard(key)
                self._writer.ensure(_status(ref), None)
        elif self._started and not self._silent and isinstance(generated, GeneratedServiceImport):
            self._write_status(key, import_status(generated), exact=True)
        elif self._started and isinstance(generated, DetourGateway):
            self._write_status(key, detour_status(generated), exact=True)

    def _write_status(self, key: str, status: dict[str, Any], *, exact: bool) -> None:
        ref = _status(ref_of(key))
        self._with_status.add(key)
        meta = {"namespace": ref.namespace, "name": ref.name}
        self._writer.ensure(ref, {"metadata": meta, "status": status}, exact=exact)

    def _may_be_wanted(self, key: str, gateway: str) -> bool:
        unheard = self._silent if key in self._ever_wanted else self._silent | self._unsynced
        return gateway in unheard if gateway else bool(unheard)


def _status(ref: Ref) -> Ref:
    return msgspec.structs.replace(ref, subresource="status")


def _live_entry(tree: Mapping[str, Any]) -> _LiveEntry:
    spec = tree.get("spec") or {}
    annotations = tree["metadata"].get("annotations") or {}
    return _LiveEntry(
        gateway=annotations.get(ENTRY_GATEWAY, ""),
        hosts=tuple(spec.get("hosts") or ()),
        ports=tuple(spec.get("ports") or ()),
        identities=tuple(spec.get("subjectAltNames") or ()),
        clusters=annotations.get(ENTRY_CLUSTERS, ""),
    )


def _clusters(name: FederatedName | None) -> str:
    """List all exporters, whatever their state. Otherwise istiod would be busy just when calls must move."""
    return "" if name is None else list_clusters(name.clusters, name.others)


def _keep(spec: dict[str, Any], live: _LiveEntry) -> None:
    """Add to *spec* the values that only *live* has."""
    spec["hosts"] = [*spec["hosts"], *(host for host in live.hosts if host not in spec["hosts"])]
    ports = spec.get("ports", [])
    used = {port["number"] for port in ports} | {port["name"] for port in ports}
    kept = [port for port in live.ports if not {port.get("number"), port.get("name")} & used]
    if ports or kept:
        spec["ports"] = [*ports, *kept]
    identities = sorted({*spec.get("subjectAltNames", ()), *live.identities})
    if identities:
        spec["subjectAltNames"] = identities
