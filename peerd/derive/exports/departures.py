"""Finds the Services whose open connections lead to a Pod that should get no more requests.

A connection of a peer's Envoy stays with its gateway replica and its Pod. A Pod that terminates ends it with
GOAWAY or `Connection: close`. A Pod that leaves its Service and lives on does not, and a gateway cannot. Nor
may a Pod with a `preStop` hook, which expects its callers to leave before the hook ends. So these connections
must be replaced (peerd/peering/core/reconnects.py).

A waypoint's replica that fails its readiness probe may just be busy, and it stands before many Services.
New connections would only add to its load, so it is reported apart (peerd/peering/core/dead_connections.py).
"""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.address import Workload, WorkloadStatus
from peerd.model.federation import ENVOYS_CAPABILITY, FederatedService, PeerView
from peerd.model.pod_groups import contradicts
from peerd.model.record import Record


class _Backends(Record, frozen=True):
    """Where our gateways lead the tunnels for one exported Service."""

    services: tuple[str, ...]  # the Service itself, and those of its waypoints
    uids: tuple[str, ...]  # of the Service's ready workloads
    waypoint_uids: tuple[str, ...]
    groups: dict[str, str]  # the selector of each one's group, by uid


class Departures:
    """Compares the ready Pods of each exported HTTP Service with those of the last commit."""

    def __init__(self, engine: Engine, given: GivenWorkloads, summaries: Summaries) -> None:
        self._pods, self._scoped, self._summaries = given.inputs.pods, given.global_services.scoped, summaries
        exports: Collection[str, FederatedService] = summaries.table
        if not given.settings.mode.has_istiod:  # thousands of peers without Envoys would be told for nothing
            callers = engine.filter("peers with Envoys", (given.inputs.views,), _has_envoys)
            exports = engine.while_any(callers, exports)
        services = engine.derive("Services behind exports", exports, self._services, joined=(self._scoped,))
        wanted = engine.distinct("Services behind any export", (services,), lambda keys: keys)
        self._ready = engine.index_parts(
            "ready workloads behind exports", given.workloads, _if_ready, _uid_by_service, wanted=wanted
        )
        self._changes = engine.output(engine.derive("backends of exports", services, self._backends))
        self._last: dict[str, _Backends] = {}

    def take(self) -> tuple[list[str], list[tuple[str, int]], list[tuple[tuple[str, str], bool]]]:
        """Return a commit's `reconnects`, `stopping` and `busy_waypoints` since the last call."""
        reconnects: list[str] = []
        stopping: list[tuple[str, int]] = []
        busy: list[tuple[tuple[str, str], bool]] = []
        for name, after in self._changes.take():
            before = self._last.pop(name, None)
            if after is not None:
                self._last[name] = after
            if before is None or after is None:
                continue
            pods = (self._pods.values.get(uid) for uid in {*before.uids} - {*after.uids})
            if sleeps := [pod.stop_seconds for pod in pods if pod and pod.stop_seconds]:
                stopping.append((name, min(sleeps)))
            elif self._leaves_connections(before, after):
                reconnects.append(name)
            left = (uid for uid in before.waypoint_uids if uid not in after.waypoint_uids)
            busy += [((name, uid), True) for uid in left if self._is_busy(uid)]
            busy += [((name, uid), False) for uid in after.waypoint_uids if uid not in before.waypoint_uids]
        return reconnects, stopping, busy

    def _leaves_connections(self, before: _Backends, after: _Backends) -> bool:
        """Return whether the waypoint has changed, or a running workload has left its Service or group."""
        moves = {(group, after.groups.get(uid, group)) for uid, group in before.groups.items()}
        if any(contradicts(*move) for move in moves):
            return True
        left = {*before.uids} - {*after.uids}
        left |= {uid for uid in {*before.waypoint_uids} - {*after.waypoint_uids} if not self._is_busy(uid)}
        return before.services != after.services or any(map(self._lives_on, left))

    def _is_busy(self, uid: str) -> bool:
        pod = self._pods.values.get(uid)
        return pod is not None and pod.fails_probe and not pod.terminating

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
        of_waypoints = tuple(uid for key in services[1:] for uid in ctx.find(self._ready, key))
        groups = self._summaries.groups.by_workload(ctx, name)
        return _Backends(services, ctx.find(self._ready, services[0]), of_waypoints, groups)


def _has_envoys(view: PeerView) -> bool:
    return view.info is not None and ENVOYS_CAPABILITY in view.info.capabilities


def _if_ready(_uid: str, workload: Workload) -> Iterable[str]:
    is_ready = workload.status is WorkloadStatus.HEALTHY
    return [entry.service for entry in workload.services if entry.ports] if is_ready else ()


def _uid_by_service(workload: Workload) -> dict[str, str]:
    return {entry.service: workload.uid for entry in workload.services}
