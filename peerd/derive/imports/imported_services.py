"""Which services of peers this cluster imports (decision D23).

The importer has already refused a peer's self-contradictory data (peerd/peering/core/validation.py). This
file applies our own cluster's rules, which depend on the peer's istio-remote Gateway, our system namespace
and our segment.
"""

from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter

import msgspec

from peerd.derive.attachments.routed_names import RoutedNames
from peerd.derive.attachments.waypoint_pairs import Pairing
from peerd.derive.given import Given
from peerd.derive.imports.draining import remaining_share
from peerd.derive.imports.foreign_accounts import ForeignAccounts
from peerd.derive.imports.health import LinkHealth
from peerd.derive.imports.main_ports import MainPorts
from peerd.derive.imports.network_gateways import NetworkGateways, remote_network
from peerd.derive.imports.waiting_imports import ImportKey, Lag, WaitingImports
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.incremental.steps import Gradual, Stepwise
from peerd.derive.incremental.tables import UntrackedRead
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.port_order import capacity_of_port
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.alias_templates import TemplateValues, accept_aliases
from peerd.derive.names.clusterset import TEMPLATE
from peerd.derive.names.global_names import Definition
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.names.segments import Segments
from peerd.model import keys
from peerd.model.address import IPFamilies, Locality, Workload, WorkloadStatus
from peerd.model.bridge import Way
from peerd.model.federation import (
    Capacity,
    FederatedService,
    FederationScope,
    Freshness,
    PeerView,
    Segment,
)
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import ALLOW_STEERING, ALLOW_TAKEOVER, IMPORT_NAMESPACES, SEGMENT_DOMAINS
from peerd.model.kube.gateway import Gateway
from peerd.model.mesh import API_SERVER
from peerd.model.protection import grant_for
from peerd.model.record import Record, shared
from peerd.model.routing import Health, Reason
from peerd.model.trust_domains import Admission


class Origin(Record, frozen=True):
    """The properties shared by all imports through one Gateway."""

    peer: str  # the key of the istio-remote Gateway
    cluster: str
    network: str  # behind the Gateway
    trust_domain: str
    stale: bool
    share: int  # the peer's share of traffic after draining, out of WHOLE (decision D47)
    may_take_over: bool  # the Gateway allows takeovers
    # The peer says that it is on our network, and its endpoints are reached one by one (decision D31).
    flat: bool
    # The peer's global names are in our segment's domain, so one name means one service in both clusters.
    same_names: bool
    locality: Locality  # of the Gateway
    sidecar_port: int = 0  # the port on which the peer's gateways forward TLS to sidecars
    gateway_health: Health = Health.GOOD
    pod_health: Health = Health.GOOD  # only for a peer on our network
    service_health: Health = Health.GOOD  # an import whose workloads fail has an origin of its own
    admission: Admission = Admission()
    allow_steering: str = ""  # the annotation of the Gateway


