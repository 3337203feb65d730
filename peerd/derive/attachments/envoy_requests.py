"""Finds the subsets of a hostname that get requests from Envoys, and the policy that applies to each."""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache

from msgspec.structs import replace

from peerd.derive.attachments.destination_rules import policies_for
from peerd.derive.attachments.routes import TrafficObject, in_order
from peerd.derive.attachments.traffic_policies import TrafficPolicy, locality_rule
from peerd.derive.local.services import ServiceInfo
from peerd.model.kube.attached import ISTIO_GATEWAY
from peerd.model.mesh import MeshConfig
from peerd.model.record import Record


class EnvoyRequests(Record, frozen=True):
    """The subset "" stands for the requests that name none."""

    subsets: tuple[str, ...] = ()  # that get requests; empty if no waypoint or route is known to send any
    policies: tuple[TrafficPolicy, ...] = ()  # also of subsets with the weight 0. Our waypoint's come first
    usual: tuple[tuple[str, int], ...] = ()  # the subsets and weights in the widest rule of our waypoint

    @property
    def are_sticky(self) -> bool:
        """Whether any of these requests use sticky sessions."""
        return any(policy.is_sticky for policy in self.policies)


NO_REQUESTS = EnvoyRequests()


def envoy_requests(
    info: ServiceInfo,
    host: str,
    config: MeshConfig,
    *,
    own: list[TrafficObject],
    leading: Sequence[TrafficObject],
    rules_of: Callable[[str], list[TrafficObject]],
) -> EnvoyRequests:
    """Read the service's *own* routes, and all those *leading* to *host*.

    *rules_of* returns the DestinationRules of the Envoys in a namespace.
    """
    waypoints, usual = [each.namespace for each in info.waypoints], Counter[str]()
    has_default = config.default_traffic_policy.outlier_detection is not None
    # The namespaces of callers, their subsets and weights, and whether the mesh gives them outlier detection.
    uses = [(waypoints, [("", 1)], False)] if waypoints and _has_default_route(info, own) else []
    for route in sorted(leading, key=lambda route: route not in own):
        by_waypoint = bool(route in own and waypoints)
        callers = [route.namespace] if not by_waypoint and (route.targets or route.root_targets) else []
        for gateway in () if waypoints and info.service.ingress_use_waypoint else route.gateways:
            # The Pods of an Istio Gateway need not run in its namespace.
            is_istios = gateway.startswith(f"{ISTIO_GATEWAY.name}/")
            callers += [gateway.split("/")[-2], *([config.root_namespace] if is_istios else [])]
        if backends := [(to.subset, to.weight) for to in route.backends if to.host == host]:
            uses += [(waypoints, backends, False)] if by_waypoint else []
            uses += [(callers, backends, has_default)] if callers else []
    rules = [rule for _, rule in in_order(own) if any(to.host == host for to in rule.backends)]
    widest = next((rule for rule in rules if not rule.matches), rules[-1] if rules else None)
    for to in widest.backends if widest else ():
        usual[to.subset] += to.weight if to.host == host else 0
    of_mesh, rules_of = locality_rule(config.locality_lb_setting, is_of_mesh=True), cache(rules_of)
    ports, policies = [port.service_port for port in info.service.ports], list[TrafficPolicy]()
    for callers, backends, inherits in uses or [([info.object.namespace], [("", 0)], False)]:
        # Most callers have the same rules.
        for applied in {tuple(to.key for to in each): each for each in map(rules_of, callers)}.values():
            found = policies_for(applied, [*dict(backends)], ports)
            found = map(TrafficPolicy.with_mesh_default, found) if inherits else found
            policies += (replace(policy, locality=policy.locality or of_mesh) for policy in found)
    return EnvoyRequests(
        tuple(dict.fromkeys(subset for _, backends, _ in uses for subset, weight in backends if weight)),
        tuple(dict.fromkeys(policies)),
        tuple((+usual).items()) if own else (("", 1),),
    )


def _has_default_route(info: ServiceInfo, routes: list[TrafficObject]) -> bool:
    """Return whether *routes* may leave out a port, on which a waypoint then calls the whole Service."""
    conditions = [{match.name for match in rule.matches} for route in routes for rule in route.rules]
    if len(info.service.ports) == 1:
        return not conditions
    are_http = {to.isdisjoint({"tcp", "tls"}) for to in conditions if to.isdisjoint({"port", ":port"})}
    protocols = (dict(info.protocols).get(port.service_port) or "HTTP" for port in info.service.ports)
    return not are_http.issuperset(to in {"HTTP", "HTTP2", "GRPC", "GRPC-WEB"} for to in protocols)
