"""Problems of the policies and routes that are attached to a global service."""

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.base import Area, Error, Warn

_ADMIT = (
    "let each rule that names callers admit the waypoint's account, set forwardOriginalToken in each"
    " RequestAuthentication, declare each port's protocol, and use no rule for ports or IP addresses"
)
_RESTORE = "; or accept the gap with peering.peerd.io/policy-gaps=allow"
_ONLY_THAT_CLUSTER = f"set peering.peerd.io/export-to on this Service to that cluster alone{_RESTORE} there"
_DECLARE = "set appProtocol on that port in each cluster, for example to http or tcp"
_OR_SAME = "; or give both waypoints the same policies, port protocols and mesh settings"
_UNCHANGED = "end that change, or remove the calling waypoint" + _OR_SAME + _RESTORE
_SAME_ROUTE = "give this Service the same routes and policies there"
OR_EQUAL = "; or give each calling cluster the same waypoint and policies"


def despite_equal_waypoints(problem: Diagnostic) -> Diagnostic:
    """Return *problem* without the advice to make the waypoints equal, because they already are."""
    return replace(problem, fix=problem.fix.replace(OR_EQUAL, "").replace(_OR_SAME, ""))


class ClosedProblem(Area):
    """Names that are closed, because they would skip a policy."""

    guide = "reference/waypoints.md#closed-names"

    PolicyMissesName = Error[str, str, str](
        "{hosts} is closed, because its calls would skip {policies}",
        "add to the list spec.targetRefs of each: {references}" + _RESTORE,
    )
    RuleMissesName = Error[str, str, str, str](
        "{hosts} is closed, because {policy} refuses requests only by the ordinary name",
        "add to its {path}: {values}" + _RESTORE,
    )
    NameSkipsPodWaypoint = Error[str, str](
        "{hosts} is closed, because its calls would skip the waypoint {waypoint} of this headless"
        " Service's Pods",
        "label that waypoint istio.io/waypoint-for=all, and let the Service use it too" + _RESTORE,
    )
    WaypointPolicyUnreadable = Error[str, str](
        "{hosts} is closed, because peerd cannot read all of {policy}",
        "correct the fields reported for that policy" + _RESTORE,
    )
    PolicyKindForbidden = Error[str, str](
        "{hosts} is closed, because peerd may not read the kind {kind}",
        "let peerd's ClusterRole list and watch it" + _RESTORE,
    )
    AddedNameClosed = Warn[str, str](
        "the ordinary name spans clusters, but {problem}",
        "if you need that name too, {fix}",
        means="the ordinary name works, but the global name is closed, because it would skip a policy",
        remedy="if you need that name too, let the policy cover it; otherwise use `peerd join --global-names"
        " asked`",
    )
    RuleMissesPeers = Error[str, str, str](
        "it is closed to other clusters, because {policy} cannot check {path} on a call through the east-west"
        " gateway",
        "{edit}" + _RESTORE,
        remedy="write the rule without ports and IP addresses, or give the calling clusters the same waypoint"
        " and policies" + _RESTORE,
    )
    NetworkPolicyHidesCallers = Error[str, str, int, str](
        "it is closed to other clusters, because NetworkPolicy {policies} admits {sources} to port {port} of"
        " {destinations} without naming it, and so would admit every namespace of those clusters",
        "if they may call, name the gateway's Pods in a NetworkPolicy, as `peerd check` prints it" + _RESTORE,
    )
    PortClosedToPeers = Warn[str, str, str, str](
        "its waypoint is closed to other clusters on port {ports}, because {policy} cannot check {path} on a"
        " call through the east-west gateway",
        "{edit}" + _RESTORE,
        remedy="give these ports a Service of their own, whose rules name no port" + _RESTORE,
    )
    PortNeedsProtocol = Error[str, str](
        "its waypoint is closed to other clusters on port {ports}, which declares no protocol: it would take"
        " their calls for TCP, and skip {policies}",
        _DECLARE + _RESTORE,
    )
    PolicyFieldUnproven = Error[str, str](
        "it is closed to other clusters, because {policy} has {name}, which may mean something else for their"
        " calls",
        "write the policy without it, or upgrade peerd" + _RESTORE,
    )
    WaypointAddressNotAllowed = Error[str, str](
        "it is closed to other clusters, because its waypoint would lead them to the address of {owners},"
        " which that namespace may not share",
        "correct the address, or let an operator add {entry} to peerd's --endpoint-ranges",
    )
    RelayClosed = Warn[str, str](
        "it is closed to other clusters, because its waypoint would pass their requests on to {service} in"
        " {cluster}, whose export-to or importers may leave some of them out",
        "set peering.peerd.io/export-to on this Service, and list only that cluster and those that it lists"
        f"{_RESTORE} there",
    )
    RouteToApiServer = Error[()](
        "it is closed to other clusters, because one of its routes leads to the API server",
        "remove the backend kubernetes.default from that route",
    )


