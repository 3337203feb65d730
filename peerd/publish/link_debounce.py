"""Says until when a condition of a link waits: while peerd starts, its error changes, or it flaps."""

from collections.abc import Callable
from math import inf

from peerd.model.federation import PeerState
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectKey
from peerd.status.conditions import CONNECTED, DATA_PLANE, SUCCEEDED, Condition
from peerd.status.gateway_conditions import CONNECTION, PENDING, Path, PeerFacts

# The shortest time between two writes of a condition when only the message changes, as after a failed dial.
_MESSAGE_SECONDS = 60.0
# At first, a link keeps its old conditions until peerd has a result for the peer, but at most this long.
_START_SECONDS = 15.0
_UNSTABLE = frozenset(
    path.value[0]
    for path in (
        Path.UNREACHABLE,
        Path.WORKLOADS_UNREACHABLE,
        Path.GATEWAY_NEEDED,
        Path.RECOVERING,
        Path.LOSSY,
    )
)


class LinkDebounce:
    """Decides when a changed condition is shown. *peer* returns a link's connection. Times are monotonic."""

    def __init__(self, peer: Callable[[ObjectKey], PeerFacts | None]) -> None:
        self._peer = peer
        self.started = 0.0
        self._conditions: dict[tuple[ObjectKey, str], tuple[Condition, float]] = {}  # and when each was set
        self._relapsed: set[ObjectKey] = set()

    def forget(self, key: ObjectKey) -> None:
        self._conditions = {place: last for place, last in self._conditions.items() if place[0] != key}
        self._relapsed.discard(key)

    def shown(self, gateway: Gateway, condition: Condition, now: float) -> tuple[Condition | None, float]:
        """Return the condition to publish, and when to ask again.

        That is the old one if *condition* is premature, if only the message has changed, or if it flaps.
        It is None if the Gateway should not get this condition yet.
        """
        key = gateway.key
        live = next((each for each in gateway.status.conditions if each.type == condition.type), None)
        # After a restart, Stale only means that peerd has not dialled yet. So do not publish Stale at that
        # time, even if the Gateway has no older condition of this type.
        if (live is not None or condition.reason == "Stale") and self._is_premature(key, condition, now):
            kept = None if live is None else Condition(live.type, live.status, live.reason, live.message)
            return kept, now + 1.0
        previous, since = self._conditions.get((key, condition.type), (None, now))
        if previous == condition:
            return condition, inf
        if previous is not None and self._may_be_refused_again(key, previous):
            return previous, now + 1.0
        has_relapsed = condition.type == DATA_PLANE and self._has_relapsed(key, previous, condition)
        if (
            previous is not None
            and ((previous.status, previous.reason) == (condition.status, condition.reason) or has_relapsed)
            and now - since < _MESSAGE_SECONDS
        ):
            return previous, since + _MESSAGE_SECONDS
        # Backdate the first condition of each type, so that its message can be replaced without waiting.
        self._conditions[key, condition.type] = (
            condition,
            now if previous is not None else now - _MESSAGE_SECONDS,
        )
        return condition, inf

    def _may_be_refused_again(self, key: ObjectKey, shown: Condition) -> bool:
        """Return whether a refused link has only dialled again. The refusal comes after the streams open."""
        if shown.type != CONNECTED or (shown.status, shown.reason) != CONNECTION[PeerState.REFUSED]:
            return False
        peer = self._peer(key)
        return peer is not None and peer.state is PeerState.SYNCING

    def _has_relapsed(self, key: ObjectKey, shown: Condition | None, new: Condition) -> bool:
        """Return whether a link shows that its probes have failed again, and is still not stable."""
        if shown is None or not {shown.reason, new.reason} <= _UNSTABLE:
            self._relapsed.discard(key)
            return False
        was_known = key in self._relapsed
        if new.status == "False" and new.reason != shown.reason:
            self._relapsed.add(key)
        return was_known and shown.status == "False"

    def _is_premature(self, key: ObjectKey, condition: Condition, now: float) -> bool:
        """Return whether *condition* only says that this process has no result yet.

        Another peerd process may already have written a result into the status.
        """
        if condition.reason == PENDING:
            return True
        if condition.type == DATA_PLANE:
            return condition.reason == Path.PROBING.value[0]
        if condition.type not in {CONNECTED, SUCCEEDED}:
            return False
        peer = self._peer(key)
        if now - self.started > _START_SECONDS or peer is None or peer.error:
            return False
        dialling = peer.state in {PeerState.CONNECTING, PeerState.STALE}
        return dialling or (peer.state is PeerState.SYNCING and condition.type == SUCCEEDED)
