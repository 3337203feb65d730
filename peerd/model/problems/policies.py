"""Problems of AuthorizationPolicies and PeerAuthentications."""

from peerd.model.problems.base import OR_RUN_ISTIOD, Area, Error, Warn
from peerd.model.routing import OR_MAY_DIFFER

_USE_A_WAYPOINT = "name the Service or Gateway in targetRefs and let a waypoint enforce the policy"
_ONLY_CONNECTIONS = f"use only identities, addresses and ports in this rule{OR_RUN_ISTIOD}"


class DifferenceProblem(Area):
    """Policies on Pods that differ between clusters."""

    guide = "reference/differences.md#when-calls-stay-here"

    PeerLacksPolicy = Warn[str, str, str](
        "no call goes to {clusters} while it has Pods here, because the Pods there are not guarded by"
        " {policies}",
        "{change}" + OR_MAY_DIFFER,
        remedy="apply the same there, or leave that gateway out of the egress rule" + OR_MAY_DIFFER,
    )


class PolicyProblem(Area):
    """Policies."""

    guide = "optional/trust-domains.md#what-changes-for-policies"

    PrincipalNeedsSecondForm = Warn[str, str](
        "at a waypoint or sidecar, {principal!r} does not match a caller whose cluster lists other trust"
        " domains",
        "add {forms}",
        remedy="repeat each such principal with `,*` at its end",
    )
    NamespaceMatchesTrustDomain = Warn[str, str](
        "at a waypoint or sidecar, {value!r} also matches the trust domain {domain}", "name each namespace"
    )
    PolicyRefusesPeers = Warn[str, str](
        "no caller from another cluster is admitted to {services}",
        "{fix}",
        remedy="allow the principals of these callers, or narrow the DENY rule that matches them",
    )
    ActionNeedsWaypoint = Warn[str](
        "ztunnel knows no action {action}",
        _USE_A_WAYPOINT,
        without_istiod=f"use the action ALLOW or DENY{OR_RUN_ISTIOD}",
    )
    SelectorEmpty = Warn[()](
        "is empty, so an istiod without the fix for GHSA-6v6w-3mxm-pq9g keeps the policy from ambient Pods",
        "remove the selector, or upgrade Istio",
        subject="the policy's selector",
    )
    IstiodMayDropCondition = Warn[str](
        "istiod may not give {attribute} to ztunnels, so they may admit or refuse the wrong callers",
        "name the callers by principals or serviceAccounts under `from`",
    )
    DryRunInvalid = Warn[str](
        "{word!r} is neither true nor false, so the policy is enforced", 'write "true" or "false"'
    )
    AllowRuleNeedsWaypoint = Warn[str](
        "ztunnel cannot see {attributes}, so this ALLOW rule is left out",
        _USE_A_WAYPOINT,
        without_istiod=_ONLY_CONNECTIONS,
    )
    RulePartlyEnforced = Warn[str, str](
        "ztunnel cannot see {attributes}, so {effect}",
        _USE_A_WAYPOINT,
        without_istiod=_ONLY_CONNECTIONS,
        means="ztunnel cannot see some attributes of a DENY rule, so the rule matches more calls, or none",
    )
    PolicyMadeStricter = Warn[str](
        "{effect}",
        "select the Pods with a selector, and use only the actions ALLOW and DENY, with identities, addresses"
        f" and ports{OR_RUN_ISTIOD}",
        means="without an istiod, ztunnels enforce a policy for an Envoy, and may refuse more",
    )
    RulePortInvalid = Warn[str]("{value!r} is not a port and is left out", "write a number from 1 to 65535")
    RuleBlockInvalid = Warn[str](
        "{value!r} is not an IP or CIDR block and is left out", "write it as 10.0.0.0/8"
    )
    MtlsPortInvalid = Error[str]("{port!r} is not a port", "write a number from 1 to 65535")
    MtlsModeUnknown = Error[str, str](
        "unknown mode {mode!r}, read as UNSET",
        "write one of {modes}",
        means="the PeerAuthentication has an unknown mode, which counts as UNSET",
    )
    SelectorInRootNamespace = Warn[()](
        "a selector in the root namespace selects nothing",
        "move it to the workloads' namespace, or drop the selector to mean the whole mesh",
    )
    MtlsPortsNeedSelector = Warn[()](
        "ports have an effect only in a policy that selects workloads", "add a selector, or remove the ports"
    )
    TrustDomainAliasUnused = Warn[str](
        "cluster.local has no effect on ztunnels, because a peer has that trust domain",
        "write {domain} in policies, and remove the alias",
    )
    NotTheRootNamespace = Warn[str](
        "applies to istio-system only: the mesh configuration names no rootNamespace, so the root"
        " namespace is {root}",
        "if it is meant for the whole mesh, move it to {root}, or set rootNamespace: istio-system",
        subject="the policy",
    )
    PrincipalHasScheme = Warn[str](
        "{value!r} matches no caller", "write it without spiffe://", subject="the principal"
    )
    PrincipalMeansPeers = Warn[str, str](
        "{value!r} matches no caller of this cluster, because a peer has that trust domain",
        "add {meant}, if you mean this cluster's callers too",
    )
    PrincipalMatchesNobody = Warn[str, str, str](
        "{value!r} matches no caller, because the trust domain is {domain}",
        "write {meant}, or add cluster.local to trustDomainAliases in the mesh configuration",
    )
    PolicyUnreadable = Error[str](
        "cannot be read in full: {effect}",
        "correct the fields reported for this policy",
        subject="the policy",
    )
    PolicyRefusesTrustDomain = Warn[str, str](
        "no caller of trust domain {domain} is admitted to {services}",
        "add a principal such as {domain}/ns/NAMESPACE/sa/ACCOUNT, or say with a DENY rule that this is"
        " meant",
    )
