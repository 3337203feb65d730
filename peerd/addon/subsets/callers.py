"""Finds the waypoints and ingress gateways that choose among a hostname's endpoints, if any policy exists."""

from peerd.addon.routing.tables import IstiodTables
from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.network.inbound import waypoint_pods
from peerd.derive.network.rules import End

_Use = tuple[TrafficObject, tuple[End, ...]]  # a route, and the Envoys that run it


class SubsetCallers:
    """A group's endpoint is one of the whole Service too, so routes without a subset count as well."""

    def __init__(self, engine: Engine, given: GivenWorkloads, tables: IstiodTables) -> None:
        self._tables, self._names = tables, given.global_services
        guarded = engine.filter(
            "local services with a waypoint", (given.hostnames.table,), lambda to: to.service.has_waypoint
        )
        of_waypoints = engine.derive_many("routes with their waypoints", guarded, self._of_waypoint)
        of_ingresses = engine.derive(
            "routes with their gateways", self._names.traffic.objects, self._of_ingress
        )
        self._waypoints = engine.index("calling waypoints by host", of_waypoints, _called_hosts)
        self._ingresses = engine.index("calling gateways by host", of_ingresses, _called_hosts)

    def of(self, ctx: Context, host: str, own: ServiceInfo | None, *, only_owners: bool) -> list[End]:
        """Return the callers of *host*, a name of the local service *own*, or those by its owner's routes."""
        tables, uses = self._tables, ctx.find(self._waypoints, host)
        waypoints = waypoint_pods(ctx, tables.ends, tables.exports, own) if own else []
        if not (own and waypoints and own.service.ingress_use_waypoint):
            uses += ctx.find(self._ingresses, host)
        if own and only_owners:
            routes = set(self._names.traffic.from_owner(ctx, own, [route for route, _ in uses]))
            uses = tuple(use for use in uses if use[0] in routes)
        return list(dict.fromkeys((*waypoints, *(end for _, ends in uses for end in ends))))

    def _of_waypoint(self, ctx: Context, key: str, info: ServiceInfo) -> dict[tuple[str, str], _Use]:
        """Return the routes for all names of a service, each with the Pods of its waypoint."""
        tables, names = self._tables, self._names
        if not tables.ends.has_policies(ctx):
            return {}
        scoped = ctx.get(names.scoped, str(info.object))
        hosts = dict.fromkeys((info.service.hostname, *(scoped.hosts if scoped else ())))
        routes = [to for host in hosts for to in names.traffic.with_delegates(ctx, info, host) if to.rules]
        pods = tuple(waypoint_pods(ctx, tables.ends, tables.exports, info)) if routes else ()
        return {(key, str(route)): (route, pods) for route in routes}

    def _of_ingress(self, ctx: Context, _key: str, route: TrafficObject) -> _Use | None:
        ends = self._tables.ends
        if not route.gateways or not ends.has_policies(ctx):
            return None
        running = sorted(self._tables.ingresses.that_run(ctx, route.gateways))
        return route, tuple(ends.of_pods(ctx, to.namespace, to.workload, to.labels) for to in running)


def _called_hosts(_key: object, use: _Use) -> list[str]:
    return sorted({*use[0].mirrors, *(to.host for to in use[0].backends if to.weight)})
