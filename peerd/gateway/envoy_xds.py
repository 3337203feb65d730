"""The gateway port of one peerd: which gateways it serves, and with which resources (decision D37)."""

from collections.abc import Callable, Iterator, Mapping

from peerd.derive.commit import Commit
from peerd.gateway import envoy_bridges, envoy_clusters, envoy_listeners, envoy_routes
from peerd.gateway.endpoint_views import GatewayPlaces, GatewayViews
from peerd.gateway.new_pods import NewPods
from peerd.gateway.open_tunnels import WaypointRuleParts, WithdrawnNames, encode_rules
from peerd.gateway.revocations import Revocations
from peerd.gateway.unknown_cas import UnknownCas
from peerd.identity.authentication import Authenticate, by_certificate, chain
from peerd.model.audience import Audience, KnownCluster
from peerd.model.gateway_config import (
    BIND_ADDRESS,
    BRIDGE_GROUP,
    CHOSEN_CLUSTERS,
    GATEWAY_NAME,
    PAST_WAYPOINT,
    GatewayBridge,
    LocalEgress,
    OwnGateway,
    gateway_group,
)
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER, ROUTE, ResourceChange
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.connections import check_node
from peerd.xds.core.messages import Node
from peerd.xds.core.rules import TypeRules, View


def gateway_of(node: Node) -> str:
    """Return `<namespace>/<name>` of the Gateway that an xDS node claims to belong to."""
    return f"{node.text('NAMESPACE')}/{node.text(GATEWAY_NAME)}"


def gateway_rules(view: Callable[[Node], View | None] | None = None) -> dict[str, TypeRules]:
    """Return the rules for serving each of Envoy's resource types.

    Clusters and the route are the same for all gateways. Endpoints are requested by name, and *view* orders
    them by their distance from the gateway that asks. Each gateway gets its own listeners.
    """
    return {
        CLUSTER: TypeRules(),
        ENDPOINT: TypeRules(view=view),
        LISTENER: TypeRules(
            own_groups=lambda node: (gateway_group(gateway_of(node), node.text(BIND_ADDRESS)), BRIDGE_GROUP),
            own_only=True,
        ),
        ROUTE: TypeRules(),
    }


def check_gateway(node: Node | None, caller: Caller, own: Mapping[str, OwnGateway]) -> None:
    """Run `check_node`, and check that the caller has the service account of the Gateway named in *node*.

    *own* maps `<namespace>/<name>` to each of our Gateways.

    Raises StreamClosed. The status is INVALID_ARGUMENT if *node* is missing or malformed. It is
    PERMISSION_DENIED if *node* names a Gateway that is not the caller's.
    """
    check_node(node, caller)
    if node is None:
        return
    key = gateway_of(node)
    gateway, identity = own.get(key), caller.identity
    if gateway is None:
        known = ", ".join(sorted(own)) or "none"
        raise StreamClosed(
            StatusCode.PERMISSION_DENIED,
            f"there is no Gateway {key} of class istio-eastwest (known Gateways: {known}); start the gateway"
            " with --gateway NAMESPACE/NAME",
        )
    if identity is None or identity.service_account != gateway.service_account:
        raise StreamClosed(
            StatusCode.PERMISSION_DENIED,
            f"{identity} is not Gateway {key}, whose account is {gateway.service_account}",
        )


TYPES = (CLUSTER, ENDPOINT, LISTENER, ROUTE)
"""The order in which types are sent. Envoy expects clusters and endpoints before listeners and routes."""


