"""Finds the gateway Pods that run the local hop, and in mode addon the Service in front of them."""

from collections.abc import Iterable

import msgspec

from peerd.derive.given import Given
from peerd.derive.hop.links import HopLinks, wants_hop
from peerd.derive.imports.entrances import hbone_port
from peerd.derive.imports.health import address_text
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY, Mesh, MeshFacts
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import hostname
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.model.address import GatewayAddress, Locality, NetworkAddress, ip_text, parse_ip
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.hop import HOP_PORT, HOP_PORT_NAME, hop_service
from peerd.model.keys import GATEWAY_NAME, LOCAL_HOP
from peerd.model.kube.gateway import Gateway
from peerd.model.printable import some
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record
from peerd.model.routing import Health, Probed


class HopReplica(Record, frozen=True):
    """A ready Pod of a local east-west gateway. `gateway` has the address, identity and health of its hop."""

    pod: str
    gateway: NetworkGateway
    locality: Locality | None
    hbone_port: int


class _HopBackends(Record, frozen=True):
    """The ready Pods of one Gateway's hop, and in mode addon the Service in front of them."""

    replicas: tuple[HopReplica, ...]
    service: NetworkGateway | None

    @property
    def failing_pods(self) -> list[str]:
        """The names of the ready Pods that fail peerd's probes."""
        return [replica.pod for replica in self.replicas if replica.gateway.health is Health.FAILING]

    @property
    def service_fault(self) -> str:
        """Why the hop's Service must not get calls, as part of a message; empty if it works.

        One failing Pod is enough, because only Kubernetes can take a Pod out of the Service.
        """
        if self.service is None:
            return f"is missing, or does not lead port {HBONE_PORT} to the gateway's port {HOP_PORT_NAME}"
        if self.failing_pods:
            return f"includes {some(self.failing_pods)}, where probes get no answer"
        return "does not answer probes" if self.service.health is Health.FAILING else ""


class HopReplicas:
    """Tracks the readiness and the probed health of the hop's Pods and of their Service.

    `probed` has the addresses to probe, in the form of `Commit.paths`. Under the key `ONLY`, `usable` has the
    replicas that get calls, `service` has the address of their Service, and `service_works` has a record
    while that Service may get calls.
    """

    def __init__(self, engine: Engine, given: Given, *, links: HopLinks) -> None:
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._links = links
        self._needs_service = given.settings.mode.has_mirrors
        self.service = engine.derive_many("Service of the hop", links.gateways, self._service_address)
        ready = engine.derive(
            "ready replicas of hops", links.gateways, self._ready_backends, joined=(given.inputs.probes,)
        )
        self.probed = engine.derive_many("probed replicas of hops", ready, _probe_targets)
        every = engine.index("all replicas of hops", ready, lambda _key, _hop: (ONLY,))
        self.usable = engine.derive("usable replicas of hops", every, _usable_replicas)
        self.service_works = engine.derive("usable Service of the hop", every, _service_works)
        self.diagnostics = engine.derive_many("hops without replicas", ready, self._check_backends)

    def _ready_backends(self, ctx: Context, _key: str, gateway: Gateway) -> _HopBackends | None:
        """Return the ready Pods and the Service of a Gateway's hop, with their health; None if it is off."""
        if not wants_hop(gateway):
            return None
        replicas = tuple(
            HopReplica(
                pod.name,
                self._with_probed_health(
                    ctx, as_network_gateway(self._mesh.of(ctx), gateway, pod.addresses[0], HOP_PORT)
                ),
                ctx.get(self._inputs.localities, pod.node),
                hbone_port(gateway),
            )
            for pod in self._links.pods(ctx, gateway)
            if pod.healthy and not pod.terminating
        )
        service = ctx.get(self.service, ONLY)
        return _HopBackends(replicas, service and self._with_probed_health(ctx, service))

    def _service_address(self, ctx: Context, _key: str, gateway: Gateway) -> dict[str, NetworkGateway]:
        """Return the cluster IP of the hop's Service as a network gateway, under the key `ONLY`.

        The result is empty outside mode addon, and while no such Service leads port 15008 to the hop's port.
        """
        if not self._needs_service:
            return {}
        meta = gateway.metadata
        service = ctx.get(self._inputs.services, f"{meta.namespace}/{hop_service(meta.name)}")
        if service is None or (address := parse_ip(service.spec.cluster_ip)) is None:
            return {}
        if all((port.port, port.target_port) != (HBONE_PORT, HOP_PORT_NAME) for port in service.spec.ports):
            return {}
        return {ONLY: as_network_gateway(self._mesh.of(ctx), gateway, address, HBONE_PORT)}

    def _with_probed_health(self, ctx: Context, hop: NetworkGateway) -> NetworkGateway:
        """Return *hop* with the health that probes found for its address."""
        return msgspec.structs.replace(hop, health=probed_health(hop, ctx.same(self._inputs.probes)))

    def _check_backends(self, _ctx: Context, key: str, hop: _HopBackends) -> dict[str, Diagnostic]:
        """Report the worst fault of a Gateway's hop: no ready Pod, an unusable Service, or failing Pods."""
        where = f"Gateway/{key}", LOCAL_HOP.field
        if not hop.replicas:
            problem = HopProblem.HopHasNoReplica(*where, HOP_PORT)
        elif self._needs_service and hop.service_fault:
            name = hop_service(key.partition("/")[2])
            problem = HopProblem.HopServiceUnusable(*where, name, hop.service_fault)
        elif hop.failing_pods:
            problem = HopProblem.HopReplicaSilent(*where, some(hop.failing_pods), HOP_PORT)
        else:
            return {}
        return keyed((problem,), "hop replicas")


