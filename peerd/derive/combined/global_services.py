"""Global names in this cluster: which clusters define them, and the Services that clients receive.

Local endpoints list the global names of their Services, so this part of the graph is derived before
workloads. Capacities are not computed here, but in summaries.py and remote_endpoints.py.

If `--global-names` gives a Service none, the tables have only its ordinary name. Its endpoints
still list the global name, because exports and gateways find them by it.
"""

from collections.abc import Iterable
from operator import attrgetter

import msgspec

from peerd.derive.addresses import GLOBAL_POOL
from peerd.derive.attachments.closed_names import ClosedNames, closed_service
from peerd.derive.attachments.protections import Protections
from peerd.derive.attachments.routed_names import RoutedNames
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.attachments.waypoint_pairs import WaypointPairs
from peerd.derive.combined.alias_owners import AliasOwners
from peerd.derive.combined.external_names import dead_aliases
from peerd.derive.combined.named_imports import NamedImports
from peerd.derive.combined.rollouts import Rollouts
from peerd.derive.combined.takeovers import Takeovers
from peerd.derive.given import Given
from peerd.derive.imports.imported_services import (
    Import,
    Imports,
    definition_of,
    only_health_differs,
    same_description,
)
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.imports.per_pod_imports import PerPodImports, has_per_pod_names
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.service_entries import Hostnames, ServiceEntries
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.global_names import (
    Definition,
    GlobalName,
    adds_nothing,
    global_load_balancing,
    global_service,
    is_distribution,
    merge,
    shared_ports,
    with_service_policy,
)
from peerd.derive.names.per_pod_names import PerPodNames, PodService
from peerd.derive.names.scoped_services import ScopedService, ScopedServices
from peerd.derive.names.segments import Segments
from peerd.derive.names.service_exports import ServiceExports
from peerd.derive.problems import keyed
from peerd.model.address import GatewayAddress, Mode, NamespacedHostname, ServicePorts
from peerd.model.address import Service as WireService
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Allocation
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record
from peerd.model.routing import WHOLE
from peerd.model.trust_domains import Admission


class Membership(Record, frozen=True):
    """A global name and its ports. The endpoints of a local service serve this name too."""

    service: str
    ports: frozenset[int]


