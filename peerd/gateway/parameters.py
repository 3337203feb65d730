"""The parameters of a gateway: which fields of its objects a ConfigMap may change.

peerd has the right to run Pods and read Secrets, but a user who writes this ConfigMap might lack these
rights. So peerd accepts only fields that give the user no additional rights. `--gateway-parameters=any`
accepts all fields.
"""

import difflib
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import msgspec

from peerd.gateway.manifests import PARAMETERS, ParameterError
from peerd.gateway.pod_settings import field_at
from peerd.limits import GATEWAY_PARAMETER_BYTES, hit
from peerd.model.documents import UnreadableFileError, read_settings

Allowed = bool | Mapping[str, Any] | Callable[[Any], str]
"""True allows any value. False holds a real field back. A function returns the fix for a wrong value.

A map lists the known fields. If the value is a list, the map applies to each item.
"""

_SIMILAR = 0.85
_SETTING = "peerd's operator can allow every field with --gateway-parameters=any"


def _not_root(value: Any) -> str:
    if type(value) is int and value >= 0:
        return "" if value else f"name a user or group other than root; or {_SETTING}"
    return "write a number above 0, without quotes"


def _confined(value: Any) -> str:
    if not isinstance(value, Mapping):
        return "write its fields, such as type: RuntimeDefault"
    return _SETTING if value.get("type") == "Unconfined" else ""


def _routed(value: Any) -> str:
    is_known = value in ("LoadBalancer", "NodePort", "ClusterIP")
    return "" if is_known else "write LoadBalancer, NodePort or ClusterIP"


def _own_container(value: Any) -> str:
    if value in _CONTAINERS:
        return ""
    if likely := difflib.get_close_matches(str(value)[:80].lower(), _CONTAINERS, 1):
        return f"write {likely[0]}"
    return f"the containers are {', '.join(_CONTAINERS)}; for a further one, {_SETTING}"


def _harmless(value: Any) -> str:
    """Refuse a label or annotation that asks a webhook to inject containers or volumes into the Pod."""
    names = value if isinstance(value, Mapping) else {}
    return _SETTING if any(name.startswith(_INJECTING) for name in names) else ""


def _held(names: str) -> dict[str, bool]:
    return dict.fromkeys(names.split(), False)


_CONTAINERS = ("envoy", "companion", "identity")
_INJECTING = ("sidecar.istio.io/", "inject.istio.io/", "container.apparmor.security.beta.kubernetes.io/")
_METADATA = {"labels": True, "annotations": True}
_POD_METADATA = {"labels": _harmless, "annotations": _harmless}
_USERS = {"runAsUser": _not_root, "runAsGroup": _not_root, "seccompProfile": _confined} | _held(
    "appArmorProfile runAsNonRoot seLinuxOptions windowsOptions"
)
_PROBE = {"initialDelaySeconds": True, "periodSeconds": True, "timeoutSeconds": True} | {
    "successThreshold": True,
    "failureThreshold": True,
    **_held("exec grpc httpGet tcpSocket"),
}
_CONTAINER = {
    "name": _own_container,
    "resources": True,
    "imagePullPolicy": True,
    "readinessProbe": _PROBE,
    "securityContext": _USERS
    | _held("allowPrivilegeEscalation capabilities privileged procMount readOnlyRootFilesystem"),
} | _held(
    "args command env envFrom image lifecycle livenessProbe ports resizePolicy restartPolicy startupProbe"
    " terminationMessagePath terminationMessagePolicy volumeDevices volumeMounts workingDir"
)
_POD = dict.fromkeys(
    (
        "affinity", "dnsConfig", "dnsPolicy", "enableServiceLinks", "imagePullSecrets", "nodeSelector",
        "preemptionPolicy", "priorityClassName", "runtimeClassName", "schedulerName",
        "terminationGracePeriodSeconds", "tolerations", "topologySpreadConstraints",
    ),
    True,
) | {
    "containers": _CONTAINER,
    "initContainers": _CONTAINER,
    "securityContext": {
        **_USERS, "fsGroup": _not_root, "fsGroupChangePolicy": True, **_held("supplementalGroups sysctls"),
    },
} | _held(
    "automountServiceAccountToken ephemeralContainers hostAliases hostIPC hostNetwork hostPID hostUsers"
    " hostname nodeName os readinessGates resourceClaims schedulingGates serviceAccountName"
    " shareProcessNamespace subdomain volumes"
)  # fmt: skip
_DEPLOYMENT = dict.fromkeys(
    ("minReadySeconds", "progressDeadlineSeconds", "replicas", "revisionHistoryLimit", "strategy"), True
) | _held("paused selector")
_SERVICE = dict.fromkeys(
    (
        "allocateLoadBalancerNodePorts", "clusterIP", "clusterIPs", "externalTrafficPolicy",
        "healthCheckNodePort", "internalTrafficPolicy", "ipFamilies", "ipFamilyPolicy", "loadBalancerClass",
        "loadBalancerIP", "loadBalancerSourceRanges", "ports", "publishNotReadyAddresses", "sessionAffinity",
        "sessionAffinityConfig", "trafficDistribution",
    ),
    True,
)  # fmt: skip
ALLOWED: Mapping[str, Allowed] = {
    "deployment": {
        "metadata": _METADATA,
        "spec": {**_DEPLOYMENT, "template": {"metadata": _POD_METADATA, "spec": _POD}},
    },
    "service": {
        "metadata": _METADATA,
        "spec": {**_SERVICE, "type": _routed, **_held("externalIPs externalName selector")},
    },
    "serviceAccount": {
        "metadata": _METADATA,
        "imagePullSecrets": True,
        **_held("automountServiceAccountToken secrets"),
    },
    "podDisruptionBudget": {
        "metadata": _METADATA,
        "spec": dict.fromkeys(("maxUnavailable", "minAvailable", "unhealthyPodEvictionPolicy"), True)
        | _held("selector"),
    },
    "horizontalPodAutoscaler": {
        "metadata": _METADATA,
        "spec": dict.fromkeys(("behavior", "maxReplicas", "metrics", "minReplicas"), True)
        | _held("scaleTargetRef"),
    },
}
"""The known fields, by key of the ConfigMap. The chart's policies must admit the allowed ones.

No allowed field may affect anything outside the gateway. So a ConfigMap cannot choose other images, commands,
volumes or service accounts. It cannot grant privileges, and it cannot give access to the node's network. It
also cannot claim the addresses or Pods of other workloads.
"""


