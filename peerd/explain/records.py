"""ztunnel's look-ups and its choice of an endpoint, on the records that it holds (wire-contract §3)."""

import ipaddress
from collections import defaultdict
from collections.abc import Iterable
from fractions import Fraction

from peerd.explain.facts import Call, Served
from peerd.explain.hostnames import expansions
from peerd.model.address import (
    GatewayAddress,
    HealthPolicy,
    LoadBalancing,
    Locality,
    Mode,
    NetworkAddress,
    NetworkMode,
    Port,
    Scope,
    Service,
    TunnelProtocol,
    Visibility,
    Workload,
    WorkloadStatus,
    ip_text,
    parse_ip,
)
from peerd.model.authorization import Authorization
from peerd.model.hop import is_hop
from peerd.model.identity import SpiffeId
from peerd.model.steering import copy_of
from peerd.model.ztunnel_features import closeness, release_of

Chosen = dict[Workload, Fraction]
"""Endpoints, each with its share of all calls."""


def key_of(gateway: GatewayAddress) -> str:
    """Return the resource name or the alias under which a waypoint or a gateway is served."""
    place = gateway.destination
    return place.key() if isinstance(place, NetworkAddress) else f"{place.namespace}/{place.hostname}"


def identity_of(workload: Workload) -> SpiffeId:
    account = workload.service_account or "default"
    return SpiffeId(workload.trust_domain or "cluster.local", workload.namespace, account)


def behind_ztunnel(workload: Workload) -> bool:
    """Sidecars and Istio's waypoints accept HBONE themselves."""
    return workload.tunnel_protocol is TunnelProtocol.HBONE and not workload.native_tunnel


def by_weight(workloads: Iterable[Workload], share: Fraction) -> Chosen:
    weights = {each: each.weight for each in workloads}
    total = sum(weights.values())
    return {each: share * weight / total for each, weight in weights.items() if weight}


def own_port(service: Service, workload: Workload, port: int) -> Port | None:
    """Return the workload's own entry for a port of the service."""
    entries = (entry for entry in workload.services if entry.service == service.resource_name)
    return next((each for entry in entries for each in entry.ports if each.service_port == port), None)


def target_port(service: Service, workload: Workload, port: int) -> int:
    """Return the port of *workload* behind a port of *service*, or 0 if it has none."""
    common = next((each for each in service.ports if each.service_port == port), None)
    if common is None:
        return 0
    own = own_port(service, workload, port)
    return common.target_port if own is None else own.target_port or common.target_port or port