class Import(Record, frozen=True):
    """A service that this cluster imports from a peer."""

    origin: Origin
    key: str  # `<namespace>/<global host>`; stored because many look-ups need it
    service: FederatedService
    aliases: tuple[str, ...] = ()  # the aliases that our own templates can make
    bridged: Way | None = None  # the calls that take the peer's bridge now
    pairing: Pairing = Pairing()
    is_waypoint: bool = False  # set only in mode addon, for a peer on our network
    closed_ports: tuple[int, ...] = ()  # to this cluster
    is_last_resort: bool = False  # it has only routed Pods, and each healthy cluster comes before it
    main_port: int = 0  # if its Pods differ in their ports, `service.capacity` has only those with this one

    def lacks_route(self, key: str) -> bool:
        """Return whether the peer has only routed Pods, and the name *key* has no route to them."""
        routed = self.service.protection.routed_hosts
        return bool(routed) and key.partition("/")[2] not in routed

    def is_closed(self, key: str) -> bool:
        """Return whether the peer has closed the name with the resource name *key*."""
        closed = self.service.protection.closed
        return bool(closed) and key.partition("/")[2] in closed

    @property
    def main_ports(self) -> frozenset[int]:
        """The ports that each Pod of `service.capacity` has."""
        sets = (each.ports for each in self.service.port_sets if self.main_port in each.ports)
        return self.service.declared_ports.intersection(*sets)

    @property
    def usable_ports(self) -> frozenset[int]:
        """The ports that the peer serves, and has not closed to this cluster."""
        return self.service.served_ports.difference(self.closed_ports)

    def bridge_of_envoys(self, *, behind_our_waypoint: bool) -> Way | None:
        """Return the way over the peer's bridge that its endpoints would give istiod's Envoys.

        There is none if only this cluster has a waypoint for the name. The endpoints are then for that
        waypoint, and sidecars must not go past it.
        """
        return None if behind_our_waypoint and not self.service.waypoint else self.bridged

    def admits_envoys(self, *, behind_our_waypoint: bool) -> bool:
        """Return whether istiod's Envoys may call the endpoints that our ztunnels call."""
        way = self.bridge_of_envoys(behind_our_waypoint=behind_our_waypoint)
        return not self.refusal_of_envoys and way is not Way.TO_SIDECARS

    @property
    def replaces_waypoint(self) -> bool:
        is_open = not self.service.protection.closed_ports
        return bool(self.service.waypoint) and self.pairing.in_place_of_ours and is_open

    @property
    def is_direct(self) -> bool:
        """Whether calls go straight to the peer's Pods. A waypoint or a bridge needs the gateway (D31)."""
        return self.origin.flat and not (self.service.waypoint or self.is_waypoint) and self.bridged is None

    def grants_waypoint_of(self, cluster: str) -> bool:
        """Return whether the peer's gateway leads the waypoint of *cluster* straight to the Pods."""
        service = self.service
        return any(grant_for(cluster, each) in service.protection.grants for each in service.identities)

    @property
    def ip_family(self) -> IPFamilies:
        """The only family that our callers may use. A gateway chooses the Pod's address itself."""
        return self.service.ip_family if self.is_direct else IPFamilies.AUTOMATIC

    @property
    def health(self) -> Health:
        """The health of the path that this import's calls take."""
        origin = self.origin
        return max(origin.service_health, origin.pod_health if self.is_direct else origin.gateway_health)

    @property
    def refusal(self) -> Reason | None:
        """Why the peer would refuse our ztunnels' certificates."""
        admission = self.origin.admission
        if admission.placeholders and self.service.protection.needs_single_uri:
            return Reason.WHOLE_PRINCIPAL
        return admission.ztunnel_to_waypoint if self.service.waypoint else admission.ztunnel_to_pod

    @property
    def refusal_of_envoys(self) -> Reason | None:
        """The same for our waypoints and ingress gateways."""
        admission = self.origin.admission
        if not self.pairing.behind_ours:
            return Reason.OTHER_POLICIES
        return admission.envoy_to_envoy if self.service.waypoint else admission.envoy_to_pod


class Source(Record, frozen=True):
    """The peer behind a Gateway, and the services that the Gateway allows."""

    preferred: tuple[str, ...]  # Gateways that lead to the same cluster and are preferred to this one
    domain: str  # of the peer's global names
    same_segment: bool
    namespaces: frozenset[str] | None  # the allowed ones; None: all
    origin: Origin
    network: str  # as the peer itself names it
    bridges: bool = False  # whether our callers can use the peer's bridges
    service_health: Mapping[str, Health] = {}  # of the services that are not good
    may_follow: bool = False  # as in `Probed`

    def origin_of(self, service: str) -> Origin:
        """Return the origin of the import of *service*, which is `<namespace>/<name>`."""
        health = self.service_health.get(service)
        if health is None:
            return self.origin
        return shared(msgspec.structs.replace(self.origin, service_health=health))


