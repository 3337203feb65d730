"""Decides where our gateway leads a tunnel for a subset, if its caller has no grant to pass our waypoint.

A waypoint knows nothing of the caller's subset. So the tunnel enters it only if our own route chooses a
version there. It goes past a waypoint that has no rule for the service. In any other case it is refused.
"""

from collections.abc import Container, Iterable, Iterator, Sequence

from peerd.derive.attachments.route_effects import Tree
from peerd.derive.attachments.routes import TrafficObject, full_host
from peerd.derive.attachments.waypoint_rules import WaypointRules
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.targets import WAYPOINT_CLASS
from peerd.model.address import AppProtocol, Workload
from peerd.model.federation import FederatedPort, FederatedService
from peerd.model.pod_groups import SubsetWays
from peerd.model.route_outline import RouteOutline, routes_replace

_SECTIONS = {AppProtocol.TCP: ("tcp",), AppProtocol.TLS: ("tcp", "tls"), AppProtocol.UNKNOWN: ("http", "tcp")}


class OwnSubsetWays:
    """Judges one exported service with a waypoint at a time."""

    def __init__(self, engine: Engine, given: GivenWorkloads, exports: Summaries) -> None:
        self._given, self._exports, self._names = given, exports, given.global_services
        # One Pod may belong to hundreds of services, and changes with each new one.
        self._guarded_pods = engine.memo("whether a Pod has a service with policies", self._is_guarded)

    def skips_no_policy(self, ctx: Context, info: ServiceInfo, pods: Iterable[Workload]) -> bool:
        """Return whether no waypoint has a policy for these *pods* of a service.

        A tunnel to a Pod can name any of its ports, so its other services count too. A waypoint of another
        class may have policies that peerd cannot see.
        """
        given, protections = self._given, self._names.protections
        gateways = [ctx.get(given.inputs.gateways, str(each)) for each in info.waypoints]
        if {to and to.spec.gateway_class_name for to in gateways} != {WAYPOINT_CLASS}:
            return False
        is_foreign = given.ownership.has_foreign_waypoint(ctx, info)
        if is_foreign or protections.policies.skipped_waypoints(ctx, info):
            return False
        is_guarded = self._has_policies(ctx, info.key)
        return not is_guarded and not any(ctx.ask(self._guarded_pods, pod.uid) for pod in pods)

    def _is_guarded(self, ctx: Context, uid: str) -> bool:
        whole = filter(None, (ctx.get(table, uid) for table in self._given.workloads))
        return any(self._has_policies(ctx, entry.service) for pod in whole for entry in pod.services)

    def _has_policies(self, ctx: Context, key: str) -> bool:
        own = ctx.get(self._names.protections.table, key)
        return own is not None and bool(own.digest)

    def of(
        self, ctx: Context, scoped: ScopedService, export: FederatedService, *, may_pass: bool
    ) -> SubsetWays:
        """Return the ways. *may_pass* says that our gateway reaches the Pods, and would skip no policy."""
        outline = WaypointRules(ctx, self._names.traffic, scoped).outline
        if may_pass and routes_replace(RouteOutline(), outline, tuple(to.number for to in export.ports)):
            return SubsetWays(past_waypoint=True)
        if not outline.rules or self._exports.is_waypoint_down(ctx, scoped.info):
            return SubsetWays()
        return SubsetWays(by_route=tuple(sorted(self._routed_authorities(ctx, scoped, export))))

    def _routed_authorities(
        self, ctx: Context, scoped: ScopedService, export: FederatedService
    ) -> Iterator[str]:
        """Yield each `<host>:<port>` whose route leads to a subset by labels that has a ready Pod here."""
        info, groups = scoped.info, self._exports.groups
        kinds = [dict(labels) for labels, _ in ctx.get(groups.kinds, export.resource_name) or ()]
        ready = {
            (host, subset.name)
            for host in scoped.hosts
            for subset in groups.subsets.of(ctx, export.namespace, host, info)
            if any(map(subset.selects, kinds))
        }
        for host in export.open_hosts() if ready else ():
            routes = [to for to in self._names.traffic.of(ctx, info, host) if to.rules]
            for port in export.open_ports():
                if any(self._chooses(ctx, info, route, port, ready) for route in routes):
                    yield f"{host}:{port.number}"

    def _chooses(
        self,
        ctx: Context,
        info: ServiceInfo,
        route: TrafficObject,
        port: FederatedPort,
        subsets: Container[tuple[str, str]],
    ) -> bool:
        """Return whether our waypoints use a *route* on a *port*, and it leads to one of *subsets*."""
        homes = {each.namespace for each in info.waypoints}
        if route.kind != "VirtualService" or {route.namespace} not in ({info.object.namespace}, homes):
            return False
        sections = _SECTIONS.get(port.app_protocol, ("http",))
        rules = self._rules(ctx, route.key, homes, sections, port.number)
        for to in [rule["delegate"] for _, rule in rules if "delegate" in rule]:
            key = f"{to.get('namespace') or route.namespace}/{to.get('name')}"
            rules += self._rules(ctx, key, {route.namespace}, ("http",), port.number)
        return any(
            (full_host(to["host"], namespace, self._given.settings.domain), to.get("subset", "")) in subsets
            for namespace, rule in rules
            for to in _destinations(rule.get("route", ()))
        )

    def _rules(
        self, ctx: Context, key: str, readers: set[str], sections: Sequence[str], port: int
    ) -> list[tuple[str, Tree]]:
        """Return a VirtualService's rules for waypoints, each with its namespace, if all *readers* see it."""
        found = ctx.get(self._given.inputs.attached, f"VirtualService/{key}")
        namespace = key.partition("/")[0]
        spec = found.spec if found else {}
        exported = {namespace if to == "." else to for to in spec.get("exportTo") or ["*"]}
        if "*" not in exported and not readers <= exported:
            return []
        rules = next(filter(None, map(spec.get, sections)), ())
        return [
            (namespace, to) for to in rules if any(_applies(each, port) for each in to.get("match") or [{}])
        ]


def _applies(match: Tree, port: int) -> bool:
    """Return whether a waypoint uses a VirtualService's *match* on a *port*."""
    by_source = match.get("sourceLabels") or match.get("sourceNamespace")
    return (
        match.get("port", 0) in {0, port} and "mesh" in (match.get("gateways") or ["mesh"]) and not by_source
    )


def _destinations(shares: Sequence[Tree]) -> list[Tree]:
    """Return the destinations of a rule that get requests."""
    return [share["destination"] for share in shares if share.get("weight") or len(shares) == 1]
