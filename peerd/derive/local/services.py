"""Kubernetes Services (wire-contract §4.4)."""

import msgspec

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local import protocols
from peerd.derive.local.istio_export_to import check_annotation
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.waypoints import Waypoint, Waypoints, binding_diagnostics, bound
from peerd.derive.problems import name_of
from peerd.model.address import (
    HealthPolicy,
    IPFamilies,
    LoadBalancing,
    Mode,
    NetworkAddress,
    Port,
    Scope,
)
from peerd.model.address import Service as WireService
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DISTRIBUTION
from peerd.model.kube.core import Service
from peerd.model.kube.meta import ObjectKey
from peerd.model.problems.services import ServiceProblem
from peerd.model.record import Record, shared

SAME_ZONE = LoadBalancing((Scope.NETWORK, Scope.REGION, Scope.ZONE), Mode.FAILOVER)
SAME_NODE = LoadBalancing((Scope.NETWORK, Scope.REGION, Scope.ZONE, Scope.SUBZONE, Scope.NODE), Mode.FAILOVER)
LOCAL_NODE = LoadBalancing((Scope.NODE,), Mode.STRICT)

# These tables have only the values that istiod knows. `PreferNetwork`, `PreferRegion`, `Any` and misspelt
# values count as unset (D26).
_ORDINARY = {"preferclose": SAME_ZONE, "prefersamezone": SAME_ZONE, "prefersamenode": SAME_NODE}
_SPEC = {"PreferClose": SAME_ZONE, "PreferSameZone": SAME_ZONE, "PreferSameNode": SAME_NODE}


def distribution(spec: str, annotation: str, inherited: str = "") -> LoadBalancing | None:
    """Return how the endpoints of a service's ordinary (not global) name are ranked.

    The value comes from the field `trafficDistribution`, the Service's annotation or the namespace's
    annotation, in that order. The field is case-sensitive, but the annotations are not. If the Service has
    the annotation, the namespace's annotation is ignored, even if the Service's value is unknown.
    """
    if spec in _SPEC:
        return _SPEC[spec]
    return _ORDINARY.get((annotation or inherited).lower())


SERVICE = "Service"
SERVICE_ENTRY = "ServiceEntry"


class ServiceInfo(Record, frozen=True):
    """A service as it is sent, and how its endpoints are found.

    `source` is SERVICE or SERVICE_ENTRY. `object` is the key of the object that defines the service.
    `selector` has the labels of the service's endpoints; an empty selector selects nothing. `port_names` has
    a pair for each of `service.ports`: the port's name and the name of its target port. `contested` is true
    if another namespace claimed one of the service's addresses first.
    """

    service: WireService
    source: str
    object: ObjectKey
    created: str
    selector: labels.Labels = ()
    port_names: tuple[tuple[str, str], ...] = ()
    diagnostics: tuple[Diagnostic, ...] = ()
    contested: bool = False
    # Its waypoint and canary. Their addresses do not identify them: any Gateway can show the same address.
    waypoints: tuple[Waypoint, ...] = ()
    protocols: tuple[tuple[int, str], ...] = ()  # of each TCP port, by its number

    @property
    def where(self) -> str:
        """The object as a `Diagnostic` names it."""
        return f"{self.source}/{self.object}"

    @property
    def key(self) -> str:
        return self.service.resource_name

    @property
    def has_named_port(self) -> bool:
        """Whether a `targetPort` is a name, so that its number and its presence depend on the Pod."""
        return any(target for _, target in self.port_names)


def age(info: ServiceInfo) -> tuple[str, str, str]:
    """Return a sort key that puts the oldest service first."""
    return (info.created, info.object.namespace, info.object.name)


def hostname(name: str, namespace: str, domain: str) -> str:
    return f"{name}.{namespace}.svc.{domain}"


def service_of_host(host: str) -> str:
    """Return the `<namespace>/<name>` of the service that an ordinary or a global name stands for."""
    return "/".join(host.split(".")[1::-1])


def service_of_ordinary(host: str, domain: str) -> str:
    """Return the same for an ordinary name. For another host, the result is the key of no Service."""
    name, _, namespace = host.removesuffix(f".svc.{domain}").partition(".")
    return f"{namespace}/{name}"


def alias_target(ctx: Context, services: Input[str, Service], host: str, domain: str) -> str:
    """Return where *host* leads if it is the name of an ExternalName Service, or else ""."""
    service = ctx.get(services, service_of_ordinary(host, domain))
    return "" if service is None else service.spec.external_name.rstrip(".")


def key_of_host(host: str) -> str:
    """Return the `<namespace>/<host>` of an ordinary or a global name."""
    return f"{service_of_host(host).partition('/')[0]}/{host}"


def valid_port(number: int) -> bool:
    return 0 < number < 65536


