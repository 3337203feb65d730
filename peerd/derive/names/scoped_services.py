"""Local Services and ServiceEntries whose labels concern other clusters (decisions D25, D26).

For a ServiceEntry, only its own labels are used. A Namespace's labels apply only to its Services, because
most ServiceEntries name hosts outside the cluster. A Namespace's `export-to` restricts both.
"""

from collections.abc import Iterable

import msgspec

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.export_lists import ExportList, misplaced_list, read_list
from peerd.derive.local.mesh import NamespaceFacts
from peerd.derive.local.protocols import for_peers
from peerd.derive.local.service_entries import Hostnames, ServiceEntries, resolution_of
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY, ServiceInfo
from peerd.derive.names.alias_templates import TemplateValues, make_aliases
from peerd.derive.names.clusterset import TEMPLATE
from peerd.derive.names.global_names import Definition, is_distribution
from peerd.derive.names.scope import LOCAL_ONLY, Reach, how_to_share, is_global_by_rule, read_reach
from peerd.derive.names.segments import Segments
from peerd.derive.names.sharing_advice import idle_namespace_labels, idle_service_labels
from peerd.derive.names.takeover_rules import sharing_rules
from peerd.derive.problems import keyed, name_of
from peerd.model.address import NamespacedHostname, ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedPort, FederationScope
from peerd.model.keys import (
    CLUSTER_NAMES,
    DISTRIBUTION,
    DISTRIBUTIONS,
    EXPORT_TO,
    ISTIO_GLOBAL,
    SCOPE,
    TAKEOVER,
)
from peerd.model.kube.core import Service
from peerd.model.kube.istio import ServiceEntry
from peerd.model.kube.meta import ObjectMeta
from peerd.model.mesh import API_SERVER, ScopeRule
from peerd.model.problems.exports import ExportProblem
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record
from peerd.model.steering import Steering, read_steering

_AFFINITY_SECONDS = 10_800  # the default of Kubernetes


class ScopedService(Record, frozen=True):
    """A local Service or ServiceEntry that is exported, is taken over, or has a problem with its labels."""

    info: ServiceInfo
    reach: Reach
    definition: Definition | None  # of its global name; None: not exported
    waypoint: str = ""  # `<namespace>/<name>`
    # True if the Service's own labels request a takeover. The Namespace's labels do not count, because they
    # remain after the Service is deleted.
    requests_takeover: bool = False
    aliases: tuple[str, ...] = ()
    diagnostics: tuple[Diagnostic, ...] = ()
    steering: Steering | None = None  # to export
    export_to: ExportList | None = None  # the object's own, or else its Namespace's
    has_global_names: bool = True  # if not, `definition` only marks its endpoints as exported
    is_selected: bool = False  # by a rule that shares, such as that for `istio.io/global`

    @property
    def hosts(self) -> tuple[str, ...]:
        """All of its names: the ordinary one, the global one and the aliases."""
        return (
            self.info.service.hostname,
            *((self.definition.host,) if self.definition else ()),
            *self.aliases,
        )


