"""Why other clusters cannot reach endpoints of an exported service, and what its owner can do about that."""

import shlex
from collections.abc import Callable, Iterator, Sequence

from peerd.derive import labels
from peerd.derive.exports.endpoint_kinds import EndpointKinds, Outsider
from peerd.derive.exports.refusals import Refusals
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY, Mesh, NamespaceFacts
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, warning
from peerd.model.bridge import BRIDGE
from peerd.model.diagnostic import Diagnostic
from peerd.model.obstacles import Cause, Obstacle
from peerd.model.printable import some

OF_OBSTACLE = "export"
"""The topic of the diagnostics that repeat an obstacle."""


def is_exported(scoped: ScopedService) -> bool:
    """The name of one cluster or Pod shares the obstacles of its whole service."""
    return scoped.definition is not None and not is_narrow(scoped.definition.name)


class Obstacles:
    """`table` has the obstacles of each service that has any, the worst first, under `<namespace>/<name>`.

    *scoped* has the exported services. *is_imported* says whether a peer has endpoints for a global name.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        namespaces: Collection[str, NamespaceFacts],
        scoped: Collection[str, ScopedService],
        summaries: Summaries,
        endpoints: EndpointKinds,
        refusals: Refusals,
        bridge_refusals: Collection[str, tuple[Obstacle, ...]],
        sidecar_port: Collection[str, int],
        is_imported: Callable[[Context, str], bool],
        waypoints_know_names: bool,
    ) -> None:
        self._mesh = mesh
        self._namespaces = namespaces
        self._scoped = scoped
        self._summaries = summaries
        self._endpoints = endpoints
        self._refusals = refusals
        self._bridge_refusals = bridge_refusals
        self._sidecar_port = sidecar_port
        self._is_imported = is_imported
        self._waypoints_know_names = waypoints_know_names
        # Only the rules in `_all` read numbers of endpoints, and so run whenever a Pod changes.
        self._lasting = engine.derive(
            "lasting obstacles", scoped, self._of_kinds, joined=(refusals.table, bridge_refusals)
        )
        self.table = engine.derive("obstacles", scoped, self._all, joined=(self._lasting,))
        self.diagnostics = (
            engine.derive_many("diagnostics of obstacles", self.table, self._diagnostics, joined=(scoped,)),
            engine.derive_many("undeclared target ports", scoped, self._undeclared_ports),
            *refusals.diagnostics,
        )

    def _all(self, ctx: Context, _key: str, scoped: ScopedService) -> tuple[Obstacle, ...] | None:
        if scoped.definition is None:
            return None
        lasting = ctx.same(self._lasting) or ()
        obstacles = [*self._waypoint(ctx, scoped), *lasting, *self._other_networks(ctx, scoped)]
        has_ports = all(each.cause is not Cause.NO_TARGET_PORT for each in lasting)
        if has_ports and not self._summaries.count_endpoints(ctx, scoped.info.key):
            obstacles.append(self._no_endpoint(ctx, scoped.info, scoped.definition.key))
        return tuple(sorted(obstacles, key=lambda each: list(Cause).index(each.cause))) or None

    def _of_kinds(self, ctx: Context, key: str, scoped: ScopedService) -> tuple[Obstacle, ...] | None:
        # A waypoint reaches endpoints without a ztunnel too.
        outsiders = () if waypoints_of(scoped.info) else self._outsiders(ctx, key, scoped)
        refusal = ctx.same(self._refusals.table)
        refused = filter(None, (refusal and refusal.obstacle, *(ctx.same(self._bridge_refusals) or ())))
        return (*self._missing_ports(ctx, scoped), *outsiders, *refused) or None

    def _diagnostics(self, ctx: Context, key: str, obstacles: Sequence[Obstacle]) -> dict[str, Diagnostic]:
        scoped = ctx.same(self._scoped)
        problems: dict[str, Diagnostic] = {}
        for number, each in enumerate(obstacles):
            # A Service without Pods is the usual way to call a name of other clusters.
            if scoped is not None and each.cause is not Cause.ONLY_ELSEWHERE:
                problem = warning(f"{scoped.info.source}/{key}", each.field, each.message, each.fix)
                problems |= keyed((problem,), f"{OF_OBSTACLE} {number}")
        return problems

    # -- endpoints and their ports -----------------------------------------------------------------------

    def _no_endpoint(self, ctx: Context, info: ServiceInfo, name: str) -> Obstacle:
        field, selector = _selector_field(info), ",".join(f"{key}={value}" for key, value in info.selector)
        if ctx.find(self._endpoints.templates, info.key):
            options = shlex.join(("--namespace", info.object.namespace, "--selector", selector))
            fix = f"see `kubectl describe pods {options}`"
            return Obstacle(Cause.NOT_READY, field, "none of its Pods is ready", fix)
        if selector:
            text, fix = f"no running Pod matches the selector {selector}", "correct it, or start Pods"
        elif info.source == SERVICE:
            text = "it has no selector, and no EndpointSlice has a ready endpoint with one of its ports"
            fix = "add a selector, or such an EndpointSlice"
        else:
            text, fix = "it has no endpoints", "list endpoints, or add a workloadSelector"
        if self._is_imported(ctx, name):
            fix = f"if this cluster should serve it too: {fix}"
            return Obstacle(Cause.ONLY_ELSEWHERE, field, f"{text}, so only other clusters serve it", fix)
        return Obstacle(Cause.NO_ENDPOINTS, field, text, fix)

    def _missing_ports(self, ctx: Context, scoped: ScopedService) -> Iterator[Obstacle]:
        """Kubernetes, too, leaves out a Pod that lacks a named port. It is a mistake if all Pods lack it."""
        kinds = ctx.find(self._endpoints.kinds, scoped.info.key)
        present = {port.service_port for kind in kinds for port in kind.entry.ports}
        for number, target in _targets(scoped) if kinds else ():
            if isinstance(target, str) and number not in present:
                text = f"port {number} has the targetPort {target!r}, but no Pod has a TCP port of that name"
                fix = "give the container's port that name, or write its number as targetPort"
                yield Obstacle(Cause.NO_TARGET_PORT, "spec.ports", text, fix)

    def _undeclared_ports(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """This is only a warning, because a program may listen on a port that its container does not list."""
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
        text = f"no Pod lists the targetPort {some(missing)}; they list {some([*map(str, declared)])}"
        fix = "correct targetPort, or, if the program listens there, add the port to its container"
        return keyed((warning(f"{SERVICE}/{key}", "spec.ports", text, fix),), "ports")

    def _other_networks(self, ctx: Context, scoped: ScopedService) -> Iterator[Obstacle]:
        own = self._mesh.of(ctx).network
        if networks := sorted({each.network for each in self._summaries.capacity(ctx, scoped)} - {own}):
            text = f"its endpoints in network {some(networks)} are not offered to other clusters"
            fix = "if this cluster's gateway can reach them, remove their field `network`"
            yield Obstacle(Cause.OTHER_NETWORK, _selector_field(scoped.info), text, fix)

    # -- the way into the mesh ---------------------------------------------------------------------------

    def _waypoint(self, ctx: Context, scoped: ScopedService) -> Iterator[Obstacle]:
        field = f"metadata.labels[{labels.USE_WAYPOINT}]"
        if waypoints_of(scoped.info) and not self._waypoints_know_names:
            text = f"other clusters cannot reach it: waypoint {scoped.waypoint} accepts calls by address only"
            yield Obstacle(Cause.WAYPOINT, field, text, "run peerd with --mode=split, or remove the label")
        elif self._summaries.is_waypoint_down(ctx, scoped.info):
            text = f"its waypoint {scoped.waypoint} has no healthy Pod: other clusters cannot reach it"
            yield Obstacle(Cause.WAYPOINT, field, text, "repair the waypoint, or remove the label")

    def _outsiders(self, ctx: Context, key: str, scoped: ScopedService) -> Iterator[Obstacle]:
        owners = ctx.find(self._endpoints.owners, scoped.info.key)
        for why in Outsider:
            names = [owner.name for owner in owners if owner.why is why]
            if names and (why is not Outsider.SIDECAR or ctx.get(self._summaries.bridges, key) is None):
                text, fix = self._advice(ctx, scoped, why, some(names))
                cause = Cause.SIDECARS if why is Outsider.SIDECAR else Cause.OUTSIDE_MESH
                yield Obstacle(cause, _selector_field(scoped.info), text, fix)

    def _advice(self, ctx: Context, scoped: ScopedService, why: Outsider, names: str) -> tuple[str, str]:
        lost = "other clusters do not reach them"
        waypoint = f"put a waypoint in front of the {scoped.info.source} ({labels.USE_WAYPOINT})"
        if not self._waypoints_know_names:
            waypoint = f"run peerd with --mode=split and {waypoint}"
        match why:
            case Outsider.POD:
                return f"Pods of {names} are outside ambient: {lost}", self._how_to_join(ctx, scoped.info)
            case Outsider.SIDECAR:
                lost = "callers in other networks do not reach them"
                if self._summaries.has_sidecar_port(ctx, scoped):
                    lost = "only sidecars and ingress gateways reach them from other networks"
                elif ctx.get(self._sidecar_port, ONLY):
                    lost += ", because the gateway's port for sidecars cannot enforce export-to"
                fix = f"use ambient, or {waypoint}, or list the callers in the annotation {BRIDGE}"
                return f"Pods of {names} have a sidecar: {lost}", fix
            case Outsider.HOST_NETWORK:
                text = f"Pods of {names} use the host's network, so they cannot be in the mesh: {lost}"
                return text, f"run them without hostNetwork, or {waypoint}"
            case Outsider.MACHINE:
                text = f"the machines behind WorkloadEntry {names} run no ztunnel: {lost}"
                return text, f"connect them with `peerd machine`, or {waypoint}"
            case Outsider.ADDRESS:
                return f"the addresses in {names} have no ztunnel: {lost}", waypoint

    def _how_to_join(self, ctx: Context, info: ServiceInfo) -> str:
        modes = {each.dataplane_mode for each in ctx.find(self._endpoints.templates, info.key)}
        if others := sorted(modes - {"", "ambient"}):
            return f"remove their label {labels.DATAPLANE_MODE}={others[0]}, or set it to ambient"
        namespace = ctx.get(self._namespaces, info.object.namespace)
        is_ambient = namespace is not None and namespace.labels.get(labels.DATAPLANE_MODE) == "ambient"
        if is_ambient or modes == {"ambient"}:
            return "they are labelled for the mesh, so see why istio-cni on their nodes has not added them"
        return f"label the namespace {labels.DATAPLANE_MODE}=ambient"


def _selector_field(info: ServiceInfo) -> str:
    if info.source == SERVICE:
        return "spec.selector"
    return "spec.workloadSelector" if info.selector else "spec.endpoints"


def _targets(scoped: ScopedService) -> list[tuple[int, int | str]]:
    """Return each exported port with its `targetPort`."""
    info = scoped.info
    exported = {port.number for port in scoped.definition.ports} if scoped.definition else set()
    targets: dict[int, int | str] = {
        port.service_port: name or port.target_port
        for port, (_, name) in zip(info.service.ports, info.port_names, strict=True)
    }
    return [(number, target) for number, target in targets.items() if number in exported]
