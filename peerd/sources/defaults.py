"""Add to hand-written manifests the fields that an API server or a controller would set (decision D7)."""

from collections.abc import Callable
from typing import Any

import msgspec

from peerd.model.address import parse_ip
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube import core, gateway
from peerd.model.kube.kinds import Kind
from peerd.model.kube.meta import KubeObject
from peerd.model.problems.base import Problem
from peerd.model.problems.sources import SourceProblem

Warn = Callable[[Problem[()], str], None]
"""Reports a problem of a field."""


def complete(kind: Kind, value: KubeObject, where: str) -> tuple[KubeObject, tuple[Diagnostic, ...]]:
    """Apply an API server's defaults. Warn if an IP address is missing, because nothing will assign one."""
    label = f"{kind.name}/{value.key}"
    warnings: list[Diagnostic] = []

    def warn(problem: Problem[()], field: str) -> None:
        warnings.append(problem(label, field, where=where))

    if isinstance(value, core.Pod):
        value = _complete_pod(value, warn)
    elif isinstance(value, core.Service):
        value = _complete_service(value, warn)
    elif isinstance(value, gateway.Gateway):
        value = _complete_gateway(value)
    return value, tuple(warnings)


def _complete_pod(pod: core.Pod, warn: Warn) -> core.Pod:
    spec, status = pod.spec, pod.status
    if not spec.service_account_name:
        spec = msgspec.structs.replace(spec, service_account_name="default")
    if status.pod_ips and not status.pod_ip:
        status = msgspec.structs.replace(status, pod_ip=status.pod_ips[0].ip)
    elif status.pod_ip and not status.pod_ips:
        status = msgspec.structs.replace(status, pod_ips=(core.PodIP(status.pod_ip),))
    if not status.pod_ip and status.phase not in {"Succeeded", "Failed"}:
        warn(SourceProblem.PodWithoutIp, "status.podIP")
    return msgspec.structs.replace(pod, spec=spec, status=status)


def _complete_service(service: core.Service, warn: Warn) -> core.Service:
    spec = service.spec
    if spec.type == "ExternalName":
        return service
    addresses = spec.cluster_ips or ((spec.cluster_ip,) if spec.cluster_ip else ())
    if not addresses:
        warn(SourceProblem.ServiceWithoutIp, "spec.clusterIP")
    changes: dict[str, Any] = {
        "ports": tuple(
            port if port.target_port else msgspec.structs.replace(port, target_port=port.port)
            for port in spec.ports
        ),
        "internal_traffic_policy": spec.internal_traffic_policy or "Cluster",
        "cluster_ips": addresses,
        "cluster_ip": spec.cluster_ip or (addresses[0] if addresses else ""),
        "ip_families": spec.ip_families or _families(addresses),
    }
    return msgspec.structs.replace(service, spec=msgspec.structs.replace(spec, **changes))


def _families(addresses: tuple[str, ...]) -> tuple[str, ...]:
    """Skip "None", and invalid addresses, which derivation reports later."""
    valid = filter(None, map(parse_ip, addresses))
    return tuple(dict.fromkeys("IPv4" if len(each) == 4 else "IPv6" for each in valid))


def _complete_gateway(gw: gateway.Gateway) -> gateway.Gateway:
    """Copy requested addresses to the status, as a gateway controller would."""
    requested = tuple(_with_type(address) for address in gw.spec.addresses)
    assigned = tuple(_with_type(address) for address in gw.status.addresses) or requested
    return msgspec.structs.replace(
        gw,
        spec=msgspec.structs.replace(gw.spec, addresses=requested),
        status=msgspec.structs.replace(gw.status, addresses=assigned),
    )


def _with_type(address: gateway.GatewayAddressField) -> gateway.GatewayAddressField:
    return address if address.type else msgspec.structs.replace(address, type="IPAddress")
