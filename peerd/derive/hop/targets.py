"""Builds the upstreams of the hop's Envoy, and the Services that lead ztunnels to the hop.

For ztunnels, the gateway of each link becomes a Service. Its endpoints are the replicas of the local hop, and
also the peer's gateway. Callers prefer their own network. So they call the peer's gateway only if no replica
is left, or if they are machines in another network, which cannot reach local Pods.
"""

from collections.abc import Sequence
from operator import attrgetter

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.hop.links import HopLinks, HopLinkSelection
from peerd.derive.hop.replicas import HopReplica, HopReplicas
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.network_gateways import gateway_workload, remote_network
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SAME_ZONE
from peerd.model.address import NetworkMode, Port, Service, ServicePorts, Workload
from peerd.model.federation import NetworkGateway
from peerd.model.hop import HOP_PORT, HopRelay, HopTarget, hop_host
from peerd.model.kube.gateway import Gateway
from peerd.model.routing import OWN_CLUSTER

_UNUSED_NETWORK = "_direct"  # no caller is in this network, even if the peer is in the local one
_FALLBACK_WEIGHT = 4_000_000_000  # so that a caller in another network does not choose a replica


class HopUpstreams:
    """Derives the gateways that the hop calls, and how ztunnels, istiod and peerd itself reach the hop.

    `table` has the hop's upstreams by the key of their link, and `known` has only those keys. `names` has the
    hostnames that need a route in the hop. `addresses` has the Services and Workloads for peerd's own
    ztunnels. `relay` is for peerd's own connections, and has at most one record. In mode addon, `in_use` has
    the links whose calls now go to `service`, the Kubernetes Service of the hop.
    """

    def __init__(self, engine: Engine, given: GivenNames, links: HopLinks, replicas: HopReplicas) -> None:
        self._cluster = given.settings.cluster_id
        self._needs_service = given.settings.mode.has_istiod
        self._mesh = given.mesh
        self.links = links
        self._replicas = replicas
        self._gateways = given.gateways
        self._views = given.inputs.views
        self._peers = given.peers.table
        remote = engine.derive(
            "gateways behind the hop",
            given.gateways.remote,
            self._peer_gateways,
            joined=(given.inputs.views,),
        )
        self.table = engine.union(
            "targets of the hop",
            engine.derive("peers as targets of the hop", remote, peer_upstream),
            engine.derive_many("this cluster as a target of the hop", replicas.usable, _local_upstream),
        )
        self.addresses = engine.derive_many(
            "the hop for ztunnels", remote, self._ztunnel_resources, joined=(given.inputs.views,)
        )
        self.relay = engine.derive("the hop for peerd", links.table, self._relay_for_peerd)
        self.known = engine.derive(
            "which targets the hop has", self.table, lambda _ctx, _key, _upstream: True
        )
        # The hop needs a route for each hostname that a peer serves.
        names = engine.while_any(links.table, given.global_services.names)
        self.names = engine.filter("names of the hop", (names,), attrgetter("peers"))
        self.service = replicas.service
        self.in_use = engine.derive(
            "the hop for istiod", remote, self._is_in_use, joined=(given.inputs.views,)
        )

    def _is_in_use(self, ctx: Context, link: str, _gateways: object) -> bool | None:
        """Return True if *link* is set to use the hop and a replica can carry its calls now, or else None."""
        return bool(self.links.host(ctx, link) and self._serving_replicas(ctx)) or None

    def _relay_for_peerd(self, ctx: Context, _key: str, links: HopLinkSelection) -> HopRelay:
        """Return the peers' hosts that peerd itself dials through the hop, and the replicas it may use."""
        hosts: set[str] = set()
        for link in sorted(links.used):
            if peer := ctx.get(self._peers, link):
                hosts.update(peer.addresses, (host for host, _ in peer.announced))
            if known := ctx.get(self._gateways.gateway_addresses, link):
                hosts.update(address.value for address, _ in (*known.used, *known.spare, *known.reserves))
        hops = (each.gateway for each in ctx.get(self._replicas.usable, ONLY) or ())
        return HopRelay({(each.value, HOP_PORT): str(each.identity) for each in hops}, tuple(sorted(hosts)))

    def _peer_gateways(self, ctx: Context, key: str, link: Gateway) -> tuple[NetworkGateway, ...] | None:
        """Return the healthiest addresses of a peer's gateway, which the hop dials for this *link*.

        The result is None if the hop does not serve the link, or if the link has no address.
        """
        links = ctx.get(self.links.table, ONLY)
        if links is None or key not in links.known:
            return None
        network = remote_network(link, ctx.same(self._views))
        if self._needs_service and network == self._mesh.of(ctx).network:
            return None  # the mirror of a peer on the local network has no way to the hop
        return healthiest(self._gateways.for_calls(ctx, key, network)) or None

    def _ztunnel_resources(
        self, ctx: Context, key: str, gateways: tuple[NetworkGateway, ...]
    ) -> dict[str, Service | Workload]:
        """Return the Service and the Workloads that ztunnels get in place of a peer's gateway, by name.

        The Service's endpoints are the hop's replicas, and the peer's *gateways* as a fallback.
        """
        host = hop_host(key)
        service = Service(
            name="hop",
            namespace=host.namespace,
            hostname=host.hostname,
            ports=(Port(HOP_PORT, HOP_PORT),),
            load_balancing=SAME_ZONE,
            canonical=True,
        )
        replicas = self._serving_replicas(ctx)
        endpoints = [
            # ztunnel counts a failed call under the cluster id of its gateway, so that must be the peer's.
            _gateway_as_endpoint(
                f"{self._cluster}/",
                each.gateway,
                service,
                locality=each.locality,
                cluster_id=gateways[0].cluster,
            )
            for each in replicas
        ]
        # For a caller in another network, no replica may seem nearer than the peer's gateway.
        for number, locality in enumerate(dict.fromkeys((None, *(each.locality for each in replicas)))):
            endpoints += [
                _gateway_as_endpoint(
                    f"direct-{number}/",
                    each,
                    service,
                    locality=locality,
                    network=_UNUSED_NETWORK,
                    capacity=_FALLBACK_WEIGHT,
                )
                for each in gateways
            ]
        return {service.resource_name: service, **{each.uid: each for each in endpoints}}

    def _serving_replicas(self, ctx: Context) -> tuple[HopReplica, ...]:
        """Return the hop's replicas that may carry calls to the peer of the link being derived.

        There are none while the hop admits no caller, while its Service is unusable, or before peerd has
        heard of the peer. After a restart, ztunnels keep the peer's services, but the hop has no routes for
        them yet (D13).
        """
        view, callers = ctx.same(self._views), ctx.get(self.links.callers, ONLY)
        if view is None or view.info is None or callers is None or not callers.issuers:
            return ()
        if self._needs_service and not ctx.get(self._replicas.service_works, ONLY):
            return ()
        return ctx.get(self._replicas.usable, ONLY) or ()


