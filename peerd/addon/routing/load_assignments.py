"""Collects the facts of each hostname, and keeps the result of `assign_load` for it (`--mode=addon`).

No rule of routing is here; they are in rules.py.
"""

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from peerd.addon.routing.assignment import (
    MESH_LOCALITY_RULE,
    HopFacts,
    LoadAssignment,
    LocalWeights,
    MirrorTarget,
    NameFacts,
    PeerServiceFacts,
)
from peerd.addon.routing.hop_assignment import hop_facts
from peerd.addon.routing.local_gateway import LocalGateway
from peerd.addon.routing.mirror_sync import MirrorSync
from peerd.addon.routing.rules import assign_load, assign_locally
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.attachments.envoy_calls import EnvoyCalls
from peerd.derive.attachments.envoy_requests import NO_REQUESTS
from peerd.derive.attachments.routes import Area, distributed_to
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.workloads.endpoints import by_service, ready_services_of
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import Workload
from peerd.model.bridge import Way
from peerd.model.mirror import LOCAL
from peerd.model.record import shared
from peerd.model.routing import USUAL, WHOLE, Health, Reason
from peerd.routing.traffic_distribution import is_usable
from peerd.routing.unusual_shares import shares_by_name


class LoadAssignments:
    """Keeps the `facts` and makes the LoadAssignment of each hostname with peers, by `<namespace>/<host>`.

    *workloads* are the endpoints of peers, and *targets* the Services under which the mirrors list them.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        targets: Collection[str, MirrorTarget],
        workloads: Sequence[Collection[str, Workload]],
        *,
        local_gateway: LocalGateway,
    ) -> None:
        self._local_gateway = local_gateway
        self._given, self._tables, self._targets = given, tables, targets
        self._scope = IstiodScope(given)
        self.envoys = EnvoyCalls(engine, given)
        self._mirror_sync = MirrorSync(engine, given.inputs)
        self._endpoints = engine.index_parts(
            "workloads of peers by name", workloads, ready_services_of, by_service
        )
        names = given.global_services
        unusual = shares_by_name(engine, tables.routing)
        self._call_shares = engine.index(
            "shares of imports by name", unusual, lambda key, _call_share: key[:1]
        )
        joined = (
            tables.routing.plans,
            tables.routing.scales,
            tables.steering.table,
            tables.hop.names,
            tables.override_shares,
            targets,
            given.hostnames.table,
            tables.mixed.table,
            local_gateway.obstacles,
        )
        self.facts = engine.derive("facts of names", names.names, self._name_facts, joined=joined)

    def assignments(
        self, engine: Engine, local_weights: Collection[str, LocalWeights]
    ) -> Collection[str, LoadAssignment]:
        """Return the collection of all assignments. The *local_weights* are derived from the `facts`."""

        def assign(ctx: Context, key: str, name: NameFacts) -> LoadAssignment:
            """Return a hostname's assignment for the weight that its local Pods have now."""
            weights = ctx.same(local_weights)
            return self._assign(ctx, key, replace(name, local_weights=weights) if weights else name)

        joined = self._call_shares, local_weights, self._tables.routing.ports.table
        return engine.derive("load assignments", self.facts, assign, joined=joined)

    def _assign(self, ctx: Context, key: str, name: NameFacts) -> LoadAssignment:
        """Collect what each peer offers for a hostname, and return the endpoints and weights that result."""
        names, tables = self._given.global_services, self._tables
        call_shares = {to.peer: to.call_share for to in ctx.same(self._call_shares) or ()}
        if not name.needs_peer_assignments:
            others = (to for to in ctx.find(names.definitions, key) if to.peer)
            return assign_locally(
                name, [(to.cluster, to.peer, call_shares.get(to.peer, USUAL)) for to in others]
            )
        endpoints = defaultdict(list)
        for workload in ctx.find(self._endpoints, key):
            endpoints[workload.cluster_id].append(workload)
        peers, by_waypoint = [], name.has_waypoint and not name.override_shares
        plan = ctx.same(tables.routing.ports.table)
        for to in names.imports_of(ctx, key):
            origin, gap = to.origin, None
            call_share = if_healthy = call_shares.get(origin.peer, USUAL)
            is_steered = name.plan is not None and origin.peer in name.plan.call_shares
            if name.has_entries and origin.gateway_health is not Health.GOOD and not is_steered:
                healthy = _as_if_healthy(to, origin.share)
                if_healthy = tables.routing.unsteered_share(ctx, healthy, key, heeds_dangers=True)
            if name.is_ordinary or not to.is_direct:
                gap = self._mirror_sync.gap(ctx, origin.cluster, by_waypoint=by_waypoint)
            can_use_hop = uses_hop = False
            if name.hop and ctx.get(tables.hop.known, origin.peer):
                can_use_hop = (
                    is_usable(to)
                    and tables.routing.unsteered_share(ctx, _as_if_healthy(to, WHOLE), key).share > 0
                )
                uses_hop = ctx.get(tables.hop.in_use, origin.peer) is not None
            pods = tuple(endpoints[origin.cluster])
            family = tables.families.missing_at(ctx, origin.peer)
            is_replaced = plan is not None and origin.peer in plan.replaced
            facts = to, call_share, if_healthy, pods, gap, can_use_hop, uses_hop, family, is_replaced
            peers.append(PeerServiceFacts(*facts))
        if plan is not None:
            name = replace(
                name, preference=replace(name.preference, main_port=plan.main), needed_ports=plan.needed
            )
        return assign_load(name, peers)

    def _name_facts(self, ctx: Context, key: str, name: GlobalName) -> NameFacts | None:
        """Return the local facts that routing needs for a hostname; None if only this cluster serves it.

        A mixed name keeps its facts without a peer, because ztunnels may still be on its synthetic waypoint.
        """
        request = ctx.same(self._tables.mixed.table)
        if not name.peers and request is None and ctx.same(self._tables.override_shares) is None:
            return None
        given, tables, names = self._given, self._tables, self._given.global_services
        service, info = f"{name.namespace}/{name.name}", ctx.same(given.hostnames.table)
        own = info if info and info.source == SERVICE else None
        serves = tables.routing.local_state(ctx, service, key) is Reason.SERVING
        plan, flags = ctx.same(tables.routing.plans), ctx.get(given.inputs.istiod, ONLY)
        config, policy = given.mesh.of(ctx).config, ctx.same(tables.steering.table)
        request = request if serves else None
        merged = request.service if request else own  # the Service whose Pods istiod merges with the peers
        is_replaced = merged is not None and tables.routing.is_replaced(ctx, merged, key)
        attached = tuple(names.traffic.of(ctx, merged, name.host)) if merged else ()
        traffic = tuple(dict.fromkeys(attached + names.traffic.of_ingresses(ctx, name.host))) if own else ()
        localities = [(str(rule), to) for rule in traffic for to in rule.areas]
        of_mesh = distributed_to(config.locality_lb_setting) if own else ()
        localities += [(MESH_LOCALITY_RULE, to) for to in of_mesh]
        localities = [(rule, to) for rule, to in localities if to.region or to.zone]
        passes_through = own and (not own.service.addresses or any(rule.passes_through for rule in attached))
        kinds = ctx.find(given.kinds.kinds, key) if passes_through else ()
        scoped = ctx.get(names.scoped, service) if merged and serves else None
        definition = scoped and scoped.definition
        override = ctx.get(given.inputs.port_override, ONLY)
        ports = [port.number for port in definition.ports] if definition else []
        if scoped and tables.exports.has_uneven_pods(ctx, scoped.info):
            ports = [port for port in ports if port in tables.exports.served_ports(ctx, scoped.info)]
        identities = self._local_identities(ctx, service)
        in_local_mirror = bool(
            request and request.moves_ztunnels and identities and not ctx.same(self._local_gateway.obstacles)
        )
        subsets, requests = tables.exports.groups.subsets.of_name(ctx, name, info), NO_REQUESTS
        # A global name without local Pods has no `attached` rules, but its Envoys follow them too.
        may_matter = attached or traffic or subsets or plan or of_mesh or not (info or serves)
        if may_matter and (owner := merged or info or names.own_service(ctx, name)):
            requests = shared(names.traffic.requests(ctx, owner, name.host, only_owners=True))
        return NameFacts(
            cluster=given.settings.cluster_id,
            service=service,
            is_ordinary=info is not None,
            serves_locally=serves,
            local_endpoints=tables.exports.endpoints(ctx, merged.key) if merged and not is_replaced else (),
            has_replaced_pods=is_replaced,
            ports=shared(tuple(ports)),
            has_waypoint=tables.routing.has_waypoint(ctx, key),
            target=ctx.same(self._targets),
            # istiod keeps a copy of each entry for each peer, so entries exist in advance only on request.
            has_entries=info is None
            and (not serves or names.is_asked_for(ctx, service))
            and self._envoys_can_call(ctx, name),
            is_cluster_local=own is not None and config.is_cluster_local(name.host),
            needs_sidecars={kind.takes_mtls for kind in kinds} == {True},
            attached_rules=attached,
            traffic_rules=traffic,
            selected_localities=tuple(localities),
            istiod_has_flags=flags is None or flags.safe,
            lacks_scope_rule=self._scope.lacks_rules(ctx),
            may_spread=override is not None and not override.obstacle,
            selects_entries=flags is None or all(istiod.selects_entries for istiod in flags.istiods),
            preference=tables.preferences.of(ctx, name, own, plan, is_mixed=request is not None),
            plan=plan,
            scale=ctx.same(tables.routing.scales) or 1,
            is_steered=plan is not None or (policy is not None and policy.binds_us),
            hop=self._hop_facts(ctx, name, localities) if ctx.same(tables.hop.names) else None,
            override_shares=ctx.same(tables.override_shares) or (),
            is_mixed=request is not None,
            local_identities=identities,
            in_local_mirror=in_local_mirror,
            subsets=subsets,
            requests=requests,
            istiod_has_local_mirror=in_local_mirror
            and self._mirror_sync.gap(ctx, LOCAL) is not Reason.NOT_TAKEN,
        )

    def _local_identities(self, ctx: Context, service: str) -> tuple[str, ...]:
        """Return the identities of the local Pods, if a synthetic waypoint could come to lead to them.

        ztunnels accept them in advance, or the first calls of a mixed name could fail.
        """
        target = ctx.same(self._targets)
        if not (target and target.is_synthetic and ctx.get(self._local_gateway.address, ONLY)):
            return ()
        export = ctx.get(self._tables.exports.table, service)
        return export.identities[: SELECTED_ACCOUNTS.value] if export else ()

    def _envoys_can_call(self, ctx: Context, name: GlobalName) -> bool:
        """Return whether a waypoint, an ingress gateway or a sidecar may call a global name.

        A sidecar needs no route, but it reaches a peer's ambient Pods only over a bridge.
        """
        names = self._given.global_services
        return (
            self._tables.routing.has_waypoint(ctx, name.key)
            or self.envoys.may_call(ctx, name.host)
            or name.host == names.local_host(name.name, name.namespace)  # an Ingress may lead to it
            or any(to.bridged is Way.FROM_SIDECARS for to in names.imports_of(ctx, name.key))
        )

    def _hop_facts(self, ctx: Context, name: GlobalName, localities: Sequence[tuple[str, Area]]) -> HopFacts:
        hop = hop_facts(ctx, self._given, name)
        export = ctx.get(self._tables.exports.table, f"{name.namespace}/{name.name}")
        rule = hop.rule or next((rule for rule, _ in localities), "")
        return replace(hop, rule=rule, identities=export.identities if export else ())


def _as_if_healthy(imported: Import, share: int) -> Import:
    """Return an import as it would be if its probes succeeded, and draining left it *share* of its calls."""
    well = replace(imported.origin, gateway_health=Health.GOOD, service_health=Health.GOOD, share=share)
    return replace(imported, origin=well)
