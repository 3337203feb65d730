"""Lets a request that has passed a peer's waypoint go straight to our Pods (`--mode=addon`).

istiod sends each call to the caller's own waypoint first. Behind that, ours would run routes again and take
that waypoint for the caller. Istio's gateway therefore lets every waypoint pass. Ours lets a peer's pass only
if it has our identity and policies, and routes that can replace ours (owners_rules.py). Our summary announces
these grants, and peers then spread their requests (peer_waypoints.py).

Waypoints and gateways learn of a grant at different times. A waypoint that spreads without one enters ours,
which may send the request back. Each such circle has a step from a greater cluster id to a smaller one, so
the gateway refuses those steps alone. That rule holds before and after a grant, and needs no order of events.

A waypoint that comes through a local hop is judged in the same way: that cluster's gateway names it. Our own
waypoint comes back through our hop when a peer fails, and passes too.

Grants last while our waypoint is down. A peer's waypoint that stands in for it may have no other Pods.

subset_ways.py says where the tunnels for subsets go without a grant.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from peerd.addon.waypoints.foreign_waypoints import ForeignWaypoints
from peerd.addon.waypoints.owners_rules import OwnersRules
from peerd.addon.waypoints.subset_ways import OwnSubsetWays
from peerd.derive.attachments.protections import ATTACHED_FIELD, OwnProtection
from peerd.derive.attachments.waypoint_pairs import PairVerdict
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.gateways.gateway_endpoints import Member, places
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.derive.workloads.endpoints import by_service, takes_names
from peerd.model.address import Workload, WorkloadStatus
from peerd.model.audience import Audience
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService, PeerInfo
from peerd.model.gateway_config import (
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayEndpoints,
    RefusedWaypoint,
    SubsetWay,
)
from peerd.model.pod_groups import SubsetWays
from peerd.model.problems.addon import AddonProblem
from peerd.model.protection import grant_for
from peerd.model.record import Record
from peerd.model.route_outline import RouteOutline


class _Passage(Record, frozen=True):
    clusters: dict[str, GatewayCluster]
    endpoints: dict[str, GatewayEndpoints]
    problems: dict[str, Diagnostic]
    grants: dict[str, tuple[int, ...]]  # by `<namespace>/<name>`
    returns: dict[str, bool]  # likewise
    last_callers: dict[str, frozenset[str]]  # likewise
    subset_ways: dict[str, SubsetWays]  # likewise


class PastWaypoints:
    """Envoy clusters and endpoints, by name, for the services that have a waypoint here and in a peer.

    A service with groups of Pods needs no waypoint in a peer.

    *hop* has a record while we have a local hop. Then a waypoint here is enough, and `returns` has the
    services whose own waypoint may pass. `last_callers` has the services whose waypoint is down, each with
    the links whose waypoints still reach its Pods. *walled* has a warning for each service whose Pods a
    NetworkPolicy closes to the gateway.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        exports: Summaries,
        hop: Collection[str, Any],
        *,
        mixed: Collection[str, Any],
        walled: Collection[str, Diagnostic],
    ) -> None:
        self._walled = walled
        self._mesh = given.mesh
        self._cluster = given.settings.cluster_id
        self._names = names = given.global_services
        self._announces = given.settings.sends_digests
        self._exports = exports
        self._mixed = mixed  # the global names whose requests our waypoint may send on to peers
        self._info = given.info.table
        self._imports = engine.index("imports behind a waypoint", names.offers, _if_behind_waypoint)
        self._gateways = engine.derive(
            "gateways of peers", given.inputs.views, lambda _c, _k, to: _gateway_of(to.info)
        )
        self._our_hop = engine.derive("identity of our hop", hop, self._own_gateway)
        self._foreign = ForeignWaypoints(engine, names, exports)
        self._subsets = OwnSubsetWays(engine, given, exports)
        guarded = engine.derive_many(
            "services with a way past",
            names.scoped,
            self._own,
            joined=(self._imports, self._foreign.refused, exports.groups.keys),
        )
        self._pods = engine.index_parts(
            "Pods behind two waypoints", given.workloads, _names_of, by_service, wanted=guarded
        )
        self._refusing = engine.derive("services that refuse waypoints", names.scoped, self._if_refusing)
        table = engine.derive("ways past waypoints", guarded, self._passage)
        self.clusters = engine.derive_many("clusters past waypoints", table, lambda _c, _k, way: way.clusters)
        self.endpoints = engine.derive_many("Pods past waypoints", table, lambda _c, _k, way: way.endpoints)
        self.diagnostics = engine.derive_many("waypoints in series", table, lambda _c, _k, way: way.problems)
        self.grants = engine.derive_many("grants to waypoints", table, lambda _c, _k, way: way.grants)
        self._digests = engine.derive("digests of routes", names.scoped, self._traffic_digests)
        self.returns = engine.derive_many("ways back from the hop", table, lambda _c, _k, way: way.returns)
        self._subset_ways = engine.derive_many("ways of subsets", table, lambda _c, _k, way: way.subset_ways)
        self.last_callers = engine.derive_many(
            "ways past dead waypoints", table, lambda _c, _k, way: way.last_callers
        )

    def add_to(
        self, engine: Engine, offers: Collection[str, FederatedService]
    ) -> Collection[str, FederatedService]:
        """Return *offers* with their grants and refusals."""
        equal = self._names.rollouts.counted_equal
        joined = self.grants, self._digests, self.last_callers, self._refusing, equal, self._foreign.announced
        return engine.derive("offers with grants", offers, self._offer, joined=(*joined, self._subset_ways))

    def _offer(self, ctx: Context, _key: str, offer: FederatedService) -> FederatedService:
        equal = ctx.same(self._names.rollouts.counted_equal) or ()
        refused = ctx.same(self._foreign.announced) or ()
        if not (offer.waypoint or offer.protection.route_parents or equal or refused):
            return offer
        counted = tuple(sorted({grant_for(each.cluster, each.service) for each in equal}))
        told = replace(
            offer.protection, counted_equal=counted, follows_rollouts=True, refused_waypoints=refused
        )
        if not offer.waypoint:
            return replace(offer, protection=told)
        grants = ctx.same(self.grants) or ()
        digests, outline = ctx.same(self._digests) or ((), None)
        told = replace(
            told,
            spreads=True,
            refuses_waypoints=ctx.same(self._refusing) is not None,
            grants=grants,
            only_by_grant=ctx.same(self.last_callers) is not None,
            traffic_digests=digests,
            outline=outline if self._announces else None,
            subset_ways=ctx.same(self._subset_ways),
        )
        return replace(offer, protection=told)

    def _traffic_digests(
        self, ctx: Context, _key: str, scoped: ScopedService
    ) -> tuple[tuple[int, ...], RouteOutline] | None:
        rules = WaypointRules(ctx, self._names.traffic, scoped) if scoped.waypoint else None
        return None if rules is None else (rules.digests, rules.outline)

    def _if_refusing(self, ctx: Context, _key: str, scoped: ScopedService) -> bool | None:
        identities = self._exports.announced_waypoints(ctx, scoped) if scoped.waypoint else ()
        return (
            any(self._names.protections.refuses_waypoint(ctx, scoped.info, to) for to in identities) or None
        )

    def _own_gateway(self, ctx: Context, _key: str, _links: object) -> str | None:
        return _gateway_of(ctx.get(self._info, ONLY))

    def _own(self, ctx: Context, _service: str, scoped: ScopedService) -> dict[str, ScopedService]:
        imports, has_groups = ctx.same(self._imports), ctx.same(self._exports.groups.keys)
        is_needed = scoped.waypoint and (imports or has_groups or ctx.get(self._our_hop, ONLY))
        return {scoped.info.key: scoped} if is_needed or ctx.same(self._foreign.refused) else {}

    def _passage(self, ctx: Context, key: str, scoped: ScopedService) -> _Passage | None:
        export = ctx.get(self._exports.table, str(scoped.info.object))
        if export is None:
            return None
        imports = [
            each
            for each in ctx.find(self._imports, export.resource_name)
            if scoped.waypoint and (export.audience is None or each.origin.cluster in export.audience.names)
        ]
        waypoints = self._exports.announced_waypoints(ctx, scoped)
        own = ctx.get(self._names.protections.table, key)
        verdicts = {each.origin.peer: self._names.rollouts.judge(ctx, scoped, each) for each in imports}
        foreign = ctx.get(self._foreign.refused, export.resource_name) or ()
        alike = {
            each.origin.cluster
            for each in imports
            if verdicts[each.origin.peer].is_equal
            and (not waypoints or not waypoints.isdisjoint(each.service.identities))
        }
        alike -= {each.cluster for each in foreign if each.identity in waypoints}  # a grant would admit it
        served = [(pod, pod.services[0]) for pod in ctx.find(self._pods, key)]
        network = self._mesh.of(ctx).network
        reached = [
            (pod, name)
            for pod, name in served
            if pod.addresses and pod.network == network and takes_names(pod, name)
        ]
        if len(reached) < len(served):
            alike.clear()  # only our waypoint reaches all endpoints
        alike.intersection_update(self._exports.audiences.among(ctx, alike).names)  # their links are pinned
        wall = ctx.get(self._walled, export.resource_name) if served else None
        equals = [imported for imported in imports if imported.origin.cluster in alike and not wall]
        rules = OwnersRules(ctx, self._names, scoped, equals, waypoints)
        # A tunnel into a waypoint that refuses its requests must not outlast the next grant.
        may_linger = set() if ctx.get(self._refusing, export.resource_name) else rules.harmless
        harmless = self._exports.audiences.among(ctx, may_linger).clusters
        audience, our_hop = self._exports.audiences.among(ctx, rules.passing), ctx.get(self._our_hop, ONLY)
        hops = set(self._hops(ctx, imports))
        if our_hop and audience.own_issuer and waypoints and len(reached) == len(served) and not wall:
            hops.add((our_hop, audience.own_issuer))
        else:
            audience = Audience(audience.clusters)
        grants = sorted(grant_for(cluster, identity) for cluster in audience.names for identity in waypoints)
        way = _Passage({}, {}, {}, {export.resource_name: tuple(grants)}, {}, {}, {})
        if self._announces and grants and reached and self._exports.is_waypoint_down(ctx, scoped.info):
            way.last_callers[export.resource_name] = frozenset(
                peer.origin.peer
                for peer in imports
                if peer.origin.cluster in audience.names and peer.service.protection.spreads
            )
        if wall and alike:
            way.problems.update(keyed([replace(wall, clusters=tuple(sorted(alike)))]))
        if audience.own_issuer:
            way.returns[export.resource_name] = True
        ungranted = [imported for imported in imports if imported.origin.cluster not in audience.names]
        refused = sorted({*self._refused(ctx, ungranted, verdicts), *foreign})
        # The others do not come at all, and have a problem of their own.
        is_open = bool(export.open_hosts())
        entering = [to for to in ungranted if is_open and not verdicts[to.origin.peer].has_own_problem]
        in_series = _in_series(scoped, own, {imported.origin.cluster for imported in entering} - alike)
        way.problems.update(keyed(_by_effect(each, imports) for each in (*rules.problems(), *in_series)))
        closed = set(export.protection.closed).difference(export.protection.open_by_grant)
        hosts = tuple(host for host in (export.global_host, export.local_host) if host not in closed)
        for port in export.ports:
            name = f"{PAST_WAYPOINT}{export.resource_name}:{port.number}"
            # The Pods are in place before a grant comes, because Envoy gets rules and endpoints apart.
            pods = (pod for pod, to in reached if port.number in (p.service_port for p in to.ports))
            members = places([Member.of(pod, export.ip_family) for pod in pods])
            way.endpoints[name] = GatewayEndpoints(
                name, members, hosts=hosts, has_named_port=scoped.info.has_named_port
            )
            way.clusters.update(self._foreign.alias_clusters(ctx, export, port.number, name))
            for host in hosts:
                authority = f"{PAST_WAYPOINT}{host}:{port.number}"
                sends_on = host == export.local_host or ctx.get(self._mixed, f"{export.namespace}/{host}")
                way.clusters[authority] = GatewayCluster(
                    authority,
                    name,
                    audience,
                    waypoints=tuple(sorted(waypoints)),
                    hops=tuple(sorted(hops)),
                    same_policies=tuple(peer.issuer for peer in harmless),
                    refused=tuple(caller for caller in refused if caller.hides_callers or sends_on),
                )
        return self._with_subsets(ctx, way, scoped, export, None if wall else [pod for pod, _ in reached])

    def _with_subsets(
        self,
        ctx: Context,
        way: _Passage,
        scoped: ScopedService,
        export: FederatedService,
        pods: list[Workload] | None,
    ) -> _Passage:
        """Add where the tunnels for subsets go. *pods* is None if our gateway may not call them."""
        if not scoped.waypoint or not export.groups.keys:
            return way
        is_open = pods is not None and self._subsets.skips_no_policy(ctx, scoped.info, pods)
        ways = self._subsets.of(ctx, scoped, export, may_pass=is_open and self._announces)
        if ways != SubsetWays():
            way.subset_ways[export.resource_name] = ways
        usual = SubsetWay.PODS if ways.past_waypoint else None
        authorities = (f"{host}:{to.number}" for host in export.open_hosts() for to in export.open_ports())
        for authority in authorities:
            name = PAST_WAYPOINT + authority
            chosen = SubsetWay.WAYPOINT if authority in ways.by_route else usual
            way.clusters[name] = replace(way.clusters[name], subset_way=chosen, has_no_policy=is_open)
        return way

    def _hops(self, ctx: Context, imports: list[Import]) -> Iterator[tuple[str, str]]:
        """Yield the identity and the CA of the gateways of *imports*."""
        links = {imported.origin.cluster: imported.origin.peer for imported in imports}
        for peer in self._exports.audiences.among(ctx, set(links)).clusters:
            if identity := ctx.get(self._gateways, links[peer.cluster]):
                yield identity, peer.issuer

    def _refused(
        self, ctx: Context, imports: list[Import], verdicts: dict[str, PairVerdict]
    ) -> Iterator[RefusedWaypoint]:
        """Yield the waypoints that would not call ours if they were up to date.

        A stale peer may have lost its Pods since, and then needs ours.
        """
        known = self._exports.audiences.among(ctx, {imported.origin.cluster for imported in imports})
        for imported in imports:
            origin, theirs = imported.origin, imported.service
            hides = not verdicts[origin.peer].is_safe
            may_circle = origin.cluster > self._cluster and theirs.has_own_pods and not origin.stale
            if theirs.protection.spreads and (hides or may_circle):
                issuers = (peer.issuer for peer in known.clusters if peer.cluster == origin.cluster)
                yield from (
                    RefusedWaypoint(uri, issuer, hides, origin.cluster)
                    for issuer in issuers
                    for uri in theirs.identities
                )


