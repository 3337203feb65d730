"""The order of types on a stream: new policies, then workloads, then removals of policies (decision D8)."""

from collections.abc import Mapping

from peerd.xds.core.subscription import LIVE, Subscription

_PATIENCE = 1.0  # seconds to wait for a type that the client has not requested


class Order:
    """Decides when a response must wait for another type of the same stream."""

    __slots__ = ("_subscriptions", "wake_at")

    def __init__(self, subscriptions: Mapping[str, Subscription]) -> None:
        self._subscriptions = subscriptions  # by type URL
        self.wake_at: float | None = None  # end of the wait for a type that the client has not requested

    def predecessor_sent(self, subscription: Subscription, now: float) -> bool:
        """Return whether the type in `puts_after` has been sent up to the present revision."""
        rules = subscription.rules
        if not rules.puts_after:
            return True
        before = self._subscriptions.get(rules.puts_after)
        if before is None:
            return self._patience_over(subscription, now)
        return before.state is LIVE and not before.queue and before.cursor == subscription.source.revision

    def removals_until(self, subscription: Subscription, now: float) -> int:
        """Return the revision up to which separate removals may be sent now, or -1 if none may be sent."""
        rules, revision = subscription.rules, subscription.source.revision
        due = subscription.late or subscription.source.log.newest_removal > subscription.removed
        if not rules.removals_after or not due:
            return -1
        cause = self._subscriptions.get(rules.removals_after)
        if cause is None:
            return revision if self._patience_over(subscription, now) else -1
        return cause.settled() if cause.state is LIVE else -1

    def _patience_over(self, subscription: Subscription, now: float) -> bool:
        until = subscription.asked_at + _PATIENCE
        if now < until:
            self.wake_at = until if self.wake_at is None else min(until, self.wake_at)
            return False
        return True
