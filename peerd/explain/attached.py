"""What a waypoint does with a request: the policies and routes that are attached to the called name."""

from collections.abc import Iterable, Iterator
from fractions import Fraction

import msgspec

from peerd.derive.attachments.routes import RouteRule, TrafficObject, in_order, read_traffic_object
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY
from peerd.derive.names.generated_names import service_entry_name
from peerd.derive.policy.conditions import action_of
from peerd.derive.policy.targets import (
    GATEWAY,
    GATEWAY_CLASS,
    WAYPOINT_CLASS,
    Place,
    host_targets,
    places_of,
    targets_of,
)
from peerd.explain.facts import Call, dig
from peerd.explain.name import is_ordinary
from peerd.explain.request import Answer, Request, policy_matches, route_matches
from peerd.explain.steps import failure, listed, percent
from peerd.explain.view import View
from peerd.model import keys
from peerd.model.address import Service, Workload
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.kube.attached import ATTACHED_KINDS, Attached, can_refuse
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.kube.kinds import AUTHORIZATION_POLICY
from peerd.model.problems.calls import CallProblem
from peerd.sources.decode import decode_checked

_DECIDING_KINDS = [kind for kind in ATTACHED_KINDS if kind not in {"DestinationRule", "Telemetry"}]
_DESCRIBE = "describe the request with --method, --path and --header"


def target_of(service: Service, view: View) -> Place:
    """Return the object by which istiod knows the called name."""
    namespace = service.namespace
    if is_ordinary(service.hostname, view):
        return Place(SERVICE, namespace, service.name)
    entries = view.objects.of(SERVICE_ENTRY, namespace)
    names = (each["metadata"]["name"] for each in entries if service.hostname in dig(each, "spec", "hosts"))
    usual = service_entry_name(namespace, service.name) if view.is_global(service.hostname) else service.name
    return Place(SERVICE_ENTRY, namespace, next(names, usual))


def authorization_policies(view: View, targets: set[Place]) -> Iterator[AuthorizationPolicy]:
    for namespace in sorted({each.namespace for each in targets}):
        for tree in view.objects.of(AUTHORIZATION_POLICY.name, namespace):
            policy = decode_checked(AUTHORIZATION_POLICY, dict(tree))[0]
            if isinstance(policy, AuthorizationPolicy) and not targets.isdisjoint(places_of(policy)):
                yield policy


def _attached(view: View, namespaces: set[str]) -> Iterator[tuple[str, Attached]]:
    for namespace in sorted(namespaces):
        for kind in ATTACHED_KINDS:
            yield from ((kind, msgspec.convert(each, Attached)) for each in view.objects.of(kind, namespace))


def gateway_name(pod: Workload, view: View) -> str:
    """Return the name of the Gateway to which a waypoint's *pod* belongs."""
    return str(dig(view.pod(pod), "metadata", "labels", keys.GATEWAY_NAME) or pod.canonical_name)


