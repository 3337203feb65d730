"""The table of dialled peers, for status, metrics and conditions."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from peerd.model.clock import Clock
from peerd.model.federation import PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.traffic import EncodedTotals
from peerd.peering.core.importer import ImportCounts, Importer
from peerd.peering.core.session import CONNECTED, PeerEvent, PeerStatus, next_status
from peerd.transport.base import PeerCertificate


class PeerTraffic(Record, frozen=True):
    """The address and traffic figures of the present connection, or else of the last connection.

    The byte counts cover gRPC messages, and `round_trip` is in seconds. `issuer` identifies the CA that
    issued the peer's certificate: it is the SHA-256 of that CA's key.
    """

    address: str = ""
    received_bytes: int = 0
    sent_bytes: int = 0
    round_trip: float | None = None
    epoch: str = ""
    issuer: str = ""


class PeerSnapshot(Record, frozen=True):
    """One row. Times are wall-clock seconds; `attempts` counts dials since the last healthy stream."""

    key: ObjectKey
    remote: RemotePeer
    status: PeerStatus
    counts: ImportCounts
    traffic: PeerTraffic = PeerTraffic()
    attempts: int = 0
    next_attempt: float = 0.0
    refused: PeerCertificate | None = None
    """The certificate of a control plane that answered at the Gateway's address, and that we refused."""
    totals: EncodedTotals | None = None
    """The last traffic totals that the peer shared."""

    @property
    def connected(self) -> bool:
        return self.status.state in CONNECTED

    @property
    def cluster(self) -> str:
        return self.counts.info.cluster if self.counts.info is not None else self.remote.cluster


@dataclass(slots=True, eq=False)
class PeerRow:
    """The state of one peer. Its link writes the figures; `PeerSnapshot` explains them."""

    remote: RemotePeer
    status: PeerStatus
    traffic: PeerTraffic = field(default_factory=PeerTraffic)
    attempts: int = 0
    next_attempt: float = 0.0
    refused: PeerCertificate | None = None
    totals: EncodedTotals | None = None


class PeerTable:
    """Rows by Gateway. Calls *changed* with the Gateway's key after each change of a status."""

    def __init__(
        self, importer: Importer, clock: Clock, changed: Callable[[ObjectKey], None] | None = None
    ) -> None:
        self._importer = importer
        self._clock = clock
        self._changed = changed or (lambda _key: None)
        self._rows: dict[ObjectKey, PeerRow] = {}
        self.changes = 0
        """Counts the changes to Gateways, to statuses and to the announcements of peers."""

    def put(self, remote: RemotePeer) -> None:
        row = self._rows.get(remote.key)
        if row is None:
            state = PeerState.SELF if remote.self_peer else PeerState.CONNECTING
            self._rows[remote.key] = PeerRow(remote, PeerStatus(state, self._clock.time()))
        else:
            row.remote = remote
        self._note(remote.key)

    def drop(self, key: ObjectKey) -> None:
        if self._rows.pop(key, None) is not None:
            self._note(key)

    def fire(self, key: ObjectKey, event: PeerEvent, error: str = "") -> None:
        row = self._rows[key]
        previous = row.status
        row.status = next_status(previous, event, self._clock.time(), error)
        if row.status != previous:
            self._note(key)

    def state(self, key: ObjectKey) -> PeerState:
        return self._rows[key].status.state

    def attach(self, key: ObjectKey) -> PeerRow:
        """Return a row without figures for a new link. It replaces the row that an earlier link writes to."""
        before = self._rows[key]
        row = self._rows[key] = PeerRow(before.remote, before.status)
        return row

    def detach(self, key: ObjectKey) -> None:
        """Keep the figures of a link that is stopping, and ignore what it writes from now on."""
        self._rows[key] = replace(self._rows[key])

    def report(self, row: PeerRow, event: PeerEvent, error: str = "") -> None:
        """Like `fire`, for the link that got *row*. Do nothing if that link has been stopped."""
        if self._rows.get(row.remote.key) is row:
            self.fire(row.remote.key, event, error)

    def remotes(self) -> tuple[RemotePeer, ...]:
        return tuple(row.remote for row in self._rows.values())

    def snapshot(self) -> tuple[PeerSnapshot, ...]:
        return tuple(self.rows())

    def rows(self) -> Iterator[PeerSnapshot]:
        """Read the rows one by one. The table may change in between."""
        return filter(None, map(self.row, sorted(self._rows)))

    def row(self, key: ObjectKey) -> PeerSnapshot | None:
        row = self._rows.get(key)
        if row is None:
            return None
        return PeerSnapshot(
            key=key,
            remote=row.remote,
            status=row.status,
            counts=self._importer.counts(key),
            traffic=row.traffic,
            attempts=row.attempts,
            next_attempt=row.next_attempt,
            refused=row.refused,
            totals=row.totals,
        )

    def _note(self, key: ObjectKey) -> None:
        self.changes += 1
        self._changed(key)
