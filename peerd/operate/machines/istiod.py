"""What `peerd machine` asks of a cluster in mode addon, where istiod serves and certifies the machines."""

import asyncio
from collections.abc import Iterator

import msgspec

from peerd.derive.istiod_flags import selects_entries
from peerd.derive.policy.targets import WAYPOINT_CLASS
from peerd.kube import resources
from peerd.kube.base import FORBIDDEN
from peerd.model import keys
from peerd.model.documents import write_yaml
from peerd.model.keys import MACHINES
from peerd.model.kube.core import Deployment
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import read_istiod_page
from peerd.operate.errors import NotDoneError
from peerd.operate.install.running_istio import Istio
from peerd.operate.machines.objects import Machine
from peerd.operate.trees import NAMESPACE, Tree, is_ready, label, variable

GUIDE = "docs/optional/machines.md"


class _Client(Record, frozen=True):
    """A row of istiod's `/debug/syncz`."""

    proxy: str = ""


async def check_machine(cluster: Cluster, istio: Istio, machine: Machine) -> None:
    """Raise NotDoneError if istiod could not serve the machine."""
    if machine.network:
        raise NotDoneError(
            f"{machine}: cannot have the network {machine.network} in mode addon: istiod hides the"
            " WorkloadEntries of other networks from ztunnels, so the machine's ztunnel would not find"
            " itself. Give the machine a route to the Pods and back, and add it without --network"
        )
    if istio.families and "IPv4" not in istio.families:
        raise NotDoneError(
            f"context {cluster.context}: has no IPv4 addresses, which machines need; use another cluster"
        )
    if not await is_discovered(cluster, istio, machine.namespace, {MACHINES.name: "true"}):
        raise NotDoneError(
            f"Namespace {machine.namespace}: istiod's discoverySelectors leave it out; give it a label that"
            " they select"
        )
    if machine.ports and not machine.name[0].isalpha():
        raise NotDoneError(f"{machine}: cannot be the name of a Service; begin the name with a letter")
    if machine.ports and not selects_entries(msgspec.convert(istio.istiods[0], Deployment)):
        raise NotDoneError(
            f"context {cluster.context}: istiod lets no Service select a machine; remove its variable"
            " PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES=false"
        )


async def is_discovered(cluster: Cluster, istio: Istio, namespace: str, added: dict[str, str]) -> bool:
    """Return whether istiod reads a namespace once it has the labels *added*. It need not exist yet."""
    if not istio.mesh.discovery_selectors:
        return True
    tree = await cluster.client.get(NAMESPACE, "", namespace) or {"metadata": {}}
    labels = {"kubernetes.io/metadata.name": namespace, **(tree["metadata"].get("labels") or {}), **added}
    return any(selector.matches(labels) for selector in istio.mesh.discovery_selectors)


async def account_warnings(cluster: Cluster, machine: Machine) -> list[str]:
    """Return what a machine and Pods would gain from each other, if they may share its ServiceAccount."""
    account = await cluster.client.get(resources.SERVICE_ACCOUNT, machine.namespace, machine.account)
    # Kubernetes creates the account `default` in every namespace, for Pods.
    is_foreign = machine.account == "default" or (account is not None and not label(account, keys.MACHINE))
    name, warnings = f"ServiceAccount {machine.namespace}/{machine.account}", []
    if is_foreign or await _has_pods(cluster, machine):
        warnings.append(
            f"Warning: the Pods of {name} gain the machine's right to create tokens for that account. Such a"
            " token outlasts its Pod, and can renew itself. Give the machine an account of its own with"
            " `peerd machine add --service-account`"
        )
    if is_foreign:
        warnings.append(
            f"Warning: {name} was not made for a machine. The machine gets its rights at the API server, and"
            " `peerd machine remove` will not revoke its tokens"
        )
    return warnings


async def _has_pods(cluster: Cluster, machine: Machine) -> bool:
    """Return whether Pods run under the machine's account; False if the operator may not list them."""
    selector = f"spec.serviceAccountName={machine.account}"
    pods = await cluster.client.list(resources.POD, machine.namespace, fields=selector, empty_on={FORBIDDEN})
    return bool(pods)


async def token_audiences(cluster: Cluster, istio: Istio, machine: Machine) -> tuple[str, ...]:
    """Return the audiences of a token that both istiod and the API server accept.

    Each cloud names its API server differently. The answer to a request without audiences has that name.
    """
    request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "metadata": {"namespace": machine.namespace, "name": machine.account},
        "spec": {"expirationSeconds": 600},
    }
    answer = await cluster.client.create(resources.SERVICE_ACCOUNT, request, subresource="token")
    of_istiod = variable(istio.istiods[0], "TOKEN_AUDIENCES") or "istio-ca"
    return of_istiod.partition(",")[0], answer["spec"]["audiences"][0]


async def connected_proxies(cluster: Cluster, namespace: str) -> set[str]:
    """Return `NAME.NAMESPACE` of each client of the istiods in *namespace*; raises PageError."""
    pods = await cluster.client.list(resources.POD, namespace, labels="app=istiod")
    pages = await asyncio.gather(
        *(read_istiod_page(cluster, pod, "syncz", list[_Client]) for pod in pods if is_ready(pod))
    )
    return {client.proxy for page in pages for client in page}


def advice_after_removal(istio: Istio, namespace: str, account: str) -> Iterator[str]:
    """Yield the lines that say how to shut an account out.

    Deleting the account is not enough: istiod signs a new certificate for whoever shows a valid one.
    """
    principal = f"{istio.trust_domain}/ns/{namespace}/sa/{account}"

    def policy(proxies: str, target: Tree) -> Tree:
        rule = {"from": [{"source": {"principals": [principal]}}]}
        return {
            "apiVersion": "security.istio.io/v1",
            "kind": "AuthorizationPolicy",
            "metadata": {"name": f"deny-{proxies}.{namespace}.{account}", "namespace": istio.root_namespace},
            "spec": {**target, "action": "DENY", "rules": [rule]},
        }

    waypoints = {"group": "gateway.networking.k8s.io", "kind": "GatewayClass", "name": WAYPOINT_CLASS}
    yield "Whoever has the machine's certificate can still call, and can renew it at istiod."
    yield "If you do not trust the machine, apply these policies in every cluster."
    yield f"They shut out each machine and Pod with the account {namespace}/{account}:"
    yield from write_yaml(
        [policy("at-pods", {}), policy("at-waypoints", {"targetRefs": [waypoints]})]
    ).splitlines()
