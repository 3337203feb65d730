"""All of derivation in one object, from changed inputs to the result.

This file connects the collections, in dependency order. The rules are in these packages:

    local/           the objects of this cluster, read without regard to other clusters
    policy/          AuthorizationPolicy and PeerAuthentication
    names/           which global names a service has
    attachments/     policies and routes of waypoints and sidecars, and the names that they close
    imports/         links, and the gateways and services of peers
    combined/        global services: ours and the imported ones under each name
    workloads/       the workloads of this cluster
    gateways/        what our east-west gateways serve
    exports/         what we offer to peers
    network/         which calls between clusters the NetworkPolicies drop
    differences/     how clusters differ in the policies of a service
    routing/         where calls go
    subsets/         which Pods of peers a DestinationRule's subsets get
    mirrors/         what istiod sees of each peer in mode addon
    global_entries/  the objects through which an istiod serves global names
    local_weights/   the WorkloadEntries that give our own Pods a weight
    objects/         all objects that peerd writes into its own cluster
    incremental/     the engine that runs all of them
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from peerd.addon.generation import Generation
from peerd.addon.mirrors.gateway_replicas import gateway_replicas
from peerd.addon.reports.backend_steering import BackendSteering
from peerd.addon.reports.backends import Backends, SubsetStatus
from peerd.addon.reports.istiod_limits import MisreadPolicies, SidecarCallers
from peerd.addon.reports.refused_requests import RefusedRequests
from peerd.addon.reports.subsets import SubsetStatuses
from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.routing.hop_routes import IstiodHopRoutes
from peerd.addon.service_entries.lost_fields import UnsupportedServiceFields
from peerd.addon.subsets.assignments import SubsetAssignments
from peerd.addon.subsets.clusters import clusters_of_subsets
from peerd.addon.subsets.envoy_shares import EnvoyShares
from peerd.addon.subsets.gateway_routes import SubsetGatewayRoutes
from peerd.derive.attachments.protections import Protections
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.commit import Commit
from peerd.derive.differences.digests import Digests
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.bridges import Bridges
from peerd.derive.exports.departures import Departures
from peerd.derive.exports.endpoint_kinds import EndpointKinds
from peerd.derive.exports.export_bypasses import ExportBypasses
from peerd.derive.exports.flat_exports import FlatExports
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.obstacles import Obstacles
from peerd.derive.exports.own_peer_info import OwnPeerInfo
from peerd.derive.exports.summaries import Summaries
from peerd.derive.exports.suspects import Suspects
from peerd.derive.gateways.gateway_config import GatewayConfig
from peerd.derive.gateways.node_ports import NodePorts
from peerd.derive.gateways.own_gateway import OwnGatewayPaths
from peerd.derive.given import Given
from peerd.derive.hop.links import HopLinks
from peerd.derive.hop.replicas import HopReplicas
from peerd.derive.hop.targets import HopUpstreams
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
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.segments import Segments
from peerd.derive.network.closed_pods import ClosedPods
from peerd.derive.objects.placement import EntryPlacements
from peerd.derive.policy.policies import Policies
from peerd.derive.policy.unlisted_domains import UnlistedDomains
from peerd.derive.problems import fault
from peerd.derive.typos import without_copies
from peerd.derive.workloads.endpoints import Endpoints
from peerd.derive.workloads.ownership import Ownership
from peerd.derive.workloads.pods import Pods
from peerd.derive.workloads.remote_machines import RemoteMachines
from peerd.derive.workloads.slices import Slices
from peerd.derive.workloads.workload_entries import WorkloadEntries
from peerd.model.changes import Change
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.mesh import Settings
from peerd.model.problems.catalogue import without_istiod
from peerd.model.work_budget import SlowGateways
from peerd.routing.flat_endpoints import FlatEndpoints
from peerd.routing.probe_targets import ProbeTargets
from peerd.routing.tables import RoutingTables
from peerd.routing.unusual_routes import RoutesByName, by_link, unusual_routes
from peerd.routing.urgency import Urgencies
from peerd.routing.weights import Weights
from peerd.standalone.hop_routes import HopRoutes
from peerd.standalone.nearest_clusters import NearestClusters
from peerd.status.differences import Differences
from peerd.status.drained_names import DrainedNames
from peerd.status.left_out_peers import LeftOutPeers
from peerd.status.name_status import NameStatus
from peerd.status.other_segments import in_other_segments
from peerd.status.served_names import ServedNames
from peerd.status.unserved import Unserved

_Offers = Collection[str, FederatedService]

# These fields of a `Commit` cause writes to the API server, so they never show half of a change of health.
_AFTER_LAST_STEP = frozenset({"generated", "federation", "obstacles", "routes", "diagnostics"})


class World:
    """Incremental derivation: `apply` changes, `work` until done, `commit` a revision.

        world.apply(changes)
        while not world.work(should_yield):
            ...  # let others run
        commit = world.commit()

    `transformations` counts all calls of derivation functions since the start.
    """

    def __init__(self, settings: Settings) -> None:
        self.engine = Engine()
        self.inputs = Inputs(self.engine, settings)
        self._reported: dict[tuple[str, Any], Exception] = {}
        self._outputs: list[tuple[str, Output[Any, Any]]] = []
        given = self._derive_workloads(self._derive_names(self._read_cluster(settings)))
        self._pod_policies = PodPolicies(self.engine, given, ClosedPods(self.engine, given))
        exports = self._export(given)
        self._departures = Departures(self.engine, given, exports)
        tables = self._route(given, exports)
        self.waiting, self._tables = self.global_services.accepted.waiting, tables
        self._assignments: Mapping[str, LoadAssignment] = {}
        self.in_other_segments = in_other_segments(self.engine, given, self._segments).values
        left_out = LeftOutPeers(self.engine, given, tables.routing.backends)
        obstacles = Obstacles(self.engine, given, exports, left_out.explain, tables.inbound.table)
        self._commit_as("obstacles", obstacles.table)
        self._report(*obstacles.diagnostics, exports.outside.diagnostics)
        self._report(exports.behind_waypoints.diagnostics, *Unserved(self.engine, given).diagnostics)
        suspects = self._choose_probes(given, tables)
        # Peers build a narrow name from the whole service.
        whole = self.engine.filter("offers", (exports.table,), lambda to: not is_narrow(to.name))
        offers = suspects.add_to(self.engine, whole)
        if settings.mode.has_istiod:
            self.served_names = self._with_mirrors(given, tables, offers, obstacles)
        else:
            self.served_names = self._without_mirrors(given, tables, offers, obstacles)
        self._configure_gateways(given, exports)
        self.engine.submit([(self.mesh.anchor, ONLY, "mesh")])

    def _commit_as(self, field: str, *tables: Collection[Any, Any]) -> None:
        """Put the changes of *tables* into the *field* of each `Commit`."""
        self._outputs += [(field, self.engine.output(table)) for table in tables]

    def _report(self, *tables: Collection[str, Diagnostic]) -> None:
        self._commit_as("diagnostics", *tables)

    def _read_cluster(self, settings: Settings) -> Given:
        engine, inputs = self.engine, self.inputs
        self.mesh = mesh = Mesh(engine, settings, inputs.namespaces, inputs.config_maps)
        waypoints = Waypoints(engine, mesh, inputs.gateways, inputs.gateway_classes)
        services = Services(engine, mesh, waypoints, inputs.services)
        self._segments = Segments(engine, mesh, inputs.segments)
        self.own_addresses = OwnAddresses(
            engine, pods=inputs.pods, node_ips=inputs.node_ips, services=services.table
        )
        rights = AddressRights(settings, inputs.namespaces, self.own_addresses)
        early = without_copies(engine, inputs.problems, inputs.services, inputs.pods)
        self._report(mesh.diagnostics, waypoints.diagnostics, *self._segments.diagnostics, early)
        return Given(settings, inputs, mesh, waypoints, services, self.own_addresses, rights)

    def _read_links(self, given: Given) -> Peers:
        self.gateways = gateways = NetworkGateways(self.engine, given)
        peers = Peers(self.engine, given, segments=self._segments, gateways=gateways)
        self._trust = LinkTrust(self.engine, given, links=gateways.remote)
        self._commit_as("refusals", self._trust.refusals)
        self._commit_as("peers", peers.table)
        self._commit_as("paths", gateways.probed)
        self._report(self._trust.diagnostics, *gateways.diagnostics, peers.diagnostics)
        return peers

    def _derive_names(self, given: Given) -> GivenNames:
        engine, settings, inputs = self.engine, given.settings, self.inputs
        peers = self._read_links(given)
        claims = Claims(
            engine,
            mesh=self.mesh,
            global_domain=lambda ctx: self._segments.of(ctx).domain,
            pods=inputs.pods,
            node_ips=inputs.node_ips,
            workload_entries=inputs.workload_entries,
            own=self.own_addresses,
            services=given.services.table,
            allocated=inputs.allocated,
            gateways=self.gateways.table,
        )
        entries = ServiceEntries(
            engine,
            mesh=self.mesh,
            waypoints=given.waypoints,
            entries=inputs.service_entries,
            allocations=inputs.allocations,
            claims=claims,
        )
        self.hostnames = hostnames = Hostnames(engine, given.services, entries)
        allocations = Allocations(engine, inputs.allocations, self.own_addresses, settings.system_namespace)
        self.global_services = names = GlobalServices(
            engine,
            given,
            segments=self._segments,
            entries=entries,
            hostnames=hostnames,
            gateways=self.gateways,
            admissions=self._trust.admissions,
            allocations=allocations.table,
            protections=Protections(engine, given, hostnames),
        )
        self._report(entries.diagnostics, hostnames.diagnostics, allocations.diagnostics, *names.diagnostics)
        # In mode addon, istiod allocates the addresses (decision D28).
        if not settings.mode.has_istiod:
            self._commit_as("wanted_hosts", engine.union("wanted hosts", names.wanted, entries.wanted))
        return GivenNames(
            **vars(given),
            claims=claims,
            entries=entries,
            hostnames=hostnames,
            peers=peers,
            gateways=self.gateways,
            global_services=names,
        )

    def _derive_workloads(self, given: GivenNames) -> GivenWorkloads:
        engine, inputs = self.engine, self.inputs
        nodes = NodePorts(engine, given.settings, inputs.node_entrances, inputs.pods)
        info = OwnPeerInfo(engine, given, segments=self._segments, nodes=nodes)
        self._info_changes = engine.output(info.table)
        policies = Policies(engine, given, given.hostnames.table, links=self.gateways.remote)
        outside = RemoteMachines(engine, given, info=info.table)
        endpoints = Endpoints(engine, given, policies=policies, outside=outside)
        slices = Slices(engine, given)
        self.pods = Pods(engine, given, endpoints, slices)
        entries = WorkloadEntries(engine, given, endpoints)
        ownership = Ownership(
            engine, given, gateways=info.gateways, entries=entries.written, slices=slices.written
        )
        workloads = (self.pods.wire, self.pods.copies, *ownership.workloads)
        unlisted = UnlistedDomains(engine, given, peers=given.peers.table, info=info.table)
        self._commit_as("policies", policies.wire, unlisted.rule)
        self._report(info.diagnostics, *policies.diagnostics, unlisted.diagnostics)
        self._report(slices.diagnostics, entries.diagnostics)
        return GivenWorkloads(
            **vars(given),
            info=info,
            own_gateway=OwnGatewayPaths(engine, given),
            policies=policies,
            endpoints=endpoints,
            ownership=ownership,
            workloads=workloads,
            kinds=EndpointKinds(engine, workloads=workloads, pods=inputs.pods, endpoints=endpoints),
        )

    def _export(self, given: GivenWorkloads) -> Summaries:
        audiences = Audiences(self.engine, given)
        bridges = Bridges(self.engine, given, audiences)
        summaries = Summaries(self.engine, given, audiences, bridges, self._pod_policies.closed.table)
        self._report(self._pod_policies.closed.diagnostics)
        flat = FlatExports(self.engine, given, audiences, summaries.groups)
        self._commit_as("flat_exports", flat.everybody)
        self._commit_as("segment_flat_exports", flat.segment)
        self._commit_as("chosen_flat_exports", flat.chosen)
        self._commit_as("importers", audiences.importers)
        self._commit_as("linked", self.inputs.linked)
        self._report(bridges.diagnostics, *audiences.diagnostics, summaries.groups.diagnostics)
        return summaries

    def _offer_hop(self, given: GivenWorkloads) -> HopUpstreams:
        links = HopLinks(self.engine, given)
        replicas = HopReplicas(self.engine, given, links=links)
        targets = HopUpstreams(self.engine, given, links, replicas)
        self._commit_as("addresses", targets.addresses)
        self._commit_as("hop_listeners", links.listeners)
        self._commit_as("hop_services", links.services)
        self._commit_as("hop_callers", links.callers)
        self._commit_as("hop_replicas", replicas.probed)
        self._commit_as("hop_targets", targets.table)
        self._commit_as("hop_relay", targets.relay)
        self._commit_as("issuer", self.inputs.own_issuer)
        self._report(*links.diagnostics, replicas.diagnostics)
        return targets

    def _route(self, given: GivenWorkloads, exports: Summaries) -> RoutingTables:
        engine, names = self.engine, self.global_services
        hop_targets = self._offer_hop(given)
        self._placement = EntryPlacements(engine, given, exports.outside.table)
        tables = RoutingTables(
            engine,
            given,
            exports,
            hop_targets,
            self._placement.selects_local_endpoints,
            pod_policies=self._pod_policies,
        )
        self.flat = flat = FlatEndpoints(engine, given, tables.routing)
        services = engine.union(
            "all services", tables.stand_ins.services, names.local_wire, tables.for_machines, names.wire
        )
        if not given.settings.mode.has_istiod:
            services = engine.union(
                "services by port", tables.routing.ports.services(engine, services), services
            )
        gateways = engine.union("all gateway workloads", flat.gateways, given.endpoints.outside.gateways)
        workloads = (*given.workloads, tables.remote.wire, flat.wire)
        self._weights = weights = Weights(
            engine, given.settings, tables.routing, services=services, workloads=workloads
        )
        replaced: list[Collection[str, Any]] = [weights.services]
        if not given.settings.mode.has_istiod:
            hop = HopRoutes(engine, given, tables, weights)
            self._commit_as("hop_routes", hop.table)
            replaced.insert(0, hop.services)
        services = engine.union("services as ztunnels get them", *replaced, services)
        self._commit_as("addresses", services, gateways, *workloads, weights.copies)
        self._report(
            tables.remote.diagnostics,
            DrainedNames(engine, given, tables.routing).diagnostics,
            *flat.diagnostics,
        )
        self._report(*tables.steering.diagnostics, *tables.routing.diagnostics, tables.conflicts.diagnostics)
        return tables

    def _choose_probes(self, given: GivenWorkloads, tables: RoutingTables) -> Suspects:
        """Commit what we probe, and return what peers should probe."""
        targets = ProbeTargets(self.engine, given, accepted=self.flat.owned)
        self._commit_as("probed_links", targets.links)
        self._commit_as("probed_services", targets.services)
        self._commit_as("probed_endpoints", targets.endpoints)
        suspects = Suspects(self.engine, given, tables.inbound.table)
        self._commit_as("gateway_pods", suspects.gateway_pods)
        return suspects

    def _with_mirrors(
        self, given: GivenWorkloads, tables: RoutingTables, offers: _Offers, obstacles: Obstacles
    ) -> ServedNames:
        engine, past = self.engine, tables.past
        self._commit_as("gateway_clusters", past.clusters)
        self._commit_as("compared_waypoints", self.global_services.rollouts.compared)
        if given.settings.sends_digests:
            offers = past.add_to(engine, offers)
        differences = self._compare_policies(given, tables, offers)
        generation = self._generation(given, tables)
        assignments, mirrors, gateway, subsets = generation.for_addon(self.flat.owned)
        self._assignments = assignments.values
        self._for_envoys = partial(tables.exports.groups.add_to, engine, avoided=generation.avoided)
        self._commit_as("gateway_endpoints", self._for_envoys(past.endpoints))
        self._commit_as("hop_replicas", gateway.probed)
        self._commit_as("gateway_egress", gateway.egress.table)
        self._report(*gateway.diagnostics(engine, assignments))
        self._commit_as("mirrors", mirrors.networks.mirrors)
        self._commit_as("mirrored", *mirrors.tables)
        self._commit_as("mirror_uses", mirrors.uses)
        self._commit_as("envoy_pools", mirrors.envoy_pools)
        self._commit_as("gateway_replicas", gateway_replicas(engine, given))
        shares = EnvoyShares(engine, given, tables, assignments, subsets.table)
        self._report(shares.diagnostics)
        shown = shares.assignments
        routes = engine.derive("unusual routes by name", shown, lambda _c, _k, to: to.routes or None)
        backends = Backends(engine, given, tables.routing, shown, self._serve_subsets(given, subsets))
        status = NameStatus(engine, given, tables, obstacles, routes, backends=backends.table)
        self._commit_as("federation", status.table)
        self._commit_objects(given, generation)
        self._commit_as("hop_routes", IstiodHopRoutes(engine, given, tables, assignments).table)
        self._commit_as("routes", engine.derive_many("unusual routes", routes, by_link))
        self._report(past.diagnostics, backends.diagnostics, tables.outbound.diagnostics(engine, routes))
        self._report(BackendSteering(engine, given, tables.steering.table).diagnostics)
        self._report(RefusedRequests(engine, self.global_services, tables.ingresses, assignments).diagnostics)
        routed = clusters_of_subsets(engine, given, assignments, subsets.table)
        return ServedNames(
            given,
            tables,
            differences,
            routes,
            shown.values,
            status=status.table.values,
            subsets=routed.values,
            earlier={},
        )

    def _serve_subsets(
        self, given: GivenWorkloads, subsets: SubsetAssignments
    ) -> Collection[str, SubsetStatus]:
        """Commit what our gateway needs for subsets, and return their status."""
        gateway, addresses = SubsetGatewayRoutes(self.engine, given, subsets), subsets.addresses
        self._commit_as("hop_listeners", addresses.listeners)
        self._commit_as("hop_replicas", addresses.probed)
        self._commit_as("hop_targets", gateway.targets)
        self._commit_as("subset_callers", addresses.callers)
        self._commit_as("subset_refusals", subsets.egress.refusals)
        self._commit_as("subset_routes", gateway.routes)
        self._commit_as("subset_groups", gateway.wanted)
        status = SubsetStatuses(self.engine, given, subsets.table, addresses.faults)
        self._report(status.diagnostics)
        return status.table

    def _without_mirrors(
        self, given: GivenWorkloads, tables: RoutingTables, offers: _Offers, obstacles: Obstacles
    ) -> ServedNames:
        differences = self._compare_policies(given, tables, offers)
        unusual = unusual_routes(self.engine, tables.routing, tables.override_routes)
        routes: RoutesByName = self.engine.index(
            "unusual routes by name", unusual, lambda key, _route: (key[0],)
        )
        earlier, routes = routes, NearestClusters(self.engine, given, tables, routes).routes
        if given.settings.mode.writes_objects:
            generation = self._generation(given, tables)
            generation.without_istiod()
            self._commit_objects(given, generation)
        else:
            self._commit_as("takeovers", self.global_services.takeovers)
        status = NameStatus(self.engine, given, tables, obstacles, routes)
        self._commit_as("federation", status.table)
        self._commit_as("routes", unusual)
        self._report(tables.outbound.diagnostics(self.engine, earlier))
        return ServedNames(
            given,
            tables,
            differences,
            routes,
            {},
            status=status.table.values,
            subsets={},
            earlier=earlier.values,
        )

    def _compare_policies(self, given: GivenWorkloads, tables: RoutingTables, offers: _Offers) -> Differences:
        engine = self.engine
        digests = Digests(engine, given, pods=self._pod_policies, summaries=tables.exports)
        self._commit_as("exports", digests.add_to(engine, offers) if given.settings.sends_digests else offers)
        return Differences(engine, given, self._pod_policies.groups, digests, tables.exports)

    def _configure_gateways(self, given: GivenWorkloads, exports: Summaries) -> None:
        own = GatewayConfig(
            self.engine,
            given,
            exports=exports.table,
            bridges=exports.bridges,
            workloads=given.workloads,
            without_ztunnel=given.kinds.without_ztunnel,
            ownership=given.ownership,
        )
        bypasses = ExportBypasses(self.engine, given, exports, own)
        self._commit_as("gateways", own.gateways)
        self._commit_as("gateway_listeners", own.listeners)
        self._commit_as("gateway_bridges", own.bridges.ways)
        self._commit_as("gateway_clusters", own.clusters, own.sidecars.clusters, own.bridges.clusters)
        endpoints = self._for_envoys(own.endpoints) if given.settings.mode.has_istiod else own.endpoints
        self._commit_as("gateway_endpoints", endpoints, own.sidecars.endpoints, own.bridges.endpoints)
        self._report(own.diagnostics, bypasses.diagnostics)

    def _generation(self, given: GivenWorkloads, tables: RoutingTables) -> Generation:
        return Generation(
            self.engine,
            given,
            segments=self._segments,
            placement=self._placement,
            tables=tables,
            flat=self.flat.wire,
            weights=self._weights,
        )

    def _commit_objects(self, given: GivenWorkloads, generation: Generation) -> None:
        engine = self.engine
        self._commit_as("generated", *generation.tables)
        self._commit_as("takeovers", self.global_services.takeovers)
        self._report(*generation.diagnostics)
        if given.settings.mode.has_istiod:
            callers = SidecarCallers(engine, given, workloads=given.workloads)
            lost = UnsupportedServiceFields(engine, given, workloads=given.workloads)
            self._report(callers.diagnostics, lost.diagnostics)
            misread = MisreadPolicies(
                engine, given, of_peers=self._trust.in_placeholders, sidecars=callers.by_namespace
            )
            self._report(misread.diagnostics)

    @property
    def transformations(self) -> int:
        return self.engine.runs

    @property
    def idle(self) -> bool:
        """Whether everything is derived. After a commit, a large change may need further batches."""
        return self.engine.idle

    @property
    def has_more_steps(self) -> bool:
        """Whether the last commit has brought a peer's new health to only some services (mode addon)."""
        return self.engine.has_more_steps

    def let_imports_wait(self, slow_gateways: SlowGateways = frozenset) -> None:
        """From now on, a change of a peer that ends no failing call stays in `waiting` until its release."""
        Urgencies(self.global_services, self._tables, self._assignments, slow_gateways).start(self.waiting)

    def apply(self, changes: Iterable[Change]) -> None:
        """Queue changes for the next batch. May be called at any time."""
        self.engine.submit(self.inputs.puts(changes))

    def work(self, should_yield: Callable[[], bool] = lambda: False) -> bool:
        """Derive the batch. Return True when it is done, or False if *should_yield* asks for a pause."""
        return self.engine.work(should_yield)

    def commit(self) -> Commit:
        """Return the batch's changes as one revision. Raises RuntimeError if `work` has not finished."""
        revision = self.engine.commit()
        facts = self.mesh.facts.values[ONLY]
        taken: dict[str, list[Any]] = {"diagnostics": list(self._faults())}
        for field, output in self._outputs:
            if output.changes and not (self.has_more_steps and field in _AFTER_LAST_STEP):
                taken.setdefault(field, []).extend(output.take())
        if self.mesh.settings.lacks_istiod:
            taken["diagnostics"] = [
                (key, each and without_istiod(each)) for key, each in taken["diagnostics"]
            ]
        taken["renewals"], taken["stopping"], taken["busy_waypoints"] = self._departures.take()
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
