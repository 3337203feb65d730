"""Policies, routes and Gateways that no proxy of the cluster follows."""

from peerd.model.problems.base import OR_RUN_ISTIOD, Area, Error, Warn


class UnservedProblem(Area):
    """Objects that no proxy follows."""

    guide = "platform/standalone.md#know-what-needs-an-istiod"

    PolicyWithoutProxy = Error[str](
        "no waypoint enforces this policy for {targets}, so callers that it should refuse get through",
        "give the target a waypoint with the label istio.io/use-waypoint, or select its Pods with a selector",
        without_istiod="replace targetRefs with a selector for the Pods, and use only identities,"
        f" addresses and ports in the rules{OR_RUN_ISTIOD}",
    )
    FilterNotEnforced = Error[str](
        "no proxy here follows a {kind}, so requests that it should refuse get through",
        f"make that check in the application, and delete this object{OR_RUN_ISTIOD}",
    )
    RouteNotServed = Warn[str](
        "no proxy here serves this route for {parents}",
        f"attach it only to a Gateway of another controller, or delete it{OR_RUN_ISTIOD}",
    )
    GatewayNotServed = Warn[str](
        "only an istiod serves a Gateway of class {name}, and this cluster has none",
        f"use the class of another controller, or delete the Gateway{OR_RUN_ISTIOD}",
    )
    ObjectNotApplied = Warn[str]("no proxy here follows a {kind}", f"delete it{OR_RUN_ISTIOD}")
