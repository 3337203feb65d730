"""Shows whether the clients of a control plane are up to date. Clients are ztunnels, gateways and peers."""

import asyncio
import time
from collections.abc import Iterable, Sequence
from typing import Any

from peerd.kube.resources import POD, resource_of
from peerd.model.keys import REDIRECTION
from peerd.model.kube import kinds
from peerd.model.printable import some
from peerd.model.record import Record
from peerd.model.resource import SHORT_NAMES
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, Replica, read_page, running_replicas
from peerd.operate.namespaces import component_namespaces
from peerd.operate.overview import OVERVIEW
from peerd.operate.pages import SYNCZ, ClientRow, FlowRow, Flows, MeshRow, Subscription
from peerd.operate.references import find_pods, meanings
from peerd.operate.times import age, seconds_of
from peerd.operate.trees import Tree, annotation

_CORE = ("CDS", "LDS", "EDS", "RDS")
"""These come first, in istioctl's order."""

_LATE_SECONDS = 10.0
"""A client counts as late if it has not answered a push after this many seconds."""


_FLOWS = 50  # rows in the table
_NODES_AT_ONCE = 8


class TypeState(Record, frozen=True):
    """The state of one resource type in a client. `seconds` is the time since the last push."""

    url: str
    told: Subscription
    seconds: float | None

    @property
    def name(self) -> str:
        return SHORT_NAMES.get(self.url, self.url)

    @property
    def failed(self) -> bool:
        return self.told.status == "ERROR"

    @property
    def late(self) -> bool:
        return self.told.status == "STALE" and (self.seconds or 0) >= _LATE_SECONDS

    def __str__(self) -> str:
        """Format the state as istioctl does."""
        status = self.told.status.replace("_", " ")
        return status if self.seconds is None else f"{status} ({age(self.seconds)})"


class Client(Record, frozen=True):
    """One client: `<pod>.<namespace>`. An empty `replica` means that an expected client is not connected."""

    name: str
    cluster: str
    replica: str = ""
    version: str = ""
    types: tuple[TypeState, ...] = ()

    @property
    def failed(self) -> bool:
        return not self.replica or any(each.failed for each in self.types)

    @property
    def late(self) -> bool:
        return any(each.late for each in self.types)

    @property
    def rank(self) -> tuple[bool, bool, float, str]:
        waits = max((each.seconds or 0.0 for each in self.types if each.late), default=0.0)
        return not self.failed, not self.late, -waits, self.name


async def read_clients(cluster: Cluster) -> list[Client]:
    """Return the clients of all replicas, and the ztunnels that are not connected.

    Raises:
        NotDoneError: no peerd runs there.
        PageError, ApiError, ApiUnreachableError: a replica or the cluster could not be reached.
    """
    replicas = await running_replicas(cluster)
    pages = await asyncio.gather(*(_read_syncz(cluster, each) for each in replicas))
    overview = await OVERVIEW.read(cluster, replicas[0])
    now = time.time()
    clients = [
        client(row, replica.name, now) for replica, page in zip(replicas, pages, strict=True) for row in page
    ]
    if overview.mode.has_istiod:
        return clients
    names = {each.name for each in clients}
    expected = await expected_ztunnels(
        cluster, await component_namespaces(cluster, overview.ztunnel_accounts)
    )
    return clients + [Client(name, overview.cluster) for name in expected if name not in names]


async def named(name: str, clients: Sequence[Client], clusters: Iterable[Cluster]) -> list[Client]:
    """Return the clients that *name* stands for. Machines and peers are clients too, but have no Pod here."""
    references = meanings(name)
    names = {name, *(f"{each.name}.{each.namespace}".rstrip(".") for each in references if each.kind == POD)}
    for cluster in clusters:
        pods = await find_pods(cluster.client, [each for each in references if each.kind != POD], "")
        names |= {"{name}.{namespace}".format_map(pod["metadata"]) for pod in pods}
    return [each for each in clients if names & {each.name, each.name.partition(".")[0]}]


