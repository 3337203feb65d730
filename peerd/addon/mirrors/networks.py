"""Derives the Istio networks and east-west Gateways of each mirror, with the addresses that answer probes.

A link is a gateway for istiod too, but with all its addresses, and for all clusters of its network. So a peer
gets network names of its own wherever istiod would otherwise use the link. With a local hop, the Envoys'
gateway of `private_network` is the hop's Service.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import count
from math import ceil

from msgspec.structs import replace

from peerd.addon.mirrors.bridge_ports import needed_bridge_ports
from peerd.addon.mirrors.node_ports import NodePortServices
from peerd.addon.routing.assignment import LoadAssignment, PeerAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.subsets.records import PeerMembers, SubsetAddress
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.draining import remaining_share
from peerd.derive.imports.health import LinkHealth, healthiest
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.incremental.steps import AfterSteps
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import label_value, mirrored_name
from peerd.derive.problems import keyed, some_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import NetworkGateway
from peerd.model.hop import hop_service, port_of_link
from peerd.model.kube.gateway import Gateway
from peerd.model.mirror import ENVOYS, SIDECARS, WEIGHT_FACTOR, ZTUNNELS, Mirror, MirrorGateway, MirrorKey
from peerd.model.private_networks import PrivateNetwork
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record
from peerd.model.routing import Health

_MAY_BE_NEEDED = Health.RECOVERING, Health.FLAPPING, Health.LOSSY


def private_network(cluster: str) -> str:
    """Return the name of the Istio network that peerd makes for this peer alone: `peerd.<cluster>`."""
    return label_value(PrivateNetwork.DIRECT + cluster)


def switched_network(cluster: str) -> str:
    """Return the name of the peer's network that loses its gateway while a healthier peer exists.

    WorkloadEntries in this network then get no calls, without being rewritten.
    """
    return label_value(PrivateNetwork.SWITCHED + cluster)


def _hop_network(cluster: str) -> str:
    """Return the name of the peer's network whose gateway is the local hop. ztunnels use it with the hop.

    Its gateway exists before and after that. If one address replaced another, ztunnels would lose the old
    gateway while their endpoints still name it.
    """
    return label_value(PrivateNetwork.HOP + cluster)


def sidecar_network(cluster: str) -> str:
    """Return the name of the peer's network whose gateway has only the port for calls between sidecars."""
    return label_value(PrivateNetwork.SIDECARS + cluster)


def network_of_envoys(peer: PeerAssignment) -> str:
    """Return the Istio network of the synthetic Pods that lead Envoys to a peer's gateway.

    It is the peer's real network, unless that is ours too, or Envoys use the local hop.
    """
    origin = peer.facts.imported.origin
    return private_network(peer.cluster) if peer.hop.carries_envoys or origin.flat else origin.network


class SpreadNetwork(Record, frozen=True, order=True):
    """A copy of the network `plain`, whose gateway gives Envoys several `endpoints` (spreading.py)."""

    cluster: str
    plain: str
    endpoints: int

    @property
    def name(self) -> str:
        """The network's name, from the cluster, the number of endpoints and a hash."""
        readable = f"{PrivateNetwork.SPREAD}{self.cluster[:24]}-{self.endpoints}"
        return mirrored_name(readable, f"{self.cluster} {self.plain}")

    def gateway(self, plain: MirrorGateway) -> MirrorGateway:
        """Return a copy of the *plain* gateway for this network, with enough listeners for `endpoints`.

        Envoys get one endpoint for each listener and each address of their IP family, so several addresses
        need fewer listeners. Unused listeners bring the total to a divisor of `WEIGHT_FACTOR`.
        """
        addresses = max(Counter(":" in address for address in plain.addresses).values())
        listeners = ceil(self.endpoints / addresses)
        total = next(total for total in count(listeners) if WEIGHT_FACTOR % total == 0)
        return replace(plain, network=self.name, listeners=listeners, unused_listeners=total - listeners)


