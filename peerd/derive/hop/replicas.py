"""The Pods that run the local hop."""

import msgspec

from peerd.derive.given import Given
from peerd.derive.hop.links import HopLinks, wants_hop
from peerd.derive.imports.entrances import hbone_port
from peerd.derive.imports.health import address_text
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.problems import keyed
from peerd.model.address import GatewayAddress, Locality, NetworkAddress, ip_text
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.hop import HOP_PORT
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


class Replicas:
    """`usable` has, under `ONLY`, the replicas that get calls. `probed` has the form of `Commit.paths`."""

    def __init__(self, engine: Engine, given: Given, *, links: HopLinks) -> None:
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._links = links
        ready = engine.derive(
            "ready replicas of hops", links.gateways, self._ready, joined=(given.inputs.probes,)
        )
        self.probed = engine.derive_many("probed replicas of hops", ready, _probed)
        every = engine.index("all replicas of hops", ready, lambda _key, _replicas: (ONLY,))
        self.usable = engine.derive("usable replicas of hops", every, _usable)
        self.diagnostics = engine.derive_many("hops without replicas", ready, _check)

    def _ready(self, ctx: Context, _key: str, gateway: Gateway) -> tuple[Replica, ...] | None:
        if not wants_hop(gateway):
            return None
        mesh, probed = self._mesh.of(ctx), ctx.same(self._inputs.probes) or Probed()
        health = {each.address: each.health for each in probed.addresses}
        replicas = []
        for pod in self._links.pods(ctx, gateway):
            if pod.healthy and not pod.terminating:
                hop = NetworkGateway(
                    network=mesh.network,
                    address=GatewayAddress(NetworkAddress(mesh.network, pod.addresses[0]), HOP_PORT),
                    namespace=pod.shape.namespace,
                    service_account=pod.service_account,
                    trust_domain="" if mesh.identity_domain == "cluster.local" else mesh.identity_domain,
                    gateway=gateway.key,
                    value=ip_text(pod.addresses[0]),
                )
                hop = msgspec.structs.replace(hop, health=health.get(address_text(hop), Health.GOOD))
                locality = ctx.get(self._inputs.localities, pod.node)
                replicas.append(Replica(pod.name, hop, locality, hbone_port(gateway)))
        return tuple(replicas)


def _probed(
    _ctx: Context, key: str, replicas: tuple[Replica, ...]
) -> dict[tuple[str, str, str], NetworkGateway]:
    namespace, _, name = key.partition("/")
    return {(namespace, name, address_text(each.gateway)): each.gateway for each in replicas}


def _usable(_ctx: Context, _key: str, by_gateway: tuple[tuple[Replica, ...], ...]) -> tuple[Replica, ...]:
    replicas = [each for group in by_gateway for each in group]
    best = min([Health.RECOVERING, *(each.gateway.health for each in replicas)])
    return tuple(each for each in replicas if each.gateway.health is best)


def _check(_ctx: Context, key: str, replicas: tuple[Replica, ...]) -> dict[str, Diagnostic]:
    where = f"Gateway/{key}", LOCAL_HOP.field
    if not replicas:
        return keyed((HopProblem.HopHasNoReplica(*where, HOP_PORT),), "hop replicas")
    if silent := [each.pod for each in replicas if each.gateway.health is Health.FAILING]:
        return keyed((HopProblem.HopReplicaSilent(*where, some(silent), HOP_PORT),), "hop replicas")
    return {}
