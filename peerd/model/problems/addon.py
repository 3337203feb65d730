"""Why an istiod that keeps all its proxies cannot give a name the endpoints of other clusters."""

from peerd.model.problems.base import Area, Error, Warn
from peerd.model.routing import SCOPE_RULE_FIX


class AddonProblem(Area):
    """With istiod, in mode addon."""

    guide = "reference/modes.md"

    NotGlobalToIstiod = Error[str, str](
        "{host} does not reach other clusters: istiod does not count this Service as global",
        "{how_to_share}",
        remedy="label it istio.io/global=true, or as your serviceScopeConfigs require",
    )
    IstiodLacksScopeRule = Error[str](
        "calls do not reach other clusters: {config_map} has no serviceScopeConfigs, so istiod counts no"
        " Service as global",
        SCOPE_RULE_FIX,
    )
    HeadlessBehindGateway = Error[str, str, str, str](
        "{host} is headless, so it does not resolve to the Pods in {clusters}: {cause}, which is reached only"
        " through the gateway",
        "{fix}, or give the Service a cluster IP",
        remedy="remove the waypoint or the bridge from the Service there, or give it a cluster IP",
    )
    IstiodIgnoresPeers = Error[str](
        "calls do not reach other clusters, because of istiod's flags: {cause}",
        "ask the platform team to run `peerd join`",
    )
    MirrorTooLarge = Warn[int, int](
        "the peer's largest services get fewer calls than their share: its mirror has room for at most"
        " {limit} Pods, so each service gets at most {cap} more for its weight",
        "import fewer namespaces from this peer",
    )
    MirrorIsFull = Error[int](
        "the peer's mirror is full, so each service has room for at most {cap} Pods: further Pods on our"
        " network get no calls, nor does a service with more accounts than that behind a gateway",
        MirrorTooLarge.fix,
    )
    IdentityMirrorIsFull = Warn[()](
        "the mirror peerd-identities is full, and lacks this peer's service accounts for the largest"
        " services. Calls that move to this peer may fail for a moment, until proxies accept its identities",
        "give each service the same few accounts in all clusters, or import fewer namespaces",
    )
    IdlePodsNotMirrored = Warn[()](
        "the peer has more Pods on our network than its mirror holds, so ztunnels know only those that get"
        " calls. They dial the addresses of the others in plain text, which STRICT mutual TLS refuses",
        MirrorTooLarge.fix,
    )
    RetriesLackAccounts = Warn[int](
        "the local hop may be unable to retry this peer's calls elsewhere, for services that have more than"
        " {cap} other service accounts in other clusters",
        "give each service the same few accounts in all clusters",
    )
    RequestsDoNotSpread = Warn[str, str, str](
        "waypoints and ingress gateways may send all requests for {host} to a few Pods in {clusters}:"
        " {cause}",
        "give this host a DestinationRule with"
        " trafficPolicy.connectionPool.http.maxRequestsPerConnection: 20",
    )
    LargerPeerStandsBy = Warn[str, str, str](
        "each Pod here gets {factor} an even share of the calls, because a cluster with more Pods"
        " ({clusters}) stands by: {cause}",
        "remove that cause, or run enough Pods here and set the traffic distribution PreferClose",
    )
    WeightsNeedPortName = Warn[str](
        "waypoints, ingress gateways and sidecars give each Pod of {host} on this network the same weight",
        "give each port a name",
    )
    TooManyAccounts = Error[str, str, int](
        "{host} does not reach cluster {cluster}: more than {limit} service accounts serve it there",
        "use fewer accounts",
    )
    ClustersShareNetwork = Error[str, str](
        "calls reach the wrong cluster: istiod uses one gateway for network {network}, which has {clusters}",
        "give each of these clusters its own network name or a gateway on port 15008, or use the local hop",
    )
    DeadAddressStillUsed = Warn[str](
        "ztunnels may still call {addresses}, where probes get no answer: on another port than 15008, istiod"
        " chooses among the addresses of this link",
        "remove the address from the link, let the peer's gateway use port 15008, or use the local hop",
    )
    GatewayLacksIpFamily = Warn[str, str](
        "waypoints, ingress gateways and sidecars get no endpoint in {cluster}: they have only {family}, and"
        " its gateway has no working address of that IP family",
        "give the peer's load balancer such an address, and add it to this link; or use the local hop",
    )
    EnvoysLackIpFamily = Error[str, str, str](
        "waypoints, ingress gateways and sidecars cannot call {host} in {cluster}: they have only {family},"
        " and its gateway has no working address of that IP family",
        "ask the platform team to give that gateway such an address, or to turn on the local hop",
    )
    IngressMaySkipWaypoint = Warn[str, str](
        "ingress gateways can skip the waypoint and its policies: an istiod up to {release} forgets this"
        " label while a remote secret or a WorkloadEntry adds an endpoint in another network, and from when"
        " the Service gets its waypoint until peerd has seen that",
        "label Namespace {namespace} istio.io/ingress-use-waypoint=true, or run an istiod whose image's tag"
        " is later than {release}",
    )
    NearWaypointElsewhere = Warn[str, str](
        "calls to {host} do not go to {cluster}: within one network, ztunnels reach a peer's waypoint only"
        " if it is in the service's namespace, and that namespace is in the mesh here",
        "add that namespace to the mesh here; if the waypoint is in another, give the Service one here too",
    )
    NearWaypointNeedsFlag = Warn[str, str](
        "calls to {host} do not go to {cluster}: within one network, ztunnels reach a peer's waypoint only"
        " if istiod lets Services select WorkloadEntries",
        "remove PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES=false from istiod, or use a waypoint here too",
    )
    NamespaceNeeded = Warn[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: istiod does not see"
        " that namespace in this cluster",
        "create it, add it to the mesh, and let discoverySelectors select it",
    )
    IstiosGatewayRuns = Warn[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: what peerd needs for"
        " that would end all open connections through Istio's own east-west gateway",
        "call the ordinary names, or delete that gateway once no remote secret is left",
    )
    NoGlobalScope = Error[str](
        "Pods do not reach the global names of namespace {namespace} in other networks: no rule of istiod"
        " can make a Service there global",
        "add a rule with the scope GLOBAL for Services with the label istio.io/global=true",
    )
    GlobalNameStaysHere = Warn[str, str, str, str](
        "calls to {host} do not go to {clusters} while this cluster has ready Pods: {cause}",
        "{fix}",
        remedy="label the Service istio.io/global=true, and call its ordinary name",
    )
    GatewayReplicaFailsCalls = Error[str, str](
        "some calls to {host} fail, because {cause}",
        "let an operator delete that Pod of the gateway, or wait until Kubernetes marks it as not ready",
        means="some calls fail at a silent Pod of our own gateway, and the local Pods cannot take them all",
    )
    PortNotInAllPeers = Warn[str, str](
        "calls to {host} may fail on port {ports}, which only some clusters have",
        "give the Service the same ports in all clusters",
    )
    PodsLackPort = Warn[str, str](
        "calls to {host} can fail on port {ports}, because istiod also sends them to selected Pods that lack"
        " the targetPort",
        "give that port a Service of its own; for the main port, a label of its Pods is enough",
    )
    CallsStayOnNode = Error[str](
        "internalTrafficPolicy keeps calls on the caller's node, but only {clusters} has a ready Pod",
        "remove that field, or run a Pod on each node here",
    )
    DistributionIgnored = Warn[str, str](
        "calls to {host} spread over all clusters: istiod does not know {distribution}",
        "write PreferClose, which prefers the caller's network, then its region and zone",
    )
    CallersInSeveralPlaces = Warn[str](
        "calls that leave this cluster spread over {clusters}, whichever is nearer to the caller: our nodes"
        " are in several zones or regions, and istiod gives all of them the same peers",
        "to choose an order, annotate the Service with peering.peerd.io/failover",
    )
    DistributionBeforeSteering = Warn[str](
        "calls to {host} prefer near endpoints, because istiod applies the traffic distribution first",
        "remove the traffic distribution from the Service and its Namespace. Without weights, the annotation"
        " peering.peerd.io/failover then keeps calls in this cluster while it has enough Pods",
    )
    WaypointsInSeries = Warn[str](
        "requests from {clusters} pass a waypoint there and ours, so routes run twice",
        "check that both waypoints have the same name, policies, port protocols and mesh settings, that the"
        " same routes lead to the Service, that all Pods are in ambient, and that"
        " the links are pinned, as `peerd join` does",
    )
    WaypointTakenForCaller = Error[str](
        "requests from {clusters} pass a waypoint there, which our policies take for the caller",
        WaypointsInSeries.fix,
    )
    RouteStaysHere = Warn[str, str](
        "{route} leads to {backend}, which gets no endpoints of other clusters",
        "give that Service the label istio.io/global=true, and define the subset in a DestinationRule of its"
        " own namespace",
    )
    SubsetGetsNoCalls = Error[str, str, str](
        "{route} leads to {backend}, which has no endpoint: {causes}",
        "a subset has only the clusters that get the Service's other calls. Change the route, or lead it to a"
        " second global Service without annotations, whose ports all clusters have",
    )
    SubsetBeforeWeights = Warn[str](
        "{rule} has a subset for this cluster, so waypoints, ingress gateways and sidecars give each Pod on"
        " this network the same weight",
        "put the weights into a route to the clusters' subsets, or remove this subset",
    )
    PeerLacksSidecars = Warn[str](
        "sidecars, waypoints and ingress gateways do not call {clusters}: the Service is headless or has the"
        " load balancer PASSTHROUGH, so one endpoint without a sidecar would end mutual TLS to all others",
        "move the Pods here to ambient mode too, or give the Service a cluster IP and another load balancer",
    )
    RuleSplitsPeer = Warn[str, str](
        "{rule} selects only some localities of {cluster}, but the gateway there chooses among all its Pods",
        "name a locality that covers the whole cluster, or make a subset by topology.istio.io/cluster",
    )
    SubsetMissesSidecars = Warn[str, str](
        "{route} leads to {backend}, which selects by network, and so misses the sidecars of other networks",
        "select by the label topology.istio.io/cluster instead",
    )
    BackendStaysHere = Warn[str, str](
        "{route} leads to {backend}, which cannot fail over to another cluster",
        "that Service needs istio.io/global=true here and in another cluster; add it where it is missing",
    )
    CanaryHasNoEndpoint = Error[str, str](
        "{route} leads to the canary {backend}, which has no ready Pod",
        "start its Pods, or abort the release",
    )
    SteeringMissesBackend = Warn[str, str](
        "does not apply to the requests that {route} leads to {backends}",
        "give these Services the same annotations, and share them if they are not global yet",
        subject="the annotation",
    )
    RouteHasNoEndpoint = Error[str, str](
        "{route} leads to {backend}, which has no ready Pod here and gets none of other clusters",
        BackendStaysHere.fix,
    )
