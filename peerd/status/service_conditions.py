"""Conditions of Services and ServiceExports: pure functions of derived data (decisions D25, D27, D32).

The conditions contain no counts or Pod names, so they do not change while Pods come and go. Only the shares
of a steered name may.
"""

from collections.abc import Collection, Iterable, Sequence

import msgspec

from peerd.derive.names.clusterset import DOMAIN
from peerd.derive.names.scope import how_to_share
from peerd.limits import STATUS_MESSAGE_CHARACTERS, STATUS_NAMES, hit
from peerd.model import keys
from peerd.model.bridge import Bridge
from peerd.model.call_status import CallState
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import FederatedName
from peerd.model.printable import some
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.catalogue import PROBLEMS
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.names import ConflictProblem, ServiceExportProblem
from peerd.model.problems.process import ProcessProblem
from peerd.model.problems.routing import SteeringProblem
from peerd.model.problems.waypoints import ClosedProblem
from peerd.model.routing import LOSSY, REFUSALS, Effect, Reason
from peerd.model.service_details import DETAILS, Importers, ServiceDetails
from peerd.status.call_status import CLOSING, DROPPED_BY, UNREADY, fails_at_backend, own_failure, state_of
from peerd.status.conditions import PROBLEM, Condition, false, problem, true

FEDERATED = "peering.peerd.io/Federated"
REACHABLE = "peering.peerd.io/Reachable"
ROUTED = "peering.peerd.io/Routed"
TAKEOVER = "peering.peerd.io/Takeover"
CONFLICT = "Conflict"
"""This condition type and its reasons come from the Multi-Cluster Services API (decision D32)."""

NO_WAY = "NoWay"
"""The reason of a name whose calls fail because of a fault on the way to its endpoints."""

MOVED = "Moved"
AS_USUAL = "AsUsual"
BACKEND_CUT_OFF = "BackendCutOff"
CALLS_FAIL = "CallsFail"
WAITING = "Waiting"
CLOSED = "Closed"
_IN_MESH = "InMesh"

SERVICE_TYPES = (FEDERATED, REACHABLE, ROUTED, TAKEOVER, DETAILS, CONFLICT)
TIMED_BY_REASON = (ROUTED,)
"""`Routed` stays true when calls move, so a new reason counts as a transition too."""

_REASON_OF_STATE = {
    CallState.NO_PATH: NO_WAY,
    CallState.NOT_READY: "NoEndpoints",
    CallState.NO_ENDPOINTS: "NoEndpoints",
    CallState.LOSSY: LOSSY,
    CallState.SOME_FAIL: CALLS_FAIL,
    CallState.MOVED: MOVED,
    CallState.OK: AS_USUAL,
    CallState.CLOSED: CLOSED,
}
# The first that any name has is shown.
_ROUTED_REASONS = (NO_WAY, "NoEndpoints", BACKEND_CUT_OFF, LOSSY, CALLS_FAIL, MOVED, AS_USUAL, CLOSED)
_WITHOUT_PODS = {"OnlyElsewhere", "NoEndpoints", ReachProblem.PeersLeftOut.reason}  # reasons of Reachable
_FAULTS = {Reason.STALE, Reason.UNREACHABLE, Reason.WORKLOADS_UNREACHABLE, Reason.NO_GATEWAY, Reason.LOSSY}
_MARKED = REFUSALS | CLOSING | _FAULTS
_BEFORE_STEERING = {AddonProblem.DistributionBeforeSteering.code, SteeringProblem.WeightsAreRounded.code}
_CONFLICT_REASONS = {
    "spec.ports": "PortConflict",
    "spec.trafficDistribution": "TrafficDistributionConflict",
    "metadata.labels[solo.io/service-scope]": "LabelsConflict",
    "spec.ipFamilies": "IPFamilyConflict",
    # Fields of ServiceExports:
    "spec.clusterIP": "TypeConflict",
    "spec.sessionAffinity": "SessionAffinityConfigConflict",
}


