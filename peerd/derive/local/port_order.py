"""Orders a Service's ports for routing: the first one that a cluster serves decides which Pods count."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence

from peerd.derive.local.services import ServiceInfo
from peerd.model.federation import Capacity, FederatedPort, PortSet, merge_capacities

_METRICS = re.compile(r"metric|\b(prom|prometheus|monitor|monitoring|telemetry|stats|exporter)\b")

PortOrder = dict[int, bool]
"""The numbers of the ports in the Service's order, those for metrics last; each with whether it is one."""


def order_of_peer(ports: Iterable[FederatedPort]) -> PortOrder:
    return _metrics_last((port.number, port.name) for port in ports)


def order_of_own(info: ServiceInfo) -> PortOrder:
    """Return the order of a local service's TCP ports. The name of a target port is a hint too."""
    tcp, ports = dict(info.protocols), zip(info.service.ports, info.port_names, strict=True)
    return _metrics_last((to.service_port, " ".join(names)) for to, names in ports if to.service_port in tcp)


def main_first(served: Collection[int], new: Collection[int], *orders: PortOrder) -> PortOrder:
    """Return the *served* ports, the main one first. An earlier order wins, and *new* ports go to the end."""
    found: PortOrder = {}
    for order in orders:
        found |= {
            port: is_metrics for port, is_metrics in order.items() if port in served and port not in found
        }
    return dict(sorted(found.items(), key=lambda port: (port[1], port[0] in new))) if new else found


def capacity_of_port(sets: Iterable[PortSet], port: int) -> tuple[Capacity, ...]:
    """Return the endpoints that have a *port*, whatever their other ports are."""
    return merge_capacities(pods for each in sets if port in each.ports for pods in each.capacity)


def port_groups(kinds: Sequence[frozenset[int]]) -> list[frozenset[int]]:
    """Group the ports of these *kinds* of endpoints, so that the ports of a group have the same endpoints."""
    groups = defaultdict(list)
    for port in sorted(frozenset[int]().union(*kinds)):
        groups[tuple(port in kind for kind in kinds)].append(port)
    return list(map(frozenset, groups.values()))


def _metrics_last(ports: Iterable[tuple[int, str]]) -> PortOrder:
    hinted = ((number, bool(_METRICS.search(name))) for number, name in ports)
    return dict(sorted(hinted, key=lambda port: port[1]))