class Imports:
    """The table of imports, keyed by the Gateway's key and the service's `<namespace>/<name>`."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        segments: Segments,
        gateways: NetworkGateways,
        admissions: Collection[str, Admission],
        pairing: Callable[[Context, str, FederatedService], Pairing | None],
        routed: RoutedNames,
        scoped: Collection[str, ScopedService],
        hostnames: Collection[str, ServiceInfo],
    ) -> None:
        self._routed = routed
        self._settings = given.settings
        self._mesh = given.mesh
        self._segments = segments
        self._views = given.inputs.views
        self._gateways = gateways
        self._received = given.inputs.imports
        self._own_templates = (TEMPLATE,) if given.settings.service_exports else ()
        self._links = gateways.duplicates
        self.accounts = ForeignAccounts(engine, given, gateways)
        self._admissions = admissions
        joined = (given.inputs.views, gateways.health, admissions, self._links.displaced)
        by_host = engine.aggregate(
            "imported endpoints by host", (given.inputs.imported_workloads,), _hosts_of
        )
        # The number of a peer's endpoints on our network, and the capacity of those that are ready.
        self.endpoints = engine.derive_many("endpoints of imports", by_host, self._of_present_host)
        sources = engine.derive("sources of imports", gateways.remote, self._source, joined=joined)
        self.newest_sources = sources  # by link. An import may still wait for them
        # With mirrors, a service learns the health of all its peers in one step, so its calls move only once.
        self.waiting = waiting = WaitingImports(self._lag_of, self._derive_again)
        pace = Stepwise if given.settings.mode.has_istiod else Gradual
        can_wait = _only_probes_differ if given.settings.mode.has_istiod else _same_permissions
        name = "sources as imports see them"
        self._sources: Collection[str, Source] = pace(
            engine, name, sources, can_wait, cost=self._cost, due=waiting.due, concerned=_concerned
        )
        unrefuted = engine.distinct(
            "links that may work", (sources,), lambda to: [ONLY] * _may_work(to.origin)
        )
        # It has a record if no peer answers, and some have not been probed yet.
        self.blind: Collection[str, bool] = engine.derive(
            "whether probes may be blocked",
            unrefuted,
            lambda ctx, _key, _only: ctx.get(gateways.answering, ONLY) is None or None,
        )
        paired: Collection[ImportKey, FederatedService] = self._received
        if not given.settings.mode.has_istiod:  # then we have no routes that lead to a peer's service
            paired = engine.filter("imports with a waypoint", (paired,), attrgetter("waypoint"))
        self._pairings = engine.derive(
            "pairings of waypoints", paired, lambda ctx, key, to: shared(pairing(ctx, key[0], to))
        )
        self.main_ports = MainPorts(engine, given, scoped=scoped, hostnames=hostnames, cluster=self._cluster)
        # A return has one reader, so it waits only in `waiting`.
        name = "received services whose return may wait"
        received = Gradual(engine, name, self._received, _only_returns, cost=lambda _key: 0, due=waiting.due)
        self.table = engine.derive("imports", received, self._import, joined=(self._pairings,))
        self.diagnostics = engine.union(
            "problems of imports", self._links.diagnostics, self.accounts.diagnostics
        )

    def _source(self, ctx: Context, key: str, gateway: Gateway) -> Source | None:
        view = ctx.same(self._views)
        if view is None or view.info is None or ctx.same(self._links.displaced):
            return None
        segment, own_network = self._segments.of(ctx), self._mesh.of(ctx).network
        source = source_of(gateway, view, segment, own_network, self._links.preferred(ctx, key))
        domains = self._segments.peer_domains(ctx, SEGMENT_DOMAINS.read(gateway.metadata))
        if source is None or source.domain not in domains:
            return None
        # Without probes, a silent control plane is the only sign of a dead cluster.
        least = Health.STALE if source.origin.stale and not self._settings.probe_failover else Health.GOOD
        if view.barred:  # its gateway still answers probes; without probes, FAILING would move no calls
            least = Health.FAILING if self._settings.probe_failover else Health.STALE
        link = ctx.same(self._gateways.health) or LinkHealth()
        origin = msgspec.structs.replace(
            source.origin,
            gateway_health=max(least, self._gateways.best_health(ctx, key, view.info.network)),
            pod_health=max(least, link.pods) if source.origin.flat else least,
            admission=ctx.same(self._admissions) or source.origin.admission,
        )
        # A bridge admits only its own trust domain and roots.
        is_admitted = (
            origin.trust_domain == self._mesh.of(ctx).identity_domain and not origin.admission.envoy_to_pod
        )
        return msgspec.structs.replace(
            source,
            origin=origin,
            bridges=is_admitted,
            service_health=link.services,
            may_follow=link.may_follow,
        )

    def newest(self, imported: Import) -> Import:
        """Return what an import will be after its turn in `waiting`. Any thread may ask."""
        key = imported.origin.peer, imported.service.resource_name
        return (key in self.table.values and self._newest(key, imported)) or imported

    def may_follow(self, link: str) -> bool:
        source = self._sources.values.get(link)
        return source is not None and source.may_follow

    def _newest(self, key: ImportKey, imported: Import) -> Import | None:
        source, service = self._sources.values.get(key[0]), self._received.values.get(key)
        if source is None or service is None:
            return None
        if imported.service is service and imported.origin == source.origin_of(key[1]):
            return imported
        return self._import(UntrackedRead(self.table, key), key, service)

    def _lag_of(self, key: ImportKey) -> Lag:
        old = self.table.values.get(key)
        if old is None or (new := self._newest(key, old)) is None:
            return Lag.MUST_NOT_WAIT
        if old == new:
            return Lag.NOTHING
        if Health.NO_ADDRESS in {old.origin.gateway_health, new.origin.gateway_health}:
            return Lag.MUST_NOT_WAIT
        service = (
            new.service if not new.is_direct and _only_returns(old.service, new.service) else old.service
        )
        origin = _as_fresh_as(new.origin, old.origin)
        is_otherwise_equal = new == msgspec.structs.replace(old, origin=origin, service=service)
        return Lag.MAY_WAIT if is_otherwise_equal else Lag.MUST_NOT_WAIT

    def _derive_again(self, keys: Iterable[ImportKey]) -> None:
        self.table.dirty.update(dict.fromkeys(keys))

    def _of_present_host(
        self, ctx: Context, named: tuple[str, str], total: Total
    ) -> dict[tuple[str, str], Total]:
        """Count only endpoints with the present host. After a change of domain, old ones take no calls."""
        peer, name = named
        key = import_key(peer, name)
        service = ctx.get(self._received, key)
        return {key: total} if service is not None and service.global_host == name.partition("/")[2] else {}

    def _cost(self, key: ImportKey) -> int:
        """On our own network, each endpoint of an import is a Workload that changes with the import."""
        endpoints = self.endpoints.values.get(key)
        return 1 if endpoints is None else endpoints.records

    def _import(self, ctx: Context, key: tuple[str, str], service: FederatedService) -> Import | None:
        """Return the import, unless the same service comes through a preferred link."""
        source = ctx.get(self._sources, key[0])
        imported = self._accept(ctx, source, service)
        if source is None or imported is None:
            return None
        for gateway in source.preferred:
            other = ctx.get(self._received, (gateway, key[1]))
            if other is not None and self._accept(ctx, ctx.get(self._sources, gateway), other) is not None:
                return None
        if key[1] in source.service_health:
            imported = msgspec.structs.replace(imported, origin=source.origin_of(key[1]))
        if service.port_sets:  # wherever one number stands for all ports, only the main endpoints count
            port = self.main_ports.of(ctx, service)
            counted = msgspec.structs.replace(
                imported.service, capacity=capacity_of_port(service.port_sets, port)
            )
            imported = msgspec.structs.replace(imported, service=counted, main_port=port)
        if service.capacity and all(place.network != source.network for place in service.capacity):
            imported = self._in_other_networks(ctx, imported)
        if (pairing := ctx.same(self._pairings)) is not None:
            imported = msgspec.structs.replace(imported, pairing=pairing)
        if service.protection.closed_ports:
            imported = self._with_closed_ports(imported)
        if service.protection.routed_hosts:
            imported = self._with_routed_pods(ctx, imported)
        is_near_mirror = source.origin.flat and self._settings.mode.has_istiod
        if is_near_mirror and any(port.number == HBONE_PORT for port in service.ports):
            imported = msgspec.structs.replace(imported, is_waypoint=True)
        if service.protection.only_by_grant:
            return self._by_grant(imported, source.network)
        if not imported.service.bridge or not source.bridges:
            return imported
        direct = ctx.get(self.endpoints, key)
        return _with_bridge(imported, has_direct_pods=direct is not None and direct.amount > 0)

    def _cluster(self, ctx: Context, link: str, service: FederatedService) -> str | None:
        """Return the cluster behind a *link*, if we accept its *service*."""
        imported = self._accept(ctx, ctx.get(self._sources, link), service)
        return imported.origin.cluster if imported else None

    def _with_closed_ports(self, imported: Import) -> Import:
        """Note the ports that we cannot call. If our waypoint may go past the peer's, there are none."""
        told, settings = imported.service.protection, self._settings
        if not settings.mode.has_istiod or not imported.grants_waypoint_of(settings.cluster_id):
            return msgspec.structs.replace(imported, closed_ports=told.closed_ports)
        closed = tuple(host for host in told.closed if host not in told.open_by_grant)
        told = msgspec.structs.replace(told, closed=closed)
        return msgspec.structs.replace(
            imported, service=msgspec.structs.replace(imported.service, protection=told)
        )

    def _with_routed_pods(self, ctx: Context, imported: Import) -> Import:
        """Keep the capacity of a service without Pods only if we may call its routes (routed_pods.py).

        A grant would lead past these routes. Behind our own waypoint, routes run twice, as in a fail-over.
        """
        service, settings = imported.service, self._settings
        if (
            not (settings.mode.has_istiod and service.waypoint)
            or imported.grants_waypoint_of(settings.cluster_id)
            or ctx.get(self._routed.with_other_backends, service.resource_name) is not None
        ):
            return msgspec.structs.replace(imported, service=msgspec.structs.replace(service, capacity=()))
        has_waypoint = ctx.get(self._routed.with_waypoint, service.resource_name) is not None
        return msgspec.structs.replace(
            imported, is_last_resort=has_waypoint or service.protection.routed_in_part
        )

    def _by_grant(self, imported: Import, network: str) -> Import:
        """Give an import whose waypoint is down one endpoint, if our waypoint may go past that.

        Ingress gateways get the same endpoints and have no grant. So each healthy cluster ranks higher.
        """
        origin, service = imported.origin, imported.service
        if not self._settings.mode.has_istiod or not imported.grants_waypoint_of(self._settings.cluster_id):
            return imported
        return msgspec.structs.replace(
            imported,
            origin=shared(msgspec.structs.replace(origin, service_health=Health.PAST_WAYPOINT)),
            service=msgspec.structs.replace(service, capacity=(Capacity(network, Locality(), 1),)),
        )

    def _in_other_networks(self, ctx: Context, imported: Import) -> Import:
        """Judge an import by the gateways into the networks of its endpoints, which a peer may have left."""
        origin, networks = imported.origin, sorted({place.network for place in imported.service.capacity})
        health = min(self._gateways.best_health(ctx, origin.peer, network) for network in networks)
        origin = msgspec.structs.replace(origin, gateway_health=max(health, origin.gateway_health))
        return msgspec.structs.replace(imported, origin=shared(origin))

    def _accept(self, ctx: Context, source: Source | None, service: FederatedService) -> Import | None:
        imported = None if source is None else accept(source, service, self._settings.system_namespace)
        if source is None or imported is None:
            return None
        if (allowed := self.accounts.allowed(ctx, source.origin.peer, service)) is None:
            return None
        if allowed is not service:
            imported = msgspec.structs.replace(imported, service=allowed)
        # Only clusters of one segment share aliases.
        if not service.aliases or not source.same_segment:
            return imported
        aliases = accept_aliases(
            (*self._own_templates, *self._segments.templates(ctx)),
            TemplateValues(service.name, service.namespace),
            service.aliases,
            reserved=(self._settings.domain, self._segments.of(ctx).domain),
        )
        return msgspec.structs.replace(imported, aliases=aliases)


