"""Problems with sharing calls among clusters."""

from peerd.model.problems.base import Area, Warn


class SteeringProblem(Area):
    """Steering."""

    guide = "apps/steering.md"

    SteeringSkipsSidecars = Warn[()](
        "istiod cannot steer the calls to Pods with a sidecar in other clusters",
        "move these Pods to ambient mode",
    )
    WeightsTooCoarse = Warn[()](
        "the shares are more than 3 points off, because istiod gives each local Pod the weight 1",
        "run more Pods here, or choose shares that are multiples of one Pod's share",
    )
    WeightsAreRounded = Warn[str](
        "the weights do not hold exactly, because our Pods cannot get WorkloadEntries: {cause}",
        "remove that cause, or choose shares that are multiples of one Pod's share",
        means="the local Pods cannot get the WorkloadEntries that exact weights need",
    )
    SharesAcrossNetworks = Warn[str, str](
        "calls to {host} do not go to {clusters}: by a global name, ztunnels reach either the peers on our"
        " network or those behind gateways",
        "label the Service istio.io/global=true and call its ordinary name, or give it a waypoint",
    )
    OutlierDetectionBeforeSteering = Warn[str](
        "waypoints and gateways prefer their own zone, because {rule} has outlier detection",
        "set trafficPolicy.loadBalancer.localityLbSetting.enabled to false in that rule",
    )
    NoFailoverOnErrors = Warn[str, str, str](
        "the outlier detection of {rule} cannot move requests to the next cluster, because {cause}",
        "{remedy}",
        means="waypoints and gateways lack the standby cluster, because they would call it before any error",
        remedy="the message names the cause and what to change",
    )
    DistributeOmitsPeers = Warn[str, str](
        "waypoints and gateways cannot fail over to {clusters}, because {rule} distributes requests only"
        " to other localities",
        "add these clusters' regions to localityLbSetting.distribute, or remove that setting",
    )
    WeightsSharePods = Warn[str](
        "Pods of other clusters also serve {service}, and istiod gives them one weight for both",
        "give each Service Pods of its own",
        means="two Services have Pods in common, so istiod cannot give them different weights",
    )
    SteeringNamesUnlinked = Warn[str, str](
        "no link leads to {clusters}, so calls go to the other clusters",
        "write cluster ids exactly as the links have them; this cluster is {own!r}",
    )
    WeightsNameUnlinked = Warn[str, str](
        "no link leads to {clusters}, and the weights do not name this cluster, so it keeps that share",
        "write cluster ids exactly as the links have them; this one is {own!r}, and may have the weight 0",
    )
    NamespaceWeightsWin = Warn[str](
        "the weights of Namespace {namespace} come before this Service's order of fail-over",
        "to keep the order, annotate the Service with peering.peerd.io/weights=none",
    )
    SingleWeight = Warn[str, int](
        "{cluster} gets all calls, not {weight}%, because no other cluster has a weight",
        "give the other clusters their weights, or write {cluster}=100",
    )
    SteeringNotGlobal = Warn[str](
        "has no effect, because no cluster has made this service global",
        "{how_to_share}",
        subject="the annotation",
        remedy="share the service, or remove the annotation",
    )
    WeightWithoutService = Warn[str](
        "the service is not global in {clusters}, so other clusters get more",
        "check that the Service is global there, and that its export-to names us; or remove the weight",
    )
    SteeringStaysOnNode = Warn[()](
        "has no effect: internalTrafficPolicy keeps calls on the node",
        "remove one of the two",
        subject="the annotation",
    )
    SteeringBehindWaypoint = Warn[()](
        "takes no calls from ready Pods of this cluster, because the Service has a waypoint here",
        "split the requests with an HTTPRoute instead (docs/apps/steering.md#with-a-waypoint)",
        without_istiod="remove the annotation, or the label istio.io/use-waypoint",
        subject="the annotation",
    )
    AllClustersDrained = Warn[str](
        "all clusters that serve {name} are drained, so they still get new connections",
        "stop draining one cluster (solo.io/draining-weight), or run the service elsewhere too",
    )
