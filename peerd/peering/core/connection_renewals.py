"""Makes Envoys renew their connections to a service, a quarter at a time (decision D105).

An export's `renewed_parts` is usually 0. An importer gives that many quarters of its endpoints another
subzone, for which Envoys open new connections. So counting from 0 to 4 renews all, and so does counting back.
The number returns to 0 after a minute, so that all replicas of peerd agree on it without storing it.
The importer adds a count of its own for dead connections (peerd/app/dead_connections.py).
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from msgspec.structs import replace

from peerd.model.federation import RENEWAL_PARTS, FederatedService
from peerd.peering.core.steady import ExportChange

_STEP_SECONDS = 2.0
_TURN_SECONDS = 5.0  # at 0 or 4, so that istiod has sent the last step before it is undone
_RETURN_SECONDS = 60.0
_STAGGER_SECONDS = 12  # with the steps, this fits into the time for which a gateway drains

_Key = TypeVar("_Key", str, tuple[str, str])


@dataclass
class _Renewal:
    """The count of one service. It never turns between 0 and 4, because a part would be left out."""

    parts: int = 0
    direction: int = -1
    stepped: float = float("-inf")
    wanted: float | None = None  # the start of the next whole count

    @property
    def due(self) -> float:
        """When to take the next step, or at 0 to forget the service."""
        if 0 < self.parts < RENEWAL_PARTS:
            return self.stepped + _STEP_SECONDS
        if self.wanted is None:
            return self.stepped + (_RETURN_SECONDS if self.parts else _TURN_SECONDS)
        return max(self.wanted, self.stepped + _TURN_SECONDS)

    def step(self, now: float) -> None:
        if self.parts in {0, RENEWAL_PARTS}:
            self.direction, self.wanted = -self.direction, None
        self.parts += self.direction
        self.stepped = now


class RenewalCounts(Generic[_Key]):
    """Times the steps of all running renewals. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._running: dict[_Key, _Renewal] = {}

    def parts(self, key: _Key) -> int:
        return self._running[key].parts if key in self._running else 0

    def forget(self, key: _Key) -> None:
        self._running.pop(key, None)

    def begin(self, delays: Iterable[tuple[_Key, float]], now: float) -> None:
        """Renew each key after its delay. They start in turn, because handshakes cost CPU time."""
        wanted = sorted(delays)
        for position, (key, delay) in enumerate(wanted):
            start = now + delay + min(position, position * _STAGGER_SECONDS // len(wanted))
            renewal = self._running.setdefault(key, _Renewal())
            renewal.wanted = max(start, renewal.wanted or start)

    def due(self, now: float) -> list[_Key]:
        """Take the steps that are due, and return their keys."""
        stepped = []
        for key, renewal in [each for each in self._running.items() if each[1].due <= now]:
            if renewal.parts or renewal.wanted is not None:
                renewal.step(now)
                stepped.append(key)
            else:
                del self._running[key]
        return stepped

    def next_due(self) -> float | None:
        """Return when to call `due` next, or None if nothing is being renewed."""
        return min((renewal.due for renewal in self._running.values()), default=None)


class ConnectionRenewals:
    """Puts the counts into our exports. `put` and `due` return the changes to announce now."""

    def __init__(self) -> None:
        self._services: dict[str, FederatedService] = {}
        self._counts = RenewalCounts[str]()
        self.next_due = self._counts.next_due

    def put(self, changes: Sequence[ExportChange]) -> list[ExportChange]:
        """Return *changes*, each with its service's present `renewed_parts`."""
        for name, service in changes:
            if service is None:
                self._services.pop(name, None)
                self._counts.forget(name)
            else:
                self._services[name] = service
        return [self._change(name) for name, _ in changes]

    def http_services(self) -> list[str]:
        """Return the names of the services to which Envoys may keep connections."""
        return [name for name, service in self._services.items() if service.may_serve_http]

    def begin(self, delays: Iterable[tuple[str, float]], now: float) -> None:
        """Renew each named service after its delay, unless it has no endpoint."""
        self._counts.begin(
            (each for each in delays if (to := self._services.get(each[0])) and to.capacity), now
        )

    def due(self, now: float) -> list[ExportChange]:
        return [self._change(name) for name in self._counts.due(now)]

    def _change(self, name: str) -> ExportChange:
        service, parts = self._services.get(name), self._counts.parts(name)
        if service is None or not parts:
            return name, service
        # Importers with release 0.7 know only the digest, and renew all connections when it changes.
        return name, replace(service, renewed_parts=parts, endpoints_digest=1)
