"""WorkloadEntries, and inline endpoints of ServiceEntries: workloads outside Pods (wire-contract §4.3)."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.entry_facts import is_healthy, merged_labels, runs_sidecar
from peerd.derive.local.service_entries import check_endpoint, most_endpoints, resolution_of
from peerd.derive.local.services import SERVICE_ENTRY, ServiceInfo, valid_port
from peerd.derive.problems import keyed, name_of
from peerd.derive.workloads.endpoints import Endpoints, Routes, pod_ports
from peerd.limits import ENTRY_PORTS, hit
from peerd.model import keys
from peerd.model.address import (
    Locality,
    NetworkAddress,
    ServicePorts,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
    parse_locality,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import REDIRECTION, REGISTRATION_GROUP
from peerd.model.kube.istio import ServiceEntry, WorkloadEntry, WorkloadEntrySpec
from peerd.model.kube.meta import ObjectMeta
from peerd.model.problems.services import ServiceProblem
from peerd.model.record import Record

_DNS = {"DNS", "DNS_ROUND_ROBIN", "DYNAMIC_DNS"}


def split_locality(text: str) -> Locality | None:
    locality = parse_locality(text)
    return locality if locality != Locality() else None


def usable_ports(spec: WorkloadEntrySpec) -> dict[str, int]:
    return {name: number for name, number in spec.ports.items() if valid_port(number)}


def capacity(spec: WorkloadEntrySpec) -> int | None:
    """Return the weight, or None for the default of 1 (wire-contract §1.6)."""
    return spec.weight if 0 < spec.weight < 1 << 32 else None


class Written(Record, frozen=True):
    """A workload as its owner wrote it, with its creation time."""

    workload: Workload
    created: str

    @property
    def places(self) -> tuple[NetworkAddress, ...]:
        return tuple(NetworkAddress(self.workload.network, address) for address in self.workload.addresses)


class Inline(Record, frozen=True):
    """An inline endpoint of ServiceEntry `entry`. `host` is set if the endpoint serves only that host."""

    entry: str
    spec: WorkloadEntrySpec
    host: str = ""


class _OfEntry(Record, frozen=True):
    """The data that a ServiceEntry's endpoints share if they have the same ports."""

    services: tuple[ServicePorts, ...] = ()
    policies: tuple[str, ...] = ()


