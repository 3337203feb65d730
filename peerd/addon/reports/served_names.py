"""Tells debug pages and `explain` what istiod's proxies really do with the calls of each hostname."""

from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.routing.real_shares import weights_for_caller
from peerd.addon.waypoints.past_waypoints import PastWaypoints
from peerd.derive.incremental.engine import Collection
from peerd.model.address import Locality
from peerd.model.routing import CallShare
from peerd.status.served_names import ServedNames


class IstiodServedNames(ServedNames):
    """Call `follow` before any question."""

    def follow(
        self,
        assignments: Collection[str, LoadAssignment],
        subsets: Collection[str, dict[str, tuple[str, ...]]],
        past: PastWaypoints,
    ) -> None:
        self._assignments, self._subsets = assignments.values, subsets.values
        self._passages = past.clusters.values

    def weights(self, key: str, caller: Locality | None) -> dict[str, int]:
        if (assignment := self._assignments.get(key)) is None:
            return {}
        if caller is None or assignment.name.has_waypoint:
            caller = assignment.name.preference.callers[0]
        return weights_for_caller(assignment.name, assignment.peers, caller)

    def hop_obstacle(self, key: str) -> str:
        assignment = self._assignments.get(key)
        return "" if assignment is None else assignment.hop_bypass_reason

    def _stages(self, key: str) -> dict[str, tuple[CallShare, ...]]:
        peers = assignment.peers if (assignment := self._assignments.get(key)) else ()
        return {peer.link: (peer.facts.call_share, peer.call_share) for peer in peers}

    def _fractions(self, key: str) -> dict[str, float] | None:
        return assignment.fractions if (assignment := self._assignments.get(key)) else None
