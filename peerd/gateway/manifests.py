"""The objects that run a Gateway of class `istio-eastwest`, for server-side apply (decision D39).

The objects are a Deployment (an unmodified Envoy and its companion), a Service, a ServiceAccount and a
PodDisruptionBudget. The parameters may add a HorizontalPodAutoscaler. All these objects and the Pods carry
the labels and annotations of `spec.infrastructure`. The parameters are a ConfigMap that the Gateway names in
its `parametersRef`. Each key of the ConfigMap names one of these objects. The fields under that key are
merged into the object.

The chart's admission policy (templates/gateway-pods.yaml) admits only this Pod, so change both together.
"""

import json
import re
import types
from collections.abc import Mapping, Sequence
from typing import Any

from peerd.derive.gateways.gateway_config import exposed_port
from peerd.derive.hop.links import wants_hop
from peerd.derive.imports.gateway_addresses import hbone_port, sidecar_port
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.gateway.pod_settings import EXIT_SECONDS, PodSettings, pod_settings
from peerd.identity.trusted_domains import Entry, approved_roots, joined, pod_labels, under_own_roots
from peerd.kube import resources
from peerd.kube.objects import Ref
from peerd.limits import GATEWAY_TRUST_BYTES, hit
from peerd.model import keys
from peerd.model.gateway_config import HEALTH_PORT, READY_PATH, STATS_PORT, envoy_command
from peerd.model.generated import GENERATED_VALUE
from peerd.model.hop import HOP_PORT, HOP_PORT_NAME, hop_service
from peerd.model.keys import GENERATED_LABEL, ISSUERS, REPLICAS_LEFT, SERVICE_TYPE
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record
from peerd.model.sizes import SIZES
from peerd.model.subset_addresses import FIRST_SUBSET_PORT, Reservations, encode_reservations, subset_service

RESOURCES = (
    resources.SERVICE_ACCOUNT,
    resources.SERVICE,
    resources.DEPLOYMENT,
    resources.DISRUPTION_BUDGET,
    resources.AUTOSCALER,
)
"""The kinds of object that run a gateway, in the order in which they are written."""

PARAMETERS = {
    "deployment": resources.DEPLOYMENT,
    "service": resources.SERVICE,
    "serviceAccount": resources.SERVICE_ACCOUNT,
    "podDisruptionBudget": resources.DISRUPTION_BUDGET,
    "horizontalPodAutoscaler": resources.AUTOSCALER,
}
"""Keys of the ConfigMap."""

MANAGED = "istio.io-eastwest-controller"
"""Marks the Service of an east-west gateway, which never has a waypoint (wire-contract §4.5)."""


_REPLICAS = 2
_USER = 65_532
_DIRECTORY = "/var/run/peerd-gateway"
_NAME = re.compile(r"[a-z]([-a-z0-9]{0,61}[a-z0-9])?")
"""Names that are valid both for a Service and as a label's value."""
_ACCOUNT = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")
_OUTSIDE_MESH = {keys.DATAPLANE_MODE: "none", "sidecar.istio.io/inject": "false"}
"""The gateway speaks HBONE itself, and a sidecar would want its ports."""
_COMMON_SHAPE: Mapping[str, Any] = {"metadata": {"labels": {}, "annotations": {}}, "status": {}}


class Installation(Record, frozen=True):
    """The common settings of all gateways of a cluster.

    `image` contains the command `peerd gateway`. `envoy_image` contains an unmodified Envoy. `host` is
    peerd's own Service. `ca` is the `host:port` of the CA. Gateways run in `system_namespace` and
    `namespaces`, and in those of `trusted_namespaces` that have a Role for it. With `any_parameter`, a
    gateway's parameters may set every field. `size` is a key of SIZES.
    """

    image: str
    envoy_image: str
    host: str
    ca: str
    cluster_id: str
    trust_domain: str
    system_namespace: str
    peerd_account: str = "peerd"
    namespaces: tuple[str, ...] = ()
    any_parameter: bool = False
    trusted_namespaces: tuple[str, ...] = ()
    size: str = "small"


class ParameterError(ValueError):
    """A Gateway or its parameters cannot be used. The text names the field and the fix."""


