"""Reads the addresses that our gateway has for subsets, with their reservations and their health.

peerd/gateway/subset_addresses.py writes them. They lead to ports that the gateway's Pods need not declare, so
a new subset replaces no Pod.
"""

from msgspec.structs import replace

from peerd.addon.subsets.records import Obstacle, SubsetAddress
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import bind_addresses, exposed_port, is_own
from peerd.derive.gateways.own_gateway import ASK_OPERATOR, GatewayFault, ProbeTargets, probe_targets
from peerd.derive.hop.links import OLDEST_ENVOY, HopLinks
from peerd.derive.imports.gateway_addresses import hbone_port, sidecar_port
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.limits import SUBSET_ADDRESS_SHARE, SUBSET_ADDRESSES
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_config import GatewayListener, ListenerKind, is_older_envoy
from peerd.model.keys import SUBSET_RESERVATIONS
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record
from peerd.model.subset_addresses import SUBSET_PORTS, decode_reservations, subset_service
from peerd.routing.steering_plan import SteeringPlan

_PORTS = f"ports {SUBSET_PORTS[0]} to {SUBSET_PORTS[-1]}"


class _Address(Record, frozen=True):
    """One of the gateway's Services for subsets, with the text of its annotation."""

    address: SubsetAddress
    reservations: str


class SubsetAddresses:
    """Keeps the addresses in `reserved`, by a Service's `<namespace>/<name>` and a link.

    Under `ONLY`, `gateway` has the Gateway that can carry subsets. While it has an address, `callers` says
    who may use that, `replicas` has its ready Pods, and `links` has the peers that it leads to.
    `faults` is by the number of an address.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, hop: HopLinks) -> None:
        self._given, self._own = given, given.own_gateway
        self.gateway = engine.derive("gateway for subsets", given.info.gateways, self._usable_gateway)
        services = engine.derive_many("Services for subsets", self.gateway, self._services)
        addresses = engine.derive("addresses for subsets", services, lambda _c, _k, to: to.address)
        every = engine.index("all addresses for subsets", addresses, lambda _k, _to: [ONLY])
        reservations = engine.derive_many("reservations of addresses", services, _reservations)
        self.reserved = engine.index("addresses by Service and link", reservations, lambda key, _: [key[:2]])
        links = engine.derive("links of reservations", self.reserved, lambda _c, key, _to: key[1])
        distinct = engine.distinct("links with addresses", (links,), lambda link: [link])
        self.links = engine.index("all links with addresses", distinct, lambda _k, _link: [ONLY])
        self.listeners = engine.derive_many("listeners for subsets", addresses, self._listeners)
        self.callers = engine.derive(
            "callers of subsets",
            every,
            lambda ctx, key, _all: hop.allowed_callers(ctx, key, ctx.find(given.info.gateways, ONLY)[:1]),
        )
        # A spare address may not be open yet, so only the others are probed.
        used = engine.distinct("addresses in use", (reservations,), lambda to: [to.number])
        self.replicas = engine.derive("replicas for subsets", every, self._replicas)
        self.probed = engine.derive_many(
            "probes for subsets",
            used,
            lambda ctx, _k, number: self._probe_targets(ctx, ctx.get(addresses, number)),
        )
        self.faults = engine.derive("faults of addresses for subsets", addresses, self._find_fault)

    def obstacle(self, ctx: Context, to: SubsetAddress | None, plan: SteeringPlan | None) -> Obstacle | None:
        """Return why a group has no address, or why a name with this *plan* must avoid it; or else None."""
        if to is not None:
            fault = ctx.get(self.faults, to.number)
            if fault is None or (not fault.is_down and plan and plan.relies_on_peers):
                return None
            remedy = f"{ASK_OPERATOR}, and allow connections to the {_PORTS} of its Pods"
            return Obstacle(fault.cause, remedy, allows_last_resort=not fault.is_down)
        if ctx.get(self.gateway, ONLY) is None:
            return Obstacle(
                "this cluster has no east-west gateway that can carry subsets",
                f"let peerd run one with Envoy 1.{OLDEST_ENVOY} or later, and keep its {_PORTS} free",
            )
        return Obstacle(
            "our east-west gateway has no address for these Pods yet",
            f"if this lasts, see the status of that Gateway, and the limits {SUBSET_ADDRESSES.name} and"
            f" {SUBSET_ADDRESS_SHARE.name}",
        )

    def _usable_gateway(self, _ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> Gateway | None:
        """Return our first gateway, if it can carry subsets. Peers know the identity of no other."""
        first = gateways[0]
        has_conflict = any(port(first) in SUBSET_PORTS for port in (hbone_port, exposed_port, sidecar_port))
        is_old = is_older_envoy(self._given.settings.envoy_image, OLDEST_ENVOY)
        return first if is_own(first) and not has_conflict and not is_old else None

    def _services(self, ctx: Context, _key: str, gateway: Gateway) -> dict[int, _Address]:
        """Return the gateway's Services for subsets by number, if they lead to the right port."""
        meta, found = gateway.metadata, {}
        for number, target in enumerate(SUBSET_PORTS):
            name = subset_service(meta.name, number)
            service = ctx.get(self._given.inputs.services, f"{meta.namespace}/{name}")
            if service and (address := self._own.service(ctx, gateway, name, target)):
                text = service.metadata.annotations.get(SUBSET_RESERVATIONS, "")
                found[number] = _Address(SubsetAddress(number, address), text)
        return found

    def _listeners(self, ctx: Context, _number: int, address: SubsetAddress) -> dict[str, GatewayListener]:
        """Return the Envoy listeners behind an address, one for each IP that the Gateway may bind."""
        gateway, key = ctx.get(self.gateway, ONLY), str(address.gateway.gateway)
        binds = bind_addresses(gateway) if gateway else ()
        listeners = (GatewayListener(key, ListenerKind.SUBSETS, bind, address.port) for bind in binds)
        return {listener.name: listener for listener in listeners}

    def _replicas(
        self, ctx: Context, _key: str, addresses: tuple[SubsetAddress, ...]
    ) -> tuple[NetworkGateway, ...] | None:
        """Return the gateway's ready Pods, each with the port behind the first address."""
        gateway = ctx.get(self.gateway, ONLY)
        return self._own.replicas(ctx, gateway, addresses[0].port) if gateway else None

    def _probe_targets(self, ctx: Context, address: SubsetAddress | None) -> ProbeTargets:
        return probe_targets(address.gateway, *ctx.find(self.replicas, ONLY)) if address else {}

    def _find_fault(self, ctx: Context, _number: int, address: SubsetAddress) -> GatewayFault | None:
        if (callers := ctx.get(self.callers, ONLY)) is None or not callers.issuers:
            return GatewayFault(f"our gateway {address.gateway.gateway} is not ready")
        return self._own.fault(ctx, address.gateway, *ctx.find(self.replicas, ONLY))


def _reservations(_ctx: Context, number: int, found: _Address) -> dict[tuple[str, str, int], SubsetAddress]:
    """Return an address once for each Service in which it stands for a group."""
    return {
        (service, each.link, number): replace(found.address, selector=each.selector)
        for service, each in decode_reservations(found.reservations).items()
    }
