"""Records takeovers in the state directory, so that they outlive their Services (decision D23).

If peerd uses an API server, it records takeovers in generated ServiceEntries instead
(peerd/publish/generated_objects.py).
"""

from collections.abc import Iterable

import msgspec

from peerd.model.changes import TakeoverChange
from peerd.model.federation import Takeover
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table


class DiskTakeovers:
    """The takeovers of one cluster, by `<namespace>/<name>` of the Service.

    Raises StateError: the table does not contain takeovers.
    """

    def __init__(self, table: Table) -> None:
        self._table = table
        self._takeovers: dict[str, Takeover] = {}
        # Derivation receives these changes after they are written to disk.
        self._unreported: dict[str, Takeover | None] = {}
        try:
            for service, raw in table.load().items():
                self._takeovers[service] = msgspec.msgpack.decode(raw, type=Takeover)
        except msgspec.DecodeError as error:
            raise StateError(table.path, f"holds no takeovers ({error})", "move it away") from error
        self._unclaimed = set(self._takeovers)  # restored, and not passed to `want` since

    def restore(self) -> list[TakeoverChange]:
        return [TakeoverChange(service, takeover) for service, takeover in sorted(self._takeovers.items())]

    def want(self, changes: Iterable[tuple[str, Takeover | None]]) -> None:
        """Record the takeover of each service (`Commit.takeovers`). None deletes the service's takeover."""
        for service, takeover in changes:
            self._unclaimed.discard(service)
            if self._takeovers.get(service) == takeover:
                continue
            if takeover is None:
                del self._takeovers[service]
                self._table.delete(service)
            else:
                replaces = service in self._takeovers
                self._takeovers[service] = takeover
                self._table.put(service, msgspec.msgpack.encode(takeover), replaces=replaces)
            self._unreported[service] = takeover

    def free_unused(self) -> None:
        """Delete the takeovers that nobody has wanted. Call this when every source and peer is synced."""
        self.want([(service, None) for service in sorted(self._unclaimed)])

    def record(self) -> list[TakeoverChange]:
        """Write the changes to disk, and then return them for derivation.

        Raises StateError: the write failed. The next call tries again and returns the changes.
        """
        self._table.flush()
        changes = [TakeoverChange(service, self._unreported[service]) for service in sorted(self._unreported)]
        self._unreported.clear()
        return changes