def service_conditions(
    cluster: str,
    names: Sequence[FederatedName],
    diagnostics: Collection[Diagnostic],
    *,
    external: bool = False,
    is_new: bool = False,
    importers: Importers | None = None,
) -> tuple[Condition, ...]:
    """Return all conditions of one Service. There are none if it has no global names and no problems.

    Args:
        cluster: the id of this cluster.
        names: the global names of the Service.
        diagnostics: the problems of the Service.
        external: whether the Service has the type ExternalName.
        is_new: whether the Service has only just got its names.
        importers: the first clusters that may import the Service.
    """
    conditions: list[Condition] = []
    if names:
        conditions += [
            _federated(cluster, names, diagnostics, external=external),
            _details(cluster, names, importers),
        ]
    routed = _routed(names)
    if any(name.own for name in names):
        conditions += [
            _conflict(diagnostics),
            _closed(diagnostics)
            or _with_window_hint(_with_export_to(_reachable(names, routed), importers), names),
        ]
    if routed is not None:
        conditions.append(_with_drop(_with_lost_weights(routed, names, diagnostics), names))
    if refused := [each for each in diagnostics if condition_of(each) == TAKEOVER]:
        conditions.append(false(TAKEOVER, "Refused", _text(refused)))
    if left_open := [each for each in diagnostics if each.code == ProcessProblem.NameStillOpen.code]:
        # Nothing may call the name closed.
        text = _text(left_open)
        conditions = [false(c.type, left_open[0].code, text) if c.reason == CLOSED else c for c in conditions]
        diagnostics = [each for each in diagnostics if not ClosedProblem.has(each)]
    return (*(map(_waiting, conditions) if is_new else conditions), *_others(diagnostics))


def export_conditions(
    cluster: str,
    names: Sequence[FederatedName],
    diagnostics: Collection[Diagnostic],
) -> tuple[Condition, ...]:
    """Return the conditions of a ServiceExport, as defined by the Multi-Cluster Services API."""
    valid = true("Valid", "Valid", "the Service can be exported")
    for each in filter(ServiceExportProblem.has, diagnostics):
        if each.severity is Level.ERROR:
            ready = false("Ready", "Failed", _text([each]))
            reason = PROBLEMS[each.code].reason
            return valid if reason == ready.reason else false("Valid", reason, ready.message), ready
    name = next((name for name in names if name.own and name.host.endswith(f".{DOMAIN}")), None)
    if name is None:
        return valid, false("Ready", "Pending", "the Service is not exported yet")
    ready = true("Ready", "Exported", _served_by(name.host, name, cluster))
    return valid, ready, _conflict(diagnostics), *_others(diagnostics)


def list_clusters(clusters: Iterable[str], total: int) -> str:
    """List *clusters*, which are the first of *total*. A long list ends with "N more"."""
    listed = list(clusters)
    if total > len(listed):
        hit(STATUS_NAMES)
        listed.append(f"{total - len(listed)} more")
    return ", ".join(listed)


def _served_by(hosts: str, name: FederatedName, cluster: str) -> str:
    """Only a cluster with a usable endpoint serves a name. The other exporters are listed apart."""
    marks = {
        each.cluster: each.call_share.reason for each in name.unusual if each.call_share.reason in _MARKED
    }
    serving = [
        f"{each} ({marks[each]})" if each in marks else each
        for each in name.clusters
        if each not in name.idle
    ]
    idle = list(name.idle)
    more_serving = name.others - len(serving) - len(idle) - name.more_idle
    if name.own:
        (idle if name.idle_here else serving).insert(0, f"{cluster} (this cluster)")
    text = f"{hosts} is served by no cluster"
    if serving or more_serving:
        text = f"{hosts} is served by clusters {list_clusters(serving, len(serving) + more_serving)}"
    if idle:
        text += f"; there is no usable endpoint in {list_clusters(idle, len(idle) + name.more_idle)}"
    return text


def condition_of(diagnostic: Diagnostic) -> str:
    """Return the type of the condition that shows a problem of a Service."""
    if ReachProblem.has(diagnostic):
        return REACHABLE
    if ConflictProblem.has(diagnostic) and diagnostic.severity is Level.ERROR:
        return CONFLICT
    return TAKEOVER if diagnostic.field == keys.TAKEOVER.field else PROBLEM


