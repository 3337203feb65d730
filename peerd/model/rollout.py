"""The time for which two waypoints that were equal still count as equal (decision D108)."""

from peerd.model.record import Record

RolloutKey = tuple[str, str, str]
"""A called service, the caller's link, and the service that is compared: the same one, or a route parent."""


class WaypointComparison(Record, frozen=True):
    """Whether a peer's waypoint has our rules for a service that has a rollout window of `seconds`."""

    service: str
    cluster: str
    seconds: int
    is_equal: bool


class Rollout(Record, frozen=True, array_like=True):
    """A peer's waypoint that counts as equal. The times are seconds since 1970, and 0 until it differs."""

    service: str
    cluster: str
    began: int = 0
    ends: int = 0

    def continued(self, now: int, seconds: int) -> "Rollout | None":
        """Return the window while the waypoints differ, or None if it is over.

        A later change of its length, *seconds*, can shorten it but not extend it.
        """
        began = min(self.began or now, now)
        longest = began + seconds
        ends = min(self.ends or longest, longest)
        return Rollout(self.service, self.cluster, began, ends) if now < ends else None
