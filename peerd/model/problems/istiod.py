"""What an istiod does differently from peerd."""

from peerd.model.problems.base import Area, Error, Warn


class IstiodProblem(Area):
    """With istiod."""

    guide = "reference/modes.md"

    IstiodFlagsWrong = Error[str, str](
        "{cause}",
        "set {flags} on istiod; until then, names lack the endpoints of this cluster or of others",
        means="istiod lacks a flag that peerd needs in this mode, or peerd cannot tell its value",
    )
    IstiodFlagUnsuitable = Warn[str, str](
        "{cause}, or {effect}",
        "set it in istiod's Helm values, under env",
        means="a flag of istiod has a value with which some calls between clusters do not work",
        remedy="set it in istiod's Helm values under env, as docs/reference/modes.md lists",
    )
    MeshFieldUnread = Warn[str](
        "peerd does not read this field, so {effect}",
        "remove the field, or check that calls between clusters go where you want",
        means="a field of the mesh configuration can change where calls go, and peerd does not read it",
    )
    UnreadyPodsSkipped = Warn[str](
        "callers in this cluster reach only its ready Pods by {host}",
        "let them call the ordinary name; other clusters reach all Pods",
    )
    WaypointSkipsUnreadyPods = Warn[str](
        "its waypoint passes calls to {host} only to ready Pods",
        "label the Service istio.io/use-waypoint=none, if unready Pods need calls",
    )
    IpFamilyIgnored = Warn[str](
        "callers that call {host} in this network may reach its Pods on the other IP family",
        "let the program listen on both families",
    )
    SidecarsNeedBridge = Warn[()](
        "its Pods with a sidecar do not reach all global services of other clusters",
        "move the callers to ambient, or annotate the called Services with peering.peerd.io/bridge, which"
        " works within one trust domain",
    )
    SidecarsNeedGatewayIp = Warn[str](
        "sidecars cannot call sidecars in cluster {cluster}: istiod needs an IP address for its gateway",
        "write the IP addresses of its gateway",
    )
    LocalEndpointsLeftOut = Warn[str](
        "its global name has no endpoints of this cluster: {cause}",
        "remove this cause; the endpoints of other clusters are not affected",
    )
    EndpointsNotShared = Error[str](
        "other clusters do not reach its endpoints by {host}: without a selector, that name gets only fixed"
        " addresses and hosts outside the mesh",
        "select endpoints in the mesh by labels, or list the others in a ServiceEntry with the resolution"
        " STATIC or DNS",
    )
    GlobalNameNeedsSelector = Warn[str](EndpointsNotShared.text, "call the ordinary name, or add a selector")
    IngressCannotUseWaypoint = Warn[str](
        "ingress gateways cannot call {host}: istiod gives them no address to ask for",
        'a route to the Service itself works; for this name, write "false" if they may skip the waypoint',
    )
    DistributionUnknownToIstiod = Warn[str](
        "for the global name, istiod takes {distribution} as PreferClose", "write PreferClose"
    )
    NodeLocalOnlyPreferred = Warn[()](
        "a ServiceEntry has no such field: the global name only prefers endpoints on the same node",
        "use the ordinary name to stay on the node",
    )
    TooManyPorts = Warn[str, int](
        "{host} lacks some ports of its clusters, because Istio allows a ServiceEntry only {most}",
        "list the ports that callers need first, or move the others to a second Service",
    )
    GlobalNameHidden = Warn[str, str, str, str](
        "{callers} can call {host}: istiod's mesh configuration sets visibility {visibility}",
        "add a policy that makes ServiceEntries of namespace {namespace} PUBLIC",
        means="serviceEntryVisibility in istiod's mesh configuration hides the global name from callers",
    )
    SystemNamespaceNotDiscovered = Warn[()](
        "discoverySelectors exclude this namespace, so istiod ignores everything peerd writes here",
        "add a discovery selector for this namespace's label kubernetes.io/metadata.name",
    )
    NameOnlyForPeers = Warn[str](
        "{names}: only other clusters reach it, because istiod cannot tell its endpoints from those of peers",
        "call the ordinary name in this cluster",
    )
    MirrorNotRead = Warn[str, str](
        "not every istiod follows the endpoints of cluster {cluster}: {cause}",
        "remove this cause; /debug/mirrors and `istioctl remote-clusters` show who reads the mirror",
        remedy="let istiod reach port 15019 of peerd, and peerd write its Secret; see"
        " docs/platform/mirrors.md",
    )
    IstiodNeedsRestart = Error[str](
        "a mirror has changed its id or gone. After that, this release of istiod no longer tells its"
        " ztunnels of changed ServiceEntries, WorkloadEntries and PeerAuthentications",
        "restart it: kubectl -n {namespace} rollout restart deployment -l app=istiod",
    )
    IstiodFlagsUnread = Error[()](
        "istiod's Deployments have not been read yet; peerd writes nothing until it has read them",
        "let peerd's account list and watch Deployments in the system namespace, or set --istiod-flags",
    )
    WebhookWithoutIstiod = Error[str](
        "needs istiod at Service {name}, which does not answer: the API server refuses all of Istio's"
        " objects (ServiceEntry, AuthorizationPolicy, …)",
        "if no istiod runs any more, delete the webhook: kubectl delete validatingwebhookconfiguration"
        " istiod-default-validator; when you upgrade Istio's chart base with helm, add --set"
        " defaultRevision=",
        subject="Istio's validating webhook",
    )
