"""The page's verdicts about each peer, flow, name and client: a state, its reason and what to do."""

from collections.abc import Mapping

from msgspec.structs import replace

from peerd.model.call_status import WORKS, CallState, CallStatus
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.federation import PeerState, ServedName, ServingCluster
from peerd.model.identity import CallerKind
from peerd.model.kube.meta import ObjectKey
from peerd.model.printable import some
from peerd.model.problems.checks import CHECKS_PAGE, CheckProblem
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.links import LinkProblem
from peerd.model.problems.names import ConflictProblem
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, AUTHORIZATION, SHORT_NAMES
from peerd.model.routing import FAULT_FIXES, Affected, Reason
from peerd.model.traffic import UNKNOWN, Pair
from peerd.observe.debug import (
    Snapshot,
    StreamView,
)
from peerd.observe.flows import Flow, State
from peerd.observe.mesh import MeshCluster
from peerd.observe.traffic import Traffic
from peerd.observe.ztunnels import MissingZtunnel
from peerd.peering.peers import PeerSnapshot
from peerd.status.call_status import SEE_PROBLEM
from peerd.status.gateway_conditions import Path, PathFacts, connection_problem, path_problem, with_affected
from peerd.xds.core.replies import TypeView

_CONFIRM_SECONDS = 5.0  # time for a client to answer a push; it normally needs milliseconds
# Thresholds for the share of failed connections. Some failures, like a reset by the caller, are normal.
_MANY, _MOST = 0.05, 0.5
_SOME = 10  # if fewer connections than this have failed, the verdict is only a warning


def badge(severity: Level, state: str, message: str = "", fix: str = "") -> Diagnostic:
    return note(severity, message, state=state, fix=fix)


def see(check: str, advice: str) -> str:
    """Add to *advice* where the manual explains a *check*."""
    return f"{advice} More: `{CHECKS_PAGE}#{check}`."


_MEND_PROMETHEUS = (
    "Correct `--prometheus-url`, `--prometheus-token-file` or `--prometheus-ca-file`, or "
    "configure Prometheus to read the metrics of ztunnels."
)
_REACH_ZTUNNELS = (
    "If this lasts, let peerd reach port 15020 of the ztunnels, or set `--prometheus-url`. "
    "`--count-traffic=off` ends the counting."
)


def of_problem(word: str, problem: Diagnostic) -> Diagnostic:
    """Return the verdict that shows a *problem* of the catalogue under a *word* of the page."""
    return replace(problem, state=word, message=f"{problem.message} ({problem.code})")


def worst_first(*verdicts: Diagnostic) -> tuple[Diagnostic, ...]:
    """Sort verdicts, the worst first. The page shows the first verdict as the state of an item."""
    return tuple(sorted(verdicts, key=lambda verdict: verdict.severity, reverse=True))


# -- peers -----------------------------------------------------------------------------------------------


_STATES = {
    PeerState.CONNECTING: badge(Level.UNKNOWN, "connecting", "its first answer has not come yet"),
    PeerState.SYNCING: badge(Level.UNKNOWN, "syncing", "not all of its services are known yet"),
    PeerState.LIVE: badge(Level.OK, "live"),
    PeerState.SELF: badge(Level.INFO, "this cluster"),
}
_RECONNECTING = badge(Level.WARNING, "not connected", "the connection has ended", "peerd dials again at once")


class Paths(Record, frozen=True):
    """The part of a Snapshot that the verdicts about a peer need."""

    network: str
    paths: dict[ObjectKey, Path]
    affected: Mapping[ObjectKey, Affected]


def peer(snapshot: PeerSnapshot, whole: Snapshot | Paths) -> tuple[Diagnostic, ...]:
    path, affected = whole.paths.get(snapshot.key, Path.UNKNOWN), whole.affected.get(snapshot.key, Affected())
    flat = snapshot.counts.info is not None and snapshot.counts.info.network == whole.network != ""
    verdicts = [_connection(snapshot)]
    if snapshot.remote.draining:
        verdicts.append(draining(snapshot.remote.draining))
    if snapshot.remote.outdated:
        advice = see("drift", "Correct the addresses of the Gateway: `peerd multicluster link`.")
        verdicts.append(
            badge(LinkProblem.LinkOutdated.severity, "old address", snapshot.remote.outdated, advice)
        )
    fault = path_problem(with_affected(PathFacts(path), affected))
    if fault is not None and (path is not Path.UNKNOWN or snapshot.counts.services):
        verdicts.append(of_problem(_word_of(path, flat=flat), fault))
    elif path is Path.PROBING and snapshot.connected:
        verdicts.append(badge(Level.UNKNOWN, "checking", "no answer to a probe yet"))
    return worst_first(*verdicts)


def _word_of(path: Path, *, flat: bool) -> str:
    words = {
        Path.UNKNOWN: "no gateway",
        Path.UNREACHABLE: "Pods silent" if flat else "gateway silent",
        Path.WORKLOADS_UNREACHABLE: "Pods silent",
    }
    return words.get(path, path.name.lower().replace("_", " "))


