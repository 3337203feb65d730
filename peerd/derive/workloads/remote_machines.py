"""Machines in other networks, which can reach global names only through gateways (docs/optional/machines.md).

A ztunnel resolves a name only if the name's Service has an address on the caller's network. A ztunnel reaches
endpoints of another network only through their gateway. It also accepts only the identities that the Service
lists (wire-contract §3.2, §3.4). So if there are WorkloadEntries in other networks, peerd adds three things:
Service addresses on those networks, our own gateway, and the identities of our own endpoints.
"""

import msgspec

from peerd.derive.addresses import parse_address
from peerd.derive.given import Given
from peerd.derive.imports.network_gateways import gateway_workload
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.limits import MACHINE_NETWORKS, hit
from peerd.model.address import GatewayAddress, NamespacedHostname, NetworkAddress, Service
from peerd.model.federation import FederatedService, NetworkGateway, PeerInfo
from peerd.model.keys import MACHINES, REDIRECTION
from peerd.model.kube.istio import WorkloadEntry
from peerd.model.kube.meta import ObjectKey


class RemoteMachines:
    """Extra data for machines in other networks. Without such machines, nothing is changed or added.

    `gateways` are the Workloads of our own east-west gateway.
    """

    def __init__(self, engine: Engine, given: Given, *, info: Collection[str, PeerInfo]) -> None:
        self._mesh = given.mesh
        machines = engine.derive("machines in other networks", given.inputs.workload_entries, self._network)
        all_machines = engine.index("all machines in other networks", machines, lambda _key, _name: (ONLY,))
        self._networks = engine.derive("networks of machines", all_machines, _networks)
        self._networks.common = True  # every global service reads this table
        self._own_gateways = engine.derive("own gateway address for machines", info, self._find_own_gateway)
        self.gateways = engine.derive_many(
            "own gateways for machines",
            self._own_gateways,
            lambda _ctx, _key, own: {each.uid: each for each in map(gateway_workload, own)},
        )

    def gateway(self, ctx: Context, network: str) -> GatewayAddress | None:
        """Return the address of our own gateway, if *network* is ours and there are machines elsewhere."""
        if network != self._mesh.of(ctx).network:
            return None
        own = ctx.find(self._own_gateways, ONLY)
        return own[0].address if own else None

    def services(
        self,
        engine: Engine,
        services: Collection[str, Service],
        exports: Collection[str, FederatedService],
    ) -> Collection[str, Service]:
        """Return the global *services*, extended for machines in other networks.

        Without such machines, the result is empty. *exports* contain the identities of our endpoints.
        """

        def extend(ctx: Context, _key: str, service: Service) -> Service | None:
            networks = ctx.get(self._networks, ONLY)
            if networks is None:
                return None
            own = ctx.get(exports, f"{service.namespace}/{service.name}")
            identities = () if own is None else own.identities
            return msgspec.structs.replace(
                service,
                addresses=(
                    *service.addresses,
                    *(
                        NetworkAddress(network, own.address)
                        for network in networks
                        for own in service.addresses
                    ),
                ),
                subject_alt_names=tuple(sorted({*service.subject_alt_names, *identities})),
            )

        return engine.derive(
            "global services for machines", engine.while_any(self._networks, services), extend
        )

    def _network(self, ctx: Context, _key: str, entry: WorkloadEntry) -> str | None:
        """Return a machine's network, if it is not our network and the Namespace allows machines."""
        network, meta = entry.spec.network, entry.metadata
        if not network or REDIRECTION.read(meta) != "enabled" or network == self._mesh.of(ctx).network:
            return None
        return network if MACHINES.read(ctx.get(self._mesh.namespaces, meta.namespace)) else None

    def _find_own_gateway(self, ctx: Context, _key: str, info: PeerInfo) -> tuple[NetworkGateway, ...] | None:
        if ctx.get(self._networks, ONLY) is None:
            return None
        gateways = []
        for address in info.addresses:
            ip = parse_address(address.value)
            gateways.append(
                NetworkGateway(
                    network=info.network,
                    address=GatewayAddress(
                        NamespacedHostname(info.gateway_namespace, address.value)
                        if ip is None
                        else NetworkAddress(info.network, ip),
                        address.port,
                    ),
                    namespace=info.gateway_namespace,
                    service_account=info.gateway_service_account,
                    trust_domain="" if info.trust_domain == "cluster.local" else info.trust_domain,
                    gateway=ObjectKey(info.gateway_namespace, ""),
                    value=address.value,
                    cluster=info.cluster,
                )
            )
        return tuple(gateways) or None


def _networks(_ctx: Context, _key: str, networks: tuple[str, ...]) -> tuple[str, ...]:
    """Return the networks that have machines, except our own network."""
    names = sorted(set(networks))
    if len(names) > MACHINE_NETWORKS.value:
        hit(MACHINE_NETWORKS)
    return tuple(names[: MACHINE_NETWORKS.value])
