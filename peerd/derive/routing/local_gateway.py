"""Decides whether ztunnels may call the local Pods of a mixed name through our own east-west gateway.

A ztunnel sends all calls of a hostname over its detour, or none, and a detour leads only to gateways. So the
local Pods get their share through ours. The caller's mutual TLS still ends at the Pod, but the connection
comes from the gateway's address. If that would matter to a policy, or the gateway fails, the name loses its
detour, and ztunnels call only the local Pods again. The gateway itself enforces the callers' egress policies.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.refusals import policy_names
from peerd.derive.gateways.gateway_config import is_own
from peerd.derive.hop.replicas import as_network_gateway, gateway_if_ready, host_for_ztunnels, probed_health
from peerd.derive.imports.entrances import hbone_port
from peerd.derive.imports.health import address_text
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.policy.admission import reads_addresses
from peerd.derive.problems import some_of
from peerd.derive.routing.gateway_egress import OWN_CA, GatewayEgress
from peerd.derive.routing.gateway_policies import network_obstacles
from peerd.derive.routing.mixed_names import MixingObstacle, MixingRequest
from peerd.derive.routing.tables import RoutingTables
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import parse_ip
from peerd.model.federation import NetworkGateway, count_healthy
from peerd.model.generated import DetourGateway
from peerd.model.kube.meta import oldest_first
from peerd.model.record import Record
from peerd.model.routing import Health

_CHECK = "let an operator run peerd check"


class _Backends(Record, frozen=True):
    """The cluster IP of our gateway, and its ready Pods."""

    service: NetworkGateway
    replicas: tuple[NetworkGateway, ...]


class LocalGateway:
    """Finds and probes our gateway, and judges the way through it for each mixed name.

    Under `ONLY`, `address` has its Service, with the `value` that ztunnels get. `probed` has its cluster IP
    and its Pods in the form of `Commit.paths`. Both exist before a name is mixed, so that its first call
    finds a tested way. `obstacles` is by `<namespace>/<host>`.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: RoutingTables,
        detours: Collection[str, DetourGateway],
    ) -> None:
        self._given, self._exports = given, tables.exports
        asked = engine.derive("detours that a Service asks for", detours, self._if_asked_for)
        is_needed = engine.distinct("whether a name may need our gateway", (asked,), lambda _: [ONLY])
        self._pods = engine.index("ready replicas of Gateways", given.inputs.pods, gateway_if_ready)
        self._backends = engine.derive("addresses of our gateway", is_needed, self._find_backends)
        self.address = engine.derive("Service of our gateway", self._backends, self._for_ztunnels)
        self.probed = engine.derive_many("probed addresses of our gateway", self._backends, _probe_targets)
        self._fault = engine.memo("fault of our gateway", self._find_fault)
        self._ends, self.egress = tables.ends, GatewayEgress(engine, given, tables)
        self.obstacles = engine.derive("obstacles to our gateway", tables.mixed.table, self._obstacle)
        self.diagnostics = self.egress.diagnostics(engine, self.obstacles)

    def _if_asked_for(self, ctx: Context, key: str, _detour: DetourGateway) -> bool | None:
        """Return True if a local Service has asked for the global name *key*, or else None."""
        names = self._given.global_services
        name = ctx.get(names.names, key)
        return (name is not None and names.is_asked_for(ctx, f"{name.namespace}/{name.name}")) or None

    def _find_backends(self, ctx: Context, _key: str, _needed: object) -> _Backends | None:
        """Return the addresses of our oldest gateway with port 15008, which istiod assumes in a mirror."""
        given = self._given
        gateways = filter(is_own, ctx.find(given.info.gateways, ONLY))
        for gateway in sorted(gateways, key=lambda each: oldest_first(each.metadata.creation_timestamp)):
            service = ctx.get(given.inputs.services, str(gateway.key))
            if service is None or all(port.port != HBONE_PORT for port in service.spec.ports):
                continue
            if address := parse_ip(service.spec.cluster_ip):
                mesh, pods = given.mesh.of(ctx), ctx.find(self._pods, str(gateway.key))
                port = hbone_port(gateway) or HBONE_PORT
                return _Backends(
                    as_network_gateway(mesh, gateway, address, HBONE_PORT),
                    tuple(as_network_gateway(mesh, gateway, pod.addresses[0], port) for pod in pods),
                )
        return None

    def _for_ztunnels(self, ctx: Context, _key: str, backends: _Backends) -> NetworkGateway:
        """Return our gateway's Service with its hostname as the value."""
        service = backends.service
        return replace(service, value=host_for_ztunnels(ctx, self._given.mesh, service, service.gateway.name))

    def _find_fault(self, ctx: Context, _key: str) -> MixingObstacle | None:
        """Return why our gateway can carry no call now, or None. After a fault, it must be stable first.

        One silent Pod is enough, because ztunnels give it a share of the calls as long as it counts as ready.
        """
        backends = ctx.get(self._backends, ONLY)
        if backends is None:
            return MixingObstacle(f"no east-west gateway of peerd has a cluster IP with port {HBONE_PORT}")
        key = backends.service.gateway
        host = self._given.global_services.local_host(key.name, key.namespace)
        if not self._exports.count_endpoints(ctx, f"{key.namespace}/{host}"):
            return MixingObstacle(f"our gateway {key} has no ready Pod", _CHECK)
        probes = ctx.get(self._given.inputs.probes, str(key))
        for to in (backends.service, *backends.replicas):
            if probed_health(to, probes) is not Health.GOOD:
                return MixingObstacle(f"our gateway {key} has failed probes at {address_text(to)}", _CHECK)
        return None

    def _obstacle(self, ctx: Context, key: str, request: MixingRequest) -> MixingObstacle | None:
        """Return why ztunnels must call the local Pods of a mixed name directly, or None."""
        if not request.needs_gateway:
            return None
        return next(self._obstacles_of_service(ctx, key, request.service), None) or ctx.ask(self._fault, ONLY)

    def _obstacles_of_service(self, ctx: Context, key: str, info: ServiceInfo) -> Iterator[MixingObstacle]:
        """Yield each reason why a call through a working gateway would end otherwise than a direct one."""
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


def _probe_targets(
    _ctx: Context, _key: str, backends: _Backends
) -> dict[tuple[str, str, str], NetworkGateway]:
    """Return our gateway's addresses as probe targets, by the Gateway's namespace, name and address."""
    targets = backends.service, *backends.replicas
    return {(to.gateway.namespace, to.gateway.name, address_text(to)): to for to in targets}
