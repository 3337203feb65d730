"""The two ways over the bridge of each port of a Service, for our gateways (docs/optional/sidecars.md).

A way is a listener inside Envoy with one cluster behind it. It has its own Service and port, so the name that
a caller writes into its tunnel does not matter. Calls enter a way only while the Service has no ready Pod
that the caller can reach with its own identity.
"""

from collections.abc import Callable, Iterator

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.gateways.gateway_endpoints import Member, places
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.bridge import Bridge, Way
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import GatewayBridge, GatewayCluster, GatewayEndpoints, bridge_name

MembersByPort = Callable[[Context, FederatedService], dict[int, list[Member]]]


class BridgeRoutes:
    """`ways`, `clusters` and `endpoints` by their names. *members* finds the Pods at the end of each way."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        bridges: Collection[str, Bridge],
        exports: Collection[str, FederatedService],
        members: dict[Way, MembersByPort],
    ) -> None:
        self._mesh = given.mesh
        self._scoped = given.global_services.scoped
        self._bridges = bridges
        self._members = members
        bridged = engine.filter("exports with a bridge", (exports,), lambda service: bool(service.bridge))
        self.ways = engine.derive_many("ways over bridges", bridged, self._ways)
        self.clusters = engine.derive_many("gateway clusters of bridges", bridged, self._clusters)
        self.endpoints = engine.derive_many("gateway endpoints of bridges", bridged, self._endpoints)

    def _ways(self, ctx: Context, key: str, service: FederatedService) -> dict[str, GatewayBridge]:
        bridge, domain = ctx.get(self._bridges, key), self._mesh.of(ctx).identity_domain
        callers = () if bridge is None else bridge.callers
        ways = (
            GatewayBridge(way, service.main_host, port.number, domain, callers)
            for way in Way
            for port in service.ports
        )
        return {
            way.name: way for way in ways if callers and service.main_host not in service.protection.closed
        }

    def _clusters(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayCluster]:
        return {cluster.authority: cluster for way in Way for _, cluster in self._of(ctx, service, way)}

    def _endpoints(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayEndpoints]:
        endpoints = {}
        for way, find in self._members.items():
            members = find(ctx, service)
            for port, cluster in self._of(ctx, service, way):
                name = cluster.endpoints
                endpoints[name] = GatewayEndpoints(name, places(members.get(port, ())))
        return endpoints

    def _of(self, ctx: Context, service: FederatedService, way: Way) -> Iterator[tuple[int, GatewayCluster]]:
        """Only the Service's namespace, or its waypoint's, may answer.

        Otherwise an EndpointSlice could lead callers to the Pods of others, with the gateway's identity.
        """
        domain, scoped = self._mesh.of(ctx).identity_domain, ctx.get(self._scoped, service.resource_name)
        namespaces = [service.namespace] if scoped is None else answering_namespaces(scoped)
        callees = tuple(f"spiffe://{domain}/ns/{namespace}/sa/" for namespace in namespaces)
        for port in service.ports:
            name = bridge_name(way, service.main_host, port.number)
            # A changed Envoy cluster waits for its endpoints, so they are renamed together with it.
            endpoints = "/".join((name, domain, *namespaces))
            yield port.number, GatewayCluster(name, endpoints, way=way, callees=callees)


def answering_namespaces(scoped: ScopedService) -> list[str]:
    """Return the namespaces of a service's waypoints, or else the service's own."""
    return sorted({each.namespace for each in scoped.info.waypoints} or {scoped.info.object.namespace})
