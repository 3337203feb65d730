"""A model of ztunnel, as a test oracle: where does it send a request? (wire-contract §3.2 to §3.4)

It uses only the records that a control plane has sent. It returns every endpoint that ztunnel may choose. For
each endpoint it gives the share of requests, and the reason if those requests would fail.
"""

from collections import Counter, defaultdict
from fractions import Fraction

from peerd.model.address import (
    HealthPolicy,
    Locality,
    Mode,
    NamespacedHostname,
    NetworkAddress,
    NetworkMode,
    Scope,
    Service,
    TunnelProtocol,
    Visibility,
    Workload,
    WorkloadStatus,
    ip_text,
    parse_ip,
)
from peerd.model.identity import SpiffeId
from peerd.model.record import Record

TCP = "tcp"
HBONE = "hbone"
DOUBLE_HBONE = "double hbone"


class Client(Record, frozen=True):
    network: str
    namespace: str = "client"
    cluster: str = ""
    node: str = ""
    locality: Locality = Locality()


class RefusedError(Exception):
    """The request is refused; the message says why."""


class Target(Record, frozen=True):
    """A workload that may be chosen, for `share` of all requests.

    `path` says how the workload is reached. `port` is the workload's port; it is 0 if a gateway finds the
    workload by `authority`. The caller accepts any of `identities` from the workload, and any of `outer` from
    its gateway. `waypoint` is true if the workload is a waypoint in front of the destination. `problem` says
    why the request would fail, or is empty.
    """

    workload: Workload
    share: Fraction
    path: str
    port: int = 0
    authority: str = ""
    identities: tuple[str, ...] = ()
    outer: tuple[str, ...] = ()
    waypoint: bool = False
    problem: str = ""


def identity_of(workload):
    domain = workload.trust_domain or "cluster.local"
    return str(SpiffeId(domain, workload.namespace, workload.service_account or "default"))


