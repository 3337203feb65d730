"""Make a link hold in one direction, with the annotation `importers` of both clusters' system Namespaces."""

from collections.abc import Callable

import msgspec

from peerd.model.audience import EVERYBODY, NOBODY
from peerd.model.identity import CallerKind
from peerd.model.key_values import split_list
from peerd.model.keys import IMPORTERS
from peerd.model.kube.core import Namespace
from peerd.model.problems.keys import KeyProblem
from peerd.model.record import Record
from peerd.operate.apply import MANAGER, owner_of
from peerd.operate.control_plane import read_page, running_replicas
from peerd.operate.errors import NotDoneError, refusals_of
from peerd.operate.links import Side
from peerd.operate.trees import NAMESPACE, Tree, annotation


class _Edit(Record, frozen=True):
    side: Side
    before: str
    after: str
    version: str  # of the Namespace


async def make_one_way(source: Side, target: Side, say: Callable[[str], None]) -> None:
    """Let *source* import from *target*, and forbid the reverse.

    Raises NotDoneError. If either list cannot be changed, that happens before anything is written.
    """
    if source.overview.importers is None:
        raise NotDoneError(f'the peerd of cluster "{source.name}" is too old for --one-way; upgrade it')
    own, other = await _namespace(source), await _namespace(target)
    issuer = source.overview.certificates.chain[0].key_sha256 if source.overview.certificates.chain else ""
    if not issuer:
        raise NotDoneError(f'the peerd of cluster "{source.name}" has no certificate yet; try again')
    edits = (
        _edit(source, own, await _closed(source, _entries(own), target.name)),
        _edit(target, other, [*_without(_entries(other), source.name), f"{source.name}={issuer}"]),
    )
    for edit in edits:
        say(await _write(edit))
    for link in target.links_to(source.name):
        say(f'  Gateway {link} of cluster "{target.name}" is now refused; remove it with `unlink`')


async def _namespace(side: Side) -> Tree:
    name = side.overview.system_namespace
    tree = await side.cluster.client.get(NAMESPACE, "", name)
    if tree is None:
        raise NotDoneError(f'cluster "{side.name}" has no Namespace {name}')
    if mistake := IMPORTERS.closing_mistake(msgspec.convert(tree, Namespace).metadata):
        problem = KeyProblem.UnreadableRestriction(f"Namespace/{name}", *mistake)
        raise NotDoneError(f'cluster "{side.name}": {problem}')
    return tree


def _entries(namespace: Tree) -> list[str]:
    return [
        entry for entry in split_list(annotation(namespace, IMPORTERS.name) or EVERYBODY) if entry != NOBODY
    ]


def _cluster(entry: str) -> str:
    return entry.partition("=")[0].strip()


def _without(entries: list[str], cluster: str) -> list[str]:
    return [entry for entry in entries if _cluster(entry) != cluster]


async def _closed(side: Side, entries: list[str], cluster: str) -> list[str]:
    """Return a list that admits neither *cluster* nor everybody.

    Connected clusters are not added to it, because their ids are only their own word.
    """
    kept = _without(_without(entries, cluster), EVERYBODY)
    if EVERYBODY in entries:
        pages = [
            await read_page(side.cluster, each, "syncz") for each in await running_replicas(side.cluster)
        ]
        connected = {
            row["cluster_id"] for page in pages for row in page if row["proxy_type"] == CallerKind.PEER
        }
        if others := sorted(connected - {cluster, *map(_cluster, kept)}):
            raise NotDoneError(
                f'other clusters import from "{side.name}" and would be refused, too: {", ".join(others)};'
                f" first list those that may go on, in the annotation {IMPORTERS} of its Namespace"
                f" {side.overview.system_namespace}"
            )
    return kept


def _edit(side: Side, namespace: Tree, entries: list[str]) -> _Edit:
    before = annotation(namespace, IMPORTERS.name)
    after = before if before and set(entries) == set(_entries(namespace)) else ",".join(entries) or NOBODY
    if after != before and (owner := owner_of(namespace)) is not None:
        raise NotDoneError(
            f'Namespace {side.overview.system_namespace} of cluster "{side.name}" belongs to {owner};'
            f" set its annotation there: {IMPORTERS}: '{after}'"
        )
    return _Edit(side, before, after, namespace["metadata"]["resourceVersion"])


async def _write(edit: _Edit) -> str:
    side, name = edit.side, edit.side.overview.system_namespace
    where = f'Namespace {name} of cluster "{side.name}"'
    if edit.after == edit.before:
        return f"{where} has importers {edit.after} already"
    # With the version, the API server refuses the patch if somebody else has changed the list meanwhile.
    patch = {"metadata": {"resourceVersion": edit.version, "annotations": {IMPORTERS.name: edit.after}}}
    with refusals_of(f'cluster "{side.name}"'):
        await side.cluster.client.merge(NAMESPACE, "", name, patch, manager=MANAGER)
    return f"{where}: importers {edit.before or EVERYBODY} -> {edit.after}"
