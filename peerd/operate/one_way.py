"""Make a link hold in one direction, with annotations of both clusters' system Namespaces."""

from peerd.model.audience import EVERYBODY
from peerd.model.identity import CallerKind
from peerd.model.keys import IMPORTERS
from peerd.operate import importers, linked_from
from peerd.operate.apply import owner_of
from peerd.operate.control_plane import running_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side
from peerd.operate.pages import SYNCZ
from peerd.operate.pins import plan_record
from peerd.operate.plan.steps import Step
from peerd.operate.trees import Tree, annotation


async def plan_one_way(source: Side, target: Side) -> list[Step]:
    """Return the steps that let *source* import from *target*, and forbid the reverse.

    Raises NotDoneError if either list cannot be changed.
    """
    own, other = await linked_from.system_namespace(source), await linked_from.system_namespace(target)
    caller = linked_from.as_caller(source)
    if annotation(other, IMPORTERS.name):
        entries = importers.without(importers.entries(other), source.name)
        admitted = [_edit(target, other, [*entries, f"{source.name}={caller.issuer}"])]
    else:
        admitted = await linked_from.steps(target, add=[caller])
    refused = (
        Step(f'  Gateway {link} of cluster "{target.name}" is now refused; remove it with `unlink`')
        for link in target.links_to(source.name)
    )
    return [
        _edit(source, own, await _closed(source, importers.entries(own), target.name)),
        *admitted,
        *await plan_record(target, caller),
        *refused,
    ]


async def connected_clusters(side: Side) -> set[str]:
    """Return the ids of the clusters that import from *side* now. An id is only the cluster's own word."""
    pages = [await SYNCZ.read(side.cluster, each) for each in await running_replicas(side.cluster)]
    return {row.cluster_id for page in pages for row in page if row.proxy_type == CallerKind.PEER}


async def _closed(side: Side, entries: list[str], cluster: str) -> list[str]:
    """Return a list that admits neither *cluster* nor everybody.

    Connected clusters are not added to it, because their ids are only their own word.
    """
    kept = importers.without(entries, cluster, EVERYBODY)
    if EVERYBODY in entries:
        connected = await connected_clusters(side)
        if others := sorted(connected - {cluster, *map(importers.cluster_of, kept)}):
            raise NotDoneError(
                f'other clusters import from "{side.name}" and would be refused, too: {", ".join(others)};'
                f" first list those that may go on, in the annotation {IMPORTERS} of its Namespace"
                f" {side.overview.system_namespace}"
            )
    return kept


def _edit(side: Side, namespace: Tree, entries: list[str]) -> Step:
    before = annotation(namespace, IMPORTERS.name)
    after = (
        before if before and set(entries) == set(importers.entries(namespace)) else importers.text(entries)
    )
    where = f'Namespace {side.overview.system_namespace} of cluster "{side.name}"'
    if after == before:
        return Step(f"{where} has importers {after} already")
    if owner := owner_of(namespace):
        raise NotDoneError(f"{where} belongs to {owner}; set its annotation there: {IMPORTERS}: '{after}'")
    write = importers.write(side.cluster, namespace, {IMPORTERS.name: entries})
    return Step(f"{where}: importers {before or 'linked clusters'} -> {after}", [write], side.cluster.context)