class Ztunnel:
    def __init__(self, records, *, domain="cluster.local"):
        self._domain = domain
        self._services: dict[str, Service] = {}
        self._workloads: dict[str, Workload] = {}
        self._members: dict[str, list[Workload]] = defaultdict(list)
        for record in records:
            if isinstance(record, Service):
                self._services[record.resource_name] = record
            else:
                self._workloads[record.uid] = record
                for entry in record.services:
                    self._members[entry.service].append(record)

    # -- look-ups (§3.2) ---------------------------------------------------------------------------------

    def named(self, client, hostname):
        """Find a service by host name, as ztunnel does for DNS and inbound requests.

        An exact name wins over a wildcard.
        """
        exact = [each for each in self._services.values() if each.hostname == hostname]
        wild = [
            service
            for service in self._services.values()
            if service.hostname.startswith("*.") and hostname.endswith(service.hostname[1:])
        ]
        return _ranked(client, exact) or _ranked(client, wild)

    def resolve(self, client, hostname):
        """Return the answer of the DNS proxy: only addresses of the client's network."""
        service = self.named(client, hostname)
        if service is None:
            return ()
        if service.addresses:
            return tuple(each.address for each in service.addresses if each.network == client.network)
        if not hostname.endswith(f".svc.{self._domain}"):
            return ()
        members = self._healthy(service)
        return tuple(a for member in members if member.network == client.network for a in member.addresses)

    def behind(self, client, address):
        """Return the service of a VIP. An exact address wins; otherwise the longest prefix wins."""
        exact = []
        blocks = []
        for service in self._services.values():
            for place in service.addresses:
                if place.network != client.network or len(place.address) != len(address):
                    continue
                if place.length is None and place.address == address:
                    exact.append(service)
                elif place.length is not None and _within(address, place.address, place.length):
                    blocks.append((place.length, service))
        if exact:
            return _ranked(client, exact)
        own = [entry for entry in blocks if entry[1].namespace == client.namespace] or blocks
        longest = max((length for length, _ in own), default=0)
        return _ranked(client, [service for length, service in own if length == longest])

    def at(self, network, address):
        """Prefer Pods, then HBONE. Skip workloads on the host's network."""
        matching = [
            workload
            for workload in self._workloads.values()
            if workload.network == network
            and address in workload.addresses
            and workload.network_mode is not NetworkMode.HOST_NETWORK
        ]
        matching.sort(
            key=lambda w: ("//Pod/" not in w.uid, w.tunnel_protocol is not TunnelProtocol.HBONE, w.uid)
        )
        return matching[0] if matching else None

    # -- the choice (§3.3, §3.4) -------------------------------------------------------------------------

    def request(self, client, destination, port):
        """Return the workloads that may answer at a host name or IP. Their shares add up to 1."""
        address = parse_ip(destination)
        if address is None:
            addresses = self.resolve(client, destination)
            if not addresses:
                raise RefusedError("the name does not resolve")
            address = addresses[0]
        service = self.behind(client, address)
        if service is not None:
            return self._to_service(client, service, port)
        workload = self.at(client.network, address)
        if workload is None:
            raise RefusedError("unknown address: passed through as plain TCP")
        if workload.waypoint is not None:
            return self._to_waypoint(client, workload.waypoint, None, Fraction(1), f"{destination}:{port}")
        authority = f"{destination}:{port}"
        return (self._target(client, workload, None, Fraction(1), port=port, authority=authority),)

    def _to_service(self, client, service, port):
        authority = f"{service.hostname}:{port}"
        if service.load_balancing is not None and service.load_balancing.mode is Mode.PASSTHROUGH:
            raise RefusedError("passed through as plain TCP")
        weighted = service.weighted_waypoints
        if weighted:
            total = sum(entry.weight for entry in weighted)
            return tuple(
                target
                for entry in weighted
                if entry.weight
                for target in self._to_waypoint(
                    client, entry.destination, service, Fraction(entry.weight, total), authority
                )
            )
        if service.waypoint is not None:
            return self._to_waypoint(client, service.waypoint, service, Fraction(1), authority)
        picked = self.pick(client, service, port)
        if not picked:
            raise RefusedError("no healthy endpoint")
        return tuple(
            self._target(
                client, workload, service, share, port=_port(service, workload, port), authority=authority
            )
            for workload, share in picked
        )

    def _to_waypoint(self, client, waypoint, service, share, authority):
        behind = self.gateway(client, waypoint)
        port = waypoint.hbone_mtls_port
        if isinstance(behind, Service):
            picked = self.pick(client, behind, port, waypoint=True)
            via = behind
        else:
            picked = () if behind is None else ((behind, Fraction(1)),)
            via = None
        if not picked:
            raise RefusedError("no healthy waypoint")
        return tuple(
            self._target(
                client, workload, via, share * part, port=port, authority=authority, of=service, waypoint=True
            )
            for workload, part in picked
        )

    def pick(self, client, service, port, *, waypoint=False):
        """Return the usable endpoints that the service's load balancing prefers, each with its share."""
        usable = [
            workload
            for workload in self._healthy(service)
            if _reachable(client, workload) and _listens(service, workload, port, waypoint=waypoint)
        ]
        best = _best(client, service.load_balancing, usable)
        total = sum(_capacity(workload) for workload in best)
        return tuple((workload, Fraction(_capacity(workload), total)) for workload in best)

    def _healthy(self, service):
        balancing = service.load_balancing
        everybody = balancing is not None and balancing.health_policy is HealthPolicy.ALLOW_ALL
        members = sorted(self._members[service.resource_name], key=lambda workload: workload.uid)
        return [member for member in members if everybody or member.status is WorkloadStatus.HEALTHY]

    def gateway(self, client, gateway):
        """Return the service or workload at the address of a waypoint or of a network's gateway."""
        match gateway.destination:
            case NetworkAddress(network, address):
                service = self.behind(client, address) if network == client.network else None
                return service or self.at(network, address)
            case NamespacedHostname(namespace, hostname):
                named = self._services.get(f"{namespace}/{hostname}")
                return named or next(
                    (
                        workload
                        for workload in self._workloads.values()
                        if workload.hostname == hostname and workload.namespace == namespace
                    ),
                    None,
                )

    def _target(self, client, workload, service, share, *, port, authority, of=None, waypoint=False):
        listed = () if service is None else service.subject_alt_names
        sans = tuple(san for san in listed if not san.endswith("/sa/"))  # no certificate has an empty account
        if workload.network == client.network:
            if workload.tunnel_protocol is TunnelProtocol.HBONE or waypoint:
                own = tuple(sorted({*sans, identity_of(workload)}))
                return Target(workload, share, HBONE, port, authority, own, waypoint=waypoint)
            return Target(workload, share, TCP, port, waypoint=waypoint)
        outer, problem = self._way_in(client, workload)
        if service is None or (waypoint and of is None):
            problem = "another network is reached by services only"
        elif not problem and not sans:
            problem = "the service lists no identity: the inner tunnel is refused"
        return Target(workload, share, DOUBLE_HBONE, 0, authority, sans, outer, waypoint, problem)

    def _way_in(self, client, workload):
        """Return the identities of a remote workload's gateway, and the problem if no gateway is found."""
        if workload.network_gateway is None:
            return (), "no valid destination: another network, and no gateway"
        gateway = self.gateway(client, workload.network_gateway)
        if gateway is None:
            return (), "network gateway not found"
        if isinstance(gateway, Workload):
            return (identity_of(gateway),), ""
        members = [
            identity_of(each)
            for each, _ in self.pick(client, gateway, workload.network_gateway.hbone_mtls_port)
        ]
        return tuple(
            sorted({*gateway.subject_alt_names, *members})
        ), "" if members else "network gateway not found"

    def dialled(self, client, destination, port):
        """Return the share of each host to which the calls of a `request` open their connections."""
        shares = Counter()
        for target in self.request(client, destination, port):
            assert not target.problem
            if target.path != DOUBLE_HBONE:
                shares[_host(target.workload)] += target.share
                continue
            for (host, _), part in self.gateway_addresses(client, target.workload).items():
                shares[host] += target.share * part
        return shares

    def gateway_addresses(self, client, workload):
        """Return the share of each host and port at which the outer tunnel to a remote workload may end."""
        gateway, port = (
            self.gateway(client, workload.network_gateway),
            workload.network_gateway.hbone_mtls_port,
        )
        if isinstance(gateway, Workload):
            return {(_host(gateway), port): 1}
        return {
            (_host(each), _port(gateway, each, port)): share
            for each, share in self.pick(client, gateway, port)
        }


