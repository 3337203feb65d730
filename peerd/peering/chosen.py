"""The exports that only chosen clusters get (the annotation `export-to`).

They never enter the views that peers share. The stream of a chosen cluster gets a store of its own with them,
which lies over the shared view.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable

from peerd.model.audience import ExportedWorkload, KnownCluster, Visibility
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, Resource, ResourceChange
from peerd.peering.core.resources import encode_federated_service
from peerd.peering.core.steady import ExportChange
from peerd.peering.exports import ExportView, PeerExports, encode_workload, rules_of
from peerd.xds.core.layered import LayeredStore
from peerd.xds.core.store import ResourceStore


class ChosenView:
    """What one stream of a chosen cluster sees."""

    def __init__(self, peer: KnownCluster, shared: ExportView) -> None:
        self.peer = peer
        self.shared = shared
        self.own = ResourceStore((FEDERATED_SERVICE, ADDRESS), "")  # only the shared store writes responses
        self.store = LayeredStore(shared.store, self.own)
        self.rules = rules_of(self.store, shared.lineage)


class _Table:
    """The resources of one type, by the clusters that they name."""

    def __init__(self, type_url: str, encode: Callable[[str, ChosenView], Resource | None]) -> None:
        self.type_url = type_url
        self.encode = encode
        self.names: defaultdict[KnownCluster, dict[str, None]] = defaultdict(dict)
        self._clusters: dict[str, tuple[KnownCluster, ...]] = {}

    def put(self, name: str, visibilities: Iterable[Visibility]) -> Iterable[KnownCluster]:
        """Return the clusters that the resource names now or named before."""
        before = self._clusters.pop(name, ())
        audiences = (each.audience for each in visibilities if each.audience is not None)
        now = tuple(dict.fromkeys(cluster for audience in audiences for cluster in audience.clusters))
        for cluster in before:
            del self.names[cluster][name]
            if not self.names[cluster]:
                del self.names[cluster]
        for cluster in now:
            self.names[cluster][name] = None
            self._clusters[name] = now
        return dict.fromkeys((*before, *now))


class ChosenExports:
    """Keeps these exports, and the views of the streams that get them."""

    def __init__(self, shared: PeerExports) -> None:
        self._shared = shared
        self._services: dict[str, tuple[Visibility, Resource]] = {}
        self._workloads: dict[str, ExportedWorkload] = {}
        self._service_table = _Table(FEDERATED_SERVICE, self._service_for)
        self._workload_table = _Table(ADDRESS, self._workload_for)
        self._views: dict[KnownCluster, list[ChosenView]] = {}

    def names(self, peer: KnownCluster) -> bool:
        """Return whether some export names *peer*."""
        return peer in self._service_table.names

    def open(self, peer: KnownCluster, shared: ExportView) -> ChosenView:
        view = ChosenView(peer, shared)
        self._views.setdefault(peer, []).append(view)
        for table in (self._service_table, self._workload_table):
            view.own.stage(_changes(table, table.names.get(peer, ()), view))
        view.own.commit()
        view.own.close_window()
        self._shared.advance(view.own.revision)
        return view

    def close(self, view: ChosenView) -> None:
        self._views[view.peer].remove(view)
        if not self._views[view.peer]:
            del self._views[view.peer]

    def commit(self, changes: Iterable[ExportChange]) -> bool:
        """Take the changes of all services. Return whether they name a cluster that no export named."""
        changed: dict[str, tuple[Visibility, ...]] = {}
        for name, service in changes:
            if self._services.pop(name, None) is not None:
                changed[name] = ()
            if service is not None and service.audience is not None:
                self._services[name] = service.visibility, encode_federated_service(service)
                changed[name] = (service.visibility,)
        audiences = [each.audience for group in changed.values() for each in group if each.audience]
        is_new = not all(self.names(cluster) for each in audiences for cluster in each.clusters)
        self._publish(self._service_table, changed)
        return is_new

    def commit_workloads(self, changes: Iterable[tuple[str, ExportedWorkload | None]]) -> None:
        changed: dict[str, tuple[Visibility, ...]] = {}
        for uid, chosen in changes:
            self._workloads.pop(uid, None)
            changed[uid] = () if chosen is None else chosen.visibilities
            if chosen is not None:
                self._workloads[uid] = chosen
        self._publish(self._workload_table, changed)

    def _publish(self, table: _Table, changed: dict[str, tuple[Visibility, ...]]) -> None:
        concerned: defaultdict[ChosenView, list[str]] = defaultdict(list)
        for name, visibilities in changed.items():
            for cluster in table.put(name, visibilities):
                for view in self._views.get(cluster, ()):
                    concerned[view].append(name)
        for view, names in concerned.items():
            view.own.advance(view.shared.store.revision)
            view.own.commit(_changes(table, names, view))
            view.own.close_window()
        if concerned:
            self._shared.advance(max(view.own.revision for view in concerned))

    def _service_for(self, name: str, view: ChosenView) -> Resource | None:
        if name not in self._services:
            return None
        visibility, resource = self._services[name]
        return resource if visibility.includes(view.peer, same_segment=view.shared.same_segment) else None

    def _workload_for(self, uid: str, view: ChosenView) -> Resource | None:
        chosen = self._workloads.get(uid)
        if chosen is None or not view.shared.same_network:
            return None
        same_segment = view.shared.same_segment
        workload = chosen.seen_by(view.peer, same_segment=same_segment)
        is_shared = workload == chosen.seen_by(None, same_segment=same_segment)
        return None if is_shared else encode_workload(workload)


def _changes(table: _Table, names: Iterable[str], view: ChosenView) -> list[ResourceChange]:
    return [ResourceChange(table.type_url, name, table.encode(name, view)) for name in names]
