"""Problems of callers that a NetworkPolicy keeps from other clusters."""

from peerd.model.problems.base import Area, Error, Warn

DROPS = "NetworkPolicy {policies} drops connections from {sources} to port {port} of {destinations}"
ALLOW = "allow them in a NetworkPolicy, such as the one that `peerd check` prints"


class NetworkPolicyProblem(Area):
    """NetworkPolicies of callers."""

    guide = "apps/share-a-service.md#open-your-networkpolicies"

    NetworkPolicyDropsCaller = Warn[str, str, int, str](DROPS, f"if these Pods call the Service, {ALLOW}")
    NetworkPolicyFailsCalls = Error[str, str, int, str](f"calls fail, because {DROPS}", ALLOW)
    NetworkPolicyNeedsWaypoint = Warn[str, str, int, str](
        f"the waypoints of peers may not skip ours, because {DROPS}", f"to let requests spread, {ALLOW}"
    )
