"""From the results of checks to the health of a path."""

from peerd.model.routing import Health

STABLE_SECONDS = (15.0, 30.0, 45.0)
"""How long a failed path must answer before it gets calls again. Each relapse takes the next value."""
FORGIVEN_SECONDS = 300.0
"""A failure is no relapse if the path has been good for this long."""


class Checks:
    """The checks of one IP address, service or group. `health` is None until a check has ended."""

    __slots__ = ("_relapses", "answered_at", "failure", "health", "since")

    def __init__(self) -> None:
        self.health: Health | None = None
        self.failure = ""
        self.answered_at: float | None = None
        self.since = 0.0  # when `health` last changed
        self._relapses = 0

    @property
    def answers(self) -> bool:
        return self.health in {Health.GOOD, Health.RECOVERING}

    def forgive(self) -> None:
        """Let the next answer count at once."""
        self._relapses = 0

    def note(self, failure: str, now: float) -> None:
        """Record the result of a check. *failure* is empty if there was an answer."""
        health = self.health
        if failure:
            if health is Health.GOOD:
                self._relapses = self._relapses + 1 if now - self.since < FORGIVEN_SECONDS else 1
            health = Health.FAILING
        elif not self._relapses:
            health = Health.GOOD  # it has never failed after it answered, so it need not wait
        elif health is Health.FAILING:
            health = Health.RECOVERING
        elif now - self.since >= STABLE_SECONDS[min(self._relapses, len(STABLE_SECONDS)) - 1]:
            health = Health.GOOD
        if health is not self.health:
            self.health, self.since = health, now
        self.failure = failure
        if not failure:
            self.answered_at = now