class WorkloadEntries:
    """`written` has the workloads of WorkloadEntries and of ServiceEntry endpoints, under their uid."""

    def __init__(self, engine: Engine, given: GivenNames, endpoints: Endpoints) -> None:
        self._cluster = given.settings.cluster_id
        self._has_istiod = given.settings.mode.has_istiod
        self._endpoints = endpoints
        admitted = engine.derive("workload entries", given.inputs.workload_entries, given.mesh.admit)
        entries_written = engine.derive_many("written entry workloads", admitted, self._entry)
        # Endpoints are derived one by one, because a ServiceEntry may have thousands of endpoints, and each
        # endpoint serves all hosts of the entry.
        self._service_entries = given.entries.admitted
        self._common = engine.memo("what endpoints of an entry have in common", self._of_entry)
        inline = engine.derive_many("inline endpoints", self._service_entries, self._inline)
        endpoints_written = engine.derive("written endpoint workloads", inline, self._endpoint)
        self.written = (entries_written, endpoints_written)
        self.diagnostics = engine.derive_many("workload entry diagnostics", admitted, self._diagnostics)

    def _diagnostics(self, ctx: Context, _key: str, entry: WorkloadEntry) -> dict[str, Diagnostic]:
        where = name_of("WorkloadEntry", entry)
        problems = list(check_endpoint(where, "spec", entry.spec))
        if not entry.spec.address and not entry.spec.network:
            problems.append(ServiceProblem.WorkloadWithoutAddress(where, "spec.address"))
        if problem := self._endpoints.routes(ctx, entry.metadata.namespace, merged_labels(entry)).problem:
            field = f"metadata.labels[{keys.USE_WAYPOINT}]"
            problems.append(ServiceProblem.WaypointBypassed(where, field, problem))
        return keyed(problems)

    def _entry(self, ctx: Context, _key: str, entry: WorkloadEntry) -> dict[str, Written]:
        meta, spec = entry.metadata, entry.spec
        all_labels = merged_labels(entry)
        frozen = labels.freeze(all_labels)
        name = REGISTRATION_GROUP.read(meta) or all_labels.get(keys.WORKLOAD_NAME, meta.name)
        uid = f"{self._cluster}/networking.istio.io/WorkloadEntry/{meta.namespace}/{meta.name}"
        workload = self._workload(
            ctx,
            uid=uid,
            meta=meta,
            spec=spec,
            own_labels=all_labels,
            routes=self._endpoints.routes(ctx, meta.namespace, all_labels),
            workload_name=name,
            services=self._services(
                ctx, self._endpoints.services(ctx, meta.namespace, frozen), usable_ports(spec)
            ),
            policies=self._endpoints.policies.listed(ctx, meta.namespace, frozen),
        )
        healthy = is_healthy(entry, has_istiod=self._has_istiod)
        # istiod also puts the tunnel label on a ztunnel that registers itself. Peers would see a sidecar.
        is_registered_ztunnel = REGISTRATION_GROUP.read(meta) and REDIRECTION.read(meta) == "enabled"
        workload = replace(
            workload,
            status=WorkloadStatus.HEALTHY if healthy else WorkloadStatus.UNHEALTHY,
            sidecar=runs_sidecar(entry, has_istiod=self._has_istiod),
            native_tunnel=workload.native_tunnel and not is_registered_ztunnel,
        )
        return {uid: Written(workload, meta.creation_timestamp)}

    def _inline(self, _ctx: Context, key: str, entry: ServiceEntry) -> dict[str, Inline]:
        """Return endpoints by uid.

        If a DNS entry has no endpoints and no selector, one endpoint is made for each host.
        """
        meta, spec = entry.metadata, entry.spec
        most = most_endpoints(entry)
        if len(spec.endpoints) > most:
            hit(ENTRY_PORTS)
        endpoints = [Inline(key, endpoint) for endpoint in spec.endpoints[:most]]
        if not endpoints and resolution_of(entry) in _DNS and spec.workload_selector is None:
            endpoints = [Inline(key, WorkloadEntrySpec(address=host), host) for host in spec.hosts]
        uid = f"{self._cluster}/networking.istio.io/ServiceEntry/{meta.namespace}/{meta.name}"
        # ztunnel can hold only one endpoint for each address. If an address is listed twice, the last
        # endpoint is used, as in istiod.
        return {f"{uid}/{inline.spec.address}": inline for inline in endpoints}

    def _of_entry(self, ctx: Context, asked: tuple[str, str, tuple[tuple[str, int], ...]]) -> _OfEntry:
        key, host, ports = asked
        infos = [
            info
            for info in ctx.find(self._endpoints.hostnames.by_object, (SERVICE_ENTRY, key))
            if host in {"", info.service.hostname}
            and not self._endpoints.policies.in_place_of_waypoint(ctx, info.key)  # nothing would enforce them
        ]
        entry = ctx.get(self._service_entries, key)
        if entry is None or not infos:
            return _OfEntry()
        meta = entry.metadata
        return _OfEntry(
            self._services(ctx, infos, dict(ports)),
            self._endpoints.policies.listed(ctx, meta.namespace, labels.freeze(meta.labels)),
        )

    def _endpoint(self, ctx: Context, uid: str, inline: Inline) -> Written | None:
        """Return the workload of an inline endpoint, or None if no host of its entry is served.

        The ServiceEntry's labels determine the policies, the name and the tunnel. The endpoint's own labels
        determine the waypoint.
        """
        entry = ctx.get(self._service_entries, inline.entry)
        common = ctx.ask(self._common, (inline.entry, inline.host, tuple(usable_ports(inline.spec).items())))
        if entry is None or not common.services:
            return None
        meta = entry.metadata
        workload = self._workload(
            ctx,
            uid=uid,
            meta=meta,
            spec=inline.spec,
            own_labels=meta.labels,
            routes=Routes()
            if inline.host
            else self._endpoints.routes(ctx, meta.namespace, inline.spec.labels),
            workload_name=meta.name,
            services=common.services,
            policies=common.policies,
        )
        return Written(workload, meta.creation_timestamp)

    def _services(
        self, ctx: Context, infos: Iterable[ServiceInfo], ports: Mapping[str, int]
    ) -> tuple[ServicePorts, ...]:
        in_order = sorted(infos, key=lambda info: info.key)
        entries = tuple(pod_ports(info, ports, of_entry=True) for info in in_order)
        return self._endpoints.global_services.expand(ctx, entries)

    def _workload(
        self,
        ctx: Context,
        *,
        uid: str,
        meta: ObjectMeta,
        spec: WorkloadEntrySpec,
        own_labels: Mapping[str, str],
        routes: Routes,
        workload_name: str,
        services: tuple[ServicePorts, ...],
        policies: tuple[str, ...],
    ) -> Workload:
        mesh = self._endpoints.mesh.of(ctx)
        network = spec.network or mesh.network
        address = parse_address(spec.address)
        native = labels.speaks_hbone_itself(own_labels)
        hbone = native or REDIRECTION.read(meta) == "enabled"
        return Workload(
            uid=uid,
            name=meta.name,
            namespace=meta.namespace,
            addresses=() if address is None else (address,),
            hostname=spec.address if address is None else "",
            network=network,
            tunnel_protocol=TunnelProtocol.HBONE if hbone else TunnelProtocol.NONE,
            trust_domain=mesh.trust_domain,
            service_account=spec.service_account,
            waypoint=routes.waypoint,
            canonical_name=labels.canonical_name(own_labels, workload_name),
            canonical_revision=labels.canonical_revision(own_labels),
            workload_name=workload_name,
            native_tunnel=native,
            authorization_policies=policies,
            cluster_id=self._cluster,
            network_gateway=self._endpoints.gateway(ctx, network),
            services=services,
            application_tunnel=routes.tunnel,
            locality=split_locality(spec.locality),
            capacity=capacity(spec),
            sidecar=labels.has_sidecar(own_labels),
        )
