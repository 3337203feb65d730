"""Finds the Services whose open connections lead to a Pod that should get no more requests (`--mode=addon`).

A connection of a peer's Envoy stays with its gateway replica and its Pod. A Pod that terminates ends it with
GOAWAY or `Connection: close`. A Pod that leaves its Service and lives on does not, and a gateway cannot. So
these connections must be renewed (peerd/peering/core/connection_renewals.py).
"""

from collections.abc import Iterable, Iterator

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Context, Engine
from peerd.model.address import Workload, WorkloadStatus
from peerd.model.federation import FederatedService
from peerd.model.pod_groups import contradicts
from peerd.model.record import Record


class _Backends(Record, frozen=True):
    """Where our gateways lead the tunnels for one exported Service."""

    services: tuple[str, ...]  # the Service itself, and those of its waypoints
    uids: tuple[str, ...]  # of their ready workloads
    groups: dict[str, str]  # the selector of each one's group, by uid


class Departures:
    """Compares the ready Pods of each exported HTTP Service with those of the last commit."""

    def __init__(self, engine: Engine, given: GivenWorkloads, summaries: Summaries) -> None:
        self._pods, self._scoped, self._summaries = given.inputs.pods, given.global_services.scoped, summaries
        services = engine.derive(
            "Services behind exports", summaries.table, self._services, joined=(self._scoped,)
        )
        wanted = engine.distinct("Services behind any export", (services,), lambda keys: keys)
        self._ready = engine.index_parts(
            "ready workloads behind exports", given.workloads, _if_ready, _uid_by_service, wanted=wanted
        )
        self._changes = engine.output(engine.derive("backends of exports", services, self._backends))
        self._last: dict[str, _Backends] = {}

    def take(self) -> Iterator[str]:
        """Yield each export that needs new connections since the last call."""
        for name, backends in self._changes.take():
            before = self._last.pop(name, None)
            if backends is not None:
                self._last[name] = backends
                if before is not None and self._leaves_connections(before, backends):
                    yield name

    def _leaves_connections(self, before: _Backends, after: _Backends) -> bool:
        """Return whether the waypoint has changed, or a running workload has left its Service or group."""
        moves = {(group, after.groups.get(uid, group)) for uid, group in before.groups.items()}
        if any(contradicts(*move) for move in moves):
            return True
        return before.services != after.services or any(map(self._lives_on, {*before.uids} - {*after.uids}))

    def _lives_on(self, uid: str) -> bool:
        """Return whether a workload may go on answering. If it is not a Pod, assume that it does."""
        pod = self._pods.values.get(uid)
        return "//Pod/" not in uid if pod is None else not pod.terminating

    def _services(self, ctx: Context, _key: str, export: FederatedService) -> tuple[str, ...] | None:
        scoped = ctx.same(self._scoped)
        if scoped is None or not export.may_serve_http:
            return None
        return scoped.info.key, *self._summaries.services_of_waypoints(ctx, scoped.info)

    def _backends(self, ctx: Context, name: str, services: tuple[str, ...]) -> _Backends:
        uids = tuple(uid for key in services for uid in ctx.find(self._ready, key))
        return _Backends(services, uids, self._summaries.groups.by_workload(ctx, name))


def _if_ready(_uid: str, workload: Workload) -> Iterable[str]:
    return [entry.service for entry in workload.services] if workload.status is WorkloadStatus.HEALTHY else ()


def _uid_by_service(workload: Workload) -> dict[str, str]:
    return {entry.service: workload.uid for entry in workload.services}
