"""Why an istiod that keeps all its proxies cannot give a name the endpoints of other clusters."""

from peerd.model.problems.base import Area, Error, Warn


class AddonProblem(Area):
    """With istiod, in mode addon."""

    guide = "reference/modes.md"

    NotGlobalToIstiod = Error[str](
        "{host} does not reach other clusters: istiod does not count this Service as global",
        "label it istio.io/global=true, or let serviceScopeConfigs select it",
    )
    SelectorNeeded = Error[str](
        "{host} does not reach other clusters: istiod adds their endpoints only to a Service with a selector",
        "give the Service a selector, even one that matches no Pod",
    )
    SelectorsOverlap = Error[str, str, str](
        "{host} does not reach cluster {cluster}: {other} would select that cluster's endpoints too",
        "make both global in both clusters, or add a label to the selector of {other} that this one lacks",
    )
    WaypointInOtherNamespace = Error[str, str, str](
        "{host} does not reach cluster {cluster}: istiod does not accept its waypoint {waypoint}, which is in"
        " another namespace",
        "use a waypoint for the Service in this cluster too, or one of its own namespace there",
    )
    BridgeNeedsWaypoint = Error[str, str](
        "ambient Pods do not reach {host} in cluster {cluster}: istiod does not accept its bridge's identity",
        "use a waypoint for the Service in either cluster, or move its Pods to ambient",
    )
    TooManyAccounts = Error[str, str, int](
        "{host} does not reach cluster {cluster}: more than {limit} service accounts serve it there",
        "use fewer accounts, or a waypoint for the Service in this cluster",
    )
    ClustersShareNetwork = Error[str, str](
        "calls reach the wrong cluster: istiod uses one gateway for network {network}, which has {clusters}",
        "give each of these clusters a network name of its own, or run peerd with --mode=split",
    )
    NamespaceNeeded = Warn[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: istiod does not see"
        " that namespace in this cluster",
        "create it, and let discoverySelectors select it",
    )
    IstiosGatewayRuns = Warn[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: what peerd needs for"
        " that would end all open connections through Istio's own east-west gateway",
        "call the cluster-local names, or delete that gateway once no remote secret is left",
    )
    NoGlobalScope = Error[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: no rule of istiod"
        " can make a Service there global",
        "add a rule with the scope GLOBAL for Services with the label istio.io/global=true",
    )
    GlobalNameStaysHere = Warn[str](
        "calls to {host} stay in this cluster while it has ready Pods, whatever this field says",
        "label the Service istio.io/global=true, and call its cluster-local name",
    )
    DistributionBeforeSteering = Warn[str](
        "calls to {host} prefer near endpoints, because istiod applies the traffic distribution first",
        "remove the traffic distribution from the Service and its Namespace",
    )
    SteeringOverlaps = Warn[str](
        "the shares of clusters are not exact for this Service and {other}, which selects its endpoints too",
        "add a label to the selector of {other} that this one lacks, or steer neither of them",
    )
    WaypointsInSeries = Warn[str](
        "requests from {clusters} pass a waypoint there and ours, so routes run twice",
        "give both waypoints the same name and policies, keep all Pods in ambient, and link with --pin",
    )
    WaypointTakenForCaller = Error[str](
        "requests from {clusters} pass a waypoint there, which our policies take for the caller",
        WaypointsInSeries.fix,
    )
    RouteStaysHere = Warn[str, str](
        "{route} leads to {backend}, which gets no endpoints of other clusters",
        "route to Services with the label istio.io/global=true, one for each version",
    )
    RouteHasNoEndpoint = Error[str, str](
        "{route} leads to {backend}, which has no ready Pod here and gets none of other clusters",
        RouteStaysHere.fix,
    )