class _PeerNetwork(Record, frozen=True):
    """How one link's peer is reached: its network, its healthiest gateways, and the local hop."""

    link: str
    cluster: str
    network: str
    gateways: tuple[NetworkGateway, ...]  # the healthiest
    health: Health
    rank: int  # among the links to its cluster; a new link, which no probe has tried yet, must not win
    sidecar_port: int
    is_avoided: bool
    hop: NetworkGateway | None
    hop_host: str  # what ztunnels get in place of its cluster IP
    uses_hop: bool
    is_flat: bool
    nodes_host: str  # of the Service that leads ztunnels to `gateways`, if these have another port than 15008

    @property
    def network_of_ztunnels(self) -> str:
        """The Istio network in which ztunnels see the mirror's Pods, and so the gateway that they use."""
        if self.is_flat:
            return self.network
        return _hop_network(self.cluster) if self.uses_hop else self.direct_network

    @property
    def direct_network(self) -> str:
        """The Istio network through which ztunnels reach the peer's gateway without the local hop.

        For ztunnels, istiod assumes that a mirror's gateway has port 15008. Another port needs a Service
        (node_ports.py), or else the link itself, and so the peer's real network.
        """
        ports = {gateway.address.hbone_mtls_port for gateway in self.gateways}
        return private_network(self.cluster) if ports == {HBONE_PORT} or self.nodes_host else self.network


