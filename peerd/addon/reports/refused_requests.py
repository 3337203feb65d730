"""Reports the requests that our Envoys send to a peer although it refuses them (`--mode=addon`).

All Envoys get the same endpoints, and the peer may admit other callers or other paths. So no request moves.
"""

from collections import defaultdict
from collections.abc import Iterator

from peerd.addon.routing.assignment import LoadAssignment, PeerAssignment
from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import RefusedProblem, WaypointProblem

_Peers = list[tuple[LoadAssignment, PeerAssignment]]  # of all hostnames of one service


class RefusedRequests:
    """Keeps the problems in `diagnostics`. Each is on the local service whose requests fail."""

    def __init__(
        self,
        engine: Engine,
        names: GlobalServices,
        ingresses: Ingresses,
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._names, self._ingresses = names, ingresses
        refusing = engine.index("names that a peer may refuse", assignments, _if_refusing)
        self.diagnostics = engine.derive_many("requests that peers refuse", refusing, self._check)

    def _check(self, ctx: Context, service: str, names: tuple[LoadAssignment, ...]) -> dict[str, Diagnostic]:
        """Return the problems of one service, and those of its foreign parents."""
        own = ctx.get(self._names.scoped, service)
        peers = [(name, peer) for name in names for peer in name.peers]
        problems = list(_of_foreign_parents(service, peers))
        if own is not None and own.waypoint:
            problems += self._of_service(ctx, own.info, [pair for pair in peers if _is_called(*pair)])
        return keyed(problems, service)

    def _of_service(self, ctx: Context, info: ServiceInfo, called: _Peers) -> Iterator[Diagnostic]:
        """Yield a problem if peers refuse our waypoint, and one if they refuse our ingress gateways."""
        entered, closed, gateways = set(), set(), set()
        for assignment, peer in called:
            to, name = peer.facts.imported, assignment.name
            if not to.grants_waypoint_of(name.cluster):
                if to.service.protection.refuses_waypoints:
                    entered.add(peer.cluster)
            elif not info.service.ingress_use_waypoint:
                host = info.service.hostname if name.is_ordinary else to.service.global_host
                if found := self._refused_ingresses(ctx, to, host):
                    closed.add(peer.cluster)
                    gateways |= found
        at = info.where, ATTACHED_FIELD
        if entered:
            yield RefusedProblem.PeerRefusesWaypoint(*at, some_of(entered))
        if closed:
            yield RefusedProblem.PeerRefusesIngress(*at, some_of(closed), some_of(gateways))

    def _refused_ingresses(self, ctx: Context, to: Import, host: str) -> set[str]:
        """Return the ingress gateways that call a port which the peer has opened only to our waypoint."""
        told = to.service.protection
        backends = [host] if told.open_by_grant else [f"{host}:{port}" for port in told.closed_ports]
        return {str(pods) for each in backends for pods in self._ingresses.that_route_to(ctx, each)}


def _of_foreign_parents(service: str, peers: _Peers) -> Iterator[Diagnostic]:
    """Yield a problem for each foreign parent whose route to *service* is not safe."""
    unsafe, refusing = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
    for assignment, peer in peers:
        for where in peer.facts.imported.pairing.foreign:
            unsafe[where].add(peer.cluster)
            if _is_called(assignment, peer):
                refusing[where].add(peer.cluster)
    for where, clusters in unsafe.items():
        kind = RefusedProblem.PeerRefusesRoute if refusing[where] else WaypointProblem.ForeignRouteSkipsPolicy
        yield kind(where, ATTACHED_FIELD, service, some_of(refusing[where] or clusters))


def _is_called(assignment: LoadAssignment, peer: PeerAssignment) -> bool:
    """Return whether our Envoys send requests to the peer now."""
    return peer.envoy.is_eligible and peer.cluster in assignment.fractions


def _if_refusing(_key: str, assignment: LoadAssignment) -> list[str]:
    """Return the service of a hostname if any of its peers refuses some of our Envoys."""
    for peer in assignment.peers:
        told = peer.facts.imported.service.protection
        if peer.facts.imported.pairing.foreign or told.refuses_waypoints or told.closed_ports:
            return [assignment.name.service]
    return []
