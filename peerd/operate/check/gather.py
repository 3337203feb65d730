"""Read the facts of a cluster: lists of objects, and peerd's debug pages."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from peerd.kube import resources
from peerd.kube.base import NOT_FOUND, UNAUTHORIZED, ApiError, ApiUnreachableError
from peerd.kube.permissions import refused_right
from peerd.kube.resources import DAEMON_SET, Resource, resource_of
from peerd.model import keys
from peerd.model.generated import GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube import kinds
from peerd.model.kube.gateway import EAST_WEST_CLASSES, REMOTE_CLASS
from peerd.model.record import Record
from peerd.operate.check.facts import (
    AFFECTED_NAMES,
    ClusterFacts,
    Mesh,
    ReplicaFacts,
    UnknownError,
    with_gateway_owners,
)
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import (
    PEERDS,
    PageError,
    Replica,
    find_replicas,
    read_page,
    read_remote_clusters,
    searched,
)
from peerd.operate.namespaces import GATEWAY_NAMESPACE, component_namespaces
from peerd.operate.overview import BASICS
from peerd.operate.pages import PEERS
from peerd.operate.port_forward import PortForward
from peerd.operate.trees import Tree, arguments, is_ready

_PROBE_SECONDS = 60.0
"""No new dial starts after this many seconds. Each dial takes up to 20 s if there is no answer."""

_MULTICLUSTER = frozenset({REMOTE_CLASS, *EAST_WEST_CLASSES})
_OF_GATEWAYS = frozenset({"gateway pods", "gateway deployments", "roots"})

PAGES = ("overview", "peers", "diagnostics", "mesh", "syncz", "differences", "mirrors")


class Query(Record, frozen=True):
    """The objects to list. Unless `anywhere` is true, those in tenants' namespaces are left out."""

    resource: Resource
    labels: str = ""
    fields: str = ""
    anywhere: bool = False


QUERIES = {
    "namespaces": Query(resource_of(kinds.NAMESPACE), anywhere=True),
    "gateways": Query(resources.GATEWAY, anywhere=True),
    "peerd pods": Query(resources.POD, PEERDS),
    "peerd deployments": Query(resources.DEPLOYMENT, PEERDS),
    "istiod pods": Query(resources.POD, "app=istiod,app.kubernetes.io/name!=peerd"),
    "istiod deployments": Query(resources.DEPLOYMENT, "app=istiod,app.kubernetes.io/name!=peerd"),
    "ztunnel pods": Query(resources.POD, "app=ztunnel"),
    "istio-cni pods": Query(resources.POD, "k8s-app=istio-cni-node"),
    "gateway pods": Query(resources.POD, keys.GATEWAY_NAME),
    "gateway deployments": Query(resources.DEPLOYMENT, keys.GATEWAY_NAME),
    "daemon sets": Query(DAEMON_SET),
    "services": Query(resources.SERVICE, anywhere=True),
    "istio-cni configuration": Query(resources.CONFIG_MAP, fields="metadata.name=istio-cni-config"),
    "roots": Query(resources.CONFIG_MAP, fields=f"metadata.name={resources.ROOTS_CONFIG_MAP}"),
    "policies": Query(resource_of(kinds.AUTHORIZATION_POLICY), anywhere=True),
    "leases": Query(resources.LEASE, fields="metadata.namespace!=kube-node-lease"),
    "generated workload entries": Query(
        resources.WORKLOAD_ENTRY, f"{GENERATED_LABEL}={GENERATED_VALUE}", anywhere=True
    ),
}
"""Components are found by their labels, in the namespaces of administrators. Nothing here reads a Secret."""


async def gather_all(clusters: Sequence[Cluster], *, precheck: bool, probes: bool) -> Mesh:
    facts = await asyncio.gather(*(gather(cluster, probes=probes) for cluster in clusters))
    return Mesh(with_gateway_owners(facts), precheck)


async def gather(cluster: Cluster, *, probes: bool) -> ClusterFacts:
    """If *probes* is true, each peerd replica also dials its peers."""
    facts = ClusterFacts(cluster.context, time.time())
    try:
        # Send one request first: if the server does not answer, the others are not sent.
        first, *others = QUERIES.values()
        namespaces = await _list(cluster, first)
        (replicas, problem), lists = await asyncio.gather(
            _replicas(cluster, probes=probes), _in_turns(partial(_list, cluster), others)
        )
        trusted = await component_namespaces(cluster, _ztunnel_accounts(replicas))
    except (ApiError, ApiUnreachableError, UnknownError) as error:
        return msgspec.structs.replace(facts, problem=str(error))
    answers = dict(zip(QUERIES, (namespaces, *lists), strict=True))
    unknown = {name: each for name, each in answers.items() if isinstance(each, str)}
    facts = msgspec.structs.replace(
        facts,
        objects={name: tuple(each) for name, each in answers.items() if not isinstance(each, str)},
        unknown=unknown | ({"peerd": problem} if problem else {}),
        replicas=replicas,
    )
    facts = without_tenants(facts, trusted)
    pods = filter(is_ready, facts.objects.get("istiod pods", ()))
    secrets = await asyncio.gather(*(_remote_secrets(cluster, pod) for pod in pods))
    return msgspec.structs.replace(facts, remote_secrets=tuple(sorted(set().union(*secrets))))


