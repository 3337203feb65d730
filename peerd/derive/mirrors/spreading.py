"""Spreads the requests of waypoints and ingress gateways over the Pods behind a peer's gateway.

Envoy keeps its connections to an endpoint open, and the gateway chooses a Pod once for each connection. With
the gateway as one endpoint, one Pod would get all requests. So Envoys get it many times, on different ports.
They still dial 15008, because istiod overrides the port; peerd/app/port_override.py checks that it does.

For example, west has six Pods of `reviews`. Its mirror gets a network whose gateway lists 32 ports, and one
more Pod in that network. When west's Pods change, this Pod gets another subzone. Envoy then opens new
connections, and closes each old one after its requests.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from msgspec.structs import replace
from xxhash import xxh32_hexdigest

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import TrafficObject, distributed_to
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.mirrors.networks import SpreadNetwork, network_of_envoys, private_network, switched_network
from peerd.derive.problems import keyed, some_of
from peerd.derive.routing.assignment import MESH_LOCALITY_RULE, LoadAssignment, NameFacts, PeerAssignment
from peerd.limits import SPREAD_ENDPOINTS, SPREAD_ENDPOINTS_TOTAL
from peerd.model.address import Locality
from peerd.model.bridge import Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record

_ENDPOINTS_FOR_EACH_POD = 4  # each gateway worker has its own round robin, so one would spread unevenly


class Spread(Record, frozen=True):
    """How many endpoints Envoys get for one peer's gateway and one hostname, and in which locality."""

    endpoints: int  # a power of two
    generation: str  # when it changes, Envoys reconnect
    keeps_zone: bool  # a rule selects zones
    has_fallback: bool  # the gateway's plain endpoint stays, in case istiod lacks the others for a moment

    def network(self, cluster: str, plain: str) -> str:
        """Return the network whose Gateway repeats that of the network *plain* `endpoints` times."""
        return SpreadNetwork(cluster, plain, self.endpoints).name if self.endpoints > 1 else plain

    def locality(self, locality: Locality) -> Locality:
        """Return the locality of the gateway's endpoints: the region, and the generation as the subzone.

        It usually has no zone, because the gateway chooses among all zones. With one of them, callers there
        would prefer the whole peer.
        """
        return Locality(
            locality.region, locality.zone if self.keeps_zone else "", f"gateway-{self.generation}"
        )

    def fallback_locality(self, locality: Locality) -> Locality:
        """Return the locality of the gateway's single fallback endpoint.

        It sorts last, so Envoy drops that endpoint as a duplicate while it has the others.
        """
        return replace(self.locality(locality), subzone="plain")


class _SpreadSettings(Record, frozen=True):
    """What istiod, the mesh configuration and DestinationRules say about one hostname."""

    istiod_has_answered: bool
    obstacle: str  # why each peer gets only one endpoint
    owners_rules: list[TrafficObject]  # only these turn spreading off, because any tenant can write others
    selects_zones: bool
    distributes: bool
    detects_outliers: bool
    owner: str  # the object that reports a problem; empty if a DestinationRule spreads the requests


class _SpreadDemand(Record, frozen=True):
    """How many gateway endpoints Envoys need for one peer and hostname, before the total limit applies."""

    spread: Spread
    is_failover: bool  # peers get all requests. Such names have a limit of their own
    most: int  # the endpoints that it needs at any weight. A peer's health does not change this
    most_at_failover: int
    least: int  # with fewer endpoints, one Envoy worker cannot reach all Pods
    ports: int
    networks: tuple[str, ...]
    prefers_locality: bool
    obstacle: str  # why it gets only one endpoint
    owner: str


