"""The page's findings about each peer, name, client and object, with their severity."""

from collections.abc import Iterator, Sequence

import msgspec

from peerd.identity.ca_checks import DAY, expiry_problem
from peerd.identity.rotation import Stage, stages
from peerd.model.diagnostic import Level
from peerd.model.federation import ServedName, ServingCluster
from peerd.model.identity import CallerKind
from peerd.model.kube.meta import ObjectKey
from peerd.model.printable import some
from peerd.model.problems.checks import CHECKS_PAGE, CheckProblem
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.links import LinkProblem
from peerd.model.problems.names import ConflictProblem
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, AUTHORIZATION, SHORT_NAMES
from peerd.model.routing import Affected, Effect, Reason
from peerd.model.traffic import UNKNOWN, Pair
from peerd.observe.debug import (
    CertificatesView,
    CertificateView,
    PublishingView,
    Snapshot,
    StreamView,
)
from peerd.observe.flows import Flow, State
from peerd.observe.mesh import MeshCluster
from peerd.observe.traffic import Traffic
from peerd.observe.ztunnels import MissingZtunnel
from peerd.peering.core.session import PeerState
from peerd.peering.peers import PeerSnapshot
from peerd.publish.gateway_conditions import Path, PathFacts, connection_problem, path_problem, with_affected
from peerd.xds.connections import TypeView

_CONFIRM_SECONDS = 5.0  # time for a client to answer a push; it normally needs milliseconds
# Thresholds for the share of failed connections. Some failures, like a reset by the caller, are normal.
_MANY, _MOST = 0.05, 0.5
_SOME = 10  # if fewer connections than this have failed, the finding is only a warning


class Finding(Record, frozen=True):
    """The state of one item on the page. `word` names the state; `advice` says what to do."""

    level: Level
    word: str
    reason: str = ""
    advice: str = ""


def _see(check: str, advice: str) -> str:
    """Add to *advice* where the manual explains a *check*."""
    return f"{advice} More: `{CHECKS_PAGE}#{check}`."


_NEW_ROOT = _see("roots", "Add a new root to every cluster, then change the CAs: `peerd certs rotate`.")
_NEW_CA = _see("certs", "Make a new CA: `peerd certs rotate`.")
_ROTATE_SAFELY = _see(
    "roots", "Fix the reported cause. `peerd certs rotate --contexts` checks that a step is safe."
)
_MEND_PROMETHEUS = (
    "Correct `--prometheus-url`, `--prometheus-token-file` or `--prometheus-ca-file`, or "
    "configure Prometheus to read the metrics of ztunnels."
)
_REACH_ZTUNNELS = (
    "If this lasts, let peerd reach port 15020 of the ztunnels, or set `--prometheus-url`. "
    "`--count-traffic=off` ends the counting."
)
_SEE_SILENT_PEER = _see("calls", "The cluster's row under Peers says what does not answer.")
_SEE_STALE_PEER = _see("peers", "The cluster's row under Peers says why the cluster does not answer.")


def worst_first(*findings: Finding) -> tuple[Finding, ...]:
    """The page shows the first finding as the state of an item."""
    return tuple(sorted(findings, key=lambda finding: finding.level, reverse=True))


# -- this cluster ----------------------------------------------------------------------------------------


def readiness(snapshot: Snapshot) -> Finding:
    if snapshot.not_ready:
        advice = _see(
            "rights",
            "Wait a minute. Then look at the problems on this page: a permission may be missing, or a "
            "file may not be readable.",
        )
        return Finding(Level.ERROR, "not ready", snapshot.not_ready, advice)
    return Finding(Level.OK, "ready")


def writer(view: PublishingView | None) -> Finding:
    if view is None:
        return Finding(Level.INFO, "not needed", "the objects come from a directory")
    if view.writes:
        return Finding(Level.OK, "this replica", view.holder)
    if view.holder:
        return Finding(Level.OK, "another replica", view.holder)
    advice = _see("writer", "Give peerd's account the same permissions that the Helm chart grants.")
    return Finding(Level.ERROR, "nobody", "status and generated objects are not written", advice)


def withheld(snapshot: Snapshot) -> Finding | None:
    if not snapshot.withheld:
        return None
    peers = ", ".join(snapshot.withheld_for)
    advice = "Wait until these peers have connected. If a cluster no longer exists, delete its Gateway."
    return Finding(Level.WARNING, f"{snapshot.withheld} held back", f"waiting for {peers}", advice)


