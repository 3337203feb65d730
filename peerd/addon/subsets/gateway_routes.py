"""Derives what our gateway needs to lead each address for subsets to its peer and group."""

from peerd.addon.subsets.assignments import SubsetAssignments
from peerd.addon.subsets.records import PeerMembers, SubsetAssignment
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.hop.targets import peer_upstream
from peerd.derive.imports.health import healthiest
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.model.hop import HopTarget
from peerd.model.subset_addresses import RemoteGroup, SubsetRoute, subset_target


class SubsetGatewayRoutes:
    """Keeps the `routes` by `<host>:<port>`, and the peers' gateways in `targets`.

    `wanted` has the groups that need an address, each with the key of our Gateway.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads, subsets: SubsetAssignments) -> None:
        self._given, gateway = given, subsets.addresses.gateway
        self.routes = engine.derive_many("routes for subsets", subsets.table, _routes)
        links = engine.distinct(
            "links of subsets",
            (subsets.by_peer,),
            lambda to: [to.peer.link] if to.addresses or to.wanted else [],
        )
        self.targets = engine.derive_many("targets for subsets", links, self._target)
        self.wanted = engine.derive(
            "wanted addresses",
            engine.distinct("groups that need an address", (subsets.by_peer,), _wanted),
            lambda ctx, _key, _group: str(own.key) if (own := ctx.get(gateway, ONLY)) else None,
        )

    def _target(self, ctx: Context, key: str, _link: str) -> dict[str, HopTarget]:
        """Return the healthiest addresses of a peer's gateway."""
        given = self._given
        if (link := ctx.get(given.gateways.remote, key)) is None:
            return {}
        network = remote_network(link, ctx.get(given.inputs.views, key))
        gateways = healthiest(given.gateways.present(ctx, key, network))
        return {subset_target(key): peer_upstream(ctx, key, gateways)} if gateways else {}


def _wanted(to: PeerMembers) -> list[RemoteGroup]:
    service = to.peer.facts.imported.service.resource_name
    return [RemoteGroup(service, to.peer.link, selector, to.is_spare) for selector in to.wanted]


def _routes(_ctx: Context, key: str, subsets: SubsetAssignment) -> dict[str, tuple[SubsetRoute, ...]]:
    """Return a hostname's routes. They ignore health and weights, so they exist before Envoys need them."""
    routes = tuple(
        SubsetRoute(address.port, subset_target(to.peer.link), address.selector, to.only_for)
        for to in subsets.peers
        for address in to.addresses
        if to.peer.envoy.is_eligible
    )
    ports = {port for to in subsets.peers for port in to.peer.envoy_ports} if routes else ()
    return {f"{key.partition('/')[2]}:{port}": routes for port in sorted(ports)}
