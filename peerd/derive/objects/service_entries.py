"""Generates the ServiceEntries of global names (decisions D25, D26, D28, D38; docs/reference/modes.md).

If several hostnames of a service lead to the same endpoints, they share one ServiceEntry. If only some peers
may serve an ordinary name, it gets a separate ServiceEntry (D23). A hostname of another segment gets one too.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from peerd.derive import labels
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import order_of_peer
from peerd.derive.local.protocols import of_peer
from peerd.derive.local.services import LOCAL_NODE, SERVICE_ENTRY, ServiceInfo, hostname
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import (
    LOCAL,
    alias_label,
    alias_role,
    is_per_pod_or_cluster,
    label_value,
    private_selector,
    service_entry_name,
)
from peerd.derive.names.global_names import GlobalName, target_port
from peerd.derive.objects.placement import EntryPlacement, EntryPlacements
from peerd.model import keys
from peerd.model.federation import FederatedPort
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry
from peerd.model.keys import CANARY_WEIGHT, DISTRIBUTION, ENTRY_LABEL, LOCAL_ENTRY_LABEL
from peerd.model.record import Record

PORT_PREFIX = "global-service-port-"  # too long for the name of a container's port
MOST_PORTS = 256  # that Istio's CRD allows in a ServiceEntry
# Istiod has no PreferNetwork and no PreferRegion (decision D26). `Any` overrides the Namespace's annotation.
DISTRIBUTIONS = {
    "preferclose": "PreferClose",
    "prefersamezone": "PreferClose",
    "prefersamenode": "PreferSameNode",
    "any": "Any",
}
HTTP_PROTOCOLS = frozenset({"HTTP", "HTTP2", "GRPC", "GRPC-WEB"})
# With these protocols, a proxy sees which host a client calls. Istiod's webhook refuses an entry with several
# hosts if a port has another protocol, or none.
_PROTOCOLS_WITH_HOST = HTTP_PROTOCOLS | {"HTTPS", "TLS"}
_WAYPOINT_LABELS = (
    keys.USE_WAYPOINT,
    keys.USE_WAYPOINT_NAMESPACE,
    keys.CANARY,
    keys.CANARY_NAMESPACE,
    keys.INGRESS_USE_WAYPOINT,
)


class EntrySelector(Record, frozen=True):
    """The namespace, labels and ports that a WorkloadEntry needs to be an endpoint of a ServiceEntry."""

    namespace: str
    selector: labels.Labels
    ports: tuple[GeneratedPort, ...]


class EntryHost(Record, frozen=True):
    """One hostname of a global service that needs a ServiceEntry."""

    service: str  # `<namespace>/<name>`
    # Distinguishes the hosts of one service. It is empty for the global name in the local domain. Otherwise
    # it is LOCAL, an alias, or the domain of another segment.
    role: str
    name: GlobalName
    is_alias: bool = False
    closed: bool = False


class EntryGroup(Record, frozen=True):
    """All ServiceEntries of one global service, and the facts for the warnings about them."""

    entries: tuple[GeneratedServiceEntry, ...]
    targets: tuple[tuple[str, EntrySelector], ...]  # by the resource name of each host
    placement: EntryPlacement
    source: str  # the kind of the local object that defines the service, or empty
    ingress_uses_waypoint: bool = False
    has_more_ports: bool = False  # than its entries can hold


class GlobalServiceEntries(ABC):
    """Generates the ServiceEntries for the hostnames of all global services.

    `table` has them by `ServiceEntry/<namespace>/<name>`. `targets` says, by `<namespace>/<host>`, what a
    WorkloadEntry needs to be selected by them.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        placement: EntryPlacements,
        *joined: Collection[str, Any],
    ) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._given = given
        self._objects = given.inputs.services
        self._global_services = given.global_services
        self._hostnames = given.hostnames
        self._kinds = given.kinds.kinds
        self._placement = placement
        hosts = engine.derive(
            "generated hosts",
            given.global_services.names,
            self._entry_host,
            joined=(given.hostnames.table, given.global_services.closed.names),
        )
        by_service = engine.index("generated hosts by service", hosts, lambda _key, host: (host.service,))
        self._groups = groups = engine.derive(
            "generated groups", by_service, self._entries_of_service, joined=joined
        )
        self.table = engine.derive_many("generated service entries", groups, _keyed_by_object)
        self.targets: Collection[str, EntrySelector] = engine.derive_many(
            "generated targets", groups, lambda _ctx, _service, group: dict(group.targets)
        )

    def _entry_host(self, ctx: Context, _key: str, name: GlobalName) -> EntryHost | None:
        """Classify a hostname as its service's main global name, its ordinary name or a further name.

        The result also says whether the hostname is closed, which means that it gets no ports because its
        calls would skip a policy. It is None if a local object already defines the hostname, so that no
        ServiceEntry is needed.
        """
        if ctx.same(self._hostnames.table) is not None:
            return None  # an object of this cluster already defines this host name
        service, prefix = f"{name.namespace}/{name.name}", f"{name.name}.{name.namespace}."
        if name.host == hostname(name.name, name.namespace, self._settings.domain):
            return EntryHost(service, LOCAL, name)
        role, is_alias = alias_role(name.namespace, name.name, name.host), not name.host.startswith(prefix)
        closed = name.own and ctx.same(self._global_services.closed.names) is not None
        is_main = not is_alias and role == self._given.segments.of(ctx).domain
        return EntryHost(service, "" if is_main else role, name, is_alias, closed)

    def _entries_of_service(self, ctx: Context, service: str, hosts: tuple[EntryHost, ...]) -> EntryGroup:
        """Build all ServiceEntries for the *hosts* of one service, and the labels for their WorkloadEntries.

        Hostnames that lead to the same endpoints as the main global name share its ServiceEntry.
        """
        by_role = {host.role: host for host in hosts}
        main = by_role.get("")
        # These hosts share the ServiceEntry of the global name.
        shared = sorted(
            (
                host
                for host in hosts
                if main is not None and host.role and self._can_share_entry(ctx, main, host)
            ),
            key=lambda host: (host.role != LOCAL, host.name.host),
        )
        entries: list[GeneratedServiceEntry] = []
        targets: list[tuple[str, EntrySelector]] = []
        for role in sorted(by_role.keys() - {host.role for host in shared}):
            host = by_role[role]
            local = self._global_services.own_service(ctx, host.name)
            has_local_endpoints = local is not None and self._may_select(host)
            placement = self._placement.of(ctx, service, own=has_local_endpoints)
            served = (host, *(shared if host is main else ()))
            entry = self._service_entry(ctx, host, local, placement, served)
            entries += _split_if_refused(entry, served)
            if placement.has_workload_entries and not host.closed:
                target = EntrySelector(entry.namespace, private_selector(host.name.host), entry.ports)
                targets.append((host.name.key, target))
        info = None if main is None or main.closed else self._global_services.own_service(ctx, main.name)
        placement = self._placement.of(ctx, service, own=info is not None)
        source = "" if info is None or is_per_pod_or_cluster(service) else info.source
        by_waypoint = info is not None and info.service.ingress_use_waypoint
        is_cut = any(len(to.ports) >= MOST_PORTS for to in entries) and any(
            len(to.name.ports) > MOST_PORTS for to in hosts
        )
        return EntryGroup(tuple(entries), tuple(targets), placement, source, by_waypoint, is_cut)

    def _can_share_entry(self, _ctx: Context, _main: EntryHost, _other: EntryHost) -> bool:
        return False

    def _service_entry(
        self,
        ctx: Context,
        host: EntryHost,
        local: ServiceInfo | None,
        placement: EntryPlacement,
        served: tuple[EntryHost, ...],
    ) -> GeneratedServiceEntry:
        """Build one ServiceEntry, named after *host*, that lists the hostnames in *served*.

        It has the ports and the peers' identities, and the waypoint and traffic distribution of the *local*
        Service.
        """
        name = host.name
        object_name = service_entry_name(name.namespace, name.name, host.role)
        private_label = LOCAL_ENTRY_LABEL if host.role == LOCAL else ENTRY_LABEL
        if name.is_alias or is_per_pod_or_cluster(name.name):
            private_label = alias_label(name.host)
        waypoint_labels, annotations = self._waypoint_metadata(ctx, local, placement)
        return GeneratedServiceEntry(
            namespace=placement.namespace,
            name=object_name,
            service=host.service,
            hosts=tuple(each.name.host for each in served),
            ports=() if host.closed else self._ports(ctx, name, local),
            selector=placement.selector or ((private_label, label_value(object_name)),),
            subject_alt_names=name.identities,
            outside=placement.outside,
            labels=waypoint_labels,
            annotations=labels.freeze(
                {**annotations, DISTRIBUTION.name: self._traffic_distribution(ctx, name, local)}
            ),
            # A peer has only one global name for a service. So a name in another domain must be an alias.
            aliases=tuple(
                each.name.host for each in served if each.is_alias or each.role not in {"", host.role, LOCAL}
            ),
        )

    def _ports(self, ctx: Context, name: GlobalName, local: ServiceInfo | None) -> tuple[GeneratedPort, ...]:
        # A sidecar without DNS capture listens on 0.0.0.0 for each port of an entry. On its own HBONE port,
        # which a waypoint's Service has, it refuses that update, and a new sidecar never gets ready.
        offered = [port for port in self._service_ports(ctx, name, local) if port.number != HBONE_PORT]
        return _generated_ports(self._that_fit(ctx, name, offered), local, partial(self._container_port, ctx))

    def _may_select(self, host: EntryHost) -> bool:
        return not host.closed

    @abstractmethod
    def _service_ports(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None
    ) -> Sequence[FederatedPort]:
        """Return the ports for a ServiceEntry."""

    def _that_fit(
        self, ctx: Context, name: GlobalName, ports: Sequence[FederatedPort]
    ) -> Sequence[FederatedPort]:
        """Return as many *ports* as Istio allows. The clusters take turns, so that none displaces another."""
        ports = list({port.number: port for port in ports}.values())
        if len(ports) <= MOST_PORTS:
            return ports
        orders = {to.ports for to in ctx.find(self._global_services.definitions, name.key)}
        turns = sorted((at, port) for order in orders for at, port in enumerate(order_of_peer(order)))
        turn = {port: at for at, port in reversed(turns)}
        ranked = sorted(ports, key=lambda to: (to.number not in name.common_ports, turn.get(to.number, 0)))
        return ranked[:MOST_PORTS]

    def _container_port(self, ctx: Context, local: ServiceInfo, number: int) -> int:
        """Resolve a named `targetPort`: return the lowest container port for *number*, or 0 without Pods."""
        ports = (port for kind in ctx.find(self._kinds, local.key) for port in kind.entry.ports)
        return min((port.target_port for port in ports if port.service_port == number), default=0)

    def _traffic_distribution(self, ctx: Context, name: GlobalName, local: ServiceInfo | None) -> str:
        """Return a ServiceEntry's traffic distribution, as a value of the annotation that istiod knows.

        The default is `PreferClose`. Every entry gets one, because otherwise the Namespace's would apply.
        """
        if local is not None and local.service.load_balancing == LOCAL_NODE:
            return "PreferSameNode"
        return DISTRIBUTIONS.get(self._wanted_distribution(ctx, name).lower(), "PreferClose")

    def _wanted_distribution(self, ctx: Context, name: GlobalName) -> str:
        return self._global_services.distribution(ctx, name)

    def _waypoint_metadata(
        self, ctx: Context, local: ServiceInfo | None, placement: EntryPlacement
    ) -> tuple[labels.Labels, dict[str, str]]:
        """Return the labels and annotations that bind a ServiceEntry to the local Service's waypoint (D30).

        Without such a waypoint, the only label is `istio.io/use-waypoint=none`.
        """
        if local is None or local.service.waypoint is None:
            return ((keys.USE_WAYPOINT, "none"),), {}
        meta = self._given.metadata_of(ctx, local)
        all_labels, weight = {} if meta is None else meta.labels, CANARY_WEIGHT.read(meta)
        is_elsewhere = placement.namespace != local.object.namespace
        if is_elsewhere and keys.USE_WAYPOINT not in all_labels:
            all_labels = {**self._mesh.labels_of(ctx, local.object.namespace), **all_labels}
        bound = {label: all_labels[label] for label in _WAYPOINT_LABELS if label in all_labels}
        if is_elsewhere:
            bound.setdefault(keys.USE_WAYPOINT_NAMESPACE, local.object.namespace)
        return labels.freeze(bound), {CANARY_WEIGHT.name: weight} if weight else {}


