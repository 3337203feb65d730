"""Decides whether the subsets of a hostname may use a peer. If in doubt, they may not."""

from collections.abc import Iterator
from functools import cached_property

from peerd.derive.attachments.routes import Backend, TrafficObject
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context
from peerd.derive.network.inbound import waypoint_pods
from peerd.derive.network.rules import End
from peerd.derive.problems import some_of
from peerd.derive.routing.assignment import NameFacts, PeerAssignment
from peerd.derive.routing.tables import RoutingTables
from peerd.derive.routing.traffic_distribution import localities_of
from peerd.derive.subsets.records import Obstacle, SubsetAddress
from peerd.model.bridge import Way
from peerd.model.keys import CLUSTER, INGRESS_USE_WAYPOINT

_OTHER_PROBLEMS = "see the Service's other problems, in both clusters"


def routes_to_subsets(
    ctx: Context, given: GivenWorkloads, host: str, name: NameFacts
) -> list[tuple[TrafficObject, Backend]]:
    """Return each route of any namespace that leads to one of a hostname's subsets by labels."""
    names, routes = {to.name for to in name.subsets}, given.global_services.traffic.of_ingresses(ctx, host)
    return [
        (route, to) for route in routes for to in route.backends if to.host == host and to.subset in names
    ]


class SubsetObstacles:
    """Judges the peers of one hostname, during one run of a derivation."""

    def __init__(
        self, ctx: Context, given: GivenWorkloads, tables: RoutingTables, key: str, name: NameFacts
    ) -> None:
        self._ctx, self._given, self._tables, self._name = ctx, given, tables, name
        self._host = key.partition("/")[2]
        scoped = ctx.get(given.global_services.scoped, name.service)
        self._own = scoped.info if scoped else ctx.get(given.hostnames.table, key)
        self._routes = routes_to_subsets(ctx, given, self._host, name)

    def routed_subsets(self) -> set[str]:
        """Return the subsets to which the owner's routes send requests. Only these may wake a standby."""
        routes = [route for route, _ in self._routes]
        if self._own:
            routes = self._given.global_services.traffic.from_owner(self._ctx, self._own, routes)
        return {to.subset for route, to in self._routes if to.weight and route in routes}

    def of_peer(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield what keeps all of a peer's Pods out of the subsets, whatever its health and weight are."""
        name, imported, waypoints = self._name, peer.facts.imported, self._tables.routing.waypoints
        is_listed = (peer.is_mirrored and peer.has_room) or not name.is_ordinary
        if not (peer.envoy.is_eligible and is_listed and name.istiod_has_flags and peer.identities):
            yield Obstacle("waypoints and ingress gateways do not call it for this Service", _OTHER_PROBLEMS)
        if not name.is_ordinary and any(subset.area.cluster for subset in name.subsets):
            yield Obstacle(
                "istiod takes all endpoints of a global name for those of this cluster",
                f"remove {CLUSTER} from the subsets, or call the Service by its ordinary name",
            )
        if not peer.is_direct:
            yield from self._of_waypoint(peer)
            yield from self._of_gateway(peer)
        own = self._own if name.serves_locally else None
        if own and waypoints and (cause := waypoints.standby_cause(self._ctx, own, imported, self._host)):
            yield Obstacle(f"it stands by while the Service has a ready Pod here: {cause}", _OTHER_PROBLEMS)

    def only_for(self, peer: PeerAssignment) -> tuple[str, ...]:
        """Return our waypoint's identities if it alone calls subsets, and the others must enter the peer's.

        Envoys use a group's endpoint also for requests to the whole Service, and these must go on working.
        """
        if not peer.facts.imported.service.waypoint or self._own is None or self._route_past_waypoint:
            return ()
        return tuple(sorted(self._tables.exports.waypoint_identities(self._ctx, self._own)))

    def of_network_policies(self, peer: PeerAssignment, address: SubsetAddress) -> Obstacle | None:
        """Return the NetworkPolicies that close the way to a peer through this *address* of our gateway."""
        ctx, ends = self._ctx, self._tables.ends
        if not ends.has_policies(ctx) or (theirs := ctx.get(ends.peers, peer.link)) is None:
            return None
        relays = [relay for relay, _ in ends.gateways(ctx)]
        onward = [drop for relay in relays for to in theirs.gateways for drop in ends.drops(ctx, relay, *to)]
        by_caller = [
            [drop for relay in relays for drop in ends.drops(ctx, caller, relay, address.port)]
            for caller in self._callers
        ]
        if (drop := next((drops[0] for drops in (onward, *by_caller) if drops), None)) is None:
            return None
        return Obstacle(
            f"NetworkPolicy {some_of(str(policy.key) for policy in drop.policies)} drops connections from"
            f" {drop.source.name} to port {drop.port} of {drop.destination.name}",
            "allow the connections for subsets that docs/platform/network-policies.md lists",
            allows_last_resort=not onward and not all(by_caller),
        )

    def _of_waypoint(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield why requests would enter the peer's waypoint, which would choose the Pod again."""
        name, imported = self._name, peer.facts.imported
        if not imported.service.waypoint:
            return
        if (
            not name.has_waypoint
            or not imported.grants_waypoint_of(name.cluster)
            or self._host in imported.aliases
        ):
            yield Obstacle(
                "requests must pass its waypoint, which would choose the version again",
                "give the Service the same waypoint, policies and routes in both clusters, and call no alias",
            )
        elif route := self._route_past_waypoint:
            yield Obstacle(
                f"{route} skips our waypoint, so the peer's would choose the version again",
                f"let the Service's own waypoint choose the subset; for an ingress gateway, label the Service"
                f" {INGRESS_USE_WAYPOINT}=true",
                allows_last_resort=True,  # that route's requests fail with and without the peer
            )

    def _of_gateway(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield why the peer's gateway must stay one ordinary endpoint."""
        name, imported = self._name, peer.facts.imported
        if imported.bridge_of_envoys(behind_our_waypoint=name.has_waypoint) is Way.FROM_SIDECARS:
            yield Obstacle("sidecars share its endpoints for a bridge", "make each version a Service")
        rules = [
            peer.status.splitting_rule,
            *(str(rule) for rule in name.attached_rules if rule.names_network),
        ]
        for subset in name.subsets:
            inside = {
                subset.area.has(to, peer.cluster, imported.origin.network) for to in localities_of(imported)
            }
            if len(inside) > 1 or (subset.area.network and True in inside):
                rules.append(subset.rule)
        for rule in filter(None, rules):
            yield Obstacle(
                f"{rule} names a network, or selects only some localities behind its gateway",
                f"select by {CLUSTER}, or by a locality that covers the whole cluster",
            )
        for subset in name.subsets:
            if subset.is_sticky:
                yield Obstacle(
                    f"{subset.rule} has sticky sessions, which its gateway cannot keep",
                    "remove consistentHash if requests should go there before a fail-over",
                    allows_last_resort=True,
                )

    @cached_property
    def _route_past_waypoint(self) -> TrafficObject | None:
        """A route by which an ingress gateway or another Service's waypoint calls one of the subsets."""
        if (own := self._own) is None:
            return None
        for route, _ in self._routes:
            by_host = self._given.hostnames.by_host
            parents = (info for target in route.targets for info in self._ctx.find(by_host, target.name))
            if any(not set(info.waypoints) <= set(own.waypoints) for info in parents):
                return route
            if route.has_ingress and not own.service.ingress_use_waypoint:
                return route
        return None

    @cached_property
    def _callers(self) -> list[End]:
        """The Service's waypoint, and the ingress gateways that choose among its endpoints themselves."""
        ctx, tables, own = self._ctx, self._tables, self._own
        waypoints = list(waypoint_pods(ctx, tables.ends, tables.exports, own)) if own else []
        if own and waypoints and own.service.ingress_use_waypoint:
            return waypoints
        ingresses = sorted(tables.ingresses.that_route_to(ctx, self._host))
        return waypoints + [
            tables.ends.of_pods(ctx, to.namespace, to.workload, to.labels) for to in ingresses
        ]
