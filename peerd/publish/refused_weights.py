"""Lets a Service fall back to rounded shares while the API server refuses the entries of its Pods.

Otherwise its old Pods would keep their weight, and get many times the calls of its new ones. Only the replica
that writes sees refusals. The others follow, because they count the entries that exist.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from peerd.model.changes import RefusedWeightsChange

# All in seconds.
_PATIENCE = 3.0  # the writer has tried about three times by then
_FIRST_PAUSE, _LONGEST_PAUSE = 20.0, 120.0
_FORGOTTEN_AFTER = 60.0  # longer than a write may take


@dataclass
class _Fallback:
    reason: str
    pause: float
    until: float
    is_retrying: bool = False


class RefusedWeights:
    """Ends a Service's entries after lasting refusals, and lets it try again after growing pauses."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._fallbacks: dict[str, _Fallback] = {}

    def follow(self, reasons: Mapping[str, str], now: float) -> Iterator[RefusedWeightsChange]:
        """Take the Services that have a refused entry *now*, and yield what derivation must learn."""
        self._since = {service: self._since.get(service, now) for service in reasons}
        for service, reason in sorted(reasons.items()):
            last = self._fallbacks.get(service)
            if now - self._since[service] >= _PATIENCE and (last is None or last.is_retrying):
                pause = _FIRST_PAUSE if last is None else min(2 * last.pause, _LONGEST_PAUSE)
                self._fallbacks[service] = _Fallback(reason, pause, now + pause)
                yield RefusedWeightsChange(service, reason)
        for service, fallback in list(self._fallbacks.items()):
            if now >= fallback.until + _FORGOTTEN_AFTER:
                del self._fallbacks[service]
                yield RefusedWeightsChange(service)
            elif now >= fallback.until and not fallback.is_retrying:
                fallback.is_retrying = True
                yield RefusedWeightsChange(service, fallback.reason, is_retrying=True)