def workloads(
    gateway: Gateway,
    parameters: Mapping[str, Any],
    installation: Installation,
    other_roots: Mapping[str, bytes] = types.MappingProxyType({}),
    *,
    left: int = 0,
    listed: Sequence[Entry] = (),
    issuers: str = "",
) -> dict[Ref, dict[str, Any]]:
    """Return every object of one Gateway, in the order of RESOURCES.

    *left* is the number of replicas that an autoscaler has set, or 0. When the autoscaler is turned off, an
    annotation keeps this number. After a rollback, earlier versions of peerd need it.

    *other_roots* maps other accepted trust domains to their roots (PEM), and *listed* has more. Both are part
    of the Deployment, so when they change, Kubernetes replaces the replicas one by one.

    Raises ParameterError if the name of the Service or of the service account would be invalid. It is also
    raised for an unknown parameter, for a parameter of the wrong shape, and for roots that are too large.
    """
    _check(gateway)
    for key, value in parameters.items():
        if key not in PARAMETERS:
            raise ParameterError(f"{key}: is unknown; write one of {', '.join(PARAMETERS)}")
        if not isinstance(value, Mapping):
            raise ParameterError(f"{key}: is {value!r}; write the object's fields, as YAML")
    try:
        settings = pod_settings(parameters.get("deployment", {}), gateway.spec.infrastructure.annotations)
    except ValueError as error:
        raise ParameterError(str(error)) from error
    scaled = "horizontalPodAutoscaler" in parameters
    bodies = {
        resources.SERVICE_ACCOUNT: {},
        resources.SERVICE: _service(gateway)
        | ({"metadata": {"annotations": {ISSUERS.name: issuers}}} if issuers else {}),
        resources.DEPLOYMENT: _deployment(
            gateway,
            installation,
            _trust(installation, other_roots, listed),
            pod_labels(listed),
            settings,
        ),
        resources.DISRUPTION_BUDGET: {
            "spec": {
                "maxUnavailable": 1,
                "unhealthyPodEvictionPolicy": "AlwaysAllow",  # or unready replicas keep their nodes
                "selector": {"matchLabels": _selector(gateway)},
            }
        },
    }
    if scaled:
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": gateway.metadata.name}
        bodies[resources.AUTOSCALER] = {"spec": {"scaleTargetRef": target, "minReplicas": 2}}
    for key, resource in PARAMETERS.items():
        if resource in bodies:
            body, given = _furnished(gateway, bodies[resource]), parameters.get(key, {})
            _check_shape(merge(_COMMON_SHAPE, body), given, key)
            if "conditions" in (given.get("status") or {}):
                raise ParameterError(f"{key}.status.conditions: is set by Kubernetes; remove it")
            bodies[resource] = merge(body, given)
    stated = (parameters.get("deployment", {}).get("spec") or {}).get("replicas")
    if left > _REPLICAS and not scaled and stated is None:
        kept = {"metadata": {"annotations": {REPLICAS_LEFT: str(left)}}}
        bodies[resources.DEPLOYMENT] = merge(bodies[resources.DEPLOYMENT], kept)
    budget = bodies[resources.DISRUPTION_BUDGET].get("spec")
    if isinstance(budget, dict) and budget.get("minAvailable") is not None:
        budget.pop("maxUnavailable", None)  # Kubernetes does not allow it together with minAvailable
    objects = {}
    names = {resources.SERVICE_ACCOUNT: gateway.service_account}
    for resource, tree in bodies.items():
        name = names.get(resource, gateway.metadata.name)
        ref = Ref(resource, gateway.metadata.namespace, name)
        # Do this last, so that no parameter can remove the labels that mark the object as ours.
        objects[ref] = merge(tree, {"metadata": _metadata(gateway, name)})
    return objects


def service_of_hop(gateway: Gateway, ports: Sequence[int]) -> dict[Ref, dict[str, Any]]:
    """Return the Service that leads *ports* to the local hop. Pods without the hop are left out."""
    return _inner_service(
        gateway, hop_service(gateway.metadata.name), dict.fromkeys(ports, HOP_PORT_NAME), {}
    )


