"""Reads the addresses that our gateway has for subsets, with their reservations and their health.

peerd/gateway/subset_addresses.py writes them. They lead to ports that the gateway's Pods need not declare, so
a new subset replaces no Pod.
"""

from msgspec.structs import replace

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import bind_addresses, exposed_port, is_own
from peerd.derive.hop.links import OLDEST_ENVOY, HopLinks
from peerd.derive.hop.replicas import as_network_gateway, gateway_if_ready, probed_health
from peerd.derive.imports.entrances import hbone_port, sidecar_port
from peerd.derive.imports.health import address_text
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.subsets.records import Obstacle, SubsetAddress
from peerd.limits import SUBSET_ADDRESS_SHARE, SUBSET_ADDRESSES
from peerd.model.address import parse_ip
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_config import GatewayListener, ListenerKind, is_older_envoy
from peerd.model.keys import SUBSET_RESERVATIONS
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record
from peerd.model.routing import Health
from peerd.model.subset_addresses import SUBSET_PORTS, decode_reservations, subset_service

_CHECK = "let an operator run peerd check"


class _Address(Record, frozen=True):
    """One of the gateway's Services for subsets, with the text of its annotation."""

    address: SubsetAddress
    reservations: str


class SubsetAddresses:
    """Keeps the addresses in `reserved`, by a Service's `<namespace>/<name>` and a link.

    Under `ONLY`, `gateway` has the Gateway that can carry subsets. While it has an address, `callers` says
    who may use that, `replicas` has its ready Pods, and `links` has the peers that it leads to.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, hop: HopLinks) -> None:
        self._given = given
        self._pods = engine.index("ready Pods of Gateways", given.inputs.pods, gateway_if_ready)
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
        self._obstacles = engine.derive("faults of addresses for subsets", addresses, self._find_obstacle)

    def obstacle(self, ctx: Context, address: SubsetAddress | None) -> Obstacle | None:
        """Return why a group has no *address*, or why that must get no requests; None if it works."""
        if address is not None:
            return ctx.get(self._obstacles, address.number)
        if ctx.get(self.gateway, ONLY) is None:
            return Obstacle(
                "this cluster has no east-west gateway that can carry subsets",
                f"let peerd run one with Envoy 1.{OLDEST_ENVOY} or later, and keep its ports"
                f" {SUBSET_PORTS[0]} to {SUBSET_PORTS[-1]} free",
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
            service = ctx.get(
                self._given.inputs.services, f"{meta.namespace}/{subset_service(meta.name, number)}"
            )
            if service is None or (ip := parse_ip(service.spec.cluster_ip)) is None:
                continue
            if any((port.port, port.target_port) == (HBONE_PORT, target) for port in service.spec.ports):
                address = as_network_gateway(self._given.mesh.of(ctx), gateway, ip, HBONE_PORT)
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
        if (gateway := ctx.get(self.gateway, ONLY)) is None:
            return None
        mesh, pods = self._given.mesh.of(ctx), ctx.find(self._pods, str(gateway.key))
        return tuple(as_network_gateway(mesh, gateway, pod.addresses[0], addresses[0].port) for pod in pods)

    def _probe_targets(
        self, ctx: Context, address: SubsetAddress | None
    ) -> dict[tuple[str, str, str], NetworkGateway]:
        """Return an address and the gateway's Pods in the form of `Commit.paths`."""
        targets = (address.gateway, *ctx.find(self.replicas, ONLY)) if address else ()
        return {(to.gateway.namespace, to.gateway.name, address_text(to)): to for to in targets}

    def _find_obstacle(self, ctx: Context, _number: int, address: SubsetAddress) -> Obstacle | None:
        """Return why our gateway cannot take the requests for an address now, or None."""
        key, callers = str(address.gateway.gateway), ctx.get(self.callers, ONLY)
        replicas, probes = ctx.find(self.replicas, ONLY), ctx.get(self._given.inputs.probes, key)
        if not replicas or callers is None or not callers.issuers:
            return Obstacle(f"our gateway {key} is not ready", _CHECK)
        silent = [to for to in (address.gateway, *replicas) if probed_health(to, probes) is Health.FAILING]
        if not silent:
            return None
        return Obstacle(
            f"our gateway {key} does not answer probes at {address_text(silent[0])}",
            f"allow connections to the ports {SUBSET_PORTS[0]} to {SUBSET_PORTS[-1]} of its Pods,"
            f" or {_CHECK}",
            allows_last_resort=address.gateway not in silent,
        )


def _reservations(_ctx: Context, number: int, found: _Address) -> dict[tuple[str, str, int], SubsetAddress]:
    """Return an address once for each Service in which it stands for a group."""
    return {
        (service, each.link, number): replace(found.address, selector=each.selector)
        for service, each in decode_reservations(found.reservations).items()
    }