def _ports(where: str, service: Service) -> tuple[list[Port], list[tuple[str, str]], list[Diagnostic]]:
    ports: list[Port] = []
    diagnostics: list[Diagnostic] = []
    names: dict[int, tuple[str, str]] = {}
    targets: dict[int, int] = {}
    tcp: set[int] = set()
    for at, port in enumerate(service.spec.ports):
        target = port.target_port or port.port
        if not valid_port(port.port) or (isinstance(target, int) and not valid_port(target)):
            diagnostics.append(
                ServiceProblem.ServicePortInvalid(where, f"spec.ports[{at}]", port.port, target)
            )
            continue
        # A named target port is sent as 0, because each endpoint has its own number for that name.
        number = target if isinstance(target, int) else 0
        ports.append(Port(port.port, number, protocols.for_ztunnels(protocols.of_service_port(port))))
        # ztunnel knows one target for each port number, and carries TCP only. So 53/UDP gets the target of
        # 53/TCP. If a port number is listed several times with the same protocol, the last target is used, as
        # in istiod.
        if port.protocol == "TCP" or port.port not in tcp:
            names[port.port] = (port.name, target if isinstance(target, str) else "")
            targets[port.port] = number
        if port.protocol == "TCP":
            tcp.add(port.port)
    ports = [Port(port.service_port, targets[port.service_port], port.app_protocol) for port in ports]
    return ports, [names[port.service_port] for port in ports], diagnostics


def _load_balancing(service: Service, inherited: str) -> LoadBalancing | None:
    spec = service.spec
    if spec.internal_traffic_policy == "Local":
        balancing: LoadBalancing | None = LOCAL_NODE
    else:
        annotation = DISTRIBUTION.text(service.metadata)
        balancing = distribution(spec.traffic_distribution, annotation, inherited)
    if spec.publish_not_ready_addresses:
        balancing = balancing or LoadBalancing()
        balancing = msgspec.structs.replace(balancing, health_policy=HealthPolicy.ALLOW_ALL)
    return balancing


def _ip_families(families: tuple[str, ...]) -> IPFamilies:
    if len(families) == 2:
        return IPFamilies.DUAL
    if len(families) == 1:
        return IPFamilies.IPV4_ONLY if families[0] == "IPv4" else IPFamilies.IPV6_ONLY
    return IPFamilies.AUTOMATIC


def service_addresses(service: Service) -> tuple[str, ...]:
    """Return the cluster IPs; headless services have none."""
    ips = service.spec.cluster_ips or (service.spec.cluster_ip,)
    return tuple(text for text in ips if text not in {"", "None"})


class Services:
    """One ServiceInfo for each Service that is not ExternalName, under `<namespace>/<name>`."""

    def __init__(
        self, engine: Engine, mesh: Mesh, waypoints: Waypoints, services: Input[str, Service]
    ) -> None:
        self._domain = mesh.settings.domain
        self._mesh = mesh
        self._namespaces = mesh.namespaces
        self._waypoints = waypoints
        self.table = engine.derive("services", services, self._info)

    def _info(self, ctx: Context, _key: str, service: Service) -> ServiceInfo | None:
        meta, spec = service.metadata, service.spec
        if spec.type == "ExternalName" or not ctx.ask(self._mesh.selected, meta.namespace):
            return None
        where = name_of("Service", service)
        network = self._mesh.of(ctx).network
        namespace = ctx.get(self._namespaces, meta.namespace)
        addresses: list[NetworkAddress] = []
        broken: list[Diagnostic] = []
        for text in service_addresses(service):
            address = parse_address(text)
            if address is None:
                broken.append(ServiceProblem.AddressInvalid(where, "spec.clusterIPs", text, "this address"))
            else:
                addresses.append(NetworkAddress(network, address))
        ports, port_names, diagnostics = _ports(where, service)
        binding = self._waypoints.for_service(ctx, meta)
        waypoint = binding.waypoint
        weighted, canary = self._waypoints.weighted(ctx, meta, waypoint)
        return ServiceInfo(
            service=WireService(
                name=meta.name,
                namespace=meta.namespace,
                hostname=hostname(meta.name, meta.namespace, self._domain),
                addresses=tuple(addresses),
                ports=shared(tuple(ports)),
                waypoint=None if waypoint is None else waypoint.address,
                load_balancing=_load_balancing(service, DISTRIBUTION.text(namespace)),
                ip_families=_ip_families(spec.ip_families),
                canonical=True,  # a ServiceEntry can override it only in its own namespace
                ingress_use_waypoint=waypoint is not None and self._waypoints.ingress(ctx, meta),
                weighted_waypoints=weighted,
            ),
            source=SERVICE,
            object=service.key,
            created=meta.creation_timestamp,
            selector=labels.freeze(spec.selector),
            port_names=shared(tuple(port_names)),
            protocols=shared(
                tuple((p.port, protocols.of_service_port(p)) for p in spec.ports if p.protocol == "TCP")
            ),
            waypoints=bound(binding, canary),
            diagnostics=(
                *broken,
                *diagnostics,
                *binding_diagnostics(where, binding, canary),
                *check_annotation(where, meta),
            ),
        )