def services_of_subsets(gateway: Gateway, addresses: Sequence[Reservations]) -> dict[Ref, dict[str, Any]]:
    """Return a Service for each of the gateway's *addresses* for subsets."""
    services: dict[Ref, dict[str, Any]] = {}
    for number, reservations in enumerate(addresses):
        name, ports = subset_service(gateway.metadata.name, number), {HBONE_PORT: FIRST_SUBSET_PORT + number}
        services |= _inner_service(
            gateway, name, ports, {keys.SUBSET_RESERVATIONS: encode_reservations(reservations)}
        )
    return services


def _inner_service(
    gateway: Gateway, name: str, targets: Mapping[int, int | str], annotations: Mapping[str, str]
) -> dict[Ref, dict[str, Any]]:
    """Return a Service by which our own proxies call the gateway. *targets* has the target of each port."""
    # Envoys need no cluster for it.
    metadata = _metadata(gateway, name) | {"annotations": {keys.ISTIO_EXPORT_TO.name: "~", **annotations}}
    del metadata["labels"][keys.GATEWAY_NAME]  # that label marks the Service which peers call
    entries = [
        {"name": f"tcp-{port}", "port": port, "targetPort": target, "protocol": "TCP"}
        for port, target in targets.items()
    ]
    tree = {"metadata": metadata, "spec": {"selector": _selector(gateway), "ports": entries}}
    return {Ref(resources.SERVICE, gateway.metadata.namespace, name): tree}


def merge(base: Mapping[str, Any], over: Mapping[str, Any]) -> dict[str, Any]:
    """Merge maps by key. Merge lists by `name`, if all items have one. For any other value, *over* wins."""
    merged = dict(base)
    for key, value in over.items():
        before = merged.get(key)
        if isinstance(before, Mapping) and isinstance(value, Mapping):
            merged[key] = merge(before, value)
        elif isinstance(before, list) and isinstance(value, list) and _named(before) and _named(value):
            by_name = {each["name"]: each for each in before}
            for each in value:
                by_name[each["name"]] = merge(by_name.get(each["name"], {}), each)
            merged[key] = list(by_name.values())
        else:
            merged[key] = value
    return merged


def _named(items: list[Any]) -> bool:
    return bool(items) and all(
        isinstance(each, Mapping) and isinstance(each.get("name"), str) for each in items
    )


def _check_shape(base: Mapping[str, Any], over: Mapping[str, Any], path: str) -> None:
    """Refuse a value whose shape differs from the one in *base*. The API server checks all other values."""
    for key, before in base.items():
        value = over.get(key)
        if value is not None and _shape(value) != _shape(before):
            raise ParameterError(f"{path}.{key}: is {_shape(value)}; write {_shape(before)}")
        if isinstance(value, Mapping):
            _check_shape(before, value, f"{path}.{key}")


def _shape(value: Any) -> str:
    if isinstance(value, Mapping):
        return "a map"
    return "a list" if isinstance(value, list) else "a single value"


def _check(gateway: Gateway) -> None:
    meta, account = gateway.metadata, gateway.service_account
    if not _NAME.fullmatch(meta.name):
        raise ParameterError(
            f"metadata.name: {meta.name!r} cannot name a Service; use up to 63 lower-case letters, digits"
            " and hyphens, starting with a letter"
        )
    if not _ACCOUNT.fullmatch(account):
        raise ParameterError(
            f"metadata.annotations[gateway.istio.io/service-account]: {account!r} cannot name an account"
        )


def _furnished(gateway: Gateway, tree: dict[str, Any]) -> dict[str, Any]:
    """Add `spec.infrastructure` to *tree*.

    If two labels conflict, ours wins. If two annotations conflict, the user's wins.
    """
    wanted = gateway.spec.infrastructure
    if not wanted.labels and not wanted.annotations:
        return tree

    def everywhere(field: str, values: dict[str, str]) -> dict[str, Any]:
        metadata = {"metadata": {field: values}}
        of_pods = {"spec": {"template": metadata}} if "template" in tree.get("spec", {}) else {}
        return metadata | of_pods

    return merge(
        merge(everywhere("labels", wanted.labels), tree), everywhere("annotations", wanted.annotations)
    )


def _selector(gateway: Gateway) -> dict[str, str]:
    return {keys.GATEWAY_NAME: gateway.metadata.name}