class MirrorNetworks:
    """Derives the list of mirrors, and the Istio networks and Gateways of each.

    `mirrors` is keyed by link. By cluster, `of_ztunnels` has the network that ztunnels see, and
    `switched_off` marks the peers whose `switched_network` has no gateway now.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
        spread: Collection[SpreadNetwork, SpreadNetwork],
        *,
        subsets: Collection[tuple[str, str], PeerMembers],
    ) -> None:
        self._mesh = given.mesh
        self._views = given.inputs.views
        self._gateways = gateways = given.gateways
        self._hop, self._host_for_ztunnels = tables.hop, given.own_gateway.host_for_ztunnels
        self._port_override = given.inputs.port_override
        self._nodes = NodePortServices(given)
        self._spread = engine.index("networks that spread, by cluster", spread, lambda _k, to: (to.cluster,))
        reserved = engine.derive_many("addresses of peers' groups", subsets, _subset_addresses)
        self._for_subsets = engine.index("such addresses by cluster", reserved, lambda key, _to: key[:1])
        self._own_gateways = given.info.gateways
        obstacles = engine.derive("obstacles to the hop", assignments, _hop_bypass)
        bypassing = engine.index(
            "names that Envoys call past the hop", obstacles, lambda _key, _text: (ONLY,)
        )
        self._bypassed = engine.view("any name past the hop", bypassing, lambda _old, _new: True)
        self._with_entries = engine.distinct(
            "any name with entries", (assignments,), lambda to: [ONLY] if to.name.has_entries else []
        )
        self._needed = engine.distinct("unhealthy peers that entries need", (assignments,), _needed_peers)
        self._bridge_ports = needed_bridge_ports(engine, given)
        self._links = links = engine.derive(
            "peers of links",
            gateways.remote,
            self._peer,
            joined=(self._views, gateways.health, gateways.duplicates.displaced, tables.hop.in_use),
        )
        self.mirrors = engine.derive("mirrors", links, lambda _c, _k, to: Mirror(to.cluster, to.is_avoided))
        by_cluster = engine.index(
            "links of mirrors", links, lambda _k, to: [to.cluster] if to.cluster else []
        )
        peers = engine.derive(
            "mirrored peers",
            by_cluster,
            lambda _c, _k, group: min(group, key=lambda to: (to.health, to.rank)),
        )
        self.node_ports = engine.derive_many(
            "Services of peers' node ports",
            peers,
            lambda ctx, cluster, to: {} if to.is_flat else self._nodes.objects(ctx, cluster, to.gateways),
        )
        self._healths = engine.distinct("healths of peers", (peers,), lambda peer: [peer.health])
        self.of_ztunnels = engine.derive(
            "networks of mirrors", peers, lambda _c, _k, to: to.network_of_ztunnels
        )
        # The switch acts on all names at once, so it waits for the WorkloadEntries of those that avoid it.
        outranked = engine.derive("peers behind a healthier one", peers, self._is_switched_off)
        self.switched_off = AfterSteps(engine, "peers that are switched off", outranked)
        self.gateways = engine.derive_many(
            "gateways of mirrors", peers, self._objects, joined=(self.switched_off,)
        )
        by_network = engine.index(
            "peers by network",
            peers,
            lambda _key, peer: [peer.network] if peer.gateways and not peer.is_flat else [],
        )
        self.diagnostics = engine.union(
            "problems of networks",
            engine.derive_many("networks with several peers", by_network, _check_network),
            engine.derive_many(
                "gateways in other IP families", tables.families.missing, self._check_family, joined=(links,)
            ),
            engine.derive_many("Envoys without the hop", bypassing, self._report_hop_bypass),
        )

    def _peer(self, ctx: Context, link: str, gateway: Gateway) -> _PeerNetwork | None:
        """Return the cluster, network, gateways and health of a link's peer.

        Return None for a link to our own cluster, and for a duplicate that another link displaces.
        """
        view = ctx.same(self._views)
        info = None if view is None else view.info
        cluster = gateway.metadata.labels.get(keys.CLUSTER, "") if info is None else info.cluster
        if cluster == self._mesh.settings.cluster_id or ctx.same(self._gateways.duplicates.displaced):
            return None
        network = remote_network(gateway, view) if info is None else info.network
        is_flat = network == self._mesh.of(ctx).network != ""
        health = self._gateways.best_health(ctx, link, network)
        gateways = self._gateways.present(ctx, link, network)
        if not is_flat and not gateways:
            network = private_network(cluster)  # istiod would take a network without a name for our own
        if is_flat:
            health = (ctx.same(self._gateways.health) or LinkHealth()).pods
        hop = ctx.get(self._hop.service, ONLY) if gateways and not is_flat else None
        return _PeerNetwork(
            link=link,
            cluster=cluster,
            network=network,
            gateways=healthiest(gateways),
            health=health,
            rank=len(self._gateways.duplicates.preferred(ctx, link)),
            sidecar_port=0 if info is None else info.sidecar_port,
            is_avoided=health is Health.FAILING or not remaining_share(gateway, info),
            hop=hop,
            hop_host=self._host_for_ztunnels(ctx, hop, hop_service(hop.gateway.name)) if hop else "",
            is_flat=is_flat,
            nodes_host="" if is_flat else self._nodes.host(ctx, cluster, healthiest(gateways)),
            uses_hop=bool(gateways) and ctx.same(self._hop.in_use) is not None,
        )

    def _is_switched_off(self, ctx: Context, cluster: str, peer: _PeerNetwork) -> bool | None:
        """Return True if the peer's `switched_network` must lose its gateway, as another is healthier."""
        if peer.health in _MAY_BE_NEEDED and ctx.get(self._needed, cluster) is not None:
            return None
        if peer.uses_hop and not ctx.get(self._bypassed, ONLY):
            return None  # no entry needs the switch, which would cost istiod a full push
        better = (health for health in Health if health < peer.health)
        return any(ctx.get(self._healths, health) is not None for health in better) or None

    def _report_hop_bypass(self, ctx: Context, _key: str, texts: Sequence[str]) -> dict[str, Diagnostic]:
        """Return the warning, on our own Gateway, that Envoys call some hostnames without the local hop."""
        where = f"Gateway/{ctx.find(self._own_gateways, ONLY)[0].key}", keys.LOCAL_HOP.field
        return keyed([HopProblem.HopNotForEnvoys(*where, some_of(texts))], "hop of Envoys")

    def _check_family(self, ctx: Context, link: str, family: str) -> dict[str, Diagnostic]:
        """Return a warning that Envoys cannot use a link's gateway, which lacks their IP *family*.

        They need no such address while they use the local hop, or for Pods on our own network.
        """
        peer = ctx.same(self._links)
        if peer is None or peer.is_flat or (peer.uses_hop and not ctx.get(self._bypassed, ONLY)):
            return {}
        where = f"Gateway/{link}", "spec.addresses"
        return keyed([AddonProblem.GatewayLacksIpFamily(*where, peer.cluster, family)])

    def _objects(self, ctx: Context, cluster: str, peer: _PeerNetwork) -> dict[MirrorKey, MirrorGateway]:
        """Return the Gateways of a peer's mirror: one for each of its networks, kind of proxy and port.

        Their names differ, because istiod tells the gateways of all clusters apart by name and address.
        """
        networks = [(private_network(cluster), ENVOYS)]
        if not peer.is_flat:
            networks.append((peer.network, ENVOYS))
        # A gateway that comes or goes makes istiod send each Envoy its whole configuration.
        settings = self._mesh.settings
        may_switch = (
            ctx.get(self._with_entries, ONLY) is not None
            if settings.only_asked_names
            else settings.global_names
        )
        if may_switch and not ctx.same(self.switched_off):
            networks.append((switched_network(cluster), ENVOYS))
        if ctx.get(self._bridge_ports, (peer.link, peer.sidecar_port)):
            to_hop = private_network(cluster) if peer.uses_hop else ""
            networks += [(network, SIDECARS) for network, _ in networks if network != to_hop]
        if peer.direct_network != peer.network:
            networks.append((private_network(cluster), ZTUNNELS))
        if peer.hop:
            networks.append((_hop_network(cluster), ZTUNNELS))
        if peer.sidecar_port:
            networks.append((sidecar_network(cluster), SIDECARS))
        hop_port = HBONE_PORT if self._dials_listed_port(ctx) else port_of_link(peer.link)
        gateways = [
            each for network, callers in networks for each in _by_port(peer, network, callers, hop_port)
        ]
        for address in ctx.find(self._for_subsets, cluster):
            own = address.gateway
            gateway = MirrorGateway(
                address.network(cluster), (own.value,), HBONE_PORT, own.service_account, ENVOYS
            )
            gateways.append((own.namespace, gateway))
        gateways += [
            (namespace, copy.gateway(gateway))
            for copy in ctx.find(self._spread, cluster)
            for namespace, gateway in gateways
            if (gateway.network, gateway.callers) == (copy.plain, ENVOYS)
        ]
        return {
            (cluster, "gateways", namespace, f"{gateway.network}.{gateway.callers}.{gateway.port}"): gateway
            for namespace, gateway in gateways
        }

    def _dials_listed_port(self, ctx: Context) -> bool:
        """Return whether an istiod makes Envoys dial the port that a Gateway lists, instead of 15008."""
        override = ctx.get(self._port_override, ONLY)
        return override is not None and override.dials_listed_port


