"""Connects the collections of mode standalone, in which peerd serves the ztunnels."""

from peerd.derive.objects.placement import EntryPlacements
from peerd.model.mesh import Settings
from peerd.routing.weights import Weights
from peerd.standalone.hop_routes import HopRoutes
from peerd.standalone.nearest_clusters import NearestClusters
from peerd.standalone.ports import services_by_port
from peerd.standalone.routing import ZtunnelTables, unusual_shares
from peerd.standalone.service_entries import RecordingEntries
from peerd.status.name_status import NameStatus
from peerd.status.served_names import ServedNames
from peerd.world import World


class StandaloneWorld(World):
    """It also runs without an API server, and then generates no objects."""

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        engine, given = self.engine, self.given
        wanted = self.global_services.wanted_hosts(engine), given.entries.wanted
        self._commit_as("wanted_hosts", engine.union("wanted hosts", *wanted))  # we allocate addresses (D28)
        tables = ZtunnelTables(engine, given, self._exports, self._hop, self._pod_policies)
        usual = self._route(tables)
        services = engine.union(
            "services by port", services_by_port(engine, tables.routing.ports, usual), usual
        )
        weights = Weights(engine, settings.cluster_id, tables.routing.decisions, services, self._workloads)
        hop = HopRoutes(engine, given, tables, weights)
        self._commit_as("hop_routes", hop.table)
        self._commit_addresses(weights, hop.services)
        self._report_shares(tables)
        if settings.mode.writes_objects:
            placement = EntryPlacements(engine, given, self._exports.outside.table)
            self._commit_objects(RecordingEntries(engine, given, placement).table)
        self._commit_as("gateway_endpoints", self._configure_gateways().endpoints)

    def _report_shares(self, tables: ZtunnelTables) -> None:
        engine, given, obstacles = self.engine, self.given, self._find_obstacles()
        differences = self._compare_policies(self._choose_probes())
        unusual = unusual_shares(engine, tables.routing, tables.override_shares)
        earlier = engine.index("unusual shares by name", unusual, lambda key, _call_share: (key[0],))
        call_shares = NearestClusters(engine, given, tables, earlier).call_shares
        self._report(tables.outbound.diagnostics(engine, earlier))
        status = NameStatus(engine, given, tables, obstacles, call_shares, problems=self._problems)
        self._commit_as("federation", status.table)
        self._commit_as("call_shares", unusual)
        self.served_names = ServedNames(given, tables, differences, call_shares, status)
        self.served_names.earlier = earlier.values