def _others(diagnostics: Iterable[Diagnostic]) -> tuple[Condition, ...]:
    return problem(each for each in diagnostics if condition_of(each) == PROBLEM)


def _hosts(names: Iterable[FederatedName]) -> tuple[str, ...]:
    return tuple(sorted({host for name in names for host in (name.host, name.ordinary_host) if host}))


def _details(cluster: str, names: Sequence[FederatedName], importers: Importers | None) -> Condition:
    name = _main(names) or names[0]
    details = ServiceDetails(
        cluster=cluster,
        hosts=_hosts(names),
        exporters=max((each.clusters for each in names), key=len),
        routed_host=name.host if name.mode.has_istiod or name.is_local else "",
        called=name.called,
        called_here=name.here and bool(name.others),
        steered=bool(name.steered_by),
        bridged=any(each.bridge for each in names),
        no_global_names=all(name.is_local for name in names),
        only_asked_names=name.only_asked_names,
        rollouts=max((each.rollouts for each in names), key=len),
        moved_from=dict(name.losses or ()),
        unready=() if name.here or name.called or not name.others else name.unready,
        lossy=tuple(name.lossy),
        importers=importers,
        shares={to.cluster: to.call_share.percent for to in name.unusual if to.call_share.percent},
        idle_here=name.idle_here and not name.others,
    )
    text = msgspec.json.encode(details).decode()
    while len(text) > STATUS_MESSAGE_CHARACTERS.value and (shorter := _shorter(details)):
        details, text = shorter, msgspec.json.encode(shorter).decode()  # a cut text is no JSON
    return true(DETAILS, "Json", text)


def _shorter(details: ServiceDetails) -> ServiceDetails | None:
    """Leave out what is missed least. A new peerd needs the rollouts."""
    replace, importers = msgspec.structs.replace, details.importers
    if importers is not None:
        fewer = replace(importers, clusters=importers.clusters[:-1], more=True)
        return replace(details, importers=fewer if fewer.clusters else None)
    if details.shares:
        return replace(details, shares={})
    return replace(details, rollouts=details.rollouts[:-1]) if details.rollouts else None


def _main(names: Sequence[FederatedName]) -> FederatedName | None:
    """Return the name that `Routed` describes. If the ordinary one is shared, callers use that."""
    return _worst(name for name in names if name.is_local) or _worst(names)


def _worst(names: Iterable[FederatedName]) -> FederatedName | None:
    """Of the names that other clusters export too, return the one whose calls fare worst."""
    shared = (name for name in names if name.others)
    return min(
        shared, key=lambda each: (_ROUTED_REASONS.index(_routed_reason(each)), each.host), default=None
    )


def _federated(
    cluster: str,
    names: Sequence[FederatedName],
    diagnostics: Iterable[Diagnostic],
    *,
    external: bool,
) -> Condition:
    """Return the condition that says which clusters serve a Service's names.

    A closed name is left out while another one is open. A problem of its own reports it.
    """
    shown = [name for name in names if _routed_reason(name) != CLOSED] or names
    hosts = ", ".join(_hosts(shown))
    most = max(shown, key=lambda name: (name.others, name.own, name.effect is not Effect.NONE))
    # A peer without Pods may route only one of the names to other Pods.
    idle = tuple(each for each in most.idle if not any(each in name.called for name in shown))
    served = _served_by(hosts, msgspec.structs.replace(most, idle=idle), cluster)
    if not any(name.own for name in names):
        fix = (
            "an ExternalName Service has no endpoints to share"
            if external
            else f"to share it here too, {how_to_share(diagnostics)}"
        )
        return false(FEDERATED, "NotExported", f"{served}; {fix}")
    return true(FEDERATED, "Exported" if most.others else "OnlyHere", served)


