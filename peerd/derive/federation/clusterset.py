"""The names of services with a ServiceExport (KEP-1645): `<name>.<namespace>.svc.clusterset.local`.

Such a name is an alias of the global name. It leads only to clusters that have a ServiceExport.
"""

from collections.abc import Iterable

from peerd.derive.federation.alias_templates import AliasTemplate
from peerd.model.federation import FederatedPort

DOMAIN = "svc.clusterset.local"

TEMPLATE = AliasTemplate(f"{{service}}.{{namespace}}.{DOMAIN}", ())
"""The alias template for clusterset names. Every cluster has it, whatever its Segment."""


def clusterset_host(name: str, namespace: str) -> str:
    """Return the name of an exported service."""
    return f"{name}.{namespace}.{DOMAIN}"


def all_ports(port_lists: Iterable[tuple[FederatedPort, ...]]) -> tuple[FederatedPort, ...]:
    """Return the ports of all clusters, the oldest first. Each name and each number occurs once."""
    ports: list[FederatedPort] = []
    names: set[str] = set()
    numbers: set[int] = set()
    for port in (port for each in port_lists for port in each):
        if port.name not in names and port.number not in numbers:
            ports.append(port)
            names.add(port.name)
            numbers.add(port.number)
    return tuple(ports)
