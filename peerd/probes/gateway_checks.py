"""The health of one IP address of a gateway, from its checks, their speed and its loss."""

from math import inf

from peerd.model.routing import Health
from peerd.probes.checks import FORGIVEN_SECONDS, NO_ANSWER, STALLED, Checks
from peerd.probes.loss import Loss

_EXCUSED_SECONDS = 30.0  # a lossy path fails if no handshake has succeeded for this long
_SLOW_CHECK = 0.5  # seconds, beside the three round trips that a check needs
_SLOW_IN_A_ROW = 2  # a single slow check has probably lost a packet


class GatewayChecks(Checks):
    """Times are monotonic."""

    __slots__ = ("_slow_checks", "follows_until", "loss", "slow_at")

    def __init__(self) -> None:
        super().__init__()
        self.loss = Loss()
        self.follows_until: float | None = None  # set while it may fail or return together with another peer
        self._slow_checks = 0
        self.slow_at = -inf  # the end of the last slow check

    @property
    def is_open(self) -> bool:
        """Whether new connections work, even if old ones may still hang."""
        return self.answers or self.failure == STALLED

    @property
    def is_cut(self) -> bool:
        """Whether not even the far end's kernel answers, so that open connections hang too."""
        return self.failure == NO_ANSWER and self.loss.is_cut

    def is_slow(self, now: float, *, checks: int = _SLOW_IN_A_ROW) -> bool:
        """Return whether packets arrive, but so many *checks* in a row show that CPU time is short."""
        has_worked = self.answered_at is not None and now - self.answered_at < FORGIVEN_SECONDS
        is_network = self.loss.is_cut or self.loss.is_losing
        return self._slow_checks >= checks and has_worked and not is_network

    def note_duration(self, seconds: float) -> None:
        """Record how long a check took."""
        is_slow = seconds > _SLOW_CHECK + 3 * (self.loss.round_trip or 0.0)
        if is_slow:
            self.loss.note_slow_check(is_first=not self._slow_checks)
        self._slow_checks = self._slow_checks + 1 if is_slow else 0

    def note_check(self, failure: str, now: float) -> None:
        """Record a check. On a path that loses packets, neither a lucky nor an unlucky one moves calls."""
        loss, answered = self.loss, self.answers
        if self._slow_checks:
            self.slow_at = now
        if self.follows_until is not None and now >= self.follows_until:
            self.follows_until = None
        if not failure and self.failure == NO_ANSWER:
            if loss.is_undecided:
                return
            loss.note_return(now)
        if failure == NO_ANSWER and self.health is not Health.FAILING:
            loss.note_timeout()
        if (failure or self.health not in {None, Health.GOOD, Health.LOSSY}) and loss.is_losing:
            loss.mark_lossy(now)
        answered_at = self.answered_at
        answered_lately = answered and answered_at is not None and now - answered_at < _EXCUSED_SECONDS
        # A gateway or our hop also hangs up on a handshake that lost packets have delayed.
        is_excused = bool(failure) and loss.is_losing and answered_lately
        is_lossy = loss.is_lossy(now)  # its checks fail by chance, and that is no silence
        self.note("" if is_excused else failure, now, is_pooled=not is_lossy, is_lossy=is_lossy)
        if is_excused:
            self.answered_at = answered_at
        if self.answers is not answered:
            self.follows_until = None
