"""Delays small changes of capacity, so that exports stay steady while Pods come and go (decision D20).

A service is compared with its last announcement. A change is sent at once if the service is new or removed,
or if a field other than the capacity has changed. It is also sent at once if the capacity
rises from 0 or falls by a quarter or more, or if a group of Pods comes or goes. The Pods with the same ports
count like a service of their own.

Any other change waits until the capacity has been stable for 5 s. The wait ends at the latest 30 s after the
first delayed change.
"""

import heapq
from collections.abc import Iterable
from dataclasses import dataclass

from peerd.model.federation import Capacity, FederatedService, count_healthy

ExportChange = tuple[str, FederatedService | None]
"""The name of an exported service and its new summary. The summary is None if the service is removed."""


_QUIET_SECONDS = 5.0
_LONGEST_SECONDS = 30.0
_LARGE_LOSS = 0.25


@dataclass(slots=True)
class _Delayed:
    service: FederatedService
    first_change: float
    last_change: float

    @property
    def due_at(self) -> float:
        return min(self.last_change + _QUIET_SECONDS, self.first_change + _LONGEST_SECONDS)


class SteadyExports:
    """`put` and `due` return the changes to announce now, in order. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._announced: dict[str, FederatedService] = {}
        self._delayed: dict[str, _Delayed] = {}
        self._timers: list[tuple[float, str]] = []  # a heap; a timer may fire before its service is due

    def put(self, changes: Iterable[ExportChange], now: float) -> list[ExportChange]:
        urgent: list[ExportChange] = []
        for name, service in changes:
            if service is None:
                self._delayed.pop(name, None)
                if self._announced.pop(name, None) is not None:
                    urgent.append((name, None))
            elif _is_urgent(self._announced.get(name), service):
                self._delayed.pop(name, None)
                if self._announced.get(name) != service:
                    self._announced[name] = service
                    urgent.append((name, service))
            else:
                self._delay(name, service, now)
        return urgent

    def due(self, now: float) -> list[ExportChange]:
        due: list[ExportChange] = []
        while self._timers and self._timers[0][0] <= now:
            _, name = heapq.heappop(self._timers)
            delayed = self._delayed.get(name)
            if delayed is None:
                continue
            if delayed.due_at > now:
                heapq.heappush(self._timers, (delayed.due_at, name))
                continue
            del self._delayed[name]
            self._announced[name] = delayed.service
            due.append((name, delayed.service))
        return due

    def next_due(self) -> float | None:
        """Return when to call `due` next, or None if no timer is set."""
        return self._timers[0][0] if self._timers else None

    def _delay(self, name: str, service: FederatedService, now: float) -> None:
        delayed = self._delayed.get(name)
        if delayed is None:
            self._delayed[name] = delayed = _Delayed(service, now, now)
            heapq.heappush(self._timers, (delayed.due_at, name))
        elif delayed.service != service:
            delayed.service = service
            delayed.last_change = now


def _is_urgent(announced: FederatedService | None, service: FederatedService) -> bool:
    if announced is None or announced == service:
        return True  # a return to the announced value cancels the delayed change
    if _without_capacity(announced) != _without_capacity(service):
        return True
    pairs = zip(_capacities(announced), _capacities(service), strict=True)
    counts = ((count_healthy(before), count_healthy(after)) for before, after in pairs if before != after)
    return any(before == 0 or after <= before * (1 - _LARGE_LOSS) for before, after in counts)


def _capacities(service: FederatedService) -> tuple[tuple[Capacity, ...], ...]:
    return service.capacity, service.sidecars, *(each.capacity for each in service.port_sets)


def _without_capacity(service: FederatedService) -> tuple[object, ...]:
    groups = [(group.labels, group.missing_ports) for group in service.groups.groups]
    others = (
        getattr(service, field)
        for field in FederatedService.__struct_fields__
        if field not in {"capacity", "sidecars", "groups", "port_sets"}
    )
    return service.groups.keys, groups, [each.ports for each in service.port_sets], *others