def _in_series(scoped: ScopedService, own: OwnProtection | None, clusters: set[str]) -> Iterator[Diagnostic]:
    """Yield the problem of the *clusters* whose requests pass their own waypoint and ours."""
    if clusters:
        kind = (
            AddonProblem.WaypointTakenForCaller
            if own and own.names_callers
            else AddonProblem.WaypointsInSeries
        )
        yield replace(
            kind(scoped.info.where, ATTACHED_FIELD, some_of(clusters)), clusters=tuple(sorted(clusters))
        )


def _by_effect(problem: Diagnostic, imports: list[Import]) -> Diagnostic:
    """Make *problem* a warning while each peer that it concerns keeps its requests for its own Pods."""
    concerned = (to.service for to in imports if to.origin.cluster in problem.clusters)
    return (
        problem.as_warning()
        if all(to.has_own_pods and to.protection.spreads for to in concerned)
        else problem
    )


def _gateway_of(info: PeerInfo | None) -> str | None:
    if info is None or not info.gateway_service_account:
        return None
    return f"spiffe://{info.trust_domain}/ns/{info.gateway_namespace}/sa/{info.gateway_service_account}"


def _if_behind_waypoint(key: tuple[str, str], imported: Import) -> Iterable[str]:
    return (key[1],) if imported.service.waypoint and imported.origin.same_names else ()


def _names_of(_uid: str, workload: Workload) -> Iterable[str]:
    is_ready = workload.status is WorkloadStatus.HEALTHY and workload.capacity != 0
    return [each.service for each in workload.services if each.ports] if is_ready else ()
