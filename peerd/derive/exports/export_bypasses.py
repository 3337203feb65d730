"""Warns if a cluster that a service is not exported to can still reach its Pods.

The gateway cannot read the inner tunnel. A ztunnel accepts any port of its Pod in that tunnel, and a waypoint
accepts any service or Pod that it serves. So whoever may call one export can reach all that lies behind it.

The wider export is not withdrawn: it may belong to another tenant. The search starts from the restricted
service, so other services cause no work.
"""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.gateways.gateway_config import GatewayConfig
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.address import GatewayAddress, Workload
from peerd.model.audience import Audience
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import EXPORT_TO
from peerd.model.problems.exports import ExportProblem

# What decides the ways round a restriction: the uids of a service's Pods, its waypoints and its audience.
_Restricted = tuple[tuple[str, ...], tuple[GatewayAddress, ...], Audience]


class ExportBypasses:
    """Looks at the workloads to which *gateway* may forward the calls of each service."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, summaries: Summaries, gateway: GatewayConfig
    ) -> None:
        self._audiences = summaries.audiences
        self._hostnames = given.hostnames
        self._names = given.global_services
        self._uids = gateway.uids
        self._workloads = given.workloads
        self._exports = engine.index("exports by name and waypoint", given.global_services.scoped, _ways_in)
        # Many services may share their Pods or their waypoint, and then share these answers.
        self._wider = engine.memo("wider exports", self._wider_exports)
        self._bypasses = engine.memo("wider exports of Pods", self._find_bypasses)
        self.diagnostics = engine.derive_many(
            "ways round export-to", summaries.audiences.restricted, self._check
        )

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        audience = self._audiences.of(ctx, scoped)
        if audience is None or scoped.definition is None:
            return {}
        restricted = self._uids(ctx, scoped.definition.key), waypoints_of(scoped.info), audience
        where = f"{scoped.info.source}/{key}"
        problems: dict[str, Diagnostic] = {}
        for shared, wider in ctx.ask(self._bypasses, restricted).items():
            if wider:
                problem = ExportProblem.ExportToBypassed(where, EXPORT_TO.field, wider, shared)
                problems |= keyed([problem], shared)
        return problems

    def _find_bypasses(self, ctx: Context, restricted: _Restricted) -> dict[str, str]:
        """Name the wider exports that share a service's Pods, and those that share its waypoint."""
        uids, own_waypoints, audience = restricted
        pods = self._pods(ctx, uids)
        services = _services(pods)
        of_pods = (pod.waypoint for pod in pods if pod.waypoint is not None)
        waypoints = dict.fromkeys((*own_waypoints, *self._waypoints_of(ctx, services), *of_pods))
        waypoint_pods = [
            pod
            for waypoint in waypoints
            for service in self._names.waypoint_services(ctx, waypoint)
            for pod in self._pods(ctx, self._uids(ctx, service))
        ]
        ways_in: dict[str, tuple[object, ...]] = {
            "Pods": services,
            "waypoint": (*(each.destination for each in waypoints), *_services(waypoint_pods)),
        }
        return {shared: ctx.ask(self._wider, (keys, audience)) for shared, keys in ways_in.items()}

    def _pods(self, ctx: Context, uids: Iterable[str]) -> list[Workload]:
        return [pod for uid in uids for table in self._workloads if (pod := ctx.get(table, uid))]

    def _waypoints_of(self, ctx: Context, services: tuple[str, ...]) -> tuple[GatewayAddress, ...]:
        infos = filter(None, (ctx.get(self._hostnames.table, service) for service in services))
        return tuple(dict.fromkeys(waypoint for info in infos for waypoint in waypoints_of(info)))

    def _wider_exports(self, ctx: Context, question: tuple[tuple[object, ...], Audience]) -> str:
        """Name the exports behind *ways_in* that reach more clusters than an audience."""
        ways_in, audience = question
        exports = (export for way_in in ways_in for export in ctx.find(self._exports, way_in))
        wider = {str(export.info.object) for export in exports if self._is_wider(ctx, export, audience)}
        return some_of(wider) if wider else ""

    def _is_wider(self, ctx: Context, export: ScopedService, than: Audience) -> bool:
        audience = self._audiences.of(ctx, export) or ctx.get(self._audiences.importers, ONLY)
        return audience is None or not set(audience.clusters) <= set(than.clusters)


def _ways_in(_key: str, scoped: ScopedService) -> Iterable[object]:
    if scoped.definition is None:
        return ()
    return dict.fromkeys((scoped.definition.key, *(each.destination for each in waypoints_of(scoped.info))))


def _services(workloads: Iterable[Workload]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(entry.service for workload in workloads for entry in workload.services))
