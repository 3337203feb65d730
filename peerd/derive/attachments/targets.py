"""What an object is attached to. To istiod, each name of a service is a target of its own."""

from collections.abc import Iterable

from peerd.derive.policy.normal_forms import Place
from peerd.model.kube.meta import TargetReference

GATEWAY, GATEWAY_CLASS = "Gateway", "GatewayClass"
HOSTNAME = "Hostname"
WAYPOINT_CLASS = "istio-waypoint"  # istiod applies a policy for this class to all waypoints

_GROUPS = {
    "Service": {"", "core"},
    "ServiceEntry": {"networking.istio.io"},
    GATEWAY: {"gateway.networking.k8s.io"},
    GATEWAY_CLASS: {"gateway.networking.k8s.io"},
}


def targets_of(references: Iterable[TargetReference], namespace: str) -> tuple[Place, ...]:
    """Return the targets of an object in *namespace*. istiod ignores a reference with the wrong group."""
    valid = (each for each in references if each.group in _GROUPS.get(each.kind, ()))
    return tuple(dict.fromkeys(Place(each.kind, namespace, each.name) for each in valid))


def host_targets(host: str, namespace: str) -> list[Place]:
    """Return the targets by which an object in *namespace* can name *host*, the most exact first."""
    parts = host.split(".")
    wildcards = (".".join(("*", *parts[at:])) for at in range(1, len(parts) + 1))
    return [Place(HOSTNAME, namespace, each) for each in (host, *wildcards)]


def entry_reference(name: str) -> str:
    """Return the YAML that refers to a ServiceEntry."""
    return f"{{group: networking.istio.io, kind: ServiceEntry, name: {name}}}"
