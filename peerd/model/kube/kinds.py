"""The kinds that peerd reads. The sources, the RBAC rules and the documentation all use this one table."""

from peerd.model.kube import core, gateway, ingress, istio, multicluster, networking
from peerd.model.kube.meta import KubeObject
from peerd.model.record import Record


class Kind(Record, frozen=True):
    """One kind of object."""

    name: str
    group: str
    # The preferred version comes first. The fields that peerd reads are the same in all versions.
    versions: tuple[str, ...]
    plural: str
    namespaced: bool
    type: type[KubeObject]
    optional: bool = False  # peerd starts even if it has no right to read this kind


NAMESPACE = Kind("Namespace", "", ("v1",), "namespaces", False, core.Namespace)
NODE = Kind("Node", "", ("v1",), "nodes", False, core.Node)
CONFIG_MAP = Kind("ConfigMap", "", ("v1",), "configmaps", True, core.ConfigMap)
POD = Kind("Pod", "", ("v1",), "pods", True, core.Pod)
SERVICE = Kind("Service", "", ("v1",), "services", True, core.Service)
ENDPOINT_SLICE = Kind(
    "EndpointSlice", "discovery.k8s.io", ("v1",), "endpointslices", True, core.EndpointSlice
)
GATEWAY = Kind("Gateway", "gateway.networking.k8s.io", ("v1", "v1beta1"), "gateways", True, gateway.Gateway)
GATEWAY_CLASS = Kind(
    "GatewayClass",
    "gateway.networking.k8s.io",
    ("v1", "v1beta1"),
    "gatewayclasses",
    False,
    gateway.GatewayClass,
)
SERVICE_ENTRY = Kind(
    "ServiceEntry",
    "networking.istio.io",
    ("v1", "v1beta1", "v1alpha3"),
    "serviceentries",
    True,
    istio.ServiceEntry,
)
WORKLOAD_ENTRY = Kind(
    "WorkloadEntry",
    "networking.istio.io",
    ("v1", "v1beta1", "v1alpha3"),
    "workloadentries",
    True,
    istio.WorkloadEntry,
)
AUTHORIZATION_POLICY = Kind(
    "AuthorizationPolicy",
    "security.istio.io",
    ("v1", "v1beta1"),
    "authorizationpolicies",
    True,
    istio.AuthorizationPolicy,
)
PEER_AUTHENTICATION = Kind(
    "PeerAuthentication",
    "security.istio.io",
    ("v1", "v1beta1"),
    "peerauthentications",
    True,
    istio.PeerAuthentication,
)
SEGMENT = Kind("Segment", "admin.solo.io", ("v1alpha1",), "segments", True, istio.Segment)
SERVICE_EXPORT = Kind(
    "ServiceExport",
    "multicluster.x-k8s.io",
    ("v1alpha1", "v1beta1"),
    "serviceexports",
    True,
    multicluster.ServiceExport,
    optional=True,
)
SERVICE_IMPORT = Kind(
    "ServiceImport",
    "multicluster.x-k8s.io",
    ("v1alpha1", "v1beta1"),
    "serviceimports",
    True,
    multicluster.ServiceImport,
    optional=True,
)
NETWORK_POLICY = Kind(
    "NetworkPolicy",
    "networking.k8s.io",
    ("v1",),
    "networkpolicies",
    True,
    networking.NetworkPolicy,
    optional=True,
)
INGRESS = Kind("Ingress", "networking.k8s.io", ("v1",), "ingresses", True, ingress.Ingress, optional=True)
"""peerd follows this kind only on an API server, so it is not among `KINDS`."""

KINDS: tuple[Kind, ...] = (
    NAMESPACE,
    NODE,
    CONFIG_MAP,
    POD,
    SERVICE,
    ENDPOINT_SLICE,
    GATEWAY,
    GATEWAY_CLASS,
    SERVICE_ENTRY,
    WORKLOAD_ENTRY,
    AUTHORIZATION_POLICY,
    PEER_AUTHENTICATION,
    SEGMENT,
    SERVICE_EXPORT,
    SERVICE_IMPORT,
    NETWORK_POLICY,
)
KINDS_BY_NAME: dict[str, Kind] = {kind.name: kind for kind in KINDS}


def kind_of(api_version: str, name: str) -> Kind | None:
    """Return the kind for an object's `apiVersion` and `kind`, or None if peerd does not read that kind."""
    group, _, version = api_version.rpartition("/")
    kind = KINDS_BY_NAME.get(name)
    return kind if kind is not None and kind.group == group and version in kind.versions else None
