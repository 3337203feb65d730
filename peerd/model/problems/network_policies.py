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
    NetworkPolicyStopsLocalCalls = Warn[str, str](
        "{callers} cannot reach our Pods by {host} while its calls pass our gateway, because their egress"
        " NetworkPolicies leave out that gateway or some of those Pods",
        "if they call that name, allow port 15008 of the east-west gateway and of all Pods of this Service",
    )
