"""Whether our waypoint may pass a peer's, and whether a peer's may stand in for ours (`--mode=addon`).

Our waypoint cannot tell the requests of peers from our own, so two waypoints could send one back and forth.
While we have ready Pods, it therefore calls only peers that let it go straight to theirs (past_waypoints.py).

If the waypoint's own Service is global, ztunnels send the calls of all its services to a peer's waypoint when
ours is down. So we must share each of them with that peer, and its waypoint needs our policies for each.
"""

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.protection import grant_for


class PeerWaypoints:
    """A *key* is the resource name of an ordinary name."""

    def __init__(
        self, engine: Engine, given: GivenNames, exports: Summaries, steering: Collection[str, SteeringPolicy]
    ) -> None:
        self._settings = given.settings
        self._hostnames = given.hostnames.table
        self._names = names = given.global_services
        self._exports = exports
        self._steering = steering
        bindings = engine.derive_many("services of shared waypoints", self._hostnames, self._bindings)
        self._guarded = engine.index("services that a waypoint guards", bindings, lambda key, _info: key[:1])
        restricted = engine.filter(
            "restricted imports", (names.imports,), lambda to: to.service.protection.restricted
        )
        self.diagnostics = (
            engine.derive_many("waypoints that would relay", restricted, self._check_relays),
            engine.derive_many("waypoints without a stand-in", self._guarded, self._check_stand_ins),
            engine.derive_many("waypoints that do not spread", names.scoped, self._check_spreading),
            engine.derive_many("sessions that are not sticky", names.scoped, self._check_sessions),
        )

    def standby_cause(self, ctx: Context, info: ServiceInfo, imported: Import) -> str:
        """Return why a peer may get calls only while the local Service *info* has no ready Pod, or "".

        The result is a clause for the Service's status.
        """
        if self._would_relay(ctx, info, imported):
            return (
                "it restricts who may call it (export-to), and our waypoint would relay other clusters' calls"
            )
        if self._loses_sessions(ctx, info, imported):
            rule = self._names.traffic.that_is_sticky(ctx, info.object.namespace, info.service.hostname)
            return f"{rule} has sticky sessions"
        if not self._waits_for_grant(ctx, info, imported):
            return ""
        if imported.service.protection.restricted:
            return "it restricts who may call it (export-to), so our waypoint may not pass its waypoint"
        if self._may_pass(ctx, info, imported):
            return "an ingress gateway skips our waypoint, and would enter the peer's"
        return "our waypoint may not pass its waypoint"

    def loses_policy(self, ctx: Context, imported: Import, key: str) -> bool:
        """Return whether calls to the import would skip a policy. Here, *key* may be any of its names."""
        return self._has_outdated_grant(ctx, imported) or bool(
            self._unguarded_by(ctx, imported.origin.peer, key) or self._relaying_parents(ctx, imported)
        )

    def services_of_waypoints(self, ctx: Context, info: ServiceInfo) -> list[str]:
        """Return the keys of the Services of the waypoints of *info*."""
        return [key for to in waypoints_of(info) for key in self._exports.waypoint_services(ctx, to)]

    def _waits_for_grant(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        if not info.service.has_waypoint or not imported.service.waypoint:
            return False
        return not self._may_pass(ctx, info, imported) or self._is_skipped_by_ingress(ctx, info)

    def _would_relay(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether the waypoint of *info* could send a third cluster's requests past `export-to`."""
        if not imported.service.protection.restricted or not info.service.has_waypoint:
            return False
        export = ctx.get(self._exports.table, str(info.object))
        if export is None:
            return False
        audience = export.audience or ctx.get(self._exports.audiences.importers, ONLY)
        return audience is None or not set(audience.names) <= {imported.origin.cluster}

    def _relaying_parents(self, ctx: Context, imported: Import) -> list[ServiceInfo]:
        """Return our services whose routes would do that. Peers call them only while a Pod is ready."""
        service = imported.service
        if not service.protection.restricted or service.protection.enforced.allows_gaps:
            return []
        parents = (
            each.info for each in self._names.pairs.parents(ctx, (service.local_host, *service.aliases))
        )
        return [
            info
            for info in parents
            if self._would_relay(ctx, info, imported) and self._exports.count_endpoints(ctx, info.key)
        ]

    def _check_relays(self, ctx: Context, key: tuple[str, str], imported: Import) -> dict[str, Diagnostic]:
        relays, scoped = self._relaying_parents(ctx, imported), ctx.get(self._names.scoped, key[1])
        if scoped and not imported.service.waypoint and self._would_relay(ctx, scoped.info, imported):
            relays.append(scoped.info)
        about = ATTACHED_FIELD, key[1], imported.origin.cluster
        return keyed(
            (WaypointProblem.WaypointWouldRelay(info.where, *about) for info in relays), " ".join(key)
        )

    def _loses_sessions(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether our Envoys hash over the peer's gateway, and nobody hashes over its Pods."""
        rule = self._names.traffic.that_is_sticky(ctx, info.object.namespace, info.service.hostname)
        if rule is None or imported.is_direct:
            return False
        told, ours = imported.service.protection, self._rules(ctx, info)
        has_our_rule = ours is not None and ours.has_settings_of(told.traffic_digests)
        return not has_our_rule or not self._grants(ctx, info).isdisjoint(told.grants)

    def _rules(self, ctx: Context, info: ServiceInfo) -> WaypointRules | None:
        scoped = ctx.get(self._names.scoped, str(info.object))
        return None if scoped is None else WaypointRules(ctx, self._names.traffic, scoped)

    def _may_pass(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        told, needed = imported.service.protection, self._grants(ctx, info)
        return (
            self._settings.sends_digests
            and not told.restricted
            and bool(needed)
            and needed.issubset(told.grants)
            and imported.pairing.is_equal
            and (ours := self._rules(ctx, info)) is not None
            and ours.include(told.traffic_digests)
        )

    def _has_outdated_grant(self, ctx: Context, imported: Import) -> bool:
        """Return whether the peer still lets our waypoint pass, although that has other policies now."""
        told = imported.service.protection
        scoped = ctx.get(self._names.scoped, imported.service.resource_name) if told.grants else None
        if scoped is None or not told.waypoint_digest or imported.pairing.is_equal:
            return False
        return not self._grants(ctx, scoped.info).isdisjoint(told.grants)

    def _is_skipped_by_ingress(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether an ingress gateway goes past policies or routes of our waypoint.

        It has the same endpoints as the waypoint, but no grant. So a peer would treat its requests otherwise.
        """
        host = info.service.hostname
        if info.service.ingress_use_waypoint or not ctx.get(self._names.traffic.behind_ingress, host):
            return False
        objects = self._names.traffic.of(ctx, info, host)
        own = ctx.get(self._names.protections.table, info.key)
        return bool(own and own.digest) or any(route.rules for route in objects)

    def _unguarded_by(self, ctx: Context, peer: str, key: str) -> list[ServiceInfo]:
        """Return the services that keep *peer* from serving the waypoint's own Service *key*."""
        return [info for info in ctx.find(self._guarded, key) if not self._guards(ctx, peer, info)]

    def _guards(self, ctx: Context, peer: str, info: ServiceInfo) -> bool:
        key = peer, str(info.object)
        shared, imported = ctx.get(self._names.taken_over, key), ctx.get(self._names.imports, key)
        if shared is None or shared.key != info.key or imported is None:
            return False
        if imported.service.protection.closed_ports:
            return False
        own = ctx.get(self._names.protections.table, info.key)
        return own is None or not own.digest or own.allows_gaps or imported.replaces_waypoint

    def _grants(self, ctx: Context, info: ServiceInfo) -> set[int]:
        identities = self._exports.waypoint_identities(ctx, info)
        return {grant_for(self._settings.cluster_id, identity) for identity in identities}

    def _bindings(self, ctx: Context, key: str, info: ServiceInfo) -> dict[tuple[str, str], ServiceInfo]:
        if info.source == SERVICE and not info.service.addresses:
            return {}  # the callers of a headless Service dial its Pods
        waypoints = self.services_of_waypoints(ctx, info)
        return {(waypoint, key): info for waypoint in waypoints if ctx.get(self._names.names, waypoint)}

    def _check_sessions(self, ctx: Context, _key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        info = scoped.info
        rule = self._names.traffic.that_is_sticky(ctx, info.object.namespace, info.service.hostname)
        imports = self._names.imports_of(ctx, info.key) if rule else ()
        serving = (to for to in imports if to.service.capacity or to.service.sidecars)
        clusters = [to.origin.cluster for to in serving if self._loses_sessions(ctx, info, to)]
        if not clusters:
            return {}
        return keyed(
            [WaypointProblem.SessionsNotSticky(info.where, ATTACHED_FIELD, str(rule), some_of(clusters))]
        )

    def _check_spreading(self, ctx: Context, _key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """A peer that stands by is a problem only if the owner wants to move calls, or can mend it here."""
        info = scoped.info
        imports = self._names.imports_of(ctx, info.key) if scoped.waypoint else ()
        waiting = [imported for imported in imports if self._waits_for_grant(ctx, info, imported)]
        if not waiting or not self._grants(ctx, info):
            return {}
        if any(self._may_pass(ctx, info, imported) for imported in waiting):
            return keyed([WaypointProblem.IngressKeepsCallsHere(info.where, ATTACHED_FIELD)])
        policy = ctx.get(self._steering, info.key)
        objects = self._names.traffic.of(ctx, info, info.service.hostname)
        if policy is not None and policy.binds_us and (policy.steering.weights or policy.steering.min_ready):
            field = policy.steering.field
        elif any(rule.leaves_ready_pods for rule in objects):
            field = ATTACHED_FIELD
        else:
            return {}
        clusters = some_of(imported.origin.cluster for imported in waiting)
        return keyed([WaypointProblem.WaypointDoesNotSpread(info.where, field, clusters)])

    def _check_stand_ins(self, ctx: Context, key: str, _guarded: object) -> dict[str, Diagnostic]:
        waypoint = ctx.get(self._hostnames, key)
        gaps = [
            (imported.origin.cluster, str(info.object))
            for imported in self._names.imports_of(ctx, key)
            for info in self._unguarded_by(ctx, imported.origin.peer, key)
        ]
        if waypoint is None or not gaps:
            return {}
        clusters, services = (some_of(set(column)) for column in zip(*gaps, strict=True))
        return keyed(
            [WaypointProblem.WaypointHasNoStandIn(waypoint.where, ATTACHED_FIELD, clusters, services)]
        )
