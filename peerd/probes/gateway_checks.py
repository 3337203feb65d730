"""The health of one IP address of a gateway, from its checks, their speed and its loss."""

from math import inf

from peerd.model.routing import Health
from peerd.probes.checks import FORGIVEN_SECONDS, NO_ANSWER, STALLED, Checks
from peerd.probes.loss import Loss

_EXCUSED_SECONDS = 30.0  # a lossy path fails if no handshake has succeeded for this long
_SLOW_CHECK = 0.5  # seconds, beside the three round trips that a check needs
_SLOW_IN_A_ROW = 2  # a single slow check has probably lost a packet
_CALM_SECONDS = 20.0  # a gateway that is short of CPU time still answers some checks in time


class GatewayChecks(Checks):
    """Times are monotonic."""

    __slots__ = ("_calm_at", "_slow_checks", "follows_until", "loss", "slow_at")

    def __init__(self) -> None:
        super().__init__()
        self.loss = Loss()
        self.follows_until: float | None = None  # set while it may fail or return together with another peer
        self._slow_checks = 0
        self._calm_at = -inf
        self.slow_at = -inf  # the end of the last slow check

    @property
    def is_open(self) -> bool:
        """Whether new connections work, even if old ones may still hang."""
        return self.answers or self.failure == STALLED

    @property
    def is_cut(self) -> bool:
        """Whether not even the far end's kernel answers, so that open connections hang too."""
        return self.failure == NO_ANSWER and self.loss.is_cut

    def may_be_lossy(self, now: float) -> bool:
        """Return whether it has just timed out, and may yet turn out only to lose packets."""
        has_answered = self._has_answered(_EXCUSED_SECONDS, now)
        return self.failure == NO_ANSWER and has_answered and (self.loss.is_undecided or self.loss.is_losing)

    def is_slow(self, now: float, *, checks: int = _SLOW_IN_A_ROW) -> bool:
        """Return whether packets arrive, but so many *checks* in a row show that CPU time is short."""
        has_worked = self._has_answered(FORGIVEN_SECONDS, now)
        is_network = self.loss.is_cut or self.loss.is_losing
        return self._slow_checks >= checks and has_worked and not is_network

    def was_slow(self, now: float) -> bool:
        """Return whether it has lately been short of CPU time, and is not cut off since."""
        return now < self._calm_at and not self.loss.is_cut

    def note_duration(self, seconds: float) -> None:
        """Record how long a check took."""
        is_slow = seconds > _SLOW_CHECK + 3 * (self.loss.round_trip or 0.0)
        if is_slow:
            self.loss.note_slow_check(is_first=not self._slow_checks)
        self._slow_checks = self._slow_checks + 1 if is_slow else 0

    def note_check(self, failure: str, now: float) -> None:
        """Record a check. On a path that loses packets, neither a lucky nor an unlucky one moves calls."""
        if self._slow_checks:
            self.slow_at = now
        answered = self.answers
        self._count(failure, now)
        if self.follows_until is not None and (now >= self.follows_until or self.answers is not answered):
            self.follows_until = None
        if self.is_slow(now, checks=_SLOW_IN_A_ROW if self.answers else 1):
            self._calm_at = now + _CALM_SECONDS
        elif failure:  # it refuses at once, or the network is at fault
            self._calm_at = -inf

    def _count(self, failure: str, now: float) -> None:
        loss, last_answer = self.loss, self.answered_at
        if not failure and self.failure == NO_ANSWER:
            if loss.is_undecided:
                return  # lost packets may explain the silence, so the answer may be luck
            loss.note_return(now)
        if failure == NO_ANSWER and self.health is not Health.FAILING:
            loss.note_timeout()
        if loss.is_losing and (failure or self.health not in {None, Health.GOOD, Health.LOSSY}):
            loss.mark_lossy(now)  # together with a failure, or just after one, a little loss is enough
        # An error is excused too, because a gateway or our hop hangs up on a handshake that lost packets have
        # delayed.
        is_excused = failure and self.answers and loss.is_losing and self._has_answered(_EXCUSED_SECONDS, now)
        is_lossy = loss.is_lossy(now)  # its checks fail by chance, and that is no silence
        self.note("" if is_excused else failure, now, is_pooled=not is_lossy, is_lossy=is_lossy)
        if is_excused:
            self.answered_at = last_answer

    def _has_answered(self, within: float, now: float) -> bool:
        return self.answered_at is not None and now - self.answered_at < within
