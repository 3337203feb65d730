"""Update the statuses of Gateways, GatewayClasses, Services and ServiceExports.

The publisher stores the known state of each object. After a change, it marks the affected objects, and
`flush` asks the writer to write their new statuses. The conditions in a status are computed in
gateway_conditions.py and service_conditions.py.
"""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, TypeVar

import msgspec

from peerd.derive.imports.entrances import recorded_entrances
from peerd.derive.imports.network_gateways import untrusted
from peerd.kube.objects import LiveObject, Ref
from peerd.kube.resources import GATEWAY, GATEWAY_CLASS, SERVICE, SERVICE_EXPORT
from peerd.kube.turns import Turn, Turns, Urgency
from peerd.kube.writer import Writer
from peerd.limits import PROMPT_STATUSES, STATUS_REWRITES, hit
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway, GatewayClass
from peerd.model.kube.meta import KubeObject, ObjectKey, StatusCondition
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.mesh import Settings
from peerd.model.troubles import Loss
from peerd.model.work_budget import Work, WorkBudget
from peerd.publish import gateway_conditions as gateways
from peerd.publish.call_watch import CallWatch
from peerd.publish.conditions import CONNECTED, DATA_PLANE, PROBLEM, SUCCEEDED, Condition, conditions_tree
from peerd.publish.first_statuses import FirstStatuses
from peerd.publish.gateway_conditions import GatewayFacts, PathFacts, PeerFacts
from peerd.publish.peer_faults import LastingFaults, without_noise
from peerd.publish.service_conditions import SERVICE_TYPES, export_conditions, service_conditions
from peerd.publish.steady_links import SteadyLinks
from peerd.publish.steady_names import SteadyNames

_T = TypeVar("_T")

_RESOURCES = {resource.kind: resource for resource in (GATEWAY, GATEWAY_CLASS, SERVICE, SERVICE_EXPORT)}
STATUS_KINDS = tuple(_RESOURCES)
_WithConditions = Gateway | GatewayClass | Service | ServiceExport
PEERD_CONDITIONS = frozenset(
    {CONNECTED, SUCCEEDED, DATA_PLANE, PROBLEM} | {type_ for type_ in SERVICE_TYPES if "/" in type_}
)
"""Condition types that only peerd writes. After a restart, they show which statuses peerd wrote."""

# The status of a Gateway is more than a report: istiod, peers and a new peerd act on it.
_OF_GATEWAY, _REPORT = Turn(topics=()), Turn(Urgency.REPORT, topics=())
_GATEWAYS_AT_ONCE = 10  # the writer cannot write them faster, and thousands would stop peerd for a second


