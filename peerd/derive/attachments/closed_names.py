"""Closes each name of a service under which a policy of the ordinary name would not apply (decision D80).

A closed name keeps its address, but has no port and no endpoint. Without a port, no proxy has a route for it.
"""

import json
from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_network
from itertools import islice
from typing import NamedTuple

import msgspec

from peerd.derive.addresses import VIRTUAL_RANGES
from peerd.derive.attachments.envoy_policies import EnvoyPolicies, EnvoyPolicy, PolicyGroup
from peerd.derive.attachments.protections import ATTACHED_FIELD, Protections
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY, ServiceInfo
from peerd.derive.names.generated_names import alias_role, service_entry_name
from peerd.derive.names.per_pod_names import PerPodHostnames
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.conditions import ADDRESS, Condition
from peerd.derive.policy.targets import Place, entry_reference
from peerd.derive.problems import some_of
from peerd.limits import STATUS_NAMES
from peerd.model.address import Service
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import ClosedProblem, WaypointProblem
from peerd.model.protection import UNPROTECTED, Protection
from peerd.model.record import Record


class Closure(Record, frozen=True):
    """The closed hosts of one exported service, and all problems with its policies."""

    hosts: tuple[str, ...]
    problems: tuple[Diagnostic, ...]


class _Name(NamedTuple):
    host: str
    entry: str  # the ServiceEntry by which istiod may know it; empty for a name that has no waypoint
    pattern: str  # what a list of hosts needs for it
    pod: str = ""


_Gap = tuple[bool, Diagnostic]  # whether it closes the name


def closed_service(service: Service) -> Service:
    """Return what ztunnels get for a closed name. A waypoint or passthrough would not need a port."""
    return msgspec.structs.replace(
        service, ports=(), waypoint=None, weighted_waypoints=(), load_balancing=None
    )


