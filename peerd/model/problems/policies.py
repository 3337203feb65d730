"""Problems of AuthorizationPolicies and PeerAuthentications."""

from peerd.model.problems.base import Area, Warn


class PolicyProblem(Area):
    """Policies."""

    guide = "identity.md#what-changes-for-policies"

    PrincipalNeedsSecondForm = Warn[str, str](
        "at a waypoint or sidecar, {principal!r} does not match a caller whose cluster lists other trust"
        " domains",
        "add {forms}",
    )
    NamespaceMatchesTrustDomain = Warn[str, str](
        "at a waypoint or sidecar, {value!r} also matches the trust domain {domain}", "name each namespace"
    )
