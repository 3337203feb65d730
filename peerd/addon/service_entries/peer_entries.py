"""Makes one endpoint for each peer of a global name that Envoys call, in mode addon.

istiod gives a ServiceEntry no endpoints of a mirror, so these become WorkloadEntries. While another peer
serves the hostname too, a WorkloadEntry is in a network whose gateway leaves the mirror when the peer fails.
The WorkloadEntry then stays as it is, so a fail-over needs no write. Behind a local hop, not even the gateway
changes.
"""

from collections.abc import Sequence
from itertools import takewhile

from msgspec.structs import astuple, replace

from peerd.addon.mirrors.endpoint_groups import Spread
from peerd.addon.mirrors.networks import private_network, switched_network
from peerd.addon.mirrors.synthetic_pods import locality_via_waypoint
from peerd.addon.routing.assignment import EntryAssignment, LoadAssignment, PeerAssignment
from peerd.addon.subsets.records import SubsetAssignment
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.address import Locality, ServicePorts, Workload
from peerd.model.routing import Health
from peerd.routing.remote_endpoints import remote_ports, remote_uid, remote_workloads
from peerd.routing.traffic_distribution import main_locality, pods_by_locality

# An import, its WorkloadEntry, and whether requests pass the peer's routes. The whole PeerAssignment would
# cause needless work, because its weight changes with every other peer.
_PeerEntry = tuple[Import, EntryAssignment, bool]


class PeerGatewayEndpoints:
    """Derives the addressless Workloads through which Envoys reach the peers' gateways by a global name.

    `table` has them by uid. *switched_off* has the clusters whose gateway has left the mirror, and *spreads*
    says how often Envoys must list a gateway to spread their requests over the Pods behind it.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        assignments: Collection[str, LoadAssignment],
        switched_off: Collection[str, bool],
        spreads: Collection[tuple[str, str], Spread],
        *,
        subsets: Collection[str, SubsetAssignment],
    ) -> None:
        self._ports = given.global_services.ports
        self._gateways, self._sources = given.gateways, given.global_services.accepted.newest_sources
        self._switched_off = switched_off
        self._spreads = spreads
        peers = engine.derive_many(
            "peers with an entry",
            assignments,
            lambda ctx, key, to: _peers_with_entry(key, to, ctx.same(subsets)),
            joined=(subsets,),
        )
        self.table = engine.derive_many("entries of peers", peers, self._gateway_workloads)

    def _gateway_workloads(self, ctx: Context, of: tuple[str, str], peer: _PeerEntry) -> dict[str, Workload]:
        """Return the addressless Workloads, by uid, that stand for one peer's endpoints of one global name.

        Their network leads Envoys to the peer's gateway. There is none if the peer has the weight 0, usually
        one, and up to three if requests are spread. *of* is the hostname's resource name and the link.
        """
        key, (imported, entry, passes_peer_routes) = of[0], peer
        if (name := ctx.get(self._ports, key)) is None:
            return {}
        origin, weight, is_switched = imported.origin, entry.weight, entry.is_switched
        is_off = is_switched and ctx.get(self._switched_off, origin.cluster) is not None
        if is_off and weight:
            is_switched = False  # no healthier peer takes the calls of this name
        elif is_off or not entry.is_selected:
            weight = entry.weight_if_healthy  # no call uses the entry, so it need not follow the health
        elif is_switched and weight != entry.weight_if_healthy and self._has_returned(ctx, imported):
            weight = entry.weight_if_healthy  # the gateway is back, and the name only waits for its turn
        uid = self._uid(ctx, imported, key)
        places = pods_by_locality(imported)
        locality = _common_locality([place for place, _ in places]) if entry.keeps_locality else Locality()
        workload = Workload(
            uid=uid,
            name=uid,
            namespace=imported.service.namespace,
            network=switched_network(origin.cluster) if is_switched else private_network(origin.cluster),
            cluster_id=origin.cluster,
            services=(ServicePorts(key, remote_ports(imported.service.ports, name.ports)),),
            locality=locality_via_waypoint(locality) if passes_peer_routes else locality,
            capacity=weight,
        )
        spread = ctx.get(self._spreads, (key, origin.cluster))
        if not weight or spread is None:
            return {uid: workload} if weight else {}
        if entry.keeps_locality and not spread.keeps_zone:
            locality = main_locality(places)
        return {each.uid: each for each in _with_spread_endpoints(workload, spread, locality)}

    def _has_returned(self, ctx: Context, imported: Import) -> bool:
        """Return whether a peer is healthy again, and this import does not know that yet."""
        known = imported.origin
        if known.gateway_health is known.service_health is Health.GOOD:
            return False
        source = ctx.get(self._sources, known.peer)
        newest = source.origin_of(imported.service.resource_name) if source else known
        return newest.gateway_health is newest.service_health is Health.GOOD

    def _uid(self, ctx: Context, imported: Import, key: str) -> str:
        """Return the uid for a peer's Workload of the hostname *key*. It determines the WorkloadEntry's name.

        If possible, it is that of the import's first remote Workload, which names the stored entries. With
        another name, the deletion of an old entry could overtake the creation of the new one.
        """
        gateways = self._gateways.for_calls(ctx, imported.origin.peer, imported.origin.network)
        usual = remote_workloads(imported, gateways[:1], (), own_network="") if key == imported.key else {}
        return next(iter(usual), "") or remote_uid(imported, key)


def _with_spread_endpoints(plain: Workload, spread: Spread, locality: Locality) -> list[Workload]:
    """Return *plain* changed so that Envoys list its gateway as many times as *spread* says.

    Each listing gets its own connections, so requests reach more of the peer's Pods. If *spread* asks for a
    fallback, the result also has a Workload that lists the gateway once.
    """
    groups = spread.groups(plain.cluster_id, plain.network, locality, plain.weight)
    has_fallback = spread.has_fallback and spread.endpoints > 1
    workloads = [replace(plain, locality=spread.fallback_locality(locality))] if has_fallback else []
    for suffix, group in zip(("", ".renewed"), groups, strict=False):
        # A deletion overtakes a write that waits for its object's rate limit. If a reconnect last moved an
        # entry to the new subzone, Envoys would meanwhile return to the old one. So each has its own entry.
        uid = plain.uid + (group.suffix if has_fallback else suffix)
        network, place, weight = group
        workloads.append(replace(plain, uid=uid, name=uid, network=network, locality=place, capacity=weight))
    return workloads


def _peers_with_entry(
    key: str, assignment: LoadAssignment, subsets: SubsetAssignment | None
) -> dict[tuple[str, str], _PeerEntry]:
    """Return the peers in *assignment* that need a WorkloadEntry, by the hostname's key and the link.

    An entry has only the weight that the groups of *subsets* leave to it.
    """
    rests = {to.peer.link: to.rest for to in subsets.peers} if subsets else {}

    def with_rest(peer: PeerAssignment, entry: EntryAssignment) -> EntryAssignment:
        is_divided = peer.link in rests and entry.is_selected and not peer.hop.balances
        return replace(entry, weight=rests[peer.link]) if is_divided else entry

    return {
        (key, to.link): (to.facts.imported, with_rest(to, to.envoy.entry), to.envoy.passes_peer_routes)
        for to in assignment.peers
        if to.envoy.entry
    }


def _common_locality(localities: Sequence[Locality]) -> Locality:
    """Return the longest prefix of region, zone and subzone that all *localities* share."""
    levels = zip(*map(astuple, localities), strict=True)
    return Locality(*(values[0] for values in takewhile(lambda values: len(set(values)) == 1, levels)))
