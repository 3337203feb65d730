"""The namespaces in which the commands believe what a label says.

Every tenant can put any label on its own objects. So a Pod counts as peerd, ztunnel or istiod only in a
namespace that an administrator has named: in a ClusterRoleBinding, in peerd's settings, or on the command
line.
"""

from collections.abc import Iterable

from peerd.kube.base import FORBIDDEN, NOT_FOUND
from peerd.kube.client import KubeClient
from peerd.kube.resources import Resource
from peerd.operate.clusters import Cluster
from peerd.operate.trees import Tree, label

DEFAULT = "istio-system"
GATEWAY_NAMESPACE = "istio-eastwest"  # peerd trusts its Gateways by default
OPTION = "--system-namespace"

_BINDING = Resource("rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding")
_ISTIO = frozenset({"istiod", "istio-cni", "ztunnel"})


async def peerd_namespaces(cluster: Cluster) -> tuple[str, ...]:
    """Return the namespaces in which peerd may run; raises ApiError and ApiUnreachableError."""
    return cluster.system_namespaces or await installed_in(cluster.client) or (DEFAULT,)


async def installed_in(client: KubeClient) -> tuple[str, ...]:
    """Return the namespaces whose peerd has rights in the cluster."""
    return _bound(await _bindings(client), {"peerd"})


async def component_namespaces(cluster: Cluster, ztunnel_accounts: Iterable[str]) -> frozenset[str]:
    """Return the namespaces in which peerd and Istio's programs may run."""
    bound = _bound(await _bindings(cluster.client), {"peerd", *_ISTIO})
    ztunnels = (account.partition("/")[0] for account in ztunnel_accounts)
    return frozenset((DEFAULT, "kube-system", *cluster.system_namespaces, *bound, *ztunnels))


async def _bindings(client: KubeClient) -> list[Tree]:
    """Return the ClusterRoleBindings, or none if the user may not list them."""
    return await client.list(_BINDING, empty_on={FORBIDDEN, NOT_FOUND})


def _bound(bindings: Iterable[Tree], programs: set[str]) -> tuple[str, ...]:
    """Return the namespaces of the programs' accounts. The binding of manifests/base has only a name."""
    namespaces = {
        subject["namespace"]
        for tree in bindings
        if (label(tree, "app.kubernetes.io/name") or tree["metadata"]["name"]) in programs
        for subject in tree.get("subjects") or ()
        if subject.get("kind") == "ServiceAccount"
    }
    return tuple(sorted(namespaces))
