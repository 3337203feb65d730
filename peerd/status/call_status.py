"""Decides whether the calls of a name work, and says why not. No other code decides that."""

from collections.abc import Collection

from msgspec.structs import replace

from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.model.call_status import WORKS, CallState, CallStatus
from peerd.model.dangers import Danger
from peerd.model.federation import FederatedName
from peerd.model.printable import some
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.network_policies import NetworkPolicyProblem
from peerd.model.problems.waypoints import RefusedProblem
from peerd.model.routing import FAULT_FIXES, LOSS_FIX, Effect, Reason

_SEE_SERVICE = "read the Service's conditions in {cluster}"
_FIXES = FAULT_FIXES | {
    Reason.DRAINED: "`peerd multicluster drain {cluster} --weight 0` ends the drain; repeat any --from",
    Reason.NO_ENDPOINTS: "look at the Service's Pods in {cluster}, and at its condition Reachable there",
    Reason.FEW_READY: "start more Pods in {cluster}, or lower min-ready",
}
_START_PODS = "start Pods in a linked cluster that shares the Service, unless it is scaled to zero on purpose"
SEE_PROBLEM = "`peerd check` names the object and the field to correct"
CLOSING = frozenset({Reason.CLOSED, Reason.NO_GLOBAL_NAMES})
UNREADY = "has Pods, but none that is ready and reachable"
DROPPED_BY = {
    NetworkPolicyProblem.NetworkPolicyFailsCalls.code: "NetworkPolicy",
    AddonProblem.GatewayReplicaFailsCalls.code: "OwnGateway",
    RefusedProblem.PeerRefusesWaypoint.code: "Refused",
    RefusedProblem.PeerRefusesIngress.code: "Refused",
    RefusedProblem.PeerRefusesRoute.code: "Refused",
}
"""The problems of a Service that fail calls to its peers, each with its reason in the condition `Routed`."""


def called_clusters(cluster: str, name: FederatedName) -> tuple[str, ...]:
    """Return the clusters that get the calls of a name. *cluster* is our own."""
    return (cluster, *name.called) if name.here else name.called


def state_of(name: FederatedName) -> CallState:
    if own := own_failure(name):
        return own
    if name.routes.cut_off or name.routes.idle_backends:
        # A route may lead to a version that nobody runs at the moment.
        return CallState.NO_PATH if _faulty(name) else CallState.NO_ENDPOINTS
    if name.dropped:
        return CallState.SOME_FAIL
    if name.lossy:
        return CallState.LOSSY
    if name.uses_own_endpoints and _failing(name):
        return CallState.SOME_FAIL
    return CallState.MOVED if name.has_moved and name.uses_own_endpoints else CallState.OK


def fails_at_backend(name: FederatedName) -> bool:
    """Return whether calls fail only because a route leads to a backend or subset that does not work."""
    return bool(name.routes.cut_off or name.routes.idle_backends) and not own_failure(name)


def own_failure(name: FederatedName) -> CallState | None:
    """Return why the calls that go to the service's own endpoints fail, or None."""
    if not name.uses_own_endpoints:
        return None
    is_served = name.here or name.called
    if name.effect is Effect.FAILING or (not is_served and _having(name, {Reason.LEFT_OUT})):
        return CallState.NO_PATH
    if is_served:
        return None
    if _having(name, CLOSING):
        return CallState.CLOSED
    if name.others or name.idle_here:  # `here` is set only if a peer has the name too
        return CallState.NOT_READY if name.unready else CallState.NO_ENDPOINTS
    return None


def _having(name: FederatedName, reasons: Collection[Reason]) -> list[str]:
    return [to.cluster for to in name.unusual if to.call_share.reason in reasons]


def _failing(name: FederatedName) -> dict[str, Danger]:
    """Return the peers that get calls although some of them are known to fail there."""
    return {to.cluster: each for to in name.unusual for each in to.call_share.failing if each.is_fault}


