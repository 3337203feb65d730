"""Says why a global name leaves out peers beside the ready local Pods, although its Service wants them."""

from collections import defaultdict

from peerd.addon.routing.assignment import LoadAssignment, PeerAssignment
from peerd.addon.routing.mixed_names import MixingObstacle, MixingRequest
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import WEIGHTS
from peerd.model.problems.addon import AddonProblem

SAME_NETWORK = MixingObstacle("istiod lets ztunnels call either our Pods or those of peers on our network")
_NEEDS_WEIGHTS = f"annotate the Service with each cluster's share in {WEIGHTS.name}; or "


class MixingProblems:
    """Keeps the warnings in `diagnostics`. *at_gateway* has the obstacles that local_gateway.py finds."""

    def __init__(
        self,
        engine: Engine,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
        at_gateway: Collection[str, MixingObstacle],
    ) -> None:
        self._waypoints = tables.routing.waypoints
        self._assignments, self._at_gateway = assignments, at_gateway
        self.diagnostics = engine.derive_many(
            "names that do not mix", tables.mixed.requests, self._check, joined=(assignments, at_gateway)
        )

    def _check(self, ctx: Context, key: str, request: MixingRequest) -> dict[str, Diagnostic]:
        """Return one warning for each cause that keeps the calls of a hostname from some peers."""
        assignment, host = ctx.same(self._assignments), key.partition("/")[2]
        if assignment is None or request.only_fails_over:
            return {}
        if not assignment.peers and all(not to.peer for to in assignment.call_shares):
            return {}
        clusters = defaultdict(list)
        needs_gateway = not assignment.peers or not all(peer.is_direct for peer in assignment.peers)
        if obstacle := request.obstacle or (needs_gateway and ctx.same(self._at_gateway)):
            clusters[obstacle] = ["other clusters"]
        else:
            for peer in assignment.peers:
                if obstacle := self._of_peer(ctx, request, host, peer):
                    clusters[obstacle].append(peer.cluster)
        problems: dict[str, Diagnostic] = {}
        for obstacle, names in clusters.items():
            facts = host, some_of(names), obstacle.cause, obstacle.fix or request.instead
            problem = AddonProblem.GlobalNameStaysHere(request.service.where, request.field, *facts)
            problems |= keyed([problem], f"{host} {obstacle.cause}")
        return problems

    def _of_peer(
        self, ctx: Context, request: MixingRequest, host: str, peer: PeerAssignment
    ) -> MixingObstacle | None:
        """Return why one peer gets no calls by the mixed name *host*, whatever its health, or None."""
        info = request.service
        if cause := self._waypoints.standby_cause(ctx, info, peer.facts.imported, host):
            return MixingObstacle(cause, "see docs/reference/waypoints.md#when-requests-spread")
        is_left_out = peer.is_direct and request.moves_ztunnels and not info.service.has_waypoint
        if not is_left_out or request.field == WEIGHTS.field:
            # With weights, our Pods get entries beside the peer's. lost_shares.py reports the rest.
            return None
        return MixingObstacle(SAME_NETWORK.cause, _NEEDS_WEIGHTS + request.instead)
