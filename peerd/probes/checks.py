"""From the results of checks to the health of a path."""

from peerd.model.routing import Health

STABLE_SECONDS = (15.0, 30.0, 45.0)
"""How long a failed path must answer before it gets calls again. Each relapse takes the next value."""
FORGIVEN_SECONDS = 300.0
"""A failure is no relapse if the path has been good for this long."""
NO_ANSWER = "no answer in time"  # one text, so that status is not written again for the next check
STALLED = "it answers again, but the proxies' open connections to it may still hang"
_SHORT_SILENCE = 9.0  # seconds; after a shorter silence, TCP retransmits soon, and new calls only wait
_ZTUNNEL_PING_SECONDS = 30.0  # ztunnel closes a pooled connection that has been silent for this long


class Checks:
    """The checks of one IP address, service or group. `health` is None until a check has ended."""

    __slots__ = ("_relapses", "_returned_at", "answered_at", "failure", "health", "since")

    def __init__(self) -> None:
        self.health: Health | None = None
        self.failure = ""
        self.answered_at: float | None = None
        self.since = 0.0  # when `health` last changed
        self._relapses = 0
        self._returned_at: float | None = None  # the first answer since the last failed check

    @property
    def answers(self) -> bool:
        return self.health is not None and self.health <= Health.LOSSY

    def forgive(self) -> None:
        """Let the next answer count at once."""
        self._relapses = 0

    def note(self, failure: str, now: float, *, is_pooled: bool = False, is_lossy: bool = False) -> None:
        """Record the result of a check. *failure* is empty if there was an answer.

        *is_pooled* says that proxies keep connections on this path, which a silence leaves hanging.
        """
        health = self.health
        returned_at = now if self._returned_at is None else self._returned_at
        self._returned_at = None if failure else returned_at
        if not failure and is_pooled and now < self._stalled_until(returned_at):
            failure = STALLED
        if failure:
            if self.answers:
                self._relapses = self._relapses + 1 if now - self.since < FORGIVEN_SECONDS else 1
            health = Health.FAILING
        elif is_lossy:
            health = Health.LOSSY
        elif health is Health.LOSSY:
            health = Health.GOOD  # it has already waited
        elif not self._relapses:
            health = Health.GOOD  # it has never failed after it answered, so it need not wait
        elif health is Health.FAILING:
            health = Health.RECOVERING if self._relapses == 1 else Health.FLAPPING
        elif now - returned_at >= STABLE_SECONDS[min(self._relapses, len(STABLE_SECONDS)) - 1]:
            health = Health.GOOD
        if health is not self.health:
            self.health, self.since = health, now
        self.failure = failure
        if not failure:
            self.answered_at = now

    def has_just_returned(self, now: float) -> bool:
        """Return whether the path is recovering from a failure, or has recovered a moment ago."""
        is_recent = self.health is Health.GOOD and now - self.since < STABLE_SECONDS[0]
        return (self.health is not None and self.health.is_returning) or (is_recent and self._relapses > 0)

    def _stalled_until(self, returned_at: float) -> float:
        """Return the time until which connections from before a silence may hang, with any new call in them.

        TCP doubles its pause between retransmissions, so they can hang as long again as the silence lasted.
        """
        if self.answered_at is None or self.failure not in {NO_ANSWER, STALLED}:
            return returned_at
        silence = returned_at - self.answered_at
        if silence <= _SHORT_SILENCE:
            return returned_at
        return min(returned_at + silence, self.answered_at + _ZTUNNEL_PING_SECONDS)
