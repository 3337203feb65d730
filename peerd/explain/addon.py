"""Where the calls of istiod's proxies in mode addon differ from the records that peerd derives."""

from fractions import Fraction

from peerd.explain import name, waypoint
from peerd.explain.caller import Caller
from peerd.explain.hostnames import object_of
from peerd.explain.records import Chosen, by_weight, identity_of
from peerd.explain.view import View
from peerd.model.address import Service, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import TAKEOVER
from peerd.model.problems.addon import AddonProblem as Addon
from peerd.model.problems.network_policies import NetworkPolicyProblem
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.routing import Reason

_IN_SERIES = {
    NetworkPolicyProblem.NetworkPolicyNeedsWaypoint.code,
    Addon.WaypointsInSeries.code,
    Addon.WaypointTakenForCaller.code,
    WaypointProblem.WaypointNotPassed.code,
    WaypointProblem.AuthorizerAskedAgain.code,
    WaypointProblem.AuthorizerHidesCallers.code,
}


def choose(
    service: Service, endpoints: list[Workload], caller: Workload, share: Fraction, home: View
) -> Chosen:
    """Divide *share* among *endpoints*. In mode addon, peerd has said what each cluster gets."""
    decided = home.served.shares if home.served.mode.has_istiod else ()
    idle = {to.cluster for to in decided if to.link and (not to.called or to.reason == Reason.FARTHER)}
    endpoints = [endpoint for endpoint in endpoints if endpoint.cluster_id not in idle]
    clusters = {endpoint.cluster_id for endpoint in endpoints}
    weights = {to.cluster: to.weight for to in decided if to.weight and to.cluster in clusters}
    if not weights:
        nearest = home.records.nearest(service, endpoints, caller)
        return home.records.choose(service.resource_name, nearest, share)
    chosen: Chosen = {}
    for cluster, weight in weights.items():
        nearest = home.records.nearest(service, [to for to in endpoints if to.cluster_id == cluster], caller)
        chosen |= by_weight(nearest, share * weight / sum(weights.values()))
    return chosen


def obstacles(service: Service, home: View) -> list[Diagnostic]:
    """Return the reported causes, if istiod is known to lack the peers of a name. The worst comes first."""
    problems = sorted(filter(Addon.has, _problems(service, home)), key=lambda p: p.severity, reverse=True)
    if any(share.reason == Reason.LEFT_OUT for share in home.served.shares):
        return problems
    has_peers = any(share.link for share in home.served.shares)
    is_local = not has_peers and name.is_ordinary(service.hostname, home)
    return [problem for problem in problems if is_local and problem.field == TAKEOVER.field]


def choosing_peers(service: Service, home: View) -> list[str]:
    """Return the called clusters, if in each of them the owner's route chooses a subset's version again."""
    found = (to for to in _problems(service, home) if to.code == SubsetProblem.SubsetChosenByPeer.code)
    called = {to.cluster for to in home.served.shares if to.called and (to.link or to.weight)}
    return sorted(called) if called <= {cluster for to in found for cluster in to.clusters} else []


def passes_waypoint(caller: Caller, service: Service, home: View, far: View) -> bool:
    """Whether the gateway of *far* lets the *caller* go past the waypoint of its *service*."""
    in_series = (each for each in _problems(service, far) if each.code in _IN_SERIES)
    pods = (pod for address in far.records.waypoints(service) for pod in waypoint.pods(far, None, address))
    granted = dict(far.served.granted_clusters).get(service.hostname)
    return passes_dead_waypoint(home, far) or (
        far.served.mode.has_istiod
        and any(share.cluster == home.cluster for share in far.served.shares)
        and (granted is None or home.cluster in granted)
        and all(home.cluster not in each.clusters for each in in_series)
        and any(caller.identity == identity_of(pod) for pod in pods)
    )


def passes_dead_waypoint(view: View, far: View) -> bool:
    """Whether the waypoint of *view* calls the Pods of *far*, whose own waypoint is down."""
    return any(
        share.cluster == far.cluster and share.called and share.reason == Reason.PAST_WAYPOINT
        for share in view.served.shares
    )


def _problems(service: Service, view: View) -> list[Diagnostic]:
    return view.served.problems_of(
        "/".join(("Service", *object_of(service))), f"Namespace/{service.namespace}"
    )
