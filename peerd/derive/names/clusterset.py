"""The names of services with a ServiceExport (KEP-1645): `<name>.<namespace>.svc.clusterset.local`.

Such a name is an alias of the global name. It leads only to clusters that have a ServiceExport for the
service.
"""

from collections.abc import Iterable

from peerd.derive.names.alias_templates import AliasTemplate
from peerd.model.federation import FederatedPort

DOMAIN = "svc.clusterset.local"

TEMPLATE = AliasTemplate(f"{{service}}.{{namespace}}.{DOMAIN}", ())
"""The alias template for clusterset names. It applies in every cluster, regardless of the Segment."""


def clusterset_host(name: str, namespace: str) -> str:
    return f"{name}.{namespace}.{DOMAIN}"


def all_ports(port_lists: Iterable[tuple[FederatedPort, ...]]) -> tuple[FederatedPort, ...]:
    """Merge a service's port lists from all clusters. The list of the oldest service must come first.

    A port is left out if an earlier list has a port of the same name or number.
    """
    ports: list[FederatedPort] = []
    names: set[str] = set()
    numbers: set[int] = set()
    for each in port_lists:
        for port in each:
            if port.name not in names and port.number not in numbers:
                ports.append(port)
                numbers.add(port.number)
        names.update(port.name for port in ports)  # in a directory, a Service may have several unnamed ports
    return tuple(ports)
