"""Lets a request that has passed a peer's waypoint go straight to our Pods (`--mode=addon`).

istiod sends each call to the caller's own waypoint first. Behind that, ours would run routes again and take
that waypoint for the caller. Istio's gateway therefore lets every waypoint pass. Ours lets a peer's pass only
if it has the policies and the identity of our own.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.gateways.gateway_endpoints import Member, places
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.derive.workloads.endpoints import takes_names
from peerd.model.address import Workload, WorkloadStatus
from peerd.model.audience import Audience
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import PAST_WAYPOINT, GatewayCluster, GatewayEndpoints
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record


class _Passage(Record, frozen=True):
    clusters: dict[str, GatewayCluster]
    endpoints: dict[str, GatewayEndpoints]
    problems: dict[str, Diagnostic]


class PastWaypoints:
    """Envoy clusters and endpoints, by name, for the services that have a waypoint here and in a peer."""

    def __init__(self, engine: Engine, given: GivenWorkloads, exports: Summaries) -> None:
        self._mesh = given.mesh
        self._names = names = given.global_services
        self._exports = exports
        self._imports = engine.index("imports behind a waypoint", names.imports, _if_behind_waypoint)
        guarded = engine.derive_many("services with two waypoints", self._imports, self._own)
        self._pods = engine.index_of("Pods behind two waypoints", given.workloads, _names_of, wanted=guarded)
        table = engine.derive("ways past waypoints", guarded, self._passage)
        self.clusters = engine.derive_many("clusters past waypoints", table, lambda _c, _k, way: way.clusters)
        self.endpoints = engine.derive_many("Pods past waypoints", table, lambda _c, _k, way: way.endpoints)
        self.diagnostics = engine.derive_many("waypoints in series", table, lambda _c, _k, way: way.problems)

    def _own(self, ctx: Context, service: str, _imports: object) -> dict[str, ScopedService]:
        scoped = ctx.get(self._names.scoped, service)
        return {scoped.info.key: scoped} if scoped is not None and scoped.waypoint else {}

    def _passage(self, ctx: Context, key: str, scoped: ScopedService) -> _Passage | None:
        export = ctx.get(self._exports.table, str(scoped.info.object))
        if export is None:
            return None
        imports = [
            each
            for each in ctx.find(self._imports, export.resource_name)
            if export.audience is None or each.origin.cluster in export.audience.names
        ]
        waypoints = self._exports.waypoint_identities(ctx, scoped.info)
        own = ctx.get(self._names.protections.table, key)
        alike = {
            each.origin.cluster
            for each in imports
            if each.service.protection.waypoint_digest == (0 if own is None else own.digest)
            and (not waypoints or not waypoints.isdisjoint(each.service.identities))
        }
        served = [
            (pod, each) for pod in ctx.find(self._pods, key) for each in pod.services if each.service == key
        ]
        network = self._mesh.of(ctx).network
        if not all(
            pod.addresses and pod.network == network and takes_names(pod, each) for pod, each in served
        ):
            alike.clear()  # only our waypoint reaches all endpoints
        audience = Audience(self._exports.audiences.among(ctx, alike).clusters)
        way = _Passage({}, {}, {})
        if others := tuple(sorted({each.origin.cluster for each in imports}.difference(audience.names))):
            kind = (
                AddonProblem.WaypointTakenForCaller
                if own and own.names_callers
                else AddonProblem.WaypointsInSeries
            )
            problem = kind(scoped.info.where, ATTACHED_FIELD, some_of(others))
            way.problems.update(keyed([replace(problem, clusters=others)]))
        for port in export.ports:
            name = f"{PAST_WAYPOINT}{export.resource_name}:{port.number}"
            pods = (
                pod for pod, each in served if alike and port.number in (p.service_port for p in each.ports)
            )
            members = places([Member.of(pod, export.ip_family) for pod in pods])
            way.endpoints[name] = GatewayEndpoints(name, members, hosts=export.open_hosts())
            for host in export.open_hosts():
                authority = f"{PAST_WAYPOINT}{host}:{port.number}"
                way.clusters[authority] = GatewayCluster(
                    authority, name, audience, waypoints=tuple(sorted(waypoints))
                )
        return way


def _if_behind_waypoint(key: tuple[str, str], imported: Import) -> Iterable[str]:
    return (key[1],) if imported.service.waypoint and imported.origin.same_names else ()


def _names_of(_uid: str, workload: Workload) -> Iterable[str]:
    is_ready = workload.status is WorkloadStatus.HEALTHY and workload.capacity != 0
    return [each.service for each in workload.services] if is_ready else ()
