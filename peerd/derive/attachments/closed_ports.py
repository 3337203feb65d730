"""Finds the ports on which our waypoint would misjudge a call that comes through the east-west gateway.

The gateway leads nobody into the waypoint on such a port. A peer's equal waypoint may still go past it.
"""

from collections.abc import Iterator, Sequence
from ipaddress import ip_address

from peerd.derive.addresses import VIRTUAL_RANGES
from peerd.derive.attachments.envoy_policies import PolicyGroup
from peerd.derive.local.services import ServiceInfo
from peerd.derive.policy.conditions import ADDRESS, PORT, Condition
from peerd.derive.policy.remote_calls import UNKNOWN, Seen, meaning_of
from peerd.derive.problems import some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import OR_EQUAL, ClosedProblem, WaypointProblem


def misjudged_ports(
    info: ServiceInfo, field: str, groups: Sequence[PolicyGroup]
) -> Iterator[tuple[set[int], Diagnostic]]:
    """Yield each problem with the ports that it closes. A rule that only refuses too much closes none."""
    at, every = (info.where, field), {number for number, _ in info.protocols}
    yield from _undeclared_ports(info, groups)
    for policy in dict.fromkeys(policy for group in groups for policy in group.by_connection):
        if policy.unknown:
            yield every, ClosedProblem.PolicyFieldUnproven(*at, str(policy), policy.unknown)
        for condition in policy.conditions:
            meaning = meaning_of(condition.attribute)
            if meaning is UNKNOWN or meaning.through_gateway is Seen.SAME:
                continue
            if not (ports := _affected(condition, info, every)):
                continue
            about = str(policy), condition.field, _edit(condition, is_whole=ports == every)
            if meaning.through_gateway is Seen.NOTHING and not condition.refuses:
                yield set(), WaypointProblem.RuleRefusesPeers(*at, *about)
            elif ports == every:
                yield ports, ClosedProblem.RuleMissesPeers(*at, *about)
            else:
                yield ports, ClosedProblem.PortClosedToPeers(*at, some_of(map(str, ports)), *about)


def _undeclared_ports(
    info: ServiceInfo, groups: Sequence[PolicyGroup]
) -> Iterator[tuple[set[int], Diagnostic]]:
    """Yield the problem of ports without a protocol. Envoy detects HTTP only if it knows the port."""
    ports = {number for number, protocol in info.protocols if not protocol}
    policies = [policy for group in groups for policy in group.by_http] if ports else []
    at = info.where, "spec.ports", some_of(map(str, ports))
    if skipped := {str(policy) for policy in policies if policy.is_http_filter}:
        yield ports, ClosedProblem.PortNeedsProtocol(*at, some_of(skipped))
    elif policies:
        yield set(), WaypointProblem.PortReadAsTcp(*at, some_of({*map(str, policies)}))


def _affected(condition: Condition, info: ServiceInfo, ports: set[int]) -> set[int]:
    """Return the *ports* on which the condition can give another answer than for a local call."""
    if condition.attribute == PORT:
        return {port for port in ports if str(port) in condition.values}
    if condition.attribute == ADDRESS:
        own = (
            str(ip_address(each.address)) + ("" if each.length is None else f"/{each.length}")
            for each in info.service.addresses
        )
        return ports if any(map(condition.overlaps, (*own, *VIRTUAL_RANGES))) else set()
    return ports


def _edit(condition: Condition, *, is_whole: bool) -> str:
    """Return the change that lets the rule hold for peers, and keeps its meaning for local callers."""
    if condition.attribute == ADDRESS:
        return "choose the Service by spec.targetRefs, not by its address"
    if condition.attribute != PORT:
        return "name callers by principals or namespaces, or judge addresses at the ingress" + OR_EQUAL
    if condition.negated:
        edit = "give the listed ports a Service of their own, to which that rule does not apply"
    elif is_whole:
        edit = "remove that field, which lists all ports of this Service, and keep a copy for other Services"
    else:
        edit = "give the listed ports a Service of their own, with that rule but without that field"
    return edit + OR_EQUAL
