"""Divides our share of a gateway's probes among the namespaces behind it (decision D60).

A failed check takes ten attempts, and in a large mesh the share is one attempt in several seconds. With one
account for the whole gateway, a namespace with crashing Pods would keep all others waiting. So each
namespace owes its own attempts, and the share pays off all debts evenly.

Debts can take minutes, and a repaired service must not wait for them. So a service that has lost its calls
still gets a *recheck* of one attempt, at the rate of the share, or at half of that while they fail.
"""

from math import inf

ATTEMPTS = 10
"""The most attempts in one check of a service.

The gateway chooses a Pod for each attempt. If one of two Pods is bad, only one check in a thousand fails.
"""
_BURST = 30  # attempts that one namespace may owe
_BURST_SECONDS = 30.0  # or as many as the share pays in this time, if that is more
_BURSTS = 4  # all namespaces together may owe this many bursts


class GatewayShare:
    """The debts of one link. *seconds* is always the time in which the share pays for one attempt."""

    def __init__(self) -> None:
        self.checked_at = -inf  # when the last check of a single service began
        self.recheck_at = -inf  # when the next recheck may begin
        self._owed: dict[str, float] = {}
        self._paid_at = -inf

    def pay(self, now: float, seconds: float) -> None:
        """Pay off what the time until *now* is worth. What a small debt does not need goes to the others."""
        left, self._paid_at = (now - self._paid_at) / seconds, now
        debts, self._owed = sorted(self._owed.items(), key=lambda debt: debt[1]), {}
        for done, (namespace, owed) in enumerate(debts):
            paid = min(owed, left / (len(debts) - done))
            left -= paid
            if paid < owed:
                self._owed[namespace] = owed - paid

    def has_room(self, namespace: str, seconds: float) -> bool:
        """Return whether *namespace* may begin a check.

        A namespace that already owes attempts is stopped before the gateway's whole burst is used up.
        So one that owes none still finds room.
        """
        burst = max(_BURST, _BURST_SECONDS / seconds)
        owed, free = self._owed.get(namespace, 0), _BURSTS * burst - sum(self._owed.values())
        return owed + ATTEMPTS <= min(burst, free - ATTEMPTS) if owed else free > 0

    def charge(self, namespace: str, attempts: int) -> None:
        """Add to the debt of *namespace*. A negative number gives back what a check has not used."""
        self._owed[namespace] = max(0, self._owed.get(namespace, 0) + attempts)
