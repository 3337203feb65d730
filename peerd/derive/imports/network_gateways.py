"""Gateways into other networks, and their identities (wire-contract §4.6).

They come from Gateways of class `istio-remote`. If such a Gateway has an HBONE listener, its own addresses
are used as long as they are not outdated (outdated_links.py). If the Gateway has no HBONE listener, or if it
prefers NodePort, the addresses that the peer announces are used (decision D15, candidates.py).
"""

from collections.abc import Container

import msgspec

from peerd.derive.addresses import parse_address
from peerd.derive.given import Given
from peerd.derive.imports.duplicate_links import DuplicateLinks
from peerd.derive.imports.gateway_addresses import (
    GatewayAddresses,
    find_gateway_addresses,
    hbone_port,
    is_automatic,
)
from peerd.derive.imports.health import LinkHealth, address_text, link_health, with_health
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.incremental.steps import Gradual
from peerd.derive.local.mesh import ONLY, MeshFacts
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.address import GatewayAddress, NamespacedHostname, NetworkAddress, Workload, WorkloadType
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Freshness, GatewayHistory, NetworkGateway, PeerView
from peerd.model.keys import GATEWAY_ACCOUNT, TRUST_DOMAIN
from peerd.model.kube.gateway import (
    EAST_WEST_CLASS,
    EAST_WEST_CLASSES,
    REMOTE_CLASS,
    Gateway,
    GatewayWithoutRole,
)
from peerd.model.kube.meta import ObjectKey, oldest_first
from peerd.model.mesh import Settings
from peerd.model.private_networks import is_private_network
from peerd.model.problems.links import LinkProblem
from peerd.model.routing import Health


def trusted_namespaces(gateway_class: str, settings: Settings) -> tuple[str, ...]:
    """Return the namespaces in which Gateways of this class have an effect; the system namespace is first."""
    listed = settings.trusted_gateway_namespaces
    if gateway_class in EAST_WEST_CLASSES:
        listed = (*settings.gateway_namespaces, *listed)
    return tuple(dict.fromkeys((settings.system_namespace, *listed)))


def untrusted(gateway: Gateway, settings: Settings) -> Diagnostic | None:
    """Return an error if *gateway* is a multicluster Gateway that must have no effect, otherwise None."""
    gateway_class, namespace = gateway.spec.gateway_class_name, gateway.metadata.namespace
    if gateway_class != REMOTE_CLASS and gateway_class not in EAST_WEST_CLASSES:
        return None
    if isinstance(gateway, GatewayWithoutRole):
        return LinkProblem.NamespaceLacksRole(f"Gateway/{gateway.key}", "metadata.namespace", namespace)
    trusted = trusted_namespaces(gateway_class, settings)
    if namespace in trusted:
        network = gateway.metadata.labels.get(keys.NETWORK, "")
        where = f"Gateway/{gateway.key}", f"metadata.labels[{keys.NETWORK}]"
        return LinkProblem.NetworkIsPrivate(*where, network) if is_private_network(network) else None
    flag = "--trusted-gateway-namespaces"
    if gateway_class == EAST_WEST_CLASS:
        flag += " (or to --gateway-namespaces, so that peerd also runs the gateway)"
    return LinkProblem.NamespaceNotTrusted(
        f"Gateway/{gateway.key}", "metadata.namespace", gateway_class, ", ".join(trusted), namespace, flag
    )


def remote_network(gateway: Gateway, view: PeerView | None) -> str:
    """Return the network in the Gateway's label. Without that label, use the peer's announcement (D15)."""
    network = gateway.metadata.labels.get(keys.NETWORK, "")
    return network or ("" if view is None or view.info is None else view.info.network)


