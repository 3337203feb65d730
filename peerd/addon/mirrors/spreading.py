"""Spreads the requests of waypoints and ingress gateways over the Pods behind a peer's gateway.

Envoy keeps its connections to an endpoint open, and the gateway chooses a Pod once for each connection. With
the gateway as one endpoint, one Pod would get all requests. So Envoys get it many times, on different ports.
They still dial 15008, because istiod overrides the port; peerd/app/port_override.py checks that it does.

For example, west has six Pods of `reviews`, and gets all requests. Its mirror has one more Pod, in a network
whose gateway lists ten ports. For a seventh Pod, the network with 12 ports takes its place. The first
ten are the same, so Envoy keeps these endpoints with their connections.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace
from xxhash import xxh32_hexdigest

from peerd.addon.mirrors.endpoint_groups import Spread, network_size
from peerd.addon.mirrors.networks import SpreadNetwork, network_of_envoys, private_network, switched_network
from peerd.addon.mirrors.spread_budget import cap_for
from peerd.addon.routing.assignment import MESH_LOCALITY_RULE, LoadAssignment, NameFacts, PeerAssignment
from peerd.addon.subsets.records import SubsetAssignment, spread_key
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import TrafficObject, distributed_to
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.problems import keyed, some_of
from peerd.limits import SPREAD_ENDPOINTS, SPREAD_ENDPOINTS_TOTAL, SPREAD_PEERS
from peerd.model.bridge import Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RECONNECT_PARTS
from peerd.model.keys import SPREAD_REQUESTS
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record
from peerd.model.routing import OWN_GATEWAY

_MOST_SPARE_ENDPOINTS = 10
_NETWORKS_AT_ONCE = 16


class _SpreadSettings(Record, frozen=True):
    """What istiod, the mesh configuration and DestinationRules say about one hostname."""

    istiod_has_answered: bool
    annotation: str  # `spread-requests` of our Service or Namespace, or empty
    obstacle: str  # why each peer gets only one endpoint
    owners_rules: list[TrafficObject]  # only these turn spreading off, because any tenant can write others
    selects_zones: bool
    distributes: bool
    detects_outliers: bool
    owner: str  # the object that reports a problem; empty if a DestinationRule spreads the requests


class _Behind(NamedTuple):
    """What the endpoints of one gateway lead to."""

    pods: int
    generation: str
    renewed_parts: int


class _SpreadDemand(Record, frozen=True):
    """How many gateway endpoints Envoys need for one peer and hostname, before the total limit applies."""

    spread: Spread
    needed: int  # the endpoints that it would get without an obstacle or a limit
    at_failover: int  # the limit counts these, so that a fail-over takes no endpoint from another name
    ports: int
    networks: tuple[str, ...]
    needs_subzone: bool  # even a single endpoint gets peerd's locality, for reconnects or outlier detection
    obstacle: str  # why it gets only one endpoint
    owner: str
    keeps_connections: bool
    gateway: str  # to which Envoys connect: the link or OWN_GATEWAY. Empty while they lack the endpoints


class Spreading:
    """Derives how many endpoints Envoys get for each peer's gateway, within the limits.

    `table` has a `Spread` by hostname and cluster, and by `spread_key` for each group of a subset.
    `networks` has the Istio networks that these may use, and `pools` is for `Commit.envoy_pools`.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        called_by_envoys: Collection[str, bool],
        assignments: Collection[str, LoadAssignment],
        subsets: Collection[str, SubsetAssignment],
        *,
        facts: Collection[str, NameFacts],
    ) -> None:
        self._given, self._called_by_envoys = given, called_by_envoys
        # The settings have their own table, so that a peer's failure does not read the rules again.
        self._settings = engine.derive(
            "settings for spreading", facts, self._read_settings, joined=(called_by_envoys,)
        )
        joined = called_by_envoys, self._settings
        of_peers = engine.derive_many(
            "demands for gateway endpoints", assignments, self._demands, joined=joined
        )
        of_groups = engine.derive_many("demands of groups", subsets, self._demands_of_groups, joined=joined)
        demands = engine.union("all demands for gateway endpoints", of_peers, of_groups)
        counts = engine.aggregate(
            "counts of demands", (demands,), lambda _key, to: [((to.at_failover, to.ports), 1)]
        )
        sizes = engine.derive("sizes of demands", counts, lambda _ctx, key, total: (*key, total.amount))
        all_sizes = engine.index("sizes of all demands", sizes, lambda _key, _size: (ONLY,))
        self._cap = engine.derive("cap on gateway endpoints", all_sizes, lambda _c, _k, to: cap_for(to))
        links = engine.aggregate("number of links", (given.gateways.remote,), lambda _key, _link: [(ONLY, 1)])
        self._has_many_links = engine.derive(
            "too many links for all sizes",
            links,
            lambda _c, _k, total: total.amount > SPREAD_PEERS.value or None,
        )
        granted = engine.derive("granted gateway endpoints", demands, self._within_limits)
        self.table = engine.derive("spreads", granted, self._spread, joined=(given.inputs.renewed_parts,))
        self.pools = engine.derive(
            "pools of Envoys", demands, lambda _c, _k, to: (to.keeps_connections and to.gateway) or None
        )
        largest = engine.derive("largest networks of demands", granted, _largest_networks)
        distinct = engine.distinct("largest networks that spread", (largest,), lambda networks: networks)
        smaller = engine.derive("networks up to the largest", distinct, self._networks_up_to)
        self.networks = engine.distinct("networks that spread", (smaller,), lambda networks: networks)
        short = engine.derive("peers with too few endpoints", granted, _shortage)
        by_name = engine.index("names with too few endpoints", short, lambda key, _shortage: key[:1])
        self.diagnostics = engine.derive_many("requests that do not spread", by_name, _report)

    def _demands(
        self, ctx: Context, key: str, assignment: LoadAssignment
    ) -> dict[tuple[str, str], _SpreadDemand]:
        """Return how many gateway endpoints each peer needs for one hostname, if an Envoy may call it."""
        name, settings = assignment.name, ctx.same(self._settings)
        peers = [peer for peer in assignment.peers if _envoys_call_gateway(name, peer)]
        if not peers or settings is None or not ctx.same(self._called_by_envoys):
            return {}
        behind = {peer.link: _behind([peer]) for peer in peers}
        # The local hop chooses the cluster again, so each of its endpoints may lead to any of these peers.
        if by_hop := [peer for peer in peers if peer.facts.uses_hop and not peer.hop.bypass_reason]:
            behind |= dict.fromkeys((peer.link for peer in by_hop), _behind(by_hop))
        return {(key, peer.cluster): _demand(name, settings, peer, behind[peer.link]) for peer in peers}

    def _demands_of_groups(
        self, ctx: Context, key: str, subsets: SubsetAssignment
    ) -> dict[tuple[str, str], _SpreadDemand]:
        """Return the demand of each group with an address, as if it were a Service."""
        name, demands = subsets.whole.name, {}
        if (settings := ctx.same(self._settings)) is None:
            return {}
        selects_zones = settings.selects_zones or any(subset.area.zone for subset in name.subsets)
        settings = replace(settings, selects_zones=selects_zones, owner="")
        for each in subsets.peers:
            behind, cluster = _behind([each.peer]), each.peer.cluster
            behind = behind._replace(generation=behind.generation + (each.waypoint.way or ""))
            for member in each.members:
                if member.address is not None:
                    alone = replace(name, serves_locally=False, local_endpoints=())
                    group = name if member.has_local_equal else alone
                    peer = replace(each.peer, weight=member.weight).with_envoy(entry=None)
                    demand = _demand(group, settings, peer, behind._replace(pods=member.pods))
                    networks = (member.address.network(cluster),)
                    demand = replace(demand, networks=networks, gateway=OWN_GATEWAY if member.weight else "")
                    demands[spread_key(key, cluster, member.address)] = demand
        return demands

    def _read_settings(self, ctx: Context, key: str, name: NameFacts) -> _SpreadSettings | None:
        """Collect the settings of istiod, the mesh and DestinationRules that affect a name's spreading."""
        if not name.subsets and not ctx.same(self._called_by_envoys):
            return None
        traffic, mesh = self._given.global_services.traffic, self._given.mesh.of(ctx).config
        namespace, host = name.service.partition("/")[0], key.partition("/")[2]
        by_wildcard = traffic.that_chooses_cluster(ctx, namespace, host)
        rules = [*name.traffic_rules, *traffic.of_ingresses(ctx, host), *filter(None, [by_wildcard])]
        of_mesh = distributed_to(mesh.locality_lb_setting)
        inputs = self._given.inputs
        service, override = ctx.get(inputs.services, name.service), ctx.get(inputs.port_override, ONLY)
        owner = f"Namespace/{namespace}" if service is None else f"Service/{name.service}"
        obstacle = override.obstacle if override else ""
        if mesh.locality_lb_setting.names_network:
            obstacle = f"{MESH_LOCALITY_RULE} names a network"
        return _SpreadSettings(
            istiod_has_answered=override is not None,
            annotation=SPREAD_REQUESTS.read(
                service.metadata if service else None, ctx.get(inputs.namespaces, namespace)
            ),
            obstacle=obstacle,
            owners_rules=[rule for rule in rules if name.is_from_owner(rule, mesh.root_namespace)],
            selects_zones=any(area.zone for area in (*of_mesh, *(to for rule in rules for to in rule.areas))),
            distributes=bool(of_mesh) or any(rule.distributes for rule in rules),
            detects_outliers=any(rule.detects_outliers for rule in rules),
            owner="" if traffic.replaces_connections(ctx, namespace, host) else owner,
        )

    def _within_limits(self, ctx: Context, _key: tuple[str, str], demand: _SpreadDemand) -> _SpreadDemand:
        """Return *demand* with its number of endpoints adjusted to the limits for all hostnames and peers."""
        cap = ctx.get(self._cap, ONLY)
        most = cap.allows(demand.at_failover, demand.ports) if cap else demand.at_failover
        endpoints = min(demand.spread.endpoints, most)
        rounds_up = ctx.get(self._has_many_links, ONLY) is not None
        return replace(demand, spread=replace(demand.spread, endpoints=endpoints, rounds_up=rounds_up))

    def _spread(self, ctx: Context, _key: tuple[str, str], demand: _SpreadDemand) -> Spread | None:
        """Return the demand's `Spread` with our own reconnects, or None if the plain endpoint is enough."""
        spread, ours = demand.spread, ctx.same(self._given.inputs.renewed_parts)
        if ours and demand.gateway:
            spread = replace(spread, own_parts=ours)
        if demand.at_failover > 1 or demand.needs_subzone:
            return spread
        is_reconnected = demand.keeps_connections and (spread.renewed_parts or spread.own_parts)
        return replace(spread, keeps_zone=True, only_reconnects=True) if is_reconnected else None

    def _networks_up_to(
        self, ctx: Context, _key: object, largest: SpreadNetwork
    ) -> tuple[SpreadNetwork, ...]:
        """Return a network of each size up to the *largest*."""
        rounds_up = ctx.get(self._has_many_links, ONLY) is not None
        sizes = {
            network_size(endpoints, rounds_up=rounds_up) for endpoints in range(2, largest.endpoints + 1)
        }
        return tuple(replace(largest, endpoints=size) for size in sorted(sizes))


