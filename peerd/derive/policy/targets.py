"""Where a policy or a route applies. To istiod, each name of a service is a target of its own."""

from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from peerd.derive import labels
from peerd.derive.names.generated_names import service_entry_name
from peerd.model.authorization import PolicyScope
from peerd.model.keys import DRY_RUN
from peerd.model.kube.istio import AuthorizationPolicy, PeerAuthentication
from peerd.model.kube.meta import ObjectKey, TargetReference

PODS = "Pod"
GATEWAY, GATEWAY_CLASS = "Gateway", "GatewayClass"
HOSTNAME = "Hostname"
WAYPOINT_CLASS = "istio-waypoint"  # istiod applies a policy for this class to all waypoints

_GROUPS = {
    "Service": {"", "core"},
    "ServiceEntry": {"networking.istio.io"},
    GATEWAY: {"gateway.networking.k8s.io"},
    GATEWAY_CLASS: {"gateway.networking.k8s.io"},
}


class Place(NamedTuple):
    """The Pods that `selector` matches, or the target `name` of a waypoint."""

    kind: str
    namespace: str
    name: str = ""
    selector: labels.Labels = ()


def selector_of(policy: AuthorizationPolicy | PeerAuthentication) -> labels.Labels:
    """Return the labels that a policy selects.

    An empty selector is the same as none: the policy is for its whole namespace, or for the mesh.
    """
    selector = policy.spec.selector
    return labels.freeze(selector.match_labels) if selector and selector.match_labels else ()


def scope_of(policy: AuthorizationPolicy | PeerAuthentication, root_namespace: str) -> PolicyScope:
    if selector_of(policy):
        return PolicyScope.WORKLOAD_SELECTOR
    return PolicyScope.GLOBAL if policy.metadata.namespace == root_namespace else PolicyScope.NAMESPACE


def is_dry_run(policy: AuthorizationPolicy) -> bool:
    return labels.is_true(DRY_RUN.read(policy.metadata))


def places_of(policy: AuthorizationPolicy) -> tuple[Place, ...]:
    """Return where a policy is enforced. If it has targets, its selector means nothing."""
    namespace, references = policy.metadata.namespace, policy.spec.references
    if is_dry_run(policy):
        return ()
    if not references:
        return (Place(PODS, namespace, selector=selector_of(policy)),)
    # Only for a Gateway does istiod look at the namespace of a reference.
    usable = (each for each in references if each.kind != GATEWAY or each.namespace in {"", namespace})
    return targets_of(usable, namespace)


def targets_of(references: Iterable[TargetReference], namespace: str) -> tuple[Place, ...]:
    """Return the targets of an object in *namespace*. istiod ignores a reference with the wrong group."""
    valid = (each for each in references if each.group in _GROUPS.get(each.kind, ()))
    return tuple(dict.fromkeys(Place(each.kind, namespace, each.name) for each in valid))


def host_targets(host: str, namespace: str) -> list[Place]:
    """Return the targets by which an object in *namespace* can name *host*, the most exact first."""
    return [Place(HOSTNAME, namespace, host), *_wildcard_targets(tuple(host.split(".")[1:]), namespace)]


@lru_cache(maxsize=1 << 10)
def _wildcard_targets(domain: tuple[str, ...], namespace: str) -> tuple[Place, ...]:
    """Return the wildcards over a *domain*. Services share them, because the engine stores each look-up."""
    return tuple(Place(HOSTNAME, namespace, ".".join(("*", *domain[at:]))) for at in range(len(domain) + 1))


def entry_target(service: ObjectKey) -> Place:
    """Return the generated ServiceEntry of a service's global name."""
    return Place("ServiceEntry", service.namespace, service_entry_name(service.namespace, service.name))


def entry_reference(name: str) -> str:
    """Return the YAML that refers to a ServiceEntry."""
    return f"{{group: networking.istio.io, kind: ServiceEntry, name: {name}}}"