class GlobalServices:
    """Global names with their Services, and the ordinary names that are taken over.

    Tables are keyed by `<namespace>/<host>`, unless a comment names a different key.
    """

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        segments: Segments,
        entries: ServiceEntries,
        hostnames: Hostnames,
        gateways: NetworkGateways,
        admissions: Collection[str, Admission],
        allocations: Collection[str, Allocation],
    ) -> None:
        self._is_addon = given.settings.mode.has_istiod
        self._settings = given.settings
        self._mesh = given.mesh
        self._hostnames = hostnames
        self._allocations = allocations
        scoped = ScopedServices(engine, given, segments=segments, entries=entries, hostnames=hostnames)
        self.per_pod = PerPodNames(engine, given, entries=entries.admitted, scoped=scoped.table)
        # By `<namespace>/<name>` of the service.
        self.scoped = engine.union("scoped services and per-Pod names", scoped.table, self.per_pod.scoped)
        self.protections = protections = Protections(engine, given, hostnames)
        self.traffic = TrafficObjects(engine, given, scoped=scoped.table)
        self.closed = ClosedNames(engine, protections, self.traffic, scoped.table, self.per_pod.table)
        self.routed = RoutedNames(engine, given.settings.mode, self.traffic, scoped.table)
        self.pairs = WaypointPairs(
            engine, given, hostnames, protections=protections, traffic=self.traffic, scoped=scoped.table
        )
        # Finds the Service of a waypoint that is given by its IP address. ServiceEntries are left out,
        # because their authors can claim any address. A Service's address is allocated by Kubernetes.
        self.by_address = engine.index(
            "Services by address",
            hostnames.table,
            lambda _key, info: info.service.addresses if info.source == SERVICE else (),
        )
        accepted = Imports(
            engine,
            given,
            segments=segments,
            gateways=gateways,
            admissions=admissions,
            pairing=self.pairs.as_caller,
            routed=self.routed,
            scoped=scoped.table,
            hostnames=hostnames.table,
        )
        self.accepted, self.foreign_accounts = accepted, accepted.accounts
        self._named = NamedImports(given.settings, scoped.table)
        per_pod = engine.filter("imports with per-Pod names", (accepted.table,), has_per_pod_names)
        per_pod_imports = PerPodImports(
            engine, imports=self._named.among(engine, per_pod), scoped=scoped.table
        )
        # By the Gateway's key and the service's `<namespace>/<name>`.
        self.imports = engine.union("imports and per-Pod imports", accepted.table, per_pod_imports.table)
        # The same for steps that judge policies, so that a fail-over does not wait for them. Whoever reads
        # this view, or a table made from it, must not use an import's health.
        self.offers = engine.view("imports apart from their health", self.imports, only_health_differs)
        # Steps for a rare feature read one of these, so that 200,000 other imports cost them nothing.
        self.flat_imports = engine.filter("flat imports", (self.imports,), attrgetter("origin.flat"))
        self.drained_imports = engine.filter(
            "drained imports", (self.imports,), lambda each: each.origin.share < WHOLE
        )
        self.guarded_imports = engine.filter("guarded imports", (self.offers,), _is_guarded)
        self.guarded_by_service = engine.index(
            "guarded imports by service", self.guarded_imports, lambda key, _to: key[1:]
        )
        self.rollouts = Rollouts(
            engine,
            given,
            self.pairs,
            traffic=self.traffic,
            scoped=scoped.table,
            imports=self.guarded_by_service,
        )
        self.flat_endpoints = accepted.endpoints  # by the keys of `imports`
        # This view hides the most frequent changes of an import, for example when the number of endpoints
        # changes or the peer becomes stale.
        described = engine.view("descriptions of imports", self.offers, same_description)
        self._takeovers = Takeovers(engine, given, hostnames=hostnames, scoped=self.scoped, imports=described)
        # By the keys of `imports`.
        self.taken_over: Collection[tuple[str, str], Definition] = self._takeovers.definitions
        if not self._named.are_all:
            self.taken_over = engine.derive("ordinary names with a Service", self.taken_over, self._if_ours)
        named = self._named.among(engine, described)
        self.local_host = self._takeovers.local_host
        self._aliases = AliasOwners(engine, scoped=self.scoped, imports=named, gateways=gateways)
        # In all these sources, a key begins with the Gateway's key (ours is empty) and the service's.
        self.definitions = engine.index(
            "definitions by name",
            (
                engine.derive_many("our definitions", self.scoped, self._own_definition),
                engine.derive("peers' definitions", named, lambda _c, _k, each: definition_of(each)),
                self.taken_over,
                self._aliases.definitions,
            ),
            lambda _key, definition: (definition.key,),
        )
        self.shared = engine.derive(
            "names in several clusters", self.definitions, lambda _ctx, _key, group: len(group) > 1 or None
        )
        # `names` also includes ordinary names that are taken over.
        self.names = engine.merge("global names", self.definitions, merge, adds_nothing)
        self.wire = engine.derive(
            "global services", self.names, self._service, joined=(hostnames.table, self.closed.names)
        )
        self.local_wire = engine.derive("local services", hostnames.table, self._local)
        # Thousands of remote endpoints depend on the ports. The ports have their own tables, so that these
        # endpoints are not derived again when only the identities change.
        self.ports = engine.derive("ports of global services", self.wire, _ports)
        self.local_ports = engine.derive("ports of local services", self.local_wire, _ports)
        # Our services whose unready endpoints get calls. A waypoint would call only the ready ones.
        self.publishing = engine.filter(
            "services that publish unready endpoints",
            (self.local_wire, self.wire),
            lambda service: service.publishes_unready and not service.has_waypoint,
        )
        self._memberships = engine.derive_many(
            "global names of services", self.scoped, self._membership, joined=(self.per_pod.table,)
        )
        self.takeovers = self._takeovers.to_record(engine, self.names)  # by `<namespace>/<name>`
        conflicting = engine.filter(
            "names with conflicts", (self.names,), lambda name: bool(name.diagnostics)
        )
        checked = ServiceExports(engine, given, scoped=self.scoped, names=conflicting)
        self.diagnostics = (
            *scoped.diagnostics,
            *checked.diagnostics,
            engine.derive_many("conflict diagnostics", conflicting, _conflicts),
            self._aliases.diagnostics,
            engine.derive_many("entries with shared names", hostnames.table, self._check_service_entry),
            self._takeovers.diagnostics,
            accepted.diagnostics,
            self.per_pod.diagnostics,
            per_pod_imports.diagnostics,
            *self.closed.diagnostics,
            self.traffic.diagnostics,
            self.rollouts.diagnostics,
            dead_aliases(engine, given, self.wire),
        )

    def _if_ours(self, ctx: Context, key: tuple[str, str], local: Definition) -> Definition | None:
        """Return the definition of an ordinary name if peerd may serve it.

        An ordinary name without a Service needs a ServiceEntry, so it follows `--global-names`.
        """
        if ctx.get(self._hostnames.table, local.key) is not None:
            return local
        return (
            local if self._settings.global_names and not self._takeovers.policy(ctx, key[1]).by_rule else None
        )

    def _own_definition(
        self, _ctx: Context, key: str, scoped: ScopedService
    ) -> dict[tuple[str, str], Definition]:
        own, info = scoped.definition, scoped.info
        if own is not None and not scoped.has_global_names:
            own = msgspec.structs.replace(own, key=info.key, host=info.service.hostname)
        return {} if own is None else {("", key): own}

    def all_keys(self, ctx: Context, imported: Import, ordinary: Definition | None) -> tuple[str, ...]:
        """Return the keys of an import's global names, and of the *ordinary* name if it serves that too."""
        return *self.global_keys(ctx, imported), *(() if ordinary is None else (ordinary.key,))

    def global_keys(self, ctx: Context, imported: Import) -> tuple[str, ...]:
        """Return the resource names of an import's global name and its aliases in this cluster."""
        if not self._named.has(ctx, imported):
            return ()
        return imported.key, *self.owned_aliases(ctx, imported.service.resource_name, imported.aliases)

    def is_asked_for(self, ctx: Context, service: str) -> bool:
        """Return whether the owner of our Service asked for a global name, and not only a rule of istiod."""
        scoped = ctx.get(self.scoped, service)
        return scoped is not None and not scoped.reach.by_rule

    def waypoint_services(self, ctx: Context, waypoint: GatewayAddress) -> tuple[str, ...]:
        """Return the `<namespace>/<host>` of a waypoint's Services."""
        match waypoint.destination:
            case NamespacedHostname(namespace, hostname):
                return (f"{namespace}/{hostname}",)
            case address:
                return tuple(service.key for service in ctx.find(self.by_address, address))

    def is_closed(self, ctx: Context, key: str) -> bool:
        return ctx.get(self.closed.names, key) is not None

    def imports_of(self, ctx: Context, key: str) -> list[Import]:
        """Return the imports that define the name with the resource name *key*."""
        return self._defining(ctx, key, self.imports)

    def offers_of(self, ctx: Context, key: str) -> list[Import]:
        """Return the same as `imports_of`, for a reader that does not use their health."""
        return self._defining(ctx, key, self.offers)

    def _defining(self, ctx: Context, key: str, imports: Collection[tuple[str, str], Import]) -> list[Import]:
        definitions = ctx.find(self.definitions, key)
        keys = ((theirs.peer, f"{theirs.namespace}/{theirs.name}") for theirs in definitions if theirs.peer)
        return [imported for found in keys if (imported := ctx.get(imports, found)) is not None]

    def import_keys(self, key: str) -> list[tuple[str, str]]:
        """Return the keys of the imports that define a name, for `Collection.read_by`."""
        return [each[:2] for each in self.definitions.keys_of(key) if each[0]]

    def own_service(self, ctx: Context, name: GlobalName) -> ServiceInfo | None:
        """Return our Service behind a global name, if we export it under that name."""
        if not name.own:
            return None
        scoped = ctx.get(self.scoped, f"{name.namespace}/{name.name}")
        if scoped is None or scoped.definition is None:
            return None
        return scoped.info if name.host in {scoped.definition.host, *scoped.aliases} else None

    def distribution(self, ctx: Context, name: GlobalName) -> str:
        """Return the traffic distribution that *name* defines, or the default if it defines none (D26)."""
        default = "PreferNetwork"
        if name.host == self.local_host(name.name, name.namespace):
            policy = self._takeovers.policy(ctx, f"{name.namespace}/{name.name}")
            if policy.by_rule or self._is_addon:
                return "Any"  # as istiod serves it
            default = "PreferNetwork" if policy.requested else "Any"
        return name.distribution if is_distribution(name.distribution) else default

    def served_names(
        self, ctx: Context, imported: Import, taken_over: Definition | None
    ) -> list[ServicePorts]:
        """Return the Services for an import's global name, its aliases and its ordinary name, with all ports.

        Names that belong to a user's ServiceEntry are left out.
        """
        names = [ctx.get(self.ports, key) for key in self.global_keys(ctx, imported)]
        if taken_over is not None:
            names.append(ctx.get(self.local_ports, taken_over.key) or ctx.get(self.ports, taken_over.key))
        return [name for name in names if name is not None]

    def owned_aliases(self, ctx: Context, service: str, aliases: tuple[str, ...]) -> tuple[str, ...]:
        """Return the resource names of those *aliases* that belong to *service* (`<namespace>/<name>`)."""
        return self._aliases.owned(ctx, service, aliases) if aliases else ()

    def expand(self, ctx: Context, services: tuple[ServicePorts, ...]) -> tuple[ServicePorts, ...]:
        """Return the *services* of a local workload together with their global names, sorted."""
        return self._with_names(ctx, services, services)

    def with_pod_name(
        self, ctx: Context, services: tuple[ServicePorts, ...], name: PodService
    ) -> tuple[ServicePorts, ...]:
        """Return the *services* of a local Pod together with the Pod's own global names, sorted."""
        own = [ServicePorts(name.key, entry.ports) for entry in services if entry.service == name.local]
        return self._with_names(ctx, services, own)

    def _with_names(
        self, ctx: Context, services: tuple[ServicePorts, ...], named: Iterable[ServicePorts]
    ) -> tuple[ServicePorts, ...]:
        added: list[ServicePorts] = []
        for entry in named:
            for membership in ctx.get(self._memberships, entry.service) or ():
                ports = tuple(port for port in entry.ports if port.service_port in membership.ports)
                added.append(ServicePorts(membership.service, ports))
        if not added:
            return services
        return tuple(sorted((*services, *added), key=lambda entry: entry.service))

    def _is_defined_here(self, ctx: Context) -> bool:
        """Return whether a local object defines this host name.

        A global name never replaces an object of this cluster that has the same host name.
        """
        return ctx.same(self._hostnames.table) is not None

    def _service(self, ctx: Context, _key: str, name: GlobalName) -> WireService | None:
        """Return the Service of a global name, once its addresses are recorded (decision D28)."""
        allocation = ctx.get(self._allocations, name.host)
        if allocation is None and self._is_addon:
            allocation = Allocation(b"", b"")  # istiod allocates the address and serves the name
        if allocation is None or self._is_defined_here(ctx):
            return None
        if self._is_addon and self._is_service_entry(ctx, name):
            return None
        network = self._mesh.of(ctx).network
        service = global_service(
            name, self.distribution(ctx, name), allocation, network, self.own_service(ctx, name)
        )
        return closed_service(service) if ctx.same(self.closed.names) and name.own else service

    def wanted_hosts(self, engine: Engine) -> Collection[str, str]:
        """Return the pool of each host that needs an address."""
        joined = (self._hostnames.table,)
        return engine.derive_many("global hosts that need addresses", self.names, self._wanted, joined=joined)

    def _wanted(self, ctx: Context, _key: str, name: GlobalName) -> dict[str, str]:
        if self._is_defined_here(ctx):
            return {}
        if self._is_service_entry(ctx, name) and ctx.get(self._allocations, name.host) is None:
            return {}
        return {name.host: GLOBAL_POOL}

    def _is_service_entry(self, ctx: Context, name: GlobalName) -> bool:
        """Return whether *name* is an alias that only peers define, and a local ServiceEntry has that host.

        An alias that already has an address stays in use: a later ServiceEntry cannot take it over.
        """
        return name.is_alias and not name.own and bool(ctx.find(self._hostnames.by_host, name.host))

    def _local(self, ctx: Context, key: str, info: ServiceInfo) -> WireService:
        """Return a local Service. If its name is taken over, the peers' identities are added (§3.4)."""
        name = ctx.get(self.names, key)
        service = info.service
        if info.source != SERVICE:
            shared = self._of_other_namespace(ctx, service)
            return service if shared is None else msgspec.structs.replace(service, canonical=False)
        if name is None:
            return service
        balancing = service.load_balancing
        if balancing is None or balancing.mode is Mode.UNSPECIFIED:
            balancing = with_service_policy(global_load_balancing(self.distribution(ctx, name)), balancing)
        return msgspec.structs.replace(
            service,
            ports=shared_ports(service.ports, name.common_ports),
            subject_alt_names=tuple(sorted({*service.subject_alt_names, *name.identities})),
            load_balancing=balancing,
            ip_families=service.ip_families.single or name.ip_family or service.ip_families,
        )

    def _of_other_namespace(self, ctx: Context, service: WireService) -> WireService | None:
        """Return a global service of another namespace that has the same host as the ServiceEntry *service*.

        If several Services have the same host, only one of them is canonical (§4.4). A ServiceEntry must not
        receive requests that are meant for another service.
        """
        if not service.canonical:
            return None
        host = service.hostname
        by_name = host.split(".")[1:4]  # a per-Pod name has up to three parts before the namespace
        for namespace in (*by_name, self._aliases.owner(ctx, host).partition("/")[0]):
            shared = ctx.get(self.wire, f"{namespace}/{host}") if namespace != service.namespace else None
            if shared is not None:
                return shared
        return None

    def _check_service_entry(self, ctx: Context, _key: str, info: ServiceInfo) -> dict[str, Diagnostic]:
        if info.source == SERVICE:
            return {}
        host = info.service.hostname
        shared = self._of_other_namespace(ctx, info.service)
        where, field = info.where, f"spec.hosts[{host}]"
        if shared is not None:
            return keyed([NameProblem.HostIsGlobalName(where, field, shared.namespace, shared.name)])
        if owner := self._aliases.owner(ctx, host):
            return keyed([NameProblem.HostIsAlias(where, field, owner)])
        return {}

    def _membership(
        self, ctx: Context, _key: str, scoped: ScopedService
    ) -> dict[str, tuple[Membership, ...]]:
        definition = scoped.definition
        if definition is None:
            return {}
        if not scoped.has_global_names and not self.is_closed(ctx, definition.key):
            ports = frozenset(port.number for port in definition.ports)
            return {scoped.info.key: (Membership(definition.key, ports),)}
        aliases = self.owned_aliases(ctx, f"{definition.namespace}/{definition.name}", scoped.aliases)
        pod_hostnames = ctx.same(self.per_pod.table)
        of_cluster = None if pod_hostnames is None else pod_hostnames.services.get("")
        keys = (definition.key, *aliases, *(() if of_cluster is None else (of_cluster.info.key,)))
        services = [service for key in keys if (service := ctx.get(self.wire, key)) and service.ports]
        if not services:
            return {}
        return {
            scoped.info.key: tuple(
                Membership(service.resource_name, frozenset(port.service_port for port in service.ports))
                for service in services
            )
        }


def _is_guarded(imported: Import) -> bool:
    """Return whether the peer's waypoint or policies can keep some of our callers from the import."""
    service, told = imported.service, imported.service.protection
    is_unsafe = not imported.pairing.behind_ours
    return bool(service.waypoint or told.route_parents or told.needs_single_uri or is_unsafe)


def _conflicts(_ctx: Context, _key: str, name: GlobalName) -> dict[str, Diagnostic]:
    """Aliases are skipped, because they would repeat the conflicts of their global name."""
    if name.is_alias:
        return {}
    return keyed(name.diagnostics, name.host)


def _ports(_ctx: Context, key: str, service: WireService) -> ServicePorts | None:
    """Return the ports of a name. A closed name has no ports, and so gets no endpoints."""
    return ServicePorts(key, service.ports) if service.ports else None
