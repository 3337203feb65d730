"""Lets ztunnels enforce the policies that target a service or its waypoint, if it has none (`standalone`).

Each such service gets one DENY policy for the target ports of its Pods. Its ALLOW policies become a rule that
denies what none of them allows. As ALLOW policies of the Pods, they would add to the Pods' own, and close
their other ports. Only the selector finds those Pods, so the service loses all its other endpoints.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice, product

from msgspec.structs import asdict, replace

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import Labels, SelectorIndex
from peerd.derive.local.service_entries import PASSTHROUGH
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.policy.targets import GATEWAY, GATEWAY_CLASS, WAYPOINT_CLASS, Place, entry_target, places_of
from peerd.derive.problems import keyed, some_of
from peerd.limits import COMPARED_RULES, hit
from peerd.model.authorization import Action, Authorization, Clause, Match, PolicyScope, Rule
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.policies import PolicyProblem
from peerd.model.record import Record

PREFIX = "targetRefs:"
"""The name of a service's policy begins with this. No object can have such a name."""

_AT_PODS = (
    "no waypoint enforces {}, so the ztunnels of the selected Pods do, whichever name or address is called;"
    " endpoints that no selector finds get no calls"
)
_API_SERVER = "Service/default/kubernetes"  # it judges its callers itself, and every controller needs it

Converted = tuple[Authorization | None, tuple[Diagnostic, ...]]


class _Targeting(Record, frozen=True):
    """A policy with `targetRefs`, as far as ztunnel can judge it."""

    policy: Authorization
    places: tuple[Place, ...]
    problems: tuple[Diagnostic, ...]


class ServicePolicy(Record, frozen=True):
    """What the Pods of one service enforce in place of a waypoint."""

    policy: Authorization
    selector: Labels
    sources: tuple[str, ...]  # the `<namespace>/<name>` of its AuthorizationPolicies
    places: tuple[Place, ...]  # their targets
    where: str


