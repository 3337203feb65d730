"""Shows the state of this cluster to operators of other clusters (decision D49)."""

import asyncio
from collections.abc import Callable, Iterable

from peerd.limits import VIEW_CHARACTERS, VIEW_NEIGHBOURS, hit
from peerd.model.federation import Neighbour, PeerState, SharedView
from peerd.peering.peers import PeerSnapshot, PeerTable

# Seconds between updates. A shorter pause would be costly, because each update goes to every peer.
_PAUSE = 5.0


async def share(announce: Callable[[SharedView], None], look: Callable[[], SharedView]) -> None:
    announced: SharedView | None = None
    while True:
        view = look()
        if view != announced:
            announce(view)
            announced = view
            if view.more:
                hit(VIEW_NEIGHBOURS)
        await asyncio.sleep(_PAUSE)


class OwnView:
    """This cluster's view. It is cached: with thousands of peers, a rebuild takes a fraction of a second."""

    def __init__(self, table: PeerTable, *, names: Callable[[], int], problems: Callable[[], int]) -> None:
        self._table = table
        self._names = names
        self._problems = problems
        self._seen: tuple[int, ...] = ()
        self._view = SharedView()

    def __call__(self) -> SharedView:
        counts = self._names(), self._problems()
        if (seen := (self._table.changes, *counts)) != self._seen:
            self._seen = seen
            self._view = view_of(self._table.snapshot(), *counts)
        return self._view


def view_of(rows: Iterable[PeerSnapshot], names: int, problems: int) -> SharedView:
    """Build the view. It lists the links that do not work before the others."""
    peers = sorted(
        (row for row in rows if row.status.state is not PeerState.SELF),
        key=lambda row: (row.status.state is PeerState.LIVE, row.cluster, row.key),
    )
    shown = peers[: VIEW_NEIGHBOURS.value]
    return SharedView(names, problems, tuple(map(_neighbour, shown)), len(peers) - len(shown))


def _neighbour(row: PeerSnapshot) -> Neighbour:
    status = row.status
    reason = "" if status.state is PeerState.LIVE else status.last_error[: VIEW_CHARACTERS.value]
    return Neighbour(row.cluster, status.state.value, float(int(status.since)), reason)
