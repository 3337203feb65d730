"""Decides whether ztunnels may call the local Pods of a mixed name through our own east-west gateway.

A ztunnel sends all calls of a hostname over its synthetic waypoint, or none, and a synthetic waypoint leads
only to gateways. So the local Pods get their share through ours. The caller's mutual TLS still ends at the
Pod, but the connection comes from the gateway's address. If that would matter to a policy, or the gateway
fails, the name loses its synthetic waypoint, and ztunnels call only the local Pods again. The gateway itself
enforces the callers' egress policies.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.routing.gateway_egress import OWN_CA, GatewayEgress
from peerd.addon.routing.gateway_policies import network_obstacles
from peerd.addon.routing.mixed_names import MixingObstacle, MixingRequest
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.refusals import policy_names
from peerd.derive.gateways.gateway_config import is_own
from peerd.derive.gateways.own_gateway import ASK_OPERATOR, probe_targets
from peerd.derive.imports.gateway_addresses import hbone_port
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.policy.admission import reads_addresses
from peerd.derive.problems import keyed, some_of
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway, count_healthy
from peerd.model.generated import SyntheticWaypoint
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.addon import AddonProblem

_Path = tuple[NetworkGateway, ...]  # the cluster IP of our gateway, and then its ready Pods


class LocalGateway:
    """Judges the way through our gateway for each mixed name.

    Under `ONLY`, `address` has its Service, with the `value` that ztunnels get. `probed` has its cluster IP
    and its Pods in the form of `Commit.paths`. Both exist before a name is mixed, so that its first call
    finds a tested way. `obstacles` is by `<namespace>/<host>`.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        synthetic: Collection[str, SyntheticWaypoint],
    ) -> None:
        self._given, self._exports, self._own = given, tables.exports, given.own_gateway
        self._requests, self._plans = tables.mixed.table, tables.routing.plans
        asked = engine.derive("synthetic waypoints that a Service asks for", synthetic, self._if_asked_for)
        is_needed = engine.distinct("whether a name may need our gateway", (asked,), lambda _: [ONLY])
        path = engine.derive("addresses of our gateway", is_needed, self._find_path)
        self.address = engine.derive("Service of our gateway", path, self._for_ztunnels)
        self.probed = engine.derive_many("probes of our gateway", path, lambda _c, _k, to: probe_targets(*to))
        self._fault = engine.derive("fault of our gateway", path, lambda c, _k, to: self._own.fault(c, *to))
        self._ends, self.egress = tables.ends, GatewayEgress(engine, given, tables)
        self.obstacles = engine.derive("obstacles to our gateway", tables.mixed.table, self._obstacle)

    def diagnostics(
        self, engine: Engine, assignments: Collection[str, LoadAssignment]
    ) -> Iterator[Collection[str, Diagnostic]]:
        """Yield the tables of problems about calls that fail at our gateway."""

        def failures(ctx: Context, key: str, request: MixingRequest) -> dict[str, Diagnostic]:
            fault, obstacle = ctx.get(self._fault, ONLY), ctx.get(self.obstacles, key)
            if not (fault and fault.fails_calls and request.needs_gateway) or obstacle:
                return {}
            calls, host = ctx.get(assignments, key), key.partition("/")[2]
            if calls is None or not any(to.weight and not to.is_direct for to in calls.peers):
                return {}
            where = request.service.where, request.field
            return keyed([AddonProblem.GatewayReplicaFailsCalls(*where, host, fault.cause)], host)

        yield engine.derive_many("mixed names at a silent replica", self._requests, failures)
        yield self.egress.diagnostics(engine, self.obstacles)

    def _if_asked_for(self, ctx: Context, key: str, _waypoint: SyntheticWaypoint) -> bool | None:
        """Return True if a local Service has asked for the global name *key*, or else None."""
        names = self._given.global_services
        name = ctx.get(names.names, key)
        return (name is not None and names.is_asked_for(ctx, f"{name.namespace}/{name.name}")) or None

    def _find_path(self, ctx: Context, _key: str, _needed: object) -> _Path | None:
        """Return the addresses of our oldest gateway with port 15008, which istiod assumes in a mirror."""
        given = self._given
        gateways = filter(is_own, ctx.find(given.info.gateways, ONLY))
        for gateway in sorted(gateways, key=lambda each: oldest_first(each.metadata.creation_timestamp)):
            meta = gateway.metadata
            if service := self._own.service(ctx, gateway, meta.name):
                host = given.global_services.local_host(meta.name, meta.namespace)
                if not self._exports.count_endpoints(ctx, f"{meta.namespace}/{host}"):
                    return (service,)
                return service, *self._own.replicas(ctx, gateway, hbone_port(gateway) or HBONE_PORT)
        return None

    def _for_ztunnels(self, ctx: Context, _key: str, path: _Path) -> NetworkGateway:
        """Return our gateway's Service with its hostname as the value."""
        return replace(path[0], value=self._own.host_for_ztunnels(ctx, path[0], path[0].gateway.name))

    def _obstacle(self, ctx: Context, key: str, request: MixingRequest) -> MixingObstacle | None:
        """Return why ztunnels must call the local Pods of a mixed name directly, or None."""
        return next(self._obstacles(ctx, key, request.service), None) if request.needs_gateway else None

    def _obstacles(self, ctx: Context, key: str, info: ServiceInfo) -> Iterator[MixingObstacle]:
        """Yield each reason why a call through our gateway would end otherwise than a direct one."""
        given, exports = self._given, self._exports
        export = ctx.get(exports.table, str(info.object))
        if export is None or count_healthy(export.capacity) < exports.count_endpoints(ctx, info.key):
            yield MixingObstacle("our gateway reaches only Pods in ambient mode, and the Service has others")
            return
        if len(export.identities) > SELECTED_ACCOUNTS.value:
            yield MixingObstacle(f"its Pods have more than {SELECTED_ACCOUNTS.value} service accounts")
        audience = export.audience or ctx.get(exports.audiences.importers, ONLY)
        if audience is not None and not audience.own_issuer:
            yield MixingObstacle(
                "our gateway admits only chosen clusters, and cannot tell our callers from those of a peer",
                OWN_CA,
            )
        kinds = ctx.find(given.kinds.kinds, info.key)
        policies = (each for kind in kinds for each in given.policies.at(ctx, kind.namespace, kind.policies))
        if names := policy_names(filter(reads_addresses, policies)):
            yield MixingObstacle(
                f"AuthorizationPolicy {some_of(names)} would see our gateway's address, and not the caller's"
            )
        yield from network_obstacles(ctx, self._ends, info)
        yield from self.egress.obstacles(ctx, key, info)
        if ctx.get(self.address, ONLY) is None:
            yield MixingObstacle(f"no east-west gateway of peerd has a cluster IP with port {HBONE_PORT}")
        elif fault := ctx.get(self._fault, ONLY):
            plan = ctx.get(self._plans, key)
            if fault.is_down or not (plan and plan.relies_on_peers):
                yield MixingObstacle(fault.cause, ASK_OPERATOR)
