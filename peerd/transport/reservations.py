"""Memory for the large requests of callers with permissions (D2).

A request reserves its whole length before it is received. A request that does not fit waits, and flow control
stops its sender. So ztunnels that all reconnect at once are served one after another.
"""

import asyncio
from collections.abc import Callable

from peerd.limits import (
    CALLER_REQUEST_BYTES,
    LARGE_REQUEST_BYTES,
    LARGE_REQUEST_S,
    WAITING_REQUEST_BYTES,
    Limit,
    hit,
)
from peerd.transport.fair_share import FairShare


class Reservation:
    """Memory for one request. *wake* is called when `granted` or `refused` has changed."""

    __slots__ = ("caller", "granted", "refused", "size", "timer", "wake")

    def __init__(self, caller: str, size: int, wake: Callable[[], None]) -> None:
        self.caller = caller
        self.size = size
        self.wake = wake
        self.granted = False
        self.refused: Limit | None = None
        self.timer: asyncio.TimerHandle | None = None

    def received(self) -> None:
        """Note that the request is whole. It keeps its memory until it is released, however long we take."""
        if self.timer is not None:
            self.timer.cancel()
            self.timer = None


class Reservations:
    """The reservations of one port. Callers who wait take turns."""

    def __init__(self) -> None:
        self._granted: FairShare[Reservation] = FairShare()
        self._waiting: FairShare[Reservation] = FairShare()

    def request(self, reservation: Reservation, window: int) -> None:
        """Grant *reservation* now or later. While it waits, its sender can send *window* bytes."""
        self._waiting.put(reservation, reservation.caller, min(window, reservation.size))
        self._grant()
        if not reservation.granted:
            is_own = not self._fits_caller(reservation)
            hit(CALLER_REQUEST_BYTES if is_own else LARGE_REQUEST_BYTES)
        while self._waiting.total > WAITING_REQUEST_BYTES.value:
            # Among equals the newcomer loses, so that those who have waited are served.
            most = self._waiting.heaviest()
            is_equal = self._waiting.weight_of(most) <= self._waiting.weight_of(reservation.caller)
            self._refuse(reservation if is_equal else self._waiting.largest_of(most), WAITING_REQUEST_BYTES)

    def release(self, reservation: Reservation) -> None:
        reservation.received()
        self._waiting.remove(reservation)
        self._granted.remove(reservation)
        self._grant()

    def _fits_caller(self, reservation: Reservation) -> bool:
        held = self._granted.weight_of(reservation.caller)
        return not held or held + reservation.size <= CALLER_REQUEST_BYTES.value

    def _grant(self) -> None:
        while next_ := next(filter(self._fits_caller, self._waiting.firsts()), None):
            if self._granted and self._granted.total + next_.size > LARGE_REQUEST_BYTES.value:
                return
            self._waiting.pop_of(next_.caller)
            self._granted.put(next_, next_.caller, next_.size)
            next_.granted = True
            next_.timer = asyncio.get_running_loop().call_later(LARGE_REQUEST_S.value, self._overdue, next_)
            next_.wake()

    def _overdue(self, reservation: Reservation) -> None:
        if self._waiting:
            self._refuse(reservation, LARGE_REQUEST_S)
        else:  # a slow network harms nobody
            reservation.timer = asyncio.get_running_loop().call_later(1.0, self._overdue, reservation)

    def _refuse(self, reservation: Reservation, limit: Limit) -> None:
        hit(limit)
        reservation.refused = limit
        self.release(reservation)
        reservation.wake()