CLOSED_TO_PEERS = (
    ClosedProblem.RuleMissesPeers,
    ClosedProblem.NetworkPolicyHidesCallers,
    ClosedProblem.PortClosedToPeers,
    ClosedProblem.PortNeedsProtocol,
    ClosedProblem.PolicyFieldUnproven,
    ClosedProblem.WaypointAddressNotAllowed,
    ClosedProblem.RelayClosed,
    ClosedProblem.RouteToApiServer,
)
"""These stop no local caller."""


class RefusedProblem(Area):
    """Requests that a peer refuses now."""

    guide = "reference/waypoints.md#while-a-policy-changes"

    PeerRefusesWaypoint = Error[str](
        "our requests must pass the waypoint in {clusters} too, whose policies refuse ours as their caller",
        "see the Service's status there, which says why",
    )
    PeerRefusesIngress = Error[str, str](
        "{clusters} admits only our waypoint, which the ingress gateway {gateways} skips",
        "label the Service istio.io/ingress-use-waypoint=true",
    )
    PeerRefusesRoute = Error[str, str](
        "its route to {service} fails in {clusters}, because it would skip a policy there", _SAME_ROUTE
    )


class WaypointProblem(Area):
    """Waypoints and routes."""

    guide = "apps/waypoints.md"

    RolloutWindowOpen = Warn[str, str, str](
        "the waypoint of {clusters} has other rules for {services}, but counts as equal until {end}",
        "finish the rollout, or set peering.peerd.io/rollout-window=0s to enforce ours now",
    )
    DryRunWouldClose = Warn[str, str](
        "without istio.io/dry-run, this would be so: {problem}",
        "{fix}",
        means="a policy with `istio.io/dry-run` would close a name or port",
        remedy="edit it before you enforce it",
    )
    ForeignRouteSkipsPolicy = Warn[str, str](
        "its route to {service} would skip a policy in {clusters}, so its requests will be refused there",
        _SAME_ROUTE,
    )
    ForeignRouteNotRefused = Warn[str, str, str](
        "our waypoints and ingress gateways do not call {service} in {clusters}: a route of {parents} would"
        " pass a policy there, and that cluster has not announced that it refuses this route's waypoint",
        "remove the route, or add it there with the same policies; or meet the conditions in"
        " docs/reference/waypoints.md#routes-of-other-namespaces" + _RESTORE + " there",
    )
    AllowMissesName = Warn[str, str, str, str](
        "{hosts} refuses requests that {policy} allows by the ordinary name",
        "add to its {path}: {values}",
        remedy="add the global name or its addresses to the rule that has the ordinary name",
    )
    RouteMissesName = Warn[str, str, str, str](
        "calls to {host} do not get {objects}",
        "{change}; or call the ordinary name, which spans clusters {when}",
        means="routes or traffic settings of the Service do not apply to its global name",
        remedy="attach them to the global name too, or call the ordinary name",
    )
    PeerMissesCallers = Warn[str, str](
        "calls to {service} do not go to {clusters}: a policy there refuses a whole principal, and would"
        " miss our callers, because this cluster lists other trust domains",
        "in that policy, repeat each refused principal with `,*` at its end" + _RESTORE + " there",
    )
    WaypointHidesCallers = Warn[str, str](
        "our waypoint of {service} does not call {clusters}: policies there refuse some callers, and"
        " would see only our waypoint",
        "remove our waypoint" + _OR_SAME + _RESTORE + " there",
    )
    RuleRefusesPeers = Warn[str, str, str](
        "{policy} may refuse requests of other clusters that it admits here, because it cannot check {path}"
        " on a call through the east-west gateway",
        "{edit}",
        remedy="write the rule without ports and IP addresses",
    )
    PortReadAsTcp = Warn[str, str](
        "port {ports} declares no protocol, so the waypoint takes the calls of other clusters for TCP, and"
        " {policies} may refuse them all",
        _DECLARE,
    )
    RouteSkipsPeerPolicy = Warn[str, str, str](
        "our waypoints and ingress gateways do not call {service} in {clusters}: our routes lead there from"
        " {parents}, past the policies or routes that it has there",
        "give that Service the same routes and policies in both clusters; or there, give the backend its"
        " waypoint and policies" + _RESTORE + " there",
    )
    PeerRouteSkipsPolicy = Warn[str, str, str](
        "the waypoint of {clusters} may not call {backend} here: its routes lead there from {parent}, past"
        " our policies for that Service",
        "here, give the backend the waypoint and policies of that Service" + _OR_SAME + _RESTORE,
    )
    WaypointChangesRequests = Warn[str, str, str](
        "our waypoint does not call {service} in {clusters}: it {changes} before the policies there can read"
        " the request",
        _UNCHANGED + " there",
    )
    PeerChangesRequests = Warn[str, str](
        "the waypoint of {clusters} may not call it: that waypoint {changes} before our policies can read the"
        " request",
        _UNCHANGED,
    )
    PolicyOnlyHere = Warn[str, str](
        "the waypoint of {clusters} may not go past ours, because {policies} may give another answer there",
        "use no destination.ip, and let peerd read all policies" + _RESTORE,
    )
    WaypointWouldRelay = Warn[str, str](
        "while a Pod is ready here, no call goes to {service} in {cluster}: that cluster sets export-to or"
        " importers, and our waypoint would pass on the requests of any other",
        _ONLY_THAT_CLUSTER,
    )
    WaypointNotReplaced = Warn[str, str](
        "the waypoint of {service} in {clusters} cannot replace ours, because it may lack our policies."
        " So calls there pass the routes of both, and fail while ours is down",
        "give both waypoints the same policies" + _RESTORE,
    )
    WaypointHasNoStandIn = Warn[str, str](
        "no call goes to the waypoint in {clusters} while this one is down: it would also get the calls to"
        " {services}, which we do not share with it, or whose policies it may lack",
        "label these services istio.io/global=true and give them the same policies in both clusters, or give"
        " them another waypoint",
    )
    CanaryPreventsStandIn = Warn[str, str](
        "no call goes to the waypoint in {clusters} while this one is down: it would also get the calls to"
        " the canary {services}",
        "give the canary's Service another waypoint; routes of this one can still lead to it",
    )
    WaypointNotPassed = Warn[str, str](
        "requests from {clusters} pass a waypoint there and ours, because only ours can apply {objects}."
        " They come only while that cluster has no ready Pod, and fail if our policies refuse its waypoint",
        "apply the same routes and DestinationRules there, without consistentHash or"
        " delegate. Weights, timeouts, retries and pools may differ",
    )
    AuthorizerAskedAgain = Warn[str, str](
        "requests from {clusters} pass a waypoint there and ours, because {policies} must ask our own"
        " authorizer or JWKS server. They come only while that cluster has no ready Pod",
        "let the authorizer admit that waypoint as the caller" + _RESTORE,
    )
    AuthorizerHidesCallers = Error[str, str](
        "our policies may refuse requests from {clusters}: they come from a waypoint there, and must pass"
        " ours too, because {policies} must ask our own authorizer or JWKS server",
        "in both clusters, " + _ADMIT + _RESTORE,
    )
    SessionsNotSticky = Warn[str, str](
        "{rule} cannot keep a session on one Pod of {clusters}, whose gateway chooses any. So calls go there"
        " only while no Pod is ready here",
        "give the Service a waypoint and the same DestinationRule there",
    )
    ForeignSessionsNotSticky = Warn[str, str](
        "{rule} cannot keep a session on one Pod of {clusters}",
        "to keep calls here, move it into the Service's namespace",
    )
    WaypointDoesNotSpread = Warn[str](
        "no request goes to {clusters} while a Pod is ready here, because our waypoint may not pass theirs",
        "check that both waypoints have the same name, policies and routes, and that the links are pinned"
        " (docs/apps/waypoints.md)",
    )
    IngressKeepsCallsHere = Warn[()](
        "requests stay with ready Pods here, because an ingress gateway skips our waypoint but would"
        " pass those of other clusters",
        "label the Namespace istio.io/ingress-use-waypoint=true, and let the policies admit the gateway",
    )
    IngressEntersPeerWaypoint = Warn[str, str](
        "the requests of {route} skip our waypoint, but that of {clusters} may refuse them",
        IngressKeepsCallsHere.fix,
    )