def as_network_gateway(mesh: MeshFacts, gateway: Gateway, address: bytes, port: int) -> NetworkGateway:
    """Describe an IP address and port of our *gateway* as a way into the local network, with its identity."""
    return NetworkGateway(
        network=mesh.network,
        address=GatewayAddress(NetworkAddress(mesh.network, address), port),
        namespace=gateway.metadata.namespace,
        service_account=gateway.service_account,
        trust_domain="" if mesh.identity_domain == "cluster.local" else mesh.identity_domain,
        gateway=gateway.key,
        value=ip_text(address),
    )


def host_for_ztunnels(ctx: Context, mesh: Mesh, cluster_ip: NetworkGateway, service: str) -> str:
    """Return the address by which a mirror leads ztunnels to a *service* of our gateway.

    A ztunnel would dial a *cluster_ip* as it is, and machines have no route to one. With the hostname, it
    chooses a ready Pod itself. But it knows the Pods only if istiod's `discoverySelectors` include them.
    """
    if not ctx.ask(mesh.discovered, cluster_ip.namespace):
        return cluster_ip.value
    return hostname(service, cluster_ip.namespace, mesh.settings.domain)


def gateway_if_ready(_uid: str, pod: PodFacts) -> Iterable[str]:
    """Return the `<namespace>/<name>` of the Gateway whose ready replica *pod* is, as an index key."""
    if pod.captured or pod.terminating or not pod.healthy:
        return ()
    return [f"{pod.shape.namespace}/{value}" for key, value in pod.shape.labels if key == GATEWAY_NAME]


def probed_health(address: NetworkGateway, probed: Probed | None) -> Health:
    """Return the health that probes found for an *address* of our gateway. Without a result, it is good."""
    health = {result.address: result.health for result in (probed or Probed()).addresses}
    return health.get(address_text(address), Health.GOOD)


def _probe_targets(_ctx: Context, key: str, hop: _HopBackends) -> dict[tuple[str, str, str], NetworkGateway]:
    """Return the hop's Service and Pods as probe targets, by the Gateway's namespace, name and address."""
    namespace, _, name = key.partition("/")
    addresses = filter(None, (hop.service, *(replica.gateway for replica in hop.replicas)))
    return {(namespace, name, address_text(address)): address for address in addresses}


def _usable_replicas(_ctx: Context, _key: str, hops: tuple[_HopBackends, ...]) -> tuple[HopReplica, ...]:
    """Return the replicas that get calls: the healthy ones, or else the recovering ones; no failing one."""
    replicas = [replica for hop in hops for replica in hop.replicas]
    best = min([Health.RECOVERING, *(replica.gateway.health for replica in replicas)])
    return tuple(replica for replica in replicas if replica.gateway.health is best)


def _service_works(_ctx: Context, _key: str, hops: tuple[_HopBackends, ...]) -> bool | None:
    """Return True if a hop has ready Pods and its Service may get calls, or else None."""
    return any(hop.replicas and not hop.service_fault for hop in hops) or None
