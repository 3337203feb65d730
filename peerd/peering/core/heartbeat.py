"""Heartbeats of the dialling side, and how fresh a peer is (decisions D17, D21)."""

from peerd.model.federation import Freshness
from peerd.model.record import Record
from peerd.peering.core.messages import PeerProtocolError, decode_heartbeat, encode_heartbeat

UNREACHED_SECONDS = 3600
"""By default, a silent peer expires only when its probes have failed for this long too."""

_ROUNDS = 120  # in each interval. Links share them, because waking up costs more than a heartbeat (D54)


class HeartbeatRules(Record, frozen=True):
    """The heartbeat interval, and how long a peer may be silent before it is stale. Both are in seconds."""

    interval: float = 15.0
    stale_after: float = 45.0


def heartbeat_rules(interval: float) -> HeartbeatRules:
    return HeartbeatRules(interval, 3 * interval)


class HeartbeatClient:
    """Decides when to send a heartbeat and when the peer counts as silent. Times are monotonic seconds."""

    def __init__(self, now: float, rules: HeartbeatRules | None = None) -> None:
        self._rules = rules or HeartbeatRules()
        self._last_answer = now
        self._next = now - now % (self._rules.interval / _ROUNDS)
        self._sequence = 0
        self._sent_at: dict[int, float] = {}
        self.round_trip: float | None = None

    def due(self, now: float) -> bytes | None:
        if now < self._next:
            return None
        # A late heartbeat does not delay the next heartbeat. Otherwise each pause of the process would put
        # more links on the same schedule. In the end, thousands of heartbeats would be due at the same time
        # and would delay all other work.
        self._next = now + self._rules.interval - (now - self._next) % self._rules.interval
        self._sequence += 1
        self._sent_at[self._sequence] = now
        return encode_heartbeat(self._sequence)

    def wait(self, now: float) -> float:
        """Return the seconds until a heartbeat is due or the peer counts as silent, whichever is first."""
        return max(0.0, min(self._next, self._last_answer + self._rules.stale_after) - now)

    def receive(self, message: bytes, now: float) -> float:
        """Return the round-trip time of the heartbeat that *message* answers; raises PeerProtocolError."""
        sequence = decode_heartbeat(message)
        sent = self._sent_at.pop(sequence, None)
        if sent is None:
            raise PeerProtocolError(f"unexpected answer to heartbeat {sequence}")
        # Answers come in order, so older heartbeats will never be answered.
        self._sent_at = {number: at for number, at in self._sent_at.items() if number > sequence}
        self.round_trip = round_trip = now - sent
        self._last_answer = now
        return round_trip

    def silent(self, now: float) -> bool:
        return now - self._last_answer >= self._rules.stale_after


_RULES = HeartbeatRules()


def freshness(
    last_heartbeat: float, now: float, expire_after: int, rules: HeartbeatRules = _RULES
) -> Freshness:
    """Return how fresh a peer is.

    Times are wall-clock seconds, because the time of the last heartbeat is kept over restarts.

    A peer that never answered (*last_heartbeat* is 0) is stale. A peer whose heartbeat is in the future is
    stale too: a clock was set back, so the true age is unknown. With `expire_after` 0 nothing expires.
    """
    if not last_heartbeat:
        return Freshness.STALE
    age = now - last_heartbeat
    if age < 0:
        return Freshness.STALE
    if expire_after and age >= expire_after:
        return Freshness.EXPIRED
    return Freshness.STALE if age >= rules.stale_after else Freshness.FRESH