async def _read_syncz(cluster: Cluster, replica: Replica) -> list[ClientRow]:
    try:
        return await SYNCZ.read(cluster, replica)
    except PageError:
        if "deletionTimestamp" not in replica.tree["metadata"]:
            raise
        return []  # the replica is terminating, and its clients have moved to another replica


def client(row: ClientRow, replica: str, now: float) -> Client:
    types = [_type_state(url, state, now) for url, state in row.resources.items()]
    return Client(row.proxy, row.cluster_id, replica, row.istio_version, tuple(sorted(types, key=_order)))


def _type_state(url: str, state: Subscription, now: float) -> TypeState:
    sent_at = seconds_of(state.sent_time)
    return TypeState(url, state, max(0.0, now - sent_at) if sent_at else None)


def _order(state: TypeState) -> tuple[int, str]:
    return _CORE.index(state.name) if state.name in _CORE else len(_CORE), state.name


async def expected_ztunnels(cluster: Cluster, namespaces: frozenset[str]) -> list[str]:
    """Return all running ztunnels, and an entry for each Node that has ambient Pods but no ztunnel."""
    labelled = await cluster.client.list(POD, labels="app=ztunnel")
    pods = [pod for pod in labelled if pod["metadata"]["namespace"] in namespaces and _is_alive(pod)]
    names = [f"{pod['metadata']['name']}.{pod['metadata']['namespace']}" for pod in pods]
    covered = {pod["spec"].get("nodeName") for pod in pods}
    nodes = [each["metadata"]["name"] for each in await cluster.client.list(resource_of(kinds.NODE))]
    turns = asyncio.Semaphore(_NODES_AT_ONCE)

    async def is_ambient(node: str) -> bool:
        async with turns:
            there = await cluster.client.list(POD, fields=f"spec.nodeName={node}")
        return any(annotation(pod, REDIRECTION.name) == "enabled" for pod in there if _is_alive(pod))

    others = [node for node in nodes if node not in covered]
    ambient_nodes = await asyncio.gather(*map(is_ambient, others))
    return names + [
        f"(no ztunnel on {node})" for node, ambient in zip(others, ambient_nodes, strict=True) if ambient
    ]


def _is_alive(pod: Tree) -> bool:
    ended = (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}
    return not ended and "deletionTimestamp" not in pod["metadata"]


async def read_mesh(cluster: Cluster) -> Tree:
    """Return a control plane's view of all clusters and flows. Raises the same errors as `read_clients`."""
    replica = (await running_replicas(cluster))[0]
    mesh, traffic = await read_page(cluster, replica, "mesh"), await read_page(cluster, replica, "traffic")
    return {"mesh": mesh, "traffic": {"flows": traffic["flows"], "clusters": traffic["clusters"]}}


def flow_rows(flows: Sequence[FlowRow]) -> list[list[str]]:
    """Return the failing and the largest flows."""
    table = [
        ["FROM", "TO", "CONNECTIONS", "FAILED", "BYTES THERE", "BYTES BACK", "OVER", "COUNTED IN", "AGE"]
    ]
    for each in sorted(flows, key=lambda each: not each.failed)[:_FLOWS]:
        least = ">=" if each.partial else ""
        counts = each.opened, each.failed, each.requested, each.answered
        numbers = ("?" if count is None else f"{least}{count:,}" for count in counts)
        old = age(each.age_seconds or 0) + (" (STALE)" if each.state == "stale" else "")
        table.append([each.source, each.destination, *numbers, age(each.seconds or 0), each.counted_in, old])
    return table


def flow_notes(traffic: Flows) -> list[str]:
    """Return what the table of flows lacks."""
    notes = []
    if (more := len(traffic.flows or ()) - _FLOWS) > 0:
        notes.append(f"{more:,} more flows are in --output=json.")
    clusters = traffic.clusters
    if lacking := [each.cluster for each in clusters if each.state != "current"]:
        notes.append(f"No current traffic numbers from {some(lacking)}.")
    if partial := [each.cluster for each in clusters if each.partial or each.more]:
        notes.append(f"Incomplete traffic numbers from {some(partial)}.")
    return notes


