"""Remembers which waypoints of peers were equal to ours, and ends their rollout windows (decision D108).

Derivation compares the waypoints, but has neither a clock nor a past. A new process takes the running windows
from the status of the Services. It opens none by itself until it has seen equal waypoints.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

import msgspec

from peerd.derive.commit import Commit
from peerd.model.changes import RolloutChange
from peerd.model.clock import Clock
from peerd.model.kube.core import Service
from peerd.model.kube.meta import ObjectKey
from peerd.model.rollout import Rollout, RolloutKey, WaypointComparison, is_of_parent, joined, lends_to
from peerd.model.service_details import DETAILS, ServiceDetails

_INTERVAL = 1.0  # seconds


class RolloutTimer:
    """Opens and ends the rollout windows, and gives each change to *emit*.

    *is_current* says whether we have all our objects, and the present summaries of a link's peer. Until then,
    waypoints may only seem equal.
    """

    def __init__(
        self,
        clock: Clock,
        services: Mapping[str, Service],
        is_current: Callable[[ObjectKey], bool],
        emit: Callable[[list[RolloutChange]], None],
    ) -> None:
        self._clock, self._services, self._is_current, self._emit = clock, services, is_current, emit
        self._rollouts: dict[RolloutKey, Rollout] = {}
        self._unsettled: dict[RolloutKey, WaypointComparison] = {}  # those not known to be equal

    def committed(self, commit: Commit) -> None:
        self._update(commit.compared_waypoints)

    async def run(self) -> None:
        while True:
            await asyncio.sleep(_INTERVAL)
            self.tick()

    def tick(self) -> None:
        """End the windows whose time is over, and notice the links that have become current."""
        self._update([*self._unsettled.items()])

    def _update(self, pairs: Sequence[tuple[RolloutKey, WaypointComparison | None]]) -> None:
        changes, now = [], int(self._clock.time())
        of_new_backends = self._of_new_backends(pairs)
        for key, compared in pairs:
            last, rollout = self._rollouts.pop(key, None), None
            self._unsettled.pop(key, None)
            if compared and compared.is_equal and self._is_current(ObjectKey.parse(key[1])):
                rollout = Rollout(compared.service, compared.cluster)
            elif compared:
                self._unsettled[key] = compared
                known = last or self._in_status(key[0], compared) or of_new_backends.get(key)
                rollout = known and known.continued(now, compared.seconds)
            if rollout is not None:
                self._rollouts[key] = rollout
            if rollout != last:
                changes.append(RolloutChange(key, rollout))
        if changes:
            self._emit(changes)

    def _of_new_backends(
        self, pairs: Sequence[tuple[RolloutKey, WaypointComparison | None]]
    ) -> dict[RolloutKey, Rollout | None]:
        """Return the windows that backends join, if a route first leads to them while policies differ."""
        new = {
            key: compared
            for key, compared in pairs
            if compared and not compared.is_equal and is_of_parent(key)
            if key not in self._rollouts and key not in self._unsettled
        }
        windows = defaultdict[tuple[str, str], list[Rollout]](list)
        for key, rollout in self._rollouts.items() if new else ():
            for parent in lends_to(key):
                windows[parent].append(rollout)
        return {key: joined(compared, windows[key[1:]]) for key, compared in new.items()}

    def _in_status(self, called: str, compared: WaypointComparison) -> Rollout | None:
        """Return the window that an earlier process, or another replica, has written."""
        service = self._services.get(called)
        conditions = () if service is None else service.status.conditions
        text = next((each.message for each in conditions if each.type == DETAILS), "{}")
        with suppress(msgspec.DecodeError):
            for each in msgspec.json.decode(text, type=ServiceDetails).rollouts:
                if each.began and (each.service, each.cluster) == (compared.service, compared.cluster):
                    return each
        return None
