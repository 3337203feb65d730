"""Check in istiod's Deployments that istiod has the flags that peerd needs (decision D41)."""

from collections.abc import Iterable

from peerd.derive import labels
from peerd.model.generated import IstiodFlags
from peerd.model.kube.core import DeployedContainer, Deployment

APP = "app"
ISTIOD = "istiod"
SELECT = "PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES"
MULTI_NETWORK = "AMBIENT_ENABLE_MULTI_NETWORK"

_CONTAINER = "discovery"
_WAYPOINTS = f"{MULTI_NETWORK}_WAYPOINT"
# Istio reads its flags with Go's ParseBool.
_BOOLEANS = {
    False: {"0", "f", "F", "FALSE", "false", "False"},
    True: {"1", "t", "T", "TRUE", "true", "True"},
}


def istiod_flags(
    deployments: Iterable[Deployment],
    *,
    namespace: str,
    revision: str = "",
    multi_network: bool = False,
    before: IstiodFlags | None = None,
) -> IstiodFlags:
    """Return whether every istiod of our revision reads generated entries correctly.

    *multi_network* is the value that istiod's multi-network flag must have. The flag must be true if istiod
    serves only Envoys, because the Envoys need it to learn host names and gateways. The flag must be false if
    istiod serves ztunnels, because otherwise the ztunnels would get no endpoints of other networks.

    During a rollout, old Pods may have other flags. *before* is the previous result. If that result was safe
    and the new Pods have the correct flags, the new result is safe too. If there is no istiod, the previous
    result is kept, because no program reads the generated entries.
    """
    istiods = sorted(
        (deployment for deployment in deployments if _is_istiod(deployment, revision)),
        key=lambda deployment: deployment.metadata.name,
    )
    if not istiods:
        problem = f"no Deployment in {namespace} has the label {APP}={ISTIOD}, so istiod's flags are unknown"
        return before if before is not None else IstiodFlags(False, problem, f"Namespace/{namespace}")
    rollout: IstiodFlags | None = None
    for deployment in istiods:
        where = f"Deployment/{deployment.key}"
        problem, flag = _problem(deployment, multi_network=multi_network)
        if problem:
            return IstiodFlags(False, problem, where, flag)
        if not _is_rolled_out(deployment):
            problem = "its Pods are being replaced; older ones may have other flags"
            rollout = IstiodFlags(False, problem, where)
    was_safe = before is not None and before.safe
    return IstiodFlags(True) if rollout is None or was_safe else rollout


def _is_istiod(deployment: Deployment, revision: str) -> bool:
    meta = deployment.metadata
    # A standalone peerd has istiod's label too, so that istioctl finds it (decision D35).
    is_peerd = meta.labels.get("app.kubernetes.io/name") == "peerd"
    return meta.labels.get(APP) == ISTIOD and not is_peerd and labels.in_revision(meta.labels, revision)


def _is_rolled_out(deployment: Deployment) -> bool:
    status = deployment.status
    return (
        status.observed_generation >= deployment.metadata.generation
        and status.updated_replicas == status.replicas
    )


def _problem(deployment: Deployment, *, multi_network: bool) -> tuple[str, str]:
    """Return the problem and the wrong flag, or two empty strings."""
    containers = deployment.spec.template.spec.containers
    container = next((each for each in containers if each.name == _CONTAINER), None)
    if container is None:
        return f"it has no container {_CONTAINER}, so its flags are unknown", ""
    # Name, required value, istiod's default.
    flags = [(SELECT, False, True), (MULTI_NETWORK, multi_network, False)]
    if multi_network:
        flags.append((_WAYPOINTS, True, True))
    for name, required, default in flags:
        value = _value(container, name)
        if value is None:
            return f"the value of {name} comes from another object, so it is unknown", name
        if value not in _BOOLEANS[required] and (value or default != required):
            return f"{name} is {value or 'not set'}; it must be {str(required).lower()}", name
        if not value and container.env_from:
            return f"{name} may come from envFrom, so it is unknown", name
    return "", ""


def _value(container: DeployedContainer, name: str) -> str | None:
    """Return the value of a variable: empty if it is not set, None if it comes from another object."""
    value: str | None = ""
    for variable in container.env:
        if variable.name == name:  # the last one is used
            value = variable.value if variable.value_from is None else None
    return value