def source_of(
    gateway: Gateway, view: PeerView, segment: Segment, own_network: str, preferred: tuple[str, ...] = ()
) -> Source | None:
    """Return the shared properties of imports through *gateway*; None if its peer is unknown or expired."""
    info = view.info
    if info is None or view.freshness is Freshness.EXPIRED:
        return None
    meta = gateway.metadata
    region, zone, subzone = (meta.labels.get(label, "") for label in (keys.REGION, keys.ZONE, keys.SUBZONE))
    origin = Origin(
        peer=str(gateway.key),
        cluster=info.cluster,
        network=remote_network(gateway, view),
        trust_domain=info.trust_domain,
        stale=view.freshness is Freshness.STALE,
        share=remaining_share(gateway, info),
        may_take_over=ALLOW_TAKEOVER.read(meta),
        # If neither network has a name, we cannot assume that they are the same network.
        flat=info.network == own_network != "",
        same_names=info.segment_domain == segment.domain,
        locality=shared(Locality(region, zone, subzone)),
        sidecar_port=info.sidecar_port,
        allow_steering=ALLOW_STEERING.read(meta),
    )
    return Source(
        preferred=preferred,
        domain=info.segment_domain,
        same_segment=info.segment == segment.name,
        namespaces=IMPORT_NAMESPACES.read(meta),
        origin=origin,
        network=info.network,
    )


