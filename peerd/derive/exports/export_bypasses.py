"""Warns if a cluster that a service is not exported to can still reach its Pods.

The gateway cannot read the inner tunnel. A ztunnel accepts any port of its Pod in that tunnel, and a waypoint
accepts any service or Pod that it serves. So whoever may call one export can reach all that lies behind it.

The wider export is not withdrawn: it may belong to another tenant. The search starts from the restricted
service, so other services cause no work.
"""

from collections.abc import Iterable

from peerd.derive.combined.given_names import GivenNames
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


class ExportBypasses:
    """Looks at the workloads to which *gateway* may forward the calls of each service."""

    def __init__(
        self, engine: Engine, given: GivenNames, summaries: Summaries, gateway: GatewayConfig
    ) -> None:
        self._audiences = summaries.audiences
        self._hostnames = given.hostnames
        self._summaries = summaries
        self._members = gateway.members
        self._exports = engine.index("exports by name and waypoint", given.global_services.scoped, _entrances)
        self.diagnostics = engine.derive_many(
            "ways round export-to", summaries.audiences.restricted, self._check
        )

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        audience = self._audiences.of(ctx, scoped)
        if audience is None or scoped.definition is None:
            return {}
        pods = tuple(self._members(ctx, scoped.definition.key))
        waypoints = self._waypoints(ctx, scoped, pods)
        waypoint_pods = [
            pod
            for waypoint in waypoints
            for service in self._summaries.waypoint_services(ctx, waypoint)
            for pod in self._members(ctx, service)
        ]
        entrances: dict[str, Iterable[object]] = {
            "Pods": _services(pods),
            "waypoint": (*(each.destination for each in waypoints), *_services(waypoint_pods)),
        }
        where = f"{scoped.info.source}/{key}"
        problems: dict[str, Diagnostic] = {}
        for shared, keys in entrances.items():
            exports = (export for each in keys for export in ctx.find(self._exports, each))
            if wider := {str(each.info.object) for each in exports if self._is_wider(ctx, each, audience)}:
                problem = ExportProblem.ExportToBypassed(where, EXPORT_TO.field, some_of(wider), shared)
                problems |= keyed([problem], shared)
        return problems

    def _waypoints(
        self, ctx: Context, scoped: ScopedService, pods: tuple[Workload, ...]
    ) -> tuple[GatewayAddress, ...]:
        """Return the waypoints of the service, of its Pods, and of the Pods' other services."""
        infos = (scoped.info, *(ctx.get(self._hostnames.table, service) for service in _services(pods)))
        of_services = [waypoint for info in infos if info is not None for waypoint in waypoints_of(info)]
        of_pods = [pod.waypoint for pod in pods if pod.waypoint is not None]
        return tuple(dict.fromkeys((*of_services, *of_pods)))

    def _is_wider(self, ctx: Context, export: ScopedService, than: Audience) -> bool:
        audience = self._audiences.of(ctx, export) or ctx.get(self._audiences.importers, ONLY)
        return audience is None or not set(audience.clusters) <= set(than.clusters)


def _entrances(_key: str, scoped: ScopedService) -> Iterable[object]:
    if scoped.definition is None:
        return ()
    return dict.fromkeys((scoped.definition.key, *(each.destination for each in waypoints_of(scoped.info))))


def _services(workloads: Iterable[Workload]) -> Iterable[str]:
    return dict.fromkeys(entry.service for workload in workloads for entry in workload.services)
