"""A service's waypoint and its Pods. The waypoint's own rules are named, but not judged."""

from collections.abc import Iterator
from fractions import Fraction

from peerd.explain.facts import Tree, dig
from peerd.explain.hops import Hop, Result, Step, listed
from peerd.explain.records import key_of
from peerd.explain.view import View
from peerd.model import keys
from peerd.model.address import GatewayAddress, Service, Workload

ROUTE_KINDS = ("HTTPRoute", "GRPCRoute")


def pods(view: View, caller: Workload | None, address: GatewayAddress) -> list[Workload]:
    """Return the Pods of a waypoint that *caller* may reach. None stands for the cluster's gateway."""
    behind = view.records.gateway(address, "" if caller is None else caller.namespace)
    if not isinstance(behind, Service):
        return [] if behind is None else [behind]
    has_port = any(each.service_port == address.hbone_mtls_port for each in behind.ports)
    usable = [each for each in view.records.ready(behind) if has_port or each.application_tunnel]
    return list(filter(view.owns, usable)) if caller is None else view.records.nearest(behind, usable, caller)


def down(view: View, address: GatewayAddress, share: Fraction) -> Hop:
    text = f"the waypoint {key_of(address).partition('/')[2]} has no ready Pod"
    fix = f"repair it, or remove the label {keys.USE_WAYPOINT}"
    return view.hop(Step.WAYPOINT, Result.FAILED, text, fix, share)


def without_waypoint(service: Service, view: View, share: Fraction) -> Hop:
    """Return the hop of a service to which ztunnels go directly."""
    tree = view.service_object(service)
    name = None if tree is None else view.inherited(tree, "labels", keys.USE_WAYPOINT)
    if tree is not None and name not in {None, "none"} and view.from_objects:
        namespace = view.inherited(tree, "labels", keys.USE_WAYPOINT_NAMESPACE) or service.namespace
        if not view.objects.has("Gateway", namespace):
            text = f"the Service names the waypoint {namespace}/{name}, and you may not list Gateways there"
            return view.hop(Step.WAYPOINT, Result.UNKNOWN, text, "let an operator run this command", share)
    for problem in view.served.problems_of(f"Service/{service.namespace}/{service.name}"):
        if problem.field == f"metadata.labels[{keys.USE_WAYPOINT}]":
            return view.hop(Step.WAYPOINT, Result.WARNING, problem.message, problem.fix, share)
    if idle := list(_policies(view, {("Service", service.namespace, service.name)})):
        text = f"there is no waypoint, so nothing enforces AuthorizationPolicy {listed(idle)}"
        return view.hop(Step.WAYPOINT, Result.WARNING, text, f"label the Service {keys.USE_WAYPOINT}", share)
    return view.hop(Step.WAYPOINT, Result.OK, "none", share=share)


def routes_of(service: Service, view: View) -> list[str]:
    """Return the routes by which a waypoint may send the calls of *service* elsewhere."""
    targets = {(kind, service.namespace, service.name) for kind in ("Service", "ServiceEntry")}
    return [
        f"{kind} {service.namespace}/{tree['metadata']['name']}"
        for kind in ROUTE_KINDS
        for tree in view.objects.of(kind, service.namespace)
        if not targets.isdisjoint(_references(tree, dig(tree, "spec", "parentRefs") or []))
    ]


def waypoint_policies(service: Service | None, pod: Workload, view: View, share: Fraction) -> Iterator[Hop]:
    """Yield a hop if there are, or may be, policies that only the waypoint with this *pod* can judge."""
    name = dig(view.pod(pod), "metadata", "labels", keys.GATEWAY_NAME) or pod.canonical_name
    targets = {
        ("Gateway", pod.namespace, name),
        ("GatewayClass", view.objects.system_namespace, "istio-waypoint"),
    }
    if service is not None:
        targets |= {(kind, service.namespace, service.name) for kind in ("Service", "ServiceEntry")}
    if names := list(_policies(view, targets)):
        text = f"only the waypoint can judge AuthorizationPolicy {listed(names)}"
        yield view.hop(Step.POLICY, Result.UNKNOWN, text, "if calls get status 403, look there", share)
    elif not view.objects.has("AuthorizationPolicy", pod.namespace):
        text = f"the waypoint may have policies in namespace {pod.namespace}, which were not read"
        yield view.hop(Step.POLICY, Result.UNKNOWN, text, share=share)


def _policies(view: View, targets: set[tuple[str, str, str]]) -> Iterator[str]:
    for namespace in sorted({namespace for _, namespace, _ in targets}):
        for tree in view.objects.of("AuthorizationPolicy", namespace):
            references = [*(dig(tree, "spec", "targetRefs") or ()), dig(tree, "spec", "targetRef") or {}]
            if not targets.isdisjoint(_references(tree, references)):
                yield f"{namespace}/{tree['metadata']['name']}"


def _references(tree: Tree, references: list[Tree]) -> Iterator[tuple[str, str, str]]:
    for each in references:
        yield (
            each.get("kind", ""),
            each.get("namespace") or tree["metadata"]["namespace"],
            each.get("name", ""),
        )
