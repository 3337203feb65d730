"""Shows as text what the ztunnels of a cluster receive: one short line for each fact."""

from peerd.model.address import (
    HealthPolicy,
    Locality,
    NamespacedHostname,
    Service,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
    ip_text,
)
from tests.support.oracles.ztunnel_choice import identity_of


def view(cluster):
    """Return services (with their endpoints), gateways of other networks, exports, and messages for users."""
    services = [record for record in cluster.addresses.values() if isinstance(record, Service)]
    workloads = [record for record in cluster.addresses.values() if isinstance(record, Workload)]
    ways = [record for record in workloads if record.uid.startswith("NetworkGateway/")]
    messages = {}
    for problem in sorted(cluster.diagnostics.values(), key=lambda each: (each.object, each.message)):
        messages.setdefault(problem.object, []).append(problem.message)
    return {
        name: part
        for name, part in {
            "services": {
                service.resource_name: _service(cluster, service)
                for service in sorted(services, key=lambda each: each.resource_name)
            },
            "ways": sorted(f"{way.uid} is {identity_of(way)}" for way in ways),
            "exports": {name: _export(export) for name, export in sorted(cluster.exports.items())},
            "told": messages,
        }.items()
        if part
    }


def _service(cluster, service):
    waypoints = [f"{_gateway(entry.destination)} {entry.weight}" for entry in service.weighted_waypoints]
    parts = {
        "addresses": ", ".join(ip_text(each.address) for each in service.addresses),
        "ports": ", ".join(map(_port, service.ports)),
        "prefers": _prefers(service.load_balancing),
        "waypoint": ", ".join(waypoints) or (_gateway(service.waypoint) if service.waypoint else ""),
        "identities": list(service.subject_alt_names),
        "endpoints": [
            _endpoint(cluster, service, workload) for workload in cluster.workloads_of(service.resource_name)
        ],
    }
    return {name: part for name, part in parts.items() if part}


def _port(port):
    return f"{port.service_port} to {port.target_port or 'each its own'}"


def _prefers(balancing):
    if balancing is None:
        return ""
    scopes = ", ".join(scope.name.lower() for scope in balancing.routing_preference)
    everybody = ", unready too" if balancing.health_policy is HealthPolicy.ALLOW_ALL else ""
    return f"{balancing.mode.name.lower()} {scopes}{everybody}".strip()


def _endpoint(cluster, service, workload):
    (entry,) = [entry for entry in workload.services if entry.service == service.resource_name]
    parts = [workload.name]
    if workload.network != cluster.network:
        parts = [f"{workload.capacity or 1} in {workload.cluster_id}"]
        if workload.network_gateway is not None:
            parts.append(f"through {_gateway(workload.network_gateway)}")
    elif workload.capacity is not None:
        parts[0] += f" for {workload.capacity}"
    parts.append(_place(workload.locality or Locality()))
    if workload.tunnel_protocol is not TunnelProtocol.HBONE:
        parts.append("outside ambient")
    if workload.status is not WorkloadStatus.HEALTHY:
        parts.append("not ready")
    if {port.service_port for port in entry.ports} != {port.service_port for port in service.ports}:
        parts.append(f"port {', '.join(str(port.service_port) for port in entry.ports) or 'none'} only")
    return ", ".join(filter(None, parts))


def _export(export):
    capacity = [
        " ".join(filter(None, (str(part.healthy), "in", part.network, _place(part.locality))))
        for part in export.capacity
    ]
    parts = {
        "names": ", ".join((export.global_host, *export.aliases)),
        "scope": f"{export.scope}{' and takeover' if export.takeover else ''}",
        "distribution": export.distribution,
        "ports": ", ".join(str(port.number) for port in export.ports),
        "capacity": "; ".join(capacity),
        "waypoint": export.waypoint,
        "identities": list(export.identities),
    }
    return {name: part for name, part in parts.items() if part}


def _place(locality):
    return "/".join(filter(None, (locality.region, locality.zone, locality.subzone)))


def _gateway(gateway):
    match gateway.destination:
        case NamespacedHostname(namespace, hostname):
            return f"{namespace}/{hostname}:{gateway.hbone_mtls_port}"
        case place:
            return f"{ip_text(place.address)}:{gateway.hbone_mtls_port}"