def draining(share: int) -> Diagnostic:
    text = f"it is drained, so {share} % of the requests for it go to other clusters"
    return badge(Level.INFO, "draining", text)


def _connection(snapshot: PeerSnapshot) -> Diagnostic:
    state, error, refused = snapshot.status.state, snapshot.status.last_error, snapshot.counts.refused
    if state is PeerState.LIVE and refused:
        text = f"{len(refused)} not imported, such as {refused[0][0]}: {refused[0][1]}"
        advice = "Correct the refused resources in the peer's cluster. `/debug/peers` lists them all."
        return badge(CheckProblem.ImportsRefused.severity, "incomplete", text, advice)
    if (fault := connection_problem(state, error)) is None:
        is_lost = state is PeerState.CONNECTING and snapshot.status.lost_at
        return _RECONNECTING if is_lost else _STATES[state]
    word = "not connected" if state is PeerState.CONNECTING else state.value
    return of_problem(word, fault)


def istiod(snapshot: Snapshot, link: str = "") -> Diagnostic | None:
    """Say whether istiod uses all peers, or the one behind *link*. Return None if there is nothing to say."""
    for problem in snapshot.diagnostics:
        if problem.code == IstiodProblem.IstiodFlagsWrong.code:  # it then reads mirrors in vain
            return of_problem("wrong flags", problem)
    view = snapshot.mirrors
    shown = [mirror for mirror in view.mirrors if not link or link in mirror.links]
    if unread := [mirror.cluster for mirror in shown if not mirror.taken]:
        text = view.error or f"not every istiod follows the endpoints of {some(unread)}"
        advice = f"if this lasts longer than some seconds, {FAULT_FIXES[Reason.NOT_TAKEN]}"
        return badge(IstiodProblem.MirrorNotRead.severity, "mirror not read", text, advice)
    return badge(Level.OK, "reads its mirror" if link else "reads all peers") if shown else None


def _check_in(cluster: str) -> str:
    return f"Run `peerd check` with the context of {cluster}."


def member(cluster: MeshCluster) -> Diagnostic:
    if cluster.known_by:
        return badge(
            Level.UNKNOWN, "not linked", f"{cluster.known_by} has a link to it, but this cluster has none"
        )
    if cluster.unknown_since is not None:
        return badge(Level.UNKNOWN, "unknown", "it is not connected, so its last known data is shown")
    if cluster.view is None:
        return badge(Level.INFO, "not shown", "it does not share its view")
    if cluster.trouble:
        first = cluster.trouble[0]
        text = f"its link to {some([each.cluster for each in cluster.trouble], most=1)}: {first.state}"
        text += f", {first.reason}" if first.reason else ""
        return badge(
            CheckProblem.PeerHasBrokenLinks.severity, "links broken", text, _check_in(cluster.cluster)
        )
    return badge(Level.OK, "linked")


# -- traffic ---------------------------------------------------------------------------------------------


def flow(traffic: Flow) -> Diagnostic:
    """Judge the traffic between two clusters.

    What another cluster reports is at most a warning here, like its broken links.
    """
    counts, report = traffic
    if report.state is State.STALE:
        return badge(Level.UNKNOWN, "stale", f"these are the last numbers of {report.cluster}")
    verdict = pair(counts)
    if report.is_own or verdict.severity < Level.WARNING:
        return verdict
    return badge(
        Level.WARNING,
        verdict.state,
        f"the page of {report.cluster} has the reasons",
        _check_in(report.cluster),
    )


def pair(counts: Pair) -> Diagnostic:
    if counts.opened is None or counts.failed is None:
        return badge(Level.UNKNOWN, "unknown", "not all of its numbers are known")
    if not counts.opened and not counts.failed:
        text = "no new connection"
        if counts.requested or counts.answered:
            return badge(Level.OK, "works", f"{text}, but older connections are in use")
        return badge(Level.INFO, "idle", text)
    share = counts.failing
    reasons = ", ".join(f"{number:,} {reason}" for reason, number in counts.reasons.items())
    if share < _MANY:
        return badge(Level.OK, "works", reasons)
    text = f"failed: {reasons}"
    if UNKNOWN in {counts.source, counts.destination}:
        text += "; ztunnels do not know to which cluster the gateway belongs"
    level = Level.ERROR if share >= _MOST and counts.failed >= _SOME else Level.WARNING
    advice = see(
        "data", "Look at the cluster's row under Peers. The callers' ztunnels log each failed connection."
    )
    return badge(level, f"{share:.0%} fail", text, advice)


def traffic(answer: Traffic) -> Diagnostic | None:
    """Return why our own numbers are missing or incomplete, or None if they are complete."""
    if answer.gap:
        return badge(Level.UNKNOWN, "incomplete", f"not counted: {answer.gap}", _REACH_ZTUNNELS)
    if answer.fault and not answer.server:
        return badge(Level.UNKNOWN, "unknown", answer.fault, answer.fix or _REACH_ZTUNNELS)
    if answer.fault:
        return badge(
            Level.UNKNOWN, "unknown", f"Prometheus {answer.server}: {answer.fault}", _MEND_PROMETHEUS
        )
    if not answer.counted:
        text = f"Prometheus {answer.server} has no metrics of this cluster's ztunnels"
        return badge(Level.UNKNOWN, "unknown", text, _MEND_PROMETHEUS)
    return None


