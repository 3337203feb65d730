"""Problems of callers that a NetworkPolicy keeps from other clusters."""

from peerd.model.problems.base import Area, Error

DROPS = "NetworkPolicy {policies} drops connections from {sources} to port {port} of {destinations}"
ALLOW = "allow them in a NetworkPolicy, such as the one that `peerd check` prints"


class NetworkPolicyProblem(Area):
    """NetworkPolicies of callers."""

    guide = "apps/share-a-service.md#open-your-networkpolicies"

    NetworkPolicyDropsCaller = Error[str, str, int, str](DROPS, ALLOW)
