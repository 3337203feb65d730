"""Decides whether the local waypoint may bypass a peer's, and whether a peer's may replace it (addon).

The local waypoint cannot tell the requests of peers from local ones, so two waypoints could send one back and
forth. While there are ready local Pods, it therefore calls only peers that give it a grant: the right to go
past their waypoint, straight to their Pods (past_waypoints.py).

If the waypoint's own Service is global, ztunnels send the calls of all its services to a peer's waypoint when
the local one is down. So each of them must be shared with that peer, and its waypoint needs the same policies
for each.
"""

from collections import defaultdict
from collections.abc import Iterator
from itertools import chain, product

from peerd.addon.waypoints.canaries import is_canary
from peerd.derive.attachments.ingresses import GatewayPods, Ingresses, sends_ingresses_to_waypoint
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.admission import Connection, verdict
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import SpiffeId, parse_spiffe_id
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.protection import grant_for
from peerd.model.record import shared
from peerd.routing.steering_policies import SteeringPolicy


class PeerWaypoints:
    """Judges the waypoints of peers against the local ones. A *key* is an ordinary name's resource name."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        pods: PodPolicies,
        *,
        ingresses: Ingresses,
    ) -> None:
        self._pods = pods
        self._given, self._settings = given, given.settings
        self._hostnames = given.hostnames.table
        self._names = names = given.global_services
        self._exports = exports
        self._steering, self._ingresses = steering, ingresses
        bindings = engine.derive_many("services of shared waypoints", self._hostnames, self._bindings)
        self._guarded = engine.index("services that a waypoint guards", bindings, lambda key, _info: key[:1])
        entering = engine.derive("ingress gateways of services of shared waypoints", bindings, self._entering)
        self._entered = engine.index("ingress gateways of a waypoint", entering, lambda key, _pods: key[:1])
        self._would_relay = exports.relays.would_relay
        self._bypassed = engine.derive(
            "waypoints that ours may bypass",
            names.guarded_by_service,
            self._links_to_bypass,
            joined=(names.scoped,),
        )
        self.diagnostics = (
            exports.relays.diagnostics,
            engine.derive_many("waypoints that would relay", exports.relays.restricted, self._check_relays),
            engine.derive_many(
                "waypoints without a failover waypoint", self._guarded, self._check_failover_waypoints
            ),
            engine.derive_many("requests to the waypoints of peers", names.scoped, self._check_requests),
        )

    def standby_cause(self, ctx: Context, info: ServiceInfo, imported: Import, host: str) -> str:
        """Return why a peer may get calls only while the local Service *info* has no ready Pod, or "".

        *host* is the name that is called. The result is a clause for the Service's status.
        """
        if self._would_relay(ctx, info, imported):
            return (
                "it restricts who may call it (export-to), and our waypoint would relay other clusters' calls"
            )
        traffic = self._names.traffic
        sticky = traffic.from_owner(ctx, info, traffic.sticky_rules(ctx, info, host))
        if sticky and self._loses_sessions(ctx, info, imported):
            return f"{sticky[0]} has sticky sessions"
        if not self._waits_for_grant(ctx, info, imported, host):
            return ""
        if imported.service.protection.restricted:
            return "it restricts who may call it (export-to), so our waypoint may not pass its waypoint"
        is_alias = host in imported.aliases
        if self._may_bypass(ctx, info, imported) and not is_alias:
            return "an ingress gateway skips our waypoint, and would enter the peer's"
        return "our waypoint may not pass its waypoint" + (" by an alias" if is_alias else "")

    def may_serve_subset(self, ctx: Context, info: ServiceInfo, imported: Import, host: str) -> bool:
        """Return whether a standby may serve a version that we lack: no request is relayed, or can circle."""
        if self._would_relay(ctx, info, imported):
            return False
        has_both = info.service.has_waypoint and imported.service.waypoint
        return not has_both or (self._may_bypass(ctx, info, imported) and host not in imported.aliases)

    def loses_policy(self, ctx: Context, imported: Import, key: str) -> bool:
        """Return whether calls to a peer's service would skip a policy. *key* is any of its hostnames."""
        own = (
            ctx.get(self._names.scoped, imported.service.resource_name) if imported.service.waypoint else None
        )
        if own and not all(self._admitted_unlike_waypoint(ctx, own.info, key.partition("/")[2])):
            return True
        return self._has_outdated_grant(ctx, imported) or bool(
            self._unguarded_by(ctx, imported.origin.peer, key) or self._relaying_parents(ctx, imported)
        )

    def failovers(self, ctx: Context, info: ServiceInfo) -> list[tuple[Import, str]]:
        """Return the peers' waypoints that may stand in for a local service's, each with the key of ours."""
        return [
            (imported, key)
            for key in self._exports.services_of_waypoints(ctx, info)
            for imported in self._names.imports_of(ctx, key)
            if not self.loses_policy(ctx, imported, key)
        ]

    def ingresses_of(self, ctx: Context, key: str) -> set[GatewayPods]:
        """Return the gateways that call the shared waypoint *key*, by the routes of its services' owners."""
        return {pods for gateways in ctx.find(self._entered, key) for pods in gateways}

    def _entering(self, ctx: Context, _key: object, info: ServiceInfo) -> frozenset[GatewayPods] | None:
        if not sends_ingresses_to_waypoint(info):
            return None
        return frozenset(self._ingresses.routed_by_owner(ctx, info, info.service.hostname)) or None

    def _waits_for_grant(self, ctx: Context, info: ServiceInfo, imported: Import, host: str) -> bool:
        """Return whether both clusters have a waypoint, and some local Envoy may not bypass the peer's."""
        if not info.service.has_waypoint or not imported.service.waypoint:
            return False
        if host in imported.aliases:
            return True  # a grant covers only the ordinary name and the global name
        skipping = self._names.traffic.from_owner(ctx, info, self._skipping_routes(ctx, info, host))
        return bool(skipping) or not self._may_bypass(ctx, info, imported)

    def _relaying_parents(self, ctx: Context, imported: Import) -> list[ServiceInfo]:
        """Return the local services whose routes could relay other clusters' calls to a restricted peer.

        Foreign parents, and those without a ready Pod, are closed to other clusters instead (relays.py).
        """
        service = imported.service
        if not service.protection.restricted or service.protection.enforced.allows_gaps:
            return []
        return [
            parent.info
            for parent in self._names.pairs.parents_of_import(ctx, service)
            if not parent.enforcement.foreign_waypoints
            and self._exports.relays.would_pass_list(ctx, parent.info, imported)
            and self._exports.count_endpoints(ctx, parent.info.key)
        ]

    def _check_relays(self, ctx: Context, key: tuple[str, str], imported: Import) -> dict[str, Diagnostic]:
        """Return a problem for each local service whose waypoint would relay calls to a restricted peer."""
        relays, scoped = self._relaying_parents(ctx, imported), ctx.get(self._names.scoped, key[1])
        if scoped and not imported.service.waypoint and self._would_relay(ctx, scoped.info, imported):
            relays.append(scoped.info)
        about = ATTACHED_FIELD, key[1], imported.origin.cluster
        return keyed(
            (WaypointProblem.WaypointWouldRelay(info.where, *about) for info in relays), " ".join(key)
        )

    def _loses_sessions(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether sticky sessions would break in a peer: no proxy there would hash over its Pods.

        Local Envoys can hash only over the peer's gateway.
        """
        if imported.is_direct:
            return False
        told, scoped = imported.service.protection, ctx.get(self._names.scoped, str(info.object))
        has_our_rule = scoped and WaypointRules(ctx, self._names.traffic, scoped).has_settings_of(told)
        return not has_our_rule or not self._grants(ctx, info).isdisjoint(told.grants)

    def _may_bypass(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether the local waypoint may bypass the peer's, and go straight to the Pods there."""
        return imported.origin.peer in (ctx.get(self._bypassed, str(info.object)) or ())

    def _links_to_bypass(self, ctx: Context, _key: str, imports: tuple[Import, ...]) -> frozenset[str] | None:
        """Return the links of the peers whose waypoint for one service the local one may bypass.

        It needs a grant from the peer, the same policies, and routes that can replace the peer's.
        """
        scoped = ctx.same(self._names.scoped) if self._settings.sends_digests else None
        if scoped is None or not (needed := self._grants(ctx, scoped.info)):
            return None
        ours = WaypointRules(ctx, self._names.traffic, scoped)
        links = frozenset(
            to.origin.peer
            for to in imports
            if not to.service.protection.restricted
            and needed.issubset(to.service.protection.grants)
            and to.pairing.is_equal
            and (to.pairing.may_differ or ours.replace_those_of(to.service))
        )
        return shared(links)

    def _has_outdated_grant(self, ctx: Context, imported: Import) -> bool:
        """Return whether a peer still lets the local waypoint bypass its own despite different policies."""
        told = imported.service.protection
        if not told.grants or not told.waypoint_digest or imported.pairing.is_equal:
            return False
        scoped = ctx.get(self._names.scoped, imported.service.resource_name)
        return scoped is not None and not self._grants(ctx, scoped.info).isdisjoint(told.grants)

    def _skipping_routes(self, ctx: Context, info: ServiceInfo, host: str) -> tuple[TrafficObject, ...]:
        """Return the routes by which an ingress gateway skips policies or routes of a service's waypoint.

        It has the same endpoints as the waypoint, but no grant. So a peer would treat its requests otherwise.
        """
        routes = ctx.find(self._names.traffic.ingress_routes, host)
        if info.service.ingress_use_waypoint or not routes:
            return ()
        objects = self._names.traffic.of(ctx, info, host)
        own = ctx.get(self._names.protections.table, info.key)
        has_rules = (own and own.digest) or any(route.rules for route in objects)
        return routes if has_rules or [*self._admitted_unlike_waypoint(ctx, info, host)] else ()

    def _admitted_unlike_waypoint(self, ctx: Context, info: ServiceInfo, host: str) -> Iterator[bool]:
        """Yield whether our Pods admit the owner's ingress gateway, where they treat our waypoint otherwise.

        The gateway skips our waypoint and enters a peer's, so the Pods there see that waypoint as the caller.
        """
        if not (info.service.has_waypoint and self._ingresses.of_owner(ctx, info, host)):
            return
        given, waypoints = self._given, self._exports.waypoint_identities(ctx, info)
        for kind, waypoint in product(ctx.find(given.kinds.kinds, info.key), map(parse_spiffe_id, waypoints)):
            policies = given.policies.at(ctx, kind.namespace, kind.policies)
            for port in kind.entry.ports:
                routed = (
                    self._ingresses.of_owner(ctx, info, f"{host}:{to}") for to in (port.service_port, 0)
                )
                for pods in chain.from_iterable(routed):
                    callers = SpiffeId(waypoint.trust_domain, pods.namespace, pods.account), waypoint
                    direct, other = (
                        verdict(policies, Connection(to, None, None, port.target_port)).admitted
                        for to in callers
                    )
                    if direct != other:  # None: it depends on an address
                        yield direct is not False

    def _unguarded_by(self, ctx: Context, peer: str, key: str) -> list[ServiceInfo]:
        """Return the services behind the local waypoint *key* that *peer*'s waypoint would not protect."""
        return [info for info in ctx.find(self._guarded, key) if not self._guards(ctx, peer, info)]

    def _guards(self, ctx: Context, peer: str, info: ServiceInfo) -> bool:
        """Return whether *peer* shares a local service too, and enforces its policies on all ports."""
        key = peer, str(info.object)
        named, imported = ctx.get(self._names.taken_over, key), ctx.get(self._names.offers, key)
        if named is None or named.key != info.key or imported is None:
            return False
        if imported.service.protection.closed_ports or self._pods.are_missing(ctx, imported, info.key):
            return False
        own = ctx.get(self._names.protections.table, info.key)
        return own is None or not own.digest or own.allows_gaps or imported.replaces_waypoint

    def _grants(self, ctx: Context, info: ServiceInfo) -> set[int]:
        """Return the grants that a service's local waypoint needs from a peer: a hash of each identity."""
        identities = self._exports.waypoint_identities(ctx, info)
        return {grant_for(self._settings.cluster_id, identity) for identity in identities}

    def _bindings(self, ctx: Context, key: str, info: ServiceInfo) -> dict[tuple[str, str], ServiceInfo]:
        """Return a local service under each of its waypoints whose own Service is global."""
        if info.source == SERVICE and not info.service.addresses:
            routes, host = self._names.traffic.ingress_routes, info.service.hostname
            if not (sends_ingresses_to_waypoint(info) and ctx.find(routes, host)):
                return {}  # all other callers of a headless Service dial its Pods
        waypoints = self._exports.services_of_waypoints(ctx, info)
        return {(waypoint, key): info for waypoint in waypoints if ctx.get(self._names.names, waypoint)}

    def _check_requests(self, ctx: Context, _key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        checks = self._check_spreading, self._check_aliases, self._check_sessions, self._check_ingresses
        return {key: found for check in checks for key, found in check(ctx, scoped).items()}

    def _check_aliases(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return a warning if peers have our policies, and these refuse our waypoint as a caller."""
        info = scoped.info
        imports = self._names.offers_of(ctx, info.key) if scoped.waypoint and scoped.aliases else ()
        entered = [to for to in imports if to.aliases and to.service.waypoint and to.pairing.is_equal]
        waypoints = self._exports.waypoint_identities(ctx, info) if entered else ()
        if not any(self._names.protections.refuses_waypoint(ctx, info, each) for each in waypoints):
            return {}
        policy = f"a policy in {some_of(to.origin.cluster for to in entered)}"
        path = f"the caller behind our waypoint and the alias {entered[0].aliases[0]}"
        fix = "call the Service by its ordinary or global name"
        return keyed(
            [WaypointProblem.RuleRefusesPeers(info.where, ATTACHED_FIELD, policy, path, fix)], "alias"
        )

    def _check_sessions(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return a warning if a Service has sticky sessions that would break in some peers."""
        info = scoped.info
        rules = self._names.traffic.sticky_rules(ctx, info, info.service.hostname)
        imports = self._names.offers_of(ctx, info.key) if rules else ()
        serving = (to for to in imports if to.service.capacity or to.service.sidecars)
        clusters = [to.origin.cluster for to in serving if self._loses_sessions(ctx, info, to)]
        if not clusters:
            return {}
        own = self._names.traffic.from_owner(ctx, info, rules)
        kind = WaypointProblem.SessionsNotSticky if own else WaypointProblem.ForeignSessionsNotSticky
        return keyed([kind(info.where, ATTACHED_FIELD, str((own or rules)[0]), some_of(clusters))])

    def _check_ingresses(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return a warning if another team's ingress route skips our waypoint, and enters those of peers."""
        info = scoped.info
        routes = self._skipping_routes(ctx, info, info.service.hostname) if scoped.waypoint else ()
        if not routes or self._names.traffic.from_owner(ctx, info, routes):
            return {}
        imports = self._names.offers_of(ctx, info.key)
        clusters = [to.origin.cluster for to in imports if self._may_bypass(ctx, info, to)]
        kind = WaypointProblem.IngressEntersPeerWaypoint
        return keyed(
            [kind(info.where, ATTACHED_FIELD, str(routes[0]), some_of(clusters))] if clusters else []
        )

    def _check_spreading(self, ctx: Context, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return a warning if peers stand by because the local waypoint may not bypass theirs.

        It is a problem only if the owner wants to move calls, or can remove the cause in this cluster.
        """
        info = scoped.info
        imports = self._names.offers_of(ctx, info.key) if scoped.waypoint else ()
        waiting = [to for to in imports if self._waits_for_grant(ctx, info, to, info.service.hostname)]
        if not waiting or not self._grants(ctx, info):
            return {}
        if not self._exports.count_endpoints(ctx, info.key):
            waiting = [to for to in waiting if not self._only_delivers_otherwise(ctx, scoped, to)]
        if not waiting:
            return {}
        if any(self._may_bypass(ctx, info, imported) for imported in waiting):
            return keyed([WaypointProblem.IngressKeepsCallsHere(info.where, ATTACHED_FIELD)])
        policy = ctx.get(self._steering, info.key)
        objects = self._names.traffic.of(ctx, info, info.service.hostname)
        if policy is not None and policy.moves_our_calls:
            field = policy.steering.field
        elif any(rule.leaves_ready_pods or rule.detects_outliers for rule in objects):
            field = ATTACHED_FIELD
        else:
            return {}
        clusters = some_of(imported.origin.cluster for imported in waiting)
        return keyed([WaypointProblem.WaypointDoesNotSpread(info.where, field, clusters)])

    def _only_delivers_otherwise(self, ctx: Context, scoped: ScopedService, imported: Import) -> bool:
        """Return whether a peer's waypoint has our policies, and routes that differ harmlessly.

        Such a peer gives no grant during a fail-over, but does when we have Pods again (owners_rules.py).
        """
        ours, theirs = WaypointRules(ctx, self._names.traffic, scoped), imported.service
        differs = ours.digests != theirs.protection.traffic_digests
        return differs and imported.pairing.is_equal and ours.replace_those_of(theirs)

    def _check_failover_waypoints(self, ctx: Context, key: str, _guarded: object) -> dict[str, Diagnostic]:
        """Return a warning if a peer's waypoint cannot replace the local one, as it lacks some services."""
        waypoint = ctx.get(self._hostnames, key)
        gaps = [
            (imported.origin.cluster, info)
            for imported in self._names.offers_of(ctx, key)
            for info in self._unguarded_by(ctx, imported.origin.peer, key)
        ]
        if waypoint is None or not gaps:
            return {}
        routed = (ctx.get(self._names.routed.table, info.key) for info in ctx.find(self._guarded, key))
        routes = [route for name in routed if name for route in name.routes]
        by_kind = defaultdict(list)
        for cluster, info in gaps:
            kind = WaypointProblem.WaypointHasNoStandIn
            if is_canary(ctx, self._given, routes, info.service.hostname):
                kind = WaypointProblem.CanaryPreventsStandIn
            by_kind[kind].append((cluster, str(info.object)))
        return keyed(
            kind(
                waypoint.where,
                ATTACHED_FIELD,
                some_of({to for to, _ in found}),
                some_of({name for _, name in found}),
            )
            for kind, found in by_kind.items()
        )
