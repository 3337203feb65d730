"""This cluster's description for its peers: PeerInfo (decisions D15, D17).

PeerInfo lists the addresses of our own east-west gateways. The lineage is added later, outside derivation,
because it does not come from any object that derivation reads.
"""

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.gateways.gateway_config import exposed_port
from peerd.derive.gateways.node_ports import NodePorts
from peerd.derive.imports.gateway_addresses import hbone_port, sidecar_port, status_addresses
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.changes import GatewayReading
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import (
    ENVOYS_CAPABILITY,
    SUSPECTS_CAPABILITY,
    UNREAD_CAPABILITY,
    DataPlaneAddress,
    PeerInfo,
)
from peerd.model.keys import DRAINING_WEIGHT, SERVICE_TYPE
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import Gateway, east_west_classes
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.links import LinkProblem

_CAPABILITIES = {
    GatewayReading.NO_PODS: (),
    GatewayReading.COMPLETE: (SUSPECTS_CAPABILITY,),
    GatewayReading.INCOMPLETE: (UNREAD_CAPABILITY,),
}


class OwnPeerInfo:
    """The PeerInfo of this cluster, under `ONLY`."""

    def __init__(self, engine: Engine, given: GivenNames, nodes: NodePorts) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._segments = given.segments
        self._reads_gateways = given.inputs.reads_gateways
        self._links = engine.aggregate("number of links", (given.peers.table,), lambda *_: [(ONLY, 1)])
        own = given.gateways.of_classes(engine, "east-west gateways", east_west_classes(given.settings.mode))
        self.gateways = engine.index("all east-west gateways", own, lambda _key, _gateway: (ONLY,))
        # Only the Services of gateways are indexed, so that other Services cause no work here.
        self._services = engine.index("services of gateways", given.inputs.services, _gateway_of)
        self._nodes = nodes
        self.draining = engine.derive("draining of this cluster", given.mesh.facts, self._draining)
        self.draining.common = True
        self.sidecar_port = engine.derive("port for sidecars", given.mesh.facts, self._sidecar_port)
        self.sidecar_port.common = True
        self.table = engine.derive("own peer info", given.mesh.facts, self._info)
        self.diagnostics = engine.derive_many(
            "own gateway diagnostics",
            own,
            lambda ctx, key, each: self._check_network(ctx, key, each) | self._check_port(ctx, key, each),
        )

    def _draining(self, ctx: Context, _key: str, _mesh: object) -> int:
        return max((DRAINING_WEIGHT.read(each.metadata) for each in ctx.find(self.gateways, ONLY)), default=0)

    def _sidecar_port(self, ctx: Context, _key: str, _mesh: object) -> int:
        """Return the external port through which other clusters reach our sidecars; 0 if there is none."""
        ports = (self._sidecar_port_of(ctx, gateway) for gateway in ctx.find(self.gateways, ONLY))
        return next(filter(None, ports), 0)

    def _sidecar_port_of(self, ctx: Context, gateway: Gateway) -> int:
        port = sidecar_port(gateway)
        if port and SERVICE_TYPE.read(gateway.metadata) == "NodePort":
            return self._node_ports(ctx, gateway).get(port, 0)
        return port

    def _node_ports(self, ctx: Context, gateway: Gateway) -> dict[int, int]:
        services = ctx.find(self._services, str(gateway.key))
        return {port.port: port.node_port for service in services for port in service.spec.ports}

    def _check_network(self, ctx: Context, key: str, gateway: Gateway) -> dict[str, Diagnostic]:
        """Report a Gateway whose label names another network than the cluster's, a common mistake."""
        label, network = gateway.metadata.labels.get(keys.NETWORK, ""), self._mesh.of(ctx).network
        if not label or label == network:
            return {}
        problem = LinkProblem.GatewayNetworkDiffers(
            f"Gateway/{key}",
            f"metadata.labels[{keys.NETWORK}]",
            label,
            network,
            self._settings.system_namespace,
        )
        return keyed([problem])

    def _check_port(self, ctx: Context, key: str, gateway: Gateway) -> dict[str, Diagnostic]:
        """Peers use one sidecar port on all our gateways, so report a gateway that lacks it."""
        announced = ctx.get(self.sidecar_port, ONLY)
        if not announced or self._sidecar_port_of(ctx, gateway):
            return {}
        problem = LinkProblem.GatewayLacksSidecarPort(f"Gateway/{key}", "spec.listeners", announced)
        return keyed([problem])

    def _addresses(
        self, ctx: Context, gateway: Gateway, *, internal: bool = False
    ) -> tuple[DataPlaneAddress, ...]:
        """Return the load balancer's addresses, or the nodes' addresses if an annotation selects NodePort.

        With *internal*, return the second addresses of those nodes that have two.
        """
        port, control_port = hbone_port(gateway) or HBONE_PORT, exposed_port(gateway) or 0
        if SERVICE_TYPE.read(gateway.metadata) != "NodePort":
            return tuple(
                msgspec.structs.replace(address, control_port=control_port)
                for address in (() if internal else status_addresses(gateway, port))
            )
        for service in ctx.find(self._services, str(gateway.key)):
            node_ports = {each.port: each.node_port for each in service.spec.ports}
            if node_port := node_ports.get(port, 0):
                nodes = self._nodes.addresses(ctx, service)
                hosts = filter(None, nodes.values() if internal else nodes)
                control_node_port = node_ports.get(control_port, 0)
                return tuple(
                    DataPlaneAddress("IPAddress", address, node_port, control_node_port) for address in hosts
                )
        return ()

    def _announced(self, ctx: Context) -> list[Gateway]:
        """Return the gateways in the namespace of the oldest one that has an address.

        Peers learn one identity for all addresses, so a new gateway in another namespace must change neither.
        """
        gateways = ctx.find(self.gateways, ONLY)
        oldest = min(
            gateways,
            key=lambda each: (not self._addresses(ctx, each), oldest_first(each.metadata.creation_timestamp)),
            default=None,
        )
        return [each for each in gateways if oldest and each.metadata.namespace == oldest.metadata.namespace]

    def _info(self, ctx: Context, _key: str, _mesh: object) -> PeerInfo:
        mesh, segment = self._mesh.of(ctx), self._segments.of(ctx)
        gateways = self._announced(ctx)
        first, links = gateways[0] if gateways else None, ctx.get(self._links, ONLY)
        return PeerInfo(
            cluster=self._settings.cluster_id,
            network=mesh.network,
            trust_domain=mesh.identity_domain,
            lineage="",
            segment=segment.name,
            segment_domain=segment.domain,
            addresses=tuple(address for gateway in gateways for address in self._addresses(ctx, gateway)),
            gateway_service_account="" if first is None else first.service_account,
            gateway_namespace="" if first is None else first.metadata.namespace,
            capabilities=_CAPABILITIES[ctx.get(self._reads_gateways, ONLY) or GatewayReading.NO_PODS]
            + ((ENVOYS_CAPABILITY,) if self._settings.mode.has_istiod else ()),
            draining=ctx.get(self.draining, ONLY) or 0,
            sidecar_port=ctx.get(self.sidecar_port, ONLY) or 0,
            links=0 if links is None else _rounded_up(links.amount),
            internal_addresses=tuple(
                address for gateway in gateways for address in self._addresses(ctx, gateway, internal=True)
            ),
        )


def _rounded_up(links: int) -> int:
    """Round the number up by less than a quarter, so that peers need no update for each new link."""
    step = 1 << max(0, links.bit_length() - 3)
    return links + -links % step


def _gateway_of(_key: str, service: Service) -> tuple[str, ...]:
    name = service.metadata.labels.get(keys.GATEWAY_NAME)
    return (f"{service.metadata.namespace}/{name}",) if name else ()