def network_gateways(
    gateway: Gateway,
    view: PeerView | None,
    mesh: MeshFacts,
    gateway_addresses: GatewayAddresses,
    *,
    spare: bool = False,
) -> tuple[NetworkGateway, ...]:
    """Return the gateways into the network of an istio-remote Gateway: one for each valid address, in order.

    The trust domain comes from the Gateway's annotation (decision D29). Without that annotation, the mesh's
    trust domain is used. With *spare*, the result includes addresses that are only probed.
    """
    network = remote_network(gateway, view)
    if not network:
        return ()
    meta = gateway.metadata
    trust_domain = TRUST_DOMAIN.read(meta) or mesh.identity_domain
    info = None if view is None else view.info
    account, namespace = gateway.service_account, meta.namespace
    if info is not None and info.gateway_service_account and not GATEWAY_ACCOUNT.read(meta):
        account, namespace = info.gateway_service_account, info.gateway_namespace or namespace
    addresses = [(*gateway_address, False, 0) for gateway_address in gateway_addresses.used]
    if spare:
        addresses += [(*gateway_address, True, 0) for gateway_address in gateway_addresses.spare]
        addresses += [
            (*gateway_address, True, number)
            for number, gateway_address in enumerate(gateway_addresses.reserves, 1)
        ]
    gateways: list[NetworkGateway] = []
    for address, from_peer, is_spare, reserve in addresses:
        ip = parse_address(address.value)
        if not 0 < address.port < 65536 or (address.type == "IPAddress" and ip is None):
            continue
        # Treat a value as an IP address if it parses as one, even if its type is Hostname.
        destination: NetworkAddress | NamespacedHostname = (
            NamespacedHostname(namespace, address.value) if ip is None else NetworkAddress(network, ip)
        )
        gateways.append(
            NetworkGateway(
                network=network,
                address=GatewayAddress(destination, address.port),
                namespace=namespace,
                service_account=account,
                trust_domain="" if trust_domain == "cluster.local" else trust_domain,
                gateway=ObjectKey(meta.namespace, meta.name),
                value=address.value,
                address_from_peer=from_peer,
                network_from_peer=is_automatic(gateway) or not meta.labels.get(keys.NETWORK),
                cluster=meta.labels.get(keys.CLUSTER) or (info.cluster if info is not None else ""),
                created=meta.creation_timestamp,
                spare=is_spare,
                reserve=reserve,
            )
        )
    return tuple(gateways)


def gateway_workload(gateway: NetworkGateway) -> Workload:
    """Return the Workload with which ztunnel checks the gateway's certificate (wire-contract §3.4, §4.3).

    If a connection fails before it reaches a Pod, ztunnel's metrics show the cluster and the workload name of
    this Workload (§5.9).
    """
    uid = f"NetworkGateway/{gateway.network}/{gateway.value}/{gateway.address.hbone_mtls_port}"
    destination = gateway.address.destination
    has_ip = isinstance(destination, NetworkAddress)
    return Workload(
        uid=uid,
        name=uid,
        namespace=gateway.namespace,
        addresses=(destination.address,) if isinstance(destination, NetworkAddress) else (),
        hostname="" if has_ip else gateway.value,
        network=gateway.network,
        trust_domain=gateway.trust_domain,
        service_account=gateway.service_account,
        workload_name=gateway.service_account,  # as in Istio, a gateway is named after its account
        cluster_id=gateway.cluster,
        workload_type=WorkloadType.DEPLOYMENT,  # istiod leaves it unset (golden: networks)
    )


