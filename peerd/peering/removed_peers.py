"""Withdraws the imports of a large peer in small steps when its link is removed."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from peerd.model.changes import ObjectChange
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway
from peerd.model.kube.meta import ObjectKey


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
        submit: Callable[[Sequence[ObjectChange]], None],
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
