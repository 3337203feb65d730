"""Problems of global names."""

from peerd.limits import POD_NAMES
from peerd.model.problems.base import Area, Error, Warn


class NameProblem(Area):
    """Global names."""

    guide = "reference/names.md"

    GlobalNamesOff = Warn[str](
        "asks for a global name, but this cluster has global names off",
        "{instead}, or let an operator set global-names=on",
        subject="the object",
        remedy="use the ordinary name instead, or let an operator turn global names on",
    )
    GlobalNameNotAskedFor = Warn[()](
        "has no effect, because this cluster gives global names only to Services that ask for them",
        "add the label solo.io/service-scope=global, or remove the annotation",
        subject="the annotation peering.peerd.io/cluster-names",
    )
    RecordedAddressTaken = Error[str](
        "{host} is not served: its recorded address belongs to a Pod, a node or a Service",
        "make the service local, wait until its generated ServiceEntry is gone, and make it global again",
    )
    AliasTaken = Warn[str, str](
        "alias {alias} belongs to {owner}, which is older",
        "add {{service}} or a label to the Segment's template",
    )
    AliasDiffers = Warn[str, str, str, str](
        "alias {alias} leads to {owner} here, but to {other} in cluster {cluster}",
        "add {{service}} or a label to the Segment's template",
    )
    HostIsGlobalName = Warn[str, str](
        "is also the global service {namespace}/{name}; outside its own namespace, callers reach that"
        " service, not this ServiceEntry",
        "use a host name of your own",
        subject="a host of the ServiceEntry",
    )
    HostIsAlias = Warn[str](
        "is also an alias of service {owner} in another cluster; here, this ServiceEntry wins",
        "use a host name that no template of the Segment makes",
        subject="a host of the ServiceEntry",
    )
    TakeoverOtherDomain = Error[str, str, str](
        "in cluster {cluster} its ordinary name is {local_host}, in another cluster domain",
        "use {global_host} to reach that cluster; both clusters need global names on",
    )
    ExternalNameNotGlobal = Error[()](
        "an ExternalName has no endpoints, so it cannot be global",
        "set solo.io/service-scope=global on a ServiceEntry for that host and give it a waypoint, or set"
        " solo.io/service-scope=cluster on this Service",
        without_istiod="set solo.io/service-scope=cluster on this Service, and call that host directly",
    )
    ExternalNameDoesNotResolve = Error[str](
        "this ExternalName does not resolve: the cluster's DNS answers for it, and does not know {host}",
        "call {host} itself; or create that Service here without Pods, and label it istio.io/global=true in"
        " both clusters. An ExternalName may point to its ordinary name",
    )
    TakeoverHeadless = Error[str, str](
        "{host} is headless: it resolves only to Pods of this {cluster_or_network}",
        "give the Service a cluster IP, or call other clusters by its global name, if it has one",
    )
    NoTcpPort = Error[()](
        "has no TCP port, but other clusters can only be reached by TCP",
        "add a TCP port, or keep it local with solo.io/service-scope=cluster",
        subject="the service",
    )
    DistributionUnknown = Warn[str, str](
        "unknown {value!r}; the global name uses PreferNetwork",
        "write one of {values}",
        means="the traffic distribution is unknown, so the global name uses PreferNetwork",
    )
    ResolutionNone = Error[()](
        "NONE has no endpoints to share",
        "use resolution STATIC, and either list endpoints or select workloads",
        subject="a ServiceEntry with the resolution",
    )
    NameHasDots = Warn[()](
        "has dots, and other clusters accept only names without them",
        "give the ServiceEntry another name",
        subject="the ServiceEntry's name",
    )
    SystemNamespaceNotShared = Error[str](
        "{kind} of the system namespace are not shared with other clusters",
        "move it to another namespace, or remove the label",
    )
    ApiServerNotShared = Error[()](
        "the API server is never shared with other clusters",
        "remove any label or ServiceExport that shares this Service alone",
    )
    OnlyTcpCrosses = Warn[str](
        "{ports} can be called only in this cluster: only TCP crosses clusters",
        "offer it over TCP too, if other clusters need it",
    )
    SegmentUnusable = Error[str, str, str](
        "Segment {name} {cause}",
        "create Segment {namespace}/{name} with a domain; until then, mesh.internal is used",
        means="the cluster's Segment does not exist, or has no valid domain",
    )
    SegmentDomainInvalid = Error[str](
        "{error}",
        "give the segment its own domain, like mesh.acme; until then, mesh.internal is used",
        means="the Segment's domain cannot be used",
    )
    AliasTemplateInvalid = Error[str](
        "{error}",
        "correct the template; until then, it makes no names",
        means="the pattern of an alias in the Segment is invalid",
    )
    NoFreeAddress = Error[str](
        "pool {pool} has no free address",
        "make fewer services global, or wait: a freed address is reused only after an hour",
    )


