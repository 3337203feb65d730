"""Problems of one call, which `peerd explain` and `peerd multicluster test` find."""

from peerd.model.keys import BRIDGE, EXPORT_TO, IMPORTERS, USE_WAYPOINT
from peerd.model.problems.base import OR_RUN_ISTIOD, Area, Error, Warn
from peerd.model.problems.network_policies import DROPS

CHECK = "run `peerd check`"


class CallProblem(Area):
    """Found by `peerd explain` and `peerd multicluster test`."""

    guide = "apps/explain.md"

    CallerNotRunning = Error[str, str](
        "{pod} does not run (it is {phase})", "see its Events, or name a Pod that runs"
    )
    CallerUnknown = Error[str, str](
        "ztunnels do not know {pod}",
        "if the Pod is not new, check that discoverySelectors select namespace {namespace}",
    )
    CallerOutsideMesh = Warn[str, str, str](
        "{pod} {cause}",
        "{fix}",
        means="the calling Pod is not in the mesh",
        remedy="label its namespace istio.io/dataplane-mode=ambient, or remove what keeps the Pod out",
    )
    NameNeedsMesh = Error[str, str, str](
        "{cause}, and only Pods in the mesh can call {host}",
        "{fix}",
        means="the calling Pod is not in the mesh, so it cannot call a global name",
        remedy="add the Pod to the ambient mesh",
    )
    NoZtunnelOnNode = Error[str, str](
        "node {node} of {pods} has no ready ztunnel",
        "see the Pods of the DaemonSet ztunnel, and whether it tolerates the node's taints",
    )
    NameDoesNotResolve = Error[str, str, str](
        "{host} does not resolve, because {cause}",
        "{fix}",
        remedy="check the spelling. An ordinary name needs the Service in the caller's cluster, and a global"
        " name needs DNS capture and a cluster that shares it",
    )
    NameLacksPort = Error[str, int, str](
        "{host} has no TCP port {port}", "{fix}", remedy="call a port of the Service, not its targetPort"
    )
    CalledPodNotReady = Warn[str, str]("{host} is {pods}, which is not ready", "see its Events and logs")

    WaypointHasNoPod = Error[str](
        "the waypoint {name} has no ready Pod", f"repair it, or remove the label {USE_WAYPOINT}"
    )
    WaypointReplaced = Warn[()](
        "it has no ready Pod, so the waypoints of other clusters take over", "repair the waypoint"
    )
    CallerBypassesWaypoint = Warn[()](
        "a caller outside the mesh bypasses the waypoint", "add the caller to the mesh"
    )
    PolicyWithoutWaypoint = Warn[str](
        "there is no waypoint, so nothing enforces AuthorizationPolicy {policies}",
        f"label the Service {USE_WAYPOINT}",
        without_istiod=f"replace its targetRefs with a selector for the Pods{OR_RUN_ISTIOD}",
    )
    GatewayRefusesWaypoint = Error[str](
        "the gateway refuses the waypoint of {cluster} (waypoint-refused): its requests could go in a circle,"
        " or hide their callers from a policy",
        "give both waypoints the same policies, and check that the links work in both directions",
    )
    WaypointDenies = Error[str, str](
        "at the waypoint, {policy} denies {request}", "change or delete that policy"
    )
    WaypointDoesNotAllow = Error[str, str](
        "at the waypoint, no rule of {policies} allows {request}", "add such a rule"
    )
    NoRouteMatches = Error[str, object](
        "no rule of {routes} matches {request}, so it gets status 404", "add a rule without matches"
    )

    NoPathToCluster = Error[str, str](
        "{cause}",
        "{fix}",
        means="a cluster has the Service, but the call cannot get there",
        remedy="run `peerd check` with both contexts, and repair the link, gateway or trust that it names",
    )
    ClusterLacksPort = Error[str, int](
        "the Service in {cluster} has no port {port}", "give it the same ports in all clusters"
    )
    ImportOutdated = Error[str](
        "{what_has_changed}",
        f"if that lasts, {CHECK}",
        means="the caller's cluster has not yet heard of a change in the cluster that it calls",
    )
    ClusterNotAdmitted = Error[str, str, str](
        "{peer} does not let {cluster} call {host}",
        f"link the clusters, or add {{cluster}} to the annotation {EXPORT_TO} or {IMPORTERS} there",
    )
    BridgeRefusesCaller = Error[str](
        "the bridge to Pods with a sidecar refuses {account}", f"add it to the annotation {BRIDGE} there"
    )

    NoUsableEndpoint = Error[str, str](
        "{cause}",
        "{fix}",
        means="the cluster has no ready endpoint for the called port",
        remedy="check that the Service selects ready Pods that have this port",
    )
    NetworkPolicyCloses = Error[str, str, int, str](
        DROPS, "allow them, for example with the policy that this command prints"
    )
    NothingListens = Error[str, str](
        "nothing listens on {port}",
        "{fix}",
        means="no program listens on the Pod's port to which the call goes",
        remedy="set the Service's targetPort to the port of the program",
    )
    PortNotDeclared = Error[str, str](
        "no container declares {port}",
        "{fix}",
        means="no container declares the port to which the call goes",
        remedy="set the Service's targetPort to the port of the program",
    )
    CalledPodOutsideMesh = Warn[str](
        "the call reaches {pods} as plain TCP, outside the mesh, where no policy applies",
        "add them to the mesh",
    )
    StrictModeRefuses = Error[()](
        "a PeerAuthentication in mode STRICT refuses callers outside the mesh", "add the caller to the mesh"
    )
    PolicyDenies = Error[str, str, str](
        "{policy} denies {caller}",
        "{fix}",
        means="an AuthorizationPolicy denies this caller",
        remedy="if the call should pass, change or delete that policy",
    )
    PolicyDoesNotAllow = Error[str, str, int, str](
        "no rule of {policies} allows {caller} on port {port}",
        "{fix}",
        remedy="add a rule for this caller; it must name the Pod's port, not the Service's",
    )

    TestCallFailed = Error[object, str, str, str](
        "{call}: {what_happened}",
        "Run `peerd check`, and read the logs of the ztunnels in {source} and of the gateway and"
        " the ztunnels in {target}.",
        means="a call of `peerd multicluster test` got no answer, or a wrong one",
    )
    LargeTransferFailed = Error[object, str](
        "{call}: {what_happened}",
        "Small calls pass, so look for a wrong MTU between the clusters, or a firewall that drops ICMP.",
        means="the large transfer of `peerd multicluster test` failed",
    )
    PolicyNotEnforced = Error[object](
        "{call}: was answered, although an AuthorizationPolicy denies it",
        "The server's ztunnel does not enforce the policy; run `peerd proxy-status` there.",
    )