def _host(workload):
    return workload.hostname or ip_text(workload.addresses[0])


def _ranked(client, services):
    """Choose a visible service. Prefer the client's namespace, then a canonical service, then name order."""
    visible = [
        service
        for service in services
        if service.visibility is Visibility.PUBLIC or service.namespace == client.namespace
    ]
    visible.sort(key=lambda s: (s.namespace != client.namespace, not s.canonical, s.resource_name))
    return visible[0] if visible else None


def _within(address, block, length):
    shift = 8 * len(block) - length
    return int.from_bytes(address) >> shift == int.from_bytes(block) >> shift


def _capacity(workload):
    return 1 if workload.capacity is None else workload.capacity


def _reachable(client, workload):
    """A workload with neither address nor host name can be reached only through its network's gateway."""
    if workload.addresses or workload.hostname:
        return True
    return workload.network != client.network and workload.network_gateway is not None


def _entry(service, workload, port):
    for entry in workload.services:
        if entry.service == service.resource_name:
            return next((each for each in entry.ports if each.service_port == port), None)
    return None


def _listens(service, workload, port, *, waypoint):
    known = next((each for each in service.ports if each.service_port == port), None)
    if waypoint:
        return known is not None or workload.application_tunnel is not None
    if known is None:
        return False
    # If the service has a target port, even an endpoint that does not list the port is usable.
    return bool(known.target_port) or _entry(service, workload, port) is not None


def _port(service, workload, port):
    """Return the port to call. The endpoint's target port overrides the service's target port."""
    own = _entry(service, workload, port)
    if own is not None and own.target_port:
        return own.target_port
    return next((each.target_port for each in service.ports if each.service_port == port), port)


def _best(client, balancing, pool):
    preferences = () if balancing is None else balancing.routing_preference
    mode = Mode.UNSPECIFIED if balancing is None else balancing.mode
    if mode is Mode.STRICT:
        return [workload for workload in pool if _leading(client, workload, preferences) == len(preferences)]
    if mode is not Mode.FAILOVER or not pool:
        return pool
    ranks = [_rank(client, workload, preferences) for workload in pool]
    best = max(ranks)
    return [workload for workload, rank in zip(pool, ranks, strict=True) if rank == best]


def _rank(client, workload, preferences):
    if preferences[:1] != (Scope.NETWORK,):
        return _leading(client, workload, preferences)
    rest = preferences[1:]
    base = len(preferences) if workload.network == client.network else 0
    return base + _leading(client, workload, rest)


def _leading(client, workload, preferences):
    there = workload.locality or Locality()
    for count, scope in enumerate(preferences):
        match scope:
            case Scope.REGION:
                same = client.locality.region == there.region
            case Scope.ZONE:
                same = client.locality.zone == there.zone
            case Scope.SUBZONE:
                same = client.locality.subzone == there.subzone
            case Scope.NODE:
                same = client.node == workload.node
            case Scope.CLUSTER:
                same = client.cluster == workload.cluster_id
            case Scope.NETWORK:
                same = client.network == workload.network
        if not same:
            return count
    return len(preferences)
