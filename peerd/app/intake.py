"""Passes objects from the source to derivation and to the other parts of peerd."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from peerd.app.problems import Problems
from peerd.derive.imports.network_gateways import REMOTE_CLASS
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectKey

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
            if (
                change.kind == "Namespace"
                and change.key.name == self._namespace
                and change.object is not None
            ):
                self._problems.replace("lineage", self._check(change.object.metadata.uid))

    def _check(self, uid: str) -> tuple[Diagnostic, ...]:
        if uid == self._lineage:
            return ()
        problem = Diagnostic(
            f"Namespace/{self._namespace}",
            "metadata.uid",
            f"was {self._lineage} when peerd started; the cluster was created again, but peers still treat it"
            " as the old cluster",
            "restart every replica of peerd",
        )
        return (problem,)


class RemovedPeers:
    """The follower that feeds derivation. It delays the removal of a Gateway whose peer has many imports.

    The imports are withdrawn first, in small steps. Otherwise derivation would have to remove all of them in
    one long batch.

    Args:
        submit: gives changes to derivation.
        derived: waits until the submitted changes are derived.
        has_many_imports: says whether the peer of a Gateway has more imports than fit in one batch.
        withdraw: ends the connection to the peer of a Gateway, and withdraws its imports.
    """

    def __init__(
        self,
        submit: Follower,
        *,
        derived: Callable[[], Awaitable[None]],
        has_many_imports: Callable[[ObjectKey], bool],
        withdraw: Callable[[ObjectKey], Awaitable[None]],
    ) -> None:
        self._submit = submit
        self._derived = derived
        self._has_many_imports = has_many_imports
        self._withdraw = withdraw
        # Each Gateway's delayed removal. If the Gateway has changed since then, the latest change follows.
        self._delayed: dict[ObjectKey, list[ObjectChange]] = {}
        self._wake = asyncio.Event()

    def __call__(self, changes: Sequence[ObjectChange]) -> None:
        if remaining := [change for change in changes if not self._delay(change)]:
            self._submit(remaining)

    async def run(self) -> None:
        """Finish the delayed removals one by one, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._delayed:
                await self._finish(next(iter(self._delayed)))

    def _delay(self, change: ObjectChange) -> bool:
        """Keep *change* for later if necessary, and return whether it was kept."""
        if change.kind != "Gateway":
            return False
        if change.key in self._delayed:
            self._delayed[change.key][1:] = [change]
            return True
        if _names_a_peer(change) or not self._has_many_imports(change.key):
            return False
        self._delayed[change.key] = [change]
        self._wake.set()
        return True

    async def _finish(self, key: ObjectKey) -> None:
        await self._withdraw(key)
        self._submit(self._delayed[key][:1])
        # Derive the removal first. If the removal and a new Gateway were in one batch, the new Gateway would
        # look like an edit of the old one.
        await self._derived()
        if later := self._delayed.pop(key)[1:]:
            self._submit(later)


def _names_a_peer(change: ObjectChange) -> bool:
    gateway = change.object
    return isinstance(gateway, Gateway) and gateway.spec.gateway_class_name == REMOTE_CLASS
