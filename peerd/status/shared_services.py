"""One row of `peerd status --services`, made from the conditions of a Service.

peerd makes the row from the conditions as they are now. A user who may not ask peerd makes it from the
conditions that peerd has written. So both see the same verdict, the second one later.
"""

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from peerd.limits import STATUS_NAMES
from peerd.model.diagnostic import Level
from peerd.model.keys import ISTIO_GLOBAL, SCOPE
from peerd.model.problems.catalogue import AREAS
from peerd.model.problems.exports import ReachProblem
from peerd.model.record import Record
from peerd.model.service_details import DETAILS, ServiceDetails
from peerd.status.conditions import PROBLEM, Condition
from peerd.status.service_conditions import (
    AS_USUAL,
    CONFLICT,
    FEDERATED,
    MOVED,
    REACHABLE,
    ROUTED,
    TAKEOVER,
    WAITING,
)

BAD_STATUS = {ROUTED: "False", REACHABLE: "False", PROBLEM: "True", TAKEOVER: "False", CONFLICT: "True"}
"""For each type of condition, the status that shows a problem. Those about calls come first."""

_LEVELS = {each.reason: each.severity for each in AREAS[ReachProblem]} | {
    "NotAsMeant": Level.WARNING,
    MOVED: Level.WARNING,
    WAITING: Level.UNKNOWN,
}
VERDICTS = {Level.ERROR: "error", Level.WARNING: "warning", Level.UNKNOWN: "unknown"}
_NOT_SHARED = "it has a label that asks to share it, but peerd does not say that it is shared"


class Server(Record, frozen=True, rename="camel"):
    """A cluster that has the service. `share` is its percentage of the new connections from our cluster."""

    cluster: str
    share: float | None  # None: it follows the numbers of ready Pods, which are not known here
    ready_endpoints: int | None = None


class SharedService(Record, frozen=True, rename="camel"):
    """docs/reference/json.md describes the fields."""

    kind: str
    namespace: str
    name: str
    names: tuple[str, ...] = ()
    shared: bool = False
    importers: tuple[str, ...] | None = None
    segment_only: bool = False
    served_by: tuple[Server, ...] = ()
    shares_of: str = ""
    truncated: bool = False
    verdict: str = "ok"
    reason: str = ""
    message: str = ""


def level_of(reason: str) -> Level:
    """Return the severity of a condition that shows a problem."""
    return _LEVELS.get(reason, Level.ERROR)


def asks_to_share(labels: Mapping[str, str]) -> bool:
    scope = labels.get(SCOPE.name, "")
    return scope != "cluster" and (bool(scope) or labels.get(ISTIO_GLOBAL) == "true")


def shared_service(kind: str, key: str, conditions: Iterable[Condition]) -> SharedService:
    namespace, _, name = key.partition("/")
    by_type = {each.type: each for each in conditions}
    try:
        details = msgspec.json.decode(by_type[DETAILS].message, type=ServiceDetails)
    except KeyError, msgspec.DecodeError:
        details = ServiceDetails()
    is_shared = FEDERATED in by_type and by_type[FEDERATED].status == "True"
    importers, (level, cause) = details.importers, _worst(by_type, details)
    return SharedService(
        kind,
        namespace,
        name,
        names=details.hosts,
        shared=is_shared,
        importers=() if not is_shared else None if importers is None else importers.clusters,
        segment_only=importers is not None and importers.segment_only,
        served_by=tuple(_servers(details, is_shared=is_shared)),
        shares_of=details.routed_host or next(iter(details.hosts), ""),
        truncated=len(details.exporters) >= STATUS_NAMES.value or (importers is not None and importers.more),
        verdict=VERDICTS.get(level, "ok"),
        reason=cause.reason,
        message=cause.message,
    )


def _worst(by_type: Mapping[str, Condition], details: ServiceDetails) -> tuple[Level, Condition]:
    found = [
        (level_of(each.reason), each)
        for each in filter(None, map(by_type.get, BAD_STATUS))
        if each.status == BAD_STATUS[each.type] or each.reason in {WAITING, MOVED}
    ]
    if details.unready and ROUTED in by_type and by_type[ROUTED].status == "False":  # not scaled to zero
        found.insert(0, (Level.ERROR, by_type[ROUTED]))
    if ROUTED in by_type and by_type[ROUTED].reason == MOVED:  # then unready Pods fail no call
        found = [each for each in found if each[1].reason != ReachProblem.NotReady.reason]
    if FEDERATED not in by_type:
        found.append((Level.UNKNOWN, Condition(FEDERATED, "Unknown", "NotShared", _NOT_SHARED)))
    fine = by_type.get(ROUTED) or by_type.get(REACHABLE) or Condition(ROUTED, "True", AS_USUAL)
    return max(found, key=lambda each: each[0], default=(Level.OK, fine))


def _servers(details: ServiceDetails, *, is_shared: bool) -> Iterator[Server]:
    is_here = details.called_here or (is_shared and not details.exporters and not details.idle_here)
    called = {*details.called, *([details.cluster] if is_here else [])}
    own = [details.cluster] if details.cluster and (is_shared or is_here) else []
    for cluster in (*own, *details.exporters):
        share = 100.0 if len(called) == 1 else details.shares.get(cluster)
        yield Server(cluster, share if cluster in called else 0.0)