class ClosedNames:
    """`names` has each closed `<namespace>/<host>`."""

    def __init__(
        self,
        engine: Engine,
        protections: Protections,
        traffic: TrafficObjects,
        scoped: Collection[str, ScopedService],
        per_pod: Collection[str, PerPodHostnames],
    ) -> None:
        self._protections, self._traffic = protections, traffic
        self._policies = protections.policies
        self._per_pod = per_pod
        self.table = engine.derive("closures", scoped, self._closure, joined=(per_pod,))
        self.names = engine.derive_many("closed global names", self.table, _resource_names)
        self.diagnostics = (
            engine.derive_many("problems of closures", self.table, _problems),
            engine.derive_many("what dry runs would close", scoped, self._try_dry_runs),
        )

    def protection(self, ctx: Context, scoped: ScopedService, local_host: str) -> Protection:
        """Return what peers and gateways must know about an exported service."""
        own = ctx.get(self._protections.table, scoped.info.key)
        told = UNPROTECTED if own is None else own.told
        closure = ctx.get(self.table, str(scoped.info.object))
        if scoped.definition is None or (closure is None and scoped.has_global_names):
            return told
        hosts = set(() if closure is None else closure.hosts)
        if scoped.definition.host in hosts and not self._keeps_ordinary_name(ctx, scoped.info):
            hosts.add(local_host)
        if not scoped.has_global_names:
            hosts.add(scoped.definition.host)
        return msgspec.structs.replace(told, closed=tuple(sorted(hosts)))

    def _try_dry_runs(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Return a warning for each port and name that is open now, and that a dry run would close."""
        info, policies = scoped.info, self._policies.with_dry_runs(ctx) if scoped.definition else None
        if policies is None or self._protections.allows_gaps(ctx, info):
            return {}
        own, closure = ctx.get(self._protections.table, info.key), ctx.get(self.table, key)
        groups = [group for each in self._protections.at_waypoint(ctx, info, policies) for group in each]
        found = [
            problem
            for ports, problem in self._protections.misjudged(info, groups)
            if ports.difference(() if own is None else own.closed_ports)
        ]
        for name in _names(scoped, ctx.get(self._per_pod, key)) if scoped.has_global_names else ():
            if closure is None or name.host not in closure.hosts:
                found += (each for closes, each in self._missed_policies(ctx, info, name, policies) if closes)
        return {
            f"dry run {key} {at}": WaypointProblem.DryRunWouldClose(
                info.where, each.field, each.message, each.fix
            )
            for at, each in enumerate(islice(dict.fromkeys(found), STATUS_NAMES.value))
        }

    def _keeps_ordinary_name(self, ctx: Context, info: ServiceInfo) -> bool:
        """Whether peers still reach the ordinary name when the global name is closed."""
        # Without a waypoint, both names use the same endpoints.
        return info.service.has_waypoint and info.source == SERVICE and not self._skipped(ctx, info)

    def _skipped(self, ctx: Context, info: ServiceInfo) -> list[str]:
        """Callers dial the Pods of a headless Service, so the Pods' waypoints apply to its ordinary name."""
        is_headless = info.source == SERVICE and not info.service.addresses
        return sorted(map(str, self._policies.skipped_waypoints(ctx, info))) if is_headless else []

    def _closure(self, ctx: Context, _key: str, scoped: ScopedService) -> Closure | None:
        info, names = scoped.info, list(_names(scoped, ctx.same(self._per_pod)))
        if not names:
            return None
        gaps = [list(self._gaps(ctx, scoped, name)) for name in names]
        if not any(gaps) or self._protections.allows_gaps(ctx, info):
            return None
        closes = [any(closing for closing, _ in each) for each in gaps]
        # All other names use the endpoints of the global name.
        hosts = tuple(name.host for name, closed in zip(names, closes, strict=True) if closed or closes[0])
        is_spare = scoped.reach.takeover and self._keeps_ordinary_name(ctx, info)
        problems = dict.fromkeys(
            ClosedProblem.AddedNameClosed(each.object, each.field, each.message, each.fix)
            if closing and is_spare
            else each
            for closing, each in sorted((gap for each in gaps for gap in each), key=lambda gap: not gap[0])
        )
        return Closure(hosts, tuple(islice(problems, STATUS_NAMES.value)))

    def _gaps(self, ctx: Context, scoped: ScopedService, name: _Name) -> Iterator[_Gap]:
        """Yield what calls by *name* would skip. Without global names, peers call the ordinary one."""
        info = scoped.info
        if scoped.has_global_names:
            yield from self._missed_policies(ctx, info, name, self._policies)
            for route in self._traffic.refusals_skipped_by(ctx, info, name.host) if name.entry else ():
                about = name.host, str(route), route.field, json.dumps(name.host)
                yield True, ClosedProblem.RuleMissesName(info.where, ATTACHED_FIELD, *about)
        hosts = name.pattern if scoped.has_global_names else f"for other clusters, {info.service.hostname}"
        for waypoint in self._skipped(ctx, info):
            yield True, ClosedProblem.NameSkipsPodWaypoint(info.where, ATTACHED_FIELD, hosts, waypoint)

    def _missed_policies(
        self, ctx: Context, info: ServiceInfo, name: _Name, policies: EnvoyPolicies
    ) -> Iterator[_Gap]:
        at = info.where, ATTACHED_FIELD, name.pattern
        common, own = policies.of_service(ctx, info)
        if own:
            of_entry = policies.at(ctx, Place(SERVICE_ENTRY, info.object.namespace, name.entry))
            yield from self._missing_targets(info, name, [*common, *of_entry], own[0])
        by_name = (policy for group in (*common, *own) for policy in group.by_name)
        for policy in dict.fromkeys((*by_name, *policies.of_sidecars(ctx, info))):
            if not policy.key:
                yield True, ClosedProblem.PolicyKindForbidden(*at, policy.kind)
            elif policy.unreadable:
                yield True, ClosedProblem.WaypointPolicyUnreadable(*at, str(policy))
            for each in policy.of_name:
                if values := ", ".join(map(json.dumps, self._missing_values(ctx, each, info, name))):
                    problem = (
                        ClosedProblem.RuleMissesName if each.refuses else WaypointProblem.AllowMissesName
                    )
                    yield each.refuses, problem(*at, str(policy), each.field, values)

    def _missing_targets(
        self, info: ServiceInfo, name: _Name, groups: Sequence[PolicyGroup], own: PolicyGroup
    ) -> Iterator[_Gap]:
        """Yield the gaps of a name that some of the Service's policies do not target.

        A second policy with the same rules is as good as a second target.
        """
        at = info.where, ATTACHED_FIELD, name.host
        missing = [each for each in own.policies if not _is_covered(each, groups)]
        reference = entry_reference(name.entry)
        # Once any ALLOW applies, a further one can only admit more.
        if all(each.allows for each in missing) and any(group.allows for group in groups):
            for each in missing:
                yield False, WaypointProblem.AllowMissesName(*at, str(each), "spec.targetRefs", reference)
        elif missing:
            yield True, ClosedProblem.PolicyMissesName(*at, some_of(map(str, missing)), reference)

    def _missing_values(self, ctx: Context, listed: Condition, info: ServiceInfo, name: _Name) -> list[str]:
        """Return what a list needs to treat *name* as it treats the ordinary name."""
        services = [each.service for each in self._protections.hosts_of(ctx, info)]
        if listed.attribute == ADDRESS:
            addresses = (str(ip_address(each.address)) for service in services for each in service.addresses)
            is_named = any(_contains(listed, each) for each in addresses)
            return [each for each in VIRTUAL_RANGES if is_named and not _contains(listed, each)]
        spellings = [each.hostname for each in services]
        if info.source == SERVICE:
            parts = info.service.hostname.split(".")
            spellings += [".".join(parts[:count]) for count in (1, 2, 3)]
        if name.pod:
            spellings += [f"{name.pod}.{each}" for each in spellings]
        return [
            name.pattern + port
            for port in ("", *(f":{each.service_port}" for each in info.service.ports))
            if not listed.lists(name.host + port) and any(listed.lists(each + port) for each in spellings)
        ]


def _names(scoped: ScopedService, pod_hostnames: PerPodHostnames | None) -> Iterator[_Name]:
    """Yield the global name first. An alias often shares its entry, but a peer can end that at any time."""
    definition = scoped.definition
    if definition is None:
        return
    service = definition.namespace, definition.name
    yield _Name(definition.host, service_entry_name(*service), definition.host)
    for alias in scoped.aliases:
        yield _Name(alias, service_entry_name(*service, alias_role(*service, alias)), alias)
    for pod, each in () if pod_hostnames is None else pod_hostnames.services.items():
        for host in (each.info.service.hostname, *each.aliases):
            yield _Name(host, "", f"*.{host.split('.', 2 if pod else 1)[-1]}", pod)


def _is_covered(policy: EnvoyPolicy, groups: Sequence[PolicyGroup]) -> bool:
    return all(any(rule in group.rules for group in groups) for rule in policy.rules)


def _contains(listed: Condition, block: str) -> bool:
    inner = ip_network(block)
    return any(inner[0] in outer and inner[-1] in outer for outer in listed.blocks())


def _resource_names(_ctx: Context, key: str, closure: Closure) -> dict[str, bool]:
    return {f"{key.partition('/')[0]}/{host}": True for host in closure.hosts}


def _problems(_ctx: Context, key: str, closure: Closure) -> dict[str, Diagnostic]:
    return {f"closure {key} {number}": each for number, each in enumerate(closure.problems)}
