"""A service's waypoint and its Pods. attached.py judges its rules."""

from fractions import Fraction

from peerd.derive.policy.targets import Place
from peerd.explain.attached import authorization_policies, gateway_name
from peerd.explain.conditions import routed
from peerd.explain.facts import dig
from peerd.explain.records import key_of
from peerd.explain.steps import ASK_OPERATOR, Result, Step, StepKind, listed
from peerd.explain.view import View
from peerd.model import keys
from peerd.model.address import GatewayAddress, Service, Workload
from peerd.model.ingress_controllers import AGENTGATEWAY, controller_of_gateway
from peerd.model.problems.calls import CallProblem
from peerd.model.problems.ingress import IngressProblem
from peerd.model.problems.policies import PolicyProblem
from peerd.model.routing import Reason


def pods(view: View, caller: Workload | None, address: GatewayAddress) -> list[Workload]:
    """Return the Pods of a waypoint that *caller* may reach. None stands for the cluster's gateway."""
    behind = view.records.gateway(address, "" if caller is None else caller.namespace)
    if not isinstance(behind, Service):
        return [] if behind is None else [behind]
    has_port = any(each.service_port == address.hbone_mtls_port for each in behind.ports)
    usable = [each for each in view.records.ready(behind) if has_port or each.application_tunnel]
    return list(filter(view.owns, usable)) if caller is None else view.records.nearest(behind, usable, caller)


def only_local(pod: Workload, service: Service, view: View, share: Fraction) -> Step | None:
    """Return a step if this waypoint *pod* is an agentgateway, which calls no peer that has the *service*."""
    name = gateway_name(pod, view)
    gateway_class = dig(view.objects.get("Gateway", pod.namespace, name), "spec", "gatewayClassName")
    if controller_of_gateway(gateway_class or "") is not AGENTGATEWAY:
        return None
    has_mirrored_peers = view.served.mode.has_istiod and any(to.link for to in view.served.shares)
    if not (routed(service, view).others if view.from_objects else has_mirrored_peers):
        return None
    key = f"{pod.namespace}/{name}"
    if any(map(view.owns, view.records.ready(service))):
        return view.warns(StepKind.WAYPOINT, IngressProblem.WaypointStaysLocal.of(key), share)
    return view.fails(StepKind.WAYPOINT, IngressProblem.WaypointHasNoBackend.of(key), share)


def down(view: View, address: GatewayAddress, share: Fraction) -> Step:
    name = key_of(address).partition("/")[2]
    return view.fails(StepKind.WAYPOINT, CallProblem.WaypointHasNoPod.of(name), share)


def without_waypoint(service: Service, view: View, share: Fraction) -> Step:
    """Return the step of a service to which ztunnels go directly."""
    tree = view.service_object(service)
    name = None if tree is None else view.inherited(tree, "labels", keys.USE_WAYPOINT)
    if tree is not None and name not in {None, "none"} and view.from_objects:
        namespace = view.inherited(tree, "labels", keys.USE_WAYPOINT_NAMESPACE) or service.namespace
        if not view.objects.has("Gateway", namespace):
            text = f"the Service names the waypoint {namespace}/{name}, and you may not list Gateways there"
            return view.step(StepKind.WAYPOINT, Result.UNKNOWN, text, ASK_OPERATOR, share)
    for problem in view.served.problems_of(f"Service/{service.namespace}/{service.name}"):
        is_of_label = problem.field == f"metadata.labels[{keys.USE_WAYPOINT}]"
        if is_of_label or problem.code == PolicyProblem.PolicyMadeStricter.code:
            return view.warns(StepKind.WAYPOINT, problem, share)
    target = Place("Service", service.namespace, service.name)
    if idle := [each.key for each in authorization_policies(view, {target})]:
        return view.warns(StepKind.WAYPOINT, CallProblem.PolicyWithoutWaypoint.of(listed(idle)), share)
    return view.step(StepKind.WAYPOINT, Result.OK, "none", share=share)


def replaced(view: View, share: Fraction) -> Step:
    """Return the step of a name whose calls go straight to the waypoints of other clusters."""
    if any(not each.link and each.reason == Reason.NO_ENDPOINTS for each in view.served.shares):
        text = "the Service has no ready Pod here, so the waypoints of other clusters take over"
        return view.step(StepKind.WAYPOINT, Result.OK, text, share=share)
    return view.warns(StepKind.WAYPOINT, CallProblem.WaypointReplaced.of(), share)
