"""Builds the outline of a shared service's routes and DestinationRules (peerd/model/route_outline.py).

Routes that cannot be told rule by rule become one rule, whose effect is their whole text without weights.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

import msgspec

from peerd.derive.attachments.route_effects import (
    Action,
    Match,
    PathMatch,
    Tree,
    UnknownOrderError,
    as_waypoints_read,
    destination_effect,
    gateway_rules,
    istio_rules,
    without,
    without_weights,
)
from peerd.derive.attachments.routes import TrafficObject, spelt
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context
from peerd.derive.local.services import SERVICE_ENTRY, alias_target, service_of_ordinary
from peerd.derive.names.generated_names import service_entry_name
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.normal_forms import hash_of
from peerd.limits import OUTLINE_RULES, hit
from peerd.model.route_outline import NOTHING_APPLIED, OutlineRule, RouteOutline, backend_digest

_HTTP_RULES = {"VirtualService": ("http",), "HTTPRoute": ("rules",), "GRPCRoute": ("rules",)}
_TCP_RULES = {"VirtualService": ("tcp", "tls"), "TCPRoute": ("rules",), "TLSRoute": ("rules",)}
_KNOWN = {"hosts", "gateways", "parentRefs", "hostnames", "http", "tcp", "tls", "rules"}


class _Object(NamedTuple):
    kind: str
    namespace: str
    spec: Tree
    parents: list[tuple[int, str]]  # the port and sectionName of each of its parentRefs for the host


class OutlineBuilder:
    """*objects* has what the waypoint applies to each host of *service*. *shared* has all shared services."""

    def __init__(
        self,
        ctx: Context,
        given: Given,
        shared: Collection[str, ScopedService],
        service: ScopedService,
        objects: dict[str, list[TrafficObject]],
    ) -> None:
        self._ctx, self._inputs, self._domain = ctx, given.inputs, given.settings.domain
        self._shared, self._info = shared, service.info
        self._objects = {host: list(self._read(host, found)) for host, found in objects.items()}

    def build(self, applied: list[tuple[str, list[TrafficObject]]]) -> RouteOutline:
        """Return the outline. *applied* has each host with the DestinationRules that are in effect."""
        outline = RouteOutline(tuple(self._tables(by_rule=True)), self._settings(), *self._applied(applied))
        if outline.is_too_large:
            hit(OUTLINE_RULES)
            return msgspec.structs.replace(outline, rules=tuple(self._tables(by_rule=False)))
        return outline

    def _applied(self, applied: list[tuple[str, list[TrafficObject]]]) -> tuple[int, int]:
        """Return the outline's `applied_settings` and `applied_rules`."""
        if not any(to.kind == "DestinationRule" for objects in self._objects.values() for to in objects):
            return 0, 0
        specs = [
            (host, spec)
            for host, rules in applied
            for spec in as_waypoints_read([msgspec.json.decode(rule.spec) for rule in rules])
        ]
        effects = [(host, to.get("workloadSelector"), destination_effect(to)) for host, to in specs]
        return (
            self._digest(effects) if any(effect for _, _, effect in effects) else NOTHING_APPLIED,
            self._digest(specs) if any(spec for _, spec in specs) else NOTHING_APPLIED,
        )

    def _read(self, host: str, objects: list[TrafficObject]) -> Iterator[_Object]:
        """Yield the full text of *objects*, the oldest first."""
        own = self._info.object
        parent = self._info.source, own.namespace, own.name
        if host != self._info.service.hostname:
            parent = SERVICE_ENTRY, own.namespace, service_entry_name(own.namespace, own.name)
        for each in sorted(objects, key=lambda each: (each.created, each.key)):
            if found := self._ctx.get(self._inputs.attached, f"{each.kind}/{each.key}"):
                parents = {
                    (to.get("port", 0), to.get("sectionName", ""))
                    for to in found.spec.get("parentRefs", ())
                    if (to.get("kind"), to.get("namespace", own.namespace), to.get("name")) == parent
                }
                yield _Object(each.kind, found.metadata.namespace, found.spec, sorted(parents))

    def _settings(self) -> int:
        """Digest the DestinationRules as they are written. To a peer, 0 says that none has an effect."""
        rules = [
            (host, each, destination_effect(each.spec))
            for host, objects in self._objects.items()
            for each in objects
            if each.kind == "DestinationRule"
        ]
        if not any(effect for _, _, effect in rules):
            return 0
        places = (
            (host, to.namespace, without(to.spec, {"trafficPolicy", "subsets"})) for host, to, _ in rules
        )
        return self._digest([*places, *(effect for _, _, effect in rules)])

    def _tables(self, *, by_rule: bool) -> Iterator[OutlineRule]:
        for host, objects in self._objects.items():
            for protocol, fields in (("http", _HTTP_RULES), ("tcp", _TCP_RULES)):
                table = hash_of(host, protocol)
                routes = [each for each in objects if any(map(each.spec.get, fields.get(each.kind, ())))]
                if by_rule and protocol == "http":
                    with suppress(UnknownOrderError):
                        yield from self._rules(table, self._in_order(routes))
                        continue
                if routes:
                    texts = [_whole_text(each, fields[each.kind]) for each in routes]
                    yield OutlineRule(table, effect=self._digest(texts))

    def _in_order(self, routes: list[_Object]) -> list[tuple[Match, Action]]:
        """Return the rules of *routes* as a waypoint tries them, or raise UnknownOrderError."""
        groups = {(to.kind, to.namespace, bool(port)) for to in routes for port, _ in to.parents or [(0, "")]}
        if len(groups) > 1 or not all(map(self._surely_applies, routes)):
            raise UnknownOrderError  # istiod sorts only within each of these groups
        rules: list[tuple[Match, Action]] = []
        for kind, namespace, spec, parents in routes:
            rules += istio_rules(spec, namespace, self._domain)
            for port, _ in parents:
                rules += gateway_rules(kind, spec, namespace, self._domain, port)
        return sorted(rules, key=lambda rule: rule[0].precedence, reverse=True)

    def _surely_applies(self, route: _Object) -> bool:
        """Return whether all waypoints of the service use a route, on the ports that it names."""
        of_waypoints = {each.namespace for each in self._info.waypoints}
        exported = {route.namespace if to == "." else to for to in route.spec.get("exportTo") or ["*"]}
        return (
            ("*" in exported or exported >= of_waypoints)
            and (route.namespace == self._info.object.namespace or of_waypoints == {route.namespace})
            and (route.kind == "VirtualService" or {section for _, section in route.parents} == {""})
            and not without(route.spec, {*_KNOWN, "exportTo"})
        )

    def _rules(self, table: int, rules: list[tuple[Match, Action]]) -> Iterator[OutlineRule]:
        """Digest *rules*. Each also lists the wider paths of the others, which a peer could not work out."""
        rules = rules[: OUTLINE_RULES.value + 1]  # enough for `build` to see that there are too many
        paths = {match.path: self._digest(match.path) for match, _ in rules if match.path != PathMatch()}
        for number, (match, action) in enumerate(rules, 1):
            wider = (digest for path, digest in paths.items() if path.includes(match.path))
            hosts = {*action.mirrors, *(to.host for to in action.backends)}
            backends = {
                backend_digest("" if to.host in self._objects else to.host, to.port, to.subset)
                for to in action.backends
            }
            yield OutlineRule(
                table,
                match.port,
                conditions=tuple(sorted({*wider, *map(self._digest, match.headers + match.others)})),
                scope=self._digest((match.path, match.others)),
                effect=self._digest((action.effect, action.uses_path and match.path)) if action.effect else 0,
                backends=tuple(sorted(backends)),
                to_service=any((self._alias_of(host) or host) in self._objects for host in sorted(hosts)),
                stays=all(map(self._is_local, sorted(hosts))),
                own_weights=len(backends) > 1 and not _repeats_weights(match, action, rules[number:]),
            )

    def _is_local(self, host: str) -> bool:
        """Return whether *host* is a Service of this cluster that is not shared."""
        key = service_of_ordinary(host, self._domain)
        exists = self._ctx.get(self._inputs.services, key) is not None
        return exists and not self._alias_of(host) and self._ctx.get(self._shared, key) is None

    def _alias_of(self, host: str) -> str:
        return alias_target(self._ctx, self._inputs.services, host, self._domain)

    def _digest(self, tree: object) -> int:
        return hash_of(spelt(tree, self._info.object.namespace, self._domain))


def _repeats_weights(match: Match, action: Action, later: list[tuple[Match, Action]]) -> bool:
    """Return whether a rule shares out its requests like the *later* rule that would otherwise get them.

    A mirror route of Argo Rollouts repeats the canary's rule, whichever paths that one matches.
    """
    models = [to for wider, to in later if wider.includes(match)][:1]
    if action.mirrors:
        models += (to for other, to in later if not to.mirrors and not other.headers)
    return any((to.backends, to.weights) == (action.backends, action.weights) for to in models)


def _whole_text(route: _Object, fields: tuple[str, ...]) -> object:
    rules = [[*map(without_weights, route.spec.get(field, ()))] for field in fields]
    return route.kind, route.namespace, route.parents, without(route.spec, _KNOWN), rules