def _by_port(
    peer: _PeerNetwork, network: str, callers: str, hop_port: int
) -> Iterator[tuple[str, MirrorGateway]]:
    """Yield a Gateway for each port on which *callers* enter *network*, with the namespace of its account.

    It has the peer's healthiest addresses, or that of the local hop. Envoys get the hop with *hop_port*.
    """
    for_envoys = peer.uses_hop and (network, callers) == (private_network(peer.cluster), ENVOYS)
    if (hop := peer.hop) and (for_envoys or network == _hop_network(peer.cluster)):
        host, port = (hop.value, hop_port) if for_envoys else (peer.hop_host, HBONE_PORT)
        yield hop.namespace, MirrorGateway(network, (host,), port, hop.service_account, callers)
        return
    addresses: dict[int, set[str]] = {}
    if callers == ZTUNNELS and peer.nodes_host:
        addresses[HBONE_PORT] = {peer.nodes_host}
    for gateway in () if addresses else peer.gateways:
        port = peer.sidecar_port if callers == SIDECARS else gateway.address.hbone_mtls_port
        addresses.setdefault(port, set()).add(gateway.value)
    for port, values in addresses.items():
        first = peer.gateways[0]
        yield (
            first.namespace,
            MirrorGateway(network, tuple(sorted(values)), port, first.service_account, callers),
        )


def _subset_addresses(
    _ctx: Context, key: tuple[str, str], to: PeerMembers
) -> dict[tuple[str, int], SubsetAddress]:
    """Return the addresses of our gateway that lead to a peer's groups, by cluster and number."""
    return {(key[1], address.number): replace(address, selector="") for address in to.addresses}


def _needed_peers(assignment: LoadAssignment) -> Iterator[str]:
    """Yield the recovering or lossy clusters that Envoys still call by a global name's WorkloadEntry.

    They get calls because the healthy clusters are too small, so their gateway must not be switched off.
    """
    for peer in assignment.peers:
        is_selected, call_share = peer.envoy.entry and peer.envoy.entry.is_selected, peer.call_share
        is_called = is_selected and call_share.is_called and not call_share.last
        if is_called and peer.facts.imported.health in _MAY_BE_NEEDED:
            yield peer.cluster


def _hop_bypass(_ctx: Context, key: str, assignment: LoadAssignment) -> str | None:
    """Return "<hostname> (<reason>)" if Envoys call this hostname without the local hop, or else None."""
    if assignment.name.hop is None or assignment.name.hop.is_waypoint or not assignment.hop_bypass_reason:
        return None
    return f"{key.partition('/')[2]} ({assignment.hop_bypass_reason})"


def _check_network(_ctx: Context, network: str, peers: Sequence[_PeerNetwork]) -> dict[str, Diagnostic]:
    """Return an error for each peer whose ztunnel calls use a *network* that several peers share.

    istiod would use one gateway for all of them, but a peer's gateway leads only to its own cluster.
    """
    clusters, field = some_of({peer.cluster for peer in peers}), f"metadata.labels[{keys.NETWORK}]"
    return keyed(
        AddonProblem.ClustersShareNetwork(f"Gateway/{peer.link}", field, network, clusters)
        for peer in peers
        if len(peers) > 1 and peer.network_of_ztunnels == network
    )
