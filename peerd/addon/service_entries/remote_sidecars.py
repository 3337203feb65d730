"""Derives the endpoints through which istiod's Envoys call Pods with a sidecar in other clusters.

istiod sees each such endpoint as a sidecar at the address of the peer's gateway. Local sidecars and ingress
gateways connect to that address with Istio's older mutual TLS. The peer's gateway forwards each connection by
its SNI. A waypoint would send plain text, so a hostname with a local waypoint has no such endpoints.
"""

from peerd.addon.routing.decision import IstiodRouting
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import NetworkAddress, Port, ServicePorts, Workload, ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.istiod import IstiodProblem
from peerd.routing.remote_endpoints import remote_ports, remote_uid, split, weighted_localities
from peerd.routing.traffic_distribution import fill_locality


class RemoteSidecars:
    """Derives Workloads that stand for the peers' Pods with a sidecar. No ztunnel may call them.

    `table` has them by uid. *near* has the hostnames that peers serve on the local network. The
    ServiceEntries of those get none, because ztunnels call their endpoints.
    """

    def __init__(
        self, engine: Engine, given: GivenNames, routing: IstiodRouting, near: Collection[str, str]
    ) -> None:
        self._near = near
        self._mesh = given.mesh
        self._global_services = given.global_services
        self._gateways = given.gateways
        self._routing = routing
        imports = given.global_services.imports
        self.table = engine.derive_many("remote sidecars", imports, self._sidecar_workloads)
        peers = engine.distinct("peers with sidecars", (imports,), _networks_with_sidecars)
        self.diagnostics = engine.derive_many(
            "remote sidecars without an address", peers, self._check_gateway_ip
        )

    def _gateway_ips(self, ctx: Context, peer: str, network: str) -> list[bytes]:
        """Return the IP addresses of a peer's healthiest gateways into *network*.

        Hostnames are left out, because istiod ignores an endpoint whose address is a hostname.
        """
        found = (to.address.destination for to in healthiest(self._gateways.for_calls(ctx, peer, network)))
        return list(dict.fromkeys(to.address for to in found if isinstance(to, NetworkAddress)))

    def _candidate_hostnames(
        self, ctx: Context, key: tuple[str, str], imported: Import
    ) -> list[ServicePorts]:
        """Return the hostnames, with their ports, that may get the sidecar endpoints of an imported service.

        These are its ordinary name, and the global names that no peer serves on the local network.
        """
        names = self._global_services
        return [
            name
            for name in names.served_names(ctx, imported, ctx.get(names.taken_over, key))
            if ctx.get(names.local_ports, name.service) or ctx.get(self._near, name.service) is None
        ]

    def _sidecar_workloads(self, ctx: Context, key: tuple[str, str], imported: Import) -> dict[str, Workload]:
        """Return the Workloads, by uid, for the Pods with a sidecar of one service in one peer.

        There is one for each locality and gateway IP, weighted by its share of those Pods. Its port is the
        gateway's port for sidecars. Hostnames with a local waypoint, and those whose calls do not go to this
        peer, are left out.
        """
        if not imported.service.sidecars or not imported.origin.sidecar_port:
            return {}
        theirs, target = imported.service.ports, imported.origin.sidecar_port
        names = tuple(
            ServicePorts(
                to.service, tuple(Port(at.service_port, target) for at in remote_ports(theirs, to.ports))
            )
            for to in self._candidate_hostnames(ctx, key, imported)
            if not self._routing.has_waypoint(ctx, to.service)
        )
        routes = {name: self._routing.share_of_sidecars(ctx, imported, name.service) for name in names}
        services = [name for name in names if routes[name].share]
        if not services:
            return {}
        # A Workload has one weight for all its hostnames, so the first one decides.
        route, scale = routes[services[0]], ctx.get(self._routing.scales, services[0].service) or 1
        workloads: dict[str, Workload] = {}
        for capacity, weight, before in weighted_localities(imported.service.sidecars, route, scale):
            addresses = self._gateway_ips(ctx, imported.origin.peer, capacity.network)
            if not addresses:
                continue
            locality = fill_locality(capacity.locality, imported.origin.locality)
            place = "sidecars", capacity.network, locality.region, locality.zone, locality.subzone
            for address, share in zip(addresses, split(weight, len(addresses), before), strict=True):
                uid = remote_uid(imported, "\0".join((*place, ip_text(address))))
                workloads[uid] = Workload(
                    uid=uid,
                    name=uid,
                    namespace=imported.service.namespace,
                    addresses=(address,),
                    network=self._mesh.of(ctx).network,
                    cluster_id=imported.origin.cluster,
                    services=tuple(services),
                    locality=locality,
                    capacity=share,
                    sidecar=True,
                )
        return {uid: workload for uid, workload in workloads.items() if workload.capacity}

    def _check_gateway_ip(
        self, ctx: Context, _key: object, peer: tuple[str, str, str]
    ) -> dict[str, Diagnostic]:
        """Report a peer whose sidecars cannot be called, because its gateway has only a hostname."""
        gateway, cluster, network = peer
        if self._gateway_ips(ctx, gateway, network) or not self._gateways.for_calls(ctx, gateway, network):
            return {}
        return keyed([IstiodProblem.SidecarsNeedGatewayIp(f"Gateway/{gateway}", "spec.addresses", cluster)])


def _networks_with_sidecars(to: Import) -> list[tuple[str, str, str]]:
    """Return the link, the cluster and each network in which an import has sidecars, and a port for them."""
    networks = {pods.network for pods in to.service.sidecars} if to.origin.sidecar_port else ()
    return [(to.origin.peer, to.origin.cluster, network) for network in sorted(networks)]