def read(data: Mapping[str, str], *, any_field: bool = False) -> dict[str, Any]:
    """Return the parameters in the ConfigMap's *data*, by key. With *any_field*, every field is allowed.

    This takes up to a tenth of a second, so call it outside of the event loop.

    Raises ParameterError: the data is too large, is not YAML, or has a field that is not allowed.
    """
    size = sum(len(text.encode("utf-8", "replace")) for text in data.values())
    if size > GATEWAY_PARAMETER_BYTES.value:
        hit(GATEWAY_PARAMETER_BYTES)
        raise ParameterError(f"has {size} bytes, and {GATEWAY_PARAMETER_BYTES.value} are allowed; shorten it")
    parameters = {}
    for key, text in data.items():
        tree = _tree(key, text)
        if key in PARAMETERS and isinstance(tree, Mapping):
            for path, fix in () if any_field else _refused(tree, ALLOWED[key], key):
                raise ParameterError(f"{path}: {fix}")
        parameters[key] = tree
    _check_preemption(parameters.get("deployment"))
    return parameters


def _check_preemption(tree: Any) -> None:
    """Refuse a policy for which the API server would accept the Deployment, but none of its Pods."""
    pod = field_at(tree, "spec", "template", "spec")
    if field_at(pod, "preemptionPolicy") == "Never" and not field_at(pod, "priorityClassName"):
        raise ParameterError(
            "deployment.spec.template.spec.preemptionPolicy: must be that of the Pods' PriorityClass;"
            " remove it, or name such a class in priorityClassName"
        )


def _tree(key: str, text: str) -> Any:
    """Parse one YAML document, and return its value using only JSON's types."""
    try:
        tree = read_settings(text.encode("utf-8", "replace"), strict=False)
    except UnreadableFileError as error:
        raise ParameterError(f"{key}: {error}") from error
    try:
        return msgspec.json.decode(msgspec.json.encode({} if tree is None else tree))
    except (TypeError, ValueError) as error:
        raise ParameterError(f"{key}: is not a Kubernetes object: {error}; put names in quotes") from error


def _refused(tree: Any, allowed: Allowed, path: str) -> Iterator[tuple[str, str]]:
    """For each forbidden field in *tree*, yield its path and a message with the fix."""
    if tree is None and path.endswith((".securityContext", ".seccompProfile")):
        yield path, f"is null, which would remove the gateway's restrictions; leave it out; or {_SETTING}"
    if allowed is False:  # also for null, which would remove our value, such as that of `capabilities`
        yield path, f"is not allowed in a gateway's parameters; {_SETTING}"
    elif allowed is True or tree is None:
        return
    elif callable(allowed):
        if fix := allowed(tree):
            yield path, f"{tree!r:.80} is not allowed; {fix}"
    elif isinstance(tree, list):
        for number, each in enumerate(tree):
            yield from _refused(each, allowed, f"{path}[{number}]")
    elif not isinstance(tree, Mapping):
        yield path, f"is {tree!r:.80}; write its fields"
    else:
        for name, value in tree.items():
            if name in allowed:
                yield from _refused(value, allowed[name], f"{path}.{name}")
            else:
                yield f"{path}.{name[:80]}", f"is not a field here; {_correction(name[:80], allowed, path)}"


def _correction(name: str, known: Mapping[str, Allowed], path: str) -> str:
    """Name the field that was probably meant: one beside it, one of the same object, or one of another."""
    if likely := difflib.get_close_matches(name, known, 1, _SIMILAR):
        return f"write {likely[0]}"
    key = path.partition(".")[0]
    for places in (dict(_places(ALLOWED[key], key)), dict(_places(ALLOWED, ""))):
        if likely := difflib.get_close_matches(name, places.values(), 1, _SIMILAR):
            found = (place for place, field in places.items() if field == likely[0])
            return f"write it as {min(found, key=len)}"
    return f"write one of {', '.join(field for field, rule in known.items() if rule)}"


def _places(allowed: Allowed, path: str) -> Iterator[tuple[str, str]]:
    """Yield the path and the name of each allowed field."""
    for name, inner in allowed.items() if isinstance(allowed, Mapping) else ():
        place = f"{path}.{name}".lstrip(".")
        if inner:
            yield place, name
        yield from _places(inner, f"{place}[]" if inner is _CONTAINER else place)