def _gateway_as_endpoint(
    prefix: str, gateway: NetworkGateway, service: Service, **fields: object
) -> Workload:
    """Return a Workload that makes *gateway* an endpoint of *service*. *fields* override its other fields.

    Another Workload has the same address. This one is marked as on the host network, so that ztunnel never
    looks it up by that address.
    """
    workload = gateway_workload(gateway)
    return msgspec.structs.replace(
        workload,
        uid=f"{prefix}{service.hostname}/{workload.uid}",
        network_mode=NetworkMode.HOST_NETWORK,
        services=(ServicePorts(service.resource_name, (Port(HOP_PORT, gateway.address.hbone_mtls_port),)),),
        **fields,
    )


def peer_upstream(_ctx: Context, _key: str, gateways: tuple[NetworkGateway, ...]) -> HopTarget:
    """Return the hop's upstream for one peer: the HBONE addresses and the identities of its gateway."""
    return _upstream([(each, each.address.hbone_mtls_port) for each in gateways])


def _local_upstream(_ctx: Context, _key: str, replicas: tuple[HopReplica, ...]) -> dict[str, HopTarget]:
    """Return the hop's upstream for retries in this cluster: the HBONE port of the local gateway's Pods.

    Its key is `OWN_CLUSTER`. The result is empty if no replica has that port.
    """
    ports = [(each.gateway, each.hbone_port) for each in replicas if each.hbone_port]
    return {OWN_CLUSTER: _upstream(ports)} if ports else {}


def _upstream(ports: Sequence[tuple[NetworkGateway, int]]) -> HopTarget:
    """Collect pairs of gateway and port into one upstream, with sorted, unique addresses and identities."""
    return HopTarget(
        tuple(sorted({(gateway.value, port) for gateway, port in ports})),
        tuple(sorted({str(gateway.identity) for gateway, _ in ports})),
    )
