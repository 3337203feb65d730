"""All of derivation in one object, from changed inputs to the result.

This file connects the collections, in dependency order. The rules are in one file for each kind of object:

    local/        workloads and services of this cluster
    policy/       AuthorizationPolicy and PeerAuthentication
    federation/   exports, imports and global services
    generated/    objects that peerd writes into its own cluster
    incremental/  the engine that runs all of them
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.commit import Commit
from peerd.derive.exports.flat_exports import FlatExports
from peerd.derive.exports.own_peer_info import OwnPeerInfo
from peerd.derive.exports.summaries import Summaries
from peerd.derive.gateways.gateway_config import GatewayConfig
from peerd.derive.gateways.node_ports import NodePorts
from peerd.derive.generated.generation import Generation
from peerd.derive.generated.istiod_limits import PolicyTargets, SidecarCallers
from peerd.derive.generated.placement import Placement
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.imports.peers import Peers
from peerd.derive.incremental.engine import Collection, Engine, Input
from peerd.derive.inputs import Inputs
from peerd.derive.local.claims import Claims
from peerd.derive.local.mesh import ONLY, Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.service_entries import Hostnames, ServiceEntries
from peerd.derive.local.services import Services
from peerd.derive.local.waypoints import Waypoints
from peerd.derive.names.segments import Segments
from peerd.derive.policy.policies import Policies
from peerd.derive.problems import fault, keyed
from peerd.derive.routing.calls import Calls
from peerd.derive.routing.flat_endpoints import FlatEndpoints
from peerd.derive.routing.name_status import NameStatus
from peerd.derive.routing.served_names import ServedNames
from peerd.derive.workloads.endpoints import Endpoints
from peerd.derive.workloads.outside import Outside
from peerd.derive.workloads.pods import Pods
from peerd.derive.workloads.slices import Slices
from peerd.derive.workloads.workload_entries import WorkloadEntries
from peerd.model.address import Workload
from peerd.model.changes import Change
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedName
from peerd.model.generated import Generate, Generated
from peerd.model.mesh import Settings

_Put = tuple[Input[Any, Any], Any, Any]


class World:
    """Incremental derivation: `apply` changes, `work` until done, `commit` a revision.

        world.apply(changes)
        while not world.work(should_yield):
            ...  # let others run
        commit = world.commit()

    `transformations` counts all calls of derivation functions since the start.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.engine = engine = Engine()
        self.inputs = inputs = Inputs(engine, settings)
        cluster, domain, revision = settings.cluster_id, settings.domain, settings.revision
        beside = settings.generate is Generate.BESIDE
        self._reported: dict[tuple[str, Any], Exception] = {}

        self.mesh = mesh = Mesh(engine, settings, inputs.namespaces, inputs.config_maps)
        waypoints = Waypoints(engine, mesh, inputs.namespaces, inputs.gateways, inputs.gateway_classes)
        services = Services(
            engine,
            domain=domain,
            mesh=mesh,
            namespaces=inputs.namespaces,
            waypoints=waypoints,
            services=inputs.services,
        )
        segments = Segments(
            engine,
            settings=settings,
            mesh=mesh,
            namespaces=inputs.namespaces,
            segments=inputs.segments,
        )
        self.own_addresses = own_addresses = OwnAddresses(
            engine, pods=inputs.pods, node_ips=inputs.node_ips, services=services.table
        )
        self.gateways = gateways = NetworkGateways(
            engine,
            settings=settings,
            mesh=mesh,
            gateways=inputs.gateways,
            views=inputs.views,
            histories=inputs.histories,
            probes=inputs.probes,
            own=own_addresses,
            beside=beside,
        )
        claims = Claims(
            engine,
            settings=settings,
            mesh=mesh,
            global_domain=lambda ctx: segments.of(ctx).domain,
            pods=inputs.pods,
            node_ips=inputs.node_ips,
            workload_entries=inputs.workload_entries,
            own=own_addresses,
            services=services.table,
            allocated=inputs.allocated,
            gateways=gateways.table,
        )
        entries = ServiceEntries(
            engine,
            revision=revision,
            mesh=mesh,
            namespaces=inputs.namespaces,
            waypoints=waypoints,
            entries=inputs.service_entries,
            allocations=inputs.allocations,
            claims=claims,
        )
        self.hostnames = hostnames = Hostnames(engine, services, entries)
        policies = Policies(
            engine,
            revision=revision,
            mesh=mesh,
            links=gateways.remote,
            authorizations=inputs.authorizations,
            authentications=inputs.authentications,
        )
        peers = Peers(
            engine,
            settings=settings,
            mesh=mesh,
            segments=segments,
            gateways=gateways,
            views=inputs.views,
        )
        info = OwnPeerInfo(
            engine,
            settings=settings,
            mesh=mesh,
            segments=segments,
            gateways=inputs.gateways,
            services=inputs.services,
            nodes=NodePorts(engine, settings, inputs.node_entrances, inputs.pods),
        )
        self.global_services = names = GlobalServices(
            engine,
            settings=settings,
            mesh=mesh,
            segments=segments,
            namespaces=inputs.namespaces,
            objects=inputs.services,
            exports=inputs.service_exports,
            services=services,
            entries=entries,
            workload_entries=inputs.workload_entries,
            hostnames=hostnames,
            gateways=gateways,
            views=inputs.views,
            imports=inputs.imports,
            imported_workloads=inputs.imported_workloads,
            allocations=inputs.allocations,
            recorded=inputs.takeovers,
        )
        self.endpoints = endpoints = Endpoints(
            engine,
            mesh=mesh,
            hostnames=hostnames,
            waypoints=waypoints,
            policies=policies,
            gateways=gateways,
            global_services=names,
            outside=Outside(
                engine,
                mesh=mesh,
                namespaces=inputs.namespaces,
                entries=inputs.workload_entries,
                info=info.table,
            ),
        )
        slices = Slices(
            engine,
            cluster=cluster,
            domain=domain,
            mesh=mesh,
            hostnames=hostnames,
            global_services=names,
            slices=inputs.slices,
            pods=inputs.pods,
        )
        self.pods = pods = Pods(
            engine,
            cluster=cluster,
            domain=domain,
            pods=inputs.pods,
            localities=inputs.localities,
            endpoints=endpoints,
            slices=slices,
            own=own_addresses,
        )
        self.workload_entries = workloads = WorkloadEntries(
            engine,
            cluster=cluster,
            revision=revision,
            entries=inputs.workload_entries,
            service_entries=entries,
            endpoints=endpoints,
            claims=claims,
        )

        # Local workloads by uid, one collection for each kind. They are also counted as endpoints of global
        # services.
        self.local_workloads: tuple[Collection[str, Workload], ...] = (
            pods.wire,
            workloads.wire,
            workloads.endpoint_wire,
            slices.wire,
        )
        exports = Summaries(
            engine,
            mesh=mesh,
            global_services=names,
            workloads=self.local_workloads,
            sidecar_port=info.sidecar_port,
            waypoints_know_names=settings.generate.waypoints_know_names,
        )
        flat_exports = FlatExports(
            engine, mesh=mesh, domain=domain, global_services=names, workloads=self.local_workloads
        )
        placement = Placement(
            engine,
            settings=settings,
            mesh=mesh,
            namespaces=inputs.namespaces,
            global_services=names,
            hostnames=hostnames,
            flags=inputs.istiod,
        )
        for_machines = endpoints.outside.services(engine, names.wire, exports.table)
        calls = Calls(
            engine,
            settings=settings,
            mesh=mesh,
            names=names,
            hostnames=hostnames,
            gateways=gateways,
            exports=exports,
            own_draining=info.draining,
            for_machines=for_machines,
            istiod_has_ours=placement.selects_ours,
        )
        self.served_names = ServedNames(cluster, names, exports.table, hostnames, calls.unusual.by_name)
        self.flat = flat = FlatEndpoints(
            engine,
            mesh=mesh,
            global_services=names,
            gateways=gateways,
            routing=calls.routing,
            imported=inputs.imported_workloads,
            own=own_addresses,
            slices=slices.wire,
            entries=(workloads.first, entries.first),
            allocated=inputs.allocated,
        )
        own = GatewayConfig(
            engine,
            settings=settings,
            mesh=mesh,
            global_services=names,
            gateways=inputs.gateways,
            exports=exports.table,
            workloads=self.local_workloads,
            without_ztunnel=exports.without_ztunnel,
        )
        addresses: list[Collection[str, Any]] = [
            engine.union("all services", calls.detours.services, names.local_wire, for_machines, names.wire),
            engine.union("all gateway workloads", flat.gateways, endpoints.outside.gateways),
            *self.local_workloads,
            calls.remote.wire,
            flat.wire,
        ]
        # When peerd runs beside istiod, istiod allocates the addresses (decision D28).
        wanted = engine.union("wanted hosts", *(() if beside else (names.wanted, entries.wanted)))
        diagnostics: list[Collection[str, Diagnostic]] = [
            mesh.diagnostics,
            waypoints.diagnostics,
            entries.diagnostics,
            hostnames.diagnostics,
            *policies.diagnostics,
            *gateways.diagnostics,
            peers.diagnostics,
            *segments.diagnostics,
            *names.diagnostics,
            exports.diagnostics,
            calls.remote.diagnostics,
            calls.drained.diagnostics,
            *flat.diagnostics,
            slices.diagnostics,
            workloads.diagnostics,
            own.diagnostics,
            info.diagnostics,
            engine.derive_many("early diagnostics", inputs.problems, lambda _c, _k, each: keyed(each)),
        ]

        # Without a cluster to write to, there are no generated objects and no statuses.
        generated: list[Collection[str, Generated]] = []
        statuses: list[Collection[str, FederatedName]] = []
        takeovers = names.takeovers
        if settings.generate is not Generate.NOTHING:
            statuses = [
                NameStatus(
                    engine,
                    global_services=names,
                    routing=calls.routing,
                    unusual=calls.unusual.by_name,
                    without_ztunnel=exports.without_ztunnel,
                    sidecar_port=info.sidecar_port,
                ).table
            ]
            generation = Generation(
                engine,
                settings=settings,
                mesh=mesh,
                segments=segments,
                namespaces=inputs.namespaces,
                objects=inputs.services,
                global_services=names,
                hostnames=hostnames,
                flags=inputs.istiod,
                placement=placement,
                gateways=gateways,
                remote=calls.remote.wire,
                flat=flat.wire,
                routing=calls.routing,
            )
            diagnostics.append(
                PolicyTargets(engine, policies=inputs.authorizations, scoped=names.scoped).diagnostics
            )
            if settings.generate.for_istiod:
                diagnostics.append(
                    SidecarCallers(engine, workloads=self.local_workloads, imports=names.imports).diagnostics
                )
            generated, takeovers = generation.tables, generation.takeovers
            diagnostics += generation.diagnostics

        tables: dict[str, Iterable[Collection[Any, Any]]] = {
            "addresses": addresses,
            "policies": [policies.wire],
            "exports": [calls.drained.offers],
            "flat_exports": [flat_exports.everybody],
            "segment_flat_exports": [flat_exports.segment],
            "takeovers": [takeovers],
            "peers": [peers.table],
            "wanted_hosts": [wanted],
            "diagnostics": diagnostics,
            "gateways": [own.gateways],
            "gateway_listeners": [own.listeners],
            "gateway_clusters": [own.clusters, own.sidecars.clusters],
            "gateway_endpoints": [own.endpoints, own.sidecars.endpoints],
            "generated": generated,
            "federation": statuses,
            "ways": [gateways.probed],
            "peer_pods": [flat.owned],
            "affected": [calls.unusual.affected],
        }
        # Pairs of a field name of `Commit` and an output for that field.
        self._outputs = [
            (field, engine.output(table)) for field, sources in tables.items() for table in sources
        ]
        self._info = engine.output(info.table)
        engine.submit([(mesh.anchor, ONLY, "mesh")])

    @property
    def transformations(self) -> int:
        return self.engine.runs

    @property
    def idle(self) -> bool:
        """Whether everything is derived. After a commit, a large change may need further batches."""
        return self.engine.idle

    def apply(self, changes: Iterable[Change]) -> None:
        """Queue changes for the next batch. May be called at any time."""
        self.engine.submit(self.inputs.puts(tuple(changes)))

    def work(self, should_yield: Callable[[], bool] = lambda: False) -> bool:
        """Derive the batch. Return True when it is done, or False if *should_yield* asks for a pause."""
        return self.engine.work(should_yield)

    def commit(self) -> Commit:
        """Return the batch's changes as one revision. Raises RuntimeError if `work` has not finished."""
        revision = self.engine.commit()
        facts = self.mesh.facts.values[ONLY]
        taken: dict[str, list[Any]] = {"diagnostics": list(self._faults())}
        for field, output in self._outputs:
            if output.changes:
                taken.setdefault(field, []).extend(output.take())
        info = dict(self._info.take()).get(ONLY)
        changes: dict[str, Any] = {field: tuple(changed) for field, changed in taken.items()}
        return Commit(revision=revision, info=info, network=facts.network, **changes)

    def _faults(self) -> Iterator[tuple[str, Diagnostic | None]]:
        """Yield the faults that appeared or disappeared. A fault is an exception in derivation: a bug."""
        faults = self.engine.faults
        for name in [name for name in self._reported if name not in faults]:
            del self._reported[name]
            yield f"fault: {name}", None
        for name, problem in faults.items():
            if self._reported.get(name) is not problem:
                self._reported[name] = problem
                yield f"fault: {name}", fault(*name, problem)
