"""Problems that concern other clusters' calls to our services."""

from peerd.model.problems.base import OR_RUN_ISTIOD, Area, Error, Info, Warn
from peerd.model.problems.network_policies import ALLOW, DROPS

_PIN = (
    "run `peerd multicluster link`, or write <cluster>=<issuer> in the annotation"
    " peering.peerd.io/linked-from of the system Namespace"
)
IF_ELSEWHERE = (
    "no linked cluster offers a ready endpoint either. If it runs in another cluster, check that this one is"
    " linked with it, and read the Service's status there; otherwise "
)
"""The beginning of the fix for a global Service without endpoints. A cluster cannot see whom it lacks."""


class ReachProblem(Area):
    """Endpoints that other clusters do not reach."""

    guide = "reference/status.md#why-a-service-is-not-reachable"

    # From the worst to the mildest. No text has a count or names a Pod, so none changes in a rollout.
    WaypointDown = Error[str](
        "its waypoint {waypoint} has no healthy Pod: other clusters cannot reach it through that waypoint",
        "repair the waypoint, or remove the label",
        "Waypoint",
    )
    ForeignWaypoint = Error[str](
        "the address of its waypoint {waypoint} belongs to no Pod or Service of that namespace: other"
        " clusters cannot reach it",
        "correct the address, or let an operator allow it in peerd's --endpoint-ranges",
        "Waypoint",
    )
    NoTargetPort = Error[int, str](
        "port {port} has the targetPort {name!r}, but no Pod has a TCP port of that name",
        "give the container's port that name, or write its number as targetPort",
    )
    NotReady = Error[str]("none of its Pods is ready", "see `kubectl describe pods {options}`")
    PortNotReady = Error[int](
        "none of the Pods that have port {port} is ready",
        "see why with `kubectl describe pods`; the ready Pods lack the port's targetPort",
        "NotReady",
    )
    MachinesNotHealthy = Error[str](
        "none of its WorkloadEntries is healthy",
        "see the condition Healthy in `kubectl describe workloadentries --namespace {namespace}`",
        "NotReady",
    )
    NetworkPolicyDropsPeers = Error[str, str, int, str](DROPS, ALLOW, "NetworkPolicy")
    PeersLeftOut = Warn[str, str, str](
        "it has no endpoints here, and the ready Pods in {clusters} get none of its calls: {cause}",
        "{fix}",
        remedy="remove that cause. The message has the fix for it",
    )
    SelectorMatchesNothing = Warn[str, str](
        "no running Pod matches the selector {selector}",
        "{if_elsewhere}correct the selector, or start Pods",
        "NoEndpoints",
        remedy=f"{IF_ELSEWHERE}correct the selector, or start Pods",
    )
    NoSelector = Warn[str](
        "it has no selector, and no EndpointSlice has a ready endpoint with one of its ports",
        "{if_elsewhere}add a selector, or such an EndpointSlice",
        "NoEndpoints",
        remedy=f"{IF_ELSEWHERE}add a selector, or such an EndpointSlice",
    )
    EntryWithoutEndpoints = Warn[()](
        "it has no endpoints", "list endpoints, or add a workloadSelector", "NoEndpoints"
    )
    ForeignAddress = Error[str, str](
        "{owners} has the address of a node, a Service or another namespace's Pod: other clusters do not"
        " reach it",
        "correct the address, or let an operator add {namespace}=any to peerd's --endpoint-ranges",
        "OutsideMesh",
    )
    AddressNotAllowed = Error[str, str](
        "{owners} has an address to which the gateway may not lead: other clusters do not reach it",
        "let an operator add {namespace}=CIDR to peerd's --endpoint-ranges",
        "OutsideMesh",
    )
    NamespaceOutsideMesh = Error[str](
        "Pods of {owners} are outside ambient: other clusters do not reach them",
        "label the namespace istio.io/dataplane-mode=ambient",
        "OutsideMesh",
    )
    PodsOptedOut = Error[str, str](
        "Pods of {owners} are outside ambient: other clusters do not reach them",
        "remove their label istio.io/dataplane-mode={mode}, or set it to ambient",
        "OutsideMesh",
    )
    PodsNotCaptured = Error[str](
        "Pods of {owners} are outside ambient: other clusters do not reach them",
        "they are labelled for the mesh, so see why istio-cni on their nodes has not added them",
        "OutsideMesh",
    )
    HostNetwork = Error[str, str](
        "Pods of {owners} use the host's network, so they cannot be in the mesh: other clusters do not"
        " reach them",
        "run them without hostNetwork, or {add_a_waypoint}",
        "OutsideMesh",
    )
    MachineWithoutZtunnel = Error[str, str](
        "the machines behind WorkloadEntry {names} run no ztunnel: other clusters do not reach them",
        "{fix}",
        "OutsideMesh",
        remedy="give the service a waypoint, or connect the machines with `peerd machine`",
    )
    AddressWithoutZtunnel = Error[str, str](
        "the addresses in {objects} have no ztunnel: other clusters do not reach them",
        "{add_a_waypoint}",
        "OutsideMesh",
        remedy="give the service a waypoint, with the label istio.io/use-waypoint",
    )
    Sidecars = Error[str, str, str](
        "Pods of {owners} have a sidecar: {effect}",
        "use ambient, or {add_a_waypoint_or_a_bridge}",
    )
    OtherNetwork = Error[str](
        "its endpoints in network {networks} are not offered to other clusters",
        "if this cluster's gateway can reach them, remove their field `network`",
    )
    PeersNotAllowed = Warn[str, str, str](
        "AuthorizationPolicy {names} admits no caller from another cluster",
        "allow a principal such as {domain}/ns/NAMESPACE/sa/ACCOUNT on the Pods' port {ports}",
        "Policy",
    )
    PeersDenied = Warn[str, str](
        "AuthorizationPolicy {names} admits no caller from another cluster",
        "narrow the DENY rule: it matches all callers of trust domain {domains}",
        "Policy",
    )
    BridgeNotAllowed = Warn[str, str](
        "AuthorizationPolicy {names} does not admit the gateway, so calls over the bridge fail",
        "allow the principal {gateway}",
        "BridgePolicy",
    )
    BridgeDenied = Warn[str, str](
        "AuthorizationPolicy {names} does not admit the gateway, so calls over the bridge fail",
        "narrow the DENY rule: it matches {gateway}",
        "BridgePolicy",
    )
    BridgeEnvoy = Error[int](
        "the bridge refuses all callers with a sidecar: a certificate is revoked, and the gateway's Envoy"
        " is too old to tell whether it is theirs",
        "let an operator set peerd's --envoy-image to Envoy 1.{minor} or later",
    )
    OnlyElsewhere = Info[str, str](
        "{cause}, so only other clusters serve it",
        "if this cluster should serve it too: {fix}",
        means="the Service has no endpoints here, so only other clusters serve it",
        remedy="if this cluster should serve it too, start its Pods or correct its selector",
    )


