"""The workloads and services of a peerd that serves no ztunnel.

Only debug pages and `peerd explain` read them. So each is encoded when somebody asks for it, and a search
reads all records instead of an index. The records cost nothing more, because derivation holds them too.
"""

from collections.abc import Collection as Sized
from collections.abc import Iterable

from peerd.model.address import Service, Workload, parse_address_key
from peerd.model.resource import Resource
from peerd.xds.core.address import encode_address
from peerd.xds.core.collection import Collection, FrameWriter
from peerd.xds.core.history import ChangeLog


class UnsentAddresses(Collection):
    """Answers the look-ups of a `Collection`. No stream may subscribe to it."""

    def __init__(self, writer: FrameWriter, log: ChangeLog) -> None:
        super().__init__(writer, log)
        self._records: dict[str, Workload | Service] = {}
        self._changed = False

    def apply(self, changes: Iterable[tuple[str, Workload | Service | None]]) -> None:
        for name, record in changes:
            self._changed = True
            if record is None:
                self._records.pop(name, None)
            else:
                self._records[name] = record

    def take_changed(self) -> bool:
        """Return whether anything has changed since the last call."""
        changed, self._changed = self._changed, False
        return changed

    def __len__(self) -> int:
        return len(self._records)

    def get(self, name: str) -> Resource | None:
        record = self._records.get(name)
        return None if record is None else encode_address(record, name)

    def names(self) -> Sized[str]:
        return self._records.keys()

    def resources(self) -> Iterable[Resource]:
        return map(encode_address, list(self._records.values()), list(self._records), strict=True)

    def resolve(self, key: str) -> tuple[str, ...]:
        if key in self._records:
            return (key,)
        if (address := parse_address_key(key)) is None:
            return ()
        candidates = (
            encode_address(record, name)
            for name, record in self._records.items()
            if (address.address if isinstance(record, Workload) else address) in record.addresses
        )
        return tuple(sorted(each.name for each in candidates if key in each.alias_keys()))

    def members(self, group: str) -> tuple[str, ...]:
        """Only services have members here. The groups of nodes are for ztunnels."""
        service = group.removeprefix("service/")
        workloads = (record for record in self._records.values() if isinstance(record, Workload))
        names = {each.uid for each in workloads for entry in each.services if entry.service == service}
        return tuple(sorted(names))
