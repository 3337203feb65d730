"""All of derivation in one object, from changed inputs to the result.

This file connects the collections, in dependency order. The rules are in these packages:

    local/        the objects of this cluster, read without regard to other clusters
    policy/       AuthorizationPolicy and PeerAuthentication
    names/        which global names a service has
    attachments/  policies and routes of waypoints and sidecars, and the names that they close
    imports/      links, and the gateways and services of peers
    combined/     global services: ours and the imported ones under each name
    workloads/    the workloads of this cluster
    gateways/     what our east-west gateways serve
    exports/      what we offer to peers
    differences/  how clusters differ in the policies of a service
    routing/      where calls go
    generated/    objects that peerd writes into its own cluster
    incremental/  the engine that runs all of them
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from peerd.derive.attachments.envoy_policies import EnvoyPolicies
from peerd.derive.attachments.protections import Protections
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.commit import Commit
from peerd.derive.differences.differences import Differences
from peerd.derive.differences.digests import Digests
from peerd.derive.differences.groups import Groups
from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.bridge_policies import BridgePolicies
from peerd.derive.exports.bridge_refusals import BridgeRefusals
from peerd.derive.exports.bridges import Bridges
from peerd.derive.exports.endpoint_kinds import EndpointKinds
from peerd.derive.exports.export_bypasses import ExportBypasses
from peerd.derive.exports.flat_exports import FlatExports
from peerd.derive.exports.obstacles import Obstacles, is_exported
from peerd.derive.exports.own_peer_info import OwnPeerInfo
from peerd.derive.exports.refusals import Refusals
from peerd.derive.exports.summaries import Summaries
from peerd.derive.gateways.gateway_config import GatewayConfig
from peerd.derive.gateways.node_ports import NodePorts
from peerd.derive.generated.generation import Generation
from peerd.derive.generated.istiod_limits import LostFields, MisreadPolicies, SidecarCallers
from peerd.derive.generated.placement import Placement
from peerd.derive.given import Given
from peerd.derive.hop.links import HopLinks
from peerd.derive.hop.replicas import Replicas
from peerd.derive.hop.targets import Targets
from peerd.derive.imports.link_trust import LinkTrust
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.imports.peers import Peers
from peerd.derive.incremental.engine import Collection, Engine, Output
from peerd.derive.inputs import Inputs
from peerd.derive.local.address_rights import AddressRights
from peerd.derive.local.allocations import Allocations
from peerd.derive.local.claims import Claims
from peerd.derive.local.mesh import ONLY, Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.service_entries import Hostnames, ServiceEntries
from peerd.derive.local.services import Services
from peerd.derive.local.waypoints import Waypoints
from peerd.derive.names.segments import Segments
from peerd.derive.policy.policies import Policies
from peerd.derive.policy.unlisted_domains import UnlistedDomains
from peerd.derive.problems import fault, keyed
from peerd.derive.routing.calls import Calls
from peerd.derive.routing.flat_endpoints import FlatEndpoints
from peerd.derive.routing.hop_routes import HopRoutes
from peerd.derive.routing.name_status import NameStatus
from peerd.derive.routing.probe_targets import ProbeTargets
from peerd.derive.routing.served_names import ServedNames
from peerd.derive.routing.steering_policies import SteeringPolicies
from peerd.derive.routing.weights import Weights
from peerd.derive.workloads.endpoints import Endpoints
from peerd.derive.workloads.ownership import Ownership
from peerd.derive.workloads.pods import Pods
from peerd.derive.workloads.remote_machines import RemoteMachines
from peerd.derive.workloads.slices import Slices
from peerd.derive.workloads.workload_entries import WorkloadEntries
from peerd.model.changes import Change
from peerd.model.diagnostic import Diagnostic
from peerd.model.mesh import Settings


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
        self.engine = Engine()
        self.inputs = Inputs(self.engine, settings)
        self._reported: dict[tuple[str, Any], Exception] = {}
        self._outputs: list[tuple[str, Output[Any, Any]]] = []
        self._read_cluster()
        self._given = Given(
            settings, self.inputs, self.mesh, self._waypoints, self._services, self.own_addresses
        )
        self._read_links()
        self._read_entries()
        self._combine_services()
        self._named = GivenNames(
            **vars(self._given),
            hostnames=self.hostnames,
            gateways=self.gateways,
            global_services=self.global_services,
        )
        self._derive_workloads()
        self._export()
        self._offer_hop()
        self._route()
        self._choose_probes()
        self._find_obstacles()
        self._compare_policies()
        self._configure_gateways()
        if not settings.mode.writes_objects:
            self._commit_as("takeovers", self.global_services.takeovers)
        else:
            self._generate()
        self.engine.submit([(self.mesh.anchor, ONLY, "mesh")])

    def _commit_as(self, field: str, *tables: Collection[Any, Any]) -> None:
        """Put the changes of *tables* into the *field* of each `Commit`."""
        self._outputs += [(field, self.engine.output(table)) for table in tables]

    def _report(self, *tables: Collection[str, Diagnostic]) -> None:
        self._commit_as("diagnostics", *tables)

    def _read_cluster(self) -> None:
        engine, settings, inputs = self.engine, self._settings, self.inputs
        self.mesh = mesh = Mesh(engine, settings, inputs.namespaces, inputs.config_maps)
        self._waypoints = Waypoints(engine, mesh, inputs.namespaces, inputs.gateways, inputs.gateway_classes)
        self._services = Services(
            engine,
            domain=settings.domain,
            mesh=mesh,
            namespaces=inputs.namespaces,
            waypoints=self._waypoints,
            services=inputs.services,
        )
        self._segments = Segments(
            engine, settings=settings, mesh=mesh, namespaces=inputs.namespaces, segments=inputs.segments
        )
        self.own_addresses = OwnAddresses(
            engine, pods=inputs.pods, node_ips=inputs.node_ips, services=self._services.table
        )
        early = engine.derive_many("early diagnostics", inputs.problems, lambda _c, _k, each: keyed(each))
        self._report(mesh.diagnostics, self._waypoints.diagnostics, *self._segments.diagnostics, early)

    def _read_links(self) -> None:
        engine, settings, inputs = self.engine, self._settings, self.inputs
        self.gateways = gateways = NetworkGateways(engine, self._given)
        self._peers = peers = Peers(engine, self._given, segments=self._segments, gateways=gateways)
        self._trust = LinkTrust(engine, self._given, links=gateways.remote)
        self._commit_as("refusals", self._trust.refusals)
        self._report(self._trust.diagnostics)
        self._info = OwnPeerInfo(
            engine,
            self._given,
            segments=self._segments,
            nodes=NodePorts(engine, settings, inputs.node_entrances, inputs.pods),
        )
        self._info_changes = engine.output(self._info.table)
        self._commit_as("peers", peers.table)
        self._commit_as("paths", gateways.probed)
        self._report(*gateways.diagnostics, peers.diagnostics, self._info.diagnostics)

    def _read_entries(self) -> None:
        engine, settings, inputs = self.engine, self._settings, self.inputs
        self._claims = Claims(
            engine,
            settings=settings,
            mesh=self.mesh,
            global_domain=lambda ctx: self._segments.of(ctx).domain,
            pods=inputs.pods,
            node_ips=inputs.node_ips,
            workload_entries=inputs.workload_entries,
            own=self.own_addresses,
            services=self._services.table,
            allocated=inputs.allocated,
            gateways=self.gateways.table,
        )
        self._entries = ServiceEntries(
            engine,
            revision=settings.revision,
            mesh=self.mesh,
            namespaces=inputs.namespaces,
            waypoints=self._waypoints,
            entries=inputs.service_entries,
            allocations=inputs.allocations,
            claims=self._claims,
        )
        self.hostnames = Hostnames(engine, self._services, self._entries)
        self._report(self._entries.diagnostics, self.hostnames.diagnostics)

    def _combine_services(self) -> None:
        engine, settings, inputs = self.engine, self._settings, self.inputs
        allocations = Allocations(engine, inputs.allocations, self.own_addresses, settings.system_namespace)
        policies = EnvoyPolicies(engine, inputs, self.mesh, self._waypoints)
        protections = Protections(engine, inputs, self.mesh, policies, self.hostnames, settings=settings)
        self.global_services = names = GlobalServices(
            engine,
            self._given,
            segments=self._segments,
            entries=self._entries,
            hostnames=self.hostnames,
            gateways=self.gateways,
            admissions=self._trust.admissions,
            allocations=allocations.table,
            protections=protections,
        )
        self._report(allocations.diagnostics, *names.diagnostics)
        # When peerd runs beside istiod, istiod allocates the addresses (decision D28).
        if settings.mode.serves_ztunnels:
            self._commit_as("wanted_hosts", engine.union("wanted hosts", names.wanted, self._entries.wanted))

    def _derive_workloads(self) -> None:
        engine, settings, inputs = self.engine, self._settings, self.inputs
        self._policies = policies = Policies(engine, self._named, links=self.gateways.remote)
        outside = RemoteMachines(engine, self._named, info=self._info.table)
        self.endpoints = Endpoints(engine, self._named, policies=policies, outside=outside)
        rights = AddressRights(settings, inputs.namespaces, self.own_addresses)
        slices = Slices(engine, self._named, rights=rights)
        self.pods = Pods(engine, self._named, endpoints=self.endpoints, slices=slices, rights=rights)
        entries = WorkloadEntries(
            engine, self._named, service_entries=self._entries, endpoints=self.endpoints
        )
        self.ownership = Ownership(
            engine,
            self._named,
            rights=rights,
            claims=self._claims,
            gateways=self._info.gateways,
            entries=entries.written,
            slices=slices.written,
        )
        self.local_workloads = (self.pods.wire, self.pods.copies, *self.ownership.workloads)
        self._kinds = EndpointKinds(
            engine, workloads=self.local_workloads, pods=inputs.pods, endpoints=self.endpoints
        )
        unlisted = UnlistedDomains(engine, self._named, peers=self._peers.table, info=self._info.table)
        self._commit_as("policies", policies.wire, unlisted.rule)
        self._report(*policies.diagnostics, unlisted.diagnostics, slices.diagnostics, entries.diagnostics)

    def _export(self) -> None:
        engine = self.engine
        self._audiences = audiences = Audiences(
            engine, self._named, peers=self._peers.table, sidecar_port=self._info.sidecar_port
        )
        self._bridges = Bridges(
            engine,
            self._named,
            gateways=self._info.gateways,
            sidecar_port=self._info.sidecar_port,
            audiences=audiences,
            policies=BridgePolicies(engine, self.mesh, self.inputs.authorizations, self._kinds),
        )
        self._report(self._bridges.diagnostics)
        self._exports = Summaries(
            engine,
            self._named,
            workloads=self.local_workloads,
            without_ztunnel=self._kinds.without_ztunnel,
            ownership=self.ownership,
            sidecar_port=self._info.sidecar_port,
            audiences=audiences,
            bridges=self._bridges.table,
        )
        flat = FlatExports(engine, self._named, workloads=self.local_workloads, audiences=audiences)
        self._commit_as("flat_exports", flat.everybody)
        self._commit_as("segment_flat_exports", flat.segment)
        self._commit_as("chosen_flat_exports", flat.chosen)
        self._commit_as("importers", audiences.importers)
        self._report(*audiences.diagnostics)

    def _offer_hop(self) -> None:
        engine, inputs = self.engine, self.inputs
        self._hop = links = HopLinks(engine, self._named, own=self._info.gateways)
        replicas = Replicas(engine, self._named, links=links)
        self._hop_targets = targets = Targets(
            engine, self._named, links=links, replicas=replicas, peers=self._peers.table
        )
        self._commit_as("addresses", targets.addresses)
        self._commit_as("hop_listeners", links.listeners)
        self._commit_as("hop_callers", links.callers)
        self._commit_as("hop_replicas", replicas.probed)
        self._commit_as("hop_targets", targets.table)
        self._commit_as("hop_relay", targets.relay)
        self._commit_as("issuer", inputs.own_issuer)
        self._report(*links.diagnostics, replicas.diagnostics)

    def _route(self) -> None:
        engine, settings, names = self.engine, self._settings, self.global_services
        self._placement = Placement(engine, self._named)
        for_machines = self.endpoints.outside.services(engine, names.wire, self._exports.table)
        self._steering = steering = SteeringPolicies(engine, self._named, entries=self._entries.admitted)
        self._calls = calls = Calls(
            engine,
            self._named,
            exports=self._exports,
            own_draining=self._info.draining,
            steering=steering.table,
            for_machines=for_machines,
            hop=self._hop,
            istiod_has_ours=self._placement.selects_ours,
        )
        self.flat = flat = FlatEndpoints(
            engine, self._named, routing=calls.routing, entries=(self.ownership.first, self._entries.first)
        )
        services = engine.union(
            "all services", calls.detours.services, names.local_wire, for_machines, names.wire
        )
        gateways = engine.union("all gateway workloads", flat.gateways, self.endpoints.outside.gateways)
        workloads = (*self.local_workloads, calls.remote.wire, flat.wire)
        self._weights = weights = Weights(
            engine,
            cluster=settings.cluster_id,
            plans=calls.routing.plans,
            services=services,
            workloads=workloads,
        )
        hop = HopRoutes(
            engine,
            links=self._hop,
            targets=self._hop_targets.table,
            names=names,
            routing=calls.routing,
            steering=steering.table,
            exports=self._exports.table,
            services=(weights.services, services),
            workloads=(calls.remote.wire, weights.copies),
        )
        self._commit_as("hop_routes", hop.table)
        services = engine.union("services as ztunnels get them", hop.services, weights.services, services)
        self._commit_as("addresses", services, gateways, *workloads, weights.copies)
        self._commit_as("routes", calls.unusual.table)
        self._commit_as("affected", calls.unusual.affected)
        self._report(calls.remote.diagnostics, calls.drained.diagnostics, *flat.diagnostics)
        self._report(*steering.diagnostics, calls.routing.diagnostics, calls.conflicts.diagnostics)

    def _choose_probes(self) -> None:
        targets = ProbeTargets(self.engine, self._named, accepted=self.flat.owned)
        self._commit_as("probed_links", targets.links)
        self._commit_as("probed_services", targets.services)
        self._commit_as("probed_endpoints", targets.endpoints)

    def _find_obstacles(self) -> None:
        engine = self.engine
        scoped = engine.filter("exported services", (self.global_services.scoped,), is_exported)
        kinds = self._kinds
        refusals = Refusals(
            engine,
            self._named,
            scoped=scoped,
            endpoints=kinds,
            policies=self._policies.wire,
            peers=self._peers.table,
        )
        on_bridges = BridgeRefusals(
            engine,
            self._named,
            scoped=scoped,
            bridges=self._bridges.table,
            endpoints=kinds,
            refusals=refusals,
            inexact=self._policies.inexact,
        )
        self._obstacles = Obstacles(
            engine,
            self._named,
            scoped=scoped,
            summaries=self._exports,
            endpoints=kinds,
            refusals=refusals,
            bridge_refusals=on_bridges.table,
            sidecar_port=self._info.sidecar_port,
            is_imported=self._calls.routing.ranks.has,
        )
        self._commit_as("obstacles", self._obstacles.table)
        self._report(*self._obstacles.diagnostics)

    def _compare_policies(self) -> None:
        engine, settings, names = self.engine, self._settings, self.global_services
        groups = Groups(engine, self._named, policies=self._policies)
        digests = Digests(engine, self._named, groups=groups, summaries=self._exports)
        offers = self._calls.drained.offers
        self._commit_as("exports", digests.add_to(engine, offers) if settings.sends_digests else offers)
        differences = Differences(
            engine,
            self._named,
            exports=self._exports.table,
            groups=groups,
            digests=digests,
            shapes=self._kinds.shapes,
            endpoints=self.endpoints,
        )
        self.served_names = ServedNames(
            settings.cluster_id,
            names,
            self._exports.table,
            self.hostnames,
            unusual=self._calls.unusual.by_name,
            plans=self._calls.routing.plans,
            differences=differences,
            mesh=self.mesh,
        )

    def _configure_gateways(self) -> None:
        own = GatewayConfig(
            self.engine,
            self._named,
            exports=self._exports.table,
            bridges=self._bridges.table,
            workloads=self.local_workloads,
            without_ztunnel=self._kinds.without_ztunnel,
            ownership=self.ownership,
        )
        bypasses = ExportBypasses(
            self.engine, self._named, audiences=self._audiences, summaries=self._exports, members=own.members
        )
        self._commit_as("gateways", own.gateways)
        self._commit_as("gateway_listeners", own.listeners)
        self._commit_as("gateway_bridges", own.bridges.ways)
        self._commit_as("gateway_clusters", own.clusters, own.sidecars.clusters, own.bridges.clusters)
        self._commit_as("gateway_endpoints", own.endpoints, own.sidecars.endpoints, own.bridges.endpoints)
        self._report(own.diagnostics, bypasses.diagnostics)

    def _generate(self) -> None:
        """Status and generated objects. They exist only if peerd has a cluster to write to."""
        engine, settings, names = self.engine, self._settings, self.global_services
        status = NameStatus(
            engine,
            global_services=names,
            routing=self._calls.routing,
            unusual=self._calls.unusual.by_name,
            obstacles=self._obstacles.table,
            bridges=self._bridges.table,
        )
        generation = Generation(
            engine,
            self._named,
            segments=self._segments,
            placement=self._placement,
            remote=self._calls.remote.wire,
            flat=self.flat.wire,
            routing=self._calls.routing,
            steering=self._steering.table,
            weights=self._weights,
        )
        self._commit_as("federation", status.table)
        self._commit_as("generated", *generation.tables)
        self._commit_as("takeovers", generation.takeovers)
        self._report(*generation.diagnostics)
        if settings.mode.has_istiod:
            callers = SidecarCallers(engine, self._named, workloads=self.local_workloads)
            lost = LostFields(engine, self._named, workloads=self.local_workloads)
            self._report(callers.diagnostics, lost.diagnostics)
            misread = MisreadPolicies(
                engine, self._named, of_peers=self._trust.in_placeholders, sidecars=callers.by_namespace
            )
            self._report(misread.diagnostics)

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
        info = dict(self._info_changes.take()).get(ONLY)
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
