"""Edits the annotation `linked-from`, which admits the callers of one-way links."""

import shlex
from collections.abc import Collection, Sequence

import msgspec

from peerd.model.audience import KnownCluster
from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.model.kube.core import Namespace
from peerd.model.problems.keys import KeyProblem
from peerd.model.record import Record
from peerd.operate import importers
from peerd.operate.apply import owner_of_annotation
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side
from peerd.operate.plan.steps import Step, Write
from peerd.operate.trees import NAMESPACE, Tree, annotation


async def system_namespace(side: Side) -> Tree:
    """Read the Namespace. Raises NotDoneError if it is missing, or admits nobody because of a mistake."""
    name = side.overview.system_namespace
    tree = await side.cluster.client.get(NAMESPACE, "", name)
    if tree is None:
        raise NotDoneError(f'cluster "{side.name}" has no Namespace {name}')
    for key in (IMPORTERS, LINKED_FROM):
        if mistake := key.closing_mistake(msgspec.convert(tree, Namespace).metadata):
            problem = KeyProblem.UnreadableRestriction(f"Namespace/{name}", *mistake)
            raise NotDoneError(f'cluster "{side.name}": {problem}')
    return tree


def as_caller(side: Side) -> KnownCluster:
    if not (chain := side.overview.certificates.chain):
        raise NotDoneError(f'the peerd of cluster "{side.name}" has no certificate yet; try again')
    return KnownCluster(side.name, chain[0].key_sha256)


def is_written(namespace: Tree) -> bool:
    return bool(annotation(namespace, LINKED_FROM.name))


def callers(side: Side, namespace: Tree) -> tuple[KnownCluster, ...]:
    """Return the annotation's entries. Without one, return the callers that peerd has remembered."""
    listed = LINKED_FROM.read(msgspec.convert(namespace, Namespace).metadata)
    return side.overview.linked_from or () if listed is None else listed


class Edit(Record, frozen=True):
    """A new value of the annotation in the system `namespace` of `side`."""

    side: Side
    namespace: Tree
    entries: tuple[KnownCluster, ...]

    @property
    def _listed(self) -> list[str]:
        return [f"{each.cluster}={each.issuer}" for each in self.entries]

    @property
    def text(self) -> str:
        return importers.text(self._listed)

    @property
    def command(self) -> str:
        """How to make the edit by hand."""
        words = "annotate", "namespace", self.side.overview.system_namespace, "--overwrite"
        return f"kubectl {self.side.cluster.option} {shlex.join((*words, f'{LINKED_FROM}={self.text}'))}"

    @property
    def _where(self) -> str:
        return f'Namespace {self.side.overview.system_namespace} of cluster "{self.side.name}"'

    def write(self) -> Write:
        """Return the patch. Raises NotDoneError if a deployment tool writes the annotation."""
        if owner := owner_of_annotation(self.namespace, LINKED_FROM.name):
            fix = f"set its annotation there: {LINKED_FROM}: '{self.text}'"
            raise NotDoneError(f"{self._where} belongs to {owner}; {fix}")
        return importers.write(self.side.cluster, self.namespace, {LINKED_FROM.name: self._listed})

    def step(self) -> Step:
        names = ", ".join(dict.fromkeys(each.cluster for each in self.entries)) or "no cluster"
        return Step(
            f"{self._where}: linked-from now admits {names}", [self.write()], self.side.cluster.context
        )


async def edit(side: Side, *, add: Sequence[KnownCluster] = (), remove: Collection[str] = ()) -> Edit | None:
    """Return the edit after which the clusters of *add* may call *side*, and those of *remove* may not.

    A list of importers decides alone, so nothing is added beside one. None means that nothing changes.
    """
    namespace = await system_namespace(side)
    before = callers(side, namespace)
    # An entry that has followed a renewal must stay. A new one would refuse the former CA too early.
    followed = (side.overview.linked_from or ()) if is_written(namespace) else ()
    new = [each for each in add if each not in followed and not annotation(namespace, IMPORTERS.name)]
    replaced = {*remove, *(each.cluster for each in new)}
    after = tuple(sorted([*(each for each in before if each.cluster not in replaced), *new]))
    is_same = set(after) == set(before) and (is_written(namespace) or not new)
    return None if is_same else Edit(side, namespace, after)


async def steps(side: Side, *, add: Sequence[KnownCluster] = (), remove: Collection[str] = ()) -> list[Step]:
    change = await edit(side, add=add, remove=remove)
    return [] if change is None else [change.step()]