class ScopedServices:
    """ScopedService records under `<namespace>/<name>`. A Service wins over a ServiceEntry with that key."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        segments: Segments,
        entries: ServiceEntries,
        hostnames: Hostnames,
    ) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._segments = segments
        self._namespaces = given.inputs.namespaces
        self._objects = given.inputs.services
        self._exports = given.inputs.service_exports
        self._hostnames = hostnames

        def problems(_ctx: Context, _key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
            return keyed(scoped.diagnostics)

        scoped = engine.derive(
            "scoped services",
            given.services.table,
            self._service,
            joined=(given.inputs.services, given.inputs.service_exports),
        )
        scoped_entries = engine.derive("scoped service entries", entries.admitted, self._entry)
        self.diagnostics = (
            engine.derive_many("scope diagnostics", scoped, problems),
            engine.derive_many("external name diagnostics", given.inputs.services, self._check_external_name),
            engine.derive_many("entry scope diagnostics", scoped_entries, problems),
            engine.derive_many("namespace scope diagnostics", self._namespaces, self._check_namespace),
        )
        self.table = engine.union("scoped", scoped, scoped_entries)

    def _rules(self, ctx: Context) -> tuple[ScopeRule, ...]:
        return sharing_rules(self._mesh.of(ctx).config.service_scope_configs)

    def _check_namespace(self, ctx: Context, _key: str, namespace: NamespaceFacts) -> dict[str, Diagnostic]:
        return keyed(idle_namespace_labels(namespace, self._rules(ctx)))

    def _check_external_name(self, ctx: Context, _key: str, service: Service) -> dict[str, Diagnostic]:
        if service.spec.type != "ExternalName":
            return {}
        meta = service.metadata
        namespace = ctx.get(self._namespaces, meta.namespace)
        reach = read_reach(meta, namespace, self._rules(ctx))
        if reach.scope is None and not reach.takeover:
            return {}
        return keyed([NameProblem.ExternalNameNotGlobal(name_of("Service", service), "spec.type")])

    def _service(self, ctx: Context, _key: str, info: ServiceInfo) -> ScopedService | None:
        service = ctx.same(self._objects)
        if service is None:
            return None
        meta, where = service.metadata, name_of("Service", service)
        namespace = ctx.get(self._namespaces, meta.namespace)
        rules = self._rules(ctx)
        exported = ctx.same(self._exports) is not None
        reach = read_reach(meta, namespace, rules, has_export=exported)
        if str(info.object) == API_SERVER:
            is_asked = reach.scope and (exported or SCOPE.text(meta) or ISTIO_GLOBAL in meta.labels)
            refusal = NameProblem.ApiServerNotShared(where, "metadata.labels")
            return ScopedService(info, LOCAL_ONLY, None, diagnostics=(refusal,)) if is_asked else None
        requests_takeover = reach.takeover and read_reach(meta, None, rules).takeover
        diagnostics = list(idle_service_labels(where, meta, namespace, rules, reach))
        if reach.takeover and service.spec.cluster_ip == "None" and not self._settings.mode.has_istiod:
            host = info.service.hostname
            diagnostics.append(NameProblem.TakeoverHeadless(where, TAKEOVER.field, host, "cluster"))
        tcp_ports = ((port.port, port.name) for port in service.spec.ports if port.protocol == "TCP")
        ports = _federated_ports(info, tcp_ports)
        if reach.scope is not None and not ports:
            diagnostics.append(NameProblem.NoTcpPort(where, "spec.ports"))
            reach = msgspec.structs.replace(reach, scope=None)
        elif reach.scope is not None:
            diagnostics += _check_other_protocols(where, service)
        if meta.namespace == self._settings.system_namespace:
            if read_reach(meta, None, rules).scope is not None:
                diagnostics.append(NameProblem.SystemNamespaceNotShared(where, SCOPE.field, "Services"))
            reach = msgspec.structs.replace(reach, scope=None)
        export_to = read_list(where, meta)
        if export_to is not None and reach.scope is None and not reach.opted_out:
            fix = how_to_share(diagnostics)
            diagnostics.append(ExportProblem.ExportToNotGlobal(where, EXPORT_TO.field, fix))
        if reach.scope is None and not reach.takeover and not reach.opted_out and not diagnostics:
            return None
        diagnostics += self._check_names(where, meta, namespace, reach, tuple(diagnostics))
        definition = None
        aliases: tuple[str, ...] = ()
        if reach.scope is not None:
            distribution = service.spec.traffic_distribution or DISTRIBUTION.read(meta, namespace)
            if distribution and not is_distribution(distribution):
                diagnostics.append(
                    NameProblem.DistributionUnknown(
                        where, "spec.trafficDistribution", distribution, ", ".join(DISTRIBUTIONS)
                    )
                )
                distribution = ""
            # With a solo.io label, the default is PreferNetwork, even for an ordinary name. With a mesh rule,
            # there is no such default (D26).
            distribution = distribution or ("" if reach.by_rule else "PreferNetwork")
            definition = self._definition(
                ctx, meta, reach.scope, ports=ports, distribution=distribution, source=SERVICE
            )
            definition = msgspec.structs.replace(definition, ip_family=info.service.ip_families.single)
            templates = self._segments.templates(ctx)
            if exported:
                definition = _as_exported(definition, service)
                templates = (TEMPLATE, *templates)
            aliases = make_aliases(
                templates if self._gets_names(reach) else (),
                TemplateValues(meta.name, meta.namespace, meta.labels, meta.annotations),
                reserved=(self._settings.domain, self._segments.of(ctx).domain),
            )
        return ScopedService(
            info,
            reach,
            definition,
            _waypoint_name(info),
            requests_takeover,
            aliases,
            tuple(diagnostics),
            steering=read_steering(meta, namespace),
            export_to=export_to or self._list_of_export(ctx) or self._inherited_list(where, namespace),
            has_global_names=self._gets_names(reach),
            is_selected=is_global_by_rule(meta.labels, namespace.labels if namespace else {}, rules),
        )

    def _gets_names(self, reach: Reach) -> bool:
        return self._settings.global_names and not (self._settings.only_asked_names and reach.by_rule)

    def _check_names(
        self,
        where: str,
        meta: ObjectMeta,
        namespace: NamespaceFacts | None,
        reach: Reach,
        found: Iterable[Diagnostic],
    ) -> Iterable[Diagnostic]:
        """Report the names that a Service asks for in vain. Peers may still call its ordinary name."""
        if self._gets_names(reach) or reach.scope is None:
            return
        if not reach.takeover:
            instead = f"{how_to_share(found)}, and call its ordinary name"
            yield NameProblem.GlobalNamesOff(where, SCOPE.field, instead)
        if not CLUSTER_NAMES.read(meta, namespace):
            return
        if self._settings.only_asked_names:
            yield NameProblem.GlobalNameNotAskedFor(where, CLUSTER_NAMES.field)
        else:
            yield NameProblem.GlobalNamesOff(where, CLUSTER_NAMES.field, "remove the annotation")

    def _list_of_export(self, ctx: Context) -> ExportList | None:
        export = ctx.same(self._exports)
        return None if export is None else misplaced_list(name_of("ServiceExport", export), export.metadata)

    def _inherited_list(self, where: str, namespace: NamespaceFacts | None) -> ExportList | None:
        if namespace is None:
            # An API server may report a new Namespace a moment after the Services in it.
            return ExportList(where) if self._settings.has_namespaces else None
        return namespace.export_to

    def _entry(self, ctx: Context, key: str, entry: ServiceEntry) -> ScopedService | None:
        meta, where = entry.metadata, name_of("ServiceEntry", entry)
        export_to = read_list(where, meta)
        if SCOPE.name not in meta.labels and export_to is None:
            return None
        infos = ctx.find(self._hostnames.by_object, (SERVICE_ENTRY, key))
        if not infos:
            return None
        # One host is enough, because all hosts of a ServiceEntry have the same endpoints.
        info = min(infos, key=lambda each: each.service.hostname)
        scope = read_reach(meta, None).scope
        diagnostics: list[Diagnostic] = []
        if SCOPE.name not in meta.labels:
            fix = how_to_share((), SERVICE_ENTRY)
            diagnostics.append(ExportProblem.ExportToNotGlobal(where, EXPORT_TO.field, fix))
        namespace = ctx.get(self._namespaces, meta.namespace)
        tcp_ports = ((port.number, port.name) for port in entry.spec.ports if port.protocol.upper() != "UDP")
        ports = _federated_ports(info, tcp_ports)
        definition = None
        if scope is not None and not self._settings.global_names:
            diagnostics.append(NameProblem.GlobalNamesOff(where, SCOPE.field, "share a Service instead"))
        elif scope is not None and resolution_of(entry) == "NONE":
            diagnostics.append(NameProblem.ResolutionNone(where, "spec.resolution"))
        elif scope is not None and meta.namespace == self._settings.system_namespace:
            diagnostics.append(NameProblem.SystemNamespaceNotShared(where, SCOPE.field, "ServiceEntries"))
        elif scope is not None and not ports:
            diagnostics.append(NameProblem.NoTcpPort(where, "spec.ports"))
        elif scope is not None:
            if "." in meta.name:
                diagnostics.append(NameProblem.NameHasDots(where, "metadata.name"))
            distribution = DISTRIBUTION.read(meta, namespace) or "PreferNetwork"
            definition = self._definition(
                ctx, meta, scope, ports=ports, distribution=distribution, source=SERVICE_ENTRY
            )
        if definition is None:
            return ScopedService(info, Reach(), None, diagnostics=tuple(diagnostics)) if diagnostics else None
        # A ServiceEntry is never taken over: only Services have ordinary names.
        return ScopedService(
            info,
            Reach(scope),
            definition,
            _waypoint_name(info),
            diagnostics=tuple(diagnostics),
            steering=read_steering(meta, namespace),
            export_to=export_to or self._inherited_list(where, namespace),
        )

    def _definition(
        self,
        ctx: Context,
        meta: ObjectMeta,
        scope: FederationScope,
        *,
        ports: tuple[FederatedPort, ...],
        distribution: str,
        source: str,
    ) -> Definition:
        host = f"{meta.name}.{meta.namespace}.{self._segments.of(ctx).domain}"
        return Definition(
            key=f"{meta.namespace}/{host}",
            host=host,
            name=meta.name,
            namespace=meta.namespace,
            cluster=self._settings.cluster_id,
            peer="",
            ports=ports,
            distribution=distribution,
            scope=scope,
            identities=(),
            created=meta.creation_timestamp,
            source=source,
        )


def _as_exported(definition: Definition, service: Service) -> Definition:
    """Add the fields that KEP-1645 requires for a Service with a ServiceExport."""
    spec, seconds = service.spec, 0
    if spec.session_affinity == "ClientIP":
        config = spec.session_affinity_config
        client = None if config is None else config.client_ip
        seconds = (0 if client is None else client.timeout_seconds) or _AFFINITY_SECONDS
    return msgspec.structs.replace(definition, headless=spec.cluster_ip == "None", affinity_seconds=seconds)


def _check_other_protocols(where: str, service: Service) -> Iterable[Diagnostic]:
    others = [f"{port.port}/{port.protocol}" for port in service.spec.ports if port.protocol != "TCP"]
    if others:
        yield NameProblem.OnlyTcpCrosses(where, "spec.ports", ", ".join(others))


def _federated_ports(info: ServiceInfo, ports: Iterable[tuple[int, str]]) -> tuple[FederatedPort, ...]:
    """Return the *ports* that the service serves, each number only once. *ports* are (number, name) pairs."""
    served = {port.service_port: port for port in info.service.ports}
    protocols = dict(info.protocols)
    by_number: dict[int, FederatedPort] = {}
    for number, name in ports:
        port = served.get(number)
        if port is not None and number in protocols and number not in by_number:
            by_number[number] = FederatedPort(
                number, name, app_protocol=for_peers(protocols[number]), target=port.target_port
            )
    return tuple(by_number.values())


def _waypoint_name(info: ServiceInfo) -> str:
    """Return `<namespace>/<name>` of the waypoint's Service, or `<namespace>/<IP address>`."""
    waypoint = info.service.waypoint
    if waypoint is None:
        return ""
    match waypoint.destination:
        case NamespacedHostname(namespace, host):
            return f"{namespace}/{host.partition('.')[0]}"
        case address:
            return f"{info.service.namespace}/{ip_text(address.address)}"
