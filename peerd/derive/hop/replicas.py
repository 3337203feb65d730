"""Finds the gateway Pods that run the local hop, and in mode addon the Service in front of them."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.own_gateway import ProbeTargets, probe_targets
from peerd.derive.hop.links import HopLinks, wants_hop
from peerd.derive.imports.gateway_addresses import hbone_port
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.model.address import Locality
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.hop import HOP_PORT, HOP_PORT_NAME, hop_service
from peerd.model.keys import LOCAL_HOP
from peerd.model.kube.gateway import Gateway
from peerd.model.printable import some
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record
from peerd.model.routing import Health


class HopReplica(Record, frozen=True):
    """A ready Pod of a local east-west gateway. `gateway` has the address and identity of its hop."""

    pod: str
    gateway: NetworkGateway
    locality: Locality | None
    hbone_port: int


_Hop = tuple[HopReplica, ...]


class HopReplicas:
    """Chooses the Pods that get the hop's calls, and reports those that cannot.

    `probed` has the addresses to probe, in the form of `Commit.paths`. Under the key `ONLY`, `usable` has the
    replicas that get calls, `service` has the address of their Service, and `service_works` has a record
    while that Service may get calls.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, *, links: HopLinks) -> None:
        self._own, self._localities, self._links = given.own_gateway, given.inputs.localities, links
        self._needs_service = given.settings.mode.has_istiod
        self.service = engine.derive_many("Service of the hop", links.gateways, self._service_address)
        ready = engine.derive("ready replicas of hops", links.gateways, self._ready_replicas)
        self.probed = engine.derive_many("probed replicas of hops", ready, self._probe_targets)
        every = engine.index("all replicas of hops", ready, lambda _key, _hop: (ONLY,))
        self.usable = engine.derive("usable replicas of hops", every, self._usable_replicas)
        self.service_works = engine.derive(
            "usable Service of the hop", every, lambda ctx, _k, hops: not self._fault(ctx, hops[0]) or None
        )
        self.diagnostics = engine.derive_many("hops without replicas", ready, self._check)

    def _ready_replicas(self, ctx: Context, _key: str, gateway: Gateway) -> _Hop | None:
        """Return the ready Pods of a Gateway's hop; None if it is off."""
        if not wants_hop(gateway):
            return None
        return tuple(
            HopReplica(
                pod.name,
                self._own.address(ctx, gateway, pod.addresses[0], HOP_PORT),
                ctx.get(self._localities, pod.node),
                hbone_port(gateway),
            )
            for pod in self._links.pods(ctx, gateway)
            if pod.healthy and not pod.terminating
        )

    def _service_address(self, ctx: Context, _key: str, gateway: Gateway) -> dict[str, NetworkGateway]:
        """Return the cluster IP of the hop's Service. Only mode addon has one, and only for one Gateway."""
        service = self._own.service(ctx, gateway, hop_service(gateway.metadata.name), HOP_PORT_NAME)
        return {ONLY: service} if service and self._needs_service else {}

    def _probe_targets(self, ctx: Context, _key: str, hop: _Hop) -> ProbeTargets:
        return probe_targets(ctx.get(self.service, ONLY), *(to.gateway for to in hop))

    def _usable_replicas(self, ctx: Context, _key: str, hops: tuple[_Hop, ...]) -> _Hop:
        """Return the replicas that get calls: the healthy ones, or else the recovering ones."""
        healths = [(to, self._own.health(ctx, to.gateway)) for hop in hops for to in hop]
        best = min([Health.FLAPPING, *(health for _, health in healths)])
        return tuple(to for to, health in healths if health is best)

    def _fault(self, ctx: Context, hop: _Hop) -> str:
        """Return why the hop's Service must get no calls, or "". The direct way keeps all shares."""
        if (service := ctx.get(self.service, ONLY)) is None:
            return f"is missing, or does not lead port {HBONE_PORT} to the gateway's port {HOP_PORT_NAME}"
        fault = self._own.fault(ctx, service, *(to.gateway for to in hop))
        return f"would lose some: {fault.cause}" if fault and fault.fails_calls else ""

    def _check(self, ctx: Context, key: str, hop: _Hop) -> dict[str, Diagnostic]:
        """Report the worst fault of a Gateway's hop: no ready Pod, an unusable Service, or failing Pods."""
        where = f"Gateway/{key}", LOCAL_HOP.field
        if not hop:
            problem = HopProblem.HopHasNoReplica(*where, HOP_PORT)
        elif self._needs_service and (fault := self._fault(ctx, hop)):
            problem = HopProblem.HopServiceUnusable(*where, hop_service(key.partition("/")[2]), fault)
        elif silent := [to.pod for to in hop if self._own.health(ctx, to.gateway) is Health.FAILING]:
            problem = HopProblem.HopReplicaSilent(*where, some(silent), HOP_PORT)
        else:
            return {}
        return keyed((problem,), "hop replicas")
