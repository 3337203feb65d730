"""Gives the gateways a Pod with a named `targetPort` one second after it has turned ready.

The Pod's ztunnel looks that name up among the Service's ready endpoints. It refuses the gateway's connections
until it has heard of the readiness too, which from istiod takes at least 100 ms.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator

from peerd.model.gateway_config import GatewayEndpoints

_WAIT_SECONDS = 1.0

_Change = tuple[str, GatewayEndpoints | None]


class NewPods:
    """Lets new endpoints wait while others can take their calls. After *wake*, call `changes` again."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._latest: dict[str, GatewayEndpoints] = {}
        self._waiting: dict[str, dict[bytes, float]] = {}  # until when, by name and address
        self._timer: asyncio.TimerHandle | None = None

    def changes(self, derived: Iterable[_Change]) -> Iterator[_Change]:
        """Yield the *derived* changes without the Pods that must wait, and the ends of earlier waits."""
        due = {
            name: self._latest[name] for name, ends in self._waiting.items() if min(ends.values()) <= _now()
        }
        for name, after in (due | dict(derived)).items():
            before, ends = self._latest.pop(name, None), self._waiting.pop(name, {})
            if after is not None and after.has_named_port:
                self._latest[name] = after
                if before is not None and (ends := _waits(before, after, ends)):
                    self._waiting[name] = ends
                    yield name, after.without(ends)
                    continue
            yield name, after
        if self._timer is not None:
            self._timer.cancel()
        if self._waiting:
            first = min(min(ends.values()) for ends in self._waiting.values())
            self._timer = asyncio.get_running_loop().call_at(first, self._wake)


def _waits(before: GatewayEndpoints, after: GatewayEndpoints, ends: dict[bytes, float]) -> dict[bytes, float]:
    """Return until when each new Pod waits. The first of a group does not, because a subset may need it."""
    now, known = _now(), {each.address for each in before.members()}
    waits = {
        each: ends.get(each.address, now) if each.address in known else now + _WAIT_SECONDS
        for each in after.members()
    }
    served = {each.group for each, end in waits.items() if end <= now}
    return {each.address: end for each, end in waits.items() if end > now and each.group in served}


def _now() -> float:
    return asyncio.get_running_loop().time()