def _routed(names: Sequence[FederatedName]) -> Condition | None:
    """Say where calls from this cluster go. Further names are mentioned only if they fail."""
    name = _main(names)
    if name is None:
        return None
    reason = _routed_reason(name)
    more = [f"{name.more_called} more"] if name.more_called else []
    called = ", ".join([*(["this cluster"] if name.here else []), *name.called, *more])
    causes = [
        f"{each.cluster if each.peer else 'this cluster'} {each.call_share.text}" for each in name.unusual
    ]
    if dict(name.losses or ()).keys() - {each.cluster for each in name.unusual}:
        causes.insert(0, f"this cluster {Reason.NO_ENDPOINTS.text}")  # only then does it lack a route
    if name.steered_by:
        causes.append(f"the annotations in cluster {name.steered_by} decide: {name.steered_with}")
    if reason == NO_WAY:
        rest = [f"they still go to {called}, because nothing else is left"] if called else []
        return false(
            ROUTED, reason, "; ".join([f"calls to {name.host} have no path that works", *causes, *rest])
        )
    cut_off = [other for other in (name, *names) if called and other.routes.cut_off]
    if cut_off or fails_at_backend(name) or (name.routes.diverted_by and not own_failure(name)):
        return _by_routes(cut_off[0] if cut_off else name)
    if failing := sorted(other.host for other in names if other.effect is Effect.FAILING):
        causes.append(f"calls to {some(failing)} have no path that works")
    if reason == CLOSED:
        return false(ROUTED, reason, "; ".join([f"{name.host} is closed", *causes]))
    if not called:
        obstacles = {each for other in names for each in other.obstacles}
        left_out = sorted(each for each in obstacles if each.code == ReachProblem.PeersLeftOut.code)
        texts = (
            f"no cluster has a ready endpoint for {name.host}",
            *(f"{to} {UNREADY}" for to in name.unready),
        )
        return false(ROUTED, reason, _text(left_out) or "; ".join(texts))
    told = {(to.cluster, each.cause) for to in name.unusual for each in to.call_share.dangers}
    further = [
        (other, to)
        for other in names
        for to in other.unusual
        if any((to.cluster, each.cause) not in told for each in to.call_share.dangers)
    ]
    causes += [
        f"by {other.host}, {to.cluster} {to.call_share.text}" for other, to in further[: STATUS_NAMES.value]
    ]
    if reason != LOSSY and any(
        other.steered_by and state_of(other) is CallState.SOME_FAIL for other in names
    ):
        reason = CALLS_FAIL
    return _with_backends(
        name, reason, [f"calls to {name.host} go to {called}", *causes, *name.routes.other_shares]
    )


def _with_lost_weights(
    routed: Condition, names: Sequence[FederatedName], diagnostics: Iterable[Diagnostic]
) -> Condition:
    """Add the problem because of which a steered name leaves out a peer that should get calls."""
    causes = sorted(each for each in diagnostics if each.code in _BEFORE_STEERING)
    if not causes or not any(
        to.call_share.reason in {Reason.FARTHER, Reason.SMALL_SHARE}
        for name in names
        for to in (name.unusual if name.steered_by else ())
    ):
        return routed
    return msgspec.structs.replace(routed, message=f"{routed.message}; but {causes[0].message}")


def _with_drop(routed: Condition, names: Iterable[FederatedName]) -> Condition:
    """Name what drops calls, unless `Routed` has a worse cause."""
    drop = next((name.dropped for name in names if name.dropped), None)
    if drop is None or not (routed.status == "True" or routed.reason in {LOSSY, CALLS_FAIL}):
        return routed
    return false(ROUTED, DROPPED_BY[drop.code], f"{routed.message}; {drop.message}")


def _by_routes(name: FederatedName) -> Condition:
    if name.routes.idle_backends:
        text = f"no backend of {name.routes.diverted_by} has a ready endpoint for {name.host}"
        return false(ROUTED, "NoEndpoints", text)
    if name.routes.cut_off:
        return false(ROUTED, BACKEND_CUT_OFF, name.routes.cut_off)
    text = f"calls to {name.host} go to the backends of {name.routes.diverted_by}"
    return _with_backends(name, _routed_reason(name), [text])


