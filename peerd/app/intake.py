"""Passes objects from the source to derivation and to the other parts of peerd."""

import asyncio
from collections.abc import Callable, Sequence

from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.process import ProcessProblem
from peerd.observe.problems import Problems

Follower = Callable[[Sequence[ObjectChange]], None]


class Intake:
    """The `Sink` of the source. It passes each batch of changes to its followers, one after another."""

    def __init__(self, problems: Problems) -> None:
        self._problems = problems
        self.followers: list[Follower] = []
        """These followers receive all changes except Pod changes, which are the most frequent."""
        self.pod_followers: list[Follower] = []
        """These followers receive all changes. Derivation is last, because it reads from other followers."""
        self.generated_followers: list[Callable[[Sequence[GeneratedChange]], None]] = []
        """These followers receive the objects that peerd generated (decision D5)."""
        self.complete = asyncio.Event()
        """Set when the source has applied all objects that existed at the start."""

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        if others := [change for change in changes if change.kind != "Pod"]:
            for follower in self.followers:
                follower(others)
        for follower in self.pod_followers:
            follower(changes)

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        for follower in self.generated_followers:
            follower(changes)

    def synced(self) -> None:
        self.complete.set()

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        self._problems.replace(f"source/{where}", diagnostics)


class LineageCheck:
    """A follower that reports a problem when the system Namespace was created again.

    Peers know this cluster by the uid of the old Namespace (decision D18). A running process keeps the old
    uid as its lineage. If the lineage changed, peers would treat this cluster as a different one.
    """

    def __init__(self, problems: Problems, namespace: str, lineage: str) -> None:
        self._problems = problems
        self._namespace = namespace
        self._lineage = lineage

    def __call__(self, changes: Sequence[ObjectChange]) -> None:
        for change in changes:
            if change.kind == "Namespace" and change.key.name == self._namespace and change.object:
                where, is_same = f"Namespace/{self._namespace}", change.object.metadata.uid == self._lineage
                problem = ProcessProblem.ClusterRecreated(where, "metadata.uid", self._lineage)
                self._problems.replace("lineage", () if is_same else (problem,))