class Spreading:
    """Derives how many endpoints Envoys get for each peer's gateway, within the limits.

    `table` has a `Spread` by hostname and cluster. `networks` has the Istio networks that these may use.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        called_by_envoys: Collection[str, bool],
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._given, self._called_by_envoys = given, called_by_envoys
        demands = engine.derive_many(
            "demands for gateway endpoints", assignments, self._demands, joined=(called_by_envoys,)
        )
        counts = engine.aggregate(
            "counts of demands", (demands,), lambda _key, to: [((to.is_failover, to.most, to.ports), 1)]
        )
        sizes = engine.derive("sizes of demands", counts, lambda _ctx, key, total: (*key[1:], total.amount))
        all_sizes = engine.index("sizes of demands by kind", sizes, lambda key, _size: key[:1])
        self._cap = engine.derive("cap on gateway endpoints", all_sizes, _cap)
        granted = engine.derive("granted gateway endpoints", demands, self._within_limit)
        self.table = engine.derive("spreads", granted, _spread)
        networks = engine.derive("networks of demands", demands, _networks)
        self.networks = engine.distinct("networks that spread", (networks,), lambda networks: networks)
        short = engine.derive("peers with too few endpoints", granted, _shortage)
        by_name = engine.index("names with too few endpoints", short, lambda key, _shortage: key[:1])
        self.diagnostics = engine.derive_many("requests that do not spread", by_name, _report)

    def _demands(
        self, ctx: Context, key: str, assignment: LoadAssignment
    ) -> dict[tuple[str, str], _SpreadDemand]:
        """Return how many gateway endpoints each peer needs for one hostname, if an Envoy may call it."""
        name, host = assignment.name, key.partition("/")[2]
        peers = [peer for peer in assignment.peers if _envoys_call_gateway(name, peer)]
        if not peers or not ctx.same(self._called_by_envoys):
            return {}
        settings = self._settings(ctx, name, host)
        targets = {peer.link: (peer.ready_pods, _generation([peer])) for peer in peers}
        # The local hop chooses the cluster again, so each of its endpoints may lead to any of these peers.
        if by_hop := [peer for peer in peers if peer.facts.uses_hop and not peer.hop.bypass_reason]:
            of_all = (
                max(to.ready_pods for to in by_hop),
                _generation(by_hop, [peer.weight for peer in by_hop]),
            )
            targets |= {peer.link: of_all for peer in by_hop}
        return {(key, to.cluster): _demand(name, settings, to, *targets[to.link]) for to in peers}

    def _settings(self, ctx: Context, name: NameFacts, host: str) -> _SpreadSettings:
        """Collect the settings of istiod, the mesh and DestinationRules that affect spreading for *host*."""
        traffic, mesh = self._given.global_services.traffic, self._given.mesh.of(ctx).config
        namespace = name.service.partition("/")[0]
        by_wildcard = traffic.that_chooses_cluster(ctx, namespace, host)
        rules = [*name.traffic_rules, *traffic.of_ingresses(ctx, host), *filter(None, [by_wildcard])]
        of_mesh = distributed_to(mesh.locality_lb_setting)
        override = ctx.get(self._given.inputs.port_override, ONLY)
        obstacle = override.obstacle if override else ""
        if mesh.locality_lb_setting.names_network:
            obstacle = f"{MESH_LOCALITY_RULE} names a network"
        return _SpreadSettings(
            istiod_has_answered=override is not None,
            obstacle=obstacle,
            owners_rules=[rule for rule in rules if name.is_from_owner(rule, mesh.root_namespace)],
            selects_zones=any(area.zone for area in (*of_mesh, *(to for rule in rules for to in rule.areas))),
            distributes=bool(of_mesh) or any(rule.distributes for rule in rules),
            detects_outliers=any(rule.detects_outliers for rule in rules),
            owner="" if traffic.renews_connections(ctx, namespace, host) else self._owner(ctx, name),
        )

    def _owner(self, ctx: Context, name: NameFacts) -> str:
        """Return where to report a problem: on the Service, or on its Namespace if only peers have it."""
        has_service = ctx.get(self._given.inputs.services, name.service) is not None
        return f"Service/{name.service}" if has_service else f"Namespace/{name.service.partition('/')[0]}"

    def _within_limit(self, ctx: Context, _key: tuple[str, str], demand: _SpreadDemand) -> _SpreadDemand:
        """Return *demand* with its number of endpoints cut to its share of the limit for all hostnames."""
        cap = _for_each_port(ctx.get(self._cap, demand.is_failover) or 1, demand.ports)
        spread = replace(demand.spread, endpoints=min(cap, demand.spread.endpoints))
        return replace(demand, spread=spread, most=min(cap, demand.most))


def _demand(
    name: NameFacts, settings: _SpreadSettings, peer: PeerAssignment, pods: int, generation: str
) -> _SpreadDemand:
    """Compute how many gateway endpoints Envoys need to spread requests over so many *pods* of a peer.

    It is one for each Pod while local Pods serve too, four after a fail-over, and one in all if there is an
    obstacle.
    """
    if not settings.istiod_has_answered or not _needs_spreading(peer, settings.owners_rules):
        pods = 1
    obstacle = settings.obstacle or _obstacle(name, peer, settings.owners_rules)
    is_failover = not name.serves_locally or (name.plan is not None and not name.plan.parts.get(name.cluster))
    at_failover = 1 if obstacle or pods < 2 else _power_of_two(_ENDPOINTS_FOR_EACH_POD * pods)
    most = at_failover if is_failover else min(at_failover, _power_of_two(pods))
    if most == 1 or (peer.envoy.entry and not peer.envoy.entry.is_selected):
        generation = str(int(peer.envoy.passes_peer_routes))  # new connections would spread nothing
    endpoints = _endpoints_for_weight(name, peer, most)
    return _SpreadDemand(
        spread=Spread(endpoints, generation, settings.selects_zones, not settings.distributes),
        is_failover=is_failover,
        most=most,
        most_at_failover=at_failover,
        least=pods if is_failover or obstacle or _shares_with_local_pods(name) else 1,
        ports=len(peer.facts.imported.service.ports),
        networks=_plain_networks(peer),
        prefers_locality=settings.detects_outliers and not peer.status.splitting_rule,
        obstacle=obstacle,
        owner=settings.owner,
    )


def _envoys_call_gateway(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether Envoys get this peer's gateway as an endpoint of the hostname."""
    is_listed = peer.is_mirrored if name.is_ordinary else peer.envoy.entry is not None
    return is_listed and peer.envoy.is_eligible and not peer.is_direct


