"""The time for which two waypoints that were equal still count as equal (decision D108)."""

from collections.abc import Iterable

from peerd.model.record import Record

RolloutKey = tuple[str, str, str]
"""A called service, the caller's link, and the service that is compared: the same one, or a route parent."""

ONLY_POLICIES = " policies"
"""After the name of a compared service, this says that its routes and DestinationRules are left out."""


def is_of_parent(key: RolloutKey) -> bool:
    return key[2].removesuffix(ONLY_POLICIES) != key[0]


def lends_to(key: RolloutKey) -> list[tuple[str, str]]:
    """Return the link and the route parent whose new backends may join the window of *key*.

    A window can come from the status of the called Service, so only the parent's own namespace counts.
    """
    called, link, compared = key
    is_own = called.partition("/")[0] == compared.partition("/")[0]
    return [(link, compared.removesuffix(ONLY_POLICIES))] if is_own else []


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

    def continued(self, now: int, seconds: int) -> Rollout | None:
        """Return the window while the waypoints differ, or None if it is over.

        A later change of its length, *seconds*, can shorten it but not extend it.
        """
        began = min(self.began or now, now)
        longest = began + seconds
        ends = min(self.ends or longest, longest)
        return Rollout(self.service, self.cluster, began, ends) if now < ends else None


def joined(compared: WaypointComparison, windows: Iterable[Rollout]) -> Rollout | None:
    """Return the window for a new backend of a route parent, given the parent's other *windows*.

    It ends with the last of them. One that has not begun shows that the policies were equal until now.
    """
    last = max(windows, key=lambda each: (not each.began, each.ends), default=None)
    return last and Rollout(compared.service, compared.cluster, last.began, last.ends)
