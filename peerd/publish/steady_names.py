"""Keeps the status of a Service still while its Pods come and go.

Between the old Pod and the new one, a Service may have no ready endpoint for a moment. Scaling to zero passes
through several states. So bad news of this kind is published only after it has lasted a while. Good news, and
faults of clusters, do not wait here, except for the end of a fault that has just come back.
"""

import math

from peerd.model.federation import FederatedName
from peerd.model.routing import Effect
from peerd.publish.peer_faults import PROBE_FAULTS

SETTLE_SECONDS = 10.0
_RELAPSE_SECONDS = 30.0  # a fault that begins so soon after the last one has come back
_AFTER_RELAPSE = 15.0  # seconds. Its end shows after this time, so a flapping peer is not written each time
_OURS = ""  # stands for our own Pods under an ordinary name, which has no obstacles


class SteadyNames:
    """Decides when a changed name is shown. Times are monotonic."""

    def __init__(self) -> None:
        self.shown: dict[str, FederatedName] = {}
        self._waiting: dict[str, tuple[FederatedName, float]] = {}  # the latest state, and when it is due
        self._new: set[str] = set()
        self._fault_ended_at: dict[str, float] = {}
        self._relapsed: set[str] = set()

    def is_new(self, key: str) -> bool:
        """Whether the name has only just appeared, so that its Pods may still be starting."""
        return key in self._new

    def put(self, key: str, name: FederatedName | None) -> None:
        """Show a state at once."""
        self._waiting.pop(key, None)
        self._new.discard(key)
        if name is None:
            self.shown.pop(key, None)
            self._fault_ended_at.pop(key, None)
            self._relapsed.discard(key)
        else:
            self.shown[key] = name

    def update(self, key: str, name: FederatedName | None, now: float) -> None:
        """Show a state at once, or keep it for `release`."""
        shown = self.shown.get(key)
        if shown is not None and name is not None and self._ends_relapse(key, shown, name, now):
            self._waiting[key] = name, self._waiting[key][1] if key in self._waiting else now + _AFTER_RELAPSE
            return
        if name is None or not (lacks := _lacks(name) - ({_OURS} if shown is None else set())):
            self.put(key, name)
            return
        due = self._waiting[key][1] if key in self._waiting else now + SETTLE_SECONDS
        is_new = shown is None or (name.own and not shown.own)
        if shown is not None and not lacks <= _lacks(shown) and _rest(name) == _rest(shown):
            self._waiting[key] = name, due
        elif is_new or key in self._new:
            self.shown[key], self._waiting[key] = name, (name, due)
            self._new.add(key)
        else:
            self.put(key, name)

    def _ends_relapse(self, key: str, shown: FederatedName, name: FederatedName, now: float) -> bool:
        """Follow the faults of a name, and return whether *name* only ends one that had come back."""
        old, new = _faulty(shown), _faulty(name)
        if new - old:
            is_relapse = now - self._fault_ended_at.get(key, -math.inf) < _RELAPSE_SECONDS
            (self._relapsed.add if is_relapse else self._relapsed.discard)(key)
        elif new < old:
            self._fault_ended_at[key] = now
        is_same = (shown.service, shown.own, shown.clusters) == (name.service, name.own, name.clusters)
        return new < old and is_same and key in self._relapsed

    def release(self, now: float) -> list[FederatedName]:
        """Show the states that have waited long enough, and return them."""
        due = {key: name for key, (name, time) in self._waiting.items() if time <= now}
        for key, name in due.items():
            self.put(key, name)
        return list(due.values())


def _faulty(name: FederatedName) -> set[str]:
    """Return the links whose probes are not good."""
    return {to.peer for to in name.unusual if to.route.reason in PROBE_FAULTS}


def _lacks(name: FederatedName) -> set[object]:
    ours = [_OURS] if name.is_local and name.others and not name.here else []
    backends = [name.routes] if name.routes.idle_backends or name.routes.cut_off else []
    clusters = (to.cluster for to in name.unusual if to.route.reason.is_of_pods)
    of_backends = ((to.host, cluster) for to in name.routes.backends for cluster in to.without_pods)
    unready = [] if name.here or name.called or not name.others else [name.unready]
    return {*name.obstacles, *unready, *ours, *backends, *clusters, *of_backends}


def _rest(name: FederatedName) -> object:
    """Return the part of a state that does not depend on Pods."""
    faults = [
        (each.cluster, each.route.reason) for each in name.unusual if each.route.effect is not Effect.NONE
    ]
    return name.service, name.own, name.clusters, name.others, name.effect, faults
