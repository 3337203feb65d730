"""The peerd Pods of a cluster, and their debug pages."""

from collections.abc import Iterable, Sequence
from contextlib import nullcontext
from typing import Any

import msgspec

from peerd.kube.resources import POD
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.operate.clusters import Cluster, peerd_command
from peerd.operate.errors import CommandError, NotDoneError, errors_of
from peerd.operate.namespaces import OPTION, peerd_namespaces
from peerd.operate.port_forward import PortForward, RequestError
from peerd.operate.trees import Tree, argument, is_ready, key_of

PEERDS = "app.kubernetes.io/name=peerd"
_HTTP_PORT_NAME = "http-monitoring"
_HTTP_PORT = 15014

_STOP_IN_ADDON = (
    "to keep a cluster's calls at home while its peerd is down in mode addon, follow"
    " docs/platform/emergency-stop.md, which takes the Secret peerd-mirrors away from istiod"
)
_STOP_IN_STANDALONE = (
    "in mode standalone, new Pods can call nothing until peerd is back (docs/platform/standalone.md)"
)


class PageError(CommandError):
    """A debug page could not be read. The message says why."""


class Replica(Record, frozen=True):
    """One Pod of peerd. `port` is its `--http-addr`."""

    namespace: str
    name: str
    ready: bool
    port: int
    tree: Tree


async def find_replicas(cluster: Cluster) -> tuple[Replica, ...]:
    """Return the running peerd Pods, ready ones first; raises ApiError and others."""
    namespaces, labelled = await peerd_namespaces(cluster), await cluster.client.list(POD, labels=PEERDS)
    pods = (tree for tree in labelled if tree["metadata"]["namespace"] in namespaces)
    replicas = (_replica(tree) for tree in pods if tree.get("status", {}).get("phase") == "Running")
    return tuple(sorted(replicas, key=_preference))


def _preference(replica: Replica) -> tuple[bool, bool, str, str]:
    """Just after an upgrade, a Pod of the old version is stopping but may still be ready."""
    return not replica.ready, "deletionTimestamp" in replica.tree["metadata"], replica.namespace, replica.name


async def running_replicas(cluster: Cluster) -> tuple[Replica, ...]:
    """Return the Pods in which peerd runs. One that keeps crashing has the phase Running too."""
    found = await find_replicas(cluster)
    replicas = tuple(pod for pod in found if pod.ready or not _has_crashed(pod))
    if not replicas:
        raise NotDoneError(
            f"context {cluster.context}: no peerd runs there {await searched(cluster)}; "
            f"`{peerd_command('check', [cluster.context])}` says what to do; "
            f"{emergency_stop(pod.tree for pod in found)}"
        )
    return replicas


def _has_crashed(replica: Replica) -> bool:
    states = [each.get("state") or {} for each in replica.tree["status"].get("containerStatuses") or ()]
    return bool(states) and not any("running" in state for state in states)


def emergency_stop(workloads: Iterable[Tree]) -> str:
    """Return the advice for a peerd that is down. If its *workloads* show no mode, give that for both."""
    modes = {argument(tree, "--mode") for tree in workloads}
    if modes == {RunMode.ADDON}:
        return _STOP_IN_ADDON
    if modes == {RunMode.STANDALONE}:
        return _STOP_IN_STANDALONE
    return f"{_STOP_IN_ADDON}; {_STOP_IN_STANDALONE}"


def with_emergency_stop(problem: str, replicas: Sequence[Replica]) -> str:
    """Add the way out to a *problem* if no replica is ready."""
    if any(replica.ready for replica in replicas):
        return problem
    return f"{problem}; {emergency_stop(replica.tree for replica in replicas)}"


async def searched(cluster: Cluster) -> str:
    """Return the end of a message that says that no peerd was found."""
    return f"(in namespace {' or '.join(await peerd_namespaces(cluster))}; {OPTION} names another)"


def _replica(tree: Tree) -> Replica:
    metadata = tree["metadata"]
    ports = (port for each in tree["spec"]["containers"] for port in each.get("ports") or ())
    return Replica(
        namespace=metadata["namespace"],
        name=metadata["name"],
        ready=is_ready(tree),
        port=next(
            (port["containerPort"] for port in ports if port.get("name") == _HTTP_PORT_NAME), _HTTP_PORT
        ),
        tree=tree,
    )


async def read_page(
    cluster: Cluster, replica: Replica, page: str, forward: PortForward | None = None, /, **query: str
) -> Any:
    """Return the JSON of `/debug/<page>` through a port-forward; raises PageError."""
    body = await read_from_pod(cluster, replica.tree, replica.port, f"/debug/{page}", query, opened=forward)
    return _decoded(cluster, replica.tree, page, body, Any)


async def read_istiod_page(cluster: Cluster, istiod: Tree, page: str, form: Any) -> Any:
    """Return `/debug/<page>` of a Pod of istiod as the type *form*; raises PageError."""
    body = await read_from_pod(cluster, istiod, _HTTP_PORT, f"/debug/{page}", {})
    return _decoded(cluster, istiod, page, body, form)


def _decoded(cluster: Cluster, pod: Tree, page: str, body: bytes, form: Any) -> Any:
    with errors_of(cluster.context):
        try:
            return msgspec.json.decode(body, type=form)
        except msgspec.DecodeError as error:
            raise PageError(f"Pod/{key_of(pod)} /debug/{page}: is not the expected JSON: {error}") from error


class RemoteCluster(Record, frozen=True, rename="camel"):
    """A row of istiod's `/debug/clusterz`. `secret_name` is `<namespace>/<name>`, or empty."""

    id: str = ""
    secret_name: str = ""
    sync_status: str = ""


async def read_remote_clusters(cluster: Cluster, istiod: Tree) -> list[RemoteCluster]:
    """Return the clusters that a Pod of istiod reads; raises PageError."""
    return await read_istiod_page(cluster, istiod, "clusterz", list[RemoteCluster] | None) or []


async def read_from_pod(
    cluster: Cluster, pod: Tree, port: int, path: str, query: Tree, *, opened: PortForward | None = None
) -> bytes:
    """Return the answer to an HTTP GET through the *opened* port-forward, or a new one; raises PageError."""
    place = pod["metadata"]["namespace"], pod["metadata"]["name"], port
    async with nullcontext(opened) if opened else PortForward(cluster.credentials, *place) as forward:
        try:
            return await forward.request("GET", path, params=query, headers={"Connection": "keep-alive"})
        except RequestError as error:
            with errors_of(cluster.context):
                raise PageError(f"Pod/{key_of(pod)} {path}: {error}") from error


async def read_paged(cluster: Cluster, replica: Replica, page: str, **query: str) -> Tree:
    """Return `/debug/names` or `/debug/services`, with the rows of all its parts; raises PageError."""
    part = await read_page(cluster, replica, page, after="", **query)
    rows = part[page]
    while part["next"]:
        part = await read_page(cluster, replica, page, after=part["next"], **query)
        rows += part[page]
    return {**part, page: rows}
