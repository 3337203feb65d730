"""Tells apart the kinds of news about a Service that may not last: a gap between Pods, and a fault."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import DecodeError, json

from peerd.model.call_status import Loss
from peerd.model.federation import FederatedName
from peerd.model.problems.exports import ReachProblem
from peerd.model.routing import LOSSY, CallShare, Effect, Reason
from peerd.model.service_details import DETAILS, ServiceDetails
from peerd.status.conditions import Condition
from peerd.status.probe_noise import PROBE_FAULTS
from peerd.status.service_conditions import BACKEND_CUT_OFF, FEDERATED, MOVED, NO_WAY, REACHABLE, ROUTED

Names = Mapping[str, FederatedName]
"""The names of one Service, by their keys."""
Status = Mapping[str, Condition]
"""peerd's own conditions of one object, by their types."""

_OURS = ""  # stands for our own Pods under an ordinary name, which has no obstacles
_AVOIDED = frozenset(reason for reason in Reason if CallShare(reason, 0).effect is Effect.MOVED)


# -- Pods that come and go -------------------------------------------------------------------------------


def is_gap(before: Names, after: Names) -> bool:
    """Return whether the only news is that Pods are missing, as between an old Pod and a new one."""
    return (
        before.keys() == after.keys()
        and any(not _lacks(name) <= _lacks(before[key]) for key, name in after.items())
        and all(_rest(name) == _rest(before[key]) for key, name in after.items())
    )


def begins_without_pods(before: Names, after: Names) -> bool:
    """Return whether a name appears, or we begin to export it, while its Pods may still be starting."""
    return any(
        _lacks(name) - {_OURS} if key not in before else name.own and not before[key].own and _lacks(name)
        for key, name in after.items()
    )


def lacks_pods(names: Names) -> bool:
    return any(map(_lacks, names.values()))


def _lacks(name: FederatedName) -> set[object]:
    ours = [_OURS] if name.is_local and name.others and not name.here else []
    backends = [name.routes] if name.routes.idle_backends or name.routes.cut_off else []
    clusters = (to.cluster for to in name.unusual if to.call_share.reason.is_of_pods)
    of_backends = ((to.host, cluster) for to in name.routes.backends for cluster in to.without_pods)
    unready = [] if name.here or name.called or not name.others else [name.unready]
    return {*name.obstacles, *unready, *ours, *backends, *clusters, *of_backends}


def _rest(name: FederatedName) -> object:
    """Return the part of a state that does not depend on Pods."""
    faults = [
        (each.cluster, each.call_share.reason)
        for each in name.unusual
        if each.call_share.effect is not Effect.NONE
    ]
    return name.service, name.own, name.clusters, name.others, name.effect, faults


# -- faults ----------------------------------------------------------------------------------------------


class Faults(NamedTuple):
    """The faults behind a status that may concern all Services together."""

    of_peers: frozenset[tuple[str, Reason]] = frozenset()  # also of those that only stand by
    is_waypoint_down: bool = False  # ours, which may only be busy


NO_FAULTS = Faults()


def faults_of(names: Iterable[FederatedName]) -> Faults:
    peers, is_down = set[tuple[str, Reason]](), False
    for name in names:
        peers.update(
            (to.cluster, to.call_share.reason) for to in name.unusual if to.call_share.reason in _AVOIDED
        )
        is_down |= any(each.code == ReachProblem.WaypointDown.code for each in name.obstacles)
    return Faults(frozenset(peers), is_down) if peers or is_down else NO_FAULTS


def faulty_links(names: Names, *, with_pods: bool = False) -> frozenset[str]:
    """Return the links whose probes are not good, or only those that lead to Pods of the Service."""
    return frozenset(
        to.peer
        for name in names.values()
        for to in name.unusual
        if to.call_share.reason in PROBE_FAULTS and not (with_pods and to.cluster in name.idle)
    )


def have_same_clusters(before: Names, after: Names) -> bool:
    return before.keys() == after.keys() and all(
        (name.own, name.clusters) == (before[key].own, before[key].clusters) for key, name in after.items()
    )


def differ_by_calls(old: Status, new: Status) -> bool:
    """Return whether two statuses differ only in the conditions that say where calls go."""
    return (
        old.keys() == new.keys() >= {ROUTED, FEDERATED}
        and all(old[kind] == new[kind] for kind in new.keys() - {ROUTED, DETAILS, FEDERATED, REACHABLE})
        and old[FEDERATED].reason == new[FEDERATED].reason
    )


def differ_by_fault(old: Status, new: Status, old_faults: Faults, new_faults: Faults) -> bool:
    """Return whether a fault, or its end, explains why two statuses `differ_by_calls`."""
    if old_faults.is_waypoint_down != new_faults.is_waypoint_down:
        return True
    before, after = old.get(REACHABLE), new.get(REACHABLE)
    if before and after and before != after and NO_WAY not in {before.reason, after.reason}:
        return False
    return _shows_fault(old) or _shows_fault(new) or old_faults != new_faults


def turns_red(old: Status, new: Status) -> bool:
    """Return whether *old* says that calls work, and *new* that they fail."""
    return any(old[kind].status != new[kind].status == "False" for kind in (ROUTED, REACHABLE) if kind in new)


def loses_last_path(old: Status, new: Status) -> bool:
    return ROUTED in old.keys() & new.keys() and old[ROUTED].status == "True" and new[ROUTED].reason == NO_WAY


def _shows_fault(status: Status) -> bool:
    """Return whether a fault moves or fails the calls. A drain is none, and neither are lost Pods."""
    if status[ROUTED].reason != MOVED:
        return status[ROUTED].reason in {NO_WAY, BACKEND_CUT_OFF, LOSSY}
    try:
        losses = json.decode(status[DETAILS].message, type=ServiceDetails).moved_from.values()
    except KeyError, DecodeError:
        return True
    return not losses or Loss.FAULT in losses
