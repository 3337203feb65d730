"""Connects the collections that show peers to istiod: mirrors, and generated objects."""

from typing import Any

from peerd.addon.local_weights.demands import Demands
from peerd.addon.local_weights.listed_pods import ListedPods
from peerd.addon.local_weights.weighted_pods import WeightedPods
from peerd.addon.mirrors.envoy_names import names_called_by_envoys
from peerd.addon.mirrors.ip_families import check_gateway_families
from peerd.addon.mirrors.mirrors import MirrorContents
from peerd.addon.mirrors.networks import MirrorNetworks
from peerd.addon.mirrors.services import MirrorTargets
from peerd.addon.mirrors.sizes import MirrorSizes
from peerd.addon.mirrors.spreading import Spreading
from peerd.addon.mirrors.subset_endpoints import SubsetEndpoints
from peerd.addon.reports.addon_limits import AddonLimits
from peerd.addon.reports.lost_shares import lost_shares
from peerd.addon.reports.standby_load import StandbyLoad
from peerd.addon.routing.load_assignments import LoadAssignments
from peerd.addon.routing.local_gateway import LocalGateway
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.service_entries.istiod_weights import pods_of_global_names
from peerd.addon.service_entries.lost_fields import lost_ports
from peerd.addon.service_entries.mixing_problems import MixingProblems
from peerd.addon.service_entries.ordinary_name_entries import OrdinaryNameEntries
from peerd.addon.service_entries.peer_entries import PeerGatewayEndpoints
from peerd.addon.service_entries.remote_sidecars import RemoteSidecars
from peerd.addon.service_entries.routed_entries import RoutedEntries
from peerd.addon.service_entries.service_entries import IstiodServiceEntries
from peerd.addon.service_entries.synthetic_waypoints import SyntheticWaypoints, names_served_by
from peerd.addon.service_entries.workload_entries import RemoteWorkloadEntries
from peerd.addon.subsets.assignments import SubsetAssignments
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Engine
from peerd.model.diagnostic import Diagnostic
from peerd.routing.flat_endpoints import FlatEndpoints


class Generation:
    """Builds the `mirrors`, and `tables` of generated objects under `<Kind>/<namespace>/<name>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        services: IstiodServiceEntries,
        pods: FlatEndpoints,
    ) -> None:
        routing, flat, same_network_pods = tables.routing, pods.wire, pods.owned
        synthetic = SyntheticWaypoints(engine, given, entries=services.table, flat=flat, tables=tables)
        self.gateway = gateway = LocalGateway(engine, given, tables, synthetic.by_name)
        sidecars = RemoteSidecars(engine, given, routing, near=synthetic.near)
        of_peers = (tables.remote.wire, flat, sidecars.table)
        targets = MirrorTargets(engine, given, synthetic.by_name).table
        wanted = LoadAssignments(engine, given, tables, targets, of_peers, local_gateway=gateway)
        called_by_envoys = names_called_by_envoys(engine, given, wanted.envoys, wanted.facts)
        demands = Demands(
            engine,
            given,
            tables,
            wanted.facts,
            called_by_envoys=called_by_envoys,
            service_entries=services.targets,
        )
        selectors, label_subsets = services.pod_selectors, tables.exports.groups.subsets
        listed = ListedPods(
            engine, given, selectors, label_subsets, entries=services.targets, weighted=demands.table
        )
        weighted = WeightedPods(
            engine, given, engine.union("demands for entries", demands.table, listed.demands)
        )
        self.avoided, lacking_ports = listed.follow(engine, weighted.table)
        sizes = MirrorSizes(engine, wanted.assignments(engine, weighted.table), called_by_envoys)
        self.assignments = assignments = sizes.assignments
        self.subsets = subsets = SubsetAssignments(engine, given, tables, assignments, same_network_pods)
        spreading = Spreading(engine, given, called_by_envoys, assignments, subsets.table, facts=wanted.facts)
        groups = SubsetEndpoints(engine, subsets.table, spreading.table)
        self.networks = networks = MirrorNetworks(
            engine, given, tables, assignments, spreading.networks, subsets=subsets.by_peer
        )
        self.envoy_pools = spreading.pools
        self.mirrors = mirrors = MirrorContents(
            engine,
            given,
            assignments,
            networks,
            spreading.table,
            same_network_pods=same_network_pods,
            subsets=subsets.by_peer,
            groups=groups.mirrored,
            own_gateway=gateway.address,
            local_weights=weighted.objects,
        )
        peers = PeerGatewayEndpoints(
            engine, given, assignments, networks.switched_off, spreading.table, subsets=subsets.table
        )
        reweighted = pods_of_global_names(engine, assignments, flat)
        called = engine.union("weighted workloads on our network", reweighted, flat)
        near = engine.filter("called Pods on our network", (called,), lambda pod: bool(pod.addresses))
        endpoints = engine.union("endpoints of global names", peers.table, near, sidecars.table)
        heavy = names_served_by(engine, "names with heavy Pods", mirrors.weighted_pods)
        with_weights: tuple[Collection[str, Any], ...] = heavy, groups.heavy, weighted.hidden_entries
        needed = engine.union("ordinary names with weighted entries", *with_weights)
        local = OrdinaryNameEntries(engine, given, tables.placement, needed, tables.routing.ports.table)
        routed = RoutedEntries(engine, services.table, synthetic, assignments, weighted.table)
        entries = engine.union("all generated service entries", routed.table, local.table)
        self.tables: list[Collection[str, Any]] = [
            entries,
            routed.second,
            synthetic.table,
            mirrors.entries,
            groups.entries(engine, services.table, local.table),
            weighted.entries,
        ]
        remote = RemoteWorkloadEntries(engine, given, routing)
        self.tables.append(remote.derive(engine, services.targets, endpoints))
        self.tables.append(remote.derive(engine, local.targets, mirrors.weighted_pods))
        limits = AddonLimits(engine, given, tables, assignments)
        self.diagnostics: list[Collection[str, Diagnostic]] = [services.diagnostics]
        self.diagnostics += [synthetic.diagnostics, sidecars.diagnostics, local.diagnostics, lacking_ports]
        self.diagnostics += [
            *limits.diagnostics,
            sizes.diagnostics,
            networks.diagnostics,
            *mirrors.diagnostics,
        ]
        self.diagnostics += [
            spreading.diagnostics,
            check_gateway_families(engine, given, assignments, called_by_envoys),
            MixingProblems(engine, tables, assignments, gateway.obstacles).diagnostics,
            lost_shares(engine, given, tables.steering.table, assignments),
            StandbyLoad(engine, given, tables, assignments).diagnostics,
        ]
        if given.settings.global_names:
            self.diagnostics.append(engine.derive_many("lost ports", given.global_services.names, lost_ports))
