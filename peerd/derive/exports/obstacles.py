"""Why other clusters cannot reach endpoints of an exported service, and what its owner can do about that."""

import shlex
from collections.abc import Callable, Iterator, Sequence

from peerd.derive.exports.bridge_refusals import BridgeRefusals
from peerd.derive.exports.endpoint_kinds import Outsider
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.refusals import Refusals
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.per_pod_names import is_whole_export
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.problems.exports import IF_ELSEWHERE, ReachProblem
from peerd.model.problems.services import ServiceProblem

_WORST_FIRST = list(vars(ReachProblem))
_WITHOUT_ZTUNNEL = {
    Outsider.HOST_NETWORK: ReachProblem.HostNetwork,
    Outsider.MACHINE: ReachProblem.MachineWithoutZtunnel,
    Outsider.ADDRESS: ReachProblem.AddressWithoutZtunnel,
}


class Obstacles:
    """`table` has the obstacles of each service that has any, the worst first, under `<namespace>/<name>`.

    *explain_peers* replaces the problem of a service without endpoints, if peers have ready Pods for it.
    *drops* has the problems that NetworkPolicies cause.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        summaries: Summaries,
        explain_peers: Callable[[Context, ScopedService, Diagnostic], Diagnostic | None],
        drops: Collection[str, tuple[Diagnostic, ...]],
    ) -> None:
        scoped = engine.filter("exported services", (given.global_services.scoped,), is_whole_export)
        refusals = Refusals(engine, given, scoped)
        bridge_refusals = BridgeRefusals(engine, given, summaries.bridges, refusals).table
        self._mesh = given.mesh
        self._summaries = summaries
        self._endpoints = given.kinds
        self._refusals = refusals
        self._bridge_refusals = bridge_refusals
        self._sidecar_port = given.info.sidecar_port
        self._explain_peers = explain_peers
        self._drops = drops
        self._lacks_istiod = given.settings.lacks_istiod
        self._services = given.inputs.services
        # Only the rules in `_all` read numbers of endpoints, and so run whenever a Pod changes.
        self._lasting = engine.derive(
            "lasting obstacles", scoped, self._of_kinds, joined=(refusals.table, bridge_refusals)
        )
        self.table = engine.derive("obstacles", scoped, self._all, joined=(self._lasting, drops))
        self.diagnostics = (
            engine.derive_many("diagnostics of obstacles", self.table, _problems),
            engine.derive_many("undeclared target ports", scoped, self._undeclared_ports),
            *refusals.diagnostics,
        )

    def _all(self, ctx: Context, _key: str, scoped: ScopedService) -> tuple[Diagnostic, ...] | None:
        if scoped.definition is None:
            return None
        lasting = ctx.same(self._lasting) or ()
        obstacles = [*self._waypoint(ctx, scoped), *lasting, *self._other_networks(ctx, scoped)]
        drops = ctx.same(self._drops) or ()
        obstacles += drops
        has_ports = all(each.code != ReachProblem.NoTargetPort.code for each in lasting)
        if has_ports and not self._summaries.count_endpoints(ctx, scoped.info.key):
            routed = ctx.get(self._summaries.routed.table, str(scoped.info.object))
            if routed is None or routed.is_partial:
                obstacles.append(self._no_endpoint(ctx, scoped))
        elif has_ports:
            served = self._summaries.served_ports(ctx, scoped.info)
            idle = (port.number for port in scoped.definition.ports if port.number not in served)
            obstacles += (ReachProblem.PortNotReady(scoped.info.where, "spec.ports", port) for port in idle)
        return tuple(sorted(obstacles, key=lambda each: _WORST_FIRST.index(each.code))) or None

    def _of_kinds(self, ctx: Context, key: str, scoped: ScopedService) -> tuple[Diagnostic, ...] | None:
        # A waypoint reaches endpoints without a ztunnel too.
        outsiders = () if waypoints_of(scoped.info) else self._outsiders(ctx, key, scoped)
        refusal, of_bridge = ctx.same(self._refusals.table), ctx.same(self._bridge_refusals) or ()
        refused = filter(None, (refusal.obstacle if refusal else None, *of_bridge))
        return (*self._missing_ports(ctx, scoped), *outsiders, *refused) or None

    # -- endpoints and their ports -----------------------------------------------------------------------

    def _no_endpoint(self, ctx: Context, scoped: ScopedService) -> Diagnostic:
        """Return why a service has no endpoint. Its selector is blamed only if no peer has ready Pods."""
        info = scoped.info
        place, selector = _at_selector(info), ",".join(f"{key}={value}" for key, value in info.selector)
        if ctx.find(self._endpoints.templates, info.key):
            options = shlex.join(("--namespace", info.object.namespace, "--selector", selector))
            return ReachProblem.NotReady(*place, options)
        if any(kind.is_machine for kind in ctx.find(self._endpoints.kinds, info.key)):
            return ReachProblem.MachinesNotHealthy(*place, info.object.namespace)

        def local(elsewhere: str) -> Diagnostic:
            if selector:
                return ReachProblem.SelectorMatchesNothing(*place, selector, elsewhere)
            if info.source == SERVICE:
                return ReachProblem.NoSelector(*place, elsewhere)
            return ReachProblem.EntryWithoutEndpoints(*place)

        return self._explain_peers(ctx, scoped, local("")) or local(IF_ELSEWHERE)

    def _missing_ports(self, ctx: Context, scoped: ScopedService) -> Iterator[Diagnostic]:
        """Kubernetes, too, leaves out a Pod that lacks a named port. It is a mistake if all Pods lack it."""
        kinds = ctx.find(self._endpoints.kinds, scoped.info.key)
        present = {port.service_port for kind in kinds for port in kind.entry.ports}
        for number, target in _targets(scoped) if kinds else ():
            if isinstance(target, str) and number not in present:
                yield ReachProblem.NoTargetPort(scoped.info.where, "spec.ports", number, target)

    def _undeclared_ports(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Report the target ports that no Pod of the Service declares.

        This is only a warning, because a program may listen on a port that its container does not list.
        """
        if scoped.info.source != SERVICE:
            return {}
        templates = ctx.find(self._endpoints.templates, scoped.info.key)
        if not templates or not all(each.declared_ports for each in templates):
            return {}
        declared = sorted({port for each in templates for port in each.declared_ports})
        known = {*declared, HBONE_PORT}  # a waypoint does not list its port
        missing = [str(each) for _, each in _targets(scoped) if isinstance(each, int) and each not in known]
        if not missing:
            return {}
        ports = some(missing), some([*map(str, declared)])
        return keyed([ServiceProblem.TargetPortNotListed(f"{SERVICE}/{key}", "spec.ports", *ports)])

    def _other_networks(self, ctx: Context, scoped: ScopedService) -> Iterator[Diagnostic]:
        own = self._mesh.of(ctx).network
        if networks := sorted({each.network for each in self._summaries.capacity(ctx, scoped)} - {own}):
            yield ReachProblem.OtherNetwork(*_at_selector(scoped.info), some(networks))

    # -- the way into the mesh ---------------------------------------------------------------------------

    def _waypoint(self, ctx: Context, scoped: ScopedService) -> Iterator[Diagnostic]:
        field = f"metadata.labels[{keys.USE_WAYPOINT}]"
        if self._summaries.ownership.has_foreign_waypoint(ctx, scoped.info):
            yield ReachProblem.ForeignWaypoint(scoped.info.where, field, scoped.waypoint)
        elif self._summaries.is_waypoint_down(ctx, scoped.info):
            yield ReachProblem.WaypointDown(scoped.info.where, field, scoped.waypoint)

    def _outsiders(self, ctx: Context, key: str, scoped: ScopedService) -> Iterator[Diagnostic]:
        owners = ctx.find(self._endpoints.owners, scoped.info.key)
        for why in Outsider:
            names = [owner.name for owner in owners if owner.why is why]
            if names and (why is not Outsider.SIDECAR or ctx.get(self._summaries.bridges, key) is None):
                yield self._outsider(ctx, scoped, why, some(names))

    def _outsider(self, ctx: Context, scoped: ScopedService, why: Outsider, names: str) -> Diagnostic:
        if why is Outsider.POD:
            return self._outside_ambient(ctx, scoped.info, names)
        if why in {Outsider.FOREIGN, Outsider.NOT_ALLOWED}:
            problem = (
                ReachProblem.ForeignAddress if why is Outsider.FOREIGN else ReachProblem.AddressNotAllowed
            )
            return problem(*_at_selector(scoped.info), names, scoped.info.object.namespace)
        fix = f"put a waypoint in front of the {scoped.info.source} ({keys.USE_WAYPOINT})"
        if self._lacks_istiod:
            fix = f"run an istiod, with peerd in mode addon, and {fix}"
        if why is Outsider.MACHINE:
            fix = f"connect them with `peerd machine`, or {fix}"
        if why is not Outsider.SIDECAR:
            return _WITHOUT_ZTUNNEL[why](*_at_selector(scoped.info), names, fix)
        lost = "callers in other networks do not reach them"
        has_port = self._summaries.has_sidecar_port(ctx, scoped)
        port = ctx.get(self._sidecar_port, ONLY)
        is_restricted = not has_port and bool(port)
        if has_port:
            lost = "only sidecars and ingress gateways reach them from other networks"
        elif is_restricted:
            lost += ", because the gateway's port for sidecars cannot enforce export-to or importers"
        service = ctx.get(self._services, str(scoped.info.object))
        if service is not None and not keys.BRIDGE.text(service.metadata) and not is_restricted:
            fix += f", or list the callers in the annotation {keys.BRIDGE}"
        kinds = ctx.find(self._endpoints.kinds, scoped.info.key)
        if any(kind.is_machine and kind.has_sidecar for kind in kinds):
            fix += f". If a machine runs a ztunnel, annotate its WorkloadEntry {keys.REDIRECTION}=enabled"
        return ReachProblem.Sidecars(*_at_selector(scoped.info), names, lost, fix)

    def _outside_ambient(self, ctx: Context, info: ServiceInfo, names: str) -> Diagnostic:
        modes = {each.dataplane_mode for each in ctx.find(self._endpoints.templates, info.key)}
        if others := sorted(modes - {"", "ambient"}):
            return ReachProblem.PodsOptedOut(*_at_selector(info), names, others[0])
        is_ambient = self._mesh.labels_of(ctx, info.object.namespace).get(keys.DATAPLANE_MODE) == "ambient"
        if is_ambient or modes == {"ambient"}:
            return ReachProblem.PodsNotCaptured(*_at_selector(info), names)
        return ReachProblem.NamespaceOutsideMesh(*_at_selector(info), names)


def _problems(_ctx: Context, _key: str, obstacles: Sequence[Diagnostic]) -> dict[str, Diagnostic]:
    """Return the obstacles that count as problems.

    A Service without Pods is the usual way to call a name of other clusters, and no problem.
    """
    return {str(each) + each.manifest: each for each in obstacles if each.severity is not Level.INFO}


def _at_selector(info: ServiceInfo) -> tuple[str, str]:
    if info.source == SERVICE:
        return info.where, "spec.selector"
    return info.where, "spec.workloadSelector" if info.selector else "spec.endpoints"


def _targets(scoped: ScopedService) -> list[tuple[int, int | str]]:
    """Return each exported port with its `targetPort`."""
    info = scoped.info
    exported = {port.number for port in scoped.definition.ports} if scoped.definition else set()
    targets: dict[int, int | str] = {
        port.service_port: name or port.target_port
        for port, (_, name) in zip(info.service.ports, info.port_names, strict=True)
    }
    return [(number, target) for number, target in targets.items() if number in exported]