def _ztunnel_accounts(replicas: Iterable[ReplicaFacts]) -> Iterator[str]:
    """Yield the accounts; raises UnknownError if a replica has a release that this command cannot read."""
    for replica in replicas:
        if basics := replica.page(BASICS):
            yield from basics.ztunnel_accounts


async def _remote_secrets(cluster: Cluster, istiod: Tree) -> set[str]:
    """Ask istiod, so that the command needs no right on Secrets. Its debug pages may be turned off."""
    with suppress(PageError):
        return {row.secret_name for row in await read_remote_clusters(cluster, istiod)} - {""}
    return set()


def without_tenants(facts: ClusterFacts, trusted: frozenset[str]) -> ClusterFacts:
    """Move the objects that a tenant may have written from `objects` to `ignored`."""
    try:
        places = facts.overview.gateway_namespaces
        own, remote = frozenset(places.east_west), frozenset(places.remote)
    except UnknownError:  # take peerd's defaults, and the arguments of those Pods that no tenant can start
        trees = (*facts.objects.get("peerd deployments", ()), *facts.objects.get("peerd pods", ()))
        ours = next((tree for tree in trees if tree["metadata"]["namespace"] in trusted), None)
        remote = trusted | {GATEWAY_NAMESPACE, *arguments(ours, "--trusted-gateway-namespaces")}
        own = remote.union(arguments(ours, "--gateway-namespaces"))

    def counts(name: str, tree: Tree) -> bool:
        namespace = tree["metadata"].get("namespace")
        if name == "gateways":
            kind = tree["spec"]["gatewayClassName"]
            return namespace in (remote if kind == REMOTE_CLASS else own) or kind not in _MULTICLUSTER
        if name in _OF_GATEWAYS:
            return namespace in own or namespace in trusted
        return QUERIES[name].anywhere or namespace in trusted

    objects, ignored = {}, {}
    for name, trees in facts.objects.items():
        objects[name] = tuple(tree for tree in trees if counts(name, tree))
        ignored[name] = tuple(tree for tree in trees if not counts(name, tree))
    return msgspec.structs.replace(facts, objects=objects, ignored=ignored)


async def _list(cluster: Cluster, query: Query) -> list[Tree] | str:
    """Return the objects of a query, or why they cannot be read; raises ApiUnreachableError."""
    try:
        return await cluster.client.list(
            query.resource, labels=query.labels, fields=query.fields, empty_on={NOT_FOUND}
        )
    except ApiError as error:
        if error.status == UNAUTHORIZED:
            raise ApiUnreachableError(f"the API server does not accept your credentials: {error}") from error
        return _reason(error)


def _reason(error: Exception) -> str:
    missing = refused_right(str(error))
    return f"you lack the right to {missing.right} in all namespaces" if missing else str(error)


async def _replicas(cluster: Cluster, *, probes: bool) -> tuple[tuple[ReplicaFacts, ...], str]:
    """Return the facts of each peerd replica. If none was found, the second value says why."""
    try:
        replicas = await find_replicas(cluster)
        if not replicas:
            return (), f"no Pod of peerd runs {await searched(cluster)}"
    except (ApiError, ApiUnreachableError) as error:
        return (), _reason(error)

    async def ask(replica: Replica) -> ReplicaFacts:
        async with PortForward(cluster.credentials, replica.namespace, replica.name, replica.port) as forward:
            return await _replica(cluster, replica, forward, probes=probes)

    return tuple(await asyncio.gather(*map(ask, replicas))), ""


async def _replica(cluster: Cluster, replica: Replica, forward: PortForward, *, probes: bool) -> ReplicaFacts:
    problems: dict[str, str] = {}

    async def read(page: str, **query: str) -> Any:
        try:
            return await read_page(cluster, replica, page, forward, **query)
        except PageError as error:
            problems[page] = str(error)
            return None

    loop = asyncio.get_running_loop()
    end = loop.time() + _PROBE_SECONDS

    async def probe(gateway: str) -> Any:
        if loop.time() < end:
            return await read("probe", gateway=gateway)
        problems["probe"] = "no time was left to dial this peer, because too many others did not answer"
        return None

    links: list[str] = []
    if probes:
        with suppress(PageError):  # the checks report it
            links = [row.gateway for row in PEERS.decode(await read("peers") or []) if row.state != "self"]
    answers = await _in_turns(probe, links)
    # A dial to a dead peer takes seconds, so the pages are read afterwards.
    pages = dict(zip(PAGES, await _in_turns(read, PAGES), strict=True))
    pages[AFFECTED_NAMES.name] = await read("names", affected="true")
    return ReplicaFacts(
        namespace=replica.namespace,
        name=replica.name,
        pages={name: page for name, page in pages.items() if page is not None},
        problems=problems,
        probes={gateway: each for gateway, each in zip(links, answers, strict=True) if each is not None},
    )


async def _in_turns[T](read: Callable[[T], Awaitable[Any]], names: Iterable[T]) -> list[Any]:
    """Read only a few things at a time, because each needs a connection, and so a TLS handshake."""
    turns = asyncio.Semaphore(4)

    async def one(name: T) -> Any:
        async with turns:
            return await read(name)

    return await asyncio.gather(*map(one, names))
