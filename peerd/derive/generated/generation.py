"""Everything that peerd generates in its own cluster: the tables behind `Commit.generated`."""

from typing import Any

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.generated.addon_limits import AddonLimits
from peerd.derive.generated.global_detours import GlobalDetours
from peerd.derive.generated.istiod_limits import check_flags, check_takeover
from peerd.derive.generated.istiod_weights import IstiodWeights
from peerd.derive.generated.local_name_entries import LocalNameEntries
from peerd.derive.generated.placement import Placement
from peerd.derive.generated.remote_sidecars import RemoteSidecars
from peerd.derive.generated.selected_entries import SelectedEntries
from peerd.derive.generated.selected_pods import SelectedPods
from peerd.derive.generated.service_entries import GeneratedServices
from peerd.derive.generated.service_imports import ServiceImports
from peerd.derive.generated.standby_endpoints import StandbyEndpoints
from peerd.derive.generated.waypoint_loops import WaypointLoops
from peerd.derive.generated.workload_entries import GeneratedWorkloads
from peerd.derive.incremental.engine import Collection, Engine
from peerd.derive.names.segments import Segments
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.derive.routing.weights import Weights
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Takeover
from peerd.model.generated import GeneratedServiceEntry


class Generation:
    """Tables of Generated records under `<Kind>/<namespace>/<name>`.

    If the cluster has no istiod, peerd generates no WorkloadEntries. It still generates ServiceEntries,
    because they record addresses and takeovers, and because policies can refer to them.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        segments: Segments,
        placement: Placement,
        remote: Collection[str, Workload],
        flat: Collection[str, Workload],
        routing: Routing,
        steering: Collection[str, SteeringPolicy],
        weights: Weights,
    ) -> None:
        services = GeneratedServices(
            engine, given, segments=segments, placement=placement, weighted=weights.plans
        )
        mode = given.settings.mode
        imports = ServiceImports(engine, given)
        self.diagnostics: list[Collection[str, Diagnostic]] = []
        entries: Collection[str, GeneratedServiceEntry] = services.table
        targets = services.targets
        self.tables: list[Collection[str, Any]] = [imports.table]
        detours = None
        if mode.has_mirrors:
            detours = GlobalDetours(engine, given, entries=entries, flat=flat, routing=routing)
            entries = detours.entries
        if mode.istiod_is_multi_network:
            local = LocalNameEntries(engine, given, placement, routing)
            entries = engine.union("all generated service entries", entries, local.table)
            targets = engine.union("all generated targets", targets, local.targets)
            self.diagnostics.append(local.diagnostics)
        self.tables.append(entries)
        if mode.has_istiod:
            weighted = IstiodWeights(
                engine, given, placement=placement, steering=steering, plans=routing.plans, weights=weights
            )
            called = engine.union("workloads that get calls", weighted.workloads, remote, flat)
            endpoints, sidecars, loops, pods = called, None, None, None
            if mode.istiod_is_multi_network:  # in other modes, ztunnels would get these endpoints too
                sidecars = RemoteSidecars(
                    engine, given, routing=routing, near=detours.near if detours else None
                )
                reserves = StandbyEndpoints(engine, given, routing=routing)
                endpoints = engine.union("all remote workloads", called, sidecars.table, reserves.table)
                self.diagnostics.append(sidecars.diagnostics)
            if detours is None:
                loops = WaypointLoops(engine, given.global_services, routing)
                self.diagnostics.append(loops.diagnostics)
            else:
                pods = SelectedPods(engine, given, placement=placement, workloads=called)
                selected = SelectedEntries(
                    engine,
                    given,
                    placement=placement,
                    routing=routing,
                    detours=detours.by_name,
                    workloads=called,
                )
                limits = AddonLimits(engine, given, routing=routing, steering=steering)
                self.tables += [detours.table, selected.table]
                self.diagnostics += [
                    detours.diagnostics,
                    pods.diagnostics,
                    selected.diagnostics,
                    *limits.diagnostics,
                ]
            workloads = GeneratedWorkloads(
                engine,
                targets=targets,
                loops=loops,
                imports=given.global_services.imports,
                workloads=endpoints,
                sidecars=sidecars,
                selected=pods.table if pods else None,
            )
            self.tables.append(workloads.table)
            flags = engine.derive_many(
                "istiod's flags", given.inputs.istiod, lambda _ctx, _key, istiod: check_flags(istiod, mode)
            )
            self.diagnostics += [services.diagnostics, weighted.diagnostics, flags]
        self.takeovers: Collection[str, Takeover] = given.global_services.takeovers
        if not mode.serves_ztunnels and not mode.has_mirrors:
            # Beside istiod, a name is taken over only when its Service is gone. So the takeover request is
            # recorded even before a peer has the name.
            requested = engine.derive(
                "takeovers requested beside istiod",
                given.global_services.scoped,
                lambda _ctx, _key, scoped: Takeover(scoped.reach.by_rule) if scoped.reach.takeover else None,
            )
            self.takeovers = engine.union(
                "takeovers beside istiod", given.global_services.takeovers, requested
            )
            self.diagnostics.append(
                engine.derive_many(
                    "takeovers that istiod cannot serve", given.global_services.scoped, check_takeover
                )
            )
