"""Decides whether the subsets of a hostname may use a peer. If in doubt, they may not."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from peerd.addon.routing.assignment import MESH_LOCALITY_RULE, NameFacts, PeerAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.subsets.callers import SubsetCallers
from peerd.addon.subsets.egress import SubsetEgress
from peerd.addon.subsets.records import Obstacle, PeerMembers, SubsetAddress, WaypointWay
from peerd.derive.attachments.routes import Backend, TrafficObject
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context
from peerd.derive.network.openings import Opening, find_openings
from peerd.derive.network.rules import Drop, End
from peerd.derive.problems import some_of
from peerd.limits import MIRROR_PODS, NETWORK_POLICY_DROPS
from peerd.model.bridge import Way
from peerd.model.gateway_config import SubsetWay
from peerd.model.keys import CLUSTER, INGRESS_USE_WAYPOINT
from peerd.routing.traffic_distribution import localities_of

_OTHER_PROBLEMS = "see the Service's other problems, in both clusters"
_ROUTE_AT_WAYPOINT = (
    "move the route to subsets to the Service's own waypoint. For an ingress gateway, then label the Service"
    f" {INGRESS_USE_WAYPOINT}=true; with that label, Istio ignores the gateway's subset"
)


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
        self,
        ctx: Context,
        given: GivenWorkloads,
        tables: IstiodTables,
        key: str,
        name: NameFacts,
        *,
        callers: SubsetCallers,
        egress: SubsetEgress,
    ) -> None:
        self._callers, self._egress = callers, egress
        self.named = [subset for subset in name.subsets if subset.is_named]
        self._ctx, self._given, self._tables, self._name = ctx, given, tables, name
        self._host = key.partition("/")[2]
        scoped = ctx.get(given.global_services.scoped, name.service)
        self._own = scoped.info if scoped else ctx.get(given.hostnames.table, key)
        self._routes = routes_to_subsets(ctx, given, self._host, name)

    def routed_subsets(self) -> set[str]:
        """Return the subsets to which the owner's routes send requests. Only these may wake a standby."""
        routes = self._from_owner([route for route, _ in self._routes])
        return {to.subset for route, to in self._routes if to.weight and route in routes}

    def of_peer(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield what keeps all of a peer's Pods out of the subsets, whatever its health and weight are."""
        name, imported, waypoints = self._name, peer.facts.imported, self._tables.routing.waypoints
        is_listed = (peer.is_mirrored and peer.has_room) or not name.is_ordinary
        if not (peer.envoy.is_eligible and is_listed and name.istiod_has_flags and peer.identities):
            yield Obstacle("waypoints and ingress gateways do not call it for this Service", _OTHER_PROBLEMS)
        if not peer.envoy.has_room_for_subsets:
            yield Obstacle(
                f"its mirror has reached the limit {MIRROR_PODS.name}",
                "share fewer Services or versions there",
            )
        if not name.is_ordinary and any(subset.area.cluster for subset in self.named):
            yield Obstacle(
                "istiod takes all endpoints of a global name for those of this cluster",
                f"remove {CLUSTER} from the subsets, or call the Service by its ordinary name",
            )
        if not peer.is_direct:
            yield from self._of_waypoint(peer)
            yield from self._of_gateway(peer)
        for danger in (to for to in peer.call_share.keeping_out if to.stops_subsets):
            yield Obstacle(
                f"it stands by, because {danger.cause}",
                f"that ends when {danger.end}",
                allows_last_resort=not self._from_owner(self._plain_ingress_routes()),
                ends_in_failover=True,
            )
        own = self._own if name.serves_locally else None
        if own and (cause := waypoints.standby_cause(self._ctx, own, imported, self._host)):
            yield Obstacle(
                f"it stands by while the Service has a ready Pod here: {cause}",
                _OTHER_PROBLEMS,
                allows_last_resort=waypoints.may_serve_subset(self._ctx, own, imported, self._host)
                and not self._needs_whole_service_here(),
                ends_in_failover=True,
            )

    def skipping_routes(self, peer: PeerAssignment) -> list[TrafficObject]:
        """Return the routes to subsets whose requests have no grant to pass the peer's waypoint."""
        routes = dict.fromkeys(route for route, _ in self._routes if peer.facts.imported.service.waypoint)
        return list(filter(self._skips_waypoint, routes))

    def waypoint_way(self, peer: PeerAssignment) -> WaypointWay:
        """Return the way that a peer announces for our Envoys without a grant (waypoints/subset_ways.py)."""
        name, imported = self._name, peer.facts.imported
        ways, is_alias = imported.service.protection.subset_ways, self._host in imported.aliases
        for_all = not name.has_waypoint or not imported.grants_waypoint_of(name.cluster) or is_alias
        if not imported.service.waypoint or not (for_all or self.skipping_routes(peer)):
            return WaypointWay()
        if ways is None or is_alias:
            return WaypointWay(None, for_all)
        if ways.past_waypoint:
            return WaypointWay(SubsetWay.PODS, for_all)
        routed = set(ways.by_route)
        missing = frozenset(port for port in peer.envoy_ports if f"{self._host}:{port}" not in routed)
        owners = self._from_owner([route for route, _ in self._routes])
        # A global name's endpoint has all ports, and so has one that our waypoint uses by its grant.
        needs_all = not name.is_ordinary if for_all else bool(self._plain_ingress_routes())
        needed = missing if needs_all else {to.port for route, to in self._routes if route in owners}
        if missing == peer.envoy_ports or missing & needed:
            return WaypointWay(None, for_all)
        return WaypointWay(SubsetWay.WAYPOINT, for_all, missing if for_all else frozenset())

    def only_for(self, peer: PeerAssignment) -> tuple[str, ...]:
        """Return our waypoint's identities, if all other callers must enter the peer's waypoint.

        Envoys use a group's endpoint also for requests to the whole Service, and these must go on working.
        If other callers want subsets, they ask for the group too, unless the peer would then refuse those.
        """
        if not peer.facts.imported.service.waypoint or self._own is None:
            return ()
        if self.skipping_routes(peer) and (self.waypoint_way(peer).way or not self._plain_ingress_routes()):
            return ()
        return tuple(sorted(self._tables.exports.waypoint_identities(self._ctx, self._own)))

    def needed_openings(self, peers: Iterable[PeerMembers]) -> tuple[Opening, ...]:
        """Return the NetworkPolicies that keep a caller of any team from the groups that Envoys get."""
        ways = [(each.peer, to.address) for each in peers for to in each.members if to.address and to.weight]
        if not ways or not self._tables.ends.has_policies(self._ctx):
            return ()
        callers = self._callers.of(self._ctx, self._host, self._own, only_owners=False)
        by_caller = (next(filter(None, (self._drops(to, *way) for way in ways)), ()) for to in callers)
        drops = (drop for each in by_caller for drop in each)
        return tuple(find_openings(islice(drops, NETWORK_POLICY_DROPS.value)))

    def of_network_policies(self, peer: PeerAssignment, address: SubsetAddress) -> Obstacle | None:
        """Return the NetworkPolicies that close the way to a peer through this *address* of our gateway."""
        ctx, ends = self._ctx, self._tables.ends
        if not ends.has_policies(ctx) or (theirs := ctx.get(ends.peers, peer.link)) is None:
            return None
        relays = [relay for relay, _ in ends.gateways(ctx)]
        onward = [drop for relay in relays for to in theirs.gateways for drop in ends.drops(ctx, relay, *to)]
        # Another team's policy must not move the owner's subsets, and its route must fail nobody's calls.
        is_owners = bool(self._from_owner([route for route, _ in self._routes]))
        callers = self._callers.of(ctx, self._host, self._own, only_owners=is_owners)
        by_caller = [self._drops(caller, peer, address) for caller in callers]
        if not (drops := next(filter(None, (onward, *by_caller)), None)):
            return None
        drop = drops[0]
        return Obstacle(
            f"NetworkPolicy {some_of(str(policy.key) for policy in drop.policies)} drops connections from"
            f" {drop.source.name} to port {drop.port} of {drop.destination.name}",
            "allow the connections for subsets that docs/platform/network-policies.md lists",
            allows_last_resort=not onward and not all(by_caller),
            manifest=find_openings(drops)[0].manifest,
        )

    def _of_waypoint(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield why the peer's waypoint keeps the subsets out, or makes the peer their last resort."""
        found = self.waypoint_way(peer)
        if found.for_all:
            cause = "no equal waypoint of ours may pass its waypoint"
            remedy = "give the Service the same waypoint, policies and routes in both clusters"
        elif found.way is not SubsetWay.PODS and (routes := self._from_owner(self.skipping_routes(peer))):
            cause, remedy = f"{routes[0]} skips our waypoint, and must enter the peer's", _ROUTE_AT_WAYPOINT
        else:
            return
        if found.way:
            yield Obstacle(f"{cause}, so it is only a last resort", remedy, allows_last_resort=True)
        else:
            yield Obstacle(
                f"{cause}, which would choose the version again, and announces no route to subsets",
                "give the peer's waypoint a route to subsets with ready Pods, for this name and its ports."
                " The name must be no alias",
                # A route that skips our waypoint then fails either way.
                allows_last_resort=not found.for_all and not self._plain_ingress_routes(),
            )

    def _of_gateway(self, peer: PeerAssignment) -> Iterator[Obstacle]:
        """Yield why the peer's gateway must stay one ordinary endpoint."""
        name, imported = self._name, peer.facts.imported
        if imported.bridge_of_envoys(behind_our_waypoint=name.has_waypoint) is Way.FROM_SIDECARS:
            yield Obstacle(
                "sidecars share its endpoints for a bridge", "turn the bridge off", allows_last_resort=True
            )
        network = imported.origin.network
        naming = (str(rule) for rule in name.attached_rules if _names_network(rule, network))
        splitting = {peer.status.splitting_rule} & {
            MESH_LOCALITY_RULE,
            *map(str, self._from_owner(name.traffic_rules)),
        }
        for rule in (*splitting, *naming):
            yield _by_place(rule, allows_last_resort=True)  # that rule needs the ordinary endpoint
        for subset in self.named:
            inside = {subset.area.has(place, peer.cluster, network) for place in localities_of(imported)}
            if len(inside) > 1 or subset.area.network == network:
                yield _by_place(subset.rule, allows_last_resort=False)
            if subset.is_sticky:
                yield Obstacle(
                    f"{subset.rule} has sticky sessions, which its gateway cannot keep",
                    "remove consistentHash if requests should go there before a fail-over",
                    allows_last_resort=True,
                )

    def _from_owner(self, routes: Sequence[TrafficObject]) -> Sequence[TrafficObject]:
        """Return those *routes* that may move the requests of all callers (decision D107)."""
        traffic = self._given.global_services.traffic
        return traffic.from_owner(self._ctx, self._own, routes) if self._own else routes

    def _needs_whole_service_here(self) -> bool:
        """Return whether the owner's requests without a subset must avoid each endpoint of a standby."""
        is_sticky = any(to.is_sticky and not to.subset for to in self._name.requests.policies)
        return is_sticky or bool(self._from_owner(self._plain_ingress_routes()))

    def _plain_ingress_routes(self) -> list[TrafficObject]:
        """Return the ingress routes that skip our waypoint to call the Service without such a subset."""
        routes = self._ctx.find(self._given.global_services.traffic.ingress_routes, self._host)
        backends = ((route, to) for route in filter(self._skips_waypoint, routes) for to in route.backends)
        return [route for route, to in backends if to.host == self._host and (route, to) not in self._routes]

    def _skips_waypoint(self, route: TrafficObject) -> bool:
        """Return whether an ingress gateway or another Service's waypoint chooses a *route*'s endpoints."""
        if (own := self._own) is None:
            return False
        by_host = self._given.hostnames.by_host
        targets = *route.targets, *route.root_targets
        parents = (info for target in targets for info in self._ctx.find(by_host, target.name))
        by_ingress = route.has_ingress and not own.service.ingress_use_waypoint
        return by_ingress or any(not set(info.waypoints) <= set(own.waypoints) for info in parents)

    def _drops(self, caller: End, peer: PeerAssignment, address: SubsetAddress) -> list[Drop]:
        """Return what keeps a *caller* from an *address* of our gateway, or makes the gateway refuse it."""
        ctx, ends = self._ctx, self._tables.ends
        drops = [
            drop for relay, _ in ends.gateways(ctx) for drop in ends.drops(ctx, caller, relay, address.port)
        ]
        return drops + self._egress.drops(ctx, caller, peer.link)


def _names_network(rule: TrafficObject, network: str) -> bool:
    """Return whether a rule has a subset for this *network*, or prefers some network by its name."""
    selected = {area.network for area in rule.areas if area.network}
    return network in selected if selected else rule.names_network


def _by_place(rule: str, *, allows_last_resort: bool) -> Obstacle:
    return Obstacle(
        f"{rule} names a network, or selects only some localities behind its gateway",
        f"select by {CLUSTER}, or by a locality that covers the whole cluster",
        allows_last_resort,
    )
