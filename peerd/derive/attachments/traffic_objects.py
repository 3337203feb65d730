"""Which routes and traffic settings apply to a name, and which of them a global name lacks."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from peerd.derive.attachments.delegates import with_roots
from peerd.derive.attachments.destination_rules import DestinationRules
from peerd.derive.attachments.envoy_requests import EnvoyRequests, envoy_requests
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.route_outlines import OutlineBuilder
from peerd.derive.attachments.routes import DESTINATION_RULE, TrafficObject, read_traffic_object
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo, service_of_host
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.targets import Place, entry_reference, entry_target, host_targets
from peerd.derive.problems import some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.attached import Attached, can_refuse
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.route_outline import RouteOutline


class TrafficObjects:
    """Looks in the namespaces in which a service's waypoint looks."""

    def __init__(self, engine: Engine, given: Given, *, scoped: Collection[str, ScopedService]) -> None:
        self._domain = given.settings.domain
        self._mesh = given.mesh
        self._given, self._scoped = given, scoped
        written = engine.derive("traffic objects", given.inputs.attached, self._read)
        self.objects = objects = with_roots(engine, given.mesh, written)
        self._by_target = engine.index("traffic objects by target", objects, lambda _key, each: each.targets)
        self.rules = DestinationRules(given.mesh, self._by_target)
        self._by_backend = engine.index(
            "routes by backend", objects, lambda _key, route: sorted({to.host for to in route.backends})
        )
        self._to_subsets = engine.index("routes by host of their subsets", objects, _hosts_of_subsets)
        self.ingress_routes = engine.index(
            "routes of ingresses by backend",
            objects,
            lambda _key, route: sorted({to.host for to in route.backends if route.has_ingress}),
        )
        self.backends = engine.distinct(
            "hosts behind any route", (objects,), lambda route: [to.host for to in route.backends]
        )
        self._choosing = engine.index(
            "rules that choose the cluster",
            objects,
            lambda _key, rule: [rule.targets[0].name] if rule.chooses_cluster else [],
        )
        sticky = engine.index("sticky rules", objects, lambda _key, rule: [ONLY] if rule.is_sticky else [])
        self._has_sticky = engine.view("whether any rule is sticky", sticky, lambda _old, _new: True)
        self._has_refusing = engine.distinct(
            "whether any route refuses", (objects,), lambda route: [ONLY] if route.refuses else []
        )
        self.outlines = engine.memo("outlines of routes", self._outline)  # by `<namespace>/<name>`
        self.diagnostics = engine.derive_many("routes that global names lack", scoped, self._check)

    def of(self, ctx: Context, info: ServiceInfo, host: str) -> list[TrafficObject]:
        """Return the objects that apply to *host*, which is any name of the service *info*."""
        written = self._written(ctx, info, host)
        rules = (each for each in written if each.kind == DESTINATION_RULE)
        others = [each for each in written if each.kind != DESTINATION_RULE]
        return others + self.rules.in_effect(ctx, info.object.namespace, host, rules)

    def requests(self, ctx: Context, info: ServiceInfo, host: str, *, only_owners: bool) -> EnvoyRequests:
        """Return which subsets and policies of *host* are in use, by all routes or by those of its owner."""
        own = [each for each in self.with_delegates(ctx, info, host) if each.rules]
        leading: Sequence[TrafficObject] = ctx.find(self._by_backend, host)
        return envoy_requests(
            info,
            host,
            self._mesh.of(ctx).config,
            own=own,
            leading=[*own, *self.from_owner(ctx, info, leading)] if only_owners else leading,
            rules_of=lambda caller: self.rules.for_caller(ctx, info.object.namespace, host, caller),
        )

    def at_waypoint(self, ctx: Context, scoped: ScopedService) -> list[tuple[str, list[TrafficObject]]]:
        """Return each name of a shared service with the DestinationRules that a waypoint of it applies."""
        namespace = scoped.info.object.namespace
        callers = sorted({each.namespace for each in scoped.info.waypoints}) or [namespace]
        return [(to, self.rules.for_caller(ctx, namespace, to, by)) for to in scoped.hosts for by in callers]

    def _written(self, ctx: Context, info: ServiceInfo, host: str) -> list[TrafficObject]:
        """Return the objects that name *host*, also the DestinationRules that others replace."""
        own = Place(info.source, info.object.namespace, info.object.name)
        if host != info.service.hostname:
            own = entry_target(info.object)
        namespaces = self._owners(ctx, info)
        targets = (own, *(target for each in namespaces for target in host_targets(host, each)))
        return list(dict.fromkeys(each for target in targets for each in ctx.find(self._by_target, target)))

    def by_host(self, ctx: Context, scoped: ScopedService) -> dict[str, list[TrafficObject]]:
        """Return the routes and DestinationRules that are written for each name of a shared service."""
        info, hosts = scoped.info, scoped.hosts
        return {host: [each for each in self._written(ctx, info, host) if each.digest] for host in hosts}

    def _outline(self, ctx: Context, service: str) -> RouteOutline:
        if (scoped := ctx.get(self._scoped, service)) is None:
            return RouteOutline()
        builder = OutlineBuilder(ctx, self._given, self._scoped, scoped, self.by_host(ctx, scoped))
        return builder.build(self.at_waypoint(ctx, scoped))

    def from_owner(
        self, ctx: Context, info: ServiceInfo, objects: Sequence[TrafficObject]
    ) -> list[TrafficObject]:
        """Return those of *objects* that may move all calls of a service. Another team's may not (D107).

        The namespace of an ingress gateway counts too, if the owner has attached a route to that gateway.
        """
        if not objects:
            return []
        owners = self._owners(ctx, info)
        routes = ctx.find(self.ingress_routes, info.service.hostname)
        own = [route for route in routes if route.namespace in owners and not route.has_foreign_root]
        owners += [gateway.split("/")[-2] for route in own for gateway in route.gateways]
        return [each for each in objects if each.namespace in owners]

    def _owners(self, ctx: Context, info: ServiceInfo) -> list[str]:
        """Return the namespaces of a service and of its waypoints, and the root namespace."""
        of_waypoints = (each.namespace for each in info.waypoints)
        return list(
            dict.fromkeys((info.object.namespace, *of_waypoints, self._mesh.of(ctx).config.root_namespace))
        )

    def with_delegates(self, ctx: Context, info: ServiceInfo, host: str) -> list[TrafficObject]:
        """Return the objects for *host*, and the VirtualServices to which they delegate."""
        own = self.of(ctx, info, host)
        others = (ctx.get(self.objects, f"VirtualService/{key}") for each in own for key in each.delegates)
        return [*own, *filter(None, others)]

    def refusals_skipped_by(self, ctx: Context, info: ServiceInfo, host: str) -> list[TrafficObject]:
        """Return the VirtualServices that refuse requests at a service's waypoint, unless *host* has one."""
        if not info.service.has_waypoint or ctx.get(self._has_refusing, ONLY) is None:
            return []
        if any(each.kind == "VirtualService" for each in self.of(ctx, info, host)):
            return []
        found = self.with_delegates(ctx, info, info.service.hostname)
        refusing = {each.key for each in found if each.refuses}
        return [to for to in found if to.targets and (to.refuses or refusing.intersection(to.delegates))]

    def of_ingresses(self, ctx: Context, host: str) -> tuple[TrafficObject, ...]:
        """Return the objects of any namespace that lead to a subset of *host*, or choose its cluster."""
        namespace = service_of_host(host).partition("/")[0]
        rules = self.rules.in_effect(ctx, namespace, host, ctx.find(self._choosing, host))
        return *ctx.find(self._to_subsets, host), *rules

    def that_chooses_cluster(self, ctx: Context, namespace: str, host: str) -> TrafficObject | None:
        """Return such a DestinationRule."""
        return next(self._choosing_rules(ctx, namespace, host), None)

    def sticky_rules(self, ctx: Context, info: ServiceInfo, host: str) -> list[TrafficObject]:
        """Return the DestinationRules of any namespace that ask for sticky sessions with *host*.

        The owner's do not count if each subset and port that gets requests has another load balancer.
        """
        if not ctx.get(self._has_sticky, ONLY):
            return []
        rules = [rule for rule in self._choosing_rules(ctx, info.object.namespace, host) if rule.is_sticky]
        if not rules or self.requests(ctx, info, host, only_owners=False).are_sticky:
            return rules
        return [rule for rule in rules if rule.namespace not in self._owners(ctx, info) or rule.export_to]

    def replaces_connections(self, ctx: Context, namespace: str, host: str) -> bool:
        """Return whether a DestinationRule limits the requests on each connection to *host*."""
        return any(
            rule.replaces_connections for rule in self.rules.for_caller(ctx, namespace, host, namespace)
        )

    def _choosing_rules(self, ctx: Context, namespace: str, host: str) -> Iterator[TrafficObject]:
        """Return the DestinationRules that choose among the clusters of *host*.

        A rule for exactly this *host* may be beside any ingress gateway.
        """
        namespaces = namespace, self._mesh.of(ctx).config.root_namespace
        written = (
            rule
            for target in host_targets(host, namespace)
            for rule in ctx.find(self._choosing, target.name)
            if target.name == host or rule.targets[0].namespace in namespaces
        )
        return (rule for rule in self.rules.in_effect(ctx, namespace, host, written) if rule.chooses_cluster)

    def _read(self, _ctx: Context, name: str, obj: Attached) -> TrafficObject | None:
        kind = name.partition("/")[0]
        return None if can_refuse(kind, obj) else read_traffic_object(kind, obj, self._domain)

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Report the routes and rules that a Service's global names lack.

        An object that is made for the global name replaces all objects of its kind.
        """
        if scoped.definition is None or is_per_pod_or_cluster(key) or not scoped.has_global_names:
            return {}
        info, problems = scoped.info, {}
        when = "already" if scoped.reach.takeover else "with istio.io/global=true"
        local = self.of(ctx, info, info.service.hostname)
        for host in (scoped.definition.host, *scoped.aliases) if local else ():
            present = self.of(ctx, info, host)
            common = {str(each) for each in self._written(ctx, info, info.service.hostname)}
            replaced = {each.kind for each in present if str(each) not in common}
            missing: dict[str, list[str]] = defaultdict(list)
            for each in local:
                if each not in present and each.kind not in replaced:
                    missing[each.field].append(str(each))
            for field, names in missing.items():
                problems[f"missed {key} {host} {field}"] = WaypointProblem.RouteMissesName(
                    f"{info.source}/{key}",
                    ATTACHED_FIELD,
                    host,
                    some_of(names),
                    _change(field, info, host),
                    when,
                )
        return problems


def _hosts_of_subsets(_key: str, route: TrafficObject) -> list[str]:
    return sorted({backend.host for backend in route.backends if backend.subset})


def _change(field: str, info: ServiceInfo, host: str) -> str:
    if field == "spec.host":
        return f"make a copy with spec.host: {host}"
    entry = entry_reference(entry_target(info.object).name)
    return f"add to {field}: {host if field == 'spec.hosts' else entry}"