class Gateways:
    """Turns commits into resources for gateways. Without a gateway port, nothing is encoded or served.

    Args:
        active: whether there is a gateway port.
        balances_envoys: whether the tunnels of peers' Envoys prefer the Pod that has the fewest.
        trust_domain: returns our trust domain; gateways of other trust domains are not served.
        revocations: knows which certificates the gateways refuse.
        wake: asks for another commit, which may be empty.
    """

    def __init__(
        self,
        trust_domain: Callable[[], str],
        revocations: Revocations,
        *,
        active: bool,
        balances_envoys: bool = False,
        wake: Callable[[], None] = lambda: None,
    ) -> None:
        self._new_pods = NewPods(wake)
        self._balances_envoys = balances_envoys
        self._active = active
        self._trust_domain = trust_domain
        self._own: dict[str, OwnGateway] = {}
        self._refused: tuple[str, ...] | None = None  # the serial numbers that the current route refuses
        self._importers: Audience | None = None
        self._linked: Audience | None = None  # counts if there is no list of importers
        self._audiences: dict[str, Audience] = {}  # by authority
        self._waypoint_rules = WaypointRuleParts()
        self._egress: LocalEgress | None = None
        self._withdrawn = WithdrawnNames()
        self._bridges: dict[str, GatewayBridge] = {}
        self.revocations = revocations
        self.places = GatewayPlaces()
        self._views = GatewayViews(self.places)
        self.authenticate: Authenticate = chain(by_certificate(CallerKind.GATEWAY, self._identities))
        self.unknown_cas = UnknownCas(self.authenticate, self._audiences.get)
        self.own_cas = UnknownCas(self.authenticate, lambda _authority: None)
        self.own_cas.set_admitted(Audience())

    @property
    def types(self) -> tuple[str, ...]:
        return TYPES if self._active else ()

    @property
    def rules(self) -> dict[str, TypeRules]:
        return gateway_rules(self._views.view) if self._active else {}

    def resources(self, commit: Commit) -> Iterator[ResourceChange]:
        if not self._active:
            return
        revocations_changed = self._refused != self.revocations.serials
        callers_changed = self._note_audiences(commit) or revocations_changed
        admitted = self._linked if self._importers is None else self._importers
        if callers_changed:
            self._refused = self.revocations.serials
            self.unknown_cas.set_admitted(admitted)
            route = envoy_routes.encode_route(self._refused, admitted, self._audiences)
            yield ResourceChange(ROUTE, route.name, route)
        for _, callers in (*commit.subset_callers, *commit.hop_callers):
            if callers is not None:
                self.own_cas.set_admitted(Audience(tuple(KnownCluster("", to) for to in callers.issuers)))
        for _, egress in commit.gateway_egress:
            self._egress = egress
        names_changed = self._withdrawn.note(commit.gateway_clusters)
        past = [each for each in commit.gateway_clusters if each[0].startswith(PAST_WAYPOINT)]
        yield from self._waypoint_rules.changes(past)
        if names_changed or past or callers_changed or commit.gateways or commit.gateway_egress:
            own = filter(None, (self._own | dict(commit.gateways)).values())
            rules = encode_rules(
                self.revocations.serials,
                admitted,
                self._audiences,
                self._withdrawn.names,
                own,
                parts=self._waypoint_rules.versions,
                egress=self._egress,
            )
            yield ResourceChange(ROUTE, rules.name, rules)
        for name, cluster in commit.gateway_clusters:
            yield ResourceChange(
                CLUSTER, name, None if cluster is None else envoy_clusters.encode_cluster(cluster)
            )
            if self._balances_envoys:
                yield from envoy_clusters.copy_for_envoys(name, cluster)
        for name, members in self._new_pods.changes(commit.gateway_endpoints):
            self._views.put(name, members)
            yield ResourceChange(
                ENDPOINT, name, None if members is None else envoy_clusters.encode_endpoints(members)
            )
        for name, listener in commit.gateway_listeners:
            resource = None if listener is None else envoy_listeners.encode_listener(listener)
            yield ResourceChange(LISTENER, name, resource)
        yield from self._changed_bridges(commit, again=revocations_changed)

    def _changed_bridges(self, commit: Commit, *, again: bool) -> Iterator[ResourceChange]:
        """Each bridge lists the revoked certificates. So all are sent *again* when those change."""
        for name, bridge in ((self._bridges if again else {}) | dict(commit.gateway_bridges)).items():
            if bridge is None:
                self._bridges.pop(name, None)
                yield ResourceChange(LISTENER, name, None)
            else:
                self._bridges[name] = bridge
                yield ResourceChange(
                    LISTENER, name, envoy_bridges.encode_bridge(bridge, self.revocations.serials)
                )

    def _note_audiences(self, commit: Commit) -> bool:
        """Return whether the commit changes who may call."""
        changed = bool(commit.importers or commit.linked)
        for _, linked in commit.linked:
            self._linked = linked
        for _, importers in commit.importers:
            self._importers = importers
        for name, cluster in commit.gateway_clusters:
            if name.startswith(CHOSEN_CLUSTERS):
                changed, authority = True, name.removeprefix(CHOSEN_CLUSTERS)
                self._audiences.pop(authority, None)
                if cluster is not None and cluster.audience is not None:
                    self._audiences[authority] = cluster.audience
        return changed

    def committed(self, commit: Commit) -> None:
        for key, gateway in commit.gateways:
            if gateway is None:
                self._own.pop(key, None)
            else:
                self._own[key] = gateway

    def check(self, node: Node | None, caller: Caller) -> None:
        if caller.kind is CallerKind.GATEWAY:
            check_gateway(node, caller, self._own)
        else:
            check_node(node, caller)

    def has(self, key: str) -> bool:
        """Whether `<namespace>/<name>` is one of our east-west gateways."""
        return key in self._own

    def any_served(self) -> bool:
        return self._active and bool(self._own)

    def _identities(self) -> frozenset[SpiffeId]:
        domain = self._trust_domain()
        return frozenset(
            SpiffeId(domain, gateway.namespace, gateway.service_account) for gateway in self._own.values()
        )