def _with_backends(name: FederatedName, reason: str, sentences: list[str]) -> Condition:
    """Return `Routed` with *sentences*, which also says who answers for each backend of a route."""
    backends = name.routes.backends
    answers = (
        f"the backend {to.host} is served by {to.clusters}" + (f" ({to.faults})" if to.faults else "")
        for to in backends
    )
    text = "; ".join([*sentences, *answers])
    if reason == LOSSY:
        harm = f"some calls to {some(list(name.lossy))} are slow or fail"
        return false(ROUTED, LOSSY, f"{text}; {harm}, but other clusters have too few Pods")
    if reason == CALLS_FAIL:
        return false(ROUTED, CALLS_FAIL, text)
    return true(ROUTED, MOVED if any(to.faults for to in backends) else reason, text)


def _routed_reason(name: FederatedName) -> str:
    if fails_at_backend(name):
        return "NoEndpoints" if name.routes.idle_backends else BACKEND_CUT_OFF
    return _REASON_OF_STATE[state_of(name)]


def _conflict(every: Iterable[Diagnostic]) -> Condition:
    diagnostics = sorted(each for each in every if condition_of(each) == CONFLICT)
    if not diagnostics:
        return false(CONFLICT, "NoConflicts", "the service is the same in all clusters")
    reason = _CONFLICT_REASONS.get(diagnostics[0].field, "Conflict")
    return true(CONFLICT, reason, _text(diagnostics))


def _closed(diagnostics: Iterable[Diagnostic]) -> Condition | None:
    """Return a false `Reachable` if the Service is closed. Other warnings leave a name or a port open."""
    closing = [
        each
        for each in filter(ClosedProblem.has, diagnostics)
        if each.severity is Level.ERROR or each.code == ClosedProblem.RelayClosed.code
    ]
    return false(REACHABLE, CLOSED, _text([min(closing)])) if closing else None


def _reachable(names: Sequence[FederatedName], routed: Condition | None) -> Condition:
    obstacles, bridge = next((name.obstacles, name.bridge) for name in names if name.own)
    reasons = [PROBLEMS[each.code].reason for each in obstacles]
    if routed is not None and routed.reason == NO_WAY and {*reasons} <= _WITHOUT_PODS:
        return false(REACHABLE, NO_WAY, routed.message)  # users read this condition as "calls work"
    if obstacles:
        also = "" if bridge is None else f"; {_bridged(bridge)}"
        status = true if obstacles[0].severity is Level.INFO else false
        return status(REACHABLE, reasons[0], _text(obstacles) + also)
    if bridge is not None:
        return true(REACHABLE, "Bridged", _bridged(bridge))
    return true(REACHABLE, _IN_MESH, "other clusters reach all of its Pods")


def _with_export_to(reachable: Condition, importers: Importers | None) -> Condition:
    """Say who reaches a Service that is only for chosen clusters."""
    if reachable.status != "True" or importers is None or not importers.chosen:
        return reachable
    who = ", ".join(importers.clusters) + (" and more" if importers.more else "")
    text = f"export-to lets only {who} reach its Pods" if who else "export-to lets no other cluster reach it"
    is_all = reachable.reason == _IN_MESH
    return true(REACHABLE, reachable.reason, text if is_all else f"{reachable.message}; {text}")


def _with_window_hint(reachable: Condition, names: Sequence[FederatedName]) -> Condition:
    """Name the rollout window before an edit needs it. Its absence is no problem."""
    if reachable.status != "True" or not any(name.lacks_window for name in names):
        return reachable
    hint = (
        "requests between clusters depend on equal waypoints, so an edit in one cluster can move or fail them"
        f" unless you set {keys.ROLLOUT_WINDOW}"
    )
    return true(REACHABLE, reachable.reason, f"{reachable.message}; {hint}")


def _bridged(bridge: Bridge) -> str:
    callers = some([*map(str, bridge.callers)])
    return (
        f"the gateway bridges between sidecars and ambient for the callers {callers} of our trust domain;"
        f" on the bridge, policies see {some(bridge.identities)} and not the caller"
    )


def _waiting(condition: Condition) -> Condition:
    """Make a condition unknown if it only lacks ready Pods.

    The first Pods of a new Service need time to start. That is no failure yet.
    """
    if condition.reason not in {"NotReady", *_WITHOUT_PODS}:
        return condition
    return Condition(condition.type, "Unknown", WAITING, condition.message)


def _text(problems: Sequence[Diagnostic]) -> str:
    return " | ".join(each.status_text for each in problems)
