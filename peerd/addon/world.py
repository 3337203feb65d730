"""Connects the collections of mode addon, in which istiod serves all proxies."""

from peerd.addon.generation import Generation
from peerd.addon.mirrors.gateway_replicas import gateway_replicas
from peerd.addon.reports.backend_steering import BackendSteering
from peerd.addon.reports.backends import Backends, SubsetStatus
from peerd.addon.reports.ingress_limits import IngressLimits
from peerd.addon.reports.istiod_gaps import IstiodGaps
from peerd.addon.reports.istiod_limits import EnvoyLimits, check_flags
from peerd.addon.reports.refused_requests import RefusedRequests
from peerd.addon.reports.served_names import IstiodServedNames
from peerd.addon.reports.subsets import SubsetStatuses
from peerd.addon.routing.hop_routes import IstiodHopRoutes
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.service_entries.istiod_weights import steering_limits
from peerd.addon.service_entries.lost_fields import UnsupportedServiceFields
from peerd.addon.service_entries.service_entries import IstiodServiceEntries
from peerd.addon.subsets.assignments import SubsetAssignments
from peerd.addon.subsets.clusters import clusters_of_subsets
from peerd.addon.subsets.envoy_shares import EnvoyShares
from peerd.addon.subsets.gateway_routes import SubsetGatewayRoutes
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.obstacles import Obstacles
from peerd.derive.incremental.engine import Collection
from peerd.model.mesh import Settings
from peerd.routing.unusual_shares import by_link
from peerd.routing.urgency import Encoding
from peerd.routing.weights import Weights
from peerd.status.differences import Differences
from peerd.status.name_status import NameStatus
from peerd.world import World


class AddonWorld(World):
    """Its `addresses` only feed debug pages and `explain`."""

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        engine, given = self.engine, self.given
        tables = IstiodTables(engine, given, self._exports, self._hop, self._pod_policies)
        services, routing, past = self._route(tables), tables.routing, tables.past
        weighted = engine.filter("weighted decisions", (routing.decisions,), lambda to: to.is_weighted)
        weights = Weights(engine, settings.cluster_id, weighted, services, self._workloads)
        self._commit_addresses(weights)
        obstacles, offers = self._find_obstacles(), self._choose_probes()
        differences = self._compare_policies(
            past.add_to(engine, offers) if settings.sends_digests else offers
        )
        entries = IstiodServiceEntries(engine, given, tables, weights.plans)
        generation = Generation(engine, given, tables, entries, self.flat)
        self._assignments = generation.assignments.values
        self._commit_objects(*generation.tables)
        self._commit_mirrors(tables, generation)
        self._report_limits(tables, generation, weights)
        self._report_shares(tables, generation, obstacles, differences)  # the status reads these problems
        for endpoints in (past.endpoints, self._configure_gateways().endpoints):
            grouped = self._exports.groups.add_to(engine, endpoints, avoided=generation.avoided)
            self._commit_as("gateway_endpoints", grouped)

    def _commit_mirrors(self, tables: IstiodTables, generation: Generation) -> None:
        """Commit the mirrors, and what our gateway needs for the calls that they lead to it."""
        engine, given, mirrors, gateway = self.engine, self.given, generation.mirrors, generation.gateway
        self._commit_as("mirrors", generation.networks.mirrors)
        self._commit_as("mirrored", *mirrors.tables)
        self._commit_as("mirror_uses", mirrors.uses)
        self._commit_as("envoy_pools", generation.envoy_pools)
        self._commit_as("compared_waypoints", self.global_services.rollouts.compared)
        self._commit_as("gateway_clusters", tables.past.clusters)
        self._commit_as("gateway_egress", gateway.egress.table)
        self._commit_as("gateway_replicas", gateway_replicas(engine, given))
        self._commit_as("hop_replicas", gateway.probed)
        self._commit_as("hop_routes", IstiodHopRoutes(engine, given, tables, generation.assignments).table)
        self._report(*gateway.diagnostics(engine, generation.assignments), *generation.diagnostics)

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

    def _report_shares(
        self, tables: IstiodTables, generation: Generation, obstacles: Obstacles, differences: Differences
    ) -> None:
        engine, given = self.engine, self.given
        assignments, subsets = generation.assignments, generation.subsets
        shares = EnvoyShares(engine, given, tables, assignments, subsets.table)
        shown = shares.assignments
        call_shares = engine.derive(
            "unusual shares by name", shown, lambda _c, _k, to: to.call_shares or None
        )
        backends = Backends(engine, given, tables.routing, shown, self._serve_subsets(given, subsets))
        self._report(
            shares.diagnostics, backends.diagnostics, tables.outbound.diagnostics(engine, call_shares)
        )
        status = NameStatus(
            engine, given, tables, obstacles, call_shares, problems=self._problems, backends=backends.table
        )
        self._commit_as("federation", status.table)
        self._commit_as("call_shares", engine.derive_many("unusual shares", call_shares, by_link))
        self.served_names = names = IstiodServedNames(given, tables, differences, call_shares, status)
        names.follow(shown, clusters_of_subsets(engine, given, assignments, subsets.table), tables.past)

    def _report_limits(self, tables: IstiodTables, generation: Generation, weights: Weights) -> None:
        engine, given, names = self.engine, self.given, self.global_services
        self._report(
            *IstiodGaps(engine, given).diagnostics,
            *IngressLimits(engine, given, tables.ingresses, tables.routing).diagnostics,
            *tables.routing.waypoints.diagnostics,
            tables.past.diagnostics,
            engine.derive_many("istiod's flags", self.inputs.istiod, lambda _c, _k, to: check_flags(to)),
            steering_limits(engine, names, tables.steering.table, weights),
            BackendSteering(engine, given, tables.steering.table).diagnostics,
            RefusedRequests(engine, names, tables.ingresses, generation.assignments).diagnostics,
            UnsupportedServiceFields(engine, given).diagnostics,
            *EnvoyLimits(engine, given, of_peers=self._trust.in_placeholders).diagnostics,
        )

    def _encoding(self, key: str) -> Encoding:
        if (assignment := self._assignments.get(key)) is None:
            return Encoding()
        name = assignment.name
        return Encoding(
            any(rule.areas for rule in name.traffic_rules or name.attached_rules), name.has_entries
        )
