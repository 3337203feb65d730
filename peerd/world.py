"""All of derivation in one object, from changed inputs to the result.

This file connects the collections that both modes have, in dependency order. Each mode's package has a
subclass that adds its own, and peerd/modes.py chooses between them.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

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
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.segments import Segments
from peerd.derive.network.closed_pods import ClosedPods
from peerd.derive.objects.service_imports import ServiceImports
from peerd.derive.policy.policies import Policies
from peerd.derive.policy.unlisted_domains import unlisted_domains
from peerd.derive.problems import fault
from peerd.derive.typos import without_copies
from peerd.derive.workloads.endpoints import Endpoints
from peerd.derive.workloads.ownership import Ownership
from peerd.derive.workloads.pods import Pods
from peerd.derive.workloads.remote_machines import RemoteMachines
from peerd.derive.workloads.slices import Slices
from peerd.derive.workloads.workload_entries import WorkloadEntries
from peerd.model.address import Service
from peerd.model.changes import Change
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.mesh import Settings
from peerd.model.problems.catalogue import without_istiod
from peerd.model.work_budget import SlowGateways
from peerd.routing.flat_endpoints import FlatEndpoints
from peerd.routing.probe_targets import ProbeTargets
from peerd.routing.tables import RoutingTables
from peerd.routing.urgency import Encoding, Urgencies
from peerd.routing.weights import Weights
from peerd.status.differences import Differences
from peerd.status.drained_names import DrainedNames
from peerd.status.left_out_peers import LeftOutPeers
from peerd.status.other_ingresses import OtherIngresses
from peerd.status.other_segments import in_other_segments
from peerd.status.served_names import ServedNames
from peerd.status.unserved import Unserved

Exports = Collection[str, FederatedService]

# These fields of a `Commit` cause writes to the API server, so they never show half of a change of health.
_AFTER_LAST_STEP = frozenset({"generated", "federation", "obstacles", "call_shares", "diagnostics"})


class World:
    """Incremental derivation: `apply` changes, `work` until done, `commit` a revision.

    world.apply(changes)
    while not world.work(should_yield):
        ...  # let others run
    commit = world.commit()
    """

    served_names: ServedNames

    def __init__(self, settings: Settings) -> None:
        self.engine = Engine()
        self.inputs = Inputs(self.engine, settings)
        self._reported: dict[tuple[str, Any], Exception] = {}
        self._problems: list[Collection[str, Diagnostic]] = []  # all tables that are reported so far
        self._outputs: list[tuple[str, Output[Any, Any]]] = []
        self.given = given = self._derive_workloads(self._derive_names(self._read_cluster(settings)))
        self._pod_policies = PodPolicies(self.engine, given, ClosedPods(self.engine, given))
        self._exports = self._export(given)
        self._departures = Departures(self.engine, given, self._exports)
        self._hop = self._offer_hop(given)
        self.waiting = self.global_services.accepted.waiting
        self.in_other_segments = in_other_segments(self.engine, given).values
        self._commit_as("takeovers", self.global_services.takeovers)
        self._report(*Unserved(self.engine, given).diagnostics)
        self.engine.submit([(self.mesh.anchor, ONLY, "mesh")])

    def _commit_as(self, field: str, *tables: Collection[Any, Any]) -> None:
        """Put the changes of *tables* into the *field* of each `Commit`."""
        self._outputs += [(field, self.engine.output(table)) for table in tables]

    def _report(self, *tables: Collection[str, Diagnostic]) -> None:
        self._problems += tables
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
        hostnames = Hostnames(engine, given.services, entries)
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
        )
        self._report(entries.diagnostics, hostnames.diagnostics, allocations.diagnostics, *names.diagnostics)
        return GivenNames(
            **vars(given),
            segments=self._segments,
            claims=claims,
            entries=entries,
            hostnames=hostnames,
            peers=peers,
            gateways=self.gateways,
            global_services=names,
        )

    def _derive_workloads(self, given: GivenNames) -> GivenWorkloads:
        engine, inputs = self.engine, self.inputs
        nodes = NodePorts(engine, given.settings, inputs.node_addresses, inputs.pods)
        info = OwnPeerInfo(engine, given, nodes)
        self._info_changes = engine.output(info.table)
        policies = Policies(engine, given, given.hostnames.table, links=self.gateways.remote)
        outside = RemoteMachines(engine, given, info=info.table)
        endpoints = Endpoints(engine, given, policies=policies, outside=outside)
        slices = Slices(engine, given, policies)
        self.pods = Pods(engine, given, endpoints, slices)
        entries = WorkloadEntries(engine, given, endpoints)
        ownership = Ownership(
            engine, given, gateways=info.gateways, entries=entries.written, slices=slices.written
        )
        workloads = (self.pods.wire, self.pods.copies, *ownership.workloads)
        self._commit_as("policies", policies.wire, unlisted_domains(engine, given, info.table))
        self._report(info.diagnostics, *policies.diagnostics)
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

    def _route(self, tables: RoutingTables) -> Collection[str, Service]:
        """Take over the routing of a mode, and return all Services as it leaves them."""
        engine, names, self._tables = self.engine, self.global_services, tables
        self.flat = FlatEndpoints(engine, self.given, tables.routing)
        self._workloads = (*self.given.workloads, tables.remote.wire, self.flat.wire)
        self._report(tables.remote.diagnostics, DrainedNames(engine, self.given, tables.routing).diagnostics)
        self._report(*self.flat.diagnostics, *tables.steering.diagnostics)
        self._report(tables.routing.diagnostics, tables.conflicts.diagnostics)
        services = tables.failovers.services, names.local_wire, tables.for_machines, names.wire
        return engine.union("all services", *services)

    def _commit_addresses(self, weights: Weights, *replaced: Collection[str, Service]) -> None:
        engine, outside = self.engine, self.given.endpoints.outside
        gateways = engine.union("all gateway workloads", self.flat.gateways, outside.gateways)
        services = engine.union("services as ztunnels get them", *replaced, weights.services, weights.usual)
        self._commit_as("addresses", services, gateways, *self._workloads, weights.copies)

    def _find_obstacles(self) -> Obstacles:
        engine, given, exports, tables = self.engine, self.given, self._exports, self._tables
        left_out = LeftOutPeers(engine, given, tables.routing.backends)
        obstacles = Obstacles(engine, given, exports, left_out.explain, tables.inbound.table)
        self._commit_as("obstacles", obstacles.table)
        self._report(
            *obstacles.diagnostics, exports.outside.diagnostics, exports.behind_waypoints.diagnostics
        )
        return obstacles

    def _choose_probes(self) -> Exports:
        """Commit what we probe, and return our exports with what peers should probe."""
        given, tables = self.given, self._tables
        targets = ProbeTargets(self.engine, given, accepted=self.flat.owned)
        self._commit_as("probed_links", targets.links)
        self._commit_as("probed_services", targets.services)
        self._commit_as("probed_endpoints", targets.endpoints)
        suspects = Suspects(self.engine, given, tables.inbound.table)
        self._commit_as("gateway_pods", suspects.gateway_pods)
        # Peers build a per-Pod name from the whole service.
        whole = self.engine.filter(
            "offers", (self._exports.table,), lambda to: not is_per_pod_or_cluster(to.name)
        )
        return suspects.add_to(self.engine, whole)

    def _compare_policies(self, offers: Exports) -> Differences:
        engine, given, tables = self.engine, self.given, self._tables
        digests = Digests(engine, given, self._pod_policies)
        self._commit_as("exports", digests.add_to(engine, offers) if given.settings.sends_digests else offers)
        return Differences(engine, given, self._pod_policies.groups, digests, tables.exports)

    def _configure_gateways(self) -> GatewayConfig:
        """Commit all that our gateways serve, except the result's `endpoints`."""
        given, exports = self.given, self._exports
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
        self._commit_as("gateway_endpoints", own.sidecars.endpoints, own.bridges.endpoints)
        self._report(own.diagnostics, bypasses.diagnostics)
        return own

    def _commit_objects(self, *tables: Collection[str, Any]) -> None:
        """Commit the objects that peerd generates in its own cluster, by `<Kind>/<namespace>/<name>`."""
        self._commit_as("generated", ServiceImports(self.engine, self.given).table, *tables)
        self._report(OtherIngresses(self.engine, self.given, self._exports).diagnostics)

    def _encoding(self, _key: str) -> Encoding:
        return Encoding()

    @property
    def transformations(self) -> int:
        """The calls of derivation functions since the start."""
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
        Urgencies(self.global_services, self._tables, self._encoding, slow_gateways).start(self.waiting)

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
        taken["reconnects"], taken["stopping"], taken["busy_waypoints"] = self._departures.take()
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