def _needs_spreading(peer: PeerAssignment, rules: Iterable[TrafficObject]) -> bool:
    """Return whether Envoys need several endpoints for this peer's Service.

    They need none for TCP, or for sticky sessions that the peer's waypoint spreads by their hash.
    """
    service = peer.facts.imported.service
    return service.may_serve_http and not (service.waypoint and any(rule.is_sticky for rule in rules))


def _obstacle(name: NameFacts, peer: PeerAssignment, rules: Sequence[TrafficObject]) -> str:
    """Return why Envoys must get the peer's gateway as one endpoint in its usual network, or ""."""
    if peer.facts.imported.bridge_of_envoys(behind_our_waypoint=name.has_waypoint) is Way.FROM_SIDECARS:
        return "sidecars use the same endpoints for a bridge"  # they would really dial each port
    if peer.status.splitting_rule in {*map(str, rules), MESH_LOCALITY_RULE}:
        return f"{peer.status.splitting_rule} selects only some of the zones there"
    return next((f"{rule} names a network" for rule in rules if rule.names_network), "")


def _endpoints_for_weight(name: NameFacts, peer: PeerAssignment, most: int) -> int:
    """Return the number of gateway endpoints: *most*, but about the peer's weight while local Pods serve too.

    Envoy's least-request balancer prefers idle endpoints, so many light ones would get more than their share.
    """
    return min(most, _power_of_two(peer.weight)) if peer.weight and _shares_with_local_pods(name) else most


def _shares_with_local_pods(name: NameFacts) -> bool:
    """Return whether ready local Pods and peers get the hostname's requests at the same priority."""
    return bool(name.local_endpoints) and name.serves_locally and not name.preference.scopes


def _plain_networks(peer: PeerAssignment) -> tuple[str, ...]:
    """Return the Istio networks in which Envoys may see the peer's gateway without spreading."""
    if peer.envoy.entry:
        return private_network(peer.cluster), switched_network(peer.cluster)
    return (network_of_envoys(peer),)