def judge_policies(service: Service | None, pod: Workload, request: Request, view: View) -> Diagnostic | None:
    """Judge *request* at the waypoint with this *pod*. Without policies, there is no diagnostic."""
    name = gateway_name(pod, view)
    targets = {Place(GATEWAY, pod.namespace, name), *(() if service is None else (target_of(service, view),))}
    unread = sorted(
        {each.namespace for each in targets if not view.objects.has("AuthorizationPolicy", each.namespace)}
    )
    targets.add(Place(GATEWAY_CLASS, view.root_namespace, WAYPOINT_CLASS))
    answers = [(each, policy_matches(each, request)) for each in authorization_policies(view, targets)]

    def named(action: str, *wanted: Answer) -> list[str]:
        matching = (each for each, answer in answers if answer in wanted)
        return [f"AuthorizationPolicy {each.key}" for each in matching if action_of(each) == action]

    what = f"{request} from {str(request.caller).removeprefix('spiffe://')}"
    allowing, allowed = named("ALLOW", *Answer), named("ALLOW", Answer.YES)
    if denying := named("DENY", Answer.YES):
        return failure(CallProblem.WaypointDenies.of(denying[0], what))
    if allowing and allowing == named("ALLOW", Answer.NO) and not unread:
        return failure(CallProblem.WaypointDoesNotAllow.of(listed(allowing), what))
    doubts = [
        *named("DENY", Answer.PERHAPS),
        *named("CUSTOM", Answer.PERHAPS, Answer.YES),
        *(() if allowed else named("ALLOW", Answer.PERHAPS)),
        *_other_policies(view, targets, request),
    ]
    if doubts:
        fix = "if requests get status 401 or 403, look there" if request.is_described else _DESCRIBE
        return note(Level.UNKNOWN, f"only the waypoint can judge {listed(doubts)}", fix=fix)
    if unread:
        text = f"the waypoint may have policies in namespace {unread[0]}, which were not read"
        return note(Level.UNKNOWN, text)
    namespace = pod.namespace if service is None else service.namespace
    if hidden := [kind for kind in _DECIDING_KINDS if not view.objects.has(kind, namespace)]:
        return note(Level.UNKNOWN, f"you may not list the kind {listed(hidden)} in namespace {namespace}")
    text = f"{allowed[0]} allows {what}" if allowed else f"no policy refuses {what}"
    return note(Level.OK, f"at the waypoint, {text}") if answers else None


def _other_policies(view: View, targets: set[Place], request: Request) -> Iterator[str]:
    """Unless it requires a token, a RequestAuthentication refuses only a request that has one."""
    may_have_token = not request.is_described or any(each[0] != ":" for each in request.headers)
    for kind, each in _attached(view, {each.namespace for each in targets}):
        applies = not targets.isdisjoint(targets_of(each.references, each.metadata.namespace))
        needs_token = any(rule.get("presence") == "REQUIRED" for rule in each.spec.get("jwtRules", ()))
        if (
            applies
            and can_refuse(kind, each)
            and (may_have_token or needs_token or kind != "RequestAuthentication")
        ):
            yield f"{kind} {each.key}"


def routes_of(service: Service, view: View) -> list[TrafficObject]:
    """Return the routes that the waypoint of *service* applies."""
    waypoints = (view.records.gateway(each, "") for each in view.records.waypoints(service))
    namespaces = {service.namespace, *(each.namespace for each in waypoints if each is not None)}
    targets = {target_of(service, view)}.union(*(host_targets(service.hostname, each) for each in namespaces))
    objects = (read_traffic_object(*each, view.served.domain) for each in _attached(view, namespaces))
    return [each for each in objects if each.rules and not targets.isdisjoint(each.targets)]


def backends_of(call: Call, views: Iterable[View]) -> list[str]:
    """Return the other hosts to which the routes of the called name lead in any cluster, in their order."""
    hosts = (
        backend.host
        for view in views
        if (service := view.records.service(call)) is not None and service.has_waypoint
        for route in routes_of(service, view)
        for backend in route.backends
        if backend.weight and backend.host != service.hostname
    )
    return list(dict.fromkeys(hosts))


def choose_rule(routes: list[TrafficObject], request: Request) -> tuple[Diagnostic, RouteRule | None]:
    """Return what *routes* do with the request, and the rule that sends it on, if that is known."""
    rules = in_order(routes)
    # A port without any rule has the default route.
    is_unclear = len({each.kind for each in routes}) > 1 or all(
        any(each.name == ":port" and each.value != request.header(":port") for each in rule.matches)
        for _, rule in rules
    )
    for route, rule in rules:
        answer, total = route_matches(rule, request), sum(each.weight for each in rule.backends)
        if is_unclear or answer is Answer.PERHAPS or (answer and not total):
            fix = "explain the names of its backends" if request.is_described else _DESCRIBE
            text = f"only the waypoint knows what {route} does with {request}"
            return note(Level.UNKNOWN, text, fix=fix), None
        if answer is Answer.YES:
            parts = (f"{each} ({percent(Fraction(each.weight, total))})" for each in rule.backends)
            return note(Level.OK, f"{route} sends {request} to {listed(parts)}"), rule
    return failure(CallProblem.NoRouteMatches.of(listed(routes), request)), None