def accept(source: Source, service: FederatedService, system_namespace: str) -> Import | None:
    """Return the import of *service*, or None if it is refused.

    The service's names must be in the peer's domain, and its identities must be in the peer's trust domain.
    The namespace must be allowed by the Gateway's annotation, and must not be the system namespace. A service
    of scope `segment` must come from our own segment.
    """
    prefix = f"{service.name}.{service.namespace}"
    if (
        service.namespace == system_namespace
        or service.resource_name == API_SERVER
        or (source.namespaces is not None and service.namespace not in source.namespaces)
        or service.global_host != f"{prefix}.{source.domain}"
        or not service.local_host.startswith(f"{prefix}.svc.")
        or (service.scope is FederationScope.SEGMENT and not source.same_segment)
        or not all(
            _is_of_trust_domain(identity, source.origin.trust_domain)
            for identity in (*service.identities, *service.bridge)
        )
    ):
        return None
    return Import(source.origin, shared(f"{service.namespace}/{service.global_host}"), service)


def _with_bridge(imported: Import, *, has_direct_pods: bool) -> Import:
    """Let callers of each kind use the endpoints of the other kind, while there are none of their own.

    *has_direct_pods* says whether the peer has ready Pods on our network that accept HBONE.
    """
    service, way = imported.service, None
    capacity, sidecars = service.capacity, service.sidecars
    if sidecars and not capacity and not has_direct_pods:
        capacity, way = sidecars, Way.TO_SIDECARS
    elif not sidecars and (service.waypoint or not imported.origin.flat):
        way = Way.FROM_SIDECARS
    identities = tuple(sorted({*service.identities, *service.bridge}))
    service = msgspec.structs.replace(service, identities=identities, capacity=capacity)
    return msgspec.structs.replace(imported, service=service, bridged=way)


