"""The steps of a plan. A command builds them, and then gives them to the executor or to a printer."""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from itertools import groupby
from typing import Literal

from peerd.kube.resources import Resource
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.plan.tools import Tools
from peerd.operate.trees import Tree

MANAGER = "peerd-cli"
"""The field manager of all commands' writes."""


class Write(Record, frozen=True):
    """One request. `tree` names the object. A `resourceVersion` or `uid` in it is a precondition."""

    cluster: Cluster
    verb: Literal["create", "apply", "patch", "delete"]
    resource: Resource
    tree: Tree

    @property
    def manifest(self) -> Tree:
        return {"apiVersion": self.resource.api_version, "kind": self.resource.kind, **self.tree}


def patch(cluster: Cluster, resource: Resource, target: Tree, changes: Tree) -> Write:
    """Return a merge patch of the object *target*."""
    names = {key: value for key, value in target["metadata"].items() if key in {"name", "namespace"}}
    return Write(cluster, "patch", resource, changes | {"metadata": names | changes.get("metadata", {})})


def delete(cluster: Cluster, resource: Resource, namespace: str, name: str) -> Write:
    return Write(cluster, "delete", resource, {"metadata": {"name": name, "namespace": namespace}})


class Release(Record, frozen=True):
    """One release. `charts` is the location of `chart`: a repository, an OCI registry or a directory."""

    name: str
    purpose: str
    charts: str
    chart: str
    version: str
    namespace: str
    values: Tree


class Upgrade(Record, frozen=True):
    """Install or upgrade a release. `chart` has the arguments by which helm finds the chart."""

    tools: Tools
    release: Release
    chart: str
    takes_ownership: bool = False
    has_all_values: bool = False
    """Otherwise the installed release keeps the values that `release` lacks."""
    try_later: Callable[[Sequence[Tree]], Awaitable[list[str]]] | None = None
    """For a dry run: takes the release's objects, and returns the refusals of those that follow from them."""
    more_flags: str = ""
    """Shell commands that leave more flags for helm in `$@`."""


class Shell(Record, frozen=True):
    """Commands with kubectl or helm. Those in `is_done` change nothing, and succeed if these would not."""

    commands: str
    is_done: str = "false"


class Wait(Record, frozen=True):
    """Ask `obstacle` until it returns "". A printed script waits with `commands` instead."""

    obstacle: Callable[[], Awaitable[str]]
    commands: str = ""
    pause: float = 1.0


class Pause(Record, frozen=True):
    """Let time pass, where nothing can be asked."""

    seconds: float


class Later(Record, frozen=True):
    """Work that depends on earlier steps, as a link needs a gateway's address. It may return more actions.

    A dry run cannot call `work`, so it tries the similar writes in `like`.
    """

    work: Callable[[], Awaitable[Sequence[Action] | None]]
    like: Sequence[Write] = ()


class Try(Record, frozen=True):
    """Actions whose error gets `advice`. If the plan `goes_on`, it is a warning, and `otherwise` runs."""

    actions: Sequence[Action]
    advice: str
    goes_on: bool = True
    otherwise: Sequence[Action] = ()


Action = Write | Upgrade | Shell | Wait | Pause | Later | Try


class Step(Record, frozen=True):
    """One change, and its `effect` on running calls. Further lines of the `title` are details."""

    title: str
    actions: Sequence[Action] = ()
    context: str = ""
    effect: str = ""


def alike(steps: Iterable[Step]) -> list[list[Step]]:
    """Group the neighbours that read the same in several clusters, so that they are printed once."""
    return [list(group) for _, group in groupby(steps, lambda step: (step.title, step.effect))]


def once(lines: Iterable[str], contexts: Sequence[str], word: str = "") -> list[str]:
    """Merge the lines that differ only in which of the *contexts* they begin with, after *word*."""
    places: dict[str, list[str]] = {}
    for line in dict.fromkeys(lines):
        place, _, text = line.removeprefix(word).partition(": ")
        if place in contexts:
            places.setdefault(text, []).append(place)
        else:
            places[line] = []
    return [f"{word}{', '.join(names)}: {text}" if names else text for text, names in places.items()]
