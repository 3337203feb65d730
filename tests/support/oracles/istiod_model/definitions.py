"""Builds services from Services and ServiceEntries, and chooses one if several share a host name (§4.4)."""

from collections import defaultdict

import msgspec

from peerd.model.address import (
    AppProtocol,
    HealthPolicy,
    LoadBalancing,
    Mode,
    NetworkAddress,
    Port,
    Scope,
    parse_ip,
)
from peerd.model.address import Service as WireService
from peerd.model.kube.core import Service
from peerd.model.kube.istio import ServiceEntry
from peerd.model.record import Record

_PROTOCOLS = {
    "http": AppProtocol.HTTP11,
    "http2": AppProtocol.HTTP2,
    "grpc": AppProtocol.GRPC,
    "https": AppProtocol.TLS,
    "tls": AppProtocol.TLS,
    "tcp": AppProtocol.TCP,
    # ztunnel's enum lacks these protocols. istiod knows them, so it does not guess TCP from the port number.
    **dict.fromkeys(("udp", "http_proxy", "mongo", "mysql", "redis"), AppProtocol.UNKNOWN),
}
_STANDARD = {
    "kubernetes.io/h2c": AppProtocol.HTTP2,
    "kubernetes.io/ws": AppProtocol.HTTP11,
    "kubernetes.io/wss": AppProtocol.TLS,
}
_SERVER_FIRST = {25, 53, 3306, 27017}
_CLOSE = LoadBalancing((Scope.NETWORK, Scope.REGION, Scope.ZONE), Mode.FAILOVER)
_NODE = LoadBalancing((Scope.NETWORK, Scope.REGION, Scope.ZONE, Scope.SUBZONE, Scope.NODE), Mode.FAILOVER)
_DISTRIBUTIONS = {"preferclose": _CLOSE, "prefersamezone": _CLOSE, "prefersamenode": _NODE}
_PASSTHROUGH = LoadBalancing((), Mode.PASSTHROUGH, HealthPolicy.ALLOW_ALL)


class Definition(Record, frozen=True):
    """A service from any kind of object, with the selector of its endpoints.

    For each port, `port_names` has a pair: the port's name, and the name of its target port or "".
    """

    service: WireService
    from_service: bool
    created: str
    object_name: str
    selector: tuple[tuple[str, str], ...]
    port_names: tuple[tuple[str, str], ...]


def served(held, waypoints, domain):
    """Choose one service for each host in a namespace: a Service, else the oldest ServiceEntry.

    If several namespaces define a host, at most one of these services is marked as canonical.
    """
    by_host = defaultdict(list)
    for service in held.all(Service):
        if service.spec.type != "ExternalName":
            definition = _of_service(held, waypoints, service, domain)
            by_host[definition.service.hostname].append(definition)
    for entry in held.all(ServiceEntry):
        for host in entry.spec.hosts:
            by_host[host].append(_of_entry(held, waypoints, entry, host))
    kept = []
    for definitions in by_host.values():
        definitions.sort(key=lambda d: (not d.from_service, d.created, d.service.namespace, d.object_name))
        winners = {}
        for definition in definitions:
            winners.setdefault(definition.service.namespace, definition)
        if not any(each.from_service for each in winners.values()):
            first = next(iter(winners.values()))
            canonical = msgspec.structs.replace(first.service, canonical=True)
            winners[first.service.namespace] = msgspec.structs.replace(first, service=canonical)
        kept += winners.values()
    return kept


def _of_service(held, waypoints, service, domain):
    meta, spec = service.metadata, service.spec
    texts = [text for text in spec.cluster_ips or (spec.cluster_ip,) if text not in {"", "None"}]
    if spec.internal_traffic_policy == "Local":
        balancing = LoadBalancing((Scope.NODE,), Mode.STRICT)
    else:
        balancing = _distribution(held, spec.traffic_distribution, service)
    if spec.publish_not_ready_addresses:
        balancing = msgspec.structs.replace(
            balancing or LoadBalancing(), health_policy=HealthPolicy.ALLOW_ALL
        )
    targets = [port.target_port or port.port for port in spec.ports]
    waypoint, weighted = waypoints.of(service)
    return Definition(
        service=WireService(
            name=meta.name,
            namespace=meta.namespace,
            hostname=f"{meta.name}.{meta.namespace}.svc.{domain}",
            addresses=_addresses(held, texts),
            ports=tuple(
                Port(port.port, target if isinstance(target, int) else 0, _protocol(port))
                for port, target in zip(spec.ports, targets, strict=True)
            ),
            waypoint=waypoint,
            weighted_waypoints=weighted,
            load_balancing=balancing,
            canonical=True,
        ),
        from_service=True,
        created=meta.creation_timestamp,
        object_name=meta.name,
        selector=tuple(sorted(spec.selector.items())),
        port_names=tuple(
            (port.name, target if isinstance(target, str) else "")
            for port, target in zip(spec.ports, targets, strict=True)
        ),
    )


def _of_entry(held, waypoints, entry, host):
    meta, spec = entry.metadata, entry.spec
    none = spec.resolution in {"", "NONE"}
    allocated = () if none else (each.value for each in entry.status.addresses if each.host == host)
    waypoint, weighted = waypoints.of(entry)
    selector = {} if spec.workload_selector is None else spec.workload_selector.labels
    return Definition(
        service=WireService(
            name=meta.name,
            namespace=meta.namespace,
            hostname=host,
            addresses=_addresses(held, spec.addresses or allocated),
            ports=tuple(
                Port(
                    port.number,
                    port.target_port or port.number,
                    _PROTOCOLS.get(port.protocol.lower(), AppProtocol.UNKNOWN),
                )
                for port in spec.ports
            ),
            subject_alt_names=spec.subject_alt_names,
            waypoint=waypoint,
            weighted_waypoints=weighted,
            load_balancing=_PASSTHROUGH if none else _distribution(held, "", entry),
        ),
        from_service=False,
        created=meta.creation_timestamp,
        object_name=meta.name,
        selector=tuple(sorted(selector.items())),
        port_names=tuple((port.name, "") for port in spec.ports),
    )


def _addresses(held, texts):
    packed = (parse_ip(text) for text in texts)
    return tuple(NetworkAddress(held.network, address) for address in packed if address is not None)


def _protocol(port):
    """Return a port's protocol: from `appProtocol`, else from its name's prefix, else from its number."""
    word = (port.app_protocol or port.name).lower()
    if port.protocol == "UDP" or word.startswith("grpc-web"):
        return AppProtocol.UNKNOWN
    if port.app_protocol in _STANDARD:
        return _STANDARD[port.app_protocol]
    unsaid = AppProtocol.TCP if port.port in _SERVER_FIRST else AppProtocol.UNKNOWN
    return _PROTOCOLS.get(word.partition("-")[0], unsaid)


def _distribution(held, spec, obj):
    """Use *spec*, else the annotation of *obj* or of its namespace. Unknown values count as unset."""
    if spec.lower() in _DISTRIBUTIONS:
        return _DISTRIBUTIONS[spec.lower()]
    own = obj.metadata.annotations.get("networking.istio.io/traffic-distribution", "")
    namespace = held.namespaces.get(obj.metadata.namespace)
    inherited = (
        ""
        if namespace is None
        else namespace.metadata.annotations.get("networking.istio.io/traffic-distribution", "")
    )
    return _DISTRIBUTIONS.get((own or inherited).lower())
