"""The Kubernetes resources that peerd uses, and the well-known names of single objects."""

from peerd.model.kube import kinds
from peerd.model.record import Record


class Resource(Record, frozen=True):
    """One resource of the API. `group` is empty for the core group. `plural` names the resource in paths."""

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool = True

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """Return the path of one object, of a namespace's objects, or of all objects."""
        parts = ["/apis", self.group, self.version] if self.group else ["/api", self.version]
        if self.namespaced and namespace:
            parts += ["namespaces", namespace]
        parts += [self.plural, *filter(None, (name, subresource))]
        return "/".join(parts)


def resource_of(kind: kinds.Kind, version: str = "") -> Resource:
    return Resource(kind.group, version or kind.versions[0], kind.plural, kind.name, kind.namespaced)


POD = resource_of(kinds.POD)
SERVICE = resource_of(kinds.SERVICE)
CONFIG_MAP = resource_of(kinds.CONFIG_MAP)
GATEWAY = resource_of(kinds.GATEWAY)
GATEWAY_CLASS = resource_of(kinds.GATEWAY_CLASS)
SERVICE_ENTRY = resource_of(kinds.SERVICE_ENTRY)
WORKLOAD_ENTRY = resource_of(kinds.WORKLOAD_ENTRY)
SERVICE_EXPORT = resource_of(kinds.SERVICE_EXPORT)
SERVICE_IMPORT = resource_of(kinds.SERVICE_IMPORT)

SECRET = Resource("", "v1", "secrets", "Secret")
SERVICE_ACCOUNT = Resource("", "v1", "serviceaccounts", "ServiceAccount")
EVENT = Resource("", "v1", "events", "Event")
QUOTA = Resource("", "v1", "resourcequotas", "ResourceQuota")
ACCESS_REVIEW = Resource(
    "authorization.k8s.io", "v1", "selfsubjectaccessreviews", "SelfSubjectAccessReview", namespaced=False
)
ROLE = Resource("rbac.authorization.k8s.io", "v1", "roles", "Role")
ROLE_BINDING = Resource("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding")
DEPLOYMENT = Resource("apps", "v1", "deployments", "Deployment")
DAEMON_SET = Resource("apps", "v1", "daemonsets", "DaemonSet")
NETWORK_POLICY = resource_of(kinds.NETWORK_POLICY)
LEASE = Resource("coordination.k8s.io", "v1", "leases", "Lease")
DISRUPTION_BUDGET = Resource("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget")
AUTOSCALER = Resource("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler")
CRD = Resource(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)

OPERATOR_CA = "cacerts"
"""The Secret with the CA that an operator provides."""

SELF_SIGNED_CA = "istio-ca-secret"
"""The Secret with the CA that a control plane made for itself."""

ROOTS_CONFIG_MAP = "istio-ca-root-cert"
"""The ConfigMap with the trusted roots. Every namespace has a copy."""

ROOTS_KEY = "root-cert.pem"
"""The key of the roots in ROOTS_CONFIG_MAP."""

CRL_CONFIG_MAP = "istio-ca-crl"
"""The ConfigMap with the CA's revocation list. If the CA has such a list, every namespace has a copy."""

SUCCESSION_SECRET = "peerd-succession"  # noqa: S105 (only its name)
"""The Secret with the proof of this cluster's CAs. A revision adds `-<revision>`."""
EAST_WEST_CONFIG_MAP = "peerd-trusts-istio-eastwest"
ISSUERS_CONFIG_MAP = "peerd-issuers"
"""The ConfigMap that says what has become of the pinned CAs of peers."""
IMPORTS_CONFIG_MAP = "peerd-imports"
"""The ConfigMap in the system namespace with the snapshot of imports."""
DEFAULTS_CONFIG_MAP = "peerd-defaults"
"""The ConfigMap with the defaults that an installation got at its first start."""

LEASE_NAME = "peerd"
"""The Lease in the system namespace that says which replica writes. A revision adds `-<revision>`."""