def _same_permissions(old: Source, new: Source) -> bool:
    """If nothing changes except weight or locality, the imports may be updated over several batches."""
    return new == _probed_like(new, old, _weighed_like(new.origin, old.origin))


def _only_probes_differ(old: Source, new: Source) -> bool:
    """Return whether a peer has only another health. If its gateway comes or goes, no import can wait."""
    has_address = {each.origin.gateway_health is not Health.NO_ADDRESS for each in (old, new)}
    return len(has_address) == 1 and new == _probed_like(new, old, _as_fresh_as(new.origin, old.origin))


def _only_returns(old: FederatedService, new: FederatedService) -> bool:
    """Return whether a service had no ready Pod or waypoint, has some now, and is otherwise the same.

    The names of single clusters and Pods have no other path, so their services do not count.
    """
    if (
        (old.capacity and not old.protection.only_by_grant)
        or not new.capacity
        or new.protection.only_by_grant
    ):
        return False
    told = msgspec.structs.replace(old.protection, only_by_grant=False)
    ready = msgspec.structs.replace(old, capacity=new.capacity, pods_unready=False, protection=told)
    return new == ready and not (new.cluster_name or new.pods)


def _concerned(old: Source, new: Source) -> Callable[[ImportKey], bool] | None:
    """If only the health of some services has changed, return a test that selects their imports."""
    if new != msgspec.structs.replace(old, service_health=new.service_health):
        return None
    return lambda key: old.service_health.get(key[1]) != new.service_health.get(key[1])


