"""Says in words why the calls of a name fail or have moved. These are pure functions."""

from collections.abc import Collection

from peerd.derive.names.narrow_names import is_narrow
from peerd.model.federation import FederatedName
from peerd.model.printable import some
from peerd.model.routing import FAULT_FIXES, LOSS_FIX, Effect, Reason
from peerd.model.troubles import CallState, Trouble

_SEE_SERVICE = "read the Service's conditions in {cluster}"
_FIXES = FAULT_FIXES | {
    Reason.DRAINED: "`peerd multicluster drain {cluster} --weight 0` ends the drain; repeat any --from",
    Reason.NO_ENDPOINTS: "look at the Service's Pods in {cluster}, and at its condition Reachable there",
    Reason.FEW_READY: "start more Pods in {cluster}, or lower min-ready",
}
_START_PODS = "start Pods in a linked cluster that shares the Service, unless it is scaled to zero on purpose"
UNREADY = "has Pods, but none that is ready and reachable"


def called_clusters(cluster: str, name: FederatedName) -> tuple[str, ...]:
    """Return the clusters that get the calls of a name. *cluster* is our own."""
    return (cluster, *name.called) if name.here else name.called


def trouble_of(cluster: str, name: FederatedName) -> Trouble | None:
    """Return what is wrong with the calls of *name* from our *cluster*, without its time."""
    routes = name.routes
    faulty = [to.cluster for to in name.unusual if to.route.effect is not Effect.NONE]
    if name.uses_own_endpoints and name.effect is Effect.FAILING:
        return _caused_by(CallState.NO_PATH, cluster, name, faulty)
    if name.uses_own_endpoints and not (name.here or name.called):
        return _without_endpoints(cluster, name)
    if routes.cut_off or routes.idle_backends:
        # A route may lead to a version that nobody runs at the moment.
        state = CallState.NO_PATH if faulty else CallState.NO_ENDPOINTS
        cause = routes.cut_off or f"no backend of {routes.diverted_by} has a ready endpoint"
        return Trouble(
            state, cause, "give that backend a ready Pod in a healthy cluster, or change the route"
        )
    if name.lossy:
        return _on_lossy_path(cluster, name)
    return _caused_by(CallState.MOVED, cluster, name, dict(name.losses)) if name.losses else None


def _on_lossy_path(cluster: str, name: FederatedName) -> Trouble:
    first, link = next(iter(name.lossy.items()))
    causes = some([f"{peer} {Reason.LOSSY.text}" for peer in name.lossy])
    return Trouble(
        state=CallState.LOSSY,
        cause=f"{causes}, and other clusters have too few Pods to take over",
        fix=f"start more Pods in other clusters, or {LOSS_FIX.format(cluster=first)}",
        clusters=tuple(name.lossy),
        gateway=link,
        called=called_clusters(cluster, name),
    )


def _without_endpoints(cluster: str, name: FederatedName) -> Trouble | None:
    """Skip the name of one Pod, which has none in each rollout, and a closed name, which has a problem."""
    if is_narrow(name.service) or name.has_sidecars or not (name.others or name.idle_here):
        return None
    reasons = {to.cluster: to.route.reason for to in name.unusual}
    if {Reason.CLOSED, Reason.NO_GLOBAL_NAMES}.intersection(reasons.values()):
        return None
    if left_out := [peer for peer, reason in reasons.items() if reason is Reason.LEFT_OUT]:
        return _caused_by(CallState.NO_PATH, cluster, name, left_out) if name.is_local else None
    if name.unready:
        return _caused_by(CallState.NOT_READY, cluster, name, name.unready)
    return Trouble(CallState.NO_ENDPOINTS, "no cluster offers a Pod", _START_PODS)


def _caused_by(state: CallState, cluster: str, name: FederatedName, clusters: Collection[str]) -> Trouble:
    routes = [to for to in name.unusual if to.cluster in clusters]
    reasons = dict.fromkeys(clusters, Reason.NO_ENDPOINTS) | {to.cluster: to.route.reason for to in routes}
    causes = [
        f"{culprit} {UNREADY if reason is Reason.NO_ENDPOINTS and culprit in name.unready else reason.text}"
        for culprit, reason in reasons.items()
    ]
    first, reason = next(iter(reasons.items()), (cluster, Reason.NO_ENDPOINTS))
    return Trouble(
        state=state,
        cause=some(causes),
        fix=_FIXES.get(reason, _SEE_SERVICE).format(cluster=first),
        clusters=tuple(reasons),
        gateway=next((to.peer for to in routes if to.route.effect is not Effect.NONE), ""),
        called=called_clusters(cluster, name),
    )