def _metadata(gateway: Gateway, name: str) -> dict[str, Any]:
    meta = gateway.metadata
    owner = {
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "Gateway",
        "name": meta.name,
        "uid": meta.uid,
        "controller": True,
    }
    metadata: dict[str, Any] = {
        "name": name,
        "namespace": meta.namespace,
        "labels": {**_selector(gateway), keys.GATEWAY_MANAGED: MANAGED, GENERATED_LABEL: GENERATED_VALUE},
    }
    # When the Gateway is deleted, Kubernetes deletes these objects too, even if peerd is not running.
    return metadata | ({"ownerReferences": [owner]} if meta.uid else {})


def _ports(gateway: Gateway) -> dict[str, int]:
    """Return the ports by name. A Gateway without an HBONE listener forwards only connections from peers."""
    ports = {
        "hbone": hbone_port(gateway),
        "peers": exposed_port(gateway) or 0,
        "sidecars": sidecar_port(gateway),
    }
    return {name: port for name, port in ports.items() if port} | {"status": HEALTH_PORT}


def _service(gateway: Gateway) -> dict[str, Any]:
    return {
        "spec": {
            "type": SERVICE_TYPE.read(gateway.metadata),
            "selector": _selector(gateway),
            "ports": [
                {"name": name, "port": port, "targetPort": port, "protocol": "TCP"}
                for name, port in _ports(gateway).items()
            ],
        }
    }


def _trust(
    installation: Installation, other_roots: Mapping[str, bytes], listed: Sequence[Entry]
) -> list[dict[str, str]]:
    """Return the environment variables with other trust domains and their roots, if there are any."""
    own = installation.trust_domain
    configured = {name: pem for name, pem in other_roots.items() if name != own}
    roots = {
        name: pem.decode("ascii") for name, pem in sorted(joined(configured, approved_roots(listed)).items())
    }
    text = json.dumps(roots)
    if len(text) > GATEWAY_TRUST_BYTES.value:
        hit(GATEWAY_TRUST_BYTES)
        raise ParameterError(
            f"the roots of other trust domains (caCertificates, trustedDomains) have {len(text)} bytes,"
            f" but a gateway gets at most {GATEWAY_TRUST_BYTES.value}; remove unused roots"
        )
    # Our own trust domain is named only if it has approved roots, which the gateway would otherwise ignore.
    shared = {name for name in under_own_roots(listed) if name != own} | (roots.keys() & {own})
    variables = {
        "PEERD_GATEWAY_TRUST_JSON": text if roots else "",
        "PEERD_GATEWAY_TRUSTED_DOMAINS": ",".join(sorted(shared)),
    }
    return [{"name": name, "value": value} for name, value in variables.items() if value]


