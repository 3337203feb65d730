"""Where the calls of istiod's proxies in mode addon differ from the records that peerd derives."""

from peerd.explain import name, waypoint
from peerd.explain.caller import Caller
from peerd.explain.hostnames import object_of
from peerd.explain.records import identity_of
from peerd.explain.view import View
from peerd.model.address import Service, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem as Addon
from peerd.model.problems.waypoints import WaypointProblem

_OF_BOTH = {Addon.TooManyAccounts.code, Addon.IstiodIgnoresPeers.code}
_OF_ORDINARY = _OF_BOTH | {Addon.NotGlobalToIstiod.code}
_IN_SERIES = {Addon.WaypointsInSeries.code, Addon.WaypointTakenForCaller.code}
_OF_GLOBAL = _OF_BOTH | {Addon.NamespaceNeeded.code, Addon.NoGlobalScope.code, Addon.IstiosGatewayRuns.code}


def obstacles(service: Service, home: View) -> list[Diagnostic]:
    """Return the problems that keep peers out of a name. One without `clusters` concerns all peers."""
    if not home.served.mode.has_mirrors:
        return []
    codes = _OF_GLOBAL
    if name.is_ordinary(service.hostname, home):
        codes = _OF_ORDINARY | ({WaypointProblem.PortNeedsName.code} if service.has_waypoint else set())
    return [each for each in _problems(service, home) if each.code in codes]


def given_by_istiod(service: Service, endpoints: list[Workload], home: View) -> list[Workload]:
    own = list(filter(home.owns, endpoints))
    if own and home.served.mode.has_mirrors and not name.is_ordinary(service.hostname, home):
        return own
    for problem in obstacles(service, home):
        peers = problem.clusters
        endpoints = [each for each in endpoints if each.cluster_id not in peers] if peers else own
    return endpoints


def passes_waypoint(caller: Caller, service: Service, home: View, far: View) -> bool:
    """Whether the gateway of *far* lets the *caller* go past the waypoint of its *service*."""
    in_series = (each for each in _problems(service, far) if each.code in _IN_SERIES)
    pods = (pod for address in far.records.waypoints(service) for pod in waypoint.pods(far, None, address))
    return (
        far.served.mode.has_mirrors
        and any(share.cluster == home.cluster for share in far.served.shares)
        and all(home.cluster not in each.clusters for each in in_series)
        and any(caller.identity == identity_of(pod) for pod in pods)
    )


def _problems(service: Service, view: View) -> list[Diagnostic]:
    return view.served.problems_of(
        "/".join(("Service", *object_of(service))), f"Namespace/{service.namespace}"
    )