def _faulty(name: FederatedName) -> list[str]:
    return [to.cluster for to in name.unusual if to.call_share.effect is not Effect.NONE]


def status_of(cluster: str, name: FederatedName) -> CallStatus:
    """Return the state of *name* for callers in our *cluster*, with its cause, but without its time."""
    state = state_of(name)
    if state is CallState.OK:
        return WORKS
    if fails_at_backend(name):
        cause = name.routes.cut_off or f"no backend of {name.routes.diverted_by} has a ready endpoint"
        fix = "give that backend a ready Pod in a healthy cluster, or change the route"
        return CallStatus(state, cause, fix)
    if state in {CallState.LOSSY, CallState.SOME_FAIL}:
        return _on_lossy_path(cluster, name) if state is CallState.LOSSY else _failing_in_part(cluster, name)
    if state is CallState.MOVED:
        return _caused_by(state, cluster, name, dict(name.losses) if name.losses else _faulty(name))
    if name.effect is Effect.FAILING:
        return _caused_by(state, cluster, name, _faulty(name))
    return _without_endpoints(state, cluster, name)


def _on_lossy_path(cluster: str, name: FederatedName) -> CallStatus:
    first, link = next(iter(name.lossy.items()))
    causes = some([f"{peer} {Reason.LOSSY.text}" for peer in name.lossy])
    return CallStatus(
        state=CallState.LOSSY,
        cause=f"{causes}, and other clusters have too few Pods to take over",
        fix=f"start more Pods in other clusters, or {LOSS_FIX.format(cluster=first)}",
        clusters=tuple(name.lossy),
        gateway=link,
        called=called_clusters(cluster, name),
    )


def _failing_in_part(cluster: str, name: FederatedName) -> CallStatus:
    called = called_clusters(cluster, name)
    if name.dropped:
        return CallStatus(CallState.SOME_FAIL, name.dropped.message, name.dropped.fix, called=called)
    dangers = _failing(name)
    cause = some([f"{peer} fails some calls, because {each.cause}" for peer, each in dangers.items()])
    first, danger = next(iter(dangers.items()))
    fix = f"send no calls to {first} until {danger.end}"
    return CallStatus(CallState.SOME_FAIL, cause, fix, tuple(dangers), called=called)


def _without_endpoints(state: CallState, cluster: str, name: FederatedName) -> CallStatus:
    """Expect this of one Pod's name, as in each rollout, and of a name whose Service has a problem for it."""
    closed = _having(name, CLOSING)
    if state is CallState.NO_ENDPOINTS:
        status = CallStatus(state, "no cluster offers a Pod", _START_PODS)
    else:
        status = _caused_by(state, cluster, name, _having(name, {Reason.LEFT_OUT}) or closed or name.unready)
    if closed or (state is CallState.NO_PATH and not name.is_local):
        return replace(status, fix=SEE_PROBLEM, expected=True)
    return replace(status, expected=is_per_pod_or_cluster(name.service) or name.has_sidecars)


def _caused_by(state: CallState, cluster: str, name: FederatedName, clusters: Collection[str]) -> CallStatus:
    call_shares = [to for to in name.unusual if to.cluster in clusters]
    reasons = dict.fromkeys(clusters, Reason.NO_ENDPOINTS) | {
        to.cluster: to.call_share.reason for to in call_shares
    }
    causes = [
        f"{culprit} {UNREADY if reason is Reason.NO_ENDPOINTS and culprit in name.unready else reason.text}"
        for culprit, reason in reasons.items()
    ]
    first, reason = next(iter(reasons.items()), (cluster, Reason.NO_ENDPOINTS))
    return CallStatus(
        state=state,
        cause=some(causes),
        fix=_FIXES.get(reason, _SEE_SERVICE).format(cluster=first),
        clusters=tuple(reasons),
        gateway=next((to.peer for to in call_shares if to.call_share.effect is not Effect.NONE), ""),
        called=called_clusters(cluster, name),
    )
