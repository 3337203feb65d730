"""Update the statuses of Gateways, GatewayClasses, Services and ServiceExports.

The publisher stores the known state of each object. After a change, it marks the affected objects, and
`flush` asks the writer to write their new statuses, or lets them wait in status_queue.py. The conditions in a
status are computed in gateway_conditions.py and service_conditions.py.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from itertools import islice
from math import inf
from typing import Any

import msgspec

from peerd.derive.imports.gateway_addresses import recorded_gateway_addresses
from peerd.derive.imports.network_gateways import untrusted
from peerd.kube.objects import LiveObject, Ref
from peerd.kube.priorities import Urgency, WritePriority
from peerd.kube.resources import GATEWAY, GATEWAY_CLASS, SERVICE, SERVICE_EXPORT
from peerd.kube.writer import Writer
from peerd.limits import PROMPT_STATUSES
from peerd.model.call_status import Loss
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway, GatewayClass
from peerd.model.kube.meta import KubeObject, ObjectKey, StatusCondition
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.mesh import Settings
from peerd.model.service_details import Importers
from peerd.publish.admitted_clusters import Admitted, ImporterLists
from peerd.publish.link_debounce import LinkDebounce
from peerd.publish.service_debounce import ServiceDebounce
from peerd.publish.status_queue import Place, StatusQueue
from peerd.status import gateway_conditions as gateways
from peerd.status.call_watch import CallWatch
from peerd.status.conditions import CONNECTED, DATA_PLANE, PROBLEM, SUCCEEDED, Condition, conditions_tree
from peerd.status.gateway_conditions import GatewayFacts, PathFacts, PeerFacts
from peerd.status.probe_noise import without_noise
from peerd.status.service_conditions import SERVICE_TYPES, export_conditions, service_conditions
from peerd.status.service_news import Status
from peerd.status.shared_services import asks_to_share

_RESOURCES = {resource.kind: resource for resource in (GATEWAY, GATEWAY_CLASS, SERVICE, SERVICE_EXPORT)}
STATUS_KINDS = tuple(_RESOURCES)
_WithConditions = Gateway | GatewayClass | Service | ServiceExport
PEERD_CONDITIONS = frozenset(
    {CONNECTED, SUCCEEDED, DATA_PLANE, PROBLEM} | {type_ for type_ in SERVICE_TYPES if "/" in type_}
)
"""Condition types that only peerd writes. After a restart, they show which statuses peerd wrote."""

# The status of a Gateway is more than a report: istiod, peers and a new peerd act on it.
_OF_GATEWAY, _REPORT = WritePriority(topics=()), WritePriority(Urgency.REPORT, topics=())
_GATEWAYS_AT_ONCE = 10  # the writer cannot write them faster, and thousands would stop peerd for a second
_SERVICES_AT_ONCE = 100  # global ones; the others have no status to compute


class StatusPublisher:
    """Publishes statuses. Call all methods from the same event loop.

    Args:
        clock: its wall-clock time only dates the troubles of calls.
        peer: returns the connection behind an istio-remote Gateway; None if peerd does not dial it.
        path: returns the state of the path to the endpoints behind an istio-remote Gateway.
        may_be_lossy: returns whether that path has timed out, and is still being measured.
        gateway: returns the state of a Gateway that peerd runs.
        settings: peerd's settings, such as the namespaces where Gateways have an effect.
    """

    def __init__(
        self,
        writer: Writer,
        *,
        clock: Clock,
        settings: Settings,
        peer: Callable[[ObjectKey], PeerFacts | None],
        path: Callable[[ObjectKey], PathFacts],
        may_be_lossy: Callable[[ObjectKey], bool],
        gateway: Callable[[ObjectKey], GatewayFacts | None] = lambda _key: None,
    ) -> None:
        self._writer = writer
        self._clock = clock
        self._cluster = settings.cluster_id
        self._peer = peer
        self._path = path
        self._with_istiod = settings.mode.has_istiod  # it writes its own conditions on Gateways (D33)
        self._gateway = gateway
        self._settings = settings
        remote = () if self._with_istiod else (gateways.REMOTE_CONTROLLER,)
        self._controllers = frozenset({gateways.EAST_WEST_CONTROLLER, *remote})
        self._objects: dict[str, dict[ObjectKey, KubeObject]] = {kind: {} for kind in STATUS_KINDS}
        self.calls = CallWatch(settings.cluster_id, self._written)
        self._services: dict[str, str] = {}  # by the key of each name
        self._diagnostics: dict[str, dict[str, Diagnostic]] = {}  # by object
        self._exported: dict[ObjectKey, None] = {}  # the Services that this cluster shares
        self._with_peers: set[ObjectKey] = set()  # the Services that a peer serves too
        self._importers = ImporterLists(Admitted())
        # The published state.
        self._started: float | None = None
        self._changed: OrderedDict[Place, None] = OrderedDict()
        self._changed_gateways: dict[Place, None] = {}
        self._published: set[Ref] = set()
        self._queue = StatusQueue()
        self._debounce, self._links = ServiceDebounce(may_be_lossy), LinkDebounce(peer)

    # -- what is known -----------------------------------------------------------------------------------

    def update_object(self, kind: str, key: ObjectKey, value: KubeObject | None) -> None:
        """*kind* is in STATUS_KINDS. *value* is None if the object was deleted."""
        if kind == "ServiceExport" and not self._settings.service_exports:
            return
        ref = _ref(kind, key)
        if value is not None:
            self._objects[kind][key] = value
            self._count(key)
            self._mark(kind, key)
            if ref in self._published:
                self._writer.observe(ref, _live_object(value))
            return
        self._objects[kind].pop(key, None)
        self._queue.remove(Place(kind, key))
        self._debounce.note_written(Place(kind, key))
        self._count(key)
        if kind == "Service":
            self._mark_export(key)
        if kind == "Gateway":
            self._links.forget(key)
            self._debounce.note_path(str(key), None, self._clock.monotonic())
        if ref in self._published:
            self._published.discard(ref)
            self._writer.observe(ref, None)
            self._writer.ensure(ref, None)

    def update_names(self, changes: Iterable[tuple[str, FederatedName | None]]) -> None:
        changed: dict[str, dict[str, FederatedName]] = {}  # all names of each Service

        def names_of(service: str) -> dict[str, FederatedName]:
            return changed.setdefault(service, dict(self._debounce.names(service)))

        for key, derived in self.calls.update(changes, self._clock.time()):
            service = self._services.get(key)
            previous = None if service is None else names_of(service)[key]
            name = without_noise(None if self._started is None else previous, derived)
            if service is not None and (name is None or name.service != service):
                del self._services[key], changed[service][key]
            if name is not None:
                self._services[key], names_of(name.service)[key] = name.service, name
        now = None if self._started is None else self._clock.monotonic()
        for service, names in changed.items():
            if names != self._debounce.names(service):
                self._mark_name(f"Service/{service}")
            self._debounce.note_names(service, names, now)
            self._count(ObjectKey.parse(service))

    def update_admitted(self, admitted: Admitted) -> None:
        if admitted == self._importers.admitted:
            return
        before, self._importers = self._importers, ImporterLists(admitted)
        for key in self._exported:
            asked = self._asked_importers(str(key))
            if asked and before.first(asked) != self._importers.first(asked):
                self._mark("Service", key)

    def importers(self, key: str) -> Importers | None:
        """Return all clusters that may import an object of `shared`; None if this cluster keeps it."""
        asked = self._asked_importers(key)
        return asked and self._importers.whole(asked)

    def _asked_importers(self, key: str) -> Importers | None:
        return next((name.importers for name in self._debounce.names(key).values() if name.importers), None)

    def _written(self, service: str) -> tuple[StatusCondition, ...]:
        value = self._objects["Service"].get(ObjectKey.parse(service))
        return () if value is None else _conditions(value)

    def _count(self, service: ObjectKey) -> None:
        """Keep `_exported` and `_with_peers` up to date for one Service."""
        names = self._debounce.names(str(service)) if service in self._objects["Service"] else {}
        has_peers = any(name.others for name in names.values())
        (self._with_peers.add if has_peers else self._with_peers.discard)(service)
        if any(name.own for name in names.values()):
            self._exported[service] = None
        else:
            self._exported.pop(service, None)

    @property
    def exported(self) -> int:
        """How many Services this cluster shares now, whatever their written statuses say."""
        return len(self._exported)

    def shared(self) -> set[str]:
        """Return the keys of our Services that any cluster shares or should share, and of shared entries."""
        services = self._objects["Service"]
        labelled = {str(key) for key, value in services.items() if asks_to_share(value.metadata.labels)}
        entries = {key for key in self._services.values() if self._is_entry(key)}
        return labelled | entries | set(map(str, self._with_peers.union(self._exported)))

    def current(self, key: str) -> tuple[str, tuple[Condition, ...]]:
        """Return the kind of an object of `shared`, and the conditions that it would get now."""
        if self._is_entry(key):
            names = [msgspec.structs.replace(each, own=True) for each in self._debounce.names(key).values()]
            return "ServiceEntry", service_conditions(self._cluster, names, ())
        value = self._objects["Service"].get(ObjectKey.parse(key))
        return "Service", () if value is None else self._service(value, self._clock.monotonic())

    def _is_entry(self, key: str) -> bool:
        return any(name.importers and not name.own for name in self._debounce.names(key).values())

    @property
    def is_large_mesh(self) -> bool:
        """Whether the Services are too many to follow each fault of a peer."""
        return len(self._with_peers) > PROMPT_STATUSES.value

    def link_tells_move(self, service: str) -> bool:
        """Whether moved calls need no Event, because in a large mesh the link tells of a fault or drain."""
        names = self._debounce.names(service).values()
        return self.is_large_mesh and all(
            loss is not Loss.PODS for name in names for _, loss in name.losses or ()
        )

    def update_diagnostics(
        self, key: str, previous: Iterable[Diagnostic], current: Iterable[Diagnostic]
    ) -> None:
        """Receive the diagnostics of the place *key*. They may concern any kind of object."""
        for diagnostic in previous:
            of_object = self._diagnostics.get(diagnostic.object, {})
            of_object.pop(f"{key} {diagnostic}", None)
            if not of_object:
                self._diagnostics.pop(diagnostic.object, None)
            self._mark_name(diagnostic.object)
        for diagnostic in current:
            if diagnostic.object.partition("/")[0] in STATUS_KINDS:
                self._diagnostics.setdefault(diagnostic.object, {})[f"{key} {diagnostic}"] = diagnostic
                self._mark_name(diagnostic.object)

    def update_peer(self, key: ObjectKey) -> None:
        """Mark a Gateway, so that the next `flush` calls `peer` and `path` for it again."""
        self._mark("Gateway", key)

    def shows(self, diagnostic: Diagnostic) -> bool:
        """Return whether a condition shows the diagnostic. Other diagnostics become Events."""
        kind, _, name = diagnostic.object.partition("/")
        value = self._objects.get(kind, {}).get(ObjectKey.parse(name))
        if isinstance(value, Gateway):
            return not self._with_istiod and _is_remote(value)
        return isinstance(value, Service | ServiceExport)

    # -- what is published -------------------------------------------------------------------------------

    def start(self) -> None:
        """Allow `flush` to write. Call this when all objects that existed at the start are known."""
        self._started = self._links.started = self._clock.monotonic()
        self.calls.start()

    @property
    def pending(self) -> int:
        """An estimate of how many statuses still wait here, before they go to the writer."""
        return max(self._debounce.firsts, self._queue.late)

    def flush(self) -> bool:
        """Pass the statuses that are due to the writer. Return whether changes wait for the next call."""
        if self._started is None:
            return False
        now = self._clock.monotonic()
        self.update_names(self.calls.scaled_down(self._clock.time()))
        for place in self._queue.due(now):
            self._mark(*place)
        for place in list(islice(self._changed_gateways, _GATEWAYS_AT_ONCE)):
            del self._changed_gateways[place]
            self._review(place, now)
        room = _SERVICES_AT_ONCE
        while self._changed and room:
            place, _ = self._changed.popitem(last=False)
            room -= bool(self._debounce.names(str(place.key)))
            self._review(place, now)
        for place in self._queue.take(now):
            value = self._objects[place.kind][place.key]
            self._write(place, value, self._status(value, now), now)
        return bool(self._changed_gateways or self._changed)

    def _review(self, place: Place, now: float) -> None:
        """Write the newest status of an object, or let it wait."""
        value = self._objects[place.kind].get(place.key)
        if value is None:
            self._debounce.note_written(place)  # a name needs no Service here
            return
        if isinstance(value, Gateway | GatewayClass):
            self._queue.remove(place)  # a link's conditions wait one by one, in `_remote_status`
            self._write(place, value, self._status(value, now), now)
            return
        status = self._status(value, now)
        old, new = _own_conditions(value, status)
        if old == new:
            self._queue.remove(place)
        elif (
            place.kind == "ServiceExport" and Place("Service", place.key) in self._queue and _agree(old, new)
        ):
            self._queue.remove(place)  # it follows its Service
            return
        else:
            due, rate_limit = self._debounce.due(place, old, new, now, is_large=self.is_large_mesh)
            if due > now:
                self._queue.delay(place, due)
            if due > now or not self._queue.admits(place, rate_limit, now):
                return
        self._write(place, value, status, now)

    def _write(self, place: Place, value: KubeObject, status: dict[str, Any] | None, now: float) -> None:
        ref, key = _ref(*place), place.key
        self._debounce.note_written(place)
        if place.kind == "Service":
            self._mark_export(key)
            if (until := self._debounce.new_until(str(key))) > now:
                self._queue.delay(place, until)
        if ref not in self._published:
            if status is None and not any(each.type in PEERD_CONDITIONS for each in _conditions(value)):
                return
            self._writer.observe(ref, _live_object(value))
        priority = _OF_GATEWAY if isinstance(value, Gateway | GatewayClass) else _REPORT
        if status is None:
            self._published.discard(ref)
            self._writer.ensure(ref, None, priority=priority)
        else:
            self._published.add(ref)
            meta = {"name": key.name} | ({"namespace": key.namespace} if key.namespace else {})
            self._writer.ensure(ref, {"metadata": meta, "status": status}, priority=priority)

    def _status(self, value: KubeObject, now: float) -> dict[str, Any] | None:
        if isinstance(value, Gateway):
            problem = untrusted(value, self._settings)
            if problem is not None:
                return gateways.untrusted_status(value, problem, with_istiod=self._with_istiod)
            if _is_remote(value):
                return self._remote_status(value, now)
            facts = self._gateway(value.key)
            return None if facts is None else gateways.gateway_status(value, facts)
        if isinstance(value, GatewayClass):
            shown = gateways.class_conditions(value, self._controllers)
        else:
            shown = self._service(value, now)
        return {"conditions": conditions_tree(shown, value.metadata.generation)} if shown else None

    def _service(self, value: KubeObject, now: float) -> tuple[Condition, ...]:
        name = str(value.key)
        names = [self.calls.with_moves_of_backends(each) for each in self._debounce.names(name).values()]
        if isinstance(value, ServiceExport):
            problems = self._diagnostics.get(f"ServiceExport/{name}", {}).values()
            return export_conditions(self._cluster, names, problems)
        external = isinstance(value, Service) and value.spec.type == "ExternalName"
        problems = self._diagnostics.get(f"Service/{name}", {}).values()
        is_new = now < self._debounce.new_until(name)
        asked = self._asked_importers(name)
        importers = asked and self._importers.first(asked)
        return service_conditions(
            self._cluster, names, problems, external=external, is_new=is_new, importers=importers
        )

    def _remote_status(self, gateway: Gateway, now: float) -> dict[str, Any]:
        key, peer, path = gateway.key, self._peer(gateway.key), self._path(gateway.key)
        self._debounce.note_path(str(key), path.path, now)
        diagnostics = tuple(self._diagnostics.get(f"Gateway/{key}", {}).values())
        conditions = gateways.remote_conditions(
            gateway, peer, path, diagnostics, peering=self._settings.peering
        )
        held = [self._links.shown(gateway, condition, now) for condition in conditions]
        self._queue.delay(Place("Gateway", key), min((until for _, until in held), default=inf))
        present = [condition for condition, _ in held if condition is not None]
        # Just after its start, peerd may write this status before it dials the peer. In that case, keep the
        # gateway addresses that the status already records, because other replicas still need them.
        record = recorded_gateway_addresses(gateway) if peer is None else peer.record
        return gateways.remote_status(gateway, present, with_istiod=self._with_istiod, record=record)

    def _mark(self, kind: str, key: ObjectKey) -> None:
        (self._changed_gateways if kind == "Gateway" else self._changed)[Place(kind, key)] = None
        if kind == "Service":
            self._mark_export(key)

    def _mark_export(self, key: ObjectKey) -> None:
        if key in self._objects["ServiceExport"]:
            self._changed[place := Place("ServiceExport", key)] = None
            self._changed.move_to_end(place)  # after its Service

    def _mark_name(self, name: str) -> None:
        kind, _, rest = name.partition("/")
        if kind in self._objects:
            self._mark(kind, ObjectKey.parse(rest))


def _is_remote(gateway: Gateway) -> bool:
    return gateway.spec.gateway_class_name == REMOTE_CLASS


def _conditions(value: KubeObject) -> tuple[StatusCondition, ...]:
    return value.status.conditions if isinstance(value, _WithConditions) else ()


def _own_conditions(value: KubeObject, status: dict[str, Any] | None) -> tuple[Status, Status]:
    """Return peerd's conditions as the API server has them, and as *status* has them."""
    new = {
        one["type"]: Condition(one["type"], one["status"], one["reason"], one["message"])
        for one in (status["conditions"] if status else ())
    }
    own = (one for one in _conditions(value) if one.type in PEERD_CONDITIONS or one.type in new)
    return {one.type: Condition(one.type, one.status, one.reason, one.message) for one in own}, new


def _agree(old: Status, new: Status) -> bool:
    """Return whether two statuses differ only in their messages."""
    return {(one.type, one.reason) for one in old.values()} == {
        (one.type, one.reason) for one in new.values()
    }


def _live_object(value: KubeObject) -> LiveObject:
    status = {"conditions": [msgspec.to_builtins(each) for each in _conditions(value)]}
    if isinstance(value, Gateway):
        status["addresses"] = [msgspec.to_builtins(each) for each in value.status.addresses]
    meta = {"name": value.metadata.name, "namespace": value.metadata.namespace}
    return LiveObject(value.metadata.uid, "", {"metadata": meta, "status": status})


def _ref(kind: str, key: ObjectKey) -> Ref:
    return Ref(_RESOURCES[kind], key.namespace, key.name, "status")