def _deployment(
    gateway: Gateway,
    installation: Installation,
    trust: list[dict[str, str]],
    marks: dict[str, str],
    settings: PodSettings,
) -> dict[str, Any]:
    meta, size = gateway.metadata, SIZES[installation.size]
    selector = _selector(gateway)
    network = {keys.NETWORK: meta.labels[keys.NETWORK]} if keys.NETWORK in meta.labels else {}
    mounts = [
        {"name": "gateway", "mountPath": _DIRECTORY},
        {"name": "token", "mountPath": "/var/run/secrets/tokens", "readOnly": True},
        {"name": "roots", "mountPath": "/var/run/secrets/istio", "readOnly": True},
    ]
    # Kubernetes fills this in, because a LimitRange or a vertical autoscaler may change the limit.
    limit = {"containerName": "envoy", "resource": "limits.memory", "divisor": "1"}
    memory = {"name": "PEERD_GATEWAY_MEMORY_BYTES", "valueFrom": {"resourceFieldRef": limit}}
    companion = {
        "image": installation.image,
        "env": [_field("POD_NAME", "metadata.name"), _field("POD_IPS", "status.podIPs"), memory, *trust],
        "volumeMounts": mounts,
        "securityContext": _CONTAINED,
        "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"memory": "256Mi"}},
    }
    arguments = ["gateway", *_arguments(gateway, installation, settings)]
    token = {"audience": "istio-ca", "expirationSeconds": 43_200, "path": "istio-token"}
    # The Service lacks this port, because only our own proxies call it.
    hop = {HOP_PORT_NAME: HOP_PORT} if wants_hop(gateway) else {}
    envoy = {
        "name": "envoy",
        "image": installation.envoy_image,
        "command": ["envoy"],
        "args": envoy_command(settings.workers, settings.drain),
        "workingDir": _DIRECTORY,
        "ports": [
            {"name": name, "containerPort": port, "protocol": "TCP"}
            for name, port in (_ports(gateway) | hop | {"metrics": STATS_PORT}).items()
        ],
        "readinessProbe": {
            "httpGet": {"path": READY_PATH, "port": HEALTH_PORT},
            "periodSeconds": 2,
            # A busy replica must stay in service, or the others get even busier.
            "timeoutSeconds": 2,
            "failureThreshold": 3,
        },
        # This sleep gives the companion time to drain Envoy and then stop Envoy.
        "lifecycle": {"preStop": {"sleep": {"seconds": settings.drain + EXIT_SECONDS // 2}}},
        "volumeMounts": mounts[:1],
        "securityContext": _CONTAINED,
        # As much as a replica of peerd, so that its work cannot take the CPU time that calls need.
        "resources": {
            "requests": {"cpu": "250m", "memory": f"{size.gateway_request}Mi"},
            "limits": {"memory": f"{size.gateway_limit // 1024}Gi"},
        },
    }
    spec = {
        "serviceAccountName": gateway.service_account,
        # Only a container that the parameters add could need the API server.
        **({} if installation.any_parameter else {"automountServiceAccountToken": False}),
        "terminationGracePeriodSeconds": settings.drain + EXIT_SECONDS,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": _USER,
            "runAsGroup": _USER,
            "fsGroup": _USER,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "topologySpreadConstraints": [
            {
                "maxSkew": 1,
                "topologyKey": key,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": selector},
            }
            for key in (keys.ZONE, "kubernetes.io/hostname")
        ],
        "initContainers": [{"name": "identity", **companion, "args": [*arguments, "--once"]}],
        "containers": [envoy, {"name": "companion", **companion, "args": arguments}],
        "volumes": [
            # Keys stay in the Pod's memory, and never reach a disk. The rules for open tunnels are here too.
            {"name": "gateway", "emptyDir": {"medium": "Memory", "sizeLimit": "128Mi"}},
            {"name": "token", "projected": {"sources": [{"serviceAccountToken": token}]}},
            {"name": "roots", "configMap": {"name": resources.ROOTS_CONFIG_MAP}},
        ],
    }
    template = {
        "metadata": {
            "labels": selector | network | marks | _OUTSIDE_MESH,
            "annotations": {
                "prometheus.io/scrape": "true",
                "prometheus.io/port": str(STATS_PORT),
                "prometheus.io/path": "/stats/prometheus",
            },
        },
        "spec": spec,
    }
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    # `replicas` is left out, so that any autoscaler can set it. The writer starts a Deployment with two, and
    # then keeps its number (managed_object.py).
    return {"spec": {"selector": {"matchLabels": selector}, "strategy": strategy, "template": template}}


def _arguments(gateway: Gateway, installation: Installation, settings: PodSettings) -> list[str]:
    host = installation.host
    given = {
        "gateway": str(gateway.key),
        "account": gateway.service_account,
        "dir": _DIRECTORY,
        "xds": f"{host}:15016",
        "ca": installation.ca,
        "peers": f"{host}:15013",
        "roots": "/var/run/secrets/istio/root-cert.pem",
        "token": "/var/run/secrets/tokens/istio-token",
        "trust-domain": installation.trust_domain,
        "system-namespace": installation.system_namespace,
        "peerd-account": installation.peerd_account,
        "cluster-id": installation.cluster_id,
        "pod": "$(POD_NAME)",
        "ip": "$(POD_IPS)",
        "drain-notice-seconds": str(settings.notice),
        "drain-seconds": str(settings.drain),
        "log-format": "json",
    }
    return [f"--{name}={value}" for name, value in given.items()]


def _field(name: str, path: str) -> dict[str, Any]:
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


_CONTAINED = {
    "allowPrivilegeEscalation": False,
    "readOnlyRootFilesystem": True,
    "capabilities": {"drop": ["ALL"]},
}