def expiry(certificates: Sequence[CertificateView], now: float, advice: str) -> Finding:
    if not certificates:
        return Finding(Level.UNKNOWN, "unknown", "there is no certificate yet")
    first = min(certificates, key=lambda each: each.not_after)
    left = first.not_after - now
    lifetime = first.not_after - first.not_before
    if left <= 0:
        return Finding(Level.ERROR, "expired", first.subject, advice)
    days = int(left // DAY)
    word = f"{days} days left" if days > 1 else f"{int(left // 3600)} hours left"
    if problem := expiry_problem(left, lifetime):
        return Finding(problem.severity, word, first.subject, advice)
    return Finding(Level.OK, word, first.subject)


def root_expiry(certificates: CertificatesView, now: float) -> Finding:
    """Return a finding about the root that expires first. An unused root causes at most a warning."""
    worst = expiry(certificates.roots, now, _NEW_ROOT)
    used = tuple(each for each in certificates.roots if each.key_sha256 == certificates.root)
    if worst.level is not Level.ERROR or not used or expiry(used, now, _NEW_ROOT).level is Level.ERROR:
        return worst
    return msgspec.structs.replace(worst, level=Level.WARNING)


def rotation(roots: Sequence[Stage]) -> Finding | None:
    """Return None if no rotation is in progress."""
    if not roots:
        return None
    summary = "; ".join(f"{each.root.name}: {each.text}" for each in roots)
    broken = [each for stage in roots for each in stage.broken]
    if broken:
        return Finding(Level.ERROR, "some connections fail", f"{broken[0]}; {summary}", _ROTATE_SAFELY)
    waiting = [each for stage in roots for each in stage.obstacles]
    if not waiting:
        return Finding(Level.OK, "ready for the next step", summary)
    first = max(waiting, key=lambda each: each.level)
    level = max(first.level, Level.OK)
    return Finding(level, "not ready for the next step", f"{first}; {summary}", _ROTATE_SAFELY)


# -- peers -----------------------------------------------------------------------------------------------


_STATES = {
    PeerState.CONNECTING: Finding(Level.UNKNOWN, "connecting", "its services are not known yet"),
    PeerState.SYNCING: Finding(Level.UNKNOWN, "syncing", "not all of its services are known yet"),
    PeerState.LIVE: Finding(Level.OK, "live"),
    PeerState.SELF: Finding(Level.INFO, "this cluster"),
}


class Paths(Record, frozen=True):
    """The part of a Snapshot that the findings about a peer need."""

    network: str
    paths: dict[ObjectKey, Path]
    affected: dict[ObjectKey, Affected]


def peer(snapshot: PeerSnapshot, whole: Snapshot | Paths) -> tuple[Finding, ...]:
    path, affected = whole.paths.get(snapshot.key, Path.UNKNOWN), whole.affected.get(snapshot.key, Affected())
    flat = snapshot.counts.info is not None and snapshot.counts.info.network == whole.network != ""
    findings = [_connection(snapshot)]
    if snapshot.remote.draining:
        findings.append(_draining(snapshot.remote.draining))
    if snapshot.remote.outdated:
        advice = _see("drift", "Correct the addresses of the Gateway: `peerd multicluster link`.")
        findings.append(
            Finding(LinkProblem.LinkOutdated.severity, "old address", snapshot.remote.outdated, advice)
        )
    fault = path_problem(with_affected(PathFacts(path), affected))
    if fault is not None and (path is not Path.UNKNOWN or snapshot.counts.services):
        findings.append(Finding(fault.severity, _word_of(path, flat=flat), fault.status_text))
    elif path is Path.PROBING and snapshot.connected:
        findings.append(Finding(Level.UNKNOWN, "checking", "no answer to a probe yet"))
    return worst_first(*findings)


def _word_of(path: Path, *, flat: bool) -> str:
    words = {
        Path.UNKNOWN: "no gateway",
        Path.UNREACHABLE: "Pods silent" if flat else "gateway silent",
        Path.WORKLOADS_UNREACHABLE: "Pods silent",
    }
    return words.get(path, path.name.lower().replace("_", " "))


def _draining(share: int) -> Finding:
    text = f"it is drained, so {share} % of the requests for it go to other clusters"
    return Finding(Level.INFO, "draining", text)


def _connection(snapshot: PeerSnapshot) -> Finding:
    state, error, refused = snapshot.status.state, snapshot.status.last_error, snapshot.counts.refused
    if state is PeerState.LIVE and refused:
        text = f"{len(refused)} not imported, such as {refused[0][0]}: {refused[0][1]}"
        advice = "Correct the refused resources in the peer's cluster. `/debug/peers` lists them all."
        return Finding(CheckProblem.ImportsRefused.severity, "incomplete", text, advice)
    if (fault := connection_problem(state, error)) is None:
        return _STATES[state]
    word = "not connected" if state is PeerState.CONNECTING else state.value
    return Finding(fault.severity, word, fault.status_text)


def member(cluster: MeshCluster) -> Finding:
    if cluster.known_by:
        return Finding(
            Level.UNKNOWN, "not linked", f"{cluster.known_by} has a link to it, but this cluster has none"
        )
    if cluster.unknown_since is not None:
        return Finding(Level.UNKNOWN, "unknown", "it is not connected, so its last known data is shown")
    if cluster.view is None:
        return Finding(Level.INFO, "not shown", "it does not share its view, or its peerd is too old")
    if cluster.trouble:
        first = cluster.trouble[0]
        text = f"its link to {some([each.cluster for each in cluster.trouble], most=1)}: {first.state}"
        text += f", {first.reason}" if first.reason else ""
        return Finding(CheckProblem.PeerHasBrokenLinks.severity, "links broken", text)
    return Finding(Level.OK, "linked")


# -- traffic ---------------------------------------------------------------------------------------------


def flow(traffic: Flow) -> Finding:
    """What another cluster reports is at most a warning here, like its broken links."""
    counts, report = traffic
    if report.state is State.STALE:
        return Finding(Level.UNKNOWN, "stale", f"these are the last numbers of {report.cluster}")
    finding = pair(counts)
    if report.is_own or finding.level < Level.WARNING:
        return finding
    return Finding(Level.WARNING, finding.word, f"the page of {report.cluster} has the reasons")


def pair(counts: Pair) -> Finding:
    if counts.opened is None or counts.failed is None:
        return Finding(Level.UNKNOWN, "unknown", "not all of its numbers are known")
    if not counts.opened and not counts.failed:
        text = "no new connection"
        if counts.requested or counts.answered:
            return Finding(Level.OK, "works", f"{text}, but older connections are in use")
        return Finding(Level.INFO, "idle", text)
    share = counts.failing
    reasons = ", ".join(f"{number:,} {reason}" for reason, number in counts.reasons.items())
    if share < _MANY:
        return Finding(Level.OK, "works", reasons)
    text = f"failed: {reasons}"
    if UNKNOWN in {counts.source, counts.destination}:
        text += "; ztunnels do not know to which cluster the gateway belongs"
    level = Level.ERROR if share >= _MOST and counts.failed >= _SOME else Level.WARNING
    advice = _see(
        "data", "Look at the cluster's row under Peers. The callers' ztunnels log each failed connection."
    )
    return Finding(level, f"{share:.0%} fail", text, advice)


def traffic(answer: Traffic) -> Finding | None:
    """Return why our own numbers are missing or incomplete, or None if they are complete."""
    if answer.gap:
        return Finding(Level.UNKNOWN, "incomplete", f"not counted: {answer.gap}", _REACH_ZTUNNELS)
    if answer.fault and not answer.server:
        return Finding(Level.UNKNOWN, "unknown", answer.fault, _REACH_ZTUNNELS)
    if answer.fault:
        return Finding(
            Level.UNKNOWN, "unknown", f"Prometheus {answer.server}: {answer.fault}", _MEND_PROMETHEUS
        )
    if not answer.counted:
        text = f"Prometheus {answer.server} has no metrics of this cluster's ztunnels"
        return Finding(Level.UNKNOWN, "unknown", text, _MEND_PROMETHEUS)
    return None


# -- global names ----------------------------------------------------------------------------------------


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


def served_name(name: ServedName) -> tuple[Finding, ...]:
    found = [_service(name.clusters, name.effect)]
    if name.conflict:
        advice = _see(
            "services", "Make the Services equal in all clusters. Until then the oldest Service wins."
        )
        found.append(Finding(ConflictProblem.DefinitionsDiffer.severity, "conflict", name.conflict, advice))
    if name.differences:
        text = f"it has {'; '.join(map(str, name.differences))}"
        advice = _see(
            "differences",
            "Run `peerd multicluster check --only differences` with the contexts of these clusters to see"
            " how. If it is meant, annotate the Service with `peering.peerd.io/may-differ`.",
        )
        found.append(Finding(CheckProblem.PoliciesDiffer.severity, "differs", text, advice))
    return worst_first(*found)


def serving(cluster: ServingCluster) -> Finding:
    """Return one cluster's part in a name."""
    reason = cluster.reason
    if reason is Reason.SERVING and cluster.healthy == 0:
        return Finding(Level.INFO, "not offered", "it has no ready endpoint that other clusters reach")
    if reason is Reason.SERVING:
        return Finding(Level.OK, "serving")
    level = Level.INFO if reason in _NO_FAULTS else Level.WARNING
    return Finding(level, reason.replace("-", " "), f"it {reason.text}")


def _service(clusters: Sequence[ServingCluster], effect: Effect) -> Finding:
    faults = [f"{each.cluster} {each.reason.text}" for each in clusters if each.reason not in _NO_FAULTS]
    is_of_istiod = any(found.reason in {Reason.NOT_TAKEN, Reason.PARTLY_TAKEN} for found in clusters)
    of_fault = _see("mirrors", "Run the checks `mirrors` and `env`.") if is_of_istiod else _SEE_SILENT_PEER
    if effect is Effect.FAILING:
        return Finding(CheckProblem.CallsHaveNoPath.severity, "not reachable", some(faults), of_fault)
    called = [each for each in clusters if each.healthy and each.share]
    if not called:
        if any(each.healthy is None for each in clusters):
            return Finding(Level.UNKNOWN, "unknown", "its endpoints are not counted yet")
        level = ReachProblem.SelectorMatchesNothing.severity  # it may be scaled to zero
        advice = _see(
            "services", "In each cluster, read the condition Reachable: `kubectl get service NAME -o yaml`."
        )
        unused = [f"{found.cluster} {found.reason.text}" for found in clusters if found.healthy]
        return Finding(
            level, "not served", some(unused) if unused else "no cluster has a healthy endpoint", advice
        )
    if effect is Effect.MOVED:
        text = f"{some(faults)}; calls go to {some([each.cluster for each in called])}"
        return Finding(CheckProblem.CallsAvoidCluster.severity, "moved", text, of_fault)
    return _staleness(clusters, called)


def _staleness(clusters: Sequence[ServingCluster], called: Sequence[ServingCluster]) -> Finding:
    if all(each.reason is Reason.STALE for each in called):
        text = "every cluster that serves it has stopped answering"
        return Finding(Level.ERROR, "stale", text, _SEE_STALE_PEER)
    if stale := [each.cluster for each in clusters if each.stale]:
        text = f"calls go on, but changes in {some(stale)} do not arrive"
        return Finding(Level.WARNING, "partly stale", text, _SEE_STALE_PEER)
    return Finding(Level.OK, "served")


# -- clients ---------------------------------------------------------------------------------------------


def client_kind(stream: StreamView) -> str:
    if stream.kind == CallerKind.PEER:
        return "peer"
    if stream.kind == CallerKind.GATEWAY:
        return "gateway"
    return "ztunnel" if {view.type_url for view in stream.types} & {ADDRESS, AUTHORIZATION} else "tool"


def client(stream: StreamView, now: float) -> Finding:
    if not stream.types:
        return Finding(Level.OK, "connected")
    return worst_first(*(_subscription(view, now) for view in stream.types))[0]


def ztunnel(missing: MissingZtunnel) -> Finding:
    pods = f"{missing.pods:,} Pod{'s' * (missing.pods > 1)} of the mesh on this node"
    if missing.is_ready:
        advice = "If this lasts, look at the ztunnel's log. It says why it cannot connect."
        return Finding(Level.WARNING, "not connected", f"changes do not reach {pods}", advice)
    text = f"{pods} can neither call nor be called"
    advice = "Look at the DaemonSet ztunnel: its Pods, their logs, and the node's taints."
    return Finding(Level.ERROR, "not ready" if missing.pod else "missing", text, advice)


def _subscription(view: TypeView, now: float) -> Finding:
    kind = SHORT_NAMES.get(view.type_url, view.type_url)
    match view.status:
        case "ERROR":
            advice = "Correct the object that the reason names, or update the client."
            return Finding(Level.ERROR, "rejected", f"{kind}: {view.error}", advice)
        case "NOT_SENT":
            return Finding(Level.UNKNOWN, "not sent", f"{kind}: nothing has been sent yet")
        case "STALE" if now - view.sent_at > _CONFIRM_SECONDS:
            advice = "If the client stays stale, look at its log and restart the client."
            return Finding(Level.WARNING, "stale", f"{kind}: the last update is not confirmed", advice)
        case "STALE":
            return Finding(Level.OK, "updating")
        case _:
            return Finding(Level.OK, "in sync")


# -- objects ---------------------------------------------------------------------------------------------


def cluster_findings(snapshot: Snapshot, clusters: Sequence[MeshCluster]) -> Iterator[tuple[str, Finding]]:
    """Yield the findings about this cluster, each with its title. *clusters* is the whole mesh."""
    now, certificates = snapshot.taken_at, snapshot.certificates
    yield "State", readiness(snapshot)
    yield "Writes status", writer(snapshot.publishing)
    yield "CA certificate", expiry(certificates.chain, now, _NEW_CA)
    yield "Root certificates", root_expiry(certificates, now)
    rotating = rotation(stages(clusters, now))
    if rotating is not None:
        yield "Rotation of roots", rotating
    if snapshot.info is not None and snapshot.info.draining:
        yield "Requests from other clusters", _draining(snapshot.info.draining)
    held = withheld(snapshot)
    if held is not None:
        yield "Names", held
