"""ServiceEntries: a service for each host (wire-contract §4.4)."""

from collections.abc import Iterator

import msgspec

from peerd.derive import labels
from peerd.derive.addresses import SERVICE_ENTRY_POOL, parse_address, parse_block
from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.labels import SelectorIndex
from peerd.derive.local import protocols
from peerd.derive.local.claims import Claims
from peerd.derive.local.istio_export_to import check_export_to
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.services import (
    SERVICE,
    SERVICE_ENTRY,
    ServiceInfo,
    Services,
    age,
    distribution,
    valid_port,
)
from peerd.derive.local.waypoints import Waypoints, binding_diagnostics, bound
from peerd.derive.problems import keyed, name_of
from peerd.limits import ENTRY_PORTS
from peerd.model import keys
from peerd.model.address import (
    HealthPolicy,
    LoadBalancing,
    Mode,
    NetworkAddress,
    Port,
    Service,
    Visibility,
    ip_text,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Allocation
from peerd.model.keys import DISTRIBUTION
from peerd.model.kube.istio import ServiceEntry, ServiceEntryPort, WorkloadEntrySpec
from peerd.model.problems.services import ServiceProblem
from peerd.model.ztunnel_features import VISIBILITY

PASSTHROUGH = LoadBalancing((), Mode.PASSTHROUGH, HealthPolicy.ALLOW_ALL)


def is_wildcard(host: str) -> bool:
    return host.startswith("*")


def resolution_of(entry: ServiceEntry) -> str:
    """Return the resolution; if unset it is NONE, the first value of Istio's enum."""
    return entry.spec.resolution or "NONE"


def allocatable(entry: ServiceEntry, host: str) -> bool:
    """Return whether a host of a ServiceEntry gets an automatic address (wire-contract §4.4)."""
    return (
        not entry.spec.addresses
        and resolution_of(entry) != "NONE"
        and entry.metadata.labels.get(keys.AUTO_ALLOCATE, "").lower() != "false"
        and (not is_wildcard(host) or resolution_of(entry) == "DYNAMIC_DNS")
    )


def status_addresses(entry: ServiceEntry, host: str) -> tuple[bytes, ...]:
    addresses = (parse_address(address.value) for address in entry.status.addresses if address.host == host)
    return tuple(address for address in addresses if address is not None)


def _usable_host(host: str) -> bool:
    # ztunnel could not remove a resource whose name contains a slash (wire-contract §1.4).
    return bool(host) and "/" not in host


def most_endpoints(entry: ServiceEntry) -> int:
    """Return the limit on the endpoints of *entry*. Each endpoint is sent with all ports of all hosts."""
    spec = entry.spec
    return ENTRY_PORTS.value // max(1, len(spec.hosts) * len(spec.ports))


def check_endpoint(where: str, field: str, endpoint: WorkloadEntrySpec) -> Iterator[Diagnostic]:
    """Check the spec of a WorkloadEntry, or one endpoint of a ServiceEntry."""
    for name, number in endpoint.ports.items():
        if not valid_port(number):
            yield ServiceProblem.PortInvalid(where, f"{field}.ports[{name}]", number)
    if not 0 <= endpoint.weight < 1 << 32:
        yield ServiceProblem.WeightInvalid(where, f"{field}.weight", endpoint.weight)


def _check_endpoints(where: str, entry: ServiceEntry) -> Iterator[Diagnostic]:
    spec = entry.spec
    if len(spec.endpoints) > most_endpoints(entry):
        sizes = len(spec.endpoints), len(spec.hosts), len(spec.ports)
        yield ServiceProblem.TooManyEndpoints(where, "spec.endpoints", *sizes, most_endpoints(entry))
    seen: set[str] = set()
    for at, endpoint in enumerate(spec.endpoints):
        field = f"spec.endpoints[{at}]"
        if not endpoint.address and "" in seen:
            yield ServiceProblem.EndpointsWithoutAddress(where, f"{field}.address")
        elif endpoint.address in seen:
            yield ServiceProblem.EndpointListedTwice(where, f"{field}.address", endpoint.address)
        seen.add(endpoint.address)
        yield from check_endpoint(where, field, endpoint)


def _check_spec(where: str, entry: ServiceEntry) -> Iterator[Diagnostic]:
    spec = entry.spec
    if not spec.hosts:
        yield ServiceProblem.NoHosts(where, "spec.hosts")
    for at, host in enumerate(spec.hosts):
        if not _usable_host(host):
            yield ServiceProblem.HostInvalid(where, f"spec.hosts[{at}]", host)
    for at, text in enumerate(spec.addresses):
        if parse_block(text, "") is None:
            yield ServiceProblem.EntryAddressInvalid(where, f"spec.addresses[{at}]", text)
    for at, port in enumerate(spec.ports):
        if not _usable_port(port):
            yield ServiceProblem.ServicePortInvalid(where, f"spec.ports[{at}]", port.number, port.target_port)


def _text(place: NetworkAddress) -> str:
    return ip_text(place.address) + ("" if place.length is None else f"/{place.length}")


def _usable_port(port: ServiceEntryPort) -> bool:
    return valid_port(port.number) and (port.target_port == 0 or valid_port(port.target_port))


class ServiceEntries:
    """Services of ServiceEntries, by `<namespace>/<name>/<host>`, and the hosts that need addresses."""

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        waypoints: Waypoints,
        entries: Input[str, ServiceEntry],
        allocations: Input[str, Allocation],
        claims: Claims,
    ) -> None:
        self._mesh = mesh
        self._namespaces = mesh.namespaces
        self._waypoints = waypoints
        self._allocations = allocations
        self._claims = claims
        # Discovery selectors and revision are checked here, once for everything below (wire-contract §4.1).
        self.admitted = engine.derive("service entries", entries, mesh.admit)
        wanted = engine.derive_many("wanted service entry hosts", self.admitted, self._infos)
        by_address = engine.index(
            "service entries by address", wanted, lambda _key, info: set(info.service.addresses)
        )
        self.first = engine.derive(
            "first service entries by address", by_address, lambda _ctx, _key, infos: min(map(age, infos))[:2]
        )
        """For each address, the creation time and the namespace of the oldest entry that uses it."""
        self.table = engine.derive("service entry hosts", wanted, self._limited)
        self.wanted = engine.derive_many("hosts that want addresses", self.admitted, self._wanted)
        self.diagnostics = engine.derive_many("service entry diagnostics", self.admitted, self._check)

    def _check(self, ctx: Context, _key: str, entry: ServiceEntry) -> dict[str, Diagnostic]:
        where, namespace = name_of("ServiceEntry", entry), entry.metadata.namespace
        problems = [*_check_spec(where, entry), *_check_endpoints(where, entry)]
        if entry.spec.export_to and (visibility := self._mesh.visibility(ctx, namespace)) != "NONE":
            limited_to = namespace if visibility == "NAMESPACE" else ""
            problems += check_export_to(where, "spec.exportTo", entry.spec.export_to, limited_to)
        return keyed(problems)

    def _wanted(self, _ctx: Context, _key: str, entry: ServiceEntry) -> dict[str, str]:
        return {
            host: SERVICE_ENTRY_POOL
            for host in entry.spec.hosts
            if _usable_host(host) and allocatable(entry, host) and not status_addresses(entry, host)
        }

    def _addresses(
        self, ctx: Context, entry: ServiceEntry, host: str, own: tuple[NetworkAddress, ...], network: str
    ) -> tuple[NetworkAddress, ...]:
        """Take the addresses from the spec, else the status, else the allocation (decision D28)."""
        if own or not allocatable(entry, host):
            return own
        ips = status_addresses(entry, host)
        if not ips:
            allocation = ctx.get(self._allocations, host)
            if allocation is not None:
                ips = tuple(address for address in (allocation.ipv4, allocation.ipv6) if address)
        return tuple(NetworkAddress(network, address) for address in ips)

    def _limited(self, ctx: Context, _key: str, info: ServiceInfo) -> ServiceInfo:
        """Limit *info* to its own namespace, with a warning, if its host or address has another owner.

        Several hosts may share an address. For callers in other namespaces, that address leads only to the
        oldest host. These callers can still reach every host by name.
        """
        service = info.service
        namespace = service.namespace
        if self._claims.is_operators(ctx, namespace):
            return info
        owner, field = self._owner(ctx, service, info.created)
        if owner:
            return msgspec.structs.replace(
                info,
                service=msgspec.structs.replace(service, visibility=Visibility.NAMESPACE),
                diagnostics=(
                    *info.diagnostics,
                    ServiceProblem.HostOrAddressTaken(info.where, field, owner, namespace, VISIBILITY.since),
                ),
            )
        contested = any(
            (first := ctx.get(self.first, address)) is None
            or first[1] != namespace
            or (
                address.length is None
                and self._claims.owner_of_vip(ctx, namespace, service.hostname, address.address)
            )
            for address in service.addresses
        )
        return msgspec.structs.replace(info, contested=True) if contested else info

    def _owner(self, ctx: Context, service: Service, created: str) -> tuple[str, str]:
        """Return the other owner of the host or of an address, and the affected field. Both may be empty."""
        owner = self._claims.owner_of_host(ctx, service.namespace, service.hostname)
        if owner:
            return owner, f"spec.hosts[{service.hostname}]"
        for address in service.addresses:
            owner = self._claims.owner_of_place(ctx, service.namespace, created, address)
            if owner:
                return owner, f"spec.addresses[{_text(address)}]"
        return "", ""

    def _infos(self, ctx: Context, _key: str, entry: ServiceEntry) -> dict[str, ServiceInfo]:
        meta, spec = entry.metadata, entry.spec
        visibility = self._mesh.visibility(ctx, meta.namespace)
        network = self._mesh.of(ctx).network
        own = tuple(parse_block(text, network) for text in spec.addresses)
        if visibility == "NONE" or None in own:
            return {}  # one unreadable address hides the whole entry, as in istiod
        addresses = tuple(address for address in own if address is not None)
        private = visibility == "NAMESPACE"
        binding = self._waypoints.for_service(ctx, meta, private=private)
        waypoint = binding.waypoint
        weighted, canary = self._waypoints.weighted(ctx, meta, waypoint, private=private)
        ports = [port for port in spec.ports if _usable_port(port)]
        declared = ((port.number, protocols.declared(port.protocol)) for port in ports)
        of_tcp = tuple((number, protocol) for number, protocol in declared if protocol != "UDP")
        wire_ports = tuple(
            Port(port.number, port.target_port or port.number, protocols.for_ztunnels(port.protocol.upper()))
            for port in ports
        )
        names = {port.number: (port.name, "") for port in ports}
        if resolution_of(entry) == "NONE":
            balancing: LoadBalancing | None = PASSTHROUGH
        else:
            namespace = ctx.get(self._namespaces, meta.namespace)
            inherited = DISTRIBUTION.text(namespace)
            balancing = distribution("", DISTRIBUTION.text(meta), inherited)
        selector = spec.workload_selector
        infos: dict[str, ServiceInfo] = {}
        for host in spec.hosts:
            if not _usable_host(host):
                continue
            infos[f"{meta.namespace}/{meta.name}/{host}"] = ServiceInfo(
                service=Service(
                    name=meta.name,
                    namespace=meta.namespace,
                    hostname=host,
                    addresses=self._addresses(ctx, entry, host, addresses, network),
                    ports=wire_ports,
                    subject_alt_names=spec.subject_alt_names,
                    waypoint=None if waypoint is None else waypoint.address,
                    load_balancing=balancing,
                    ingress_use_waypoint=waypoint is not None and self._waypoints.ingress(ctx, meta),
                    weighted_waypoints=weighted,
                    visibility=Visibility.NAMESPACE if private else Visibility.PUBLIC,
                ),
                source=SERVICE_ENTRY,
                object=entry.key,
                created=meta.creation_timestamp,
                selector=() if selector is None else labels.freeze(selector.labels),
                protocols=of_tcp,
                port_names=tuple(names[port.number] for port in ports),
                waypoints=bound(binding, canary),
                diagnostics=binding_diagnostics(name_of("ServiceEntry", entry), binding, canary),
            )
        return infos