class StatusPublisher:
    """Publishes statuses. Call all methods from the same event loop.

    Args:
        clock: its wall-clock time only dates the troubles of calls.
        budget: paces the statuses of Services.
        peer: returns the connection behind an istio-remote Gateway; None if peerd does not dial it.
        path: returns the state of the path to the endpoints behind an istio-remote Gateway.
        gateway: returns the state of a Gateway that peerd runs.
        settings: peerd's settings, such as the namespaces where Gateways have an effect.
    """

    def __init__(
        self,
        writer: Writer,
        *,
        clock: Clock,
        budget: WorkBudget,
        settings: Settings,
        peer: Callable[[ObjectKey], PeerFacts | None],
        path: Callable[[ObjectKey], PathFacts],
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
        self._names = SteadyNames()
        self._service_names: dict[str, dict[str, None]] = {}  # the keys of names, by service
        self._diagnostics: dict[str, dict[str, Diagnostic]] = {}  # by object
        self._with_peers: set[ObjectKey] = set()  # the Services that a peer serves too
        # The published state.
        self._started: float | None = None
        self._changed: dict[tuple[str, ObjectKey], None] = {}
        self._changed_gateways: dict[tuple[str, ObjectKey], None] = {}
        self._outdated: Turns[ObjectKey] = Turns()  # Services whose status waits for the budget
        self._budget, self._rewrites = budget, Work(STATUS_REWRITES)
        self._first = FirstStatuses()
        self._faults = LastingFaults(budget)
        self._published: set[Ref] = set()
        self._links = SteadyLinks(peer)
        self._paths: dict[ObjectKey, gateways.Path] = {}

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
        self._first.forget(ref)
        self._count(key)
        if kind == "Service":
            self._faults.forget(key)
        if kind == "Gateway":
            self._links.forget(key)
            self._paths.pop(key, None)
        if ref in self._published:
            self._published.discard(ref)
            self._writer.observe(ref, None)
            self._writer.ensure(ref, None)

    def update_names(self, changes: Iterable[tuple[str, FederatedName | None]]) -> None:
        for key, derived in self.calls.update(changes, self._clock.time()):
            previous = self._names.shown.get(key)
            name = without_noise(None if self._started is None else previous, derived)
            if previous is not None:
                _remove(self._service_names, previous.service, key)
            if self._started is None:
                self._names.put(key, name)
            else:
                self._names.update(key, name, self._clock.monotonic())
            if name is not None:
                self._service_names.setdefault(name.service, {})[key] = None
            for service in dict.fromkeys(state.service for state in (previous, name) if state):
                self._name_changed(service, is_visible=name != previous)

    def _written(self, service: str) -> tuple[StatusCondition, ...]:
        value = self._objects["Service"].get(ObjectKey.parse(service))
        return () if value is None else _conditions(value)

    def _name_changed(self, service: str, *, is_visible: bool) -> None:
        key = ObjectKey.parse(service)
        self._count(key)
        if key in self._with_peers:
            self._faults.note_change(key, self._clock.monotonic())
        if is_visible:
            self._mark_service(service)

    def _count(self, service: ObjectKey) -> None:
        """Keep `_with_peers` up to date for one Service."""
        names = self._service_names.get(str(service), ()) if service in self._objects["Service"] else ()
        has_peers = any(self._names.shown[key].others for key in names)
        (self._with_peers.add if has_peers else self._with_peers.discard)(service)

    @property
    def is_large_mesh(self) -> bool:
        """Whether the Services are too many to follow each fault of a peer."""
        return len(self._with_peers) > PROMPT_STATUSES.value

    def link_tells_move(self, service: str) -> bool:
        """Whether moved calls need no Event, because in a large mesh the link tells of a fault or drain."""
        names = (self._names.shown[key] for key in self._service_names.get(service, ()))
        return self.is_large_mesh and all(
            loss is not Loss.PODS for name in names for _, loss in name.losses or ()
        )

    def update_diagnostics(
        self, key: str, previous: Iterable[Diagnostic], current: Iterable[Diagnostic]
    ) -> None:
        """Receive the diagnostics of the place *key*. They may concern any kind of object."""
        for diagnostic in previous:
            _remove(self._diagnostics, diagnostic.object, f"{key} {diagnostic}")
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
        return max(len(self._first), len(self._outdated))

    def flush(self) -> bool:
        """Pass the changed statuses to the writer. Return whether Gateways wait for the next call."""
        if self._started is None:
            return False
        now = self._clock.monotonic()
        self.update_names(self.calls.scaled_down(self._clock.time()))
        self._mark_due(now)
        changed, self._changed = self._changed, {}
        for place in list(islice(self._changed_gateways, _GATEWAYS_AT_ONCE)):
            changed[place] = self._changed_gateways.pop(place)
        for kind, key in sorted(changed, key=lambda place: place[0] == "ServiceExport"):
            value = self._objects[kind].get(key)
            if value is None:
                continue
            status = self._status(value, now)
            if self._waits_for_fault(value, status, now):
                continue
            ref = _ref(kind, key)
            turn = _OF_GATEWAY if isinstance(value, Gateway | GatewayClass) else _REPORT
            if ref not in self._published:
                is_first = not any(each.type in PEERD_CONDITIONS for each in _conditions(value))
                if is_first and status and turn is _REPORT and self._first.must_wait(ref, status, now):
                    continue
                self._first.forget(ref)
                if is_first and status is None:
                    continue
                self._writer.observe(ref, _live_object(value))
            if status is None:
                self._published.discard(ref)
                self._writer.ensure(ref, None, turn=turn)
            else:
                self._published.add(ref)
                meta = {"name": key.name} | ({"namespace": key.namespace} if key.namespace else {})
                self._writer.ensure(ref, {"metadata": meta, "status": status}, turn=turn)
        return bool(self._changed_gateways)

    def _mark_due(self, now: float) -> None:
        """Mark the objects whose status has waited long enough."""
        for key in self._links.release(now):
            self._mark("Gateway", key)
        for name in self._names.release(now):
            self._mark_service(name.service)
        for ref in self._first.settled(now):
            self._outdated.add(ObjectKey(ref.namespace, ref.name), ref.namespace)
        self._take_outdated(now)
        for key in self._faults.release(now):
            self._mark("Service", key)

    def _waits_for_fault(self, value: KubeObject, status: dict[str, Any] | None, now: float) -> bool:
        """Return whether *status* must wait until a fault has lasted. A ServiceExport follows its Service."""
        wanted = status["conditions"] if status else ()
        if isinstance(value, ServiceExport) and value.key in self._faults:
            reasons = {(old.type, old.reason) for old in _conditions(value)}
            return reasons == {(new["type"], new["reason"]) for new in wanted}
        if not isinstance(value, Service):
            return False
        if not self.is_large_mesh:
            self._faults.forget(value.key)
        elif self._faults.must_wait(value.key, _conditions(value), wanted, now):
            hit(PROMPT_STATUSES)
        return value.key in self._faults

    def _take_outdated(self, now: float) -> None:
        for _ in range(self._budget.take(self._rewrites, len(self._outdated), now)):
            key = self._outdated.advance()
            self._outdated.remove(key)
            self._mark("Service", key)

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
            shown = self._service(value)
        return {"conditions": conditions_tree(shown, value.metadata.generation)} if shown else None

    def _service(self, value: KubeObject) -> tuple[Condition, ...]:
        name = str(value.key)
        keys = self._service_names.get(name, {})
        names = [self.calls.with_moves_of_backends(self._names.shown[key]) for key in keys]
        if isinstance(value, ServiceExport):
            problems = self._diagnostics.get(f"ServiceExport/{name}", {}).values()
            return export_conditions(self._cluster, names, problems)
        external = isinstance(value, Service) and value.spec.type == "ExternalName"
        problems = self._diagnostics.get(f"Service/{name}", {}).values()
        return service_conditions(
            self._cluster,
            names,
            problems,
            external=external,
            is_new=any(self._names.is_new(key) for key in keys),
        )

    def _remote_status(self, gateway: Gateway, now: float) -> dict[str, Any]:
        key, peer, path = gateway.key, self._peer(gateway.key), self._path(gateway.key)
        if self._paths.get(key) is not path.path:
            self._paths[key] = path.path
            self._note_flap(str(key), now)
        diagnostics = tuple(self._diagnostics.get(f"Gateway/{key}", {}).values())
        conditions = gateways.remote_conditions(
            gateway, peer, path, diagnostics, peering=self._settings.peering
        )
        steady = (self._links.shown(gateway, condition, now) for condition in conditions)
        present = [condition for condition in steady if condition is not None]
        # Just after its start, peerd may write this status before it dials the peer. In that case, keep the
        # gateway addresses that the status already records, because other replicas still need them.
        record = recorded_entrances(gateway) if peer is None else peer.record
        return gateways.remote_status(gateway, present, with_istiod=self._with_istiod, record=record)

    def _note_flap(self, link: str, now: float) -> None:
        """Let no fault count as lasting while its link keeps changing, even if that moves no call."""
        for service in self._faults:
            names = (self._names.shown[key] for key in self._service_names.get(str(service), ()))
            if any(to.peer == link for name in names for to in name.unusual):
                self._faults.note_change(service, now)

    def _mark(self, kind: str, key: ObjectKey) -> None:
        (self._changed_gateways if kind == "Gateway" else self._changed)[kind, key] = None
        if kind == "Service" and key in self._objects["ServiceExport"]:
            self._changed["ServiceExport", key] = None

    def _mark_service(self, service: str) -> None:
        """One change of a peer may concern every Service. So only a first status is computed at once."""
        key = ObjectKey.parse(service)
        if _ref("Service", key) in self._published:
            self._outdated.add(key, key.namespace)
        else:
            self._mark("Service", key)

    def _mark_name(self, name: str) -> None:
        kind, _, rest = name.partition("/")
        if kind == "Service":
            self._mark_service(rest)
        elif kind in self._objects:
            self._mark(kind, ObjectKey.parse(rest))


def _remove(tables: dict[str, dict[str, _T]], name: str, key: str) -> None:
    table = tables.get(name)
    if table is not None:
        table.pop(key, None)
        if not table:
            del tables[name]


def _is_remote(gateway: Gateway) -> bool:
    return gateway.spec.gateway_class_name == REMOTE_CLASS


def _conditions(value: KubeObject) -> tuple[StatusCondition, ...]:
    return value.status.conditions if isinstance(value, _WithConditions) else ()


def _live_object(value: KubeObject) -> LiveObject:
    status = {"conditions": [msgspec.to_builtins(each) for each in _conditions(value)]}
    if isinstance(value, Gateway):
        status["addresses"] = [msgspec.to_builtins(each) for each in value.status.addresses]
    meta = {"name": value.metadata.name, "namespace": value.metadata.namespace}
    return LiveObject(value.metadata.uid, "", {"metadata": meta, "status": status})


def _ref(kind: str, key: ObjectKey) -> Ref:
    return Ref(_RESOURCES[kind], key.namespace, key.name, "status")