class ServicePolicies:
    """`table` is keyed like `hostnames.table`. `applied` has the targets whose policies it enforces."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        services: Collection[str, ServiceInfo],
        convert: Callable[[Context, AuthorizationPolicy], Converted],
    ) -> None:
        self._given, self._convert = given, convert
        self._targeting = engine.derive("policies with targets", given.inputs.authorizations, self._read)
        self._by_place = engine.index("these policies by target", self._targeting, lambda _k, to: to.places)
        services = engine.while_any(self._targeting, services)
        self.table = engine.derive("policies of services at ztunnels", services, self._of_service)
        self.wire = engine.derive_many(
            "sent policies of services", self.table, lambda _c, _k, to: {to.policy.resource_name: to.policy}
        )
        self.selecting = SelectorIndex(
            engine,
            "policies of services",
            (self.table,),
            lambda to: (to.policy.namespace, to.selector) if to.selector else None,
        )
        self.applied = engine.distinct("targets without a waypoint", (self.table,), lambda to: to.places)
        sources = engine.distinct("policies in place of a waypoint", (self.table,), lambda to: to.sources)
        self.diagnostics = (
            engine.derive_many("problems of these policies", sources, self._check, joined=(self._targeting,)),
            engine.derive_many("services with these policies", self.table, _report),
        )

    def _read(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> _Targeting | None:
        places = places_of(policy) if policy.spec.references else ()
        record, problems = self._convert(ctx, policy) if places else (None, ())
        if record is not None and policy.spec.doubtful:  # its action and rules are not known
            record = replace(record, action=Action.DENY, rules=(Rule(),))
        return None if record is None else _Targeting(record, places, problems)

    def _check(self, ctx: Context, key: str, _source: str) -> dict[str, Diagnostic]:
        targeting = ctx.same(self._targeting)
        at = f"AuthorizationPolicy/{key}", "spec.targetRefs"
        stricter = PolicyProblem.PolicyMadeStricter(*at, _AT_PODS.format("it"))
        return keyed((stricter, *targeting.problems) if targeting else ())

    def _places(self, ctx: Context, info: ServiceInfo) -> Iterator[Place]:
        """Yield the targets whose policies a waypoint would apply to a service, by any of its names."""
        given, namespace = self._given, info.object.namespace
        yield Place(info.source, namespace, info.object.name)
        yield entry_target(info.object)
        own = given.metadata_of(ctx, info)
        if waypoint := given.waypoints.named(ctx, namespace, own.labels if own else {}):
            home, _, gateway = waypoint.partition("/")
            yield Place(GATEWAY, home, gateway)
            yield Place(GATEWAY_CLASS, given.mesh.of(ctx).config.root_namespace, WAYPOINT_CLASS)

    def _of_service(self, ctx: Context, _key: str, info: ServiceInfo) -> ServicePolicy | None:
        if info.service.has_waypoint or not (info.selector or _can_close(info)):
            return None
        found = {place: ctx.find(self._by_place, place) for place in self._places(ctx, info)}
        policies = {to.policy.resource_name: to.policy for each in found.values() for to in each}
        if not policies:
            return None
        targets = defaultdict[Rule, set[int]](set)
        for port, (_, target_name) in zip(info.service.ports, info.port_names, strict=True):
            for rule in _refusals(list(policies.values()), port.service_port):
                # Each Pod may have another number for a name, so 0 stands for all ports.
                targets[rule].add(0 if target_name or info.source != SERVICE else port.target_port)
        rules = tuple(
            rule
            if 0 in ports
            else Rule((*rule.clauses, Clause((Match(destination_ports=(*sorted(ports),)),))))
            for rule, ports in targets.items()
        )
        name, scope = PREFIX + info.service.hostname, PolicyScope.WORKLOAD_SELECTOR
        policy = Authorization(name, info.object.namespace, scope, Action.DENY, rules)
        places = tuple(place for place, each in found.items() if each)
        return ServicePolicy(policy, info.selector, tuple(sorted(policies)), places, info.where)


def _can_close(info: ServiceInfo) -> bool:
    """Return whether calls end if the service has no endpoint, and whether they may."""
    service = info.service
    return bool(service.addresses) and service.load_balancing != PASSTHROUGH and info.where != _API_SERVER


def _report(_ctx: Context, key: str, own: ServicePolicy) -> dict[str, Diagnostic]:
    effect = _AT_PODS.format(f"AuthorizationPolicy {some_of(own.sources)}")
    return keyed([PolicyProblem.PolicyMadeStricter(own.where, "spec.selector", effect)], key)


def _refusals(policies: Sequence[Authorization], port: int) -> Iterator[Rule]:
    """Yield DENY rules for all that *policies* may refuse on one port of the service."""
    allowed: list[Iterable[tuple[Match, ...]]] = []
    for policy in policies:
        for rule in policy.rules:
            clauses = [_on_port(each, port, policy.action) for each in rule.clauses if each.matches]
            if policy.action is Action.ALLOW:
                allowed.append(product(*clauses))
            elif all(clauses):
                yield Rule(tuple(Clause(tuple(each)) for each in clauses if Match() not in each))
    if any(policy.action is Action.ALLOW for policy in policies):
        ways = list(islice((way for each in allowed for way in each), COMPARED_RULES.value + 1))
        if len(ways) > COMPARED_RULES.value:
            hit(COMPARED_RULES)
            ways.pop()
        unmet = [Clause(tuple(each for match in way for each in _opposites(match))) for way in ways]
        if all(clause.matches for clause in unmet):  # otherwise one way is open to everybody
            yield Rule(tuple(unmet))


def _on_port(clause: Clause, port: int, action: Action) -> list[Match]:
    """Return the matches that can hold on a port of the service, without their conditions on the destination.

    Here, an empty match always holds. ztunnel does not see the service's address, so it counts as refused.
    """
    return [
        replace(
            each, destination_ports=(), not_destination_ports=(), destination_ips=(), not_destination_ips=()
        )
        for each in clause.matches
        if each != Match()
        and port in (each.destination_ports or (port,))
        and port not in each.not_destination_ports
        and not (action is Action.ALLOW and (each.destination_ips or each.not_destination_ips))
    ]


def _opposites(match: Match) -> Iterator[Match]:
    """Yield a match for each way in which a connection can miss *match*."""
    for field, values in asdict(match).items():
        if values:
            yield Match(
                **{field.removeprefix("not_") if field.startswith("not_") else f"not_{field}": values}
            )