class PerPodNameProblem(Area):
    """Missing names of one cluster or Pod."""

    guide = "apps/stateful-services.md"

    PeerIdNoDnsLabel = Warn[str](
        "the cluster id {cluster!r} is not a DNS label (lower-case letters, digits and dashes), so there"
        " are no names for that cluster or its Pods",
        "give that cluster such an id, and link it again",
    )
    PeerNamesBypassWaypoint = Warn[()](
        "names of other clusters and their Pods: not made, because calls would bypass its waypoint",
        "if you need these names, remove the waypoint with the label istio.io/use-waypoint=none",
    )
    NameBypassesWaypoint = Warn[str](
        "{names}: not made, because the policies of the waypoint would not cover such a name",
        "if you need the name, remove the waypoint with the label istio.io/use-waypoint=none",
    )
    ClusterIdNoDnsLabel = Warn[str](
        "{names}: not made, because the id of this cluster is not a DNS label (lower-case letters, digits"
        " and dashes)",
        "give the cluster such an id",
    )
    HostnameNoDnsLabel = Warn[str](
        "{names}: not made, because the Pod's hostname is not a DNS label (lower-case letters, digits and"
        " dashes)",
        "correct spec.hostname",
    )
    NameTooLong = Warn[str](
        "{names}: not made, because it would have more than 253 characters", "use shorter names"
    )
    TooManyPodNames = Warn[str](
        f"{{names}}: not made, because at most {POD_NAMES.value} Pods of a Service get a name",
        "divide the Pods among several headless Services",
    )
    NameNeedsPortNumbers = Warn[str](
        "{names}: not made, because istiod cannot find the endpoints of such a name, and so not their"
        " named ports",
        "write each targetPort as a number",
    )


class ConflictProblem(Area):
    """Conflicts between clusters."""

    guide = "reference/status.md#conditions-of-a-global-service"

    DefinitionsDiffer = Error[str, str, str, str](
        "Conflict: {host} has {value} in cluster {cluster} (the oldest definition), but {others}",
        "use the same value in all clusters; the oldest one wins, but different ports add up",
    )
    IPFamilyConflict = Error[str, str](
        "Conflict: {host} has another IP family in cluster {cluster}, which is on this network; its Pods"
        " are called on the family of this Service",
        "use the same family in both clusters, or both families in one of them",
    )


class ServiceExportProblem(Area):
    """ServiceExports."""

    guide = "optional/service-exports.md"

    NoService = Error[()](
        "this cluster has no Service of that name", "create it, or delete the ServiceExport"
    )
    InvalidServiceType = Error[()](
        "an ExternalName has no endpoints to share", "create that Service in each cluster"
    )
    ExportOfHeadless = Warn[()](
        "the Service is headless, but its global name resolves to one address, not to the Pods' addresses",
        "a call to the global name reaches any Pod; call one Pod as <hostname>.<cluster>.<global name>",
    )
    SessionAffinityIgnored = Warn[()](
        "the mesh does not always send a client to the same endpoint", "do not rely on it"
    )
    NotCopiedToImports = Warn[()](
        "is not copied to ServiceImports", "remove it", subject="this field of the ServiceExport"
    )
    ExportWithoutGlobalNames = Error[()](
        "this cluster has global names off, so it has no ServiceImports and no names in clusterset.local",
        "call the ordinary name, which spans clusters with istio.io/global=true and needs no"
        " ServiceExport, or let an operator set global-names=on",
        "Failed",
    )
    ExportOverruled = Error[()](
        "the Service has the label solo.io/service-scope=cluster or istio.io/global=false, which wins",
        "remove the label",
        "Failed",
    )
    ExportInSystemNamespace = Error[()](
        "Services of the system namespace are not shared", "move it to another namespace", "Failed"
    )
    ExportWithoutTcpPort = Error[()](
        "the Service has no TCP port, and other clusters can only be reached by TCP", "add one", "Failed"
    )