def _split_if_refused(
    entry: GeneratedServiceEntry, served: tuple[EntryHost, ...]
) -> tuple[GeneratedServiceEntry, ...]:
    """Return *entry* alone, or one ServiceEntry for each of its hosts if istiod would refuse it.

    istiod's webhook refuses several hosts in one entry unless all ports are HTTP or TLS.
    """
    if len(served) == 1 or all(port.protocol in _PROTOCOLS_WITH_HOST for port in entry.ports):
        return (entry,)
    first, *others = served
    return (
        msgspec.structs.replace(entry, hosts=(first.name.host,)),
        *(
            msgspec.structs.replace(
                entry,
                name=service_entry_name(host.name.namespace, host.name.name, host.role),
                hosts=(host.name.host,),
                aliases=(),
            )
            for host in others
        ),
    )


def _generated_ports(
    ports: Sequence[FederatedPort], local: ServiceInfo | None, pod_port: Callable[[ServiceInfo, int], int]
) -> tuple[GeneratedPort, ...]:
    """Return *ports* as the ports of a ServiceEntry, each with its name, protocol and target port.

    The protocols of the *local* Service win over a peer's. A waypoint decides for each port number whether it
    waits for the client's first bytes, for all its services at once. And it checks no tokens on a TCP port.

    istiod maps a port to the Pod's container port of the same name. If there is none, istiod uses the target
    port. So if a Service's `targetPort` is a name, the generated port gets that name. A port of a user's
    ServiceEntry keeps its name. Other ports get a name that is too long to match any container port.
    """
    names, protocols = {}, {}
    if local is not None:
        names = dict(zip((port.service_port for port in local.service.ports), local.port_names, strict=True))
        protocols = dict(local.protocols)
    generated: list[GeneratedPort] = []
    used: set[str] = set()
    for port in ports:
        port_name, target_name = names.get(port.number, ("", ""))
        target = target_port(port, local)
        if local is not None and local.source == SERVICE_ENTRY:
            chosen = port_name  # so that istiod maps the port as in the user's ServiceEntry
        else:
            chosen = target_name
            target = 0 if target_name else target
        if chosen in used:  # a ServiceEntry cannot have two ports with the same name
            chosen, target = "", pod_port(local, port.number) if local and target_name else target
        used.add(chosen)
        protocol = protocols.get(port.number, of_peer(port.app_protocol))
        generated.append(
            GeneratedPort(
                number=port.number,
                name=chosen or f"{PORT_PREFIX}{port.number}",
                # HTTP_PROXY would replace all that a sidecar has for this port number.
                protocol="HTTP" if protocol == "HTTP_PROXY" else protocol,
                target=0 if target == port.number else target,
            )
        )
    return tuple(generated)


def own_ports(local: ServiceInfo) -> list[FederatedPort]:
    numbers = {port.service_port for port in local.service.ports}
    return [FederatedPort(number) for number in dict(local.protocols) if number in numbers]


def _keyed_by_object(_ctx: Context, _service: str, group: EntryGroup) -> dict[str, GeneratedServiceEntry]:
    """Return the ServiceEntries of one service, each under the key `ServiceEntry/<namespace>/<name>`."""
    return {f"ServiceEntry/{entry.namespace}/{entry.name}": entry for entry in group.entries}
