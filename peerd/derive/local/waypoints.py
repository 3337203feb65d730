"""Waypoints: which Gateways are waypoints, and which Services and workloads use them (wire-contract §4.5)."""

from collections.abc import Mapping

import msgspec

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local.mesh import Mesh
from peerd.derive.problems import keyed, name_of
from peerd.model import keys
from peerd.model.address import (
    ApplicationTunnel,
    ApplicationTunnelProtocol,
    GatewayAddress,
    NamespacedHostname,
    NetworkAddress,
    WeightedWaypoint,
    parse_number,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import CANARY_WEIGHT, INBOUND_BINDING
from peerd.model.kube.gateway import Gateway, GatewayClass, Listener
from peerd.model.kube.meta import LabelSelector, ObjectMeta
from peerd.model.problems.services import ServiceProblem
from peerd.model.record import Record

HBONE_PORT = 15008

# Services of waypoints and east-west gateways never have a waypoint themselves (wire-contract §4.5).
MANAGED_GATEWAYS = {"istio.io-mesh-controller", "istio.io-eastwest-controller"}

_SERVICE_TRAFFIC = {"service", "all"}
_WORKLOAD_TRAFFIC = {"workload", "all"}


class Waypoint(Record, frozen=True):
    """A Gateway with status addresses."""

    namespace: str
    name: str
    service_account: str
    address: GatewayAddress | None
    # The traffic that the waypoint handles: `service`, `workload` or `all`. Any other value means no traffic.
    traffic: str
    # Which namespaces may use the waypoint: Same, All or Selector (then `attach_selector` decides).
    attach_from: str
    attach_selector: LabelSelector | None
    # The tunnel that the waypoint's own Pods expect for inbound traffic.
    tunnel: ApplicationTunnel | None

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class Binding(Record, frozen=True):
    """The waypoint that is named in an object's labels, or the reason why that waypoint is not used."""

    waypoint: Waypoint | None = None
    problem: str = ""
    # The field that `problem` is about.
    field: str = f"metadata.labels[{keys.USE_WAYPOINT}]"


_UNBOUND = Binding()


def gateway_address(gateway: Gateway, network: str) -> GatewayAddress | None:
    for address in gateway.status.addresses:
        if address.type == "Hostname" and address.value:
            return GatewayAddress(NamespacedHostname(gateway.metadata.namespace, address.value), HBONE_PORT)
    for address in gateway.status.addresses:
        ip = parse_address(address.value) if address.type == "IPAddress" else None
        if ip is not None:
            return GatewayAddress(NetworkAddress(network, ip), HBONE_PORT)
    return None


def inbound_binding(gateway: Gateway, gateway_class: GatewayClass | None) -> ApplicationTunnel | None:
    """Parse the annotation `ambient.istio.io/waypoint-inbound-binding`: `PROTOCOL` or `PROTOCOL/port`."""
    text = INBOUND_BINDING.read(gateway.metadata)
    if not text and gateway_class is not None:
        text = INBOUND_BINDING.read(gateway_class.metadata)
    protocol, _, port = text.partition("/")
    if protocol not in {"NONE", "PROXY"} or "/" in port:
        return None
    return ApplicationTunnel(ApplicationTunnelProtocol[protocol], parse_number(port, (1 << 32) - 1) or 0)


def attachment(gateway: Gateway, tunnel: ApplicationTunnel | None) -> tuple[str, LabelSelector | None]:
    """Return which namespaces may use the waypoint, from `allowedRoutes` of its listener."""
    listener = _bound_listener(gateway, tunnel)
    if listener is None:
        return "Same", None
    namespaces = listener.allowed_routes.namespaces
    if namespaces.from_ != "Selector" or namespaces.selector is None:
        return namespaces.from_, None
    try:
        return "Selector", msgspec.convert(namespaces.selector, LabelSelector)
    except msgspec.ValidationError:
        return "Selector", None  # no namespace matches


def _bound_listener(gateway: Gateway, tunnel: ApplicationTunnel | None) -> Listener | None:
    if tunnel is not None:
        for listener in gateway.spec.listeners:
            if tunnel.port:
                if listener.port == tunnel.port:
                    return listener
            elif tunnel.protocol is ApplicationTunnelProtocol.PROXY and listener.protocol == "istio.io/PROXY":
                return listener
    for listener in gateway.spec.listeners:
        if listener.protocol == "HBONE" and listener.port == HBONE_PORT:
            return listener
    return None


def _waypoint_name(
    object_labels: Mapping[str, str], name_label: str, namespace_label: str, namespace: str
) -> str | None:
    if name_label not in object_labels:
        return None
    return f"{object_labels.get(namespace_label, namespace)}/{object_labels[name_label]}"


class Waypoints:
    """All waypoints of the cluster, and the look-ups that find the waypoint of an object."""

    def __init__(
        self, engine: Engine, mesh: Mesh, gateways: Input[str, Gateway], classes: Input[str, GatewayClass]
    ) -> None:
        self._mesh = mesh
        self._classes = classes
        self.table = engine.derive("waypoints", gateways, self._waypoint)
        self.diagnostics = engine.derive_many("waypoint diagnostics", gateways, self._diagnostics)

    def _waypoint(self, ctx: Context, _key: str, gateway: Gateway) -> Waypoint | None:
        """Every Gateway with status addresses can be a waypoint."""
        meta = gateway.metadata
        if not gateway.status.addresses or not ctx.ask(self._mesh.selected, meta.namespace):
            return None
        gateway_class = ctx.get(self._classes, gateway.spec.gateway_class_name)
        class_labels = {} if gateway_class is None else gateway_class.metadata.labels
        tunnel = inbound_binding(gateway, gateway_class)
        attach_from, selector = attachment(gateway, tunnel)
        return Waypoint(
            namespace=meta.namespace,
            name=meta.name,
            service_account=gateway.service_account,
            address=gateway_address(gateway, self._mesh.of(ctx).network),
            traffic=meta.labels.get(keys.WAYPOINT_FOR, class_labels.get(keys.WAYPOINT_FOR, "service")),
            attach_from=attach_from,
            attach_selector=selector,
            tunnel=tunnel,
        )

    def _diagnostics(self, ctx: Context, key: str, gateway: Gateway) -> dict[str, Diagnostic]:
        waypoint = ctx.get(self.table, key)
        if waypoint is None:
            return {}
        where = name_of("Gateway", gateway)
        diagnostics: list[Diagnostic] = []
        if waypoint.address is None:
            diagnostics.append(ServiceProblem.WaypointWithoutAddress(where, "status.addresses"))
        binding = INBOUND_BINDING.read(gateway.metadata)
        port = binding.partition("/")[2]
        if binding and (waypoint.tunnel is None or (port and not waypoint.tunnel.port)):
            field = INBOUND_BINDING.field
            diagnostics.append(ServiceProblem.WaypointBindingInvalid(where, field, binding))
        return keyed(diagnostics)

    def _allows(self, ctx: Context, waypoint: Waypoint, namespace: str) -> bool:
        if waypoint.attach_from == "All":
            return True
        if waypoint.attach_from == "Selector":
            selector = waypoint.attach_selector
            return selector is not None and selector.matches(self._mesh.labels_of(ctx, namespace))
        return waypoint.namespace == namespace

    def named(self, ctx: Context, namespace: str, object_labels: Mapping[str, str]) -> str | None:
        """Return the waypoint that the object's label names, even if it is missing, or else the namespace."""
        if keys.USE_WAYPOINT not in object_labels:
            object_labels = self._mesh.labels_of(ctx, namespace)
        if object_labels.get(keys.USE_WAYPOINT) == "none":
            return None
        return _waypoint_name(object_labels, keys.USE_WAYPOINT, keys.USE_WAYPOINT_NAMESPACE, namespace)

    def _target(self, ctx: Context, namespace: str, object_labels: Mapping[str, str]) -> Binding:
        name = self.named(ctx, namespace, object_labels)
        return _UNBOUND if name is None else self._resolve(ctx, name, namespace)

    def _resolve(self, ctx: Context, name: str, namespace: str) -> Binding:
        waypoint = ctx.get(self.table, name)
        if waypoint is None:
            return Binding(None, f"waypoint {name} does not exist or has no address yet")
        if not self._allows(ctx, waypoint, namespace):
            return Binding(None, f"waypoint {name} does not allow namespace {namespace} (allowedRoutes)")
        return Binding(waypoint)

    def for_service(self, ctx: Context, meta: ObjectMeta, *, private: bool = False) -> Binding:
        """Return the waypoint of a Service or ServiceEntry.

        If *private* is true, other namespaces must not see the service. Such a service cannot use a waypoint
        in another namespace.
        """
        if meta.labels.get(keys.GATEWAY_MANAGED) in MANAGED_GATEWAYS:
            return _UNBOUND
        binding = _if_serves(self._target(ctx, meta.namespace, meta.labels), _SERVICE_TRAFFIC, "services")
        return _if_in(binding, meta.namespace) if private else binding

    def for_workload(self, ctx: Context, namespace: str, workload_labels: Mapping[str, str]) -> Binding:
        """If the namespace's waypoint is for services only, report no waypoint and no problem."""
        binding = _if_serves(self._target(ctx, namespace, workload_labels), _WORKLOAD_TRAFFIC, "workloads")
        return binding if keys.USE_WAYPOINT in workload_labels or binding.waypoint is not None else _UNBOUND

    def instance(self, ctx: Context, namespace: str, workload_labels: Mapping[str, str]) -> Waypoint | None:
        """If this workload is a replica of a waypoint, return that waypoint."""
        name = workload_labels.get(keys.GATEWAY_NAME)
        return ctx.get(self.table, f"{namespace}/{name}") if name else None

    def ingress(self, ctx: Context, meta: ObjectMeta) -> bool:
        value = meta.labels.get(keys.INGRESS_USE_WAYPOINT)
        if value is None:
            value = self._mesh.labels_of(ctx, meta.namespace).get(keys.INGRESS_USE_WAYPOINT, "")
        return labels.is_true(value)

    def weighted(
        self, ctx: Context, meta: ObjectMeta, primary: Waypoint | None, *, private: bool = False
    ) -> tuple[tuple[WeightedWaypoint, ...], Binding]:
        """Split traffic between *primary* (100 - weight) and its canary (weight).

        The namespace's canary and weight are used only if the primary waypoint also comes from the
        namespace's label. If the canary cannot be used, the primary gets all traffic, and the returned
        binding says why. *private* is as in `for_service`.
        """
        if primary is None:
            return (), _UNBOUND
        namespace, canary_labels, weight = meta.namespace, meta.labels, CANARY_WEIGHT.read(meta)
        if keys.USE_WAYPOINT not in meta.labels and (facts := ctx.get(self._mesh.namespaces, namespace)):
            weight = weight or CANARY_WEIGHT.text(facts)
            if keys.CANARY not in meta.labels:
                canary_labels = facts.labels
        if canary_labels.get(keys.CANARY, "") in {"", "none"}:
            return (), _UNBOUND
        name = _waypoint_name(canary_labels, keys.CANARY, keys.CANARY_NAMESPACE, namespace) or ""
        canary, share = self._canary(ctx, namespace, name, primary), _weight(weight)
        canary = _if_in(canary, namespace) if private else canary
        if share is None:
            field = CANARY_WEIGHT.field
            return (), Binding(None, f"{weight!r} is not a whole number from 0 to 100", field)
        if canary.waypoint is None or canary.waypoint.address is None or primary.address is None:
            problem = canary.problem or f"waypoint {name} or {primary} has no address yet"
            return (), Binding(None, problem, f"metadata.labels[{keys.CANARY}]")
        return (
            WeightedWaypoint(primary.address, 100 - share),
            WeightedWaypoint(canary.waypoint.address, share),
        ), canary

    def _canary(self, ctx: Context, namespace: str, name: str, primary: Waypoint) -> Binding:
        if name == str(primary):
            return Binding(None, f"waypoint {name} is both canary and primary")
        return _if_serves(self._resolve(ctx, name, namespace), _SERVICE_TRAFFIC, "services")


def _if_in(binding: Binding, namespace: str) -> Binding:
    """Refuse a waypoint outside *namespace*, for a service that other namespaces must not see."""
    waypoint = binding.waypoint
    if waypoint is not None and waypoint.namespace != namespace:
        return Binding(None, f"waypoint {waypoint} would show the service to another namespace")
    return binding


def _if_serves(binding: Binding, traffic: set[str], clients: str) -> Binding:
    waypoint = binding.waypoint
    if waypoint is None or waypoint.traffic in traffic:
        return binding
    return Binding(None, f"waypoint {waypoint} is for {waypoint.traffic!r}, not for {clients}")


def _weight(text: str) -> int | None:
    """Parse a canary weight as istiod does (Go's Atoi). Return 0 if it is absent, None if it is invalid."""
    return parse_number(text.removeprefix("+"), 100) if text else 0


def bound(*bindings: Binding) -> tuple[Waypoint, ...]:
    return tuple(each.waypoint for each in bindings if each.waypoint and each.waypoint.address)


def binding_diagnostics(where: str, primary: Binding, canary: Binding) -> tuple[Diagnostic, ...]:
    kinds = (primary, ServiceProblem.WaypointBypassed), (canary, ServiceProblem.CanaryWaypointUnused)
    return tuple(kind(where, each.field, each.problem) for each, kind in kinds if each.problem)