def mesh_rows(clusters: Iterable[MeshRow]) -> list[list[str]]:
    table = [["CLUSTER", "STATE", "PEERS", "GLOBAL NAMES", "PROBLEMS"]]
    for each in clusters:
        if each.known_by:
            state = f"NOT LINKED (known by {each.known_by})"
        elif not each.heard:
            state = f"UNKNOWN since {each.unknown_since or 'the start'}"
        else:
            state = "LIVE"
        live = len(each.live) + each.more
        peers = f"{live} of {live + len(each.broken)}" if each.shown else "?"
        numbers = ("?" if count is None else str(count) for count in (each.names, each.problems))
        table.append([each.cluster, state, peers, *numbers])
    return table


def rows(clients: Sequence[Client], *, verbose: bool) -> list[list[str]]:
    """Return the table with istioctl's columns."""
    clients = sorted(clients, key=lambda each: each.rank)
    if not verbose:
        head = ["NAME", "CLUSTER", "ISTIOD", "VERSION", "SUBSCRIBED TYPES"]
        return [
            head,
            *([*_start(each), each.replica or "-", each.version or "-", _summary(each)] for each in clients),
        ]
    kinds_of = sorted({state.name: state for each in clients for state in each.types}.values(), key=_order)
    names = [state.name for state in kinds_of]
    table = [["NAME", "CLUSTER", *names, "ISTIOD", "VERSION"]]
    for each in clients:
        states = {state.name: str(state) for state in each.types}
        missing = "IGNORED" if each.replica else "NOT CONNECTED"
        cells = [states.get(name, missing) for name in names]
        table.append([*_start(each), *cells, each.replica or "-", each.version or "-"])
    return table


def _start(client: Client) -> list[str]:
    return [client.name, client.cluster or "-"]


def _summary(client: Client) -> str:
    if not client.replica:
        return "NOT CONNECTED"
    names = [state.name for state in client.types]
    wrong = [f"{state.name} {state}" for state in client.types if state.failed or state.late]
    return " ".join([f"{len(names)} ({','.join(names)})", *wrong])


def details(client: Client) -> list[list[str]]:
    head = ["TYPE", "STATUS", "SENT", "ACCEPTED", "LAST ERROR"]
    states = (
        [each.name, str(each), each.told.sent or "-", each.told.acked or "-", each.told.last_error or "-"]
        for each in client.types
    )
    return [head, *states]


def documents(clients: Iterable[Client]) -> list[dict[str, Any]]:
    """Return istioctl's JSON: one xDS answer for each replica. peerd adds the field `notConnected`."""
    by_replica: dict[str, list[Client]] = {}
    for each in clients:
        by_replica.setdefault(each.replica, []).append(each)
    missing = [{"name": each.name, "cluster": each.cluster} for each in by_replica.pop("", [])]
    answers = [
        {
            "resources": [_client_config(each) for each in served],
            "typeUrl": "istio.io/debug/syncz",
            "controlPlane": {"identifier": f'{{"Component":"istiod","ID":"{replica}"}}'},
        }
        for replica, served in by_replica.items()
    ]
    return [{**each, "notConnected": missing} for each in answers[:1]] + answers[1:] or [
        {"notConnected": missing}
    ]


def _client_config(client: Client) -> dict[str, Any]:
    metadata = {
        "CLUSTER_ID": client.cluster,
        "ISTIO_VERSION": client.version,
        "NAMESPACE": client.name.rpartition(".")[2],
    }
    return {
        "@type": "type.googleapis.com/envoy.service.status.v3.ClientConfig",
        "node": {"id": client.name, "metadata": {key: value for key, value in metadata.items() if value}},
        "genericXdsConfigs": [_xds_config(each) for each in client.types],
    }


def _xds_config(state: TypeState) -> dict[str, Any]:
    config: dict[str, Any] = {"typeUrl": state.url, "configStatus": state.told.status}
    if state.told.sent_time:
        config["lastUpdated"] = state.told.sent_time
    if state.told.last_error:
        config["errorState"] = {"details": state.told.last_error}
    return config