def _demand(
    name: NameFacts, settings: _SpreadSettings, peer: PeerAssignment, behind: _Behind
) -> _SpreadDemand:
    """Compute how many gateway endpoints Envoys need to spread requests over the Pods of a peer.

    It is one for each Pod, and some spare ones while peers get all requests. Beside local Pods, it is at most
    the peer's weight: Envoy prefers idle endpoints, so many light ones would get more than their share.
    """
    service = peer.facts.imported.service
    keeps_connections = settings.istiod_has_answered and service.may_serve_http
    needed = at_failover = 1
    if keeps_connections and behind.pods > 1 and _wants_spreading(peer, settings):
        needed = at_failover = behind.pods + _spare_endpoints(behind.pods)
        if _counts_local_pods(name):
            needed = (
                min(behind.pods, peer.weight)
                if peer.weight and name.local_endpoints and not name.preference.scopes
                else behind.pods
            )
    obstacle = settings.obstacle or _obstacle(name, peer, settings.owners_rules)
    most = 1 if obstacle else SPREAD_ENDPOINTS.value
    # No request uses such a WorkloadEntry, so a reconnect would only cost writes.
    is_unused = peer.envoy.entry is not None and not peer.envoy.entry.is_selected
    generation, renewed_parts = ("0", 0) if is_unused else (behind.generation, behind.renewed_parts)
    has_priorities = any(to.locality and to.locality.failover_priority for to in name.requests.policies)
    return _SpreadDemand(
        spread=Spread(
            min(needed, most),
            generation,
            renewed_parts,
            keeps_zone=settings.selects_zones,
            has_fallback=not settings.distributes,
            weighs_localities=settings.distributes or has_priorities or name.preference.levels > 1,
        ),
        needed=needed,
        at_failover=min(at_failover, most),
        ports=len(service.ports) or 1,
        networks=_plain_networks(peer),
        needs_subzone=(keeps_connections or settings.detects_outliers) and not peer.status.splitting_rule,
        obstacle=obstacle,
        owner=settings.owner,
        keeps_connections=keeps_connections,
        gateway="" if is_unused else _first_gateway(peer),
    )