class ExportProblem(Area):
    """Restricted exports and bridges."""

    guide = "optional/restricted-exports.md#export-to-chosen-clusters"

    ClusterNotImporter = Error[str](
        "left out, because peering.peerd.io/importers does not list them: {clusters}",
        "list them there, too",
        subject="some listed clusters are",
    )
    ClusterNotLinked = Error[str](
        "left out, because no link has this cluster id: {clusters}",
        f"correct it, or add that cluster with `peerd join`; without `join`, {_PIN}",
        without_istiod=f"correct it, or link that cluster: {_PIN}",
        subject="some listed clusters are",
    )
    ClusterNotPinned = Error[str](
        "left out, because you have not pinned their CA: {clusters}", _PIN, subject="some listed clusters are"
    )
    ClusterSharesCa = Error[str](
        "left out, because a cluster that is not listed has the same CA: {clusters}",
        "give each cluster its own CA (`peerd certs cluster`), or list all clusters that share one",
        subject="some listed clusters are",
    )
    UnpinnedMayCall = Warn[str](
        "these clusters are not pinned, and could call if they had the CA of a listed cluster: {clusters}",
        f"{_PIN}; until then, our own machines on other networks are refused",
    )
    SameNetworkMayCall = Warn[str](
        "these clusters are on our network, and can call the Pods' addresses without a gateway: {clusters}",
        "keep them out with a NetworkPolicy",
    )
    SidecarPortClosed = Error[()](
        "the gateway's port for sidecars is closed, because it cannot tell clusters apart",
        "remove the gateway's TLS listener, or open it to all with peering.peerd.io/sidecar-port=open here",
    )
    SidecarPortAdmitsAll = Warn[()](
        "the gateway's port for sidecars sees no certificate, so every cluster can call through it",
        "remove the gateway's TLS listener, or protect the sidecars with AuthorizationPolicies",
    )
    BridgeNotGlobal = Error[str](
        "the bridge is closed: the Service is not global",
        "{how_to_share}",
        remedy="share the Service, usually with the label istio.io/global=true",
    )
    BridgeWithExportTo = Error[()](
        "the bridge is closed: it cannot enforce peering.peerd.io/export-to",
        "remove one of the two annotations",
    )
    BridgeWithImporters = Error[()](
        "the bridge is closed: it cannot enforce this cluster's peering.peerd.io/importers",
        "put a waypoint in front of the Service",
        without_istiod=f"move the callers to ambient, and remove the bridge{OR_RUN_ISTIOD}",
    )
    BridgePastPolicy = Error[str](
        "the bridge is closed: it would let callers past AuthorizationPolicy {policies}",
        "list only callers that the policy does not refuse, or let its owner annotate it with"
        " peering.peerd.io/allow-bridges=true",
    )
    BridgeWithoutPort = Error[()](
        "the bridge is closed: the east-west gateway has no port for sidecars",
        "let an operator set eastwest.sidecars=true in the chart peering",
    )
    BridgeOnIstiodGateway = Error[()](
        "the bridge is closed: istiod configures an east-west gateway",
        "use only gateways of class istio-eastwest",
    )
    BridgePortUndeclared = Warn[str](
        "sidecars take bridged calls to port {ports} for TCP, because it declares no protocol. Rules on"
        " paths, methods and tokens then refuse all these calls, and HTTP filters are skipped",
        "set appProtocol on that port, for example to http or tcp",
    )
    BridgeSkipsNames = Warn[()](
        "the names of one cluster or Pod have no bridge, so sidecars and ambient Pods do not call each other"
        " by them",
        "let such callers use the name of the whole Service, or move the sidecars to ambient",
    )
    ExportToBypassed = Warn[str, str](
        "is not enforced: more clusters get {services}, and can call this service through the {part} that"
        " they share with it",
        "export them to the same clusters, or give this service its own {part}",
        subject="the annotation export-to",
    )
    ExportToNotGlobal = Warn[str](
        "only restricts a global service, and this one is not global",
        "{how_to_share}",
        subject="the annotation export-to",
        remedy="share the service, or remove the annotation",
    )
