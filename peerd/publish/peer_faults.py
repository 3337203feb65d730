"""Keeps the fault of one peer from rewriting the status of every Service.

The link reports the fault at once. Each write to a Service reaches etcd, istiod, kube-proxy and DNS, just
when these have the most to do. So a Service is written only if its calls have moved (`without_noise`), and in
a large mesh only if that lasts (`LastingFaults`).
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from msgspec import DecodeError, convert, json
from msgspec.structs import replace

from peerd.limits import FAULT_REWRITES, STATUS_NAMES
from peerd.model.federation import FederatedName
from peerd.model.kube.meta import ObjectKey, StatusCondition
from peerd.model.problems.exports import ReachProblem
from peerd.model.routing import LOSSY, ClusterRoute, Effect, Reason, Route, effect_of
from peerd.model.service_details import DETAILS, ServiceDetails
from peerd.model.troubles import Loss
from peerd.model.work_budget import Work, WorkBudget
from peerd.publish.conditions import PROBLEM, Condition
from peerd.publish.service_conditions import (
    BACKEND_CUT_OFF,
    FEDERATED,
    MOVED,
    NO_WAY,
    REACHABLE,
    ROUTED,
    SERVICE_TYPES,
)

LASTING_SECONDS = 120.0
"""In a large mesh, a Service shows a fault, or its end, once its routes and links are steady so long."""
LONGEST_SECONDS = 600.0
"""It shows a peer that keeps flapping after this time."""

_FAILING = frozenset({Reason.UNREACHABLE, Reason.WORKLOADS_UNREACHABLE})
PROBE_FAULTS = _FAILING | {Reason.RECOVERING, Reason.LOSSY}
_FAULT_TEXTS = tuple(reason.text for reason in Reason if Route(reason, 0).effect is Effect.MOVED)
STANDING_BY = frozenset({Reason.STANDBY, Reason.FARTHER, Reason.NO_WEIGHT, Reason.SMALL_SHARE})


def without_noise(shown: FederatedName | None, name: FederatedName | None) -> FederatedName | None:
    """Return *name* without the results of probes that move no call. So far, its status says *shown*."""
    if name is None or not any(to.route.reason in PROBE_FAULTS for to in name.unusual):
        return name
    if len(name.unusual) >= STATUS_NAMES.value:
        return name  # the list is cut, so it cannot tell whether calls have moved
    unusual = _without_recoveries(name.unusual)
    if shown is not None and (shown.here, shown.called) == (name.here, name.called):
        before = {to.peer: to for to in shown.unusual}
        if {_kept(before.get(to.peer), to) for to in unusual} == set(shown.unusual):
            unusual = shown.unusual
    return name if unusual == name.unusual else replace(name, unusual=unusual, effect=effect_of(unusual))


def _kept(old: ClusterRoute | None, new: ClusterRoute) -> ClusterRoute:
    """Return the *old* route of a peer if the *new* one differs only in what probes say."""
    if old is None or new.route.reason not in PROBE_FAULTS or new.route.is_called_despite_loss:
        return new
    if new.route.is_called:  # as the last path
        return old if old.route.reason in _FAILING and old.route.part == new.route.part else new
    is_of_ports = old.route.missing_ports or old.route.closed_ports
    return old if old.route.reason in {*_FAILING, Reason.LOSSY, *STANDING_BY} and not is_of_ports else new


def _without_recoveries(routes: Iterable[ClusterRoute]) -> tuple[ClusterRoute, ...]:
    """Show a recovering peer that already gets calls as serving, so that the end of its wait is no change."""
    shown = []
    for to in routes:
        if to.route.reason is not Reason.RECOVERING or not to.route.is_called:
            shown.append(to)
        elif to.route.part:
            shown.append(replace(to, route=replace(to.route, reason=Reason.SERVING, last=False)))
    return tuple(shown)


class _HeldStatus(NamedTuple):
    since: float
    has_path: bool  # both before and after the change


class LastingFaults:
    """Holds back the statuses that differ only by a fault or its end. Times are monotonic.

    It compares with what the API server has, so a replica that starts during a fault waits too.
    """

    def __init__(self, budget: WorkBudget) -> None:
        self._held: dict[ObjectKey, _HeldStatus] = {}
        self._changed_at: dict[ObjectKey, float] = {}
        self._released: set[ObjectKey] = set()
        self._budget, self._rewrites = budget, Work(FAULT_REWRITES)

    def __contains__(self, service: ObjectKey) -> bool:
        return service in self._held

    def __iter__(self) -> Iterator[ObjectKey]:
        return iter(self._held)

    def note_change(self, service: ObjectKey, now: float) -> None:
        """Record that the routes of a Service have changed, even if its status would not show that."""
        self._changed_at[service] = now

    def must_wait(
        self,
        service: ObjectKey,
        written: Iterable[StatusCondition],
        wanted: Iterable[Mapping[str, Any]],
        now: float,
    ) -> bool:
        """Return whether the *written* conditions stay for now. If so, `release` names the Service later."""
        old, new = _by_type(written), _by_type(convert(wanted, list[StatusCondition]))
        if service in self._released or not _differ_by_fault(old, new):
            self.forget(service)
            return False
        since = self._held[service].since if service in self._held else now
        self._held[service] = _HeldStatus(since, old[ROUTED].status == new[ROUTED].status == "True")
        return True

    def forget(self, service: ObjectKey) -> None:
        self._held.pop(service, None)
        self._changed_at.pop(service, None)
        self._released.discard(service)

    def release(self, now: float) -> list[ObjectKey]:
        """Return the Services whose turn has come. Those without a path are the first."""
        due = (
            service
            for service, held in self._held.items()
            if now - self._changed_at.get(service, held.since) >= LASTING_SECONDS
            or now - held.since >= LONGEST_SECONDS
        )
        released = sorted(due, key=lambda service: self._held[service].has_path)
        del released[self._budget.take(self._rewrites, len(released), now) :]
        self._released.update(released)
        return released


def _by_type(conditions: Iterable[StatusCondition]) -> dict[str, Condition]:
    """Return peerd's own conditions of a Service."""
    return {
        one.type: Condition(one.type, one.status, one.reason, one.message)
        for one in conditions
        if one.type in {*SERVICE_TYPES, PROBLEM}
    }