def winners(infos: tuple[ServiceInfo, ...]) -> dict[str, ServiceInfo]:
    """Return the services of one host name, by namespace.

    In each namespace a Kubernetes Service wins, or else the oldest ServiceEntry. If a Kubernetes Service is
    among the winners, it is canonical. Otherwise the canonical service is the oldest winner that is visible
    to other namespaces. A contested service is never canonical, because it would receive requests that are
    meant for the first owner of its address.
    """
    best: dict[str, ServiceInfo] = {}
    for info in sorted(infos, key=lambda info: (info.source != SERVICE, *age(info))):
        best.setdefault(info.service.namespace, info)
    services = [info for info in best.values() if info.source == SERVICE]
    if not services:
        public = [
            info
            for info in best.values()
            if info.service.visibility is Visibility.PUBLIC and not info.contested
        ]
        if public:
            winner = min(public, key=age)
            best[winner.service.namespace] = msgspec.structs.replace(
                winner, service=msgspec.structs.replace(winner.service, canonical=True)
            )
    return best


class Hostnames:
    """All services that are served, under `<namespace>/<hostname>`, and the indexes that find them."""

    def __init__(self, engine: Engine, services: Services, entries: ServiceEntries) -> None:
        typed = engine.union(
            "defined services",
            engine.derive_many(
                "keyed services", services.table, lambda _ctx, key, info: {f"{SERVICE}/{key}": info}
            ),
            entries.table,
        )
        self.by_host = engine.index("services by host", typed, lambda _key, info: (info.service.hostname,))
        self.table = engine.derive_many("served services", self.by_host, self._served)
        self.selecting = SelectorIndex(
            engine,
            "services by selector",
            (self.table,),
            lambda info: (info.service.namespace, info.selector) if info.selector else None,
        )
        self.by_object = engine.index(
            "services by object", self.table, lambda _key, info: ((info.source, str(info.object)),)
        )
        self.diagnostics = engine.derive_many("service diagnostics", typed, self._diagnostics)

    def _served(self, _ctx: Context, _host: str, infos: tuple[ServiceInfo, ...]) -> dict[str, ServiceInfo]:
        return {info.key: info for info in winners(infos).values()}

    def _diagnostics(self, ctx: Context, _key: str, info: ServiceInfo) -> dict[str, Diagnostic]:
        problems = list(info.diagnostics)
        served = ctx.get(self.table, info.key)
        if served is not None and (served.source, served.object) != (info.source, info.object):
            problems.append(
                ServiceProblem.HostDefinedTwice(
                    info.where, f"spec.hosts[{info.service.hostname}]", served.source, served.object
                )
            )
        return keyed(problems)