def _generation(peers: Iterable[PeerAssignment], weights: Sequence[int] = ()) -> str:
    """Return a hash of the peers' endpoints. When it changes, Envoys must reconnect to reach the new Pods.

    An older peer sends no digest of its endpoints, so the number of Pods counts too.
    """
    states = [
        (to.facts.imported.service.endpoints_digest, to.ready_pods, to.envoy.passes_peer_routes)
        for to in peers
    ]
    return xxh32_hexdigest(repr((states, weights)).encode())


def _power_of_two(wanted: int) -> int:
    """Round a number of endpoints up to a power of two, within the limit for one peer.

    istiod multiplies all weights by a common multiple of these numbers.
    """
    return min(SPREAD_ENDPOINTS.value, 1 << (wanted - 1).bit_length())


def _cap(_ctx: Context, _is_failover: object, sizes: Sequence[tuple[int, int, int]]) -> int:
    """Return the most endpoints that one peer gets for all ports of one name, so that all fit the limit.

    Each of *sizes* has the endpoints that a port needs, the number of ports, and how often that occurs.
    """

    def added(cap: int) -> int:
        """Return the total number of gateway endpoints that spreading adds under this *cap*."""
        granted = ((min(most, _for_each_port(cap, ports)), ports * times) for most, ports, times in sizes)
        return sum(endpoints * ports for endpoints, ports in granted if endpoints > 1)

    cap = 1 << SPREAD_ENDPOINTS_TOTAL.value.bit_length()
    while added(cap) > SPREAD_ENDPOINTS_TOTAL.value:
        cap //= 2
    return cap


def _for_each_port(cap: int, ports: int) -> int:
    """Divide *cap* among the ports, and round down to a power of two."""
    return max(1, cap >> (ports - 1).bit_length())


def _spread(_ctx: Context, _key: tuple[str, str], demand: _SpreadDemand) -> Spread | None:
    """Return the demand's `Spread`, or None if one plain endpoint for the gateway is enough."""
    return demand.spread if demand.most > 1 or demand.prefers_locality else None


def _networks(_ctx: Context, key: tuple[str, str], demand: _SpreadDemand) -> tuple[SpreadNetwork, ...]:
    """Return the Istio networks that a demand may use: one for each power of two up to its largest size.

    They exist in advance, because a new one would cost istiod a full push at a fail-over.
    """
    sizes = [1 << power for power in range(1, demand.most_at_failover.bit_length())]
    return tuple(SpreadNetwork(key[1], plain, size) for plain in demand.networks for size in sizes)


def _shortage(_ctx: Context, key: tuple[str, str], demand: _SpreadDemand) -> tuple[str, str, str] | None:
    """Return the object to report on, the cluster and the cause, if a peer has more Pods than endpoints."""
    if demand.most >= demand.least or not demand.owner:
        return None
    limit = SPREAD_ENDPOINTS if demand.most == SPREAD_ENDPOINTS.value else SPREAD_ENDPOINTS_TOTAL
    cause = f"the limit {limit.name} leaves Envoys fewer endpoints than there are Pods"
    return demand.owner, key[1], demand.obstacle or cause


def _report(_ctx: Context, key: str, shortages: Sequence[tuple[str, str, str]]) -> dict[str, Diagnostic]:
    """Return the warning that Envoys' requests for a hostname may reach only a few Pods of some peers."""
    owners, clusters, causes = zip(*shortages, strict=True)
    host = key.partition("/")[2]
    facts = host, some_of(clusters), min(causes)
    return keyed([AddonProblem.RequestsDoNotSpread(owners[0], ATTACHED_FIELD, *facts)], f"spreading {host}")


def main_locality(weights: Iterable[tuple[Locality, int]]) -> Locality:
    """Return the first locality of the region with the most weight, so that one Pod does not move a peer."""
    regions, first = Counter[str](), dict[str, Locality]()
    for locality, weight in sorted(weights, key=lambda pair: pair[0].path):
        regions[locality.region] += weight
        first.setdefault(locality.region, locality)
    return first[regions.most_common(1)[0][0]] if regions else Locality()