def _shows_fault(status: Mapping[str, Condition]) -> bool:
    """Return whether a fault moves or fails the calls. A drain is none, and neither are lost Pods."""
    if status[ROUTED].reason != MOVED:
        return status[ROUTED].reason in {NO_WAY, BACKEND_CUT_OFF, LOSSY}
    try:
        losses = json.decode(status[DETAILS].message, type=ServiceDetails).moved_from.values()
    except (KeyError, DecodeError):
        return True
    return not losses or Loss.FAULT in losses


def _named_faults(status: Mapping[str, Condition]) -> set[str]:
    """Return the faults in the message of `Routed`. A standby's fault does not change its reason."""
    return {sentence for sentence in status[ROUTED].message.split("; ") if sentence.endswith(_FAULT_TEXTS)}


def _differ_by_fault(old: Mapping[str, Condition], new: Mapping[str, Condition]) -> bool:
    """Return whether one of two statuses shows a fault, and only the conditions that follow faults differ."""
    if old == new or old.keys() != new.keys() or ROUTED not in new:
        return False
    reasons = {kind: {old[kind].reason, new[kind].reason} for kind in new if old[kind] != new[kind]}
    if not reasons.keys() <= {ROUTED, DETAILS, FEDERATED, REACHABLE} or len(reasons.get(FEDERATED, ())) > 1:
        return False
    if _shows_waypoint_down(old) != _shows_waypoint_down(new):
        return True
    has_fault = _shows_fault(old) or _shows_fault(new) or _named_faults(old) != _named_faults(new)
    return has_fault and NO_WAY in reasons.get(REACHABLE, {NO_WAY})


def _shows_waypoint_down(status: Mapping[str, Condition]) -> bool:
    """Return whether our waypoint has no ready Pod. It often serves all Services, and may only be busy."""
    return REACHABLE in status and f" {ReachProblem.WaypointDown.code}]" in status[REACHABLE].message
