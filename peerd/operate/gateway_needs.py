"""What a gateway needs outside peerd's namespace: a Role, a quota, and the first gateway's settings."""

from peerd.derive.imports.gateway_addresses import SIDECAR_PORT
from peerd.kube.resources import CONFIG_MAP, EAST_WEST_CONFIG_MAP, QUOTA, ROLE, ROLE_BINDING
from peerd.model.documents import read_settings
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import DRAIN_GRACE, MAX_CONNECTION_AGE
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.overview import Overview
from peerd.operate.plan.charts import own_charts
from peerd.operate.trees import Tree, annotation, key_of

_ROLE_NAME = "peerd-exposed-gateways"
"""It differs from the name in the chart, so that Helm can later add its own Role to the namespace."""


def rights(overview: Overview, namespace: str) -> list[Tree]:
    """Return the Role and the RoleBinding with which peerd may run gateways in *namespace*.

    A tenant could write them too. So for the namespace that is trusted by default, a ConfigMap in peerd's own
    namespace follows.
    """
    rules = read_settings((own_charts() / "peerd/files/gateways-role.yaml").read_bytes())["rules"]
    peerd = parse_spiffe_id(overview.identity)
    role, binding = (
        {
            "apiVersion": each.api_version,
            "kind": each.kind,
            "metadata": {"name": _ROLE_NAME, "namespace": namespace},
        }
        for each in (ROLE, ROLE_BINDING)
    )
    grant = {
        "roleRef": {"apiGroup": ROLE.group, "kind": ROLE.kind, "name": _ROLE_NAME},
        "subjects": [{"kind": "ServiceAccount", "name": peerd.service_account, "namespace": peerd.namespace}],
    }
    metadata = {"name": EAST_WEST_CONFIG_MAP, "namespace": peerd.namespace}
    approval = {"apiVersion": "v1", "kind": CONFIG_MAP.kind, "metadata": metadata}
    return [role | {"rules": rules}, binding | grant, *([approval] if namespace == GATEWAY_NAMESPACE else [])]


def quota(namespace: str) -> Tree:
    """Return the quota without which GKE admits no Pod of a system priority. It limits nothing."""
    classes = ["system-cluster-critical", "system-node-critical"]
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": classes}
    return {
        "apiVersion": QUOTA.api_version,
        "kind": QUOTA.kind,
        "metadata": {"name": _ROLE_NAME, "namespace": namespace},
        "spec": {"hard": {"pods": "1000"}, "scopeSelector": {"matchExpressions": [scope]}},
    }


def take_settings(gateway: Tree, model: Tree) -> None:
    """Give *gateway* the infrastructure, the port for sidecars and the time limits of *model*."""
    spec = model["spec"]
    if "infrastructure" in spec:
        gateway["spec"]["infrastructure"] = spec["infrastructure"]
    gateway["spec"]["listeners"] += [each for each in spec["listeners"] if str(each["port"]) == SIDECAR_PORT]
    for key in (DRAIN_GRACE, MAX_CONNECTION_AGE):
        if value := annotation(model, key.name):
            gateway["metadata"]["annotations"][key.name] = value


async def copied_parameters(cluster: Cluster, model: Tree, namespace: str) -> list[Tree]:
    """Return a copy of the parameters of the Gateway *model*, unless *namespace* has its own.

    They may keep its load balancer private, so a further gateway must not start without them.
    """
    name = (model["spec"].get("infrastructure") or {}).get("parametersRef", {}).get("name")
    if not name or await cluster.client.get(CONFIG_MAP, namespace, name):
        return []
    original = await cluster.client.get(CONFIG_MAP, model["metadata"]["namespace"], name)
    if original is None:
        raise NotDoneError(
            f"context {cluster.context}: a new gateway gets the parameters of Gateway {key_of(model)}, but"
            f" its ConfigMap {name} is missing; create it, or remove spec.infrastructure.parametersRef"
        )
    metadata = {"name": name, "namespace": namespace}
    return [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": original.get("data", {})}]
