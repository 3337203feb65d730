"""One endpoint for each peer of a global name, if an Envoy can call it (`--mode=addon`).

istiod gives a ServiceEntry no endpoints of a mirror, so these become WorkloadEntries. While another peer has
the name too, an entry is in a network whose gateway leaves the mirror when the peer fails. The entry then
stays as it is, so a fail-over needs no write. Behind a local hop, not even the gateway changes.
"""

from collections.abc import Sequence
from itertools import takewhile

from msgspec.structs import astuple, replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.mirrors.networks import private_network, switched_network
from peerd.derive.mirrors.placeholder_pods import locality_via_waypoint
from peerd.derive.mirrors.spreading import Spread, main_locality
from peerd.derive.routing.assignment import EntryAssignment, LoadAssignment
from peerd.derive.routing.remote_endpoints import fill_locality, remote_ports, remote_uid, remote_workloads
from peerd.model.address import Locality, ServicePorts, Workload

_Peer = tuple[
    Import, EntryAssignment, bool
]  # not the whole Share, whose weight changes with every other peer


class PeerEntries:
    """Workloads by uid. *switched_off* has the clusters whose gateway has left the mirror."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        assignments: Collection[str, LoadAssignment],
        switched_off: Collection[str, bool],
        spreads: Collection[tuple[str, str], Spread],
    ) -> None:
        self._ports = given.global_services.ports
        self._gateways = given.gateways
        self._switched_off = switched_off
        self._spreads = spreads
        peers = engine.derive_many("peers with an entry", assignments, _with_entries)
        self.table = engine.derive_many("entries of peers", peers, self._workload)

    def _workload(self, ctx: Context, of: tuple[str, str], peer: _Peer) -> dict[str, Workload]:
        key, (imported, entry, meets_routes) = of[0], peer
        if (name := ctx.get(self._ports, key)) is None:
            return {}
        origin, weight, is_switched = imported.origin, entry.weight, entry.is_switched
        is_off = is_switched and ctx.get(self._switched_off, origin.cluster) is not None
        if is_off and weight:
            is_switched = False  # no healthier peer takes the calls of this name
        elif is_off or not entry.is_selected:
            weight = entry.weight_if_healthy  # no call uses the entry, so it need not follow the health
        uid = self._uid(ctx, imported, key)
        places = [fill_locality(capacity.locality, origin.locality) for capacity in imported.service.capacity]
        place = _common(places) if entry.keeps_locality else Locality()
        workload = Workload(
            uid=uid,
            name=uid,
            namespace=imported.service.namespace,
            network=switched_network(origin.cluster) if is_switched else private_network(origin.cluster),
            cluster_id=origin.cluster,
            services=(ServicePorts(key, remote_ports(imported.service.ports, name.ports)),),
            locality=locality_via_waypoint(place) if meets_routes else place,
            capacity=weight,
        )
        spread = ctx.get(self._spreads, (key, origin.cluster))
        if not weight or spread is None:
            return {uid: workload} if weight else {}
        if entry.keeps_locality and not spread.keeps_zone:
            place = main_locality(
                zip(places, (pods.healthy for pods in imported.service.capacity), strict=True)
            )
        return {each.uid: each for each in _spread_over(workload, spread, place)}

    def _uid(self, ctx: Context, imported: Import, key: str) -> str:
        """Return the uid that a peerd without mirrors has for its first entry, if there is one.

        After a rollback, it then changes the entry in place. Its deletion of ours could overtake a creation.
        """
        gateways = self._gateways.for_calls(ctx, imported.origin.peer, imported.origin.network)
        usual = remote_workloads(imported, gateways[:1], (), own_network="") if key == imported.key else {}
        return next(iter(usual), "") or remote_uid(imported, key)


def _spread_over(plain: Workload, spread: Spread, place: Locality) -> list[Workload]:
    """Return the entry that gives Envoys the endpoints of *spread*, and *plain* as their fallback."""
    network = spread.network(plain.cluster_id, plain.network)
    many = replace(plain, network=network, locality=spread.locality(place))
    if spread.endpoints == 1 or not spread.has_fallback:
        return [many]
    uid = f"{plain.uid}.spread"
    return [replace(plain, locality=spread.fallback_locality(place)), replace(many, uid=uid, name=uid)]


def _with_entries(_ctx: Context, key: str, assignment: LoadAssignment) -> dict[tuple[str, str], _Peer]:
    return {
        (key, to.link): (to.facts.imported, to.envoy.entry, to.envoy.passes_peer_routes)
        for to in assignment.peers
        if to.envoy.entry
    }


def _common(places: Sequence[Locality]) -> Locality:
    levels = zip(*map(astuple, places), strict=True)
    return Locality(*(values[0] for values in takewhile(lambda values: len(set(values)) == 1, levels)))
