"""Shares out `spread_endpoints_total` among the Services, if they need more gateway endpoints than that.

Most of it goes out in equal parts, so that no Service or peer can take the endpoints of the others. The rest
goes out by size. Otherwise thousands of small Services would leave one with 60 Pods only two endpoints.
"""

from collections.abc import Sequence

from peerd.limits import SPREAD_ENDPOINTS, SPREAD_ENDPOINTS_TOTAL
from peerd.model.record import Record

_IN_EQUAL_PARTS = 0.9
_MOST_PORTS = 4  # further ports do not make a large Service count as larger


class EndpointCap(Record, frozen=True):
    """What one peer gets for one name. Both numbers are powers of two, so that they rarely change."""

    part: int  # endpoints for all ports together
    divisor: int  # it gets its need divided by this, if that is more

    def allows(self, endpoints: int, ports: int) -> int:
        """Return how many endpoints each of the *ports* gets, if it needs so many *endpoints*."""
        by_size = min(endpoints * ports, _MOST_PORTS * SPREAD_ENDPOINTS.value) // self.divisor
        return max(1, min(endpoints, max(self.part, by_size) // ports))


def cap_for(sizes: Sequence[tuple[int, int, int]]) -> EndpointCap | None:
    """Return the cap with which all demands fit, or None if they fit without one.

    Each of *sizes* has the endpoints that a port needs, the number of ports, and how often that occurs.
    """

    def total(cap: EndpointCap | None) -> int:
        """Return the number of gateway endpoints that spread requests under this *cap*."""
        given = ((cap.allows(need, ports) if cap else need, ports * times) for need, ports, times in sizes)
        return sum(endpoints * times for endpoints, times in given if endpoints > 1)

    limit = SPREAD_ENDPOINTS_TOTAL.value
    if total(None) <= limit:
        return None
    part = huge = 1 << (limit * SPREAD_ENDPOINTS.value).bit_length()
    while total(EndpointCap(part, huge)) > _IN_EQUAL_PARTS * limit:
        part //= 2
    divisor = 1
    while total(EndpointCap(part, divisor)) > limit:
        divisor *= 2
    return EndpointCap(part, divisor)