class Records:
    """The records of the ztunnels of *cluster*."""

    def __init__(
        self, records: Iterable[Workload | Service], policies: Iterable[Authorization], cluster: Served
    ) -> None:
        self.policies = tuple(policies)
        self.services: dict[str, Service] = {}
        self.workloads: dict[str, Workload] = {}
        self._copies: dict[tuple[str, str], int] = {}  # their weights, by service and the original's uid
        for record in records:
            if isinstance(record, Service):
                self.services[record.resource_name] = record
            elif original := copy_of(record.uid, cluster.cluster):
                self._copies[original] = record.weight
            else:
                self.workloads[record.uid] = record
        self._members: dict[str, list[Workload]] = defaultdict(list)
        self._at: dict[tuple[str, bytes], list[Workload]] = defaultdict(list)
        for workload in self.workloads.values():
            for entry in workload.services:
                self._members[entry.service].append(workload)
            for address in workload.addresses if workload.network_mode is NetworkMode.STANDARD else ():
                self._at[workload.network, address].append(workload)
        self._cluster = cluster
        # Before 1.31, ztunnel knows no canary waypoints, and all other networks are equally far.
        self._is_old = (release_of(cluster.ztunnel) or (1, 31)) < (1, 31)

    def service(self, call: Call) -> Service | None:
        """Return the service that a call means, by its name or its address."""
        address = parse_ip(call.host)
        if address is not None:
            return self._behind(address, call.namespace)
        known = self.services.values()
        for host in expansions(call.host, call.namespace, self._cluster.domain):
            service = _preferred((each for each in known if each.hostname == host), call.namespace)
            if service is not None:
                return service
        wild = (each for each in known if each.hostname[:2] == "*." and call.host.endswith(each.hostname[1:]))
        return _preferred(wild, call.namespace)

    def address(self, service: Service) -> bytes | None:
        """Return the address to which the name of *service* resolves."""
        return next(
            (each.address for each in service.addresses if each.network == self._cluster.network), None
        )

    def _behind(self, address: bytes, namespace: str) -> Service | None:
        ip = ipaddress.ip_address(address)
        ranked: dict[tuple[bool, bool, int], list[Service]] = {}
        for service in self.services.values():
            for place in service.addresses:
                block = ipaddress.ip_network(
                    place.address if place.length is None else (place.address, place.length), strict=False
                )
                if place.network == self._cluster.network and ip in block:
                    rank = place.length is None, service.namespace == namespace, block.prefixlen
                    ranked.setdefault(rank, []).append(service)
        return _preferred(ranked[max(ranked)], namespace) if ranked else None

    def workload_at(self, address: bytes, network: str) -> Workload | None:
        return min(
            self._at.get((network, address), ()),
            key=lambda each: (
                "//Pod/" not in each.uid,
                each.tunnel_protocol is TunnelProtocol.NONE,
                each.uid,
            ),
            default=None,
        )

    def gateway(self, gateway: GatewayAddress, namespace: str) -> Service | Workload | None:
        """Return what answers at the address of a waypoint or of a network's gateway."""
        place = gateway.destination
        if isinstance(place, NetworkAddress):
            service = (
                self._behind(place.address, namespace) if place.network == self._cluster.network else None
            )
            return service or self.workload_at(place.address, place.network)
        named = (
            each
            for each in self.workloads.values()
            if (each.namespace, each.hostname) == (place.namespace, place.hostname)
        )
        return self.services.get(key_of(gateway)) or next(named, None)

    def hop(self, endpoint: Workload) -> tuple[list[str], list[str]]:
        """Return the replicas of an endpoint's local hop, and the gateways behind it, as `host:port`."""
        gateway, replicas, behind = endpoint.network_gateway, list[str](), list[str]()
        for each in self._members.get(key_of(gateway), ()) if gateway and is_hop(gateway) else ():
            place = f"{each.hostname or ip_text(each.addresses[0])}:{each.services[0].ports[0].target_port}"
            (replicas if each.network == self._cluster.network else behind).append(place)
        return replicas, behind

    def waypoints(self, service: Service) -> dict[GatewayAddress, Fraction]:
        """Return the waypoints of a service, each with its share."""
        total = 0 if self._is_old else sum(each.weight for each in service.weighted_waypoints)
        if total:
            weighted = service.weighted_waypoints
            return {each.destination: Fraction(each.weight, total) for each in weighted if each.weight}
        return {} if service.waypoint is None else {service.waypoint: Fraction(1)}

    def choose(self, service: str, endpoints: list[Workload], share: Fraction) -> Chosen:
        """Like `by_weight`, but the endpoints of a steered *service* weigh as much as their copies."""
        weights = {each: weight for each in endpoints if (weight := self._copies.get((service, each.uid)))}
        total = sum(weights.values())
        return {each: share * weight / total for each, weight in weights.items()} or by_weight(
            endpoints, share
        )

    def members(self, service: Service) -> list[Workload]:
        return self._members.get(service.resource_name, [])

    def ready(self, service: Service) -> list[Workload]:
        """Return the members that may get calls."""
        takes_all = (service.load_balancing or LoadBalancing()).health_policy is HealthPolicy.ALLOW_ALL
        return [
            each
            for each in self.members(service)
            if (takes_all or each.status is WorkloadStatus.HEALTHY)
            and (
                each.addresses
                or each.hostname
                or (each.network != self._cluster.network and each.network_gateway is not None)
            )
        ]

    def nearest(self, service: Service, candidates: list[Workload], caller: Workload) -> list[Workload]:
        """Return those of *candidates* that the service's traffic distribution prefers for *caller*."""
        balancing = service.load_balancing or LoadBalancing()
        scopes, is_strict = balancing.routing_preference, balancing.mode is Mode.STRICT
        if balancing.mode not in {Mode.STRICT, Mode.FAILOVER}:
            return candidates
        ours = _places(caller)
        # The local hop chooses among other clusters as a newer ztunnel does.
        is_old = self._is_old and not all(self.hop(each)[0] for each in candidates)

        def rank(workload: Workload) -> tuple[bool, ...]:
            theirs = _places(workload)
            return closeness(scopes, lambda scope: ours[scope] == theirs[scope], ends_at_network=is_old)

        ranks = {each: rank(each) for each in candidates}
        best = (True,) * len(scopes) if is_strict else max(ranks.values(), default=())
        return [each for each in candidates if ranks[each] == best]


def _preferred(services: Iterable[Service], namespace: str) -> Service | None:
    return min(
        (each for each in services if each.visibility is Visibility.PUBLIC or each.namespace == namespace),
        key=lambda each: (each.namespace != namespace, not each.canonical, each.resource_name),
        default=None,
    )


def _places(workload: Workload) -> dict[Scope, str]:
    locality = workload.locality or Locality()
    return {
        Scope.REGION: locality.region,
        Scope.ZONE: locality.zone,
        Scope.SUBZONE: locality.subzone,
        Scope.NODE: workload.node,
        Scope.CLUSTER: workload.cluster_id,
        Scope.NETWORK: workload.network,
    }