# -- names -----------------------------------------------------------------------------------------------


_NO_FAULTS = frozenset(
    {
        Reason.SERVING,
        Reason.DRAINED,
        Reason.NO_ENDPOINTS,
        Reason.STANDBY,
        Reason.NO_WEIGHT,
        Reason.FEW_READY,
        Reason.FARTHER,
        Reason.SMALL_SHARE,
        Reason.NO_GLOBAL_NAMES,
    }
)


_WORDS = {
    CallState.NO_PATH: "not reachable",
    CallState.NOT_READY: "not ready",
    CallState.NO_ENDPOINTS: "not served",
    CallState.LOSSY: "lossy",
    CallState.SOME_FAIL: "some fail",
    CallState.MOVED: "moved",
    CallState.CLOSED: "closed",
    CallState.OK: "served",
}


def calls(status: CallStatus) -> Diagnostic:
    """Print the status record of a name."""
    rest = f"; calls go to {some(status.called)}" if status.state is CallState.MOVED else ""
    return replace(status.diagnostic(""), state=_WORDS[status.state], message=status.cause + rest)


def served_name(name: ServedName) -> tuple[Diagnostic, ...]:
    found = [calls(name.trouble or WORKS)]
    if stale := [each.cluster for each in name.clusters if each.stale]:
        text = f"changes in {some(stale)} do not arrive"
        found.append(badge(Level.WARNING, "stale", text, FAULT_FIXES[Reason.STALE]))
    if name.conflict:
        advice = see("services", "Make the Services equal in all clusters.")
        found.append(badge(ConflictProblem.DefinitionsDiffer.severity, "conflict", name.conflict, advice))
    if name.differences:
        text = f"it has {'; '.join(map(str, name.differences))}"
        advice = see(
            "differences",
            "Run `peerd check --only differences` with the contexts of these clusters to see"
            " how. If it is meant, annotate the Service with `peering.peerd.io/may-differ`.",
        )
        found.append(badge(CheckProblem.PoliciesDiffer.severity, "differs", text, advice))
    return worst_first(*(each for each in found if each.severity is not Level.OK)) or tuple(found)


def serving(cluster: ServingCluster) -> Diagnostic:
    """Return one cluster's part in a name."""
    reason = cluster.reason
    if reason is Reason.SERVING and cluster.healthy == 0:
        return badge(Level.INFO, "not offered", "it has no ready endpoint that other clusters reach")
    text = cluster.text or reason.text
    if reason is Reason.SERVING:
        return badge(Level.OK, "serving", cluster.text and f"it {text}")
    if reason in _NO_FAULTS:
        return badge(Level.INFO, reason.replace("-", " "), f"it {text}")
    fix = FAULT_FIXES.get(reason, SEE_PROBLEM).format(cluster=cluster.cluster)
    return badge(Level.WARNING, reason.replace("-", " "), f"it {text}", fix)


# -- clients ---------------------------------------------------------------------------------------------


def client_kind(stream: StreamView) -> str:
    if stream.kind == CallerKind.PEER:
        return "peer"
    if stream.kind == CallerKind.GATEWAY:
        return "gateway"
    return "ztunnel" if {view.type_url for view in stream.types} & {ADDRESS, AUTHORIZATION} else "tool"


def client(stream: StreamView, now: float) -> Diagnostic:
    if not stream.types:
        return badge(Level.OK, "connected")
    return worst_first(*(_subscription(view, now) for view in stream.types))[0]


def ztunnel(missing: MissingZtunnel) -> Diagnostic:
    pods = f"{missing.pods:,} Pod{'s' * (missing.pods > 1)} of the mesh on this node"
    if missing.is_ready:
        advice = "If this lasts, look at the ztunnel's log. It says why it cannot connect."
        return badge(Level.WARNING, "not connected", f"changes do not reach {pods}", advice)
    text = f"{pods} can neither call nor be called"
    advice = "Look at the DaemonSet ztunnel: its Pods, their logs, and the node's taints."
    return badge(Level.ERROR, "not ready" if missing.pod else "missing", text, advice)


def _subscription(view: TypeView, now: float) -> Diagnostic:
    kind = SHORT_NAMES.get(view.type_url, view.type_url)
    match view.status:
        case "ERROR":
            advice = "Correct the object that the reason names, or update the client."
            return badge(Level.ERROR, "rejected", f"{kind}: {view.error}", advice)
        case "NOT_SENT":
            return badge(Level.UNKNOWN, "not sent", f"{kind}: nothing has been sent yet")
        case "STALE" if now - view.sent_at > _CONFIRM_SECONDS:
            advice = "If the client stays stale, look at its log and restart the client."
            return badge(Level.WARNING, "stale", f"{kind}: the last update is not confirmed", advice)
        case "STALE":
            return badge(Level.OK, "updating")
        case _:
            return badge(Level.OK, "in sync")