def _probed_like(model: Source, source: Source, origin: Origin) -> Source:
    return msgspec.structs.replace(
        source, origin=origin, service_health=model.service_health, may_follow=model.may_follow
    )


def _may_work(origin: Origin) -> bool:
    return origin.gateway_health < Health.FAILING or (origin.flat and origin.pod_health < Health.FAILING)


def only_health_differs(old: Import, new: Import) -> bool:
    return new == msgspec.structs.replace(old, origin=_as_healthy_as(new.origin, old.origin))


def _as_healthy_as(model: Origin, origin: Origin) -> Origin:
    return msgspec.structs.replace(
        origin,
        gateway_health=model.gateway_health,
        pod_health=model.pod_health,
        service_health=model.service_health,
    )


def _as_fresh_as(model: Origin, origin: Origin) -> Origin:
    """Copy the health and `stale`. Both change when a peer returns, so both may wait for their turn."""
    return msgspec.structs.replace(_as_healthy_as(model, origin), stale=model.stale)


def _weighed_like(model: Origin, origin: Origin) -> Origin:
    """Return *origin* with those fields of *model* that only decide how many calls its endpoints get."""
    return msgspec.structs.replace(
        _as_fresh_as(model, origin),
        share=model.share,
        locality=model.locality,
        admission=model.admission,
    )


def same_description(old: Import, new: Import) -> bool:
    """Return whether two imports differ only in digests, and in the location and weight of endpoints."""
    origin = msgspec.structs.replace(
        _weighed_like(new.origin, old.origin), network=new.origin.network, flat=new.origin.flat
    )
    service = msgspec.structs.replace(
        old.service,
        capacity=new.service.capacity,
        policies=new.service.policies,
        groups=new.service.groups,
        port_sets=new.service.port_sets,
        new_ports=new.service.new_ports,
        pods_unready=new.service.pods_unready,
    )
    alike = msgspec.structs.replace(old, origin=origin, service=service, main_port=new.main_port)
    return new == alike and old.ip_family is new.ip_family


def definition_of(imported: Import) -> Definition:
    service = imported.service
    return Definition(
        key=imported.key,
        host=service.global_host,
        name=service.name,
        namespace=service.namespace,
        cluster=imported.origin.cluster,
        peer=imported.origin.peer,
        ports=shared(service.ports),  # equal in thousands of clusters; sharing makes comparisons fast
        distribution=service.distribution,
        scope=service.scope,
        identities=service.identities,
        created=service.created,
        headless=service.headless,
        affinity_seconds=service.affinity_seconds,
        ip_family=imported.ip_family,
        steering=service.steering,
        allow_steering=imported.origin.allow_steering,
    )


def _is_of_trust_domain(identity: str, trust_domain: str) -> bool:
    try:
        return parse_spiffe_id(identity).trust_domain == trust_domain
    except ValueError:
        return False


def import_key(peer: str, name: str) -> tuple[str, str]:
    """Return the key of the import from *peer* behind *name*, which is `<namespace>/<host>`."""
    namespace, _, host = name.partition("/")
    return peer, f"{namespace}/{host.partition('.')[0]}"


def _hosts_of(key: tuple[str, str], endpoint: Workload) -> Iterable[tuple[tuple[str, str], int]]:
    ready = endpoint.weight if endpoint.status is WorkloadStatus.HEALTHY else 0
    return [((key[0], entry.service), ready if entry.ports else 0) for entry in endpoint.services]
