"""The Pods that run the local hop, and in mode addon the Service in front of them."""

import msgspec

from peerd.derive.given import Given
from peerd.derive.hop.links import HopLinks, wants_hop
from peerd.derive.imports.entrances import hbone_port
from peerd.derive.imports.health import address_text
from peerd.derive.imports.network_gateways import gateway_service_account
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.model.address import GatewayAddress, Locality, NetworkAddress, ip_text, parse_ip
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.hop import HOP_PORT, HOP_PORT_NAME, hop_service
from peerd.model.keys import LOCAL_HOP
from peerd.model.kube.gateway import Gateway
from peerd.model.printable import some
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record
from peerd.model.routing import Health, Probed


class Replica(Record, frozen=True):
    """A ready Pod of one of our gateways. `gateway` has the address, identity and health of its hop."""

    pod: str
    gateway: NetworkGateway
    locality: Locality | None
    hbone_port: int


class _Hop(Record, frozen=True):
    replicas: tuple[Replica, ...]
    service: NetworkGateway | None

    @property
    def silent(self) -> list[str]:
        return [replica.pod for replica in self.replicas if replica.gateway.health is Health.FAILING]

    @property
    def fault_of_service(self) -> str:
        """Only Kubernetes can take a replica out of the Service. Until then, no call may use that."""
        if self.service is None:
            return f"is missing, or does not lead port {HBONE_PORT} to the gateway's port {HOP_PORT_NAME}"
        if self.silent:
            return f"includes {some(self.silent)}, where probes get no answer"
        return "does not answer probes" if self.service.health is Health.FAILING else ""


class Replicas:
    """`probed` has the form of `Commit.paths`.

    Under `ONLY`, `usable` has the replicas that get calls, `service` has their Service, and
    `service_works` a record while that may get calls.
    """

    def __init__(self, engine: Engine, given: Given, *, links: HopLinks) -> None:
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._links = links
        self._needs_service = given.settings.mode.has_mirrors
        self.service = engine.derive_many("Service of the hop", links.gateways, self._service)
        ready = engine.derive(
            "ready replicas of hops", links.gateways, self._ready, joined=(given.inputs.probes,)
        )
        self.probed = engine.derive_many("probed replicas of hops", ready, _probed)
        every = engine.index("all replicas of hops", ready, lambda _key, _hop: (ONLY,))
        self.usable = engine.derive("usable replicas of hops", every, _usable)
        self.service_works = engine.derive("usable Service of the hop", every, _service_works)
        self.diagnostics = engine.derive_many("hops without replicas", ready, self._check)

    def _ready(self, ctx: Context, _key: str, gateway: Gateway) -> _Hop | None:
        if not wants_hop(gateway):
            return None
        replicas = tuple(
            Replica(
                pod.name,
                self._judged(ctx, self._entrance(ctx, gateway, pod.addresses[0], HOP_PORT)),
                ctx.get(self._inputs.localities, pod.node),
                hbone_port(gateway),
            )
            for pod in self._links.pods(ctx, gateway)
            if pod.healthy and not pod.terminating
        )
        service = ctx.get(self.service, ONLY)
        return _Hop(replicas, service and self._judged(ctx, service))

    def _service(self, ctx: Context, _key: str, gateway: Gateway) -> dict[str, NetworkGateway]:
        if not self._needs_service:
            return {}
        meta = gateway.metadata
        service = ctx.get(self._inputs.services, f"{meta.namespace}/{hop_service(meta.name)}")
        if service is None or (address := parse_ip(service.spec.cluster_ip)) is None:
            return {}
        if all((port.port, port.target_port) != (HBONE_PORT, HOP_PORT_NAME) for port in service.spec.ports):
            return {}
        return {ONLY: self._entrance(ctx, gateway, address, HBONE_PORT)}

    def _entrance(self, ctx: Context, gateway: Gateway, address: bytes, port: int) -> NetworkGateway:
        mesh = self._mesh.of(ctx)
        return NetworkGateway(
            network=mesh.network,
            address=GatewayAddress(NetworkAddress(mesh.network, address), port),
            namespace=gateway.metadata.namespace,
            service_account=gateway_service_account(gateway),
            trust_domain="" if mesh.identity_domain == "cluster.local" else mesh.identity_domain,
            gateway=gateway.key,
            value=ip_text(address),
        )

    def _judged(self, ctx: Context, hop: NetworkGateway) -> NetworkGateway:
        probed = ctx.same(self._inputs.probes) or Probed()
        health = {result.address: result.health for result in probed.addresses}
        return msgspec.structs.replace(hop, health=health.get(address_text(hop), Health.GOOD))

    def _check(self, _ctx: Context, key: str, hop: _Hop) -> dict[str, Diagnostic]:
        where = f"Gateway/{key}", LOCAL_HOP.field
        if not hop.replicas:
            problem = HopProblem.HopHasNoReplica(*where, HOP_PORT)
        elif self._needs_service and hop.fault_of_service:
            name = hop_service(key.partition("/")[2])
            problem = HopProblem.HopServiceUnusable(*where, name, hop.fault_of_service)
        elif hop.silent:
            problem = HopProblem.HopReplicaSilent(*where, some(hop.silent), HOP_PORT)
        else:
            return {}
        return keyed((problem,), "hop replicas")


def _probed(_ctx: Context, key: str, hop: _Hop) -> dict[tuple[str, str, str], NetworkGateway]:
    namespace, _, name = key.partition("/")
    entrances = filter(None, (hop.service, *(replica.gateway for replica in hop.replicas)))
    return {(namespace, name, address_text(entrance)): entrance for entrance in entrances}


def _usable(_ctx: Context, _key: str, hops: tuple[_Hop, ...]) -> tuple[Replica, ...]:
    replicas = [replica for hop in hops for replica in hop.replicas]
    best = min([Health.RECOVERING, *(replica.gateway.health for replica in replicas)])
    return tuple(replica for replica in replicas if replica.gateway.health is best)


def _service_works(_ctx: Context, _key: str, hops: tuple[_Hop, ...]) -> bool | None:
    return any(hop.replicas and not hop.fault_of_service for hop in hops) or None