def _first_gateway(peer: PeerAssignment) -> str:
    """Return the gateway to which Envoys connect for a peer, or "" while they have no endpoint of it."""
    if peer.facts.uses_hop and not peer.hop.bypass_reason:
        return OWN_GATEWAY
    has_weight = peer.envoy.entry.weight if peer.envoy.entry else peer.envoy.weight
    return peer.link if has_weight else ""


def _spare_endpoints(pods: int) -> int:
    """Return how many extra endpoints a peer with two or more *pods* gets.

    The gateway's replicas do not know each other's choices, so without spare connections some Pods get none.
    Each takes memory in every ingress gateway, so small Services get a little less than one for each Pod.
    """
    return min(max(1, pods - 2), _MOST_SPARE_ENDPOINTS)


def _envoys_call_gateway(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether Envoys get this peer's gateway as an endpoint of the hostname."""
    is_listed = peer.is_mirrored if name.is_ordinary else peer.envoy.entry is not None
    return is_listed and peer.envoy.is_eligible and not peer.is_direct


def _wants_spreading(peer: PeerAssignment, settings: _SpreadSettings) -> bool:
    """Return False if an annotation turns spreading off, or the peer's waypoint spreads sticky sessions."""
    service = peer.facts.imported.service
    is_off = settings.annotation == "false" if settings.annotation else service.no_spreading
    return not is_off and not (service.waypoint and any(rule.is_sticky for rule in settings.owners_rules))


def _obstacle(name: NameFacts, peer: PeerAssignment, rules: Sequence[TrafficObject]) -> str:
    """Return why Envoys must get the peer's gateway as one endpoint in its usual network, or ""."""
    if peer.facts.imported.bridge_of_envoys(behind_our_waypoint=name.has_waypoint) is Way.FROM_SIDECARS:
        return "sidecars use the same endpoints for a bridge"  # they would really dial each port
    if peer.status.splitting_rule in {*map(str, rules), MESH_LOCALITY_RULE}:
        return f"{peer.status.splitting_rule} selects only some of the zones there"
    return next((f"{rule} names a network" for rule in rules if rule.names_network), "")


def _counts_local_pods(name: NameFacts) -> bool:
    """Return whether our Pods get requests of the hostname, or would if their waypoint were ready.

    Otherwise a busy waypoint would replace a mirrored Pod of each Service, and do so again on its return.
    """
    has_pods = name.serves_locally or bool(name.local_endpoints)
    return has_pods and (name.plan is None or bool(name.plan.parts.get(name.cluster)))


def _plain_networks(peer: PeerAssignment) -> tuple[str, ...]:
    """Return the Istio networks in which Envoys may see the peer's gateway without spreading."""
    if peer.envoy.entry:
        return private_network(peer.cluster), switched_network(peer.cluster)
    return (network_of_envoys(peer),)


def _behind(peers: Sequence[PeerAssignment]) -> _Behind:
    """Return what a gateway leads to: one of the *peers*, or all that the local hop chooses among.

    Envoys must replace all connections when requests take another way, or the hop's shares change.
    """
    services = [to.facts.imported.service for to in peers]
    zeros = [0] * len(peers)  # any change of the hash's input would replace all connections in an upgrade
    ways = [to.envoy.passes_peer_routes for to in peers]
    shares = (
        [to.weight and (to.call_share.share, to.call_share.part) for to in peers] if len(peers) > 1 else []
    )
    return _Behind(
        pods=max(to.ready_pods for to in peers),
        generation=xxh32_hexdigest(repr((zeros, ways, shares)).encode()),
        renewed_parts=_sum_of_counts([service.renewed_parts for service in services]),
    )


def _sum_of_counts(counts: Sequence[int]) -> int:
    """Return a count that each step of *counts* changes by one. The sums 5, 6 and 7 become 3, 2 and 1."""
    parts = sum(counts) % (2 * RECONNECT_PARTS)
    return min(parts, 2 * RECONNECT_PARTS - parts)


def _largest_networks(
    _ctx: Context, key: tuple[str, str], demand: _SpreadDemand
) -> tuple[SpreadNetwork, ...] | None:
    """Return the largest Istio networks that a demand may soon use.

    They exist in advance, because a new network costs istiod a full push.
    """
    size = min(SPREAD_ENDPOINTS.value, (demand.at_failover // _NETWORKS_AT_ONCE + 1) * _NETWORKS_AT_ONCE)
    networks = tuple(SpreadNetwork(key[1], plain, size) for plain in demand.networks)
    return networks if demand.at_failover > 1 else None


def _shortage(_ctx: Context, key: tuple[str, str], demand: _SpreadDemand) -> tuple[str, str, str] | None:
    """Return the object to report on, the cluster and the cause, if a peer has too few endpoints."""
    endpoints = demand.spread.endpoints
    if endpoints >= demand.needed or not demand.owner:
        return None
    limit = SPREAD_ENDPOINTS if endpoints == SPREAD_ENDPOINTS.value else SPREAD_ENDPOINTS_TOTAL
    return demand.owner, key[1], demand.obstacle or f"the limit {limit.name} leaves Envoys too few endpoints"


def _report(_ctx: Context, key: str, shortages: Sequence[tuple[str, str, str]]) -> dict[str, Diagnostic]:
    """Return the warning that Envoys' requests for a hostname may reach only a few Pods of some peers."""
    owners, clusters, causes = zip(*shortages, strict=True)
    host = key.partition("/")[2]
    facts = host, some_of(clusters), min(causes)
    return keyed([AddonProblem.RequestsDoNotSpread(owners[0], ATTACHED_FIELD, *facts)], f"spreading {host}")