class NetworkGateways:
    """NetworkGateway records, keyed by (Gateway namespace, Gateway name, position of the address)."""

    def __init__(self, engine: Engine, given: Given) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._own = given.own_addresses
        self._all = given.inputs.gateways
        self._histories = given.inputs.histories
        self._is_addon = given.settings.mode.has_istiod
        # All multicluster classes are checked here, so that no other file has to repeat the check.
        wrong = engine.derive_many("wrong gateways", given.inputs.gateways, self._check)
        self.remote = self.of_classes(engine, "remote gateways", {REMOTE_CLASS})
        self.duplicates = DuplicateLinks(engine, given, self.remote)
        self.gateway_addresses = engine.derive(
            "gateway addresses of peers",
            self.remote,
            self._gateway_addresses,
            joined=(given.inputs.views, given.inputs.histories),
        )
        joined = (given.inputs.views, self.gateway_addresses)
        self.health = engine.derive(
            "health of links",
            self.remote,
            lambda ctx, _key, link: (
                link_health(link, ctx.same(given.inputs.probes))
                if given.settings.probe_failover
                else LinkHealth()
            ),
            joined=(given.inputs.probes,),
        )
        self.answering = engine.distinct("links that answer", (self.health,), lambda to: [ONLY] * to.answers)
        self.table = engine.derive_many(
            "network gateways", self.remote, self._gateways, joined=(*joined, self.health)
        )
        self._by_link = engine.index("gateways by link", self.table, lambda _key, each: (str(each.gateway),))
        # This table also has unused addresses. The key is (Gateway namespace, Gateway name, address).
        self.probed = engine.derive_many("probed gateways", self.remote, self._probed, joined=joined)
        self.diagnostics = (
            wrong,
            engine.derive_many("outdated links", self.gateway_addresses, _check_gateway_addresses),
        )
        self._views = given.inputs.views
        self.by_network = engine.index(
            "gateways by network", self.table, lambda _key, gateway: (gateway.network,)
        )
        # Imported endpoints read this view. When a large peer's gateway gets a new address, the peer's
        # endpoints are updated over several batches (D3).
        ranked = engine.derive("gateways with their relative health", self.by_network, _with_relative_health)
        self.gradual = Gradual(engine, "gateways as imports see them", ranked, _same_links)
        # Workloads name one gateway of their network. Its new address also reaches them over several batches.
        chosen = engine.derive("gateway of each network", self.by_network, self._choose)
        self.chosen = Gradual(engine, "gateways as workloads see them", chosen, _same_links)

    def into(self, ctx: Context, network: str) -> GatewayAddress | None:
        """Return the gateway address for the workloads of *network*."""
        chosen = ctx.find(self.chosen, network)
        return chosen[0].address if chosen else None

    def for_calls(self, ctx: Context, peer: str, network: str) -> tuple[NetworkGateway, ...]:
        """Return the gateways into *network* that lead to a peer. Their health is only for `healthiest`."""
        return self._select(ctx, peer, network, ctx.find(self.gradual, network))

    def best_health(self, ctx: Context, peer: str, network: str) -> Health:
        """Return the best health among the gateways that lead to a peer."""
        return min(
            (gateway.health for gateway in self.present(ctx, peer, network)), default=Health.NO_ADDRESS
        )

    def present(self, ctx: Context, peer: str, network: str) -> tuple[NetworkGateway, ...]:
        """Return the same as `for_calls`, with the real health. A change reaches the reader at once."""
        # Many peers may share a network, so look at all its gateways only if that is needed.
        gateways = tuple(each for each in ctx.find(self._by_link, peer) if each.network == network)
        if not gateways:
            gateways = ctx.find(self.by_network, network)
        return self._select(ctx, peer, network, gateways)

    def _select(
        self, ctx: Context, peer: str, network: str, gateways: tuple[NetworkGateway, ...]
    ) -> tuple[NetworkGateway, ...]:
        """Prefer the peer's own *gateways*. Into another network, those of other links lead to it too.

        Not so in a mirror: there, any further link could take the calls of a peer that has lost its gateway.
        """
        is_flat = network == self._mesh.of(ctx).network
        own = tuple(gateway for gateway in gateways if str(gateway.gateway) == peer)
        if self._is_addon and is_flat:
            # istiod uses a gateway only for another network. A mirror can invent one, but only for this port.
            usable = (gateway for gateway in own if gateway.address.hbone_mtls_port == HBONE_PORT)
            return tuple(usable)
        return own if own or is_flat or self._is_addon else gateways

    def _check(self, ctx: Context, _key: str, gateway: Gateway) -> dict[str, Diagnostic]:
        is_ours = gateway.spec.gateway_class_name in {REMOTE_CLASS, *EAST_WEST_CLASSES}
        if not is_ours or not ctx.ask(self._mesh.selected, gateway.metadata.namespace):
            return {}
        problem = untrusted(gateway, self._settings)
        return {} if problem is None else keyed((problem,))

    def of_classes(self, engine: Engine, name: str, classes: Container[str]) -> Collection[str, Gateway]:
        """Return the Gateways of these *classes* that have an effect."""

        def admit(ctx: Context, _key: str, gateway: Gateway) -> Gateway | None:
            if gateway.spec.gateway_class_name not in classes or untrusted(gateway, self._settings):
                return None
            return gateway if ctx.ask(self._mesh.selected, gateway.metadata.namespace) else None

        return engine.derive(name, self._all, admit)

    def _gateway_addresses(self, ctx: Context, _key: str, gateway: Gateway) -> GatewayAddresses:
        view = ctx.same(self._views)
        return find_gateway_addresses(
            gateway,
            None if view is None or view.freshness is Freshness.EXPIRED else view.info,
            lambda host: self._own.may_be_elsewhere(ctx, host, self._settings.domain),
            ctx.same(self._histories) or GatewayHistory(),
            home=self._settings.cluster_id,
            has_istiod=self._is_addon,
            cut_off=view is not None and (view.cut_off or view.freshness is Freshness.STALE),
        )

    def _find_gateways(self, ctx: Context, gateway: Gateway, *, spare: bool) -> tuple[NetworkGateway, ...]:
        view, gateway_addresses = ctx.same(self._views), ctx.same(self.gateway_addresses)
        if gateway_addresses is None:
            return ()
        # Istiod knows only the Gateway, not the data from its peer. But on port 15008, a mirror replaces it.
        is_replaced = hbone_port(gateway) == HBONE_PORT
        if self._is_addon and (gateway.metadata.labels.get(keys.NETWORK) or not is_replaced):
            view = None
        return network_gateways(gateway, view, self._mesh.of(ctx), gateway_addresses, spare=spare)

    def _gateways(
        self, ctx: Context, _key: str, gateway: Gateway
    ) -> dict[tuple[str, str, int], NetworkGateway]:
        meta = gateway.metadata
        gateways = with_health(
            self._find_gateways(ctx, gateway, spare=False), ctx.same(self.health) or LinkHealth()
        )
        # The key includes the position to keep the addresses in order, because only the first address is used
        # (see the quirks in the README of the golden files).
        return {(meta.namespace, meta.name, position): entry for position, entry in enumerate(gateways)}

    def _probed(
        self, ctx: Context, _key: str, gateway: Gateway
    ) -> dict[tuple[str, str, str], NetworkGateway]:
        meta = gateway.metadata
        gateways = self._find_gateways(ctx, gateway, spare=True)
        return {(meta.namespace, meta.name, address_text(entry)): entry for entry in reversed(gateways)}

    def _choose(
        self, ctx: Context, network: str, gateways: tuple[NetworkGateway, ...]
    ) -> tuple[NetworkGateway, ...] | None:
        """Prefer a Gateway labelled with *network*, then the oldest Gateway whose peer announces *network*.

        A peer that announces our own network is ignored. Otherwise, all our workloads would get that peer's
        gateway. The result is a tuple of one gateway, so it has the same form as a record of `by_network`.
        """
        chosen = next((gateway for gateway in gateways if not gateway.network_from_peer), None)
        if chosen is None and network == self._mesh.of(ctx).network:
            return None
        chosen = chosen or min(gateways, key=lambda gateway: oldest_first(gateway.created))
        # Health is left out, so that a failed probe does not derive all workloads of the network again.
        return (msgspec.structs.replace(chosen, health=Health.GOOD),)


def _with_relative_health(
    _ctx: Context, _network: str, gateways: tuple[NetworkGateway, ...]
) -> tuple[NetworkGateway, ...]:
    """Hide a health that all *gateways* share. The imports have it, and would otherwise be derived twice."""
    if len({each.health for each in gateways}) > 1:
        return gateways
    return tuple(msgspec.structs.replace(each, health=Health.GOOD) for each in gateways)


def _same_links(old: tuple[NetworkGateway, ...], new: tuple[NetworkGateway, ...]) -> bool:
    return {each.gateway for each in old} == {each.gateway for each in new}


def _check_gateway_addresses(
    _ctx: Context, key: str, gateway_addresses: GatewayAddresses
) -> dict[str, Diagnostic]:
    where, field = f"Gateway/{key}", "spec.addresses"
    problems = []
    if outdated := gateway_addresses.outdated:
        problems.append(LinkProblem.LinkOutdated(where, field, outdated.message, outdated.fix))
    if refused := ", ".join(gateway_addresses.refused):
        problems.append(LinkProblem.AnnouncedAddressRefused(where, field, refused))
    return keyed(problems)
