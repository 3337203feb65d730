"""The list of `peerd status --services`: from peerd if it may be asked, and else from conditions."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from peerd.kube.base import FORBIDDEN, ApiError, ApiUnreachableError
from peerd.kube.resources import SERVICE
from peerd.model.audience import EVERYBODY, NOBODY
from peerd.model.printable import some
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, Replica, find_replicas, read_paged
from peerd.operate.errors import FINDINGS, NOT_ASKED, explain
from peerd.operate.pages import Page, Part
from peerd.operate.trees import Tree, conditions, key_of
from peerd.status.conditions import Condition
from peerd.status.service_conditions import FEDERATED
from peerd.status.shared_services import Server, SharedService, asks_to_share, shared_service

LIVE, WRITTEN, NO_SOURCE = "peerd", "conditions", "none"
"""Where the facts about a cluster come from."""

_COLUMNS = ("CLUSTER", "NAMESPACE", "SERVICE", "NAMES", "IMPORTERS", "SERVED BY", "VERDICT")
_MOST_CLUSTERS, _MOST_PROBLEMS = 8, 5
_DOWN = "no Pod of peerd is ready, so the conditions may be out of date"


class _Rows(Part, frozen=True):
    cluster: str
    services: list[SharedService]


_SERVICES = Page("services", _Rows)


class ClusterServices(Record, frozen=True, rename="camel"):
    """docs/reference/json.md describes the fields."""

    name: str
    context: str
    source: str
    problem: str = ""
    services: Sequence[SharedService] = ()

    @property
    def exit_code(self) -> int:
        has_errors = any(each.verdict == "error" for each in self.services)
        return FINDINGS if has_errors else NOT_ASKED if self.problem else 0


class ServiceList(Record, frozen=True):
    """The whole output of `-o json`."""

    version: int
    success: bool
    clusters: Sequence[ClusterServices]


async def read_services(cluster: Cluster, namespace: str) -> ClusterServices:
    """Return the shared Services of one *namespace*, or of all. The right to list them there is enough."""
    ready: list[Replica] | None = None
    try:
        with suppress(ApiError):
            ready = [each for each in await find_replicas(cluster) if each.ready]
        for replica in ready or ():
            with suppress(PageError):  # port-forwards may be forbidden, and an older peerd lacks the page
                page = _SERVICES.decode(await read_paged(cluster, replica, "services", namespace=namespace))
                return ClusterServices(page.cluster, cluster.context, LIVE, services=page.services)
        trees = await cluster.client.list(SERVICE, namespace)
    except (ApiError, ApiUnreachableError) as error:
        is_too_wide = isinstance(error, ApiError) and error.status == FORBIDDEN and not namespace
        problem = explain(error) + (", or name yours with --namespace" if is_too_wide else "")
        return ClusterServices(cluster.context, cluster.context, NO_SOURCE, problem)
    rows = sorted(_from_conditions(trees), key=lambda row: f"{row.namespace}/{row.name}")
    name = next((row.served_by[0].cluster for row in rows if row.shared and row.served_by), cluster.context)
    if ready == []:
        rows = [replace(row, verdict="unknown", reason="PeerdDown", message=_DOWN) for row in rows]
    return ClusterServices(name, cluster.context, WRITTEN, _DOWN if ready == [] else "", rows)


def _from_conditions(services: Sequence[Tree]) -> Iterator[SharedService]:
    for tree in services:
        by_type = conditions(tree)
        if FEDERATED in by_type or asks_to_share(tree["metadata"].get("labels") or {}):
            written = msgspec.convert(list(by_type.values()), list[Condition])
            yield shared_service("Service", key_of(tree), written)


def table(clusters: Sequence[ClusterServices]) -> list[Sequence[str]]:
    rows = [
        (
            cluster.name,
            each.namespace,
            each.name if each.kind == "Service" else f"{each.kind}/{each.name}",
            ",".join(each.names) or "-",
            _importers(each),
            _listed([*map(_server, each.served_by)]) or "-",
            each.verdict if each.verdict == "ok" else f"{each.verdict}: {each.reason}",
        )
        for cluster in clusters
        for each in cluster.services
    ]
    return [_COLUMNS, *rows] if rows else []


def remarks(clusters: Sequence[ClusterServices]) -> Iterator[str]:
    """Yield the worst problems in words, and what the list rests on."""
    bad = [
        f"{level.upper()} {cluster.name}: {each.namespace}/{each.name}: {each.message}"
        for level in ("error", "warning")
        for cluster in clusters
        for each in cluster.services
        if each.verdict == level
    ]
    yield from bad[:_MOST_PROBLEMS]
    if len(bad) > _MOST_PROBLEMS:
        yield f"and {len(bad) - _MOST_PROBLEMS} more, which -o json shows"
    if empty := [each.name for each in clusters if not each.services and not each.problem]:
        yield f"No shared Service was found in {some(empty)}."
    if written := [each.name for each in clusters if each.source == WRITTEN]:
        yield (
            f"peerd could not be asked in {some(written)}, so this rests on the Services' conditions."
            " They can lag by minutes, and do not change while peerd is down."
        )
    yield from (f"peerd: error: context {each.context}: {each.problem}" for each in clusters if each.problem)


def _importers(service: SharedService) -> str:
    if service.importers is None:
        return "not known"
    if EVERYBODY in service.importers:
        return "any in the segment" if service.segment_only else "any"
    more = ", and maybe more" if service.truncated else ""
    return _listed(service.importers) + more if service.importers or more else NOBODY


def _server(server: Server) -> str:
    return f"{server.cluster} {'(by Pods)' if server.share is None else f'{server.share:g}%'}"


def _listed(words: Sequence[str]) -> str:
    more = [f"and {len(words) - _MOST_CLUSTERS} more"] if len(words) > _MOST_CLUSTERS else []
    return ", ".join([*words[:_MOST_CLUSTERS], *more])
